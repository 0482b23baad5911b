//! Decides whether one host can publish two ports.

use std::net::IpAddr;

use crate::Port;

impl Port {
    /// Whether one host cannot publish both ports, because they have the same number, protocol and address.
    pub fn conflicts_with(&self, other: &Self) -> bool {
        self.published == other.published
            && self.protocol == other.protocol
            && self.single_address().zip(other.single_address()).is_none_or(|(a, b)| a == b)
    }

    /// Whether the user has published it on all addresses of the host.
    pub fn is_public(&self) -> bool {
        self.host_ip.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
    }

    /// The address, or None if the port is published on all addresses of the host.
    pub(super) fn single_address(&self) -> Option<IpAddr> {
        let address = self.host_ip.parse::<IpAddr>().ok().map(|address| address.to_canonical());
        address.filter(|address| !address.is_unspecified())
    }
}

#[cfg(test)]
mod tests {
    use crate::Protocol;

    use super::*;

    #[test]
    fn ports_conflict_on_a_common_address() {
        let port = |host_ip: &str| Port { published: 80, target: 80, host_ip: host_ip.to_owned(), protocol: Protocol::Tcp };
        for (a, b, conflict) in [
            ("10.0.0.1", "10.0.0.1", true),
            ("10.0.0.1", "10.0.0.2", false),
            ("10.0.0.1", "0.0.0.0", true),
            ("10.0.0.1", "::", true),
            ("10.0.0.1", "", true),
            ("10.0.0.1", "::ffff:10.0.0.1", true),
            ("::1", "0:0:0:0:0:0:0:1", true),
            ("::1", "127.0.0.1", false),
        ] {
            assert_eq!((port(a).conflicts_with(&port(b)), port(b).conflicts_with(&port(a))), (conflict, conflict), "{a} {b}");
        }
        let udp = Port { protocol: Protocol::Udp, ..port("0.0.0.0") };
        let other = Port { published: 81, ..port("0.0.0.0") };
        assert!(!port("0.0.0.0").conflicts_with(&udp) && !port("0.0.0.0").conflicts_with(&other));
    }
}
