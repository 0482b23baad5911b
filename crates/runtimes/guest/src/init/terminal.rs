//! Terminals and input of exec sessions.

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use ring_guest::TerminalSize;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Gid, OFlags, Uid, fchown, fcntl_getfl, fcntl_setfl};
use rustix::io::Errno;
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

use super::users::Ids;

/// Character that ends the input of a terminal in its default mode.
const END_OF_INPUT: &[u8] = b"\x04";

/// Interval between checks whether a command that does not read its input has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Creates a terminal. Returns the side of the client and the side of the command.
pub(super) fn open(size: TerminalSize, ids: Option<&Ids>) -> io::Result<(OwnedFd, OwnedFd)> {
    let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
    let master = openpt(flags)?;
    grantpt(&master)?;
    unlockpt(&master)?;
    resize(&master, size)?;
    let slave = ioctl_tiocgptpeer(&master, flags)?;
    if let Some(ids) = ids {
        // The group stays `tty`.
        fchown(&slave, Some(Uid::from_raw(ids.uid)), None::<Gid>)?;
    }
    Ok((master, slave))
}

/// Sets the size of a terminal. The kernel notifies the command.
pub(super) fn resize(terminal: impl AsFd, size: TerminalSize) -> io::Result<()> {
    let size = Winsize { ws_row: size.rows, ws_col: size.columns, ws_xpixel: 0, ws_ypixel: 0 };
    Ok(tcsetwinsize(terminal, size)?)
}

/// Destination of the input of a command.
pub(super) enum InputSink {
    /// The command has no input, or no longer reads it.
    None,
    Pipe(OwnedFd),
    Terminal(OwnedFd),
}

impl InputSink {
    /// Makes writes non-blocking, so that a command that does not read cannot block the thread.
    pub(super) fn set_nonblocking(&self) -> io::Result<()> {
        match self {
            Self::None => Ok(()),
            Self::Pipe(fd) | Self::Terminal(fd) => Ok(fcntl_setfl(fd, fcntl_getfl(fd)? | OFlags::NONBLOCK)?),
        }
    }

    /// Writes input. The bytes are lost if the command has closed its input or has exited.
    pub(super) fn write(&mut self, bytes: &[u8], has_exited: impl Fn() -> bool) {
        let result = match self {
            Self::None => Ok(()),
            Self::Pipe(fd) | Self::Terminal(fd) => write_all(fd, bytes, has_exited),
        };
        if result.is_err() {
            *self = Self::None;
        }
    }

    /// Ends the input: closes a pipe, or sends the end character to a terminal.
    pub(super) fn close(&mut self, has_exited: impl Fn() -> bool) {
        if matches!(self, Self::Terminal(_)) {
            self.write(END_OF_INPUT, has_exited);
        } else {
            *self = Self::None;
        }
    }
}

fn write_all(fd: &OwnedFd, mut bytes: &[u8], has_exited: impl Fn() -> bool) -> io::Result<()> {
    let limit = Timespec { tv_sec: 0, tv_nsec: i64::from(POLL_INTERVAL.subsec_nanos()) };
    while !bytes.is_empty() {
        match rustix::io::write(fd, bytes) {
            Ok(written) => bytes = &bytes[written..],
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) if has_exited() => return Err(io::ErrorKind::BrokenPipe.into()),
            Err(Errno::AGAIN) => {
                // The next write returns the error again.
                let _ = poll(&mut [PollFd::new(fd, PollFlags::OUT)], Some(&limit));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
