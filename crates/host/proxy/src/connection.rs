//! Serves one client connection: PROXY header, TLS, and then HTTP/1, HTTP/2 or a TCP route.

use std::io;
use std::rc::Rc;

use crate::client::Client;
use crate::exchange::Active;
use crate::forwarded::Peer;
use crate::listener::{Accepted, ListenerKind};
use crate::socket::Socket;
use crate::{http1, http2, proxy_protocol, tunnel};

pub(crate) async fn serve(client: Rc<Client>, accepted: Accepted) {
    let peer = accepted.peer;
    if let Err(error) = run(client, accepted).await {
        tracing::debug!(%peer, %error, "a client connection failed");
    }
}

async fn run(client: Rc<Client>, accepted: Accepted) -> io::Result<()> {
    let Accepted { stream, peer, kind, permit: _permit } = accepted;
    let shared = &client.worker.shared;
    let mut ends = (peer, stream.local_addr()?);
    let mut socket = Socket::new(stream, client.clone())?;
    if shared.table.load().expects_proxy_header(peer.ip()) {
        if matches!(kind, ListenerKind::Tcp(_)) || proxy_protocol::is_next(&mut socket).await? {
            ends = proxy_protocol::read(&mut socket).await?.unwrap_or(ends);
        } else {
            client.lacks_proxy_header.set(true);
        }
    }
    client.is_proxy.set(shared.table.load().trusts(ends.0.ip()));
    let peer = Rc::new(Peer::new(ends.0, ends.1, kind == ListenerKind::Https)?);
    // The boxes limit the memory of a connection to that of its own protocol.
    match kind {
        ListenerKind::Tcp(port) => Box::pin(tunnel::serve_tcp(Active::new(client, peer), socket, port)).await,
        ListenerKind::Http if socket.peek(4).await? == b"PRI " => Box::pin(http2::serve(client, peer, socket)).await,
        ListenerKind::Http => Box::pin(http1::serve(client, peer, socket)).await,
        ListenerKind::Https => {
            let acceptor = if client.is_proxy.get() { &shared.tls.for_proxies } else { &shared.tls.for_clients };
            let stream = Box::new(Box::pin(acceptor.accept(socket)).await?);
            if stream.get_ref().1.alpn_protocol() == Some(b"h2") {
                Box::pin(http2::serve(client, peer, stream)).await
            } else {
                Box::pin(http1::serve(client, peer, stream)).await
            }
        }
    }
}
