//! The client address or subnet for which limits count.

use std::net::{IpAddr, Ipv6Addr};

/// An IPv4 address, or the /64 subnet of an IPv6 address. An IPv6 client usually controls its whole /64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ClientSubnet(IpAddr);

impl ClientSubnet {
    /// The subnet of an address.
    pub(crate) fn from_ip(ip: IpAddr) -> Self {
        Self(match ip.to_canonical() {
            IpAddr::V4(ip) => ip.into(),
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64)).into(),
        })
    }

    /// The first address of the subnet.
    pub(crate) const fn address(self) -> IpAddr {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ipv6_addresses_are_grouped_by_subnet() {
        let subnet = |text: &str| ClientSubnet::from_ip(text.parse().unwrap());
        assert_ne!(subnet("10.0.0.1"), subnet("10.0.0.2"));
        assert_eq!(subnet("::ffff:10.0.0.1"), subnet("10.0.0.1"));
        assert_eq!(subnet("2001:db8::1"), subnet("2001:db8::ffff:2"));
        assert_ne!(subnet("2001:db8:0:1::1"), subnet("2001:db8:0:2::1"));
    }
}
