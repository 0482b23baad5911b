//! Migrations of instances to other nodes.

use ring_types::{DeploymentId, InstanceId, Span};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// The state of a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MoveState {
    /// The migration is only proposed.
    Planned,
    /// Other migrations of the deployment or to the same node run first.
    Waiting,
    /// The replacement has started, but is not ready.
    Starting,
    /// The replacement is ready, and the old instance is stopping.
    Ending,
    /// The migration is complete.
    Moved,
    /// The migration was cancelled. The instance stays on its node.
    Stayed,
}

words!(MoveState {
    Planned = "planned",
    Waiting = "waiting",
    Starting = "starting",
    Ending = "ending",
    Moved = "moved",
    Stayed = "stayed",
});

/// A migration of an instance to another node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Move {
    /// Id of the deployment.
    pub deployment: DeploymentId,
    /// Namespace of the deployment.
    pub namespace: String,
    /// Name of the deployment.
    pub name: String,
    /// Id of the instance.
    pub instance: InstanceId,
    /// Name of the current node.
    pub from: String,
    /// Name of the target node.
    pub to: String,
    /// State of the migration.
    pub state: MoveState,
    /// The expected improvement.
    #[serde(default)]
    pub why: Option<String>,
}

/// The migrations that spread the instances evenly over the nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rebalance {
    /// Proposed or requested migrations, in their order.
    pub moves: Vec<Move>,
    /// Migrations in progress, in their order.
    pub under_way: Vec<Move>,
    /// Revision of the state on which the proposal is based, or log index of the change.
    #[serde(default)]
    pub revision: u64,
}

/// Body of `POST /nodes/rebalance`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RebalanceRequest {
    /// Time after which the remaining migrations are cancelled, such as `30m`. The default is 1 hour, the maximum 1 day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Span>,
}
