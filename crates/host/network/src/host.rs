//! Derives the MTU, the endpoints and the used networks from the interfaces of the host.
//!
//! Each change of a result is a log entry. So the results are sorted, and ignore the interfaces of instances.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use ring_host_network::interfaces::InterfaceKind;
use ring_types::network::{Ipv4Net, LocalNetwork, NodeNetwork, NodeTunnel};

use crate::settings::Settings;

/// The headers of IPv6, UDP and WireGuard.
const OVERHEAD: u32 = 80;
const MAX_MTU: u32 = 1420;
const CARRIER_NAT: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10);

pub(crate) struct Interface {
    pub(crate) name: String,
    pub(crate) mtu: u32,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) routes: Vec<Ipv4Net>,
    pub(crate) gateways: Vec<IpAddr>,
}

impl Interface {
    fn has(&self, address: Option<IpAddr>) -> bool {
        address.is_some_and(|address| self.addresses.contains(&address))
    }

    /// Whether this is the tunnel, a bridge of an engine or a tap of a micro-VM.
    fn serves_instances(&self) -> bool {
        matches!(InterfaceKind::of(&self.name), InterfaceKind::Tunnel | InterfaceKind::EngineBridge | InterfaceKind::Tap)
    }
}

pub(crate) struct Host<'a> {
    interfaces: Vec<Interface>,
    settings: &'a Settings,
    local: Option<LocalNetwork>,
}

impl<'a> Host<'a> {
    pub(crate) fn new(mut interfaces: Vec<Interface>, settings: &'a Settings, local: Option<LocalNetwork>) -> Self {
        interfaces.retain(|one| one.has(settings.address) || !one.serves_instances());
        Self { interfaces, settings, local }
    }

    pub(crate) fn mtu(&self) -> u16 {
        let own = self.interfaces.iter().find(|one| one.name != "lo" && one.has(self.settings.address));
        let uplinks = self.interfaces.iter().filter(|one| one.routes.contains(&Ipv4Net::default()));
        let mtu = own.or_else(|| uplinks.min_by_key(|one| one.mtu)).map_or(MAX_MTU, |egress| egress.mtu.saturating_sub(OVERHEAD));
        self.settings.mtu.unwrap_or(mtu.clamp(NodeTunnel::MIN_MTU.into(), MAX_MTU) as u16)
    }

    /// IPv6 addresses of interfaces are no candidates, because temporary ones change often.
    pub(crate) fn endpoints(&self, port: u16) -> Vec<SocketAddr> {
        let usable =
            |address: &Ipv4Addr| !address.is_link_local() && self.local.is_none_or(|local| !local.plan.range.contains(address));
        let found: BTreeSet<_> =
            self.interfaces.iter().flat_map(|one| &one.addresses).copied().filter_map(ipv4).filter(usable).collect();
        let addresses = self.settings.address.into_iter().chain(found.into_iter().map(IpAddr::V4));
        let others = addresses.filter(|one| !one.is_loopback() && !one.is_unspecified()).map(|one| SocketAddr::new(one, port));
        let configured = self.settings.endpoint.map(|one| if one.port() == 0 { SocketAddr::new(one.ip(), port) } else { one });
        let mut seen = BTreeSet::new();
        configured.into_iter().chain(others).filter(|one| seen.insert(*one)).take(NodeTunnel::MAX_ENDPOINTS).collect()
    }

    pub(crate) fn networks(&self, name_servers: &[SocketAddr]) -> Vec<Ipv4Net> {
        let addresses = self.interfaces.iter().flat_map(|one| one.addresses.iter().chain(&one.gateways)).copied();
        let addresses = addresses.chain(name_servers.iter().map(SocketAddr::ip)).filter_map(ipv4).map(Ipv4Net::from);
        let mut all: BTreeSet<_> = self.interfaces.iter().flat_map(|one| &one.routes).copied().chain(addresses).collect();
        all.retain(|one| one.network().is_private() || CARRIER_NAT.contains(one));
        all.retain(|one| self.local.is_none_or(|local| !local.block.contains(one)));
        all.into_iter().take(NodeNetwork::MAX_HOST_NETWORKS).collect()
    }
}

fn ipv4(address: IpAddr) -> Option<Ipv4Addr> {
    if let IpAddr::V4(address) = address { Some(address) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interfaces_of_instances_do_not_change_the_description() {
        let names = ["br-lan", "eth0", "ring0", "docker0", "br-0123456789ab", "podman1", "rvm-0001-00af"];
        let interfaces = names.into_iter().zip(1_u8..).map(|(name, number)| Interface {
            name: name.to_owned(),
            mtu: if name == "eth0" { 1400 } else { 1500 },
            addresses: vec![IpAddr::from([10, 0, 0, number])],
            routes: vec![Ipv4Net::default()],
            gateways: Vec::new(),
        });
        let defaults = Settings::new(ring_types::NodeId(uuid::Uuid::nil()));
        let settings = Settings { address: "10.0.0.2".parse().ok(), endpoint: "192.0.2.1:0".parse().ok(), ..defaults };
        let host = Host::new(interfaces.collect(), &settings, None);
        assert_eq!(host.mtu(), 1320);
        assert_eq!(format!("{:?}", host.endpoints(7)), "[192.0.2.1:7, 10.0.0.2:7, 10.0.0.1:7]");
        assert_eq!(format!("{:?}", host.networks(&["10.9.0.1:53".parse().unwrap()])), "[10.0.0.1/32, 10.0.0.2/32, 10.9.0.1/32]");
    }
}
