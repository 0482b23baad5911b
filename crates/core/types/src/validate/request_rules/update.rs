//! Rules for the pace and the canary of rolling updates.

use crate::specification::spec_limits::MAX_REPLICAS;
use crate::{Kind, Rule, Span, Specification, UpdateOrder, UpdateParallelism, UpdatePolicy, Violation};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let Some(update) = spec.update else { return };
    let mut fail = |field: &str, rule: Rule, message: &str| {
        found.push(Violation::new(field, &format!("deployment.{field}"), rule, message));
    };
    if spec.kind == Kind::Job {
        fail("update", Rule::Job, "update is for workers: remove it, or write kind: worker");
    }
    let canary_replicas = update.canary.map(|canary| ("update.canary.replicas", "replicas", canary.replicas));
    for (field, word, written) in [("update.parallelism", "parallelism", update.parallelism)].into_iter().chain(canary_replicas) {
        let is_in_range = match written {
            UpdateParallelism::Count(count) => (1..=MAX_REPLICAS).contains(&count),
            UpdateParallelism::Percent(percent) => (1..=100).contains(&percent),
        };
        if !is_in_range {
            fail(field, Rule::Range, &format!("{word} is {written}: write a number from 1 to {MAX_REPLICAS}, or 1% to 100%"));
        }
    }
    if update.deadline == Some(Span::ZERO) {
        fail("update.deadline", Rule::Zero, "deadline must be above zero: remove it for the default");
    }
    if let Some(delay) = update.stop_delay.filter(|delay| *delay > UpdatePolicy::MAX_STOP_DELAY) {
        let message = format!("stop_delay is {delay}: write at most {}", UpdatePolicy::MAX_STOP_DELAY);
        fail("update.stop_delay", Rule::Range, &message);
    }
    let Some(canary) = update.canary else { return };
    if canary.weight > 100 {
        fail("update.canary.weight", Rule::Range, &format!("weight is {}: write a number from 0 to 100", canary.weight));
    }
    if canary.duration == Some(Span::ZERO) {
        fail("update.canary.duration", Rule::Zero, "duration must be above zero: remove it to promote the canary yourself");
    }
    if canary.keep_previous.is_some() && !canary.is_blue_green() {
        let message = "keep_previous is for blue-green: remove it, or write replicas: 100%";
        fail("update.canary.keep_previous", Rule::Mismatch, message);
    }
    if update.order == UpdateOrder::StopFirst {
        let message = "a canary runs beside the old instances, which order: stop_first forbids: remove one of them";
        fail("update.canary", Rule::Ambiguous, message);
    }
}
