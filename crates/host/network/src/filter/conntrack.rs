//! The tracked flows to removed endpoints.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage, NetlinkPayload};
use netlink_packet_netfilter::conntrack::{
    ConntrackAttribute, ConntrackMessage, IPTuple, ProtoInfo, ProtoInfoTCP, ProtoTuple, Protocol, Tuple,
};
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterProtoFamily};
use netlink_sys::{Socket, SocketAddr};
use ring_types::network::Ipv4Net;
use rustix::net::sockopt::{Timeout, set_socket_timeout};

use super::rules::{Backends, Primaries};
use super::tickle::Tickler;

/// The protocol number in `linux/netlink.h`.
const NETLINK_NETFILTER: i32 = 12;

const TIMEOUT: Duration = Duration::from_secs(5);
/// The states of conntrack from the first SYN to a close in only one direction, after which a response can still follow.
const OPEN_STATES: std::ops::RangeInclusive<u8> = 1..=5;

fn connect() -> io::Result<Socket> {
    let socket = Socket::new(NETLINK_NETFILTER)?;
    socket.bind_auto()?;
    socket.connect(&SocketAddr::new(0, 0))?;
    set_socket_timeout(&socket, Timeout::Recv, Some(TIMEOUT))?;
    Ok(socket)
}

/// Whether a TCP connection to one of the endpoints is open: directly, through a virtual IP or through a published port.
pub(crate) async fn has_connections(endpoints: Vec<Ipv4Addr>) -> io::Result<bool> {
    let task = tokio::task::spawn_blocking(move || {
        let mut found = false;
        request(&connect()?, NLM_F_DUMP, ConntrackMessage::Get(Vec::new()), |flow| {
            found |= server_of_open_connection(&flow).is_some_and(|server| endpoints.contains(&server));
        })?;
        Ok(found)
    });
    task.await.map_err(io::Error::other)?
}

fn server_of_open_connection(flow: &[ConntrackAttribute]) -> Option<Ipv4Addr> {
    let is_open_state = |one: &ProtoInfoTCP| matches!(one, ProtoInfoTCP::State(state) if OPEN_STATES.contains(state));
    let is_open = |info: &ProtoInfo| matches!(info, ProtoInfo::TCP(tcp) if tcp.iter().any(is_open_state));
    let (mut server, mut open) = (None, false);
    for attribute in flow {
        match attribute {
            ConntrackAttribute::CtaTupleReply(tuple) => server = addresses(tuple).map(|(from, _)| from),
            ConntrackAttribute::CtaProtoInfo(infos) => open = infos.iter().any(is_open),
            _ => {}
        }
    }
    server.filter(|_| open)
}

/// Deletes each UDP flow to a virtual IP in `services` whose endpoint is not in `backends`. A client that keeps sending would
/// otherwise never reach another endpoint.
pub(super) async fn delete_stale(services: Ipv4Net, backends: Backends) -> io::Result<()> {
    let socket = connect()?;
    let task = tokio::task::spawn_blocking(move || -> io::Result<()> {
        let mut stale = Vec::new();
        request(&socket, NLM_F_DUMP, ConntrackMessage::Get(Vec::new()), |flow| {
            stale.extend(stale_tuple(flow, services, &backends));
        })?;
        stale.into_iter().try_for_each(|tuple| delete(&socket, tuple))
    });
    task.await.map_err(io::Error::other)?
}

/// Ends each TCP connection to one of these virtual IPs that leads to another instance than its primary. Without its flow, the next
/// packet of the client reaches the primary, which answers with a reset.
pub(super) async fn end_connections(primaries: Primaries) -> io::Result<()> {
    let task = tokio::task::spawn_blocking(move || -> io::Result<()> {
        let (socket, tickler, mut former) = (connect()?, Tickler::new()?, Vec::new());
        request(&socket, NLM_F_DUMP, ConntrackMessage::Get(Vec::new()), |flow| {
            let (original, reply) = tuples(flow);
            let ends = tcp_ends(&original).zip(addresses(&reply));
            if let Some(((client, server), (instance, _))) = ends
                && primaries.get(server.ip()).is_some_and(|primary| *primary != instance)
            {
                former.push((original, client, server));
            }
        })?;
        for (tuple, client, server) in former {
            delete(&socket, tuple)?;
            // The client may be gone.
            if let Err(error) = tickler.tickle(client, server) {
                tracing::debug!(%error, %client, "cannot wake the client of a former primary");
            }
        }
        Ok(())
    });
    task.await.map_err(io::Error::other)?
}

