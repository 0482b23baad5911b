//! Copies the bytes of WebSockets and TCP routes.

use std::cell::Cell;
use std::io;

use bytes::Bytes;
use ring_types::ingress::RouteKey;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_util::io::InspectReader;

use crate::answer::Failure;
use crate::balance::Search;
use crate::canary::Outcome;
use crate::client::{Client, Phase};
use crate::exchange::Active;
use crate::proxy_protocol;
use crate::socket::Socket;
use crate::transport::Transport;

/// The connection to an instance, after all HTTP.
pub(crate) struct Tunnel {
    pub(crate) exchange: Active,
    pub(crate) stream: Transport,
    /// Bytes of the instance that arrived together with its response header.
    pub(crate) early: Bytes,
}

impl Tunnel {
    /// Runs until both directions have ended, or one fails.
    pub(crate) async fn run(self, stream: impl AsyncRead + AsyncWrite, early: Bytes) -> io::Result<()> {
        let client = &self.exchange.client;
        client.phase.set(Phase::Tunnel);
        let (from_client, to_client) = tokio::io::split(stream);
        let (from_instance, to_instance) = tokio::io::split(self.stream);
        let upload = copy(client, early.chain(from_client), to_instance, &self.exchange.upload.bytes);
        let download = copy(client, self.early.chain(from_instance), to_client, &self.exchange.download.bytes);
        tokio::try_join!(upload, download).map(drop)
    }
}

async fn copy(
    client: &Client,
    from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    count: &Cell<u64>,
) -> io::Result<()> {
    let mut from = InspectReader::new(from, |data| count.set(count.get() + data.len() as u64));
    tokio::io::copy(&mut from, &mut to).await?;
    client.enter(Phase::HalfClosed);
    // The other direction can still have data if this peer is gone.
    let _ = to.shutdown().await;
    Ok(())
}

pub(crate) async fn serve_tcp(exchange: Active, socket: Socket, port: u16) -> io::Result<()> {
    let connected = connect(&exchange, port).await.inspect_err(|failure| exchange.fail(*failure));
    let (mut stream, announce) = connected.map_err(io::Error::other)?;
    if announce {
        stream.write_all(&proxy_protocol::header(exchange.peer.source, exchange.peer.destination)?).await?;
    }
    Tunnel { exchange, stream: Transport::Plain(stream), early: Bytes::new() }.run(socket, Bytes::new()).await
}

/// Also returns whether the instance expects a PROXY header.
async fn connect(exchange: &Active, port: u16) -> Result<(TcpStream, bool), Failure> {
    let target = exchange.shared().table.load().get(&RouteKey::Tcp(port)).cloned().ok_or(Failure::NoRoute)?;
    exchange.set_target(target.clone());
    if let Some(rules) = &target.rules {
        rules.check_address(exchange.peer.source.ip())?;
    }
    if let Some(canary) = &target.canary {
        exchange.choice.set(canary.choose(exchange.peer.source.ip()));
    }
    let mut search = Search::new(exchange, target);
    loop {
        let upstream = search.next().await?;
        if let Some(stream) = search.connect(&upstream).await {
            exchange.count(Outcome::Answered);
            return Ok((stream, upstream.backend.proxy_protocol));
        }
    }
}
