//! Commands in instances, over the session. Windows limit the input and output that wait, so that slow readers and slow commands
//! use limited memory.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use ring_proto::agent::v1::agent_message::Message;
use ring_proto::agent::v1::exec_input::Event as Theirs;
use ring_proto::agent::v1::exec_output::Event as Ours;
use ring_proto::agent::v1::{self as wire, AgentMessage, ExecInput, ExecOutput, ExecStart, ExecStarted};
use ring_runtime::{ExecEvent, ExecRequest, ExecSession, Runtime, RuntimeError, TerminalSize};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use super::streams::{StreamError, StreamSender, Streams, find_instance, rejection};
use crate::instance::client_request::ClientRequest;
use crate::instance::instances::Instances;

/// Maximum number of commands in one session.
const MAX_COMMANDS: usize = 32;
/// Maximum number of forwarded connections and live outputs in one session. Browsers and connection pools open many.
const MAX_CONNECTIONS: usize = 256;
/// Number of input messages that can wait for one command. The agent ends the command of a client that sends more.
const INPUT_WINDOW: u32 = 32;
/// Maximum size of the input or output in one message.
const MAX_CHUNK: usize = 16 * 1024;
/// Timeout for the start of a command.
const START_TIMEOUT: Duration = Duration::from_secs(8);

/// The commands of a session. They end with the session.
pub(super) struct ExecSessions {
    streams: Streams,
    connections: Streams,
    inputs: BTreeMap<u64, InputSender>,
}

/// Sends input to the task of a command.
struct InputSender {
    events: mpsc::Sender<Input>,
    size: watch::Sender<Option<TerminalSize>>,
}

/// Receives the input for a command.
struct InputReceiver {
    events: mpsc::Receiver<Input>,
    size: watch::Receiver<Option<TerminalSize>>,
}

enum Input {
    Data(Vec<u8>),
    Close,
}

impl ExecSessions {
    /// Creates the set. The output of the commands goes to `out`.
    pub(super) fn new(out: mpsc::Sender<AgentMessage>) -> Self {
        let full = "limit reached: this control node already forwards 256 connections to this node";
        let connections = Streams::new(out.clone(), MAX_CONNECTIONS, full);
        let streams = Streams::new(out, MAX_COMMANDS, "limit reached: this control node already runs 32 commands on this node");
        Self { streams, connections, inputs: BTreeMap::new() }
    }

    /// Starts a command. `runtime` is the runtime of the instance, if it exists. Returns an answer only when the start fails.
    pub(super) fn start(&mut self, runtime: Option<Arc<dyn Runtime>>, start: ExecStart) -> Option<AgentMessage> {
        let (instance, runtime) = match find_instance(start.stream, &start.instance_id, runtime) {
            Ok(found) => found,
            Err(answer) => return Some(answer),
        };
        let terminal = start.terminal.map(size);
        let request = ExecRequest { command: start.command.clone(), stdin: start.stdin, terminal, is_probe: false };
        self.begin(&start, async move {
            let started = timeout(START_TIMEOUT, runtime.exec(instance, request)).await;
            Ok(started.map_err(|_| StreamError::new(format!("the {} runtime does not answer", runtime.kind())))??)
        })
    }

    /// Starts a job that waits for its client. Returns an answer only when that fails at once.
    pub(super) fn attach(&mut self, instances: &Arc<Instances>, start: &ExecStart) -> Option<AgentMessage> {
        let (instances, instance, terminal) = (Arc::clone(instances), start.instance_id.parse(), start.terminal.map(size));
        self.begin(start, async move {
            let (request, session) = ClientRequest::new(terminal);
            if let Ok(instance) = instance {
                instances.offer_client(instance, request);
            }
            Ok(session)
        })
    }

    /// Connects a stream to the session that `open` returns. Returns an answer only when the limit is reached.
    pub(super) fn begin(
        &mut self,
        start: &ExecStart,
        open: impl Future<Output = Result<ExecSession, StreamError>> + Send + 'static,
    ) -> Option<AgentMessage> {
        self.inputs.retain(|_, input| !input.events.is_closed());
        let (events, waiting) = mpsc::channel(INPUT_WINDOW as usize + 1);
        let (size, sizes) = watch::channel(start.terminal.map(size));
        let receiver = InputReceiver { events: waiting, size: sizes };
        self.inputs.insert(start.stream, InputSender { events, size });
        let streams = if start.port.is_some() || start.output.is_some() { &mut self.connections } else { &mut self.streams };
        streams.begin(start.stream, start.window, |sender| async move { run(sender, open.await?, receiver).await })
    }

