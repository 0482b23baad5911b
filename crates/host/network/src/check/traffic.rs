//! Sends one DNS query, or opens one TCP connection, from a network namespace.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use ring_types::network::DOMAIN;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::timeout;

use super::namespace::Namespace;
use crate::dns::{PORT, Transport, frame};

/// TCP sends its first packet three times in this period. The name server gives up on the servers of the host a little earlier.
pub(super) const TIMEOUT: Duration = Duration::from_millis(3500);
const UDP_RETRY: Duration = Duration::from_secs(1);

pub(super) async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    timeout(TIMEOUT, work).await.unwrap_or_else(|_| Err(io::Error::new(io::ErrorKind::TimedOut, "no answer")))
}

pub(super) async fn connect(source: &Namespace, address: SocketAddrV4) -> io::Result<TcpStream> {
    in_time(source.open(TcpSocket::new_v4)?.connect(address.into())).await
}

/// Succeeds only with the answer of the name server of ring.
pub(super) async fn ask_cluster_name(source: &Namespace, server: Ipv4Addr, transport: Transport) -> io::Result<()> {
    let query = Query::query(Name::from_ascii(DOMAIN).map_err(io::Error::other)?, RecordType::A);
    let reply = in_time(ask(source, server, query, transport)).await?;
    if reply.response_code == ResponseCode::NoError && reply.authoritative {
        return Ok(());
    }
    Err(io::Error::other(format!("the answer is '{}'", reply.response_code)))
}

/// Whether a server of the host answers through the name server. Each resolver knows the root, so it asks no other server.
pub(super) async fn ask_root(source: &Namespace, server: Ipv4Addr) -> io::Result<bool> {
    let reply = in_time(ask(source, server, Query::query(Name::root(), RecordType::NS), Transport::Udp)).await?;
    Ok(matches!(reply.response_code, ResponseCode::NoError | ResponseCode::NXDomain))
}

async fn ask(source: &Namespace, server: Ipv4Addr, query: Query, transport: Transport) -> io::Result<Message> {
    let mut message = Message::new(rand::random(), MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = true;
    message.add_query(query);
    let (request, server) = (message.to_vec().map_err(io::Error::other)?, SocketAddrV4::new(server, PORT));
    let reply = if transport == Transport::Tcp {
        let mut stream = connect(source, server).await?;
        frame::write(&mut stream, &request).await?;
        frame::read(&mut stream).await?
    } else {
        let socket = source.open(|| std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)))?;
        socket.set_nonblocking(true)?;
        socket.connect(server)?;
        repeat_datagram(&UdpSocket::from_std(socket)?, &request).await?
    };
    Message::from_vec(&reply).map_err(io::Error::other)
}

async fn repeat_datagram(socket: &UdpSocket, request: &[u8]) -> io::Result<Vec<u8>> {
    let mut reply = Vec::with_capacity(4096);
    loop {
        socket.send(request).await?;
        if let Ok(received) = timeout(UDP_RETRY, socket.recv_buf(&mut reply)).await {
            return received.map(|_| reply);
        }
    }
}
