//! The result of a deployment, as the leader has decided it.

use ring_types::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of a deployment so far. The `message` of the deployment has the details.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Verdict {
    /// How far the deployment is from its goal.
    pub phase: Phase,
    /// The reason for the phase.
    #[serde(default)]
    pub cause: Option<Cause>,
    /// Number of replicas of a worker that have passed all checks and their window, or have completed.
    #[serde(default)]
    pub proven: u32,
    /// The time at which the update fails without further progress. Null without an update, and while its deadline is paused.
    #[serde(default)]
    pub deadline: Option<Timestamp>,
}

impl Verdict {
    /// A verdict without proven replicas and without a deadline.
    pub const fn new(phase: Phase, cause: Option<Cause>) -> Self {
        Self { phase, cause, proven: 0, deadline: None }
    }

    /// True if the instances have ended, and ring starts none without a new command. Other failures, such as a missing node, end
    /// with their cause.
    pub fn needs_new_command(&self) -> bool {
        use Cause::{Crashing, Deleted, Exited, NodeLost, Stopped, Unhealthy, UpdateFailed};
        self.phase == Phase::Failed
            && matches!(self.cause, Some(Crashing | Deleted | Exited | NodeLost | Stopped | Unhealthy | UpdateFailed))
    }
}

/// How far a deployment is from its goal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// ring continues when a user has removed the cause.
    NeedsUser,
    /// A job has completed or has its schedule, or all replicas of a worker are proven and its update has ended.
    Done,
    /// The request has failed.
    Failed,
    /// ring works on it.
    #[default]
    Progressing,
}

/// The reason for a phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// Instances are being prepared or started.
    Starting,
    /// An attempt of the job runs.
    Running,
    /// An earlier job or a transfer of a volume has to end first.
    Queued,
    /// A dependency has not reached its condition yet.
    Dependency,
    /// The replaced version is still stopping.
    Predecessor,
    /// No node has room for the missing instances at present.
    NoCapacity,
    /// Instances run, but have not passed all checks, the ports of their routes, or their window.
    Unproven,
    /// Another version replaces this one, or the update lets the time of a canary pass.
    Updating,
    /// The program has exited. In the phase `failed`, ring does not start it again.
    Crashing,
    /// A health check fails.
    Unhealthy,
    /// An instance could not start, for example without its image.
    StartFailed,
    /// The node or the runtime of an instance does not answer.
    NodeUnreachable,
    /// No node can run the missing instances.
    NoNode,
    /// A dependency does not exist.
    DependencyMissing,
    /// A dependency has failed.
    DependencyFailed,
    /// A secret, config or volume does not exist.
    ReferenceMissing,
    /// A canary waits for its promotion: this version, or a dependency.
    Promotion,
    /// No node is large enough for one instance.
    TooLarge,
    /// The program has ended without success, and does not run again.
    Exited,
    /// Its node was lost. The node can still return and report another result of a job.
    NodeLost,
    /// The leader cannot evaluate the schedule.
    InvalidSchedule,
    /// The update to this version has failed.
    UpdateFailed,
    /// A user has stopped it.
    Stopped,
    /// A request has deleted or replaced this version.
    Deleted,
    /// The job has its schedule.
    Scheduled,
    /// The worker has no replicas, so nothing has tested this version.
    ScaledToZero,
    /// The node lacks the data that earlier instances have written.
    DataMissing,
    /// The image or the node does not have the user or its group.
    UnknownUser,
    /// An upload would overwrite or delete files that an instance has changed.
    UploadConflict,
    /// A node downloads the image. The message has the progress.
    Pulling,
    /// The image would look for the data at another path.
    DataMoved,
}
