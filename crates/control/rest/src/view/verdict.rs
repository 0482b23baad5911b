//! Verdicts in the form of the API.

use ring_api::model;
use ring_state::{Cause, Deployment, Phase};

/// Maps the variants of an enum of the state to those with the same names in the API.
macro_rules! same_name {
    ($value:expr, $type:ident { $($variant:ident),* $(,)? }) => {
        match $value { $($type::$variant => model::$type::$variant),* }
    };
}

pub(crate) fn verdict(deployment: &Deployment) -> Option<model::Verdict> {
    let stored = deployment.verdict()?;
    let phase = same_name!(stored.phase, Phase { Progressing, NeedsUser, Done, Failed });
    let mut verdict = model::Verdict::new(phase, stored.cause.map(cause));
    verdict.proven = stored.proven;
    verdict.deadline = stored.deadline;
    Some(verdict)
}

const fn cause(cause: Cause) -> model::Cause {
    same_name! { cause, Cause {
        Starting, Running, Queued, Dependency, Predecessor, NoCapacity, Unproven, Updating, Crashing, Unhealthy, StartFailed,
        NodeUnreachable, NoNode, DependencyMissing, DependencyFailed, ReferenceMissing, Promotion, TooLarge, Exited, NodeLost,
        InvalidSchedule, UpdateFailed, Stopped, Deleted, Scheduled, ScaledToZero, DataMissing, UnknownUser, UploadConflict, Pulling,
    } }
}
