//! Reads the interfaces and routes of the host, and configures the tunnel interface.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr};

use futures::{FutureExt, TryStream, TryStreamExt};
use ring_host_network::netlink::{io_error, list};
use ring_types::network::{INTERFACE, Ipv4Net};
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::address::{AddressAttribute, AddressMessage};
use rtnetlink::packet_route::link::{LinkAttribute, LinkMessage};
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteMessage, RouteMetric, RouteProtocol, RouteScope, RouteType,
};
use rtnetlink::{Handle, LinkUnspec, RouteMessageBuilder};
use rustix::io::Errno;
use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::host::Interface;
use crate::routes::Route;

/// A socket can bind only the addresses in this routing table.
const LOCAL_TABLE: u32 = 255;

/// The value of the first attribute that matches a pattern.
macro_rules! attribute {
    ($list:expr, $pattern:pat => $value:expr) => {
        $list.iter().find_map(|attribute| if let $pattern = attribute { Some($value) } else { None })
    };
}

mod links;

pub(crate) use links::Bridge;

pub(crate) struct Netlink {
    handle: Handle,
    /// The kernel answers with `EBUSY` while it sends another list to the same socket.
    listing: Mutex<()>,
    _connection: AbortOnDropHandle<()>,
}

impl Netlink {
    pub(crate) fn open() -> io::Result<Self> {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        Ok(Self { handle, listing: Mutex::new(()), _connection: AbortOnDropHandle::new(tokio::spawn(connection.map(drop))) })
    }

    async fn list<S: TryStream<Error = rtnetlink::Error>>(&self, request: impl Fn() -> S) -> io::Result<Vec<S::Ok>> {
        let _turn = self.listing.lock().await;
        list(request).await
    }

    async fn links(&self) -> io::Result<Vec<LinkMessage>> {
        self.list(|| self.handle.link().dump().execute()).await
    }

    async fn routes(&self) -> io::Result<Vec<RouteMessage>> {
        self.list(|| self.handle.route().dump().match_family(AddressFamily::Inet).execute()).await
    }

    async fn addresses(&self) -> io::Result<Vec<AddressMessage>> {
        self.list(|| self.handle.address().dump().execute()).await
    }

    pub(crate) async fn interfaces(&self) -> io::Result<Vec<Interface>> {
        let links = self.links().await?;
        let (addresses, routes) = (self.addresses().await?, self.routes().await?);
        let describe = |link: &LinkMessage| {
            let index = link.header.index;
            let routes: Vec<_> =
                routes.iter().filter(|route| route.header.kind == RouteType::Unicast && uses(route, index)).collect();
            Some(Interface {
                name: attribute!(link.attributes, LinkAttribute::IfName(name) => name.clone())?,
                mtu: attribute!(link.attributes, LinkAttribute::Mtu(mtu) => *mtu)?,
                addresses: addresses.iter().filter(|one| one.header.index == index).filter_map(address_of).collect(),
                routes: routes.iter().map(|route| route_of(route).destination).collect(),
                gateways: routes.into_iter().filter_map(gateway_of).collect(),
            })
        };
        Ok(links.iter().filter_map(describe).collect())
    }

    /// The index of the tunnel interface, if it exists.
    pub(crate) async fn tunnel_index(&self) -> io::Result<Option<u32>> {
        self.link_index(INTERFACE).await
    }

