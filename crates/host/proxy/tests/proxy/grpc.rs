//! Calls between a tonic client and a tonic server.

use std::convert::Infallible;

use http::uri::PathAndQuery;
use ring_proxy::Limits;
use ring_types::ingress::{Route, RouteProtocol};
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Code, Request, Response, Status, Streaming};
use tower::service_fn;

use crate::support::{Instance, Lab, reserve, root, soon};

type TextCodec = tonic_prost::ProstCodec<String, String>;

const UNARY: &str = "/test.Echo/Unary";
const STREAM: &str = "/test.Echo/Stream";

/// Repeats each message. An empty unary message is an error.
async fn echo(request: http::Request<Body>) -> Result<http::Response<Body>, Infallible> {
    let mut server = tonic::server::Grpc::new(TextCodec::new());
    if request.uri().path() == STREAM {
        let stream = |call: Request<Streaming<String>>| async move { Ok::<_, Status>(Response::new(call.into_inner())) };
        return Ok(server.streaming(service_fn(stream), request).await);
    }
    let unary = |call: Request<String>| async move {
        let text = call.into_inner();
        if text.is_empty() { Err(Status::invalid_argument("no text")) } else { Ok(Response::new(text)) }
    };
    Ok(server.unary(service_fn(unary), request).await)
}

fn start() -> (Lab, Grpc<Channel>) {
    let (lab, listener) = (Lab::start(Limits::default(), 1, None), reserve([127, 0, 0, 1]).listen(16).unwrap());
    lab.serve(Route { protocol: RouteProtocol::H2c, ..root() }, &[listener.local_addr().unwrap()]);
    tokio::spawn(Server::builder().serve_with_incoming(service_fn(echo), TcpListenerStream::new(listener)));
    let endpoint = Endpoint::from_shared(format!("http://{}", lab.http)).unwrap().origin("http://a.test".parse().unwrap());
    (lab, Grpc::new(endpoint.connect_lazy()))
}

async fn unary(client: &mut Grpc<Channel>, text: &str) -> Result<String, Status> {
    soon(client.ready()).await.unwrap();
    let call = client.unary(Request::new(text.to_owned()), PathAndQuery::from_static(UNARY), TextCodec::new());
    soon(call).await.map(Response::into_inner)
}

#[tokio::test]
async fn a_unary_call_returns_its_message_or_its_status() {
    let (lab, mut client) = start();
    assert_eq!(unary(&mut client, "hello").await.unwrap(), "hello");
    let status = unary(&mut client, "").await.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::InvalidArgument, "no text"));
    // This message exceeds the window of a stream.
    assert_eq!(unary(&mut client, &"x".repeat(1 << 20)).await.unwrap().len(), 1 << 20);
    lab.active(0).await;
}

#[tokio::test]
async fn a_streaming_call_passes_each_message_at_once() {
    let (lab, mut client) = start();
    let (sender, messages) = tokio::sync::mpsc::channel::<String>(1);
    soon(client.ready()).await.unwrap();
    let call = client.streaming(Request::new(ReceiverStream::new(messages)), PathAndQuery::from_static(STREAM), TextCodec::new());
    let mut replies = soon(call).await.unwrap().into_inner();
    for text in ["one", "two"] {
        soon(sender.send(text.to_owned())).await.unwrap();
        assert_eq!(soon(replies.message()).await.unwrap().as_deref(), Some(text));
    }
    drop(sender);
    assert_eq!(soon(replies.message()).await.unwrap(), None);
    assert!(soon(replies.trailers()).await.unwrap().is_some());
    lab.active(0).await;
}

#[tokio::test]
async fn a_crash_before_or_during_a_response_is_unavailable() {
    let ((lab, mut client), instance) = (start(), Instance::new());
    lab.serve(Route { protocol: RouteProtocol::H2c, ..root() }, &[instance.address]);
    let crash = async { h2::server::handshake(instance.accept().await.0).await.unwrap().accept().await.is_some() };
    let status = tokio::join!(unary(&mut client, "hello"), crash).0.unwrap_err();
    assert_eq!((status.code(), status.message()), (Code::Unavailable, "the instance sent no valid response"));
    assert_eq!(lab.proxy.status().routes[0].responses, [0, 0, 0, 0, 1]);

    let server = tokio::spawn(async move {
        let mut connection = h2::server::handshake(instance.accept().await.0).await.unwrap();
        let (_request, mut respond) = connection.accept().await.unwrap().unwrap();
        let head = http::Response::builder().header("content-type", "application/grpc").body(()).unwrap();
        let mut body = respond.send_response(head, false).unwrap();
        body.send_data(b"\0\0\0\0\x03\x0a\x01a"[..].into(), false).unwrap();
        connection.accept().await;
    });
    soon(client.ready()).await.unwrap();
    let call = client.server_streaming(Request::new(String::new()), PathAndQuery::from_static(STREAM), TextCodec::new());
    let mut replies = soon(call).await.unwrap().into_inner();
    assert_eq!(soon(replies.message()).await.unwrap().as_deref(), Some("a"));
    server.abort();
    assert_eq!(soon(replies.message()).await.unwrap_err().code(), Code::Unavailable);
}
