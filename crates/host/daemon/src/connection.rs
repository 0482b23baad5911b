//! A connection to the socket of a daemon. Each frame is one line of JSON.

use std::io::{self, ErrorKind};

use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use crate::Directory;

const MAX_FRAME_BYTES: u64 = 256 * 1024 * 1024;

/// Creates a frame.
pub fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut frame = serde_json::to_vec(value)?;
    frame.push(b'\n');
    Ok(frame)
}

/// One end of a connection.
pub struct Connection(BufReader<UnixStream>);

impl Connection {
    /// Uses an accepted stream.
    pub fn new(stream: UnixStream) -> Self {
        Self(BufReader::new(stream))
    }

    /// Connects to a socket in `dir`.
    pub async fn open(dir: &Directory, name: &str) -> io::Result<Self> {
        UnixStream::connect(dir.path(name)).await.map(Self::new)
    }

    /// The process at the other end, as the kernel reports it.
    pub fn peer_pid(&self) -> Option<Pid> {
        self.0.get_ref().peer_cred().ok()?.pid().and_then(Pid::from_raw)
    }

    /// Sends a signal to the process at the other end, unless it has ended.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        let pid = self.peer_pid().ok_or_else(|| io::Error::other("the process is in another PID namespace"))?;
        match kill_process(pid, signal) {
            Err(rustix::io::Errno::SRCH) => Ok(()),
            other => Ok(other?),
        }
    }

    /// The stream, for data between frames.
    pub fn stream(&self) -> &UnixStream {
        self.0.get_ref()
    }

    /// Sends a frame.
    pub async fn send(&mut self, value: &impl Serialize) -> io::Result<()> {
        let frame = encode(value)?;
        self.0.get_mut().write_all(&frame).await
    }

    /// Receives a frame. A cancelled call loses an incomplete frame.
    pub async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut frame = Vec::new();
        (&mut self.0).take(MAX_FRAME_BYTES).read_until(b'\n', &mut frame).await?;
        if frame.last() != Some(&b'\n') {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection ended"));
        }
        Ok(serde_json::from_slice(&frame)?)
    }
}