    /// Forwards input to a command. Input for a finished command is dropped. Returns the end of a command that got too much
    /// input.
    pub(super) fn input(&mut self, input: ExecInput) -> Option<AgentMessage> {
        let to = self.inputs.get(&input.stream)?;
        let input_of = |event| match event {
            Theirs::Data(data) if data.len() <= MAX_CHUNK => Some(Input::Data(data)),
            Theirs::Close(true) => Some(Input::Close),
            _ => None,
        };
        let sent = match input.event? {
            Theirs::Resize(new) => {
                to.size.send_replace(Some(size(new)));
                return None;
            }
            Theirs::Close(false) => return None,
            event => input_of(event).map(|event| to.events.try_send(event)),
        };
        match sent {
            Some(Ok(()) | Err(mpsc::error::TrySendError::Closed(_))) => None,
            Some(Err(mpsc::error::TrySendError::Full(_))) | None => {
                self.cancel(input.stream);
                Some(rejection(
                    input.stream,
                    StreamError::new("the client sent more input than the window of the command allows"),
                ))
            }
        }
    }

    /// Allows the command to send more output messages.
    pub(super) fn credit(&self, stream: u64, messages: u32) {
        self.streams.credit(stream, messages);
        self.connections.credit(stream, messages);
    }

    /// Ends a command, because its client is gone.
    pub(super) fn cancel(&mut self, stream: u64) {
        self.inputs.remove(&stream);
        self.streams.cancel(stream);
        self.connections.cancel(stream);
    }
}

fn size(size: wire::TerminalSize) -> TerminalSize {
    let bounded = |number: u32| u16::try_from(number).unwrap_or(u16::MAX);
    TerminalSize { rows: bounded(size.rows), columns: bounded(size.columns) }
}

/// Runs a command until it exits. Aborting the task drops the session of the command, which ends the command.
async fn run(sender: StreamSender, session: ExecSession, receiver: InputReceiver) -> Result<(), StreamError> {
    let ExecSession { events, input } = session;
    send_event(&sender, Ours::Started(ExecStarted { input_window: INPUT_WINDOW })).await?;
    tokio::select! {
        result = forward_output(events, &sender) => result,
        never = forward_input(input, receiver, &sender) => match never {},
    }
}

async fn send_event(sender: &StreamSender, event: Ours) -> Result<(), StreamError> {
    sender.send(output(sender.stream, event)).await
}

fn output(stream: u64, event: Ours) -> Message {
    Message::ExecOutput(ExecOutput { stream, event: Some(event) })
}

/// Sends the output and the exit code of a command.
async fn forward_output(
    mut events: BoxStream<'static, Result<ExecEvent, RuntimeError>>,
    sender: &StreamSender,
) -> Result<(), StreamError> {
    while let Some(event) = events.next().await {
        let (bytes, of): (Bytes, fn(Vec<u8>) -> Ours) = match event? {
            ExecEvent::Stdout(bytes) => (bytes, Ours::Stdout),
            ExecEvent::Stderr(bytes) => (bytes, Ours::Stderr),
            ExecEvent::Exited(code) => return send_event(sender, Ours::ExitCode(code)).await,
        };
        for piece in bytes.chunks(MAX_CHUNK) {
            sender.send_with_credit(output(sender.stream, of(piece.to_vec()))).await?;
        }
    }
    Err(StreamError::new("the runtime did not report the exit code of the command"))
}

/// Forwards the input to a command. Input that the command no longer accepts is dropped, so the sender never waits.
async fn forward_input(
    mut input: Box<dyn ring_runtime::ExecInput>,
    mut receiver: InputReceiver,
    sender: &StreamSender,
) -> Infallible {
    let mut open = true;
    loop {
        tokio::select! {
            Some(event) = receiver.events.recv() => match event {
                Input::Data(bytes) => {
                    open = open && input.write(bytes.into()).await.is_ok();
                    // This fails only when the session is closed, which also ends this task.
                    let _ = send_event(sender, Ours::InputTaken(1)).await;
                }
                Input::Close => {
                    open = false;
                    let _ = input.close().await;
                }
            },
            Ok(()) = receiver.size.changed() => {
                let size = *receiver.size.borrow_and_update();
                if let Some(size) = size {
                    // The command may have exited and closed its terminal.
                    let _ = input.resize(size).await;
                }
            }
            else => std::future::pending().await,
        }
    }
}
