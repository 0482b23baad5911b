//! One DNS query to one server.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{Name, RecordType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(2);
const TRIES: usize = 2;
/// The largest datagram without EDNS. A larger reply needs TCP.
const MAX_DATAGRAM: usize = 512;

/// None if the server gives no reply to this query.
pub(super) async fn ask(server: SocketAddr, name: &Name, kind: RecordType, recursive: bool) -> Option<Message> {
    let mut query = Message::new(rand::random(), MessageType::Query, OpCode::Query);
    query.metadata.recursion_desired = recursive;
    query.add_query(Query::query(name.clone(), kind));
    let bytes = query.to_vec().ok()?;
    let decode = |bytes: &[u8]| {
        Message::from_vec(bytes).ok().filter(|reply| reply.metadata.id == query.metadata.id && reply.queries == query.queries)
    };
    for _ in 0..TRIES {
        let Ok(received) = timeout(TIMEOUT, over_udp(server, &bytes)).await else { continue };
        match decode(&received.ok()?) {
            Some(reply) if !reply.metadata.truncation => return Some(reply),
            _ => return decode(&timeout(2 * TIMEOUT, over_tcp(server, &bytes)).await.ok()?.ok()?),
        }
    }
    None
}

async fn over_udp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let any = if server.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { IpAddr::from(Ipv6Addr::UNSPECIFIED) };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut reply = vec![0; MAX_DATAGRAM];
    let length = socket.recv(&mut reply).await?;
    reply.truncate(length);
    Ok(reply)
}

async fn over_tcp(server: SocketAddr, query: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_all(&[&(query.len() as u16).to_be_bytes(), query].concat()).await?;
    let mut reply = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut reply).await?;
    Ok(reply)
}
