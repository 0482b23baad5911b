//! Exit statuses of instances.

use ring_types::{ExitOutcome, Timestamp};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How an instance ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExitStatus {
    /// Exit code, or 128 plus the signal number. Null if the process never ran or its end is unknown.
    pub code: Option<i32>,
    /// Number of the signal that ended the process.
    pub signal: Option<i32>,
    /// The kernel ended the process because it exceeded its memory limit, or its host ran out of memory.
    pub oom_killed: bool,
    /// Time when the process started.
    pub started_at: Option<Timestamp>,
    /// Time when the instance ended.
    pub finished_at: Option<Timestamp>,
    /// Name of the node.
    pub node: Option<String>,
    /// Reason for a missing exit code, such as `node_lost` or `image_not_found`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Message of the runtime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl ExitStatus {
    /// Converts an exit status. `node` is the name of its node.
    pub fn new(exit: &ring_types::ExitStatus, node: Option<String>) -> Self {
        let mut view = Self {
            code: exit.code(),
            signal: None,
            oom_killed: false,
            started_at: exit.started_at,
            finished_at: Some(exit.finished_at),
            node,
            reason: None,
            message: None,
        };
        match &exit.outcome {
            ExitOutcome::Code(_) => {}
            ExitOutcome::Signal { signal, oom_killed } => {
                view.signal = Some(*signal);
                view.oom_killed = *oom_killed;
            }
            ExitOutcome::NotStarted { cause, message } => {
                view.reason = Some(cause.as_str().to_owned());
                view.message = Some(message.clone());
            }
            ExitOutcome::CommandError { message, .. } => view.message = Some(message.clone()),
            ExitOutcome::Unknown(why) => view.reason = Some(why.as_str().to_owned()),
        }
        view
    }
}

#[cfg(test)]
mod tests {
    use ring_types::{NodeId, UnknownExit};

    use super::*;

    fn exit(outcome: ExitOutcome) -> ring_types::ExitStatus {
        ring_types::ExitStatus { outcome, started_at: Some(Timestamp(0)), finished_at: Timestamp(1000), node: NodeId(uuid()) }
    }

    fn uuid() -> uuid::Uuid {
        uuid::Uuid::nil()
    }

    #[test]
    fn a_signal_has_the_code_a_shell_shows() {
        let view = ExitStatus::new(&exit(ExitOutcome::Signal { signal: 9, oom_killed: true }), Some("n1".into()));
        assert_eq!((view.code, view.signal, view.oom_killed), (Some(137), Some(9), true));
    }

    #[test]
    fn an_unknown_exit_has_no_code_and_a_reason() {
        let view = ExitStatus::new(&exit(ExitOutcome::Unknown(UnknownExit::NodeLost)), None);
        assert_eq!((view.code, view.reason.as_deref()), (None, Some("node_lost")));
        let json = serde_json::to_value(&view).unwrap();
        assert!(json["code"].is_null());
    }
}
