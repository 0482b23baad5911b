//! Lists, and their updates with `--watch`.

use std::pin::pin;
use std::time::Duration;

use ring_api::client::ClientError;
use tokio::time::{Instant, sleep, sleep_until};

use super::poll::MAX_OUTAGE;
use crate::error::{CliError, Exit};
use crate::format::{Format, ListArgs};
use crate::output::{ListView, LiveOutput, Page, Reply, Row, View};

/// Minimum time between two requests. Requests that wait for a change take longer.
const PAUSE: Duration = Duration::from_secs(1);
/// Time after which a terminal shows new ages.
const REDRAW: Duration = Duration::from_secs(1);

/// Shows a list, once or after each change.
pub(super) async fn show_list<T: Row + 'static>(
    args: ListArgs,
    mut fetch: impl AsyncFnMut() -> Result<Vec<T>, ClientError>,
) -> Result<Reply, CliError> {
    if args.watch {
        return watch(args.format(), async || fetch().await.map(|list| Some(ListView(list)))).await;
    }
    Ok(Reply::view(ListView(fetch().await?), args.format()))
}

/// Shows data again after each change, until Ctrl-C. `next` returns `None` if nothing has changed. Outages are tolerated.
///
/// # Errors
/// The first error before any data has arrived, and later errors that do not end.
pub(super) async fn watch<V: View>(
    format: Format,
    mut next: impl AsyncFnMut() -> Result<Option<V>, ClientError>,
) -> Result<Reply, CliError> {
    let mut live = LiveOutput::start(format);
    let mut known: Option<V> = None;
    let mut problem: Option<String> = None;
    let mut last_answer = Instant::now();
    let watching = async {
        loop {
            let begin = Instant::now();
            let answer = {
                // A request can wait long for a change. It is pinned, so that a redraw does not cancel it.
                let mut request = pin!(next());
                loop {
                    tokio::select! {
                        answer = &mut request => break answer,
                        () = sleep(REDRAW), if live.is_in_place() => show(&mut live, known.as_ref(), format, problem.as_deref())?,
                    }
                }
            };
            match answer {
                Ok(found) => {
                    (last_answer, problem) = (Instant::now(), None);
                    known = found.or(known.take());
                }
                Err(error) if error.retryable() && known.is_some() && last_answer.elapsed() < MAX_OUTAGE => {
                    problem = Some(error.to_string());
                }
                Err(error) => return Err::<Reply, CliError>(error.into()),
            }
            show(&mut live, known.as_ref(), format, problem.as_deref())?;
            sleep_until(begin + PAUSE).await;
        }
    };
    tokio::select! {
        result = watching => result,
        _ = tokio::signal::ctrl_c() => Ok(Reply::default().exit(Exit::Interrupted as u8)),
    }
}

fn show<V: View>(live: &mut LiveOutput, known: Option<&V>, format: Format, problem: Option<&str>) -> Result<(), CliError> {
    let Some(known) = known else { return Ok(()) };
    live.show(&Page::of_view(known, format)?, problem)
}
