//! Runs commands in instances on any node.
//!
//! The flow control windows for input and output reach from the client to the agent. Control nodes between them forward
//! messages and buffer no more than the windows allow.

use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::exec_input::Event as Input;
use ring_proto::agent::v1::exec_output::Event as Output;
use ring_proto::agent::v1::{ExecInput, ExecOutput, ExecStart, LogCredit, StreamEnd};
use ring_proto::cluster::v1::{ExecOpen, ExecRequest, exec_request};
use ring_types::NodeId;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::agent_request::FORWARD_EXTRA;
use super::request_error::{ANSWER_TIMEOUT, AgentRequestError, with_timeout};
use super::session_locator::SessionLocator;
use super::session_registry::{SessionItem, StreamGuard};
use super::{Peers, SessionRegistry};

/// Highest number of input messages that an agent may accept in advance. A larger window of an agent is reduced to it.
const INPUT_WINDOW: u32 = 32;
/// Highest number of requests to another control node that wait to be sent.
const MAX_REQUESTS: usize = 8;

/// Runs commands on any node of the cluster.
#[derive(Clone)]
pub struct ExecClient {
    sessions: SessionRegistry,
    locator: SessionLocator,
}

/// A started command. Dropping `events` and `input` ends it.
pub struct RunningExec {
    /// Output and events of the command.
    pub events: ExecEvents,
    /// Input for the command.
    pub input: ExecSender,
    /// Number of input messages that the agent accepts before its first acknowledgement.
    pub input_window: u32,
}

/// Output and events of a command.
pub struct ExecEvents {
    items: mpsc::Receiver<SessionItem>,
}

/// Sends input and acknowledgements to a command.
pub struct ExecSender {
    route: ExecRoute,
}

enum ExecRoute {
    Local(StreamGuard),
    Remote(mpsc::Sender<ExecRequest>),
}

/// Returns the queue size for an output window. Start, exit code, end and acknowledgements of input do not count in the
/// window.
fn queue_size(window: u32) -> usize {
    (window + INPUT_WINDOW) as usize + 4
}

impl ExecEvents {
    /// Returns the next event, or None after the end.
    pub async fn next(&mut self) -> Option<Result<Output, AgentRequestError>> {
        match self.items.recv().await {
            Some(SessionItem::Exec(event)) => Some(Ok(event)),
            Some(SessionItem::End(end)) => ended(end).map(Err),
            Some(SessionItem::Lines(_)) => {
                Some(Err(AgentRequestError::Refused("the agent runs an incompatible release".to_owned())))
            }
            None => Some(Err(AgentRequestError::Interrupted("the agent session ended".to_owned()))),
        }
    }
}

fn ended(end: StreamEnd) -> Option<AgentRequestError> {
    match (end.not_found, end.error.is_empty()) {
        (true, _) => Some(AgentRequestError::NotFound),
        (false, false) => Some(AgentRequestError::Refused(end.error)),
        (false, true) => None,
    }
}

impl ExecSender {
    /// Sends input, the end of the input, or a new terminal size. After the end of the command this does nothing, and the
    /// events show how the command ended.
    ///
    /// # Errors
    /// [`AgentRequestError::Interrupted`] when the agent session accepts no messages.
    pub async fn send(&self, event: Input) -> Result<(), AgentRequestError> {
        let input = |stream| ExecInput { stream, event: Some(event) };
        match &self.route {
            ExecRoute::Local(guard) => Ok(guard.send(|stream| Message::ExecInput(input(stream))).await?),
            ExecRoute::Remote(to) => {
                send_remote(to, exec_request::Message::Input(input(0))).await;
                Ok(())
            }
        }
    }

    /// Acknowledges output, so that the agent can send more.
    ///
    /// # Errors
    /// The errors of [`Self::send`].
    pub async fn acknowledge(&self, messages: u32) -> Result<(), AgentRequestError> {
        let credit = |stream| LogCredit { stream, messages };
        match &self.route {
            ExecRoute::Local(guard) => Ok(guard.send(|stream| Message::LogCredit(credit(stream))).await?),
            ExecRoute::Remote(to) => {
                send_remote(to, exec_request::Message::Credit(credit(0))).await;
                Ok(())
            }
        }
    }
}

/// Sends a request to the control node that has the agent session. If that request has ended, the events end too.
async fn send_remote(to: &mpsc::Sender<ExecRequest>, message: exec_request::Message) {
    let _ = to.send(request(message)).await;
}

fn request(message: exec_request::Message) -> ExecRequest {
    ExecRequest { message: Some(message) }
}

