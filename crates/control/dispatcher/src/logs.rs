//! Reads the logs of instances on any node.

use std::collections::VecDeque;

use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::{LogLine, LogStart, StreamEnd};
use ring_proto::cluster::v1::{LogsReply, LogsRequest};
use ring_types::{InstanceId, NodeId};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::session_locator::SessionLocator;
use super::session_registry::{SessionError, SessionItem, StreamGuard};
use super::{Peers, SessionRegistry};

/// Number of batches that an agent may send before an acknowledgement. A batch has about 64 KiB.
const WINDOW: u32 = 16;
/// Number of received batches after which the reader acknowledges them.
const ACK_INTERVAL: u32 = 4;

/// Selects the output of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogRequest {
    pub instance: InstanceId,
    /// Returns only this number of lines from the end.
    pub tail: Option<u64>,
    /// Returns only lines from this time on, in milliseconds since 1970.
    pub since_ms: Option<i64>,
    /// Continues with new lines until the instance ends.
    pub follow: bool,
}

/// The reason why output is missing or incomplete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// The node has no agent session with a reachable control node.
    #[error("the node is not connected")]
    NotConnected,
    /// The node has no output of the instance.
    #[error("the node no longer has output of the instance")]
    NotFound,
    /// The stream was interrupted. The caller can continue after the last line.
    #[error("the output was interrupted: {0}")]
    Interrupted(String),
}

impl From<SessionError> for LogError {
    fn from(closed: SessionError) -> Self {
        match closed {
            SessionError::NotConnected => Self::NotConnected,
            SessionError::Busy => Self::Interrupted("the agent session is busy".to_owned()),
        }
    }
}

/// Converts an error for another control node.
pub(super) fn log_error_to_status(error: &LogError) -> Status {
    match error {
        LogError::NotConnected => Status::failed_precondition(error.to_string()),
        LogError::NotFound => Status::not_found(error.to_string()),
        LogError::Interrupted(_) => Status::unavailable(error.to_string()),
    }
}

/// The reverse of [`log_error_to_status`].
fn log_error_from_status(status: &Status) -> LogError {
    match status.code() {
        tonic::Code::FailedPrecondition => LogError::NotConnected,
        tonic::Code::NotFound => LogError::NotFound,
        _ => LogError::Interrupted(status.message().to_owned()),
    }
}

/// An item for the reader of a log.
enum LogItem {
    Lines(Vec<LogLine>),
    End(Result<(), LogError>),
}

/// The lines of one instance in their order.
pub struct LogStream {
    source: LogSource,
    ready: VecDeque<LogLine>,
    ended: bool,
}

enum LogSource {
    Local(LocalLog),
    Remote(Box<Streaming<LogsReply>>),
}

/// A log stream of a local agent session.
struct LocalLog {
    items: mpsc::Receiver<SessionItem>,
    guard: StreamGuard,
    /// Number of batches since the last acknowledgement.
    unacknowledged: u32,
}

impl LogStream {
    fn new(source: LogSource) -> Self {
        Self { source, ready: VecDeque::new(), ended: false }
    }

    /// Returns the next line, or None after the last one.
    pub async fn next(&mut self) -> Option<Result<LogLine, LogError>> {
        loop {
            if let Some(line) = self.ready.pop_front() {
                return Some(Ok(line));
            }
            if self.ended {
                return None;
            }
            match self.source.next().await {
                LogItem::Lines(lines) => self.ready.extend(lines),
                LogItem::End(result) => {
                    self.ended = true;
                    return result.err().map(Err);
                }
            }
        }
    }
}

impl LogSource {
    async fn next(&mut self) -> LogItem {
        match self {
            Self::Local(local) => local.next().await,
            Self::Remote(stream) => match stream.message().await {
                Ok(Some(l)) => {
                    let LogsReply { at_ms, stderr, line, partial, gap } = l;
                    LogItem::Lines(vec![LogLine { at_ms, stderr, line, partial, gap }])
                }
                Ok(None) => LogItem::End(Ok(())),
                Err(status) => LogItem::End(Err(log_error_from_status(&status))),
            },
        }
    }
}

impl LocalLog {
    async fn next(&mut self) -> LogItem {
        let item = self.items.recv().await;
        self.unacknowledged += 1;
        // If the session is busy, the next batch repeats the acknowledgement. The window has enough room for that.
        if self.unacknowledged >= ACK_INTERVAL && self.guard.acknowledge(self.unacknowledged) {
            self.unacknowledged = 0;
        }
        let cut = |why: &str| LogItem::End(Err(LogError::Interrupted(why.to_owned())));
        match item {
            Some(SessionItem::Lines(lines)) => LogItem::Lines(lines),
            Some(SessionItem::End(end)) => LogItem::End(ended(end)),
            Some(SessionItem::Exec(_)) => cut("the agent runs an incompatible release"),
            None => cut("the agent session ended"),
        }
    }
}

fn ended(end: StreamEnd) -> Result<(), LogError> {
    match (end.not_found, end.error.is_empty()) {
        (true, _) => Err(LogError::NotFound),
        (false, false) => Err(LogError::Interrupted(end.error)),
        (false, true) => Ok(()),
    }
}

impl SessionRegistry {
    /// Requests the output of an instance through a local agent session.
    ///
    /// # Errors
    /// [`LogError::NotConnected`] when the agent session is not on this control node.
    pub(super) fn open_log(&self, node: NodeId, request: LogRequest) -> Result<LogStream, LogError> {
        let start = |stream| {
            Message::LogStart(LogStart {
                stream,
                instance_id: request.instance.to_string(),
                tail: request.tail,
                since_ms: request.since_ms,
                follow: request.follow,
                window: WINDOW,
            })
        };
        let (items, guard) = self.open_stream(node, WINDOW as usize + 1, start)?;
        Ok(LogStream::new(LogSource::Local(LocalLog { items, guard, unacknowledged: 0 })))
    }
}

/// Reads output from any node of the cluster.
#[derive(Clone)]
pub struct LogClient {
    sessions: SessionRegistry,
    locator: SessionLocator,
}

impl LogClient {
    /// Creates a client. It uses the local agent sessions first, then those of other control nodes.
    pub fn new(sessions: SessionRegistry, peers: Peers) -> Self {
        Self { sessions, locator: SessionLocator::new(peers) }
    }

    /// Returns the output of an instance on `node`.
    ///
    /// # Errors
    /// [`LogError`] when no control node has a session of this node.
    pub async fn open(&self, node: NodeId, request: LogRequest) -> Result<LogStream, LogError> {
        if self.sessions.has_session(node) {
            return self.sessions.open_log(node, request);
        }
        let member = self.locator.find(node).await.ok_or(LogError::NotConnected)?;
        let mut client = self.locator.client(member).await.map_err(|e| LogError::Interrupted(e.to_string()))?;
        let request = LogsRequest {
            node_id: node.to_string(),
            instance_id: request.instance.to_string(),
            tail: request.tail,
            since_ms: request.since_ms,
            follow: request.follow,
        };
        let stream = client.logs(request).await.map_err(|status| log_error_from_status(&status))?.into_inner();
        Ok(LogStream::new(LogSource::Remote(Box::new(stream))))
    }
}
