//! Rules for the field `primary`.

use crate::{Kind, NetworkMode, Probe, Rule, Specification, Violation};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let Some(check) = &spec.primary else { return };
    let mut fail = |rule: Rule, message: &str| found.push(Violation::new("primary", "deployment.primary", rule, message));
    if spec.kind == Kind::Job {
        fail(Rule::Job, "primary is for workers: remove it, or write kind: worker");
    }
    if check.kind == Probe::Image {
        fail(Rule::Mismatch, "the check of an image selects no primary: write type tcp, http or command");
    }
    if spec.network != NetworkMode::Bridge {
        fail(Rule::Ambiguous, "only an instance with network mode bridge has a name that can follow the primary: use that mode");
    }
    if spec.round_robin {
        fail(Rule::Ambiguous, "the name leads to the primary, and with round_robin to all instances: remove one of them");
    }
    if spec.update.is_some_and(|update| update.canary.is_some()) {
        fail(Rule::Ambiguous, "the primary gets all requests, so a canary would get none: remove update.canary");
    }
    if spec.autoscale.is_some() {
        fail(Rule::Ambiguous, "autoscaling could remove the primary, or the majority that elects it: write a number of replicas");
    }
    if spec.stop_on_disconnect.is_some() {
        fail(Rule::Ambiguous, "stop_on_disconnect stops all instances together, in an update and without a quorum: remove it");
    }
}
