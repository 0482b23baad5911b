//! Configures the network device.

use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io};

use netlink_packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage, AddressScope};
use netlink_packet_route::link::{LinkAttribute, LinkFlags, LinkMessage};
use netlink_packet_route::route::{
    RouteAddress, RouteAttribute, RouteHeader, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage};
use netlink_route_core::{
    Emitable, NLM_F_ACK, NLM_F_CREATE, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload,
};
use netlink_sys::{Socket, SocketAddr};
use ring_guest::{Address, Network};

/// The protocol number in `linux/netlink.h`.
const NETLINK_ROUTE: i32 = 0;

/// Directory of the network devices.
const DEVICES: &str = "/sys/class/net";

/// Longest wait for the device.
const DEVICE_TIMEOUT: Duration = Duration::from_secs(5);

/// Linux always gives the loopback device this index.
const LOOPBACK: u32 = 1;

/// Buffer size for a reply of the kernel.
const REPLY_SIZE: usize = 8192;

/// Enables loopback and configures the requested device.
pub(super) fn apply(network: Option<&Network>) -> Result<(), String> {
    let mut kernel = Netlink::open().map_err(|error| format!("cannot open a netlink socket: {error}"))?;
    kernel.enable_device(LOOPBACK, None).map_err(|error| format!("cannot enable loopback: {error}"))?;
    let Some(network) = network else { return Ok(()) };
    let index = find_device(network.mac).ok_or_else(|| format!("network device {} not found", format_mac(network.mac)))?;
    kernel
        .enable_device(index, network.mtu)
        .map_err(|error| format!("cannot enable network device {}: {error}", format_mac(network.mac)))?;
    for address in &network.addresses {
        let given = kernel.add_address(index, *address);
        given.map_err(|error| format!("cannot add address {}/{}: {error}", address.address, address.prefix))?;
    }
    network.gateways.iter().try_for_each(|gateway| {
        kernel.add_default_route(index, *gateway).map_err(|error| format!("cannot add gateway {gateway}: {error}"))
    })
}

fn format_mac(mac: [u8; 6]) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

/// Returns the index of the device with this hardware address.
fn find_device(mac: [u8; 6]) -> Option<u32> {
    let (expected, started_at) = (format_mac(mac), Instant::now());
    loop {
        let all = fs::read_dir(DEVICES).into_iter().flatten().flatten();
        let read = |path: &Path, name| fs::read_to_string(path.join(name)).unwrap_or_default().trim().to_owned();
        let found = all.map(|entry| entry.path()).find(|path| read(path, "address").eq_ignore_ascii_case(&expected));
        if let Some(index) = found.and_then(|path| read(&path, "ifindex").parse().ok()) {
            return Some(index);
        }
        if started_at.elapsed() > DEVICE_TIMEOUT {
            return None;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// A netlink connection to the kernel. It sends one request at a time.
struct Netlink(Socket);

impl Netlink {
    fn open() -> io::Result<Self> {
        let socket = Socket::new(NETLINK_ROUTE)?;
        socket.bind_auto()?;
        socket.connect(&SocketAddr::new(0, 0))?;
        Ok(Self(socket))
    }

    fn enable_device(&mut self, index: u32, mtu: Option<u32>) -> io::Result<()> {
        let mut message = LinkMessage::default();
        message.header.index = index;
        message.header.flags = LinkFlags::Up;
        message.header.change_mask = LinkFlags::Up;
        message.attributes.extend(mtu.map(LinkAttribute::Mtu));
        self.request(RouteNetlinkMessage::SetLink(message), 0)
    }

    fn add_address(&mut self, index: u32, given: Address) -> io::Result<()> {
        let mut message = AddressMessage::default();
        message.header.family = family(given.address);
        message.header.prefix_len = given.prefix;
        message.header.scope = AddressScope::Universe;
        message.header.index = index;
        if given.address.is_ipv6() {
            // Duplicate address detection would delay the address, and no other host has it.
            message.header.flags = AddressHeaderFlags::NoDad;
        }
        message.attributes = vec![AddressAttribute::Address(given.address), AddressAttribute::Local(given.address)];
        self.request(RouteNetlinkMessage::NewAddress(message), NLM_F_CREATE | NLM_F_REPLACE)
    }

    fn add_default_route(&mut self, index: u32, gateway: IpAddr) -> io::Result<()> {
        let mut message = RouteMessage::default();
        message.header.address_family = family(gateway);
        message.header.table = RouteHeader::RT_TABLE_MAIN;
        message.header.protocol = RouteProtocol::Boot;
        message.header.scope = RouteScope::Universe;
        message.header.kind = RouteType::Unicast;
        message.attributes = vec![RouteAttribute::Gateway(RouteAddress::from(gateway)), RouteAttribute::Oif(index)];
        self.request(RouteNetlinkMessage::NewRoute(message), NLM_F_CREATE | NLM_F_REPLACE)
    }

    fn request(&mut self, message: RouteNetlinkMessage, flags: u16) -> io::Result<()> {
        let mut header = NetlinkHeader::default();
        header.flags = NLM_F_REQUEST | NLM_F_ACK | flags;
        let mut bytes = Vec::new();
        NetlinkMessage::new(header, NetlinkPayload::from(message)).emit(&mut bytes).map_err(io::Error::other)?;
        self.0.send(&bytes, 0)?;
        let mut answer = vec![0; REPLY_SIZE];
        let length = self.0.recv(&mut answer, 0)?;
        let answer = NetlinkMessage::<RouteNetlinkMessage>::deserialize(&answer[..length]).map_err(io::Error::other)?;
        match answer.payload {
            NetlinkPayload::Error(error) if !error.is_ack() => Err(error.to_io()),
            NetlinkPayload::Error(_) => Ok(()),
            _ => Err(io::Error::other("unexpected netlink reply of the kernel")),
        }
    }
}

fn family(address: IpAddr) -> AddressFamily {
    if address.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 }
}
