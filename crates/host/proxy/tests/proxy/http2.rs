//! HTTP/2 from clients and to instances.

use bytes::Bytes;
use h2::client::SendRequest;
use http::{HeaderMap, Request, Response};
use ring_proxy::Limits;
use ring_types::ingress::{Route, RouteProtocol};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

use crate::support::{GET, Instance, Lab, OK, POST, SHORT, root, soon, until};

pub(crate) async fn handshake(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static) -> SendRequest<Bytes> {
    let builder = h2::client::Builder::new().initial_connection_window_size(1 << 24).clone();
    let (sender, connection) = soon(builder.handshake(stream)).await.unwrap();
    tokio::spawn(connection);
    sender
}

pub(crate) fn request(method: &str, fields: &[(&str, &str)]) -> Request<()> {
    let start = Request::builder().method(method).uri("http://a.test/x");
    fields.iter().fold(start, |request, (name, value)| request.header(*name, *value)).body(()).unwrap()
}

#[tokio::test]
async fn a_request_becomes_http1_and_survives_a_drain() {
    let (lab, instance) = Lab::simple();
    let mut client = handshake(lab.send("").await.0).await;
    let (response, _) = client.send_request(request("GET", &[("host", "b.test")]), true).unwrap();
    assert_eq!(soon(response).await.unwrap().status(), 400);
    let (response, _) = client.send_request(request("GET", &[("cookie", "a=1"), ("cookie", "b=2")]), true).unwrap();
    let (mut wire, seen) = instance.answer("").await;
    assert_eq!([seen.word(), &seen.field("host"), &seen.field("cookie")], ["/x", "a.test", "a=1; b=2"]);
    lab.proxy.drain();
    until(|| {
        client.clone().poll_ready(&mut std::task::Context::from_waker(std::task::Waker::noop())).map(|ready| ready.is_err())
            == true.into()
    })
    .await;
    wire.send(OK).await;
    assert_eq!(soon(soon(response).await.unwrap().body_mut().data()).await.unwrap().unwrap(), "ok");
    until(|| lab.proxy.status().connections == 0).await;
}

/// Serves one connection. Each response repeats the request body, and ends with a trailer.
pub(crate) async fn echo(instance: Instance) {
    let mut connection = h2::server::handshake(instance.accept().await.0).await.unwrap();
    while let Some(Ok((mut request, mut respond))) = connection.accept().await {
        tokio::spawn(async move {
            let mut response = Response::builder().header("target", request.uri().to_string()).body(()).unwrap();
            response.headers_mut().insert("has-te", u16::from(request.headers().contains_key("te")).into());
            let mut body = respond.send_response(response, false).unwrap();
            while let Some(Ok(data)) = request.body_mut().data().await {
                body.send_data(data, false).unwrap();
            }
            body.send_trailers(HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())])).unwrap();
        });
    }
}

#[tokio::test]
async fn a_quiet_grpc_stream_outlives_timeouts_and_the_removal_of_its_instance() {
    let (lab, instance) =
        Lab::with(Limits { header_timeout: SHORT * 2, idle_timeout: SHORT, body_timeout: SHORT, ..Limits::default() });
    lab.serve(Route { protocol: RouteProtocol::H2c, ..root() }, &[instance.address]);
    let server = tokio::spawn(echo(instance));
    let mut client = handshake(lab.send("").await.0).await;
    let (response, mut upload) = client.send_request(request("POST", &[("te", "trailers")]), false).unwrap();
    let (head, mut body) = soon(response).await.unwrap().into_parts();
    assert_eq!([&head.headers["target"], &head.headers["has-te"]], ["http://a.test/x", "1"]);
    lab.send(GET).await.through("\r\n\r\n0\r\n\r\n").await;
    lab.serve(root(), &[]);
    lab.send("").await.rest().await;
    for (message, last) in [("one", false), ("two", true)] {
        upload.send_data(message.into(), last).unwrap();
        assert_eq!(soon(body.data()).await.unwrap().unwrap(), message);
    }
    while let Some(data) = soon(body.data()).await {
        assert_eq!(data.unwrap(), "");
    }
    assert_eq!(soon(body.trailers()).await.unwrap().unwrap()["grpc-status"], "0");
    soon(server).await.unwrap();
    until(|| lab.proxy.status().connections == 0).await;
}

