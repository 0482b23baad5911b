//! Connects this terminal to a command or an attached job.

use std::io;

use bytes::Bytes;
use ring_api::client::{ClientError, ExecReceiver, ExecSender, ExecSession};
use ring_api::exec::{Control, Frame, Started, TerminalSize};
use tokio::sync::mpsc;

use crate::error::CliError;
use crate::output::{Passthrough, WriteResults};
use crate::signals::{SignalEvent, Signals};
use crate::terminal::{self, RawMode};

/// Maximum number of output messages that are in transit or not written yet.
pub(super) const OUTPUT_WINDOW: u32 = 32;
/// Number of written messages after which the client sends an acknowledgement.
const ACK_INTERVAL: u32 = 8;
const SIGPIPE: u8 = 13;

/// The size for the option `-t`.
pub(super) fn terminal_size(tty: bool) -> Result<Option<TerminalSize>, CliError> {
    if tty && !terminal::is_stdin_terminal() {
        let message = "-t needs a terminal, but standard input is not one: omit -t, or run ring from a terminal";
        return Err(CliError::Usage(message.to_owned()));
    }
    Ok(tty.then(terminal::size))
}

/// Reads the first message.
pub(super) async fn started(session: &mut ExecSession) -> Result<Started, CliError> {
    match session.receiver.next().await? {
        Frame::Control(Control::Started(started)) => Ok(started),
        Frame::Control(Control::Error(problem)) => Err(ClientError::Problem(problem).into()),
        _ => Err(unsupported_message()),
    }
}

/// Passes input and output until the end of the session.
pub(super) async fn relay(session: ExecSession, input_window: u32, stdin: bool, tty: bool) -> Result<ExecEnd, CliError> {
    let ExecSession { receiver, sender } = session;
    let signals = Signals::listen().map_err(CliError::Runtime)?;
    // Dropping this value restores the terminal, however the function ends.
    let _raw = (tty && stdin).then(RawMode::enter).transpose()?;
    let input = stdin.then(terminal::read_input);
    let (outputs, written) = Passthrough::start();
    let session = ExecClient { sender, input, input_window, outputs, written, unacknowledged: 0, signals, terminal: tty };
    match session.run(receiver).await {
        // The result of the command is unknown. A local program would end with SIGPIPE.
        Err(CliError::OutputClosed) => Ok(ExecEnd::Signal(SIGPIPE)),
        result => result,
    }
}

fn unsupported_message() -> CliError {
    CliError::Usage("the server sent a message that this release does not support: update the client".to_owned())
}

/// A running exec session.
struct ExecClient {
    sender: ExecSender,
    /// Standard input. `None` after its end.
    input: Option<mpsc::Receiver<io::Result<Bytes>>>,
    /// Number of input messages that the server accepts.
    input_window: u32,
    outputs: Passthrough,
    written: WriteResults,
    /// Number of written messages without an acknowledgement.
    unacknowledged: u32,
    signals: Signals,
    terminal: bool,
}

impl ExecClient {
    /// Runs the session. All received output is written before the result is returned, even if it is an error.
    async fn run(mut self, mut receiver: ExecReceiver) -> Result<ExecEnd, CliError> {
        let end = self.event_loop(&mut receiver).await;
        if matches!(end, Ok(ExecEnd::Signal(_))) {
            self.sender.close().await;
            return end;
        }
        self.finish(receiver, end).await
    }

    async fn event_loop(&mut self, receiver: &mut ExecReceiver) -> Result<ExecEnd, CliError> {
        loop {
            let may_send = self.input_window > 0;
            tokio::select! {
                frame = receiver.next() => if let Some(code) = self.handle_frame(frame?)? {
                    return Ok(ExecEnd::Code(code));
                },
                piece = next_input(&mut self.input), if may_send => self.send_input(piece).await?,
                Some(result) = self.written.recv() => self.acknowledge(result).await?,
                told = self.signals.next() => match told {
                    SignalEvent::Resized if self.terminal => {
                        self.sender.send(Frame::Control(Control::Resize(terminal::size()))).await?;
                    }
                    SignalEvent::Resized => {}
                    SignalEvent::Stop(number) => return Ok(ExecEnd::Signal(number)),
                }
            }
        }
    }

    /// Handles a message of the server. Returns the exit code when it arrives.
    fn handle_frame(&mut self, frame: Frame) -> Result<Option<i32>, CliError> {
        match frame {
            Frame::Stdout(bytes) => self.outputs.stdout(bytes),
            Frame::Stderr(bytes) => self.outputs.stderr(bytes),
            Frame::Control(Control::Taken(messages)) => self.input_window = self.input_window.saturating_add(messages),
            Frame::Control(Control::ExitCode(code)) => return Ok(Some(code)),
            Frame::Control(Control::Error(problem)) => return Err(ClientError::Problem(problem).into()),
            Frame::Control(_) | Frame::Stdin(_) => {}
        }
        Ok(None)
    }

    async fn send_input(&mut self, piece: Option<io::Result<Bytes>>) -> Result<(), CliError> {
        let frame = match piece {
            Some(Ok(bytes)) => {
                self.input_window -= 1;
                Frame::Stdin(bytes)
            }
            Some(Err(error)) => return Err(CliError::Input("standard input", error)),
            None => {
                self.input = None;
                Frame::Control(Control::Close(true))
            }
        };
        Ok(self.sender.send(frame).await?)
    }

    async fn acknowledge(&mut self, result: Result<(), CliError>) -> Result<(), CliError> {
        result?;
        self.unacknowledged += 1;
        if self.unacknowledged < ACK_INTERVAL {
            return Ok(());
        }
        Ok(self.sender.send(Frame::Control(Control::Taken(std::mem::take(&mut self.unacknowledged)))).await?)
    }

    /// Writes the remaining output and returns the result. After a signal, it does not wait for a slow reader.
    async fn finish(self, receiver: ExecReceiver, end: Result<ExecEnd, CliError>) -> Result<ExecEnd, CliError> {
        let Self { mut sender, outputs, mut written, mut signals, .. } = self;
        sender.close().await;
        receiver.finish().await;
        drop(outputs);
        loop {
            tokio::select! {
                word = written.recv() => match word {
                    Some(Ok(())) => {}
                    Some(Err(failed)) => return end.and(Err(failed)),
                    None => return end,
                },
                told = signals.next() => if let SignalEvent::Stop(number) = told {
                    return Ok(ExecEnd::Signal(number));
                },
            }
        }
    }
}

/// How an exec session has ended.
#[derive(Clone, Copy)]
pub(super) enum ExecEnd {
    /// The command has returned this exit code.
    Code(i32),
    /// This process has received the signal with this number.
    Signal(u8),
}

impl ExecEnd {
    /// The exit code of this program.
    pub(super) fn exit_code(self) -> u8 {
        match self {
            Self::Code(code) => u8::try_from(code).unwrap_or(u8::MAX),
            Self::Signal(number) => 128 + number,
        }
    }
}

/// The next piece of standard input. After the end of the input, it waits forever.
async fn next_input(input: &mut Option<mpsc::Receiver<io::Result<Bytes>>>) -> Option<io::Result<Bytes>> {
    match input {
        Some(input) => input.recv().await,
        None => std::future::pending().await,
    }
}
