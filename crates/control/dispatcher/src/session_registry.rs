//! The agent sessions of this control node, and the streams inside them: logs and exec sessions.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{Answer, ControlMessage, LogCredit, LogLine, Question, StreamCancel, StreamEnd, exec_output};
use ring_support::lock;
use ring_types::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::pending_requests::PendingRequests;
use super::request_error::{ANSWER_TIMEOUT, AgentRequestError, with_timeout};

/// Longest wait for a busy session.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) type AgentSender = mpsc::Sender<Result<ControlMessage, Status>>;

/// The agent sessions of this control node. Clones share them.
#[derive(Clone, Default)]
pub struct SessionRegistry {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    next: AtomicU64,
    sessions: Mutex<HashMap<NodeId, Arc<SessionHandle>>>,
}

/// An item for the reader of a stream.
pub(super) enum SessionItem {
    /// Log lines of an instance.
    Lines(Vec<LogLine>),
    /// An event of a command in an instance.
    Exec(exec_output::Event),
    End(StreamEnd),
}

/// The reason why a stream cannot be opened.
pub(super) enum SessionError {
    /// The agent has no session with this control node.
    NotConnected,
    /// The queue of the session is full.
    Busy,
}

/// A session for the senders of requests and the readers of streams.
pub(super) struct SessionHandle {
    number: u64,
    out: AgentSender,
    replaced: CancellationToken,
    streams: Mutex<HashMap<u64, mpsc::Sender<SessionItem>>>,
    pub(super) requests: PendingRequests,
}

/// Registers a session. Dropping it removes the session from the registry.
pub(super) struct SessionGuard {
    registry: SessionRegistry,
    node: NodeId,
    pub(super) session: Arc<SessionHandle>,
}

impl SessionRegistry {
    /// Registers a session of `node`. An older session of the same node ends.
    pub(super) fn register(&self, node: NodeId, out: AgentSender) -> SessionGuard {
        let number = self.inner.next.fetch_add(1, Ordering::Relaxed);
        let line = Arc::new(SessionHandle {
            number,
            out,
            replaced: CancellationToken::new(),
            streams: Mutex::default(),
            requests: PendingRequests::default(),
        });
        if let Some(old) = lock(&self.inner.sessions).insert(node, line.clone()) {
            old.replaced.cancel();
        }
        SessionGuard { registry: self.clone(), node, session: line }
    }

    /// Returns true if the agent of `node` has a session with this control node.
    pub(super) fn has_session(&self, node: NodeId) -> bool {
        lock(&self.inner.sessions).contains_key(&node)
    }

    /// Returns the number of agent sessions.
    pub fn sessions(&self) -> usize {
        lock(&self.inner.sessions).len()
    }

    /// Opens a stream to the agent of `node`. The queue has room for `room` items. An agent that sends more loses the stream.
    pub(super) fn open_stream(
        &self,
        node: NodeId,
        room: usize,
        start: impl FnOnce(u64) -> Message,
    ) -> Result<(mpsc::Receiver<SessionItem>, StreamGuard), SessionError> {
        let (receiver, guard) = self.add_stream(node, room)?;
        let line = guard.session.upgrade().ok_or(SessionError::NotConnected)?;
        line.send(start(guard.stream)).map_err(|()| SessionError::Busy)?;
        Ok((receiver, guard))
    }

    /// Like [`Self::open_stream`], but the caller sends the first message.
    pub(super) fn add_stream(
        &self,
        node: NodeId,
        room: usize,
    ) -> Result<(mpsc::Receiver<SessionItem>, StreamGuard), SessionError> {
        let line = lock(&self.inner.sessions).get(&node).cloned().ok_or(SessionError::NotConnected)?;
        let stream = self.inner.next.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = mpsc::channel(room);
        lock(&line.streams).insert(stream, sender);
        let guard = StreamGuard { session: Arc::downgrade(&line), stream };
        Ok((receiver, guard))
    }

    /// Sends a request to the agent of `node`.
    ///
    /// # Errors
    /// [`AgentRequestError::NotConnected`] when the agent has no session here, other errors without an answer.
    pub(super) async fn request(&self, node: NodeId, question: Question) -> Result<Answer, AgentRequestError> {
        let line = lock(&self.inner.sessions).get(&node).map(Arc::downgrade).ok_or(AgentRequestError::NotConnected)?;
        ask(line, self.inner.next.fetch_add(1, Ordering::Relaxed), question).await
    }
}

impl Drop for SessionGuard {
    fn drop(&mut self) {
        let mut sessions = lock(&self.registry.inner.sessions);
        if sessions.get(&self.node).is_some_and(|line| line.number == self.session.number) {
            sessions.remove(&self.node);
        }
    }
}

impl SessionHandle {
    /// Returns the sender for messages to the agent. Callers must drop it soon, because each sender keeps the session open.
    pub(super) fn sender(&self) -> AgentSender {
        self.out.clone()
    }

