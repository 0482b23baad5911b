//! The proxy and its peers must agree on the end of each HTTP/1 message.

use crate::support::{GET, Lab, OK};

const CHUNKED: &str = "POST / HTTP/1.1\r\nhost: a.test\r\ntransfer-encoding: chunked\r\n";

#[tokio::test]
async fn an_invalid_header_ends_the_connection() {
    let (lab, _instance) = Lab::simple();
    for (status, request) in [
        ("400", "POST / HTTP/1.1\r\nhost: a.test\r\ncontent-length: 1\r\ncontent-length: 2"),
        ("400", "POST / HTTP/1.1\r\nhost: a.test\r\ncontent-length: +1"),
        ("400", "POST / HTTP/1.0\r\nhost: a.test\r\ntransfer-encoding: chunked"),
        ("400", "POST / HTTP/1.1\r\nhost: a.test\r\ntransfer-encoding : chunked"),
        ("400", &format!("{CHUNKED}transfer-encoding: chunked")),
        ("400", "GET / HTTP/1.1\r\nhost: a.test\r\nhost: b.test"),
        ("400", "GET / HTTP/1.1\r\nhost: a.test:x@b.test"),
        ("400", "GET / HTTP/1.1"),
        ("400", "CONNECT a.test:80 HTTP/1.1\r\nhost: a.test"),
        ("431", &format!("GET / HTTP/1.1{}", "\r\na: b".repeat(101))),
        ("431", &format!("GET / HTTP/1.1\r\na: {}", "b".repeat(70_000))),
    ] {
        let mut client = lab.send(format!("{request}\r\n\r\n{GET}")).await;
        assert_eq!(client.read().await.word(), status, "{request}");
        assert_eq!(client.rest().await, "");
    }
}

#[tokio::test]
async fn chunks_override_a_length_in_both_directions() {
    let (lab, instance) = Lab::simple();
    let mut client = lab.send(format!("{CHUNKED}content-length: 3\r\n\r\n2;x=y\r\nhi\r\n0\r\n\r\n{GET}")).await;
    let (mut wire, seen) = instance.answer("").await;
    assert_eq!(seen.field("content-length"), "");
    assert_eq!(wire.through("\r\n\r\n").await, "2\r\nhi\r\n0\r\n\r\n");
    wire.send("HTTP/1.1 200 OK\r\ncontent-length: 1\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n").await;
    assert_eq!(client.head().await.field("content-length"), "");
    assert_eq!(client.rest().await, "2\r\nok\r\n0\r\n\r\n");
}

#[tokio::test]
async fn a_bad_chunk_never_completes_the_request() {
    let (lab, instance) = Lab::simple();
    for chunk in ["x\r\n", "2\nhi\r\n", "2;a\nhi\r\n", "1\r\nhi\r\n", "10000000000000002\r\nhi\r\n"] {
        let mut client = lab.send(format!("{CHUNKED}\r\n")).await;
        let (mut wire, _) = instance.answer("").await;
        client.send(format!("{chunk}0\r\n\r\n{GET}")).await;
        assert!(!wire.rest().await.contains("0\r\n"));
        assert_eq!(client.read().await.word(), "400");
        assert_eq!(client.rest().await, "");
    }
}

#[tokio::test]
async fn a_body_on_get_keeps_its_framing_and_gets_its_own_connection() {
    let (lab, instance) = Lab::simple();
    for (field, body) in [("content-length: 2", "hi"), ("transfer-encoding: chunked", "2\r\nhi\r\n0\r\n\r\n")] {
        let mut client =
            lab.send(format!("GET / HTTP/1.1\r\nhost: a.test\r\nconnection: content-length\r\n{field}\r\n\r\n{body}")).await;
        let (mut wire, seen) = instance.answer("").await;
        assert!(seen.head.contains(field));
        assert_eq!(wire.through(body).await, body);
        wire.send(OK).await;
        assert_eq!([client.read().await.body, wire.rest().await], ["ok", ""]);
    }
}

#[tokio::test]
async fn an_unread_body_never_becomes_a_request() {
    let (lab, instance) = Lab::simple();
    let head = |host| format!("POST / HTTP/1.1\r\nhost: {host}\r\ncontent-length: {}\r\n\r\n", GET.len());
    let clients = [lab.send(head("b.test")).await, lab.send(head("a.test")).await];
    let (mut wire, _) = instance.answer(OK).await;
    for mut client in clients {
        assert_eq!(client.read().await.field("connection"), "close");
        client.send(GET).await;
        assert_eq!(client.rest().await, "");
    }
    assert_eq!(wire.rest().await, "");
}

#[tokio::test]
async fn surplus_response_bytes_reach_no_client() {
    let (lab, instance) = Lab::simple();
    let mut client = lab.send([GET, GET].concat()).await;
    let _first = instance.answer(&format!("{OK}HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\nbad")).await;
    let _second = instance.answer(OK).await;
    assert_eq!([client.read().await.body, client.read().await.body], ["ok", "ok"]);
}

#[tokio::test]
async fn an_incomplete_response_stays_incomplete() {
    let (lab, instance) = Lab::simple();
    let mut client = lab.send(GET).await;
    let wire = instance.answer("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n").await;
    client.through("ok\r\n").await;
    drop(wire);
    assert_eq!(client.rest().await, "");
}

#[tokio::test]
async fn a_refused_upgrade_opens_no_tunnel() {
    let (lab, instance) = Lab::simple();
    let upgrade = |to| format!("GET / HTTP/1.1\r\nhost: a.test\r\nconnection: upgrade\r\nupgrade: {to}\r\n\r\n");
    let mut client = lab.send(upgrade("websocket") + "GET / HTTP/1.1\r\nhost: internal\r\n\r\n").await;
    assert_eq!(instance.answer(OK).await.0.rest().await, "");
    assert_eq!([client.read().await.word(), client.read().await.word()], ["200", "404"]);
    let mut client = lab.send(upgrade("h2c")).await;
    let (_wire, seen) = instance.answer("HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: h2c\r\n\r\n").await;
    assert!(!seen.head.contains("upgrade"));
    assert_eq!(client.read().await.word(), "502");
}

#[tokio::test]
async fn head_and_old_clients_share_one_connection_to_the_instance() {
    let (lab, instance) = Lab::simple();
    let mut client = lab.send(GET.replace("GET", "HEAD")).await;
    let (mut wire, _) = instance.answer(OK.trim_end_matches("ok")).await;
    assert_eq!(client.head().await.field("content-length"), "2");
    for response in ["HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n", OK, OK] {
        let mut client = lab.send(GET.replace("1.1", "1.0")).await;
        assert!(wire.head().await.head.starts_with("GET / HTTP/1.1"));
        wire.send(response).await;
        assert!(client.rest().await.ends_with("\r\n\r\nok"));
    }
}
