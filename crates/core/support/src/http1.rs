//! One HTTP/1.1 request on a connection that the caller has opened, such as the socket of an engine.

use std::error::Error;

use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::handshake;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

/// The connection closes when the response or this future is dropped, so the server can cancel its work.
pub async fn send<B>(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    request: Request<B>,
) -> hyper::Result<Response<Incoming>>
where
    B: Body<Data: Send, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await?;
    // A request that waits before the connection runs cannot lose the race against an early answer.
    let response = sender.send_request(request);
    tokio::spawn(connection.with_upgrades());
    response.await
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    #[tokio::test]
    async fn a_dropped_request_or_response_closes_its_connection() {
        for answer in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf"] {
            let (client, mut server) = duplex(1024);
            let request = tokio::spawn(send(client, Request::new(String::new())));
            assert!(server.read(&mut [0; 1024]).await.unwrap() > 0);
            server.write_all(answer.as_bytes()).await.unwrap();
            if answer.is_empty() {
                request.abort();
            } else {
                assert_eq!(request.await.unwrap().unwrap().status(), 200);
            }
            assert_eq!(server.read(&mut [0]).await.unwrap(), 0);
        }
    }
}
