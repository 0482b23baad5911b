//! Completes the settings of the bridges that container engines create for the cluster network.

use std::net::IpAddr;
use std::{fs, io};

use ring_host_network::netlink::list;
use ring_types::network::Ipv4Net;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::link::{InfoBridgePort, InfoPortData, LinkAttribute, LinkInfo, LinkMessage};
use rtnetlink::{Handle, LinkBridgePort, LinkUnspec};
use tokio_util::task::AbortOnDropHandle;

/// Configures all bridges with an address in `block`, and their ports.
pub(super) async fn configure(block: Ipv4Net) -> io::Result<()> {
    let (connection, handle, _) = rtnetlink::new_connection()?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let addresses = list(|| handle.address().dump().execute()).await?;
    let links = list(|| handle.link().dump().execute()).await?;
    let in_block =
        |attribute: &AddressAttribute| matches!(attribute, AddressAttribute::Local(IpAddr::V4(ip)) if block.contains(ip));
    let own: Vec<_> =
        addresses.iter().filter(|address| address.attributes.iter().any(in_block)).map(|address| address.header.index).collect();
    // A link can disappear at any time, and the others still need their settings.
    let mut result = Ok(());
    for bridge in links.iter().filter(|link| own.contains(&link.header.index)) {
        for port in links.iter().filter(|link| link.attributes.contains(&LinkAttribute::Controller(bridge.header.index))) {
            result = result.and(enable_hairpin(&handle, port).await);
            if mac_address(port) == mac_address(bridge) {
                result = result.and(keep_mac_address(&handle, bridge).await);
            }
        }
    }
    result
}

/// Lets a container reach itself through a virtual IP. With `br_netfilter`, the bridge itself forwards the translated packet,
/// and it uses the incoming port only in hairpin mode.
async fn enable_hairpin(handle: &Handle, port: &LinkMessage) -> io::Result<()> {
    if !port.attributes.iter().any(lacks_hairpin) {
        return Ok(());
    }
    handle.link().set_port(LinkBridgePort::new(port.header.index).hairpin(true).build()).execute().await.map_err(io::Error::other)
}

/// Older versions of Podman set no MAC address, so their bridge takes the lowest one of its ports. When a container starts or
/// stops, its neighbours would send to the previous address until their ARP entries expire.
async fn keep_mac_address(handle: &Handle, bridge: &LinkMessage) -> io::Result<()> {
    let name = bridge.attributes.iter().find_map(|one| if let LinkAttribute::IfName(name) = one { Some(name) } else { None });
    let Some((name, address)) = name.zip(mac_address(bridge)) else { return Ok(()) };
    // With this setting, the kernel announces the address, which corrects a change before this call. It also marks a finished
    // bridge, because each repetition would empty the ARP cache of the host.
    let announces = format!("/proc/sys/net/ipv4/conf/{name}/arp_notify");
    if fs::read_to_string(&announces)?.trim() != "0" {
        return Ok(());
    }
    fs::write(announces, "1")?;
    let fixed = LinkUnspec::new_with_ifindex(bridge.header.index).address(address.clone()).build();
    handle.link().set(fixed).execute().await.map_err(io::Error::other)
}

fn mac_address(link: &LinkMessage) -> Option<&Vec<u8>> {
    link.attributes.iter().find_map(|one| if let LinkAttribute::Address(address) = one { Some(address) } else { None })
}

fn lacks_hairpin(attribute: &LinkAttribute) -> bool {
    let LinkAttribute::LinkInfo(infos) = attribute else { return false };
    infos.iter().any(|info| matches!(info, LinkInfo::PortData(InfoPortData::BridgePort(port)) if port.contains(&InfoBridgePort::HairpinMode(false))))
}
