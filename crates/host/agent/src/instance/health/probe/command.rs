//! Health check that runs a command in the instance.

use futures::StreamExt as _;
use ring_runtime::{ExecEvent, ExecRequest, ExecSession, RuntimeError};
use ring_types::Span;
use tokio::time::{Instant, timeout_at};

use super::{MAX_OUTPUT_CHARS, ProbeOutcome, ProbeTarget, single_line};
use crate::instance::health::checks::CheckResult;

/// Bytes of output that are kept. The rest is read and dropped.
const MAX_OUTPUT_BYTES: usize = MAX_OUTPUT_CHARS * 4;

/// Runs the command in the instance. If the runtime cannot start the command, the result does not count.
pub(super) async fn run(subject: &ProbeTarget, command: Vec<String>, timeout: Span) -> ProbeOutcome {
    let deadline = Instant::now() + timeout.duration();
    let request = ExecRequest { command, stdin: false, terminal: None, is_probe: true };
    let session = match timeout_at(deadline, subject.runtime.exec(subject.instance, request)).await {
        Ok(Ok(session)) => session,
        Ok(Err(mut error)) => {
            error.message = subject.spec.hide_in_output(&error.message);
            return ProbeOutcome::runtime_error(error);
        }
        Err(_) => return ProbeOutcome::runtime_timeout(subject, timeout),
    };
    let mut output = Vec::new();
    // A timeout drops the session, which ends the command.
    match timeout_at(deadline, wait_exit(session, &mut output)).await {
        Ok(Ok(code)) => {
            let seen = CheckResult { healthy: code == 0, message: format!("exit code {code}") };
            ProbeOutcome { result: seen, output: single_line(&output), timed_out: false, conclusive: true }
        }
        Ok(Err(error)) => ProbeOutcome::runtime_error(error),
        Err(_) => ProbeOutcome { output: single_line(&output), ..ProbeOutcome::after_timeout(timeout) },
    }
}

async fn wait_exit(mut session: ExecSession, output: &mut Vec<u8>) -> Result<i32, RuntimeError> {
    while let Some(event) = session.events.next().await {
        match event? {
            ExecEvent::Stdout(bytes) | ExecEvent::Stderr(bytes) => {
                let remaining = MAX_OUTPUT_BYTES.saturating_sub(output.len());
                output.extend(bytes.iter().take(remaining));
            }
            ExecEvent::Exited(code) => return Ok(code),
        }
    }
    Err(RuntimeError::other("the runtime did not report the exit code of the command"))
}
