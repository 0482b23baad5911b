//! The terminal of this process while a remote program uses it.

use std::io::{self, IsTerminal, Read};

use bytes::Bytes;
use ring_api::exec::{PIECE, TerminalSize};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use tokio::sync::mpsc;

use crate::error::CliError;

/// Returns whether standard input is a terminal.
pub(crate) fn is_stdin_terminal() -> bool {
    io::stdin().is_terminal()
}

/// Reads one line, and returns whether it says yes.
pub(crate) fn read_answer() -> io::Result<bool> {
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// The size of the terminal. If the terminal does not report it, the usual size.
pub(crate) fn size() -> TerminalSize {
    let known = tcgetwinsize(io::stdin()).ok().filter(|size| size.ws_row > 0 && size.ws_col > 0);
    known.map_or(TerminalSize::USUAL, |size| TerminalSize { rows: size.ws_row, columns: size.ws_col })
}

/// Raw mode: the remote program gets every key. Dropping this value restores the terminal.
pub(crate) struct RawMode {
    before: Termios,
}

impl RawMode {
    /// Starts raw mode.
    pub(crate) fn enter() -> Result<Self, CliError> {
        let failed = |error: rustix::io::Errno| CliError::Input("the terminal", error.into());
        let before = tcgetattr(io::stdin()).map_err(failed)?;
        let mut raw = before.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Drain, &raw).map_err(failed)?;
        Ok(Self { before })
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        // A closed terminal needs no restoration.
        let _ = tcsetattr(io::stdin(), OptionalActions::Drain, &self.before);
    }
}

/// Reads standard input in a separate thread, at most one piece ahead. The channel closes at the end of the input.
pub(crate) fn read_input() -> mpsc::Receiver<io::Result<Bytes>> {
    let (sender, receiver) = mpsc::channel(1);
    // The thread is not joined, because a read from a terminal ends only with the next key or the process.
    std::thread::spawn(move || {
        let mut buffer = vec![0; PIECE];
        loop {
            let piece = match io::stdin().lock().read(&mut buffer) {
                Ok(0) => return,
                Ok(count) => Ok(Bytes::copy_from_slice(&buffer[..count])),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => Err(error),
            };
            let failed = piece.is_err();
            if sender.blocking_send(piece).is_err() || failed {
                return;
            }
        }
    });
    receiver
}