    pub(super) fn send(&self, message: Message) -> Result<(), ()> {
        self.out.try_send(Ok(ControlMessage { message: Some(message) })).map_err(drop)
    }

    /// Waits until a newer session of the same node replaces this one.
    pub(super) async fn replaced(&self) {
        self.replaced.cancelled().await;
    }

    /// Queues an item for the reader of a stream. The queue has room for all requested items, so a full queue ends the stream.
    pub(super) fn deliver(&self, stream: u64, item: SessionItem) {
        let mut streams = lock(&self.streams);
        let Some(reader) = streams.get(&stream) else { return };
        if reader.try_send(item).is_err() {
            streams.remove(&stream);
            drop(streams);
            self.cancel_stream(stream);
        }
    }

    /// Tells the agent to end a stream without a reader. A busy session gets the message later, because a command would
    /// otherwise continue to run.
    pub(super) fn cancel_stream(&self, stream: u64) {
        let message = Ok(ControlMessage { message: Some(Message::StreamCancel(StreamCancel { stream })) });
        if let Err(mpsc::error::TrySendError::Full(message)) = self.out.try_send(message)
            // No runtime exists when the process ends, and the sessions end with it.
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let out = self.out.clone();
            runtime.spawn(async move {
                // A session that accepts no message for this time ends with all its streams.
                let _ = tokio::time::timeout(BUSY_TIMEOUT, out.send(message)).await;
            });
        }
    }

    /// Ends a stream after its last item or an error.
    pub(super) fn end_stream(&self, end: StreamEnd) {
        if self.requests.end(&end) {
            return;
        }
        if let Some(reader) = lock(&self.streams).remove(&end.stream) {
            // The queue has one place more than the window. If the agent flooded it, the reader sees an interrupted stream.
            let _ = reader.try_send(SessionItem::End(end));
        }
    }
}

/// The reader's side of a stream. Dropping it cancels the stream at the agent.
pub(super) struct StreamGuard {
    session: Weak<SessionHandle>,
    stream: u64,
}

impl StreamGuard {
    /// Acknowledges messages. Returns false when the session is busy. The caller must then repeat the call.
    pub(super) fn acknowledge(&self, messages: u32) -> bool {
        let credit = LogCredit { stream: self.stream, messages };
        self.session.upgrade().is_none_or(|line| line.send(Message::LogCredit(credit)).is_ok())
    }

    /// Sends a message about the stream to the agent, and waits while the session is busy. A closed session is not an error,
    /// because the reader sees the end of the stream after all earlier items.
    ///
    /// # Errors
    /// [`SessionError::Busy`] when the session accepts no message for [`BUSY_TIMEOUT`].
    pub(super) async fn send(&self, message: impl FnOnce(u64) -> Message) -> Result<(), SessionError> {
        let Some(out) = self.session.upgrade().map(|line| line.sender()) else { return Ok(()) };
        let message = Ok(ControlMessage { message: Some(message(self.stream)) });
        let sent = tokio::time::timeout(BUSY_TIMEOUT, out.send(message)).await;
        sent.map_err(|_| SessionError::Busy).map(drop)
    }
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        let Some(line) = self.session.upgrade() else { return };
        if lock(&line.streams).remove(&self.stream).is_some() {
            line.cancel_stream(self.stream);
        }
    }
}

impl From<SessionError> for AgentRequestError {
    fn from(closed: SessionError) -> Self {
        match closed {
            SessionError::NotConnected => Self::NotConnected,
            SessionError::Busy => Self::Interrupted("the agent session is busy".to_owned()),
        }
    }
}

/// Cancels a request when its caller stops waiting.
struct CancelOnDrop {
    session: Weak<SessionHandle>,
    stream: u64,
}

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        let Some(line) = self.session.upgrade() else { return };
        if line.requests.callers().remove(&self.stream).is_some() {
            line.cancel_stream(self.stream);
        }
    }
}

/// Sends a request through one session. It holds no strong reference to the session, so that the end of the session ends the
/// wait.
async fn ask(session: Weak<SessionHandle>, stream: u64, question: Question) -> Result<Answer, AgentRequestError> {
    with_timeout(ANSWER_TIMEOUT, async {
        let ended = || AgentRequestError::Interrupted("the agent session ended".to_owned());
        let turns = session.upgrade().ok_or_else(ended)?.requests.permits.clone();
        let _turn = turns.acquire_owned().await.map_err(|_| ended())?;
        let (asker, answer) = oneshot::channel();
        let out = {
            let line = session.upgrade().ok_or_else(ended)?;
            line.requests.callers().insert(stream, asker);
            line.sender()
        };
        let _asked = CancelOnDrop { session, stream };
        let message = ring_proto::agent::v1::ControlMessage { message: Some(Message::Question(Question { stream, ..question })) };
        out.send(Ok(message)).await.map_err(|_| ended())?;
        drop(out);
        answer.await.map_err(|_| ended())
    })
    .await
}
