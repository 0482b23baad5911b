//! Writes the unchanged output of remote commands. A separate thread does this, so that a slow reader blocks nothing else.

use std::io::{self, IsTerminal, Write};
use std::sync::mpsc as threads;

use bytes::Bytes;
use ring_api::model::LogStream;
use tokio::sync::mpsc;

use super::print;
use crate::error::CliError;

/// Writes to standard output and standard error. The caller limits the amount of unwritten data.
pub(crate) struct Passthrough {
    to: threads::Sender<(LogStream, Bytes)>,
}

/// One result for each write, in the same order.
pub(crate) type WriteResults = mpsc::UnboundedReceiver<Result<(), CliError>>;

impl Passthrough {
    /// Starts the thread.
    pub(crate) fn start() -> (Self, WriteResults) {
        let (to, pieces) = threads::channel::<(LogStream, Bytes)>();
        let (done, written) = mpsc::unbounded_channel();
        std::thread::spawn(move || {
            while let Ok((to, bytes)) = pieces.recv() {
                let result = print::print_remote_output(to, &bytes);
                let failed = result.is_err();
                if done.send(result).is_err() || failed {
                    return;
                }
            }
        });
        (Self { to }, written)
    }

    /// Writes to standard output.
    pub(crate) fn stdout(&self, bytes: Bytes) {
        self.send(LogStream::Stdout, bytes);
    }

    /// Writes to standard error.
    pub(crate) fn stderr(&self, bytes: Bytes) {
        self.send(LogStream::Stderr, bytes);
    }

    fn send(&self, to: LogStream, bytes: Bytes) {
        // The thread stops after the first error, which it has reported.
        let _ = self.to.send((to, bytes));
    }
}

/// Returns whether standard output is a terminal.
pub(crate) fn is_stdout_terminal() -> bool {
    io::stdout().is_terminal()
}

/// A buffer for standard output. A separate write for each line would take most of the time of a long output.
pub(crate) struct BufferedStdout {
    buffer: Vec<u8>,
    out: Box<dyn Write + Send>,
}

impl Default for BufferedStdout {
    fn default() -> Self {
        Self { buffer: Vec::new(), out: Box::new(io::stdout()) }
    }
}

impl BufferedStdout {
    /// Number of buffered bytes that causes a write.
    const FLUSH_SIZE: usize = 64 << 10;

    /// Creates a buffer that discards its content, for tests.
    #[cfg(test)]
    pub(crate) fn discarding() -> Self {
        Self { buffer: Vec::new(), out: Box::new(io::sink()) }
    }

    /// Adds bytes, and writes the buffer if it is full.
    pub(crate) fn add(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= Self::FLUSH_SIZE { self.flush() } else { Ok(()) }
    }

    /// The bytes that are not written yet.
    #[cfg(test)]
    pub(crate) fn buffered(&self) -> &[u8] {
        &self.buffer
    }

    /// Writes all buffered bytes.
    pub(crate) fn flush(&mut self) -> Result<(), CliError> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let written = self.out.write_all(&self.buffer).and_then(|()| self.out.flush());
        self.buffer.clear();
        print::write_result(written)
    }
}
