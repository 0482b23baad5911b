//! Forwards connections of a published TCP port.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf, copy_bidirectional_with_sizes};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::{MAX_CLIENTS, PortContext};

/// Longest wait until the guest accepts a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay after the agent could not accept a connection, for example because it has too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Buffer size for each direction in bytes.
const BUFFER: usize = 16 * 1024;

/// Maximum number of connections that wait to be accepted.
const BACKLOG: u32 = 1024;

const KEEPALIVE_IDLE: Duration = Duration::from_mins(1);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);
const KEEPALIVE_PROBES: u32 = 5;

pub(super) fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    // Without this option, old connections in the kernel would block the port.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

pub(super) async fn serve(listener: TcpListener, line: PortContext) {
    let permits = Arc::new(Semaphore::new(MAX_CLIENTS));
    let ended = line.ended.clone();
    ended.run_until_cancelled_owned(accept_all(listener, permits, line)).await;
}

async fn accept_all(listener: TcpListener, permits: Arc<Semaphore>, line: PortContext) {
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        match listener.accept().await {
            Ok((client, _)) => {
                let connection = proxy_connection(client, line.clone(), permit);
                line.tasks.spawn(line.ended.clone().run_until_cancelled_owned(connection));
            }
            Err(error) => {
                tracing::warn!(target = %line.target, %error, "cannot accept a connection on a published port");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

/// Copies data in both directions until both have ended. The end of one direction does not affect the other.
async fn proxy_connection(client: TcpStream, line: PortContext, _permit: OwnedSemaphorePermit) {
    let _open = line.counters.track();
    let guest = match timeout(CONNECT_TIMEOUT, TcpStream::connect(line.target)).await {
        Ok(Ok(guest)) => guest,
        refused => {
            tracing::debug!(target = %line.target, ?refused, "the guest does not accept a connection");
            line.counters.refused.fetch_add(1, Ordering::Relaxed);
            return reset(&client);
        }
    };
    for side in [&client, &guest] {
        // Keepalive detects peers that disappeared. Without it, the detection takes longer.
        let _ = enable_keepalive(side);
        let _ = side.set_nodelay(true);
    }
    let mut client = CountingStream { stream: client, written: &line.counters.sent };
    let mut guest = CountingStream { stream: guest, written: &line.counters.received };
    if copy_bidirectional_with_sizes(&mut client, &mut guest, BUFFER, BUFFER).await.is_err() {
        // After an error, both peers must get a reset and not a normal end of the data.
        reset(&client.stream);
        reset(&guest.stream);
    }
}

fn enable_keepalive(stream: &TcpStream) -> io::Result<()> {
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, KEEPALIVE_IDLE)?;
    sockopt::set_tcp_keepintvl(stream, KEEPALIVE_INTERVAL)?;
    sockopt::set_tcp_keepcnt(stream, KEEPALIVE_PROBES)?;
    Ok(())
}

/// Makes the later close send a reset.
fn reset(stream: &TcpStream) {
    let _ = sockopt::set_socket_linger(stream, Some(Duration::ZERO));
}

/// A stream that counts the written bytes.
struct CountingStream<'a> {
    stream: TcpStream,
    written: &'a AtomicU64,
}

impl AsyncRead for CountingStream<'_> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for CountingStream<'_> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
        self.written.fetch_add(written as u64, Ordering::Relaxed);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
