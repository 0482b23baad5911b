//! The name server of a node. It answers the names of the cluster network, and forwards other queries to the servers of the host.

mod answer;
mod forward;
pub(crate) mod frame;
mod given;
mod host;
mod search;
#[cfg(test)]
mod tests;
mod zone;

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_support::quota::Quota;
use ring_types::network::NetworkView;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use answer::Decision;
use forward::Forwarder;
pub(crate) use given::GivenAddresses;
pub(crate) use host::{host_resolver, upstream_servers};
use zone::Zone;

pub(crate) const PORT: u16 = 53;
pub(crate) const LISTEN_PORT: u16 = ring_runtime::ClusterAttachment::DNS_PORT;
const MAX_FORWARDS: usize = 256;
const MAX_FORWARDS_OF_CLIENT: usize = 128;
const MAX_CONNECTIONS: usize = 128;
const MAX_CONNECTIONS_OF_CLIENT: usize = 32;
const MAX_UDP_QUERY: usize = 4096;
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a socket error, such as too many open files.
const ERROR_DELAY: Duration = Duration::from_millis(50);

/// The DNS configuration of the host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostResolver {
    pub(crate) servers: Vec<SocketAddr>,
    pub(crate) search: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
}

/// A running name server. It stops when it is dropped.
pub(crate) struct DnsServer {
    zone: watch::Sender<Zone>,
    pub(crate) given: Arc<GivenAddresses>,
    _task: AbortOnDropHandle<()>,
}

impl DnsServer {
    /// Opens the port for UDP and TCP. Queries wait for the first [`Self::update`], so that a restart denies no name.
    #[allow(clippy::unused_async)] // The sockets need the runtime of the caller.
    pub(crate) async fn bind(address: Ipv4Addr) -> io::Result<Self> {
        let address = SocketAddr::from((address, LISTEN_PORT));
        Self::start(bind_udp(address)?, bind_tcp(address)?, host::path(), PORT)
    }

    fn start(udp: UdpSocket, tcp: TcpListener, resolv_conf: PathBuf, server_port: u16) -> io::Result<Self> {
        let forwarder = Forwarder::new(resolv_conf, server_port, udp.local_addr()?);
        let (sender, mut zone) = watch::channel(Zone::default());
        let task = tokio::spawn(async move {
            if zone.changed().await.is_ok() {
                let handler = Arc::new(Handler { zone, forwarder, forwards: Quota::new(MAX_FORWARDS, MAX_FORWARDS_OF_CLIENT) });
                tokio::join!(serve_udp(Arc::new(udp), &handler), serve_tcp(tcp, &handler));
            }
        });
        Ok(Self { zone: sender, given: Arc::default(), _task: AbortOnDropHandle::new(task) })
    }

    /// Replaces all names. The next answer uses the new view.
    pub(crate) fn update(&self, view: &NetworkView) {
        self.given.forget_expired(Instant::now());
        let mut zone = Zone::new(view);
        zone.given = Arc::clone(&self.given);
        self.zone.send_replace(zone);
    }
}

/// `SO_REUSEADDR` permits another UDP server on the wildcard address.
fn bind_udp(address: SocketAddr) -> io::Result<UdpSocket> {
    use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};
    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SocketFlags::CLOEXEC | SocketFlags::NONBLOCK, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    bind(&socket, &address)?;
    UdpSocket::from_std(socket.into())
}

fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(MAX_CONNECTIONS as u32)
}

struct Handler {
    zone: watch::Receiver<Zone>,
    forwarder: Forwarder,
    forwards: Quota<IpAddr>,
}

impl Handler {
    fn decide(&self, source: IpAddr, query: &[u8], transport: Transport) -> Option<Decision> {
        answer::decide(&self.zone.borrow(), source, query, transport)
    }

    fn serves(&self, source: IpAddr) -> bool {
        self.zone.borrow().client(source).is_some()
    }
}

/// Local answers need no task and no permit, so slow servers of the host do not delay them.
async fn serve_udp(socket: Arc<UdpSocket>, handler: &Arc<Handler>) {
    let mut tasks = JoinSet::new();
    let mut buffer = vec![0; MAX_UDP_QUERY];
    loop {
        let Ok((length, source)) = socket.recv_from(&mut buffer).await else {
            sleep(ERROR_DELAY).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        let reply = match handler.decide(source.ip(), &buffer[..length], Transport::Udp) {
            None => continue,
            Some(Decision::Reply(reply)) => reply,
            Some(Decision::Forward { failure }) => {
                if let Ok(permit) = handler.forwards.acquire(source.ip()) {
                    let (socket, handler, query) = (socket.clone(), handler.clone(), buffer[..length].to_vec());
                    tasks.spawn(async move {
                        let reply = handler.forwarder.forward(&query, Transport::Udp).await.unwrap_or(failure);
                        let _ = socket.send_to(&reply, source).await;
                        drop(permit);
                    });
                    continue;
                }
                failure
            }
        };
        let _ = socket.send_to(&reply, source).await;
    }
}

async fn serve_tcp(listener: TcpListener, handler: &Arc<Handler>) {
    let mut tasks = JoinSet::new();
    let connections = Quota::new(MAX_CONNECTIONS, MAX_CONNECTIONS_OF_CLIENT);
    loop {
        let Ok((stream, source)) = listener.accept().await else {
            sleep(ERROR_DELAY).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        if handler.serves(source.ip())
            && let Ok(permit) = connections.acquire(source.ip())
        {
            let handler = handler.clone();
            tasks.spawn(async move {
                let _ = serve_connection(stream, source.ip(), &handler).await;
                drop(permit);
            });
        }
    }
}

async fn serve_connection(mut stream: TcpStream, source: IpAddr, handler: &Handler) -> io::Result<()> {
    stream.set_nodelay(true)?;
    loop {
        let query = timeout(IDLE_TIMEOUT, frame::read(&mut stream)).await??;
        let reply = match handler.decide(source, &query, Transport::Tcp) {
            None => return Ok(()),
            Some(Decision::Reply(reply)) => reply,
            Some(Decision::Forward { failure }) => match handler.forwards.acquire(source) {
                Ok(_permit) => handler.forwarder.forward(&query, Transport::Tcp).await.unwrap_or(failure),
                Err(_) => failure,
            },
        };
        timeout(IDLE_TIMEOUT, frame::write(&mut stream, &reply)).await??;
    }
}
