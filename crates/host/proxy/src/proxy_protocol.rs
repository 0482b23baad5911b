//! Headers of the PROXY protocol.

use std::io;
use std::net::SocketAddr;

use ppp::{v1, v2};

use crate::limits::MAX_PROXY_HEADER_BYTES;
use crate::socket::Socket;

/// The longest header of version 1, and the fixed part of version 2, as in the specification.
const V1_BYTES: usize = 107;
const V2_BYTES: usize = 16;

/// Source and destination.
type Ends = (SocketAddr, SocketAddr);

/// Whether the input starts like a header.
pub(crate) async fn is_next(socket: &mut Socket) -> io::Result<bool> {
    let start = socket.peek(5).await?;
    Ok(start == b"PROXY" || v2::PROTOCOL_PREFIX.starts_with(start))
}

/// Consumes a header. Health checks of load balancers have no addresses.
pub(crate) async fn read(socket: &mut Socket) -> io::Result<Option<Ends>> {
    match socket.peek(5).await? {
        b"PROXY" => read_v1(socket).await,
        start if v2::PROTOCOL_PREFIX.starts_with(start) => read_v2(socket).await,
        _ => Err(io::Error::other("the PROXY header is missing")),
    }
}

async fn read_v1(socket: &mut Socket) -> io::Result<Option<Ends>> {
    let mut length = 1;
    while length < V1_BYTES && !socket.peek(length).await?.ends_with(b"\n") {
        length += 1;
    }
    let line = socket.peek(length).await?;
    if !line.is_ascii() || !line.ends_with(b"\r\n") {
        return Err(io::Error::other("the PROXY header is invalid"));
    }
    let ends = match v1::Header::try_from(line).map_err(io::Error::other)?.addresses {
        v1::Addresses::Tcp4(ends) => Some(ipv4(ends)),
        v1::Addresses::Tcp6(ends) => Some(ipv6(ends)),
        v1::Addresses::Unknown => None,
    };
    socket.consume(length);
    Ok(ends)
}

async fn read_v2(socket: &mut Socket) -> io::Result<Option<Ends>> {
    let fixed = socket.peek(V2_BYTES).await?;
    let length = V2_BYTES + usize::from(u16::from_be_bytes([fixed[14], fixed[15]]));
    if length > MAX_PROXY_HEADER_BYTES {
        return Err(io::Error::other("the PROXY header is too long"));
    }
    let header = v2::Header::try_from(socket.peek(length).await?).map_err(io::Error::other)?;
    let ends = match (header.command, header.addresses) {
        (v2::Command::Proxy, v2::Addresses::IPv4(ends)) => Some(ipv4(ends)),
        (v2::Command::Proxy, v2::Addresses::IPv6(ends)) => Some(ipv6(ends)),
        _ => None,
    };
    socket.consume(length);
    Ok(ends)
}

fn ipv4(ends: v2::IPv4) -> Ends {
    ((ends.source_address, ends.source_port).into(), (ends.destination_address, ends.destination_port).into())
}

fn ipv6(ends: v2::IPv6) -> Ends {
    ((ends.source_address, ends.source_port).into(), (ends.destination_address, ends.destination_port).into())
}

/// A header of version 2. Both addresses need the same family.
pub(crate) fn header(source: SocketAddr, destination: SocketAddr) -> io::Result<Vec<u8>> {
    let convert = |address| match address {
        SocketAddr::V4(v4) if source.is_ipv6() || destination.is_ipv6() => (v4.ip().to_ipv6_mapped(), v4.port()).into(),
        other => other,
    };
    let ends: Ends = (convert(source), convert(destination));
    v2::Builder::with_addresses(v2::Version::Two | v2::Command::Proxy, v2::Protocol::Stream, ends).build()
}
