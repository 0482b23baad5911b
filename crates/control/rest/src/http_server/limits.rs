//! Limits and timeouts of REST API connections.

use std::time::Duration;

use rustix::process::{Resource, getrlimit};

/// Limits and timeouts of REST API connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Open connections in total. Never more than half of the open files of the process.
    pub connections: usize,
    /// Open connections from one address.
    pub connections_per_address: usize,
    /// New TLS connections from one address for each second, with a burst of twice as many. 0 disables the limit.
    pub handshakes_per_second: u32,
    /// Longest time from the start of a connection to the end of its TLS handshake.
    pub handshake_timeout: Duration,
    /// Longest time from the connection or the last reply until all headers of a request have arrived, in HTTP/1.1.
    pub header_timeout: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            connections: 4096,
            connections_per_address: 2048,
            handshakes_per_second: 200,
            handshake_timeout: Duration::from_secs(10),
            header_timeout: Duration::from_secs(20),
        }
    }
}

impl ConnectionLimits {
    /// Reduces the connections to half of the open files of the process. The store needs the other half.
    pub(super) fn capped_by_open_files(self) -> Self {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let half = usize::try_from(files / 2).unwrap_or(usize::MAX).max(1);
        Self { connections: self.connections.min(half), ..self }
    }
}
