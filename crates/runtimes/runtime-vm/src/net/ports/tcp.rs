//! Forwards connections of a published TCP port.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::io::copy_bidirectional_with_sizes;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};

use super::MAX_CLIENTS;

/// Longest wait until the guest accepts a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Delay after the process could not accept a connection, for example because it has too many open files.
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

pub(super) async fn serve(listener: TcpListener, target: SocketAddr) {
    let permits = Arc::new(Semaphore::new(MAX_CLIENTS));
    while let Ok(permit) = Arc::clone(&permits).acquire_owned().await {
        match listener.accept().await {
            Ok((client, _)) => drop(tokio::spawn(proxy_connection(client, target, permit))),
            Err(_) => sleep(ACCEPT_RETRY_DELAY).await,
        }
    }
}

/// Copies data in both directions until both have ended. The end of one direction does not affect the other.
async fn proxy_connection(mut client: TcpStream, target: SocketAddr, _permit: OwnedSemaphorePermit) {
    let Ok(Ok(mut guest)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(target)).await else { return reset(&client) };
    for side in [&client, &guest] {
        // Keepalive detects peers that disappeared. Without it, the detection takes longer.
        let _ = enable_keepalive(side);
        let _ = side.set_nodelay(true);
    }
    if copy_bidirectional_with_sizes(&mut client, &mut guest, BUFFER, BUFFER).await.is_err() {
        // After an error, both peers must get a reset and not a normal end of the data.
        reset(&client);
        reset(&guest);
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
