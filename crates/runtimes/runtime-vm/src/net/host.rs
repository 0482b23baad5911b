//! Reads the network configuration of the host, and manages taps.

use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures::{FutureExt, TryStreamExt};
use ipnet::Ipv4Net;
use ring_host_network::netlink::{io_error, list};
use ring_support::files::missing_ok;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::address::AddressAttribute;
use rtnetlink::packet_route::link::{LinkAttribute, LinkMessage};
use rtnetlink::packet_route::route::{RouteAddress, RouteAttribute, RouteMessage, RouteType};
use rtnetlink::{Handle, LinkUnspec, RouteMessageBuilder};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tun_rs::{DeviceBuilder, Layer};

/// Default packet size. Most uplinks do not support more.
const DEFAULT_MTU: u32 = 1500;

/// Minimum packet size that all IPv4 hosts support.
const MIN_MTU: u32 = 576;

/// Longest time that another process may keep a new tap open, and the interval between checks.
const TAP_CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Netlink connection for the network namespace of this thread.
pub(super) struct HostNetwork {
    handle: Handle,
    connection: JoinHandle<()>,
}

impl Drop for HostNetwork {
    fn drop(&mut self) {
        self.connection.abort();
    }
}

/// A network interface of the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Interface {
    pub(super) index: u32,
    pub(super) name: String,
    pub(super) mtu: u32,
    /// Bytes that the host received from the interface and sent to it.
    pub(super) bytes: (u64, u64),
    /// A process has the tap open.
    pub(super) carrier: bool,
}

/// A network that this host uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct UsedNetwork {
    pub(super) network: Ipv4Net,
    /// The interface of the network, if there is one.
    pub(super) interface: Option<u32>,
    /// The route only marks the network as unreachable.
    pub(super) unreachable: bool,
}

impl HostNetwork {
    pub(super) fn open() -> io::Result<Self> {
        let (connection, handle, _) = rtnetlink::new_connection()?;
        Ok(Self { handle, connection: tokio::spawn(connection.map(drop)) })
    }

    pub(super) async fn interfaces(&self) -> io::Result<Vec<Interface>> {
        let all = list(|| self.handle.link().dump().execute()).await?;
        Ok(all.iter().filter_map(interface).collect())
    }

    pub(super) async fn interface(&self, name: &str) -> io::Result<Option<Interface>> {
        let links = self.handle.link().dump().match_name(name).execute();
        match links.try_collect::<Vec<_>>().await {
            Ok(found) => Ok(found.iter().find_map(interface)),
            Err(error) => match io_error(error) {
                error if is_missing_device(&error) => Ok(None),
                error => Err(error),
            },
        }
    }

    /// Returns all networks with an address or route on this host, except default routes.
    pub(super) async fn used(&self) -> io::Result<Vec<UsedNetwork>> {
        let mut used: Vec<UsedNetwork> = self.routes().await?.iter().filter_map(route).collect();
        let all = list(|| self.handle.address().dump().execute()).await?;
        used.extend(all.iter().filter(|a| a.header.family == AddressFamily::Inet).filter_map(|message| {
            let address = message.attributes.iter().find_map(|attribute| match attribute {
                AddressAttribute::Address(std::net::IpAddr::V4(address)) => Some(*address),
                _ => None,
            })?;
            let network = Ipv4Net::new(address, message.header.prefix_len).ok()?.trunc();
            Some(UsedNetwork { network, interface: Some(message.header.index), unreachable: false })
        }));
        Ok(used)
    }

    async fn routes(&self) -> io::Result<Vec<RouteMessage>> {
        list(|| self.handle.route().dump().match_family(AddressFamily::Inet).execute()).await
    }

    /// Returns the smallest packet size of all uplinks, or the default without an uplink.
    pub(super) async fn uplink_mtu(&self) -> io::Result<u32> {
        let routes = self.routes().await?;
        let defaults = routes.iter().filter(|route| route.header.destination_prefix_length == 0);
        let out: Vec<u32> = defaults.filter_map(interface_of).collect();
        let interfaces = self.interfaces().await?;
        let smallest = interfaces.iter().filter(|one| out.contains(&one.index)).map(|one| one.mtu).min();
        Ok(smallest.unwrap_or(DEFAULT_MTU).clamp(MIN_MTU, DEFAULT_MTU))
    }

