//! Verdicts in the form of the API.

use ring_api::model;
use ring_state::{Cause, Deployment, Phase};

/// Maps the variants of an enum of the state to those with the same names in the API.
macro_rules! same_name {
    ($value:expr, $type:ident { $($variant:ident),* $(,)? }) => {
        match $value { $($type::$variant => model::$type::$variant),* }
    };
}

pub(crate) fn verdict(deployment: &Deployment) -> model::Verdict {
    let stored = deployment.verdict();
    let phase = same_name!(stored.phase, Phase { Progressing, NeedsUser, Done, Failed });
    model::Verdict { phase, cause: stored.cause.map(cause), proven: stored.proven, deadline: stored.deadline }
}

const fn cause(cause: Cause) -> model::Cause {
    same_name! { cause, Cause {
        Starting, Running, Queued, Dependency, Predecessor, NoCapacity, Unproven, Updating, Crashing, Unhealthy, StartFailed,
        NodeUnreachable, NoNode, DependencyMissing, DependencyFailed, ReferenceMissing, Promotion, TooLarge, Exited, NodeLost,
        InvalidSchedule, UpdateFailed, Stopped, Deleted, Scheduled, ScaledToZero, DataMissing, UnknownUser, UploadConflict, Pulling,
        DataMoved,
    } }
}
