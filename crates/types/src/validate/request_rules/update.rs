//! Rules for the pace of rolling updates.

use crate::spec_limits::MAX_REPLICAS;
use crate::{Kind, Rule, Span, Specification, UpdateParallelism, Violation};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let Some(update) = spec.update else { return };
    let mut fail = |field: &str, rule: Rule, message: &str| {
        found.push(Violation::new(field, &format!("deployment.{field}"), rule, message));
    };
    if spec.kind == Kind::Job {
        fail("update", Rule::Job, "update is for workers: remove it, or write kind: worker");
    }
    let is_in_range = match update.parallelism {
        UpdateParallelism::Count(count) => (1..=MAX_REPLICAS).contains(&count),
        UpdateParallelism::Percent(percent) => (1..=100).contains(&percent),
    };
    if !is_in_range {
        let written = update.parallelism;
        let message = format!("parallelism is {written}: write a number from 1 to {MAX_REPLICAS}, or 1% to 100%");
        fail("update.parallelism", Rule::Range, &message);
    }
    if update.deadline == Some(Span::ZERO) {
        fail("update.deadline", Rule::Zero, "deadline must be above zero: remove it for the default");
    }
}
