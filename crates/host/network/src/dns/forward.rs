//! Forwards queries to the name servers of the host.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hickory_proto::op::{Header, MessageType, ResponseCode};
use hickory_proto::serialize::binary::BinDecodable;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, timeout};

use super::{Transport, frame, host, search};

/// The C library has the same limit.
const MAX_SERVERS: usize = 3;
/// After this time without a reply, the next server also receives the query.
const NEXT_SERVER: Duration = Duration::from_secs(1);
/// The resolver of Docker waits 4 seconds, and the C library 5 seconds.
const DEADLINE: Duration = Duration::from_secs(3);
/// The time for which a silent server is asked last. The order matters, because often only the first server has private names.
const PENALTY: Duration = Duration::from_secs(5);

pub(super) struct Forwarder {
    resolv_conf: PathBuf,
    port: u16,
    own: SocketAddr,
    silent: Mutex<Option<(SocketAddr, Instant)>>,
}

impl Forwarder {
    /// The servers in `resolv_conf` listen on `port`. The forwarder skips `own`, which would cause a loop.
    pub(super) fn new(resolv_conf: PathBuf, port: u16, own: SocketAddr) -> Self {
        Self { resolv_conf, port, own, silent: Mutex::new(None) }
    }

    /// The first usable reply. None if all servers fail.
    pub(super) async fn forward(&self, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
        timeout(DEADLINE, self.search_and_ask(query, transport)).await.ok().flatten()
    }

    async fn search_and_ask(&self, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
        for candidate in search::candidates(query, &host::read(&self.resolv_conf, self.port).search) {
            if let Some(reply) = self.ask_servers(&candidate.query, transport).await.and_then(|reply| candidate.answer(&reply)) {
                return Some(reply);
            }
        }
        self.ask_servers(query, transport).await
    }

    /// The file is small, so each query reads it. A change then applies at once.
    fn servers(&self) -> Vec<SocketAddr> {
        let mut servers = host::read(&self.resolv_conf, self.port).servers;
        servers.retain(|server| *server != self.own);
        servers.truncate(MAX_SERVERS);
        let silent = *ring_support::lock(&self.silent);
        if let Some((silent, _)) = silent.filter(|(_, since)| since.elapsed() < PENALTY) {
            servers.sort_by_key(|server| *server == silent);
        }
        servers
    }

    async fn ask_servers(&self, query: &[u8], transport: Transport) -> Option<Vec<u8>> {
        let mut servers = self.servers().into_iter();
        let mut attempts = FuturesUnordered::new();
        let mut silent = None;
        loop {
            let newest = servers.next();
            if let Some(server) = newest {
                attempts.push(async move { (server, exchange(server, query, transport).await) });
            }
            match timeout(NEXT_SERVER, attempts.next()).await {
                Ok(None) => return None,
                Ok(Some((server, Ok(reply)))) if is_usable(query, &reply) => {
                    if let Some(silent) = silent.filter(|silent: &SocketAddr| *silent != server) {
                        *ring_support::lock(&self.silent) = Some((silent, Instant::now()));
                    }
                    return Some(reply);
                }
                Ok(Some(_)) => {}
                Err(_) => silent = silent.or(newest),
            }
        }
    }
}

/// The result code, if `reply` belongs to `query`.
fn result_of(query: &[u8], reply: &[u8]) -> Option<ResponseCode> {
    let (query, reply) = (Header::from_bytes(query).ok()?, Header::from_bytes(reply).ok()?);
    (reply.id == query.id && reply.message_type == MessageType::Response).then_some(reply.response_code)
}

fn is_usable(query: &[u8], reply: &[u8]) -> bool {
    !matches!(result_of(query, reply), None | Some(ResponseCode::ServFail | ResponseCode::Refused))
}

/// Each query has its own connected socket, so its port is random and only the server can reply.
pub(super) async fn exchange(server: SocketAddr, query: &[u8], transport: Transport) -> io::Result<Vec<u8>> {
    if transport == Transport::Tcp {
        let mut stream = TcpStream::connect(server).await?;
        frame::write(&mut stream, query).await?;
        return frame::read(&mut stream).await;
    }
    let any = if server.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { IpAddr::V6(Ipv6Addr::UNSPECIFIED) };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).await?;
    socket.connect(server).await?;
    socket.send(query).await?;
    let mut reply = Vec::with_capacity(usize::from(u16::MAX));
    while result_of(query, &reply).is_none() {
        reply.clear();
        socket.recv_buf(&mut reply).await?;
    }
    Ok(reply)
}
