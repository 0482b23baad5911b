//! Replaces the texts for users in a log entry. A decision that reads one of them then changes the history.

use ring_state::{Action, Command, ReleaseCommand};
use ring_types::ExitOutcome;

/// Phrases of real obstacles, which must decide nothing.
const MISLEADING: &str = "--empty `upload.changes` unable to find user";

/// Different texts stay different, so that the same changes enter the log.
fn replace(text: &mut String) {
    *text = format!("{} {MISLEADING}", text.chars().rev().collect::<String>());
}

/// The messages of statuses and health checks stay, because their senders repeat them while the stored ones differ. A status
/// contains the replaced texts.
pub(super) fn scramble(command: &mut Command) {
    match command {
        Command::Report { reports, .. } => {
            for report in reports {
                if let Some(ExitOutcome::NotStarted { message, .. }) = report.exit.as_mut().map(|exit| &mut exit.outcome) {
                    replace(message);
                }
            }
        }
        Command::Plan { actions } => {
            for action in actions {
                if let Action::EndRollout { message, .. } | Action::StepCanary { message, .. } = action {
                    replace(message);
                }
            }
        }
        Command::Release(command) => {
            if let ReleaseCommand::End(end) = &mut **command {
                replace(&mut end.message);
            }
        }
        _ => {}
    }
}
