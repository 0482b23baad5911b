//! Actions: the decisions that controllers of the leader propose.

use ring_types::{Condition, DeploymentId, DeploymentStatus, ExitStatus, Goal, InstanceId, NodeId, Reason, StopCause, Timestamp};

use crate::{CanaryStep, PlacementNote, RolloutPhase, Verdict};

/// One decision of a controller. The state machine skips an action that no longer fits the state. The reply counts the skipped
/// actions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Creates an instance on a node. Local volumes without a node are bound to the same node.
    ///
    /// The action is skipped if the slot has a live instance or the deployment is being deleted. It is also skipped if a volume
    /// is missing or on another node, or if the node has no capacity.
    CreateInstance {
        id: InstanceId,
        deployment: DeploymentId,
        /// Slot of the replica.
        slot: u32,
        /// Number of the instance within its slot.
        attempt: u32,
        node: NodeId,
        /// The instance follows a crash, so it counts as a restart.
        restart: bool,
        /// The agent prepares the instance and waits for [`Self::ReleaseInstance`].
        hold: bool,
    },
    /// Lets an instance on hold start.
    ReleaseInstance { instance: InstanceId },
    /// Resets the restart count of a slot that was healthy for its healthy window.
    ForgiveInstance {
        /// The instance in this slot.
        instance: InstanceId,
    },
    /// Moves the goal of an instance forward.
    SetGoal {
        instance: InstanceId,
        goal: Goal,
        /// The reason. An instance keeps its first reason.
        cause: Option<StopCause>,
    },
    /// Marks an instance as lost because its node cannot report the exit status.
    LoseInstance { instance: InstanceId },
    /// Cancels the migration of an instance.
    DropMove { instance: InstanceId },
    /// Deletes an instance that was removed from its node, or whose node is lost or removed.
    ForgetInstance { instance: InstanceId },
    /// Records the status of a deployment.
    SetStatus {
        deployment: DeploymentId,
        status: DeploymentStatus,
        /// One word for the cause.
        reason: Option<Reason>,
        /// Explanation for users.
        message: String,
        /// Conditions, sorted.
        conditions: Vec<Condition>,
        /// Exit status of a job.
        exit: Option<ExitStatus>,
        verdict: Option<Verdict>,
    },
    /// Records why instances have no node, or that all have one.
    NotePlacement(PlacementNote),
    /// Resets the restart count of a deployment after a healthy window.
    ForgiveRestarts { deployment: DeploymentId },
    /// Records that a rolling update has more ready instances than at any time so far.
    NoteRollout {
        /// The new version.
        deployment: DeploymentId,
        /// Number of ready instances.
        ready: u32,
    },
    /// Ends a rolling update. On success the old version is deleted. On failure the new version fails and the old one stays.
    EndRollout {
        /// The new version.
        deployment: DeploymentId,
        /// Whether the update completed or failed.
        phase: RolloutPhase,
        /// One word for the cause of a failure.
        reason: Option<Reason>,
        /// Explanation for users.
        message: String,
    },
    /// Records a step of a canary. The action is skipped after its decision.
    StepCanary {
        /// The new version.
        deployment: DeploymentId,
        step: CanaryStep,
        /// Explanation for users.
        message: String,
    },
    /// Deletes a deployment that is marked for deletion and has no instances.
    ForgetDeployment { deployment: DeploymentId },
    /// Records that a scheduled job has handled all times up to `time`.
    ///
    /// The action is skipped if this time was handled already, or if the schedule is suspended.
    AdvanceSchedule {
        /// The scheduled job.
        deployment: DeploymentId,
        /// The scheduled time.
        time: Timestamp,
        /// Id of the run for this time. None skips the run. The state machine also skips it if `overlap` requires this.
        run: Option<DeploymentId>,
        /// Text of an event about missed runs. Empty if there are none.
        missed: String,
    },
    /// Marks a finished run of a schedule for deletion.
    ExpireRun {
        /// The run.
        deployment: DeploymentId,
    },
    /// Marks a job for deletion, if its retention has ended and nothing needs it.
    ExpireJob { deployment: DeploymentId },
    /// Changes the number of instances of a deployment with autoscaling.
    ///
    /// The action is skipped if the number has changed since the decision, or if the new number exceeds the limits.
    Autoscale {
        deployment: DeploymentId,
        /// The number at the time of the decision.
        from: u32,
        /// The new number.
        replicas: u32,
        /// Reason for users.
        message: String,
    },
}