#[tokio::test]
async fn a_wrong_length_or_a_reset_never_completes_the_request() {
    let (lab, instance) = Lab::simple();
    let mut client = handshake(lab.send("").await.0).await;
    for length in ["1", "999"] {
        let (response, mut upload) = client.send_request(request("POST", &[("content-length", length)]), false).unwrap();
        let (mut wire, _) = instance.answer("").await;
        upload.send_data(GET.into(), true).unwrap();
        assert!(soon(response).await.is_err());
        assert_eq!(wire.rest().await, "");
    }
    let (_response, mut upload) = client.send_request(request("POST", &[]), false).unwrap();
    let (mut wire, _) = instance.answer("").await;
    upload.send_reset(h2::Reason::NO_ERROR);
    assert_eq!(wire.rest().await, "");

    let (_response, mut upload) = client.send_request(request("POST", &[]), false).unwrap();
    upload.send_data("hi".into(), true).unwrap();
    instance.accept().await.through("2\r\nhi\r\n0\r\n\r\n").await;
}

#[tokio::test]
async fn an_unread_response_ends_only_its_own_stream() {
    let (lab, instance) = Lab::with(Limits { body_timeout: SHORT, ..Limits::default() });
    let mut client = handshake(lab.send("").await.0).await;
    let _unread = client.send_request(request("GET", &[]), true).unwrap();
    let (mut server, _) = instance.answer("HTTP/1.1 200 OK\r\n\r\n").await;
    let (response, _) = client.send_request(request("GET", &[]), true).unwrap();
    server.fill().await;
    let _wire = instance.answer(OK).await;
    assert_eq!(soon(response).await.unwrap().status(), 200);
}

pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&[0, 0, payload.len() as u8, kind, flags][..], &stream.to_be_bytes(), payload].concat()
}

/// The client resets each stream (rapid reset), or overflows its window so that the proxy resets it (MadeYouReset).
#[tokio::test]
async fn many_resets_end_the_connection() {
    for (kind, value, most) in [(3, 8, 550), (8, i32::MAX, 150)] {
        let (lab, _instance) = Lab::simple();
        lab.serve(root(), &[]);
        let mut client = lab.send([b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(4, 0, 0, &[])].concat()).await;
        until(|| lab.proxy.status().connections == 1).await;
        let closed = || lab.proxy.status().connections == 0;
        let requests = || lab.proxy.status().routes.iter().map(|route| route.requests).sum::<u64>();
        for round in 0..12 {
            let streams = (0..50).map(|index| (round * 50 + index) * 2 + 1);
            let opens: Vec<_> = streams.clone().flat_map(|id| frame(1, 5, id, b"\x82\x86\x84\x01\x06a.test")).collect();
            let _ = client.0.write_all(&opens).await;
            until(|| closed() || requests() == u64::from(round + 1) * 50).await;
            let resets: Vec<_> = streams.flat_map(|id| frame(kind, 0, id, &value.to_be_bytes())).collect();
            let _ = client.0.write_all(&resets).await;
            lab.active(0).await;
        }
        assert!(closed() && (50..=most).contains(&requests()), "{}", requests());
    }
}

#[tokio::test]
async fn a_request_after_the_goaway_of_an_instance_gets_a_new_connection() {
    let (lab, instance) = Lab::simple();
    lab.serve(Route { protocol: RouteProtocol::H2c, ..root() }, &[instance.address]);
    let (_open, (mut old, _)) = (lab.send(GET).await, instance.answer("").await);
    old.send([frame(4, 0, 0, &[]), frame(7, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 0]), frame(6, 0, 0, b"received")].concat()).await;
    old.through("received").await;
    tokio::spawn(echo(instance));
    assert!(lab.send(POST).await.through("\r\nhi\r\n").await.starts_with("HTTP/1.1 200"));
}