    async fn link_index(&self, name: &str) -> io::Result<Option<u32>> {
        let links = self.handle.link().dump().match_name(name).execute();
        match links.try_collect::<Vec<_>>().await.map_err(io_error) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NODEV) => Ok(None),
            links => Ok(links?.first().map(|link| link.header.index)),
        }
    }

    /// Deletes an interface with its addresses and routes. Succeeds if it does not exist.
    pub(crate) async fn delete_link(&self, name: &str) -> io::Result<()> {
        let Some(index) = self.link_index(name).await? else { return Ok(()) };
        match self.handle.link().del_ifindex(index).execute().await.map_err(io_error) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NODEV) => Ok(()),
            other => other,
        }
    }

    /// Enables an interface with exactly one IPv4 address.
    pub(crate) async fn configure(&self, index: u32, address: Ipv4Addr, mtu: u16) -> io::Result<()> {
        let mut present = false;
        for message in self.addresses().await?.into_iter().filter(|message| message.header.index == index) {
            match address_of(&message) {
                Some(IpAddr::V4(found)) if found == address => present = true,
                Some(IpAddr::V4(_)) => self.handle.address().del(message).execute().await.map_err(io_error)?,
                _ => {}
            }
        }
        if !present {
            let mut request = self.handle.address().add_ip(index, address.into(), 32);
            request.message_mut().attributes.retain(|attribute| !matches!(attribute, AddressAttribute::Broadcast(_)));
            request.execute().await.map_err(io_error)?;
        }
        self.handle.link().set(LinkUnspec::new_with_ifindex(index).mtu(mtu.into()).up().build()).execute().await.map_err(io_error)
    }

    /// Replaces the static routes of an interface. A destination that stays has a route at all times.
    pub(crate) async fn set_routes(&self, index: u32, source: Ipv4Addr, wanted: &BTreeSet<Route>) -> io::Result<()> {
        let all = self.routes().await?;
        let present: BTreeSet<Route> = all
            .iter()
            .filter(|route| route.header.protocol == RouteProtocol::Static && uses(route, index))
            .map(route_of)
            .collect();
        for route in wanted.difference(&present) {
            let mut message = builder(*route, index).pref_source(source).build();
            message.attributes.extend(route.mtu.map(|mtu| RouteAttribute::Metrics(vec![RouteMetric::Mtu(mtu)])));
            self.handle.route().replace(message).execute().await.map_err(io_error)?;
        }
        for old in present.difference(wanted) {
            if !wanted.iter().any(|new| (new.destination, new.local) == (old.destination, old.local)) {
                match self.handle.route().del(builder(*old, index).build()).execute().await.map_err(io_error) {
                    Err(error) if Errno::from_io_error(&error) == Some(Errno::SRCH) => {}
                    other => other?,
                }
            }
        }
        Ok(())
    }
}

fn builder(route: Route, index: u32) -> RouteMessageBuilder<Ipv4Addr> {
    let to = route.destination;
    let builder =
        RouteMessageBuilder::<Ipv4Addr>::new_static().destination_prefix(to.network(), to.prefix_len()).output_interface(index);
    if route.local {
        builder.kind(RouteType::Local).scope(RouteScope::Host).table_id(LOCAL_TABLE)
    } else {
        builder.scope(RouteScope::Link)
    }
}

fn uses(route: &RouteMessage, index: u32) -> bool {
    route.attributes.contains(&RouteAttribute::Oif(index))
}

fn route_of(message: &RouteMessage) -> Route {
    let address = attribute!(message.attributes, RouteAttribute::Destination(RouteAddress::Inet(address)) => *address);
    let metrics = attribute!(message.attributes, RouteAttribute::Metrics(metrics) => metrics);
    Route {
        destination: address
            .and_then(|address| Ipv4Net::new(address, message.header.destination_prefix_length).ok())
            .unwrap_or_default(),
        local: message.header.kind == RouteType::Local,
        mtu: metrics.and_then(|metrics| attribute!(metrics, RouteMetric::Mtu(mtu) => *mtu)),
    }
}

fn gateway_of(message: &RouteMessage) -> Option<IpAddr> {
    attribute!(message.attributes, RouteAttribute::Gateway(RouteAddress::Inet(address)) => IpAddr::V4(*address))
}

fn address_of(message: &AddressMessage) -> Option<IpAddr> {
    let local = attribute!(message.attributes, AddressAttribute::Local(address) => *address);
    local.or_else(|| attribute!(message.attributes, AddressAttribute::Address(address) => *address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn concurrent_lists_are_complete() {
        let netlink = Netlink::open().unwrap();
        for interfaces in futures::future::join_all((0..8).map(|_| netlink.interfaces())).await {
            assert!(interfaces.unwrap().iter().any(|interface| interface.name == "lo"));
        }
    }
}
