//! Output streams of a session: instance output and commands. Each stream has its own task and sends only as much as its reader
//! has requested. A slow reader therefore delays no other stream.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt as _;
use ring_proto::agent::v1::{AgentMessage, StreamEnd, agent_message::Message};
use ring_runtime::{Runtime, RuntimeError, RuntimeErrorKind};
use ring_types::InstanceId;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::AbortHandle;

/// Streams of one kind in a session. They end with the session.
pub(super) struct Streams {
    out: mpsc::Sender<AgentMessage>,
    /// Maximum number of open streams, and the error message beyond it.
    limit: (usize, &'static str),
    open: BTreeMap<u64, OpenStream>,
}

struct OpenStream {
    task: AbortHandle,
    credit: Option<Arc<Semaphore>>,
}

/// Why a stream ended early.
pub(super) struct StreamError {
    pub(super) error: String,
    pub(super) not_found: bool,
}

impl StreamError {
    pub(super) fn new(error: impl Into<String>) -> Self {
        Self { error: error.into(), not_found: false }
    }
}

impl From<RuntimeError> for StreamError {
    fn from(error: RuntimeError) -> Self {
        Self { not_found: error.kind == RuntimeErrorKind::NotFound, error: error.message }
    }
}

/// Sends the messages of one stream to its reader.
pub(super) struct StreamSender {
    pub(super) stream: u64,
    out: mpsc::Sender<AgentMessage>,
    credit: Option<Arc<Semaphore>>,
}

impl StreamSender {
    /// Waits until the reader accepts another message, then sends it.
    pub(super) async fn send_with_credit(&self, message: Message) -> Result<(), StreamError> {
        if let Some(credit) = &self.credit {
            // The semaphore is never closed.
            if let Ok(permit) = credit.acquire().await {
                permit.forget();
            }
        }
        self.send(message).await
    }

    /// Sends a message that does not count against the window of the reader.
    pub(super) async fn send(&self, message: Message) -> Result<(), StreamError> {
        let sent = self.out.send(AgentMessage { message: Some(message) }).await;
        sent.map_err(|_| StreamError::new("the session is over"))
    }
}

impl Streams {
    /// Creates a set of at most `limit` streams that send to `out`. `full` is the error message beyond that limit.
    pub(super) fn new(out: mpsc::Sender<AgentMessage>, limit: usize, full: &'static str) -> Self {
        Self { out, limit: (limit, full), open: BTreeMap::new() }
    }

    /// Starts a stream. Its reader accepts `window` messages, or any number when it is 0. Returns an answer only on failure.
    pub(super) fn begin<F>(&mut self, stream: u64, window: u32, work: impl FnOnce(StreamSender) -> F) -> Option<AgentMessage>
    where
        F: Future<Output = Result<(), StreamError>> + Send + 'static,
    {
        self.open.retain(|_, open| !open.task.is_finished());
        let (limit, full) = self.limit;
        if self.open.len() >= limit {
            return Some(rejection(stream, StreamError::new(full)));
        }
        let credit = (window > 0).then(|| Arc::new(Semaphore::new(window as usize)));
        let out = self.out.clone();
        let work = work(StreamSender { stream, out: out.clone(), credit: credit.clone() });
        let task = tokio::spawn(async move {
            let result = AssertUnwindSafe(work).catch_unwind().await;
            let result = result.unwrap_or_else(|_| Err(StreamError::new("internal error of the agent")));
            // This fails only when the session is closed.
            let _ = out.send(end(stream, result)).await;
        });
        if let Some(earlier) = self.open.insert(stream, OpenStream { task: task.abort_handle(), credit }) {
            earlier.task.abort();
        }
        None
    }

    /// Allows a stream to send more messages.
    pub(super) fn credit(&self, stream: u64, messages: u32) {
        if let Some(credit) = self.open.get(&stream).and_then(|open| open.credit.as_ref()) {
            credit.add_permits((messages as usize).min(Semaphore::MAX_PERMITS - credit.available_permits()));
        }
    }

    /// Aborts a stream, because its reader is gone.
    pub(super) fn cancel(&mut self, stream: u64) {
        if let Some(open) = self.open.remove(&stream) {
            open.task.abort();
        }
    }
}

impl Drop for Streams {
    fn drop(&mut self) {
        for open in self.open.values() {
            open.task.abort();
        }
    }
}

/// The instance and runtime for a stream, or the answer that the instance is not on this node.
pub(super) fn find_instance(
    stream: u64,
    instance_id: &str,
    runtime: Option<Arc<dyn Runtime>>,
) -> Result<(InstanceId, Arc<dyn Runtime>), AgentMessage> {
    let not_found = || {
        let error = format!("instance {instance_id} is not on this node");
        rejection(stream, StreamError { error, not_found: true })
    };
    super::wire::instance(instance_id).ok().zip(runtime).ok_or_else(not_found)
}

/// The end message of a stream that could not start or was aborted.
pub(super) fn rejection(stream: u64, reason: StreamError) -> AgentMessage {
    end(stream, Err(reason))
}

fn end(stream: u64, result: Result<(), StreamError>) -> AgentMessage {
    let StreamError { error, not_found } = result.err().unwrap_or_else(|| StreamError::new(""));
    AgentMessage { message: Some(Message::StreamEnd(StreamEnd { stream, error, not_found })) }
}
