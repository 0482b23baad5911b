//! Replies to commands.

use ring_types::{DeploymentId, Epoch, InstanceId, MemberId, Name, NodeId, Revision};

use crate::{Refusal, ReleaseOutcome, RowKey};

/// The reply to a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command was applied.
    Done,
    /// The command was rejected and changed no objects.
    Refused(Refusal),
    /// Results of an apply, in the order of the manifest.
    Deployments(Vec<DeploymentOutcome>),
    /// The result of a request for a release.
    Release(ReleaseOutcome),
    /// Deployments that were marked for deletion.
    Deleted(Vec<DeploymentId>),
    /// Id and name of a new control node.
    Member(MemberId, Name),
    /// Id and name of a new node.
    Node(NodeId, Name),
    /// The epoch of a registered node.
    Epoch(Epoch),
    /// Results of a claim, in the requested order.
    Claims(Vec<ClaimOutcome>),
    /// The result of a plan.
    Planned {
        /// Number of actions that no longer fitted the state.
        skipped: u32,
    },
}

/// The result of an apply for one deployment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeploymentOutcome {
    /// The current deployment of this name.
    pub id: DeploymentId,
    pub outcome: DeploymentChange,
}

/// The change that an apply made to a deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeploymentChange {
    /// A new deployment was created.
    Created,
    /// Only values that change in place were changed, such as the number of replicas.
    Scaled,
    /// A new deployment replaces this one.
    Replaced(DeploymentId),
    /// A rolling update from this deployment to a new one started.
    Updated(DeploymentId),
    /// The rolling update to this deployment was cancelled. The previous version stays.
    Restored(DeploymentId),
    /// Nothing changed.
    Unchanged,
}

/// The result of one claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimOutcome {
    pub instance: InstanceId,
    /// The node may execute the instance.
    pub granted: bool,
}

/// The result of one log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedEntry {
    /// Index of the log entry. For a repeated request, the index of the entry that handled it first.
    pub revision: Revision,
    pub reply: Reply,
    /// The written and deleted rows, sorted and each once.
    pub rows: Vec<RowKey>,
}
