//! Hosts from network namespaces. A namespace has no name, and ends with the test.

use std::fs::File;
use std::io::{self, Read};
use std::net::UdpSocket;
use std::os::fd::{AsFd, AsRawFd};
use std::process::{Command, Stdio};
use std::time::Duration;

use ring_guard::Need;
use ring_tunnel::{DeviceKind, PeerConfig, Tunnel, TunnelConfig, generate_key, public_key};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

pub(crate) const DEADLINE: Duration = Duration::from_secs(20);

pub(crate) struct Host {
    namespace: File,
    number: u8,
    key: [u8; 32],
}

impl Host {
    /// Two connected hosts. Host N has 192.0.2.N and fd00::N outside the tunnel, and 10.0.N.1 inside.
    pub(crate) fn pair() -> Option<(Self, Self)> {
        ring_guard::has(&[Need::Networks, Need::Taps]).then_some(())?;
        let [a, b] = [1, 2].map(|number| Self::new(number).unwrap());
        a.ip(&format!(
            "link add outer type veth peer name outer netns /proc/{}/fd/{}",
            std::process::id(),
            b.namespace.as_raw_fd()
        ));
        for host in [&a, &b] {
            host.ip(&format!("address add 192.0.2.{}/24 dev outer", host.number));
            host.ip(&format!("address add fd00::{}/64 dev outer nodad", host.number));
            host.ip("link set outer up");
        }
        Some((a, b))
    }

    fn new(number: u8) -> io::Result<Self> {
        let mut child = Command::new("unshare")
            .args(["--net", "sh", "-c", "echo; read line"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let started = child.stdout.take().unwrap().read_exact(&mut [0]);
        let namespace = started.and_then(|()| File::open(format!("/proc/{}/ns/net", child.id())));
        child.wait()?;
        Ok(Self { namespace: namespace?, number, key: generate_key() })
    }

    /// Moves the current thread to this host.
    pub(crate) fn enter(&self) {
        move_into_link_name_space(self.namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
    }

    pub(crate) fn ip(&self, arguments: &str) {
        self.enter();
        assert!(Command::new("ip").args(arguments.split(' ')).status().unwrap().success(), "ip {arguments}");
    }

    pub(crate) fn udp(&self, address: &str) -> UdpSocket {
        self.enter();
        let socket = UdpSocket::bind(address).unwrap();
        socket.set_read_timeout(Some(DEADLINE)).unwrap();
        socket
    }

    pub(crate) fn peer(&self) -> PeerConfig {
        PeerConfig { public_key: public_key(&self.key), allowed: format!("10.0.{}.0/24", self.number).parse().unwrap() }
    }

    /// Host 1 uses the kernel if it has the driver. Host 2 always uses a userspace device.
    pub(crate) async fn open(&self, port: u16) -> io::Result<Tunnel> {
        self.enter();
        let kind = (self.number == 2).then_some(DeviceKind::Userspace);
        // The task proves that the future is `Send`.
        tokio::spawn(Tunnel::open(TunnelConfig { name: "ring0".to_owned(), private_key: self.key, port, kind })).await?
    }

    pub(crate) async fn start(&self, other: &Self, mtu: u16) -> Tunnel {
        let tunnel = self.open(3032).await.unwrap();
        self.ip(&format!("address add 10.0.{}.1/16 dev ring0", self.number));
        self.ip(&format!("link set ring0 mtu {mtu} up"));
        tunnel.set_peers(&[other.peer()]).await.unwrap();
        tunnel
    }
}
