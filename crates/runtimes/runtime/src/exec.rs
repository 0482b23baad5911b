//! Commands in a running instance, for health checks and for users.

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

use crate::RuntimeError;

/// A command and its input and output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExecRequest {
    /// Program and arguments. No shell is used.
    pub command: Vec<String>,
    /// Whether the command gets input. Otherwise its input is empty.
    pub stdin: bool,
    /// Size of the terminal. With a terminal, both outputs arrive as [`ExecEvent::Stdout`].
    pub terminal: Option<TerminalSize>,
    /// The command belongs to a health check. Dropping its session also ends descendants that have left its session,
    /// and leaves no zombies.
    pub is_probe: bool,
}

/// Size of a terminal in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TerminalSize {
    /// Number of lines.
    pub rows: u16,
    /// Number of columns.
    pub columns: u16,
}

/// An event of a running command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecEvent {
    /// Standard output, or the output of the terminal.
    Stdout(Bytes),
    /// Standard error.
    Stderr(Bytes),
    /// Exit code, or 128 plus the signal that ended the command. This is the last event.
    Exited(i32),
}

/// A running command. Dropping the session ends the command if the runtime supports that. Some engines cannot end a command.
///
/// A command that cannot be executed still produces events. It exits with code 127 (not found) or 126 (not executable), with the
/// reason on standard error. A command never outlives its instance.
pub struct ExecSession {
    /// Events of the command until [`ExecEvent::Exited`] or an error. Dropping only this stream also ends the command.
    pub events: BoxStream<'static, Result<ExecEvent, RuntimeError>>,
    /// Input of the command.
    pub input: Box<dyn ExecInput>,
}

/// Input of a command. Dropping it does not close the input of the command.
#[async_trait]
pub trait ExecInput: Send + 'static {
    /// Writes input. Waits while the command does not read. Input is lost when the command has closed its side. Fails when the
    /// command was started without input, or when the input is closed.
    async fn write(&mut self, bytes: Bytes) -> Result<(), RuntimeError>;

    /// Closes the input.
    async fn close(&mut self) -> Result<(), RuntimeError>;

    /// Changes the size of the terminal. Has no effect without one.
    async fn resize(&mut self, size: TerminalSize) -> Result<(), RuntimeError>;
}
