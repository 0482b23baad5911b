//! Remembers the ports of TCP routes on which another program has listened.
//!
//! Such a port is free for a moment whenever that program restarts. The route would then get its connections. The record is a
//! file, so it also protects the port after a restart of this process or of the host.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use ring_support::sockets::{ListeningSocket, listening};

use super::privileges;

/// An engine can close the port of an instance shortly after it has reported the end of that instance.
const TAKEOVER_GRACE: Duration = Duration::from_secs(10);

pub(super) struct ForeignPorts {
    file: File,
    ports: BTreeSet<u16>,
    /// The last time at which the view allowed the takeover of each port.
    released: BTreeMap<u16, Instant>,
    /// The inode of the last own socket at each address. The threads of the proxy close a socket with a delay.
    own: BTreeMap<SocketAddr, u64>,
}

impl ForeignPorts {
    pub(super) fn read(file: File) -> io::Result<Self> {
        let ports = io::read_to_string(&file)?.lines().filter_map(|line| line.parse().ok()).collect();
        Ok(Self { file, ports, released: BTreeMap::new(), own: BTreeMap::new() })
    }

    pub(super) fn contains(&self, port: u16) -> bool {
        self.ports.contains(&port)
    }

    /// Allows the takeover of ports.
    pub(super) fn release(&mut self, ports: &[u16]) {
        self.released.retain(|_, at| at.elapsed() < TAKEOVER_GRACE);
        for &port in ports {
            self.released.insert(port, Instant::now());
            if self.ports.remove(&port) {
                self.save();
            }
        }
    }

    pub(super) fn add_own(&mut self, address: SocketAddr, socket: &TcpListener) -> io::Result<()> {
        self.own.insert(address, rustix::fs::fstat(socket)?.st_ino);
        Ok(())
    }

    /// Records a port that is in use, if another program listens there. An outgoing connection can also occupy a port.
    pub(super) fn inspect(&mut self, port: u16) {
        if self.released.contains_key(&port) {
            return;
        }
        let is_own = |socket: &ListeningSocket| {
            privileges::is_ingress_user(socket.user) || self.own.values().any(|own| *own == socket.inode)
        };
        let is_foreign = |socket: &ListeningSocket| socket.address.port() == port && !is_own(socket);
        // An unreadable table counts as a listener.
        if listening(Path::new("/proc/thread-self")).ok().is_none_or(|sockets| sockets.iter().any(is_foreign)) {
            self.ports.insert(port);
            self.save();
        }
    }

    fn save(&self) {
        let text = self.ports.iter().map(u16::to_string).collect::<Vec<_>>().join("\n") + "\n";
        let written = self.file.write_all_at(text.as_bytes(), 0).and_then(|()| self.file.set_len(text.len() as u64));
        if let Err(error) = written.and_then(|()| self.file.sync_data()) {
            tracing::warn!("cannot store the ports of other programs: {error}; a new ingress process can take these ports");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream;

    use super::*;

    #[test]
    fn only_the_listeners_of_other_programs_are_stored() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = || ForeignPorts::read(file.reopen().unwrap()).unwrap();
        let sockets = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let [foreign, own, released] = sockets.each_ref().map(|socket| socket.local_addr().unwrap());
        let client = TcpStream::connect(foreign).unwrap();
        let all = [foreign, own, released, client.local_addr().unwrap()].map(|address| address.port());
        let mut ports = read();
        ports.add_own(own, &sockets[1]).unwrap();
        ports.release(&[released.port()]);
        for port in all {
            ports.inspect(port);
        }
        assert_eq!(read().ports, [foreign.port()].into());
        ports.release(&[foreign.port()]);
        assert!(read().ports.is_empty());
    }
}
