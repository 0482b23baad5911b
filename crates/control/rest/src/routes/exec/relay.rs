//! Relays one exec session between the WebSocket of the client and the session of the agent.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use axum::extract::ws::{CloseFrame, Message, WebSocket, close_code};
use futures::stream::{SplitSink, SplitStream};
use futures::{SinkExt as _, StreamExt as _};
use ring_api::errors::ErrorCode;
use ring_api::exec::{Control, Frame, Started};
use ring_dispatcher::{AgentRequestError, ExecEvents, ExecSender, HeartbeatForwarder, RunningExec};
use ring_proto::agent::v1::TerminalSize;
use ring_proto::agent::v1::exec_input::Event as Input;
use ring_proto::agent::v1::exec_output::Event as Output;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use super::StreamAuthorization;
use crate::error::ApiError;

const PING_INTERVAL: Duration = Duration::from_secs(5);
/// A client that sends nothing for this time, not even a pong, counts as disconnected.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(15);
/// Longest time to send the final message and to wait for the client's close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of sent output messages after which the agent gets a confirmation. Only for clients without a window.
const CONFIRM_AFTER: u32 = 8;

/// A running command and everything it depends on.
pub(in crate::routes) struct ExecRelay {
    pub(in crate::routes) running: RunningExec,
    pub(in crate::routes) authorization: StreamAuthorization,
    pub(in crate::routes) heartbeats: HeartbeatForwarder,
    pub(in crate::routes) stop: CancellationToken,
    /// Highest number of unconfirmed output messages. `None` for a client without a window.
    pub(in crate::routes) output_window: Option<u32>,
    /// The code for a failure that the node reports, and the beginning of the message about each failure.
    pub(in crate::routes) failure: (ErrorCode, String),
}

/// The reason for the end of an exec session.
enum ExecEnd {
    /// Ends with this final message to the client.
    Final(Control),
    /// The client is disconnected.
    Disconnected,
    /// The node has failed, or the connection to it.
    Interrupted(AgentRequestError),
}

impl From<ApiError> for ExecEnd {
    fn from(error: ApiError) -> Self {
        Self::Final(Control::Error(error.into_problem()))
    }
}

/// Flow control for both directions.
struct FlowControl<'a> {
    /// Number of input messages that the client may still send.
    input: AtomicU32,
    /// Number of output messages that the client has not confirmed.
    output: AtomicU32,
    input_bytes: &'a AtomicU64,
}

impl ExecRelay {
    /// Relays messages until one side ends. Then the agent stops the command if it still runs.
    pub(in crate::routes) async fn run(self, socket: WebSocket, started: Started) {
        self.run_with(socket, started, &AtomicU64::new(0), std::future::pending(), std::future::ready).await;
    }

    /// `abort` ends the session early. `finish` gets the last message, or None without a client, and can replace it.
    pub(in crate::routes) async fn run_with<F: Future<Output = Option<Control>>>(
        self,
        socket: WebSocket,
        started: Started,
        input_bytes: &AtomicU64,
        abort: impl Future<Output = ApiError>,
        finish: impl FnOnce(Option<Control>) -> F,
    ) {
        let Self {
            running: RunningExec { events, input, input_window },
            authorization,
            heartbeats,
            stop,
            output_window: takes,
            failure,
        } = self;
        let counts = FlowControl { input: AtomicU32::new(input_window), output: AtomicU32::new(0), input_bytes };
        let (mut sink, mut stream) = socket.split();
        let end = tokio::select! {
            // The order matters: the client gets the cause, not a consequence of it.
            biased;
            () = stop.cancelled() => ApiError::new(ErrorCode::ServerStopping, "this control node is stopping").into(),
            error = authorization.wait_revoked() => error.into(),
            error = abort => error.into(),
            () = heartbeats.wait_leader_lost() => {
                ApiError::new(ErrorCode::NoLeader, "this control node has lost contact with the leader").into()
            }
            end = send_output(&mut sink, events, &input, &counts, (started, takes.is_some())) => end,
            end = receive_input(&mut stream, &input, &counts, takes.is_some()) => end,
        };
        // The agent stops the command when the input is dropped.
        drop(input);
        let last = match end {
            ExecEnd::Final(last) => Some(last),
            ExecEnd::Interrupted(error) => Some(Control::Error(interrupted(&failure, error).into_problem())),
            ExecEnd::Disconnected => None,
        };
        if let Some(last) = finish(last).await {
            let _ = timeout(CLOSE_TIMEOUT, close(sink, stream, last)).await;
        }
    }
}

/// Sends the final message and waits until the client closes the connection. If a connection is closed with unread data, the
/// client can lose the final message.
async fn close(mut sink: SplitSink<WebSocket, Message>, mut stream: SplitStream<WebSocket>, last: Control) {
    let code = if matches!(last, Control::Error(_)) { close_code::ERROR } else { close_code::NORMAL };
    let close_frame = Message::Close(Some(CloseFrame { code, reason: "".into() }));
    if sink.send(binary(Frame::Control(last))).await.is_ok() && sink.send(close_frame).await.is_ok() {
        while let Some(Ok(_)) = stream.next().await {}
    }
}

fn binary(frame: Frame) -> Message {
    Message::Binary(frame.encode())
}