fn delete(socket: &Socket, original: Vec<Tuple>) -> io::Result<()> {
    match request(socket, NLM_F_ACK, ConntrackMessage::Delete(vec![ConntrackAttribute::CtaTupleOrig(original)]), drop) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn request(
    socket: &Socket,
    flags: u16,
    message: ConntrackMessage,
    mut visit: impl FnMut(Vec<ConntrackAttribute>),
) -> io::Result<()> {
    let message = NetfilterMessage::new(NetfilterHeader::new(NetfilterProtoFamily::IPv4, 0, 0), message);
    let mut packet = NetlinkMessage::new(NetlinkHeader::default(), NetlinkPayload::InnerMessage(message));
    packet.header.flags = NLM_F_REQUEST | flags;
    packet.finalize();
    let mut bytes = vec![0; packet.buffer_len()];
    packet.serialize(&mut bytes);
    socket.send(&bytes, 0)?;
    loop {
        let (datagram, _) = socket.recv_from_full()?;
        let mut rest = datagram.as_slice();
        while let Some(length) = rest.first_chunk::<4>().map(|length| u32::from_ne_bytes(*length) as usize) {
            match NetlinkMessage::<NetfilterMessage>::deserialize(rest).map(|reply| reply.payload) {
                Ok(NetlinkPayload::Error(error)) if error.code.is_some() => return Err(error.to_io()),
                Ok(NetlinkPayload::Done(_) | NetlinkPayload::Error(_)) => return Ok(()),
                Ok(NetlinkPayload::InnerMessage(NetfilterMessage {
                    inner: NetfilterMessageInner::Conntrack(ConntrackMessage::New(flow)),
                    ..
                })) => visit(flow),
                // An unreadable flow must not hide the following ones.
                _ => {}
            }
            rest = rest.get(length.max(1).next_multiple_of(4)..).unwrap_or_default();
        }
    }
}

/// The original tuple of a flow, and that of its replies.
fn tuples(flow: Vec<ConntrackAttribute>) -> (Vec<Tuple>, Vec<Tuple>) {
    let (mut original, mut reply) = (Vec::new(), Vec::new());
    for attribute in flow {
        match attribute {
            ConntrackAttribute::CtaTupleOrig(tuple) => original = tuple,
            ConntrackAttribute::CtaTupleReply(tuple) => reply = tuple,
            _ => {}
        }
    }
    (original, reply)
}

/// Source and destination. None for another protocol.
fn tcp_ends(tuple: &[Tuple]) -> Option<(SocketAddrV4, SocketAddrV4)> {
    let (from, to) = addresses(tuple)?;
    tuple.iter().find_map(|part| {
        let Tuple::Proto(fields) = part else { return None };
        match fields.as_slice() {
            [ProtoTuple::Protocol(Protocol::Tcp), ProtoTuple::SourcePort(source), ProtoTuple::DestinationPort(destination)] => {
                Some((SocketAddrV4::new(from, *source), SocketAddrV4::new(to, *destination)))
            }
            _ => None,
        }
    })
}

/// Returns the original tuple of a stale flow.
fn stale_tuple(flow: Vec<ConntrackAttribute>, services: Ipv4Net, backends: &Backends) -> Option<Vec<Tuple>> {
    let (original, reply) = tuples(flow);
    let is_udp =
        original.iter().any(|part| matches!(part, Tuple::Proto(fields) if fields.contains(&ProtoTuple::Protocol(Protocol::Udp))));
    let ((_, virtual_ip), (endpoint, _)) = (addresses(&original)?, addresses(&reply)?);
    let is_ready = backends.get(&virtual_ip).is_some_and(|ready| ready.contains(&endpoint));
    (is_udp && services.contains(&virtual_ip) && !is_ready).then_some(original)
}

/// Source and destination.
fn addresses(tuple: &[Tuple]) -> Option<(Ipv4Addr, Ipv4Addr)> {
    tuple.iter().find_map(|part| {
        let Tuple::Ip(fields) = part else { return None };
        match fields.as_slice() {
            [IPTuple::SourceAddress(IpAddr::V4(from)), IPTuple::DestinationAddress(IpAddr::V4(to))] => Some((*from, *to)),
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_stale(protocol: Protocol, destination: &str, endpoint: &str) -> bool {
        let ip = |from: &str, to: &str| {
            Tuple::Ip(vec![IPTuple::SourceAddress(from.parse().unwrap()), IPTuple::DestinationAddress(to.parse().unwrap())])
        };
        let flow = vec![
            ConntrackAttribute::CtaTupleOrig(vec![
                ip("10.160.0.34", destination),
                Tuple::Proto(vec![ProtoTuple::Protocol(protocol)]),
            ]),
            ConntrackAttribute::CtaTupleReply(vec![ip(endpoint, "10.160.0.34")]),
        ];
        let backends = Backends::from([(Ipv4Addr::new(10, 175, 0, 1), [Ipv4Addr::new(10, 160, 8, 34)].into())]);
        stale_tuple(flow, "10.175.0.0/16".parse().unwrap(), &backends).is_some()
    }

    #[test]
    fn only_udp_flows_to_removed_endpoints_are_stale() {
        assert!(is_stale(Protocol::Udp, "10.175.0.1", "10.160.8.35"));
        assert!(is_stale(Protocol::Udp, "10.175.0.2", "10.160.8.34"));
        assert!(!is_stale(Protocol::Udp, "10.175.0.1", "10.160.8.34"));
        assert!(!is_stale(Protocol::Tcp, "10.175.0.1", "10.160.8.35"));
        assert!(!is_stale(Protocol::Udp, "10.160.8.35", "10.160.8.35"));
    }
}