    /// Creates a persistent tap with the address of the host, and enables it.
    pub(super) async fn make_tap(&self, name: &str, address: Ipv4Net, mtu: u32) -> io::Result<()> {
        // The file is closed at once, and the persistent tap remains. It stays down until it has no IPv6.
        DeviceBuilder::new().name(name).layer(Layer::L2).enable(false).build_sync()?.persist()?;
        // IPv6 is disabled. Otherwise, guests could reach services of the host through link-local addresses, without any packet
        // filter rule.
        write_sysctl(&format!("ipv6/conf/{name}/disable_ipv6"), "1")?;
        let tap = self.interface(name).await?.ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
        let added = self.handle.address().add_ip(tap.index, address.addr().into(), address.prefix_len()).execute();
        added.await.map_err(io_error)?;
        let up = LinkUnspec::new_with_ifindex(tap.index).mtu(mtu).up().build();
        self.handle.link().set(up).execute().await.map_err(io_error)?;
        self.wait_until_closed(name).await
    }

    /// Waits until no process has the tap open. A process that is started concurrently has copies of all open files until it
    /// executes its program. Until then, the VMM cannot open the tap.
    async fn wait_until_closed(&self, tap: &str) -> io::Result<()> {
        let closed = async {
            while self.interface(tap).await?.is_some_and(|found| found.carrier) {
                sleep(POLL_INTERVAL).await;
            }
            Ok(())
        };
        timeout(TAP_CLOSE_TIMEOUT, closed).await.unwrap_or_else(|_| Err(io::Error::other("another process uses the tap")))
    }

    /// Removes an interface. Succeeds if it does not exist.
    pub(super) async fn remove(&self, name: &str) -> io::Result<()> {
        let Some(found) = self.interface(name).await? else { return Ok(()) };
        match self.handle.link().del_ifindex(found.index).execute().await.map_err(io_error) {
            Err(error) if is_missing_device(&error) => Ok(()),
            other => other,
        }
    }

    /// Adds an unreachable route for the network. So packets to unused addresses do not leave the host, and other programs see
    /// that the network is in use.
    pub(super) async fn reserve(&self, network: Ipv4Net) -> io::Result<()> {
        match self.handle.route().add(unreachable(network)).execute().await.map_err(io_error) {
            Err(error) if error.raw_os_error() == Some(EEXIST) => Ok(()),
            other => other,
        }
    }

    /// Removes the route of [`Self::reserve`].
    pub(super) async fn release(&self, network: Ipv4Net) -> io::Result<()> {
        match self.handle.route().del(unreachable(network)).execute().await.map_err(io_error) {
            Err(error) if error.raw_os_error() == Some(ESRCH) => Ok(()),
            other => other,
        }
    }
}

const ESRCH: i32 = 3;
const EEXIST: i32 = 17;

fn unreachable(network: Ipv4Net) -> RouteMessage {
    let route = RouteMessageBuilder::<Ipv4Addr>::new_static().destination_prefix(network.network(), network.prefix_len());
    route.kind(RouteType::Unreachable).build()
}

/// Writes a kernel parameter of this network namespace. Ignores parameters that the kernel does not have.
fn write_sysctl(name: &str, value: &str) -> io::Result<()> {
    let path = format!("/proc/sys/net/{name}");
    missing_ok(std::fs::write(&path, value)).map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))
}

fn interface(message: &LinkMessage) -> Option<Interface> {
    let mut found =
        Interface { index: message.header.index, name: String::new(), mtu: DEFAULT_MTU, bytes: (0, 0), carrier: false };
    for attribute in &message.attributes {
        match attribute {
            LinkAttribute::IfName(name) => found.name.clone_from(name),
            LinkAttribute::Mtu(mtu) => found.mtu = *mtu,
            LinkAttribute::Carrier(carrier) => found.carrier = *carrier,
            LinkAttribute::Stats64(stats) => found.bytes = (stats.rx_bytes, stats.tx_bytes),
            _ => {}
        }
    }
    (!found.name.is_empty()).then_some(found)
}

fn interface_of(message: &RouteMessage) -> Option<u32> {
    message.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Oif(index) => Some(*index),
        _ => None,
    })
}

fn route(message: &RouteMessage) -> Option<UsedNetwork> {
    let address = message.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Destination(RouteAddress::Inet(address)) => Some(*address),
        _ => None,
    })?;
    let network = Ipv4Net::new(address, message.header.destination_prefix_length).ok()?.trunc();
    let kind = message.header.kind;
    // These routes belong to an address, which is found separately.
    let counts = network.prefix_len() > 0 && !matches!(kind, RouteType::Broadcast | RouteType::Multicast | RouteType::Local);
    counts.then_some(UsedNetwork { network, interface: interface_of(message), unreachable: kind == RouteType::Unreachable })
}

fn is_missing_device(error: &io::Error) -> bool {
    const ENODEV: i32 = 19;
    error.raw_os_error() == Some(ENODEV)
}
