//! The rule `compress`.

use std::io::Write as _;

use flate2::write::GzDecoder;
use ring_types::ingress::ServedRules;

use crate::rules::protect;
use crate::support::{Instance, Lab, Wire, root};

const ASK: &str = "GET / HTTP/1.1\r\nhost: a.test\r\naccept-encoding: br, gzip\r\n\r\n";

fn lab() -> (Lab, Instance) {
    let (lab, instance) = Lab::simple();
    protect(&lab, root(), instance.address, ServedRules { compress: true, ..ServedRules::default() });
    (lab, instance)
}

async fn chunk(wire: &mut Wire) -> Vec<u8> {
    let length = usize::from_str_radix(wire.through("\r\n").await.trim(), 16).unwrap();
    let data = wire.bytes(length).await;
    wire.through("\r\n").await;
    data
}

/// The decoder also checks the checksum and the length.
async fn decoded(wire: &mut Wire, mut decoder: GzDecoder<Vec<u8>>) -> Vec<u8> {
    loop {
        let data = chunk(wire).await;
        if data.is_empty() {
            return decoder.finish().unwrap();
        }
        decoder.write_all(&data).unwrap();
    }
}

#[tokio::test]
async fn bodies_of_all_sizes_arrive_complete_on_one_pair_of_connections() {
    let (lab, instance) = lab();
    let mut client = lab.send(ASK).await;
    let mut server = instance.accept().await;
    let noise = |length: usize| (0..length).map(|_| rand::random::<u8>()).collect::<Vec<_>>();
    for (round, body) in [b"<p>ring</p>".repeat(100), noise(4096), vec![b' '; 3 << 20], noise(1 << 20)].iter().enumerate() {
        server.head().await;
        let fields = "HTTP/1.1 200 OK\r\ncontent-type: text/html; charset=utf-8\r\netag: \"1\"\r\naccept-ranges: bytes\r\nvary: cookie\r\n";
        let message = match round % 2 {
            0 => [format!("{fields}content-length: {}\r\n\r\n", body.len()).as_bytes(), body].concat(),
            _ => [format!("{fields}transfer-encoding: chunked\r\n\r\n{:x}\r\n", body.len()).as_bytes(), body, b"\r\n0\r\n\r\n"]
                .concat(),
        };
        let receive = async { (client.head().await, decoded(&mut client, GzDecoder::new(Vec::new())).await) };
        let ((head, received), ()) = tokio::join!(receive, server.send(message));
        assert!(received == *body, "round {round}");
        let shown = ["content-encoding", "etag", "vary", "content-length", "accept-ranges"].map(|name| head.field(name));
        assert_eq!(shown, ["gzip", "W/\"1\"", "cookie|Accept-Encoding", "", ""]);
        client.send(ASK).await;
    }
}

#[tokio::test]
async fn only_text_for_a_client_that_accepts_gzip_is_compressed() {
    let (lab, instance) = lab();
    let html = "200 OK\r\ncontent-type: text/html";
    for (accepted, answer, length, expected) in [
        ("GZIP;q=0.5", html, 1025, "gzip"),
        ("*", "404 No\r\ncontent-type: application/problem+json", 2000, "gzip"),
        ("gzip", "200 OK\r\ncontent-type: image/svg+xml", 2000, "gzip"),
        ("gzip", html, 1024, ""),
        ("br", html, 2000, ""),
        ("*, gzip; q=0.0", html, 2000, ""),
        ("gzip", "200 OK\r\ncontent-type: image/png", 2000, ""),
        ("gzip", "200 OK\r\ncontent-type: text/event-stream", 2000, ""),
        ("gzip", "200 OK\r\ncontent-type: application/grpc+json", 2000, ""),
        ("gzip", "200 OK\r\ncontent-type: text/html\r\ncontent-encoding: br", 2000, "br"),
        ("gzip", "200 OK\r\ncontent-type: text/html\r\ncache-control: public, no-transform", 2000, ""),
        ("gzip", "206 Part\r\ncontent-type: text/html\r\ncontent-range: bytes 0-1999/9999", 2000, ""),
    ] {
        let mut client = lab.send(ASK.replace("br, gzip", accepted)).await;
        let message = format!("HTTP/1.1 {answer}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{}", "x".repeat(length));
        let _server = instance.answer(&message).await;
        let head = client.head().await;
        assert_eq!(head.field("content-encoding"), expected, "{accepted}: {answer}");
        assert_eq!(head.field("content-length").is_empty(), expected == "gzip");
        assert!(answer != html || length <= 1024 || head.field("vary") == "Accept-Encoding", "caches need Vary for both forms");
    }
}

#[tokio::test]
async fn a_revalidation_and_a_range_keep_the_header_of_the_stored_response() {
    let (lab, instance) = lab();
    let part = "206 Part\r\ncontent-type: text/html\r\ncontent-range: bytes 0-0/9999\r\ncontent-length: 1";
    for (stored, answer, vary, tag) in [
        ("\"0\", W/\"1\"", "304 Same", "cookie|Accept-Encoding", "W/\"1\""),
        ("\"1\"", "304 Same", "cookie|Accept-Encoding", "\"1\""),
        ("\"1\"", "304 Same\r\ncontent-type: image/png", "cookie", "\"1\""),
        ("W/\"0\"", part, "cookie|Accept-Encoding", "\"1\""),
    ] {
        let mut client = lab.send(ASK.replace("host:", &format!("if-none-match: {stored}\r\nhost:"))).await;
        let message = format!("HTTP/1.1 {answer}\r\nconnection: close\r\nvary: cookie\r\netag: \"1\"\r\n\r\n");
        let _server = instance.answer(&message).await;
        let head = client.head().await;
        assert_eq!(["vary", "etag", "content-encoding"].map(|name| head.field(name)), [vary, tag, ""], "{stored}: {answer}");
    }
}

#[tokio::test]
async fn a_client_gets_each_part_when_the_instance_pauses() {
    let (lab, instance) = lab();
    let mut client = lab.send(ASK).await;
    let (mut server, _) =
        instance.answer("HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ntransfer-encoding: chunked\r\n\r\n").await;
    assert_eq!(client.head().await.field("content-encoding"), "gzip");
    let mut decoder = GzDecoder::new(Vec::new());
    for count in 1..=3 {
        server.send("5\r\nline\n\r\n").await;
        while decoder.get_ref().len() < 5 * count {
            decoder.write_all(&chunk(&mut client).await).and_then(|()| decoder.flush()).unwrap();
        }
    }
    server.send("0\r\n\r\n").await;
    assert_eq!(decoded(&mut client, decoder).await, b"line\nline\nline\n");
}

#[tokio::test]
async fn an_incomplete_body_gets_no_end() {
    let (lab, instance) = lab();
    let mut client = lab.send(ASK).await;
    let (server, _) = instance.answer("HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 9999\r\n\r\nstart").await;
    client.head().await;
    assert!(!chunk(&mut client).await.is_empty());
    drop(server);
    assert!(!client.rest().await.ends_with("0\r\n\r\n"));
}
