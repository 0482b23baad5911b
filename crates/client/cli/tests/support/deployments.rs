//! Deployments as a control node shows them.

use ring_api::model::{Cause, Deployment, Phase, RolloutPhase, Verdict};
use ring_types::{Condition, DeploymentStatus, Kind};
use serde_json::{Value, json};

/// Adds or replaces fields of an object.
pub(crate) fn with(mut object: Value, fields: Value) -> Value {
    object.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    object
}

/// Adds the verdict that the leader gives a deployment in this state, unless it has one. Each ready replica counts as proven.
pub(crate) fn judged(deployment: Value) -> Value {
    let one: Deployment = serde_json::from_value(deployment.clone()).unwrap();
    let ready = if deployment["ready_replicas"].is_null() { one.replicas } else { one.ready_replicas };
    let proven = if one.kind == Kind::Worker { ready.min(one.desired_replicas) } else { 0 };
    let (phase, cause) = finding(&one, proven);
    with(json!({ "ready_replicas": ready, "verdict": Verdict { phase, cause, proven, deadline: None } }), deployment)
}

fn finding(one: &Deployment, proven: u32) -> (Phase, Option<Cause>) {
    use DeploymentStatus::{Completed, CrashLoopBackOff, Creating, Deleted, Failed, Pending, Running};
    let has = |condition| one.conditions.contains(&condition);
    let (phase, cause) = match one.status {
        Deleted => (Phase::Failed, Cause::Deleted),
        _ if one.rollout == Some(RolloutPhase::Failed) => (Phase::Failed, Cause::UpdateFailed),
        _ if one.is_stopped() => (Phase::Failed, Cause::Stopped),
        _ if one.is_scheduled() => (Phase::Done, Cause::Scheduled),
        Completed => return (Phase::Done, None),
        Failed => (Phase::Failed, Cause::Exited),
        CrashLoopBackOff if has(Condition::BackingOff) => (Phase::Progressing, Cause::Crashing),
        CrashLoopBackOff => (Phase::Failed, Cause::Crashing),
        _ if one.placement_blocked => (Phase::NeedsUser, Cause::NoNode),
        Pending | Creating => (Phase::Progressing, Cause::Starting),
        Running if one.kind == Kind::Job => (Phase::Progressing, Cause::Running),
        Running if proven == one.desired_replicas && !has(Condition::RollingOut) => return (Phase::Done, None),
        Running => (Phase::Progressing, Cause::Unproven),
        _ => (Phase::Progressing, Cause::StartFailed),
    };
    (phase, Some(cause))
}
