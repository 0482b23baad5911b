//! Server-sent events. With the id of an event, a client can continue the stream at another control node.

use std::convert::Infallible;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use super::stream_auth::StreamAuthorization;

/// The next item of a stream.
pub(super) enum StreamItem {
    Event(Event),
    /// The stream is complete. The client must not connect again.
    End,
    /// This control node must end the stream. The client can continue at another one.
    Stop,
}

impl StreamItem {
    /// An object as JSON, with an id.
    pub(super) fn data(id: String, object: &impl Serialize) -> Self {
        Event::default().id(id).json_data(object).map_or(Self::Stop, Self::Event)
    }

    /// An object with its own event name and without an id. A client cannot continue after it.
    pub(super) fn named(name: &str, object: &impl Serialize) -> Self {
        Event::default().event(name).json_data(object).map_or(Self::Stop, Self::Event)
    }
}

pub(super) trait EventSource: Send + 'static {
    /// Interval of comments on an idle stream, so that both sides detect a broken connection.
    const KEEP_ALIVE: Duration = Duration::from_secs(10);

    /// Waits for the next item.
    fn next(&mut self) -> impl Future<Output = StreamItem> + Send;
}

/// The id of the last event that the client received.
pub(super) fn last_id(headers: &HeaderMap) -> Option<&str> {
    headers.get("last-event-id").and_then(|id| id.to_str().ok())
}

/// Streams a source until it ends, the control node stops, or the caller loses its permission. A client that connects again then
/// gets the reason.
pub(super) fn respond<S: EventSource>(source: S, authorization: StreamAuthorization, stop: CancellationToken) -> Response {
    let stream = futures::stream::unfold(Some((source, Box::pin(authorization.wait_revoked()))), move |following| {
        let stop = stop.clone();
        async move {
            let (mut source, mut ends) = following?;
            let item = tokio::select! {
                biased;
                () = stop.cancelled() => StreamItem::Stop,
                _ = &mut ends => StreamItem::Stop,
                item = source.next() => item,
            };
            match item {
                StreamItem::Event(event) => Some((Ok::<_, Infallible>(event), Some((source, ends)))),
                StreamItem::End => Some((Ok(Event::default().event("end").data("end")), None)),
                StreamItem::Stop => None,
            }
        }
    });
    Sse::new(stream).keep_alive(KeepAlive::new().interval(S::KEEP_ALIVE)).into_response()
}
