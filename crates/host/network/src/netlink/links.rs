//! Reads the bridges of the host, and connects a network namespace to it.

use std::fs::File;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;

use futures::TryStreamExt;
use ring_types::network::Ipv4Net;
use rtnetlink::packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth, LinkAttribute, LinkInfo, LinkMessage};
use rtnetlink::packet_route::nsid::{NsIdAttribute, NsIdMessage};
use rtnetlink::packet_route::route::RouteType;
use rtnetlink::{LinkUnspec, LinkVeth, RouteMessageBuilder};

use super::{Netlink, address_of, io_error, uses};

/// The two ends of a pair share a network of this size.
const PAIR_PREFIX: u8 = 30;

pub(crate) struct Bridge {
    pub(crate) name: String,
    /// The first IPv4 address of the host on the bridge, and its network.
    pub(crate) address: Option<Ipv4Addr>,
    pub(crate) network: Option<Ipv4Net>,
    /// The ids that the host has given to the network namespaces behind the ports.
    pub(crate) namespaces: Vec<i32>,
}

impl Netlink {
    pub(crate) async fn bridges(&self) -> io::Result<Vec<Bridge>> {
        let links = self.links().await?;
        let addresses = self.addresses().await?;
        let describe = |link: &LinkMessage| {
            let index = link.header.index;
            attribute!(link.attributes, LinkAttribute::LinkInfo(infos) => infos)
                .filter(|infos| infos.contains(&LinkInfo::Kind(InfoKind::Bridge)))?;
            let own = addresses.iter().filter(|one| one.header.index == index).find_map(|one| match address_of(one)? {
                IpAddr::V4(address) => Ipv4Net::new(address, one.header.prefix_len).ok(),
                IpAddr::V6(_) => None,
            });
            let ports = links.iter().filter(|port| port.attributes.contains(&LinkAttribute::Controller(index)));
            Some(Bridge {
                name: attribute!(link.attributes, LinkAttribute::IfName(name) => name.clone())?,
                address: own.map(|own| own.addr()),
                network: own.map(|own| own.trunc()),
                namespaces: ports.filter_map(|port| attribute!(port.attributes, LinkAttribute::LinkNetNsId(id) => *id)).collect(),
            })
        };
        Ok(links.iter().filter_map(describe).collect())
    }

    /// None if no link of the host leads to the namespace.
    pub(crate) async fn namespace_id(&self, namespace: &File) -> io::Result<Option<i32>> {
        let mut question = NsIdMessage::default();
        question.attributes.push(NsIdAttribute::Fd(namespace.as_raw_fd() as u32));
        let mut request = NetlinkMessage::from(RouteNetlinkMessage::GetNsId(question));
        request.header.flags = NLM_F_REQUEST;
        let mut replies = self.handle.request(request).map_err(io_error)?;
        match replies.try_next().await.map_err(io_error)?.map(|reply| reply.payload) {
            Some(NetlinkPayload::InnerMessage(RouteNetlinkMessage::NewNsId(reply))) => {
                Ok(attribute!(reply.attributes, NsIdAttribute::Id(id) => *id).filter(|id| *id >= 0))
            }
            Some(NetlinkPayload::Error(error)) => Err(error.to_io()),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }

    /// Creates a veth pair whose end `peer` is in `namespace`.
    pub(crate) async fn add_pair(&self, name: &str, peer: &str, namespace: &File) -> io::Result<()> {
        let other_end = LinkUnspec::new_with_name(peer).setns_by_fd(namespace.as_raw_fd()).build();
        let pair = LinkVeth::new(name, peer).set_info_data(InfoData::Veth(vec![InfoVeth::Peer(other_end)])).build();
        self.handle.link().add(pair).execute().await.map_err(io_error)
    }

    /// Enables one end of a pair with its address and default route, and returns its index.
    pub(crate) async fn enable_pair_end(&self, name: &str, address: Ipv4Addr, gateway: Option<Ipv4Addr>) -> io::Result<u32> {
        let index = self.link_index(name).await?.ok_or(io::ErrorKind::NotFound)?;
        self.handle.address().add_ip(index, address.into(), PAIR_PREFIX).execute().await.map_err(io_error)?;
        self.handle.link().set(LinkUnspec::new_with_ifindex(index).up().build()).execute().await.map_err(io_error)?;
        if let Some(gateway) = gateway {
            let route = RouteMessageBuilder::<Ipv4Addr>::new_static().gateway(gateway).build();
            self.handle.route().add(route).execute().await.map_err(io_error)?;
        }
        Ok(index)
    }

    /// Whether a route leads through an interface.
    pub(crate) async fn has_route(&self, index: u32) -> io::Result<bool> {
        Ok(self.routes().await?.iter().any(|route| route.header.kind == RouteType::Unicast && uses(route, index)))
    }
}
