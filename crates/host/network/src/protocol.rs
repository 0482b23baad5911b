//! The protocol on the socket of the network process. Each frame is one line of JSON.
//!
//! The process first sends its identity. It answers each request except an update with a `Result<T, String>`.

use std::io::{self, BufRead, Write};
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

pub(crate) use ring_daemon::Connection;
use ring_daemon::encode;
use ring_types::InstanceId;
use ring_types::network::{CheckTargets, LocalNetwork, NetworkUpdate, PathResult, TunnelStatus};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::directory::{Directory, LOG, SOCKET};

pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_secs(6);
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(9);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Request {
    Update(NetworkUpdate),
    Describe,
    Attach { instance: InstanceId, address: Ipv4Addr },
    Status { test: bool },
    Check(CheckTargets),
    WaitUnused(Vec<Ipv4Addr>),
}

/// The answer to [`Request::Attach`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Attached {
    pub(crate) local: LocalNetwork,
    pub(crate) mtu: u16,
    pub(crate) is_process: bool,
}

pub(crate) async fn open(path: &Path) -> io::Result<Connection> {
    let dir = Directory::open(path)?;
    Connection::open(&dir, SOCKET).await
}

pub(crate) fn no_answer(dir: &Path, cause: impl std::fmt::Display) -> String {
    format!("the network process does not answer: {cause}; see {}", dir.join(LOG).display())
}

/// Runs the connectivity test of the network process in `dir`, and blocks until its end. None without a reachable process.
pub fn test_tunnels(dir: &Path) -> Option<Result<TunnelStatus, String>> {
    call_blocking(dir, &Request::Status { test: true }, STATUS_TIMEOUT)
}

/// Tests the paths of the traffic of instances with the network process in `dir`, and blocks until the end.
pub fn check_paths(dir: &Path) -> Vec<PathResult> {
    // An older process closes the connection.
    let results = call_blocking(dir, &Request::Check(CheckTargets::default()), CHECK_TIMEOUT).and_then(Result::ok);
    results.unwrap_or_else(|| PathResult::all_untested("the network process is older or does not answer; restart the agent"))
}

fn call_blocking<T: DeserializeOwned>(dir: &Path, request: &Request, limit: Duration) -> Option<Result<T, String>> {
    let open = Directory::open(dir).ok()?;
    let stream = std::os::unix::net::UnixStream::connect(open.path(SOCKET)).ok()?;
    Some(exchange(stream, request, limit).unwrap_or_else(|error| Err(no_answer(dir, error))))
}

fn exchange<T: DeserializeOwned>(
    mut stream: std::os::unix::net::UnixStream,
    request: &Request,
    limit: Duration,
) -> io::Result<T> {
    stream.set_read_timeout(Some(limit))?;
    stream.write_all(&encode(request)?)?;
    let (mut reader, mut reply) = (io::BufReader::new(stream), String::new());
    reader.skip_until(b'\n')?;
    reader.read_line(&mut reply)?;
    Ok(serde_json::from_str(&reply)?)
}
