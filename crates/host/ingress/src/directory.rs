//! The directory of the ingress processes. Each process has a socket with a higher number than those of its predecessors.

use std::io::{self, ErrorKind};

use ring_daemon::{Connection, Directory};
use tokio::net::UnixListener;

pub(crate) const LOG: &str = "ingress.log";
/// The id of the newest process, for people. The agent creates the file. Its deletion stops all processes, also starting ones.
pub(crate) const PID: &str = "pid";
/// The ports on which other programs have listened. The file stays after the node has lost its role.
pub(crate) const FOREIGN_PORTS: &str = "foreign-ports";
pub(crate) const LOGS: &str = "logs";
pub(crate) const ACCESS_LOG: &str = "access.log";
pub(crate) const PREVIOUS_ACCESS_LOG: &str = "access.log.1";
const SOCKET: &str = "socket.";

/// The numbers of all sockets, with the newest first.
fn numbers(dir: &Directory) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in std::fs::read_dir(dir.path(""))? {
        numbers.extend(entry?.file_name().to_str().and_then(|name| name.strip_prefix(SOCKET)?.parse::<u64>().ok()));
    }
    numbers.sort_unstable_by(|a, b| b.cmp(a));
    Ok(numbers)
}

/// None if the process has ended.
async fn connect(dir: &Directory, number: u64) -> io::Result<Option<Connection>> {
    match Connection::open(dir, &format!("{SOCKET}{number}")).await {
        Err(error) if matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::NotFound) => Ok(None),
        other => other.map(Some),
    }
}

pub(crate) async fn newest(dir: &Directory) -> io::Result<Option<Connection>> {
    for number in numbers(dir)? {
        if let Some(connection) = connect(dir, number).await? {
            return Ok(Some(connection));
        }
    }
    Ok(None)
}

/// Connects to all processes, with the newest first. Deletes the sockets of ended processes.
pub(crate) async fn all(dir: &Directory) -> io::Result<Vec<Connection>> {
    let mut connections = Vec::new();
    for number in numbers(dir)? {
        match connect(dir, number).await? {
            Some(connection) => connections.push(connection),
            None => dir.delete(&format!("{SOCKET}{number}"))?,
        }
    }
    Ok(connections)
}

/// Creates the socket of a new process.
pub(crate) fn listen(dir: &Directory) -> io::Result<UnixListener> {
    let number = numbers(dir)?.first().map_or(0, |newest| newest + 1);
    UnixListener::bind(dir.path(&format!("{SOCKET}{number}")))
}
