//! The label `reason` of instances without a node. Its values never contain text from a manifest.

use ring_state::{Deployment, RejectionReason};
use ring_types::Condition;

pub(super) const REASONS: &[&str] = &[
    "cpu",
    "memory",
    "gpus",
    "port",
    "full",
    "no_nodes",
    "not_ready",
    "cordoned",
    "runtime",
    "constraint",
    "volume",
    "disk",
    "network",
    "agent_too_old",
    "kept",
    "waiting",
];

/// The main reason and the number of the pending instances of a deployment.
pub(super) fn of(deployment: &Deployment) -> Option<(&'static str, u32)> {
    use RejectionReason::{Cpu, Full, Gpus, Memory, Port};
    if deployment.deleting || deployment.is_finished_job() {
        return None;
    }
    let Some(failure) = &deployment.placement_failure else {
        return deployment.conditions.contains(&Condition::Waiting).then(|| ("waiting", deployment.desired_replicas()));
    };
    // A constraint often excludes most nodes on purpose. The shortage on the remaining nodes is then the cause.
    let shortage = failure.reasons.iter().find(|nodes| matches!(nodes.reason, Cpu(_) | Memory(_) | Gpus(_) | Port(_) | Full));
    Some((shortage.or(failure.reasons.first()).map_or("no_nodes", |nodes| label(&nodes.reason)), failure.missing))
}

const fn label(reason: &RejectionReason) -> &'static str {
    match reason {
        RejectionReason::Cpu(_) => "cpu",
        RejectionReason::Memory(_) => "memory",
        RejectionReason::Gpus(_) => "gpus",
        RejectionReason::Port(_) => "port",
        RejectionReason::Full | RejectionReason::NodeLimit => "full",
        RejectionReason::Kept => "kept",
        RejectionReason::NoNodes => "no_nodes",
        RejectionReason::NotReady => "not_ready",
        RejectionReason::Cordoned => "cordoned",
        RejectionReason::RuntimeMissing(_) => "runtime",
        RejectionReason::Constraint(_) | RejectionReason::Group(_) => "constraint",
        RejectionReason::Volume { .. } | RejectionReason::Data { .. } | RejectionReason::Writer => "volume",
        RejectionReason::Disk => "disk",
        RejectionReason::Network => "network",
        RejectionReason::OtherFormat => "agent_too_old",
    }
}
