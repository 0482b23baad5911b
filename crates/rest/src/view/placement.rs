//! Decides whether a deployment can be placed without a change by a user.

use ring_state::{Deployment, RejectedNodes, RejectionReason};

/// Whether every node is excluded for a permanent reason.
pub(super) fn is_blocked(deployment: &Deployment) -> bool {
    deployment.placement_failure.as_ref().is_some_and(|failure| all_permanent(&failure.reasons))
}

fn all_permanent(reasons: &[RejectedNodes]) -> bool {
    !reasons.is_empty() && reasons.iter().all(|unplaced| is_permanent(&unplaced.reason))
}

const fn is_permanent(reason: &RejectionReason) -> bool {
    match reason {
        RejectionReason::NoNodes
        | RejectionReason::RuntimeMissing(_)
        | RejectionReason::Constraint(_)
        | RejectionReason::Port(_)
        | RejectionReason::Volume { node: None, .. }
        | RejectionReason::Data { .. }
        | RejectionReason::AgentTooOld => true,
        // Resources become free, and nodes return or are uncordoned. If data is on a known node, this node has its own reason.
        RejectionReason::NotReady
        | RejectionReason::Cordoned
        | RejectionReason::Cpu(_)
        | RejectionReason::Memory(_)
        | RejectionReason::Gpus(_)
        | RejectionReason::Full
        | RejectionReason::Writer
        | RejectionReason::Disk
        | RejectionReason::Network
        | RejectionReason::Volume { node: Some(_), .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_node_that_may_become_free_is_worth_waiting_for() {
        let all = |reasons: &[RejectionReason]| {
            let unplaced = |reason: &RejectionReason| RejectedNodes { reason: reason.clone(), nodes: 1 };
            all_permanent(&reasons.iter().map(unplaced).collect::<Vec<_>>())
        };
        let (port, constraint) = (RejectionReason::Port(8080), RejectionReason::Constraint("zone==a".into()));
        assert!(all(std::slice::from_ref(&port)));
        assert!(all(&[port.clone(), constraint]));
        assert!(!all(&[port, RejectionReason::Memory(1)]));
        assert!(!all(&[]));
    }
}
