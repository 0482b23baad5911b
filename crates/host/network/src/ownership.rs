//! Selects the one network process of a host that may configure the tunnel interface.

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};

/// The time that the previous owner has for a restart.
const TAKEOVER_DELAY: Duration = Duration::from_secs(10);

/// The lock is an abstract socket address. Like the interface, it belongs to a network namespace.
#[derive(Default)]
pub(crate) struct Ownership {
    socket: Option<UnixDatagram>,
    refused: Option<Instant>,
}

impl Ownership {
    pub(crate) fn is_owner(&self) -> bool {
        self.socket.is_some()
    }

    /// `foreign_interface` means that the interface exists, and that this node has not created it.
    pub(crate) fn acquire(&mut self, foreign_interface: bool) -> Result<(), String> {
        if !self.is_owner() {
            match SocketAddr::from_abstract_name("ring-network").and_then(|address| UnixDatagram::bind_addr(&address)) {
                Ok(_) if foreign_interface && self.refused.is_some_and(|at| at.elapsed() < TAKEOVER_DELAY) => {}
                Ok(socket) => self.socket = Some(socket),
                Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => self.refused = Some(Instant::now()),
                Err(error) => return Err(format!("cannot lock ring0: {error}; allow the agent to create Unix sockets")),
            }
        }
        let problem = "another node on this host owns ring0: set server.network.enabled = false for one of the nodes, \
                       or reboot if this host has run ring with another data directory";
        if self.is_owner() { Ok(()) } else { Err(problem.to_owned()) }
    }
}
