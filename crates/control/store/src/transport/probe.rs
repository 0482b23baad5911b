//! Checks of another host with TCP handshakes. Its kernel answers them even if the process is busy, paused or waits for its disk.

use std::io::ErrorKind;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

/// The kernel repeats a lost handshake only after a second. So a probe spreads this many over its time.
const HANDSHAKES: u32 = 8;
const MAX_ROUND_TRIP: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Open,
    /// The host refuses connections, because no process listens.
    Closed,
    NoAnswer,
}

/// The duration of a handshake, or None if it fails.
pub(crate) async fn round_trip(address: &str) -> Option<Duration> {
    let begin = Instant::now();
    timeout(MAX_ROUND_TRIP, TcpStream::connect(address)).await.ok()?.ok().map(|_| begin.elapsed())
}

/// Returns the first answer within `time`. Each handshake has its own timer, so a pause of this process cannot use up the time.
pub(crate) async fn probe(address: &str, time: Duration) -> Port {
    let mut open = FuturesUnordered::new();
    for _ in 0..HANDSHAKES {
        open.push(handshake(address));
        tokio::select! {
            biased;
            Some(answer) = open.next() => return answer,
            () = sleep(time / HANDSHAKES) => {}
        }
    }
    Port::NoAnswer
}

async fn handshake(address: &str) -> Port {
    match TcpStream::connect(address).await {
        Ok(_) => Port::Open,
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Port::Closed,
        // Other errors come from this host or from a router.
        Err(_) => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test]
    async fn a_port_is_open_even_if_its_process_accepts_nothing() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (address, time) = (socket.local_addr().unwrap().to_string(), Duration::from_mins(1));
        assert_eq!(probe(&address, time).await, Port::Closed);
        let _listener = socket.listen(8).unwrap();
        assert_eq!(probe(&address, time).await, Port::Open);
    }
}
