//! Lets a container reach itself through a virtual IP.
//!
//! With `br_netfilter`, the bridge itself forwards the translated packet. It uses the incoming port only in hairpin mode.

use std::io;
use std::net::IpAddr;

use futures::TryStreamExt;
use ring_types::network::Ipv4Net;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::link::{InfoBridgePort, InfoPortData, LinkAttribute, LinkInfo};
use rtnetlink::{Handle, LinkBridgePort};
use tokio_util::task::AbortOnDropHandle;

/// Enables hairpin mode on the ports of all bridges with an address in `block`.
pub(super) async fn enable(block: Ipv4Net) -> io::Result<()> {
    let (connection, handle, _) = rtnetlink::new_connection()?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let mut result = Ok(());
    for port in ports(&handle, block).await.map_err(io::Error::other)? {
        // A port can disappear at any time, and the others still need the mode.
        let changed = handle.link().set_port(LinkBridgePort::new(port).hairpin(true).build()).execute().await;
        result = result.and(changed.map_err(io::Error::other));
    }
    result
}

async fn ports(handle: &Handle, block: Ipv4Net) -> Result<Vec<u32>, rtnetlink::Error> {
    let addresses: Vec<_> = handle.address().get().execute().try_collect().await?;
    let links: Vec<_> = handle.link().get().execute().try_collect().await?;
    let in_block =
        |attribute: &AddressAttribute| matches!(attribute, AddressAttribute::Local(IpAddr::V4(ip)) if block.contains(ip));
    let bridges: Vec<_> =
        addresses.iter().filter(|address| address.attributes.iter().any(in_block)).map(|address| address.header.index).collect();
    let in_bridge = |attribute: &LinkAttribute| matches!(attribute, LinkAttribute::Controller(index) if bridges.contains(index));
    let ports = links.iter().filter(|link| link.attributes.iter().any(in_bridge) && link.attributes.iter().any(lacks_hairpin));
    Ok(ports.map(|link| link.header.index).collect())
}

fn lacks_hairpin(attribute: &LinkAttribute) -> bool {
    let LinkAttribute::LinkInfo(infos) = attribute else { return false };
    infos.iter().any(|info| matches!(info, LinkInfo::PortData(InfoPortData::BridgePort(port)) if port.contains(&InfoBridgePort::HairpinMode(false))))
}
