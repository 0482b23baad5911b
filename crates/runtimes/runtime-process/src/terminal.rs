//! The terminal of a command or of an attached job.

use std::ffi::OsString;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use rustix::fs::{OFlags, fchown, fcntl_setfl};
use rustix::io::Errno;
use rustix::process::ioctl_tiocsctty;
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use tokio::io::AsyncWriteExt;
use tokio::io::unix::AsyncFd;
use tokio::net::unix::pipe::Sender;

/// The character that ends the input of a terminal in its default mode.
const END_OF_INPUT: &[u8] = b"\x04";

/// Maximum size of one read from a terminal.
const CHUNK: usize = 4096;

/// The user's side of a terminal.
#[derive(Clone)]
pub(crate) struct Terminal(Arc<AsyncFd<OwnedFd>>);

/// Opens a controlling terminal for the session of this process. Also returns the side for the command.
pub(crate) fn open((rows, columns): (u16, u16), user: Option<u32>, group: Option<u32>) -> io::Result<(Terminal, OwnedFd)> {
    let terminal = Terminal::new(rows, columns)?;
    let slave = ioctl_tiocgptpeer(terminal.0.get_ref(), OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
    control(&slave, user, group)?;
    Ok((terminal, slave))
}

/// Makes a terminal that of the session of this process, and gives it to the user of the program.
pub(crate) fn control(slave: &OwnedFd, user: Option<u32>, group: Option<u32>) -> io::Result<()> {
    ioctl_tiocsctty(slave)?;
    if user.is_some() || group.is_some() {
        fchown(slave, user.map(rustix::fs::Uid::from_raw), group.map(rustix::fs::Gid::from_raw))?;
    }
    Ok(())
}

#[expect(deprecated, reason = "the replacement is unsafe and requires a guarantee that OwnedFd already gives")]
fn watched(fd: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    AsyncFd::new(fd)
}

fn resize(terminal: impl AsFd, rows: u16, columns: u16) -> io::Result<()> {
    Ok(tcsetwinsize(terminal, Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 })?)
}

impl Terminal {
    pub(crate) fn new(rows: u16, columns: u16) -> io::Result<Self> {
        let master = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
        grantpt(&master)?;
        unlockpt(&master)?;
        resize(&master, rows, columns)?;
        fcntl_setfl(&master, OFlags::RDWR | OFlags::NONBLOCK)?;
        Ok(Self(Arc::new(watched(master)?)))
    }

    /// The device of the program's side.
    pub(crate) fn path(&self) -> io::Result<PathBuf> {
        Ok(OsString::from_vec(ptsname(self.0.get_ref(), Vec::new())?.into_bytes()).into())
    }

    /// None after all processes have closed the terminal.
    pub(crate) async fn read(&self) -> Option<Vec<u8>> {
        let mut buffer = [0; CHUNK];
        loop {
            match self.0.readable().await.ok()?.try_io(|fd| Ok(rustix::io::read(fd.get_ref(), &mut buffer)?)) {
                Ok(Err(error)) if error.raw_os_error() == Some(Errno::INTR.raw_os_error()) => {}
                // EIO: the last process has closed the program's side.
                Ok(Ok(0) | Err(_)) => return None,
                Ok(Ok(read)) => return Some(buffer[..read].to_vec()),
                Err(_would_block) => {}
            }
        }
    }

    /// Copies the output of the command to standard output until all processes have closed the terminal.
    pub(crate) async fn print(self) {
        let own = io::stdout().as_fd().try_clone_to_owned().and_then(Sender::from_owned_fd);
        let Ok(mut out) = own else { return };
        while let Some(bytes) = self.read().await {
            if out.write_all(&bytes).await.is_err() {
                return;
            }
        }
    }

    async fn write(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let mut ready = self.0.writable().await?;
            if let Ok(written) = ready.try_io(|fd| Ok(rustix::io::write(fd.get_ref(), bytes)?)) {
                bytes = &bytes[written?..];
            }
        }
        Ok(())
    }
}

/// Destination of a command's input.
pub(crate) enum CommandInput {
    /// The command has no input, or its input is closed.
    None,
    /// Standard input is a pipe.
    Pipe(Sender),
    /// Standard input is a terminal.
    Terminal(Terminal),
}

impl CommandInput {
    /// Writes input. Input that the command does not accept is lost.
    pub(crate) async fn write(&mut self, bytes: &[u8]) {
        let pressed = match self {
            Self::None => Ok(()),
            Self::Pipe(pipe) => pipe.write_all(bytes).await,
            Self::Terminal(terminal) => terminal.write(bytes).await,
        };
        if pressed.is_err() {
            *self = Self::None;
        }
    }

    /// Closes a pipe. A terminal stays open and receives the end character.
    pub(crate) async fn close(&mut self) {
        if let Self::Terminal(terminal) = self {
            let _ = terminal.write(END_OF_INPUT).await;
        } else {
            *self = Self::None;
        }
    }

    pub(crate) fn resize(&self, rows: u16, columns: u16) {
        if let Self::Terminal(terminal) = self {
            let _ = resize(terminal.0.get_ref(), rows, columns);
        }
    }
}
