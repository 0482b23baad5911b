//! The HTTP 503 reply for a connection above the limit.

use std::io;
use std::time::Duration;

use ring_api::FORMAT_HEADER;
use ring_api::errors::ErrorCode;
use ring_api::problem::{MEDIA_TYPE, Problem};
use ring_types::DataFormat;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// Time for `Retry-After`. Nothing predicts when a connection ends, so the value is fixed.
const RETRY_AFTER_SECONDS: u64 = 5;
/// Longest time to send the reply.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Sends the reason and closes the connection. The request is not parsed.
pub(super) async fn reject(tcp: TcpStream, why: &str) {
    // The reply is optional, so errors and the timeout are ignored.
    let _ = tokio::time::timeout(TIMEOUT, write_reply(tcp, why)).await;
}

async fn write_reply(mut tcp: TcpStream, why: &str) -> io::Result<()> {
    let problem = Problem::new(ErrorCode::ServerBusy, format!("this control node rejected the connection: {why}"));
    let body = serde_json::to_vec(&problem).unwrap_or_default();
    let head = format!(
        "HTTP/1.1 503 Service Unavailable\r\ncontent-type: {MEDIA_TYPE}\r\nretry-after: {RETRY_AFTER_SECONDS}\r\n\
         {FORMAT_HEADER}: {}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        DataFormat::CURRENT,
        body.len()
    );
    // A client that gets a reply before its request takes the connection for broken, and never sees `Retry-After`.
    let _ = tokio::time::timeout(TIMEOUT / 2, tcp.peek(&mut [0])).await;
    tcp.write_all(&[head.as_bytes(), &body].concat()).await?;
    tcp.shutdown().await?;
    // If a socket is closed with unread data, TCP resets the connection, and the client can lose the reply.
    let mut rest = [0; 4096];
    while tcp.read(&mut rest).await? > 0 {}
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn the_reply_follows_the_request() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (tcp, _) = listener.accept().await.unwrap();
        tcp.writable().await.unwrap();
        let mut reply = Box::pin(write_reply(tcp, "full"));
        assert!((&mut reply).now_or_never().is_none());
        let early = rustix::net::recv(&client, &mut [0], rustix::net::RecvFlags::DONTWAIT);
        assert_eq!(early.unwrap_err(), rustix::io::Errno::AGAIN);
        client.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        client.shutdown().await.unwrap();
        reply.await.unwrap();
        let mut text = String::new();
        client.read_to_string(&mut text).await.unwrap();
        assert!(text.starts_with("HTTP/1.1 503 ") && text.contains("retry-after: 5"), "{text}");
        assert!(text.contains(&format!("ring-format: {}\r\n", DataFormat::CURRENT)), "{text}");
    }
}
