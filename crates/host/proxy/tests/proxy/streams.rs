//! Long bodies, tunnels and timeouts.

use ring_proxy::{Limits, ListenerKind};
use ring_types::Span;
use ring_types::ingress::{Route, RouteProtocol};
use tokio::io::AsyncWriteExt;

use crate::support::{GET, Lab, POST, SHORT, Wire, listen, root, soon};

#[tokio::test]
async fn large_bodies_pass_after_continue() {
    let (lab, instance) = Lab::simple();
    let data = b"0123456789abcdefg".repeat(1 << 20);
    let length = format!("content-length: {}\r\n\r\n", data.len());
    let mut client = lab.send(format!("PUT / HTTP/1.1\r\nhost: a.test\r\nexpect: 100-continue\r\n{length}")).await;
    assert_eq!(client.head().await.word(), "100");
    let (mut wire, _) = instance.answer("").await;
    assert!(tokio::join!(client.send(&data), wire.bytes(data.len())).1.eq(&data));
    wire.send(format!("HTTP/1.1 200 OK\r\n{length}")).await;
    assert_eq!(client.head().await.field("connection"), "");
    assert!(tokio::join!(wire.send(&data), client.bytes(data.len())).1.eq(&data));
}

#[tokio::test]
async fn trailers_pass_in_both_directions() {
    let (lab, instance) = Lab::simple();
    let tail = "transfer-encoding: chunked\r\ntrailer: sum, x-real-ip\r\n\r\n1\r\na\r\n0\r\nsum: 1\r\n";
    let mut client = lab.send(format!("POST / HTTP/1.1\r\nhost: a.test\r\nte: trailers\r\n{tail}x-real-ip: x\r\n\r\n")).await;
    let (mut wire, _) = instance.answer("").await;
    assert_eq!(wire.through("\r\n\r\n").await, "1\r\na\r\n0\r\nsum: 1\r\n\r\n");
    wire.send(format!("HTTP/1.1 200 OK\r\n{tail}\r\n")).await;
    client.through("0\r\nsum: 1\r\n\r\n").await;
    // A client without `TE` gets the end of the body without trailers.
    client.send(GET).await;
    wire.head().await;
    wire.send(format!("HTTP/1.1 200 OK\r\n{tail}\r\n")).await;
    client.through("a\r\n0\r\n\r\n").await;
}

#[tokio::test]
async fn quiet_streams_outlive_all_timeouts() {
    let (lab, instance) =
        Lab::with(Limits { header_timeout: SHORT * 2, idle_timeout: SHORT, body_timeout: SHORT, ..Limits::default() });
    let mut events = lab.send(GET).await;
    let (mut source, _) = instance.answer("HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\n\r\none").await;
    events.through("one").await;
    let upgrade = "connection: upgrade\r\nupgrade: websocket\r\n\r\n";
    let mut client = lab.send(format!("GET / HTTP/1.1\r\nhost: a.test\r\n{upgrade}early")).await;
    let (mut server, seen) = instance.answer(&format!("HTTP/1.1 101 OK\r\n{upgrade}hello")).await;
    assert_eq!([seen.field("upgrade"), client.head().await.field("upgrade")], ["websocket"; 2]);

    let (mut idle, mut silent) =
        (lab.send(GET.replace("a.test", "b.test")).await, Wire::connect(listen(&lab.proxy, ListenerKind::Https)).await);
    assert!(idle.rest().await.contains("404"));
    assert_eq!(silent.rest().await, "");

    source.send("two").await;
    events.through("two").await;
    client.send("!").await;
    server.send("!").await;
    assert_eq!([client.through("!").await, server.through("!").await], ["hello!", "early!"]);
    drop((events, client));
    assert_eq!([source.rest().await, server.rest().await], ["", ""]);
}

#[tokio::test]
async fn single_bytes_do_not_extend_the_time_for_a_header() {
    let (lab, _instance) = Lab::with(Limits { header_timeout: SHORT, ..Limits::default() });
    let mut client = lab.send(GET.replace("a.test", "b.test")).await;
    client.read().await;
    client.send("GET /").await;
    let mut pace = tokio::time::interval(SHORT / 20);
    soon(async {
        while client.0.write_all(b"a").await.is_ok() {
            pace.tick().await;
        }
    })
    .await;
}

#[tokio::test]
async fn stalled_peers_lose_their_requests() {
    let (lab, instance) = Lab::with(Limits { body_timeout: SHORT, ..Limits::default() });
    lab.serve(Route { timeout: Span(2000), ..root() }, &[instance.address]);
    let mut no_upload = (lab.send(POST.trim_end_matches('i')).await, instance.answer("").await);
    let mut no_header = (lab.send(GET).await, instance.answer("").await);
    let mut no_download = (lab.send(GET).await, instance.answer(OK_START).await);
    let (_deaf_client, (mut server, _)) = (lab.send(GET).await, instance.answer("HTTP/1.1 200 OK\r\n\r\n").await);
    let (mut client, _deaf_server) = (lab.send(POST.replace(": 2", ": 99999999999")).await, instance.answer("").await);
    tokio::join!(server.fill(), client.fill());
    assert_eq!([no_upload.0.read().await.word(), no_header.0.read().await.word()], ["408", "504"]);
    assert!(no_download.0.rest().await.ends_with("\r\no"));
    lab.active(0).await;
}

const OK_START: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\no";

#[tokio::test]
async fn a_tcp_route_announces_the_client_and_closes_each_half() {
    let (lab, instance) = Lab::simple();
    lab.serve(Route { listen: Some(5), protocol: RouteProtocol::Tcp, proxy_protocol: true, ..root() }, &[instance.address]);
    let address = listen(&lab.proxy, ListenerKind::Tcp(5));
    let (mut client, mut server) = (Wire::connect(address).await, instance.accept().await);
    let ends = (client.0.get_ref().local_addr().unwrap(), address);
    assert_eq!(ppp::v2::Header::try_from(&server.bytes(28).await[..]).unwrap().addresses, ends.into());
    client.send("question").await;
    client.0.shutdown().await.unwrap();
    assert_eq!(server.rest().await, "question");
    server.send("answer").await;
    drop(server);
    assert_eq!(client.rest().await, "answer");
    lab.active(0).await;
}

#[tokio::test]
async fn many_small_chunks_lose_no_wake_up() {
    let (lab, instance) = Lab::simple();
    let body = "1\r\nx\r\n".repeat(5000) + "0\r\n\r\n";
    let mut client = lab.send(format!("POST / HTTP/1.1\r\nhost: a.test\r\ntransfer-encoding: chunked\r\n\r\n{body}")).await;
    let (mut wire, _) = instance.answer("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await;
    assert_eq!(wire.through("\r\n\r\n").await, body);
    wire.send(&body).await;
    assert_eq!(client.head().await.word(), "200");
    assert_eq!(client.through("\r\n\r\n").await, body);
}
