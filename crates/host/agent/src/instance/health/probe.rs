//! Runs one probe of an instance: TCP, HTTP or a command.

mod command;
mod http;
mod native;
mod target;

use ring_types::{CheckSpec, Probe, Span};
use tokio::time::timeout;

pub(super) use self::target::ProbeOutcome;
pub(crate) use self::target::ProbeTarget;
use self::target::{MAX_OUTPUT_CHARS, connect, error_text, single_line};
pub(super) use native::NativeResults;

/// Runs one probe with the timeout of the check.
pub(super) async fn probe(subject: &ProbeTarget, check: &CheckSpec) -> ProbeOutcome {
    let timeout = check.timeout;
    match &check.kind {
        Probe::Tcp { port } => {
            with_timeout(timeout, async { connect(subject, *port).await.map(|_| "connected".to_owned()) }).await
        }
        Probe::Http { url } => with_timeout(timeout, http::get(subject, url)).await,
        Probe::Command { command } => command::run(subject, ["sh", "-c", command].map(str::to_owned).to_vec(), timeout).await,
        Probe::Exec { command } => command::run(subject, command.clone(), timeout).await,
        Probe::Image => ProbeOutcome::inconclusive("the check of the image is not known yet".to_owned()),
    }
}

async fn with_timeout(time_limit: Span, probing: impl Future<Output = Result<String, String>>) -> ProbeOutcome {
    match timeout(time_limit.duration(), probing).await {
        Ok(result) => ProbeOutcome::from_result(result),
        Err(_) => ProbeOutcome::after_timeout(time_limit),
    }
}

#[cfg(test)]
mod tests;
