//! Timeouts for request bodies. A large body may take long, but a slow one is cancelled.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody as _};
use axum::extract::Request;
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, stream};
use ring_api::errors::ErrorCode;
use ring_support::lock;
use tokio::time::Instant;

use super::CallerLimits;
use super::error::{ApiError, Result};

/// Measures the time of one request. Clones share the same data.
#[derive(Clone)]
pub(super) struct BodyTimeout {
    limits: CallerLimits,
    reading: Arc<Mutex<Reading>>,
}

#[derive(Clone, Copy, Default)]
struct Reading {
    /// Start of the current read of the body.
    since: Option<Instant>,
    /// Duration of finished reads.
    took: Duration,
}

/// The next event of a body.
enum BodyEvent {
    Bytes(std::result::Result<Bytes, axum::Error>),
    TimedOut(&'static str),
}

impl BodyTimeout {
    /// Starts with a new request.
    pub(super) fn new(limits: CallerLimits) -> Self {
        Self { limits, reading: Arc::default() }
    }

    /// Returns when the request has taken `time`, without the time for its body.
    pub(super) async fn wait_elapsed(&self, time: Duration) {
        let start = Instant::now();
        loop {
            let end = start + time + self.spent();
            if end <= Instant::now() {
                return;
            }
            tokio::time::sleep_until(end).await;
        }
    }

    fn spent(&self) -> Duration {
        let reading = *lock(&self.reading);
        reading.took + reading.since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Reads the body of a request.
    ///
    /// # Errors
    /// If the body does not arrive in time.
    pub(super) async fn read<T, F>(&self, request: Request, read: impl FnOnce(Request) -> F) -> Result<T>
    where
        F: Future<Output = T>,
    {
        self.set(|reading| reading.since = Some(Instant::now()));
        let late = Arc::new(Mutex::new(None));
        let result = read(request.map(|body| with_timeout(body, self.limits, late.clone()))).await;
        self.set(|reading| {
            reading.took += reading.since.take().map_or(Duration::ZERO, |since| since.elapsed());
        });
        let why = lock(&late).take();
        why.map_or(Ok(result), |why: &str| Err(ApiError::new(ErrorCode::RequestSlow, why)))
    }

    fn set(&self, change: impl FnOnce(&mut Reading)) {
        change(&mut lock(&self.reading));
    }
}

/// A body that fails when it arrives too slowly. `late` then contains the reason.
fn with_timeout(body: Body, limits: CallerLimits, late: Arc<Mutex<Option<&'static str>>>) -> Body {
    if body.size_hint().exact() == Some(0) {
        return body;
    }
    let end = Instant::now() + limits.body_timeout;
    Body::from_stream(stream::unfold(Some(body.into_data_stream()), move |data| {
        let late = late.clone();
        async move {
            let mut data = data?;
            match next_event(&mut data, limits.body_idle_timeout, end).await? {
                BodyEvent::Bytes(bytes) => Some((bytes, Some(data))),
                BodyEvent::TimedOut(why) => {
                    *lock(&late) = Some(why);
                    Some((Err(axum::Error::new(why)), None))
                }
            }
        }
    }))
}

async fn next_event(data: &mut BodyDataStream, idle_timeout: Duration, end: Instant) -> Option<BodyEvent> {
    // Most bodies arrive with their headers, and need no timers.
    if Instant::now() < end
        && let Some(bytes) = data.next().now_or_never()
    {
        return bytes.map(BodyEvent::Bytes);
    }
    tokio::select! {
        bytes = data.next() => bytes.map(BodyEvent::Bytes),
        () = tokio::time::sleep(idle_timeout) => Some(BodyEvent::TimedOut("the request body paused for too long")),
        () = tokio::time::sleep_until(end) => Some(BodyEvent::TimedOut("the request body took too long")),
    }
}
