//! The protocol on the socket of the network process. Each frame is one line of JSON.
//!
//! The process first sends its identity. It answers each request except an update with a `Result<T, String>`.

use std::io::{self, BufRead, ErrorKind, Write};
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use ring_types::InstanceId;
use ring_types::network::{LocalNetwork, NetworkUpdate, TunnelStatus};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use crate::directory::{Directory, LOG, SOCKET};

const MAX_FRAME_BYTES: u64 = 256 * 1024 * 1024;
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(6);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    Update(NetworkUpdate),
    Describe,
    Attach { instance: InstanceId, address: Ipv4Addr },
    Status { test: bool },
}

/// The answer to [`Request::Attach`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Attached {
    pub(crate) local: LocalNetwork,
    pub(crate) mtu: u16,
    pub(crate) is_process: bool,
}

fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut frame = serde_json::to_vec(value)?;
    frame.push(b'\n');
    Ok(frame)
}

pub(crate) struct Connection(BufReader<UnixStream>);

impl Connection {
    pub(crate) fn new(stream: UnixStream) -> Self {
        Self(BufReader::new(stream))
    }

    pub(crate) async fn open(path: &Path) -> io::Result<Self> {
        let dir = Directory::open(path)?;
        UnixStream::connect(dir.path(SOCKET)).await.map(Self::new)
    }

    pub(crate) fn peer_pid(&self) -> Option<i32> {
        self.0.get_ref().peer_cred().ok()?.pid()
    }

    pub(crate) async fn send(&mut self, value: &impl Serialize) -> io::Result<()> {
        let frame = encode(value)?;
        self.0.get_mut().write_all(&frame).await
    }

    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut frame = Vec::new();
        (&mut self.0).take(MAX_FRAME_BYTES).read_until(b'\n', &mut frame).await?;
        if frame.last() != Some(&b'\n') {
            return Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection ended"));
        }
        Ok(serde_json::from_slice(&frame)?)
    }
}

pub(crate) fn no_answer(dir: &Path, cause: impl std::fmt::Display) -> String {
    format!("the network process does not answer: {cause}; see {}", dir.join(LOG).display())
}

/// Runs the connectivity test of the network process in `dir`, and blocks until its end. None without a reachable process.
pub fn test_tunnels(dir: &Path) -> Option<Result<TunnelStatus, String>> {
    let open = Directory::open(dir).ok()?;
    let stream = std::os::unix::net::UnixStream::connect(open.path(SOCKET)).ok()?;
    Some(request_test(stream).unwrap_or_else(|error| Err(no_answer(dir, error))))
}

fn request_test(mut stream: std::os::unix::net::UnixStream) -> io::Result<Result<TunnelStatus, String>> {
    stream.set_read_timeout(Some(STATUS_TIMEOUT))?;
    stream.write_all(&encode(&Request::Status { test: true })?)?;
    let (mut reader, mut reply) = (io::BufReader::new(stream), String::new());
    reader.skip_until(b'\n')?;
    reader.read_line(&mut reply)?;
    Ok(serde_json::from_str(&reply)?)
}
