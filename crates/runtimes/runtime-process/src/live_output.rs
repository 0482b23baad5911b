//! A copy of the output of an instance, before the log limits it. The agent creates a named pipe, and the shim writes frames into it.

use std::io;

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use ring_runtime::{LiveOutput, LogSource, RuntimeError};
use rustix::fs::{CWD, Mode, mkfifoat};
use tokio::net::unix::pipe::{OpenOptions, Sender};
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use crate::exec::frame::{self, Frame};
use crate::layout::InstanceDir;

/// The largest pipe that each user may have.
const LARGE_PIPE: usize = 1 << 20;

/// The side of the agent.
pub(crate) fn connect(dir: &InstanceDir) -> io::Result<LiveOutput> {
    let path = dir.live_output();
    if !path.exists() {
        mkfifoat(CWD, &path, Mode::RUSR | Mode::WUSR)?;
    }
    let pipe = OpenOptions::new().open_receiver(&path)?;
    // An earlier agent can have started the shim, which opens the pipe after it has written this file.
    if dir.starting().exists() {
        return Err(io::Error::other("the process has started already"));
    }
    let pieces = stream::try_unfold(pipe, |mut pipe| async {
        match frame::read(&mut pipe).await {
            Ok(Some(Frame::Output(source, bytes))) => Ok(Some(((source, bytes), pipe))),
            Ok(Some(Frame::Close)) => Ok(None),
            _ => Err(RuntimeError::other("the shim has not passed all output")),
        }
    });
    Ok(pieces.boxed())
}

/// The side of the shim. It does nothing without an agent at the other end.
pub(crate) struct LiveCopy {
    pipe: Mutex<Option<Sender>>,
    /// A second descriptor, because a blocked write holds the lock of the first.
    handle: Option<std::os::fd::OwnedFd>,
    given_up: CancellationToken,
}

impl LiveCopy {
    pub(crate) fn open(dir: &InstanceDir) -> Self {
        let pipe = OpenOptions::new().open_sender(dir.live_output()).ok();
        let handle = pipe.as_ref().and_then(|pipe| rustix::io::fcntl_dupfd_cloexec(pipe, 0).ok());
        Self { pipe: Mutex::new(pipe), handle, given_up: CancellationToken::new() }
    }

    /// Waits while the reader is slow.
    pub(crate) async fn write(&self, source: LogSource, bytes: &[u8]) {
        if self.handle.is_some() {
            self.send(&Frame::Output(source, Bytes::copy_from_slice(bytes))).await;
        }
    }

    /// Makes room for the output that is left at the exit, so that a slow reader does not delay the result.
    pub(crate) fn enlarge(&self) {
        if let Some(pipe) = &self.handle {
            let _ = rustix::pipe::fcntl_setpipe_size(pipe, LARGE_PIPE);
        }
    }

    /// Tells the agent that it has all output.
    pub(crate) async fn close(&self) {
        self.send(&Frame::Close).await;
    }

    /// Ends each present and later write. Returns whether there was an agent.
    pub(crate) fn give_up(&self) -> bool {
        self.given_up.cancel();
        self.handle.is_some()
    }

    async fn send(&self, frame: &Frame) {
        let mut pipe = self.pipe.lock().await;
        let Some(open) = pipe.as_mut() else { return };
        if !matches!(self.given_up.run_until_cancelled(frame::write(open, frame)).await, Some(Ok(()))) {
            *pipe = None;
        }
    }
}
