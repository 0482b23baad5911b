//! Waits for an operation of the cluster, even if control nodes fail in the meantime.

use std::time::Duration;

use ring_api::client::ClientError;
use ring_types::Span;
use tokio::time::{Instant, sleep, timeout};

use crate::error::CliError;
use crate::output::ProgressDisplay;

/// First pause between two requests. It grows up to [`MAX_PAUSE`].
pub(super) const PAUSE: Duration = Duration::from_millis(10);
pub(super) const MAX_PAUSE: Duration = Duration::from_secs(1);

/// Maximum time without an available control node.
pub(super) const MAX_OUTAGE: Duration = Duration::from_mins(2);

/// Calls `fetch` with growing pauses until `check` returns a result. Outages are tolerated. Returns `None` after `limit`.
///
/// # Errors
/// Errors of `check` and of the API, and [`CliError::Interrupted`] after Ctrl-C.
pub(super) async fn poll<T, R>(
    limit: Option<Span>,
    mut fetch: impl AsyncFnMut() -> Result<T, ClientError>,
    mut check: impl FnMut(T, &mut ProgressDisplay) -> Result<Option<R>, CliError>,
) -> Result<Option<R>, CliError> {
    let mut display = ProgressDisplay::start();
    let polling = async {
        let (start, mut last_answer) = (Instant::now(), Instant::now());
        loop {
            match fetch().await {
                Ok(found) => {
                    last_answer = Instant::now();
                    if let Some(result) = check(found, &mut display)? {
                        return Ok(result);
                    }
                    display.redraw();
                }
                Err(error) if error.retryable() && last_answer.elapsed() < MAX_OUTAGE => display.show_problem(&error.to_string()),
                Err(error) => return Err(error.into()),
            }
            // The last pause prolongs the command by 5 % at most.
            sleep((start.elapsed() / 20).clamp(PAUSE, MAX_PAUSE)).await;
        }
    };
    tokio::select! {
        // An expired limit is no error here, because only the caller knows what to say about the operation.
        result = timeout(limit.map_or(Duration::MAX, Span::duration), polling) => result.ok().transpose(),
        _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted),
    }
}