/// Relays output to the client.
async fn send_output(
    sink: &mut SplitSink<WebSocket, Message>,
    mut events: ExecEvents,
    input: &ExecSender,
    counts: &FlowControl<'_>,
    (started, counted): (Started, bool),
) -> ExecEnd {
    let mut pings = interval(PING_INTERVAL);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut message, mut forwarded) = (binary(Frame::Control(Control::Started(started))), 0);
    loop {
        let output = matches!(&message, Message::Binary(bytes) if matches!(bytes.first(), Some(1 | 2)));
        if sink.send(message).await.is_err() {
            return ExecEnd::Disconnected;
        }
        forwarded += u32::from(output && !counted);
        if forwarded >= CONFIRM_AFTER
            && let Err(error) = input.acknowledge(std::mem::take(&mut forwarded)).await
        {
            return ExecEnd::Interrupted(error);
        }
        let next = tokio::select! {
            event = events.next() => next_message(event, counts),
            _ = pings.tick() => Ok(Message::Ping("".into())),
        };
        message = match next {
            Ok(message) => message,
            Err(end) => return end,
        };
    }
}

fn next_message(event: Option<Result<Output, AgentRequestError>>, counts: &FlowControl<'_>) -> Result<Message, ExecEnd> {
    let missing_exit = || AgentRequestError::Interrupted("its node did not report the exit code".to_owned());
    to_message(event.unwrap_or_else(|| Err(missing_exit())).map_err(ExecEnd::Interrupted)?, counts)
}

/// The message for an event. An exit code ends the session.
fn to_message(event: Output, counts: &FlowControl<'_>) -> Result<Message, ExecEnd> {
    let output = |frame| {
        counts.output.fetch_add(1, Ordering::Relaxed);
        Ok(binary(frame))
    };
    match event {
        Output::Stdout(bytes) => output(Frame::Stdout(bytes.into())),
        Output::Stderr(bytes) => output(Frame::Stderr(bytes.into())),
        Output::InputTaken(messages) => {
            counts.input.fetch_add(messages, Ordering::Relaxed);
            Ok(binary(Frame::Control(Control::Taken(messages))))
        }
        Output::ExitCode(code) => Err(ExecEnd::Final(Control::ExitCode(code))),
        Output::Started(_) => {
            Err(ExecEnd::Interrupted(AgentRequestError::Refused("its agent reported the start twice".to_owned())))
        }
    }
}

/// Relays input from the client until it disconnects.
async fn receive_input(
    stream: &mut SplitStream<WebSocket>,
    input: &ExecSender,
    counts: &FlowControl<'_>,
    counted: bool,
) -> ExecEnd {
    loop {
        let Ok(Some(Ok(message))) = timeout(CLIENT_TIMEOUT, stream.next()).await else { return ExecEnd::Disconnected };
        let bytes = match message {
            Message::Binary(bytes) => bytes,
            Message::Close(_) => return ExecEnd::Disconnected,
            Message::Ping(_) | Message::Pong(_) => continue,
            Message::Text(_) => return protocol_error("a message that is not binary"),
        };
        let handled = match Frame::decode(bytes) {
            Ok(frame) => handle_frame(frame, input, counts, counted).await,
            Err(error) => Err(protocol_error(&error.to_string())),
        };
        if let Err(end) = handled {
            return end;
        }
    }
}

async fn handle_frame(frame: Frame, input: &ExecSender, counts: &FlowControl<'_>, counted: bool) -> Result<(), ExecEnd> {
    let given = match frame {
        Frame::Stdin(bytes) => {
            subtract(&counts.input, 1).ok_or_else(|| protocol_error("more input than the window of the command allows"))?;
            counts.input_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            input.send(Input::Data(bytes.into())).await
        }
        Frame::Control(Control::Resize(size)) => {
            let size = TerminalSize { rows: size.rows.into(), columns: size.columns.into() };
            input.send(Input::Resize(size)).await
        }
        Frame::Control(Control::Close(true)) => input.send(Input::Close(true)).await,
        Frame::Control(Control::Close(false)) => Ok(()),
        Frame::Control(Control::Taken(messages)) if counted => {
            subtract(&counts.output, messages).ok_or_else(|| protocol_error("a confirmation for more output than was sent"))?;
            input.acknowledge(messages).await
        }
        _ => return Err(protocol_error("a message that only the server may send, or a confirmation without a window")),
    };
    given.map_err(ExecEnd::Interrupted)
}

/// Subtracts `messages`, or returns `None` if the counter is too small.
fn subtract(from: &AtomicU32, messages: u32) -> Option<u32> {
    from.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(messages)).ok()
}

fn protocol_error(what: &str) -> ExecEnd {
    ApiError::new(ErrorCode::ExecProtocol, format!("the client sent {what}")).into()
}

/// The final message after an error of the agent or its session.
fn interrupted((reported, failure): &(ErrorCode, String), error: AgentRequestError) -> ApiError {
    let (code, what) = match error {
        AgentRequestError::NotFound => (ErrorCode::InstanceNotRunning, "the instance ended".to_owned()),
        AgentRequestError::Refused(reason) => (*reported, reason),
        other => (ErrorCode::ExecInterrupted, other.to_string()),
    };
    ApiError::new(code, format!("{failure}: {what}"))
}
