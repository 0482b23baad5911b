//! The result of a deployment. The planner derives it, and waits, releases, dependencies and the dashboard only read it.

use ring_types::{Kind, Timestamp};

use crate::Deployment;

/// The result of a deployment so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub phase: Phase,
    /// Why the deployment is in this phase. The message of the deployment has the details.
    pub cause: Option<Cause>,
    /// The instances of a worker that have passed all checks and their window, and its completed slots.
    pub proven: u32,
    /// The time at which the update fails without further progress. None without an update, and while the deadline is paused.
    pub deadline: Option<Timestamp>,
    /// Grows with each request that makes the verdict invalid. A plan repeats the number that it has seen, so a plan from before
    /// the request cannot decide its result.
    pub round: u32,
}

/// How far a deployment is from its goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// ring works on it.
    Progressing,
    /// ring continues when a user has removed the cause.
    NeedsUser,
    /// A job has completed or has its schedule, or all replicas of a worker are proven.
    Done,
    /// The request has failed.
    Failed,
}

/// The reason for a phase. `docs/reference/statuses.md` describes each value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Starting,
    Running,
    Queued,
    Dependency,
    Predecessor,
    NoCapacity,
    Unproven,
    Updating,
    Crashing,
    Unhealthy,
    StartFailed,
    NodeUnreachable,
    NoNode,
    DependencyMissing,
    DependencyFailed,
    ReferenceMissing,
    Promotion,
    TooLarge,
    Exited,
    NodeLost,
    InvalidSchedule,
    UpdateFailed,
    Stopped,
    Deleted,
    Scheduled,
    ScaledToZero,
    DataMissing,
    UnknownUser,
    UploadConflict,
    Pulling,
    DataMoved,
}

impl Cause {
    /// ring repeats the start, but only a user can make it succeed.
    pub const fn is_permanent_start_failure(self) -> bool {
        matches!(self, Self::UnknownUser | Self::UploadConflict | Self::DataMoved)
    }
}

impl Verdict {
    /// The verdict after a request, until the planner has seen it.
    pub(crate) const fn open(round: u32) -> Self {
        Self { phase: Phase::Progressing, cause: None, proven: 0, deadline: None, round }
    }
}

impl Default for Verdict {
    /// The verdict of a new deployment.
    fn default() -> Self {
        Self::open(0)
    }
}

impl Deployment {
    /// The stored verdict, or the failure that a request or the end of an update has caused without a plan.
    pub fn verdict(&self) -> Verdict {
        let cause = if self.deleting {
            Cause::Deleted
        } else if self.has_failed_rollout() {
            Cause::UpdateFailed
        } else if self.stopped && self.spec.kind == Kind::Worker {
            Cause::Stopped
        } else {
            return self.verdict;
        };
        Verdict { phase: Phase::Failed, cause: Some(cause), ..Verdict::open(self.verdict.round) }
    }

    /// Whether the verdict has this phase.
    pub fn is_in_phase(&self, phase: Phase) -> bool {
        self.verdict().phase == phase
    }
}