impl SessionRegistry {
    /// Starts a command through a local agent session. The first event confirms the start.
    ///
    /// # Errors
    /// [`AgentRequestError::NotConnected`] when the agent session is not on this control node.
    pub(super) async fn open_exec(&self, node: NodeId, start: ExecStart) -> Result<(ExecEvents, ExecSender), AgentRequestError> {
        let room = queue_size(start.window);
        let (items, guard) = self.add_stream(node, room)?;
        // The input of other streams can keep the queue of the session full, so the start waits for its turn.
        guard.send(|stream| Message::ExecStart(ExecStart { stream, ..start })).await?;
        Ok((ExecEvents { items }, ExecSender { route: ExecRoute::Local(guard) }))
    }
}

impl ExecClient {
    /// Creates a client. It uses the local agent sessions first, then those of other control nodes.
    pub fn new(sessions: SessionRegistry, peers: Peers) -> Self {
        Self { sessions, locator: SessionLocator::new(peers) }
    }

    /// Starts a command in an instance on `node`, and returns after the start.
    ///
    /// # Errors
    /// [`AgentRequestError`] when the node cannot be reached or rejects the command. After [`AgentRequestError::Interrupted`]
    /// and [`AgentRequestError::TimedOut`] the command may have run.
    pub async fn run(&self, node: NodeId, start: ExecStart) -> Result<RunningExec, AgentRequestError> {
        let beginning = async {
            let (mut events, input) = if self.sessions.has_session(node) {
                self.sessions.open_exec(node, start).await?
            } else {
                self.forward(node, start).await?
            };
            let none = || AgentRequestError::Refused("the command ended before its start was confirmed".to_owned());
            match events.next().await.ok_or_else(none)?? {
                Output::Started(started) => {
                    Ok(RunningExec { events, input, input_window: started.input_window.min(INPUT_WINDOW) })
                }
                _ => Err(AgentRequestError::Refused("the agent did not confirm the start of the command".to_owned())),
            }
        };
        with_timeout(ANSWER_TIMEOUT + FORWARD_EXTRA, Box::pin(beginning)).await
    }

    async fn forward(&self, node: NodeId, start: ExecStart) -> Result<(ExecEvents, ExecSender), AgentRequestError> {
        let member = self.locator.find(node).await.ok_or(AgentRequestError::NotConnected)?;
        let mut client = self.locator.client(member).await.map_err(|_| AgentRequestError::NotConnected)?;
        let (to, requests) = mpsc::channel(MAX_REQUESTS);
        let (sender, items) = mpsc::channel(queue_size(start.window));
        let open = ExecOpen { node_id: node.to_string(), start: Some(start) };
        // The new queue is empty, so this message always fits.
        let _ = to.try_send(request(exec_request::Message::Open(open)));
        let replies = client.exec(ReceiverStream::new(requests)).await?.into_inner();
        tokio::spawn(receive_remote(replies, sender));
        Ok((ExecEvents { items }, ExecSender { route: ExecRoute::Remote(to) }))
    }
}

/// Receives output from another control node without waiting for a slow reader, which would block the shared connection. The
/// queue has room for the requested output. A sender of more output is disconnected.
async fn receive_remote(mut replies: Streaming<ExecOutput>, to: mpsc::Sender<SessionItem>) {
    loop {
        let reply = tokio::select! {
            reply = replies.message() => reply,
            () = to.closed() => return,
        };
        let (item, last) = match reply {
            Ok(Some(ExecOutput { event: Some(event), .. })) => (SessionItem::Exec(event), false),
            Ok(Some(_)) => continue,
            Ok(None) => (SessionItem::End(StreamEnd::default()), true),
            Err(status) => match AgentRequestError::from(status) {
                AgentRequestError::NotFound => (SessionItem::End(StreamEnd { not_found: true, ..StreamEnd::default() }), true),
                AgentRequestError::Refused(error) => (SessionItem::End(StreamEnd { error, ..StreamEnd::default() }), true),
                // The reader notices the closed queue.
                _ => return,
            },
        };
        if to.try_send(item).is_err() || last {
            return;
        }
    }
}

/// Forwards a command for another control node until one side disconnects.
pub(super) async fn forward_exec(
    (mut events, input): (ExecEvents, ExecSender),
    mut requests: Streaming<ExecRequest>,
    to: mpsc::Sender<Result<ExecOutput, Status>>,
) {
    let giving = async {
        while let Ok(Some(ExecRequest { message })) = requests.message().await {
            let given = match message {
                Some(exec_request::Message::Input(ExecInput { event: Some(event), .. })) => input.send(event).await,
                Some(exec_request::Message::Credit(credit)) => input.acknowledge(credit.messages).await,
                _ => Ok(()),
            };
            if given.is_err() {
                return;
            }
        }
    };
    let taking = async {
        while let Some(event) = events.next().await {
            let failed = event.is_err();
            let reply = event.map(|event| ExecOutput { stream: 0, event: Some(event) });
            if to.send(reply.map_err(|error| Status::from(&error))).await.is_err() || failed {
                return;
            }
        }
    };
    tokio::select! {
        () = giving => {}
        () = taking => {}
        () = to.closed() => {}
    }
}
