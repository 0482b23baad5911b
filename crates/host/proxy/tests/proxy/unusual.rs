//! Targets that the HTTP libraries reject, early answers, and the log of rejected requests.

use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixStream;

use rand::prelude::*;
use ring_proxy::Limits;
use ring_types::ingress::{Route, RouteProtocol, RouteTls};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;

use crate::http2::{echo, frame, handshake, request};
use crate::support::{GET, Instance, Lab, OK, SHORT, Wire, root, route, soon};

async fn open_http2(lab: &Lab) -> Wire {
    lab.send([b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(4, 0, 0, &[])].concat()).await
}

/// A GET request with this representation of its path. It adds only the path to the table of HPACK.
fn block(path: &[u8]) -> Vec<u8> {
    [b"\x82\x86", path, b"\x01\x06a.test"].concat()
}

async fn send_in_pieces(client: &mut Wire, mut data: &[u8], random: &mut StdRng) {
    while !data.is_empty() {
        client.send(data.split_off(..random.random_range(1..=data.len().min(40))).unwrap()).await;
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn pipelined_targets_arrive_unchanged_and_bodies_are_never_touched() {
    let (lab, instance) = Lab::simple();
    let body = "GET /\"< HTTP/1.1\r\na[b]: c\r\n\r\n";
    let (length, start) = (body.len(), "HTTP/1.1\r\nhost: a.test\r\n");
    let requests = [
        format!("POST /1?\" {start}content-length: {length}\r\n\r\n{body}\r\n"),
        format!("POST /2< {start}transfer-encoding: chunked\r\n\r\n{length:x};a\r\n{body}\r\n0\r\na: b\r\n\r\n"),
        format!("GET /3Ģ {start}\r\nGET /4?> {start}a[b]: c\r\n\r\nGET /5` {start}\r\n"),
    ]
    .concat();
    let (mut random, mut client, mut wire) = (StdRng::seed_from_u64(7), lab.send(GET).await, instance.answer(OK).await.0);
    client.read().await;
    for round in 0..20 {
        if round == 0 {
            client.send(&requests).await;
        } else {
            send_in_pieces(&mut client, requests.as_bytes(), &mut random).await;
        }
        for target in ["/1?\"", "/2<", "/3Ģ", "/4?>", "/5`"] {
            // A request with a body needs a new connection if the old one was idle for a second.
            let seen = tokio::select! {
                new = instance.accept() => { wire = new; wire.read().await }
                () = wire.has_input() => wire.read().await,
            };
            assert_eq!(seen.word(), target.bytes().map(char::from).collect::<String>());
            match target {
                "/1?\"" => assert_eq!(seen.body, body),
                "/2<" => assert_eq!(wire.chunks().await, body),
                _ => {}
            }
            wire.send(OK).await;
            assert_eq!(client.read().await.body, "ok");
        }
    }
}

#[tokio::test]
async fn http2_targets_survive_the_table_of_hpack_padding_and_continuations() {
    let (lab, instance) = Lab::simple();
    let (mut random, mut client) = (StdRng::seed_from_u64(7), open_http2(&lab).await);
    let padded = [b"\x02\0\0\0\0\x10", &block(b"\x40\x05:path\x03/b<")[..], b"\0\0"].concat();
    let split = block(b"\x7f\x00\x03/c>");
    for (frames, target) in [
        (frame(1, 5, 1, &block(b"\x44\x04/a?\"")), "/a?\""),
        (frame(1, 5, 3, &block(b"\xbe")), "/a?\""),
        (frame(1, 0x2d, 5, &padded), "/b<"),
        ([frame(1, 1, 7, &split[..6]), frame(9, 4, 7, &split[6..])].concat(), "/c>"),
        (frame(1, 5, 9, &block(b"\x44\x02/d")), "/d"),
        (frame(1, 5, 11, &block(b"\xc1")), "/a?\""),
        (frame(1, 5, 13, &block(b"\xbf")), "/c>"),
        (frame(1, 5, 15, &block(b"\xbe")), "/d"),
    ] {
        send_in_pieces(&mut client, &frames, &mut random).await;
        let (_wire, seen) = instance.answer("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 4\r\n\r\ndone").await;
        assert_eq!(seen.word(), target);
        client.through("done").await;
    }
}

#[tokio::test]
async fn unusual_targets_work_with_prefixes_redirects_and_http2_instances() {
    let (lab, instance) = Lab::simple();
    lab.serve(Route { strip_path: true, ..route("a.test", "/tool") }, &[Instance::new().named("tool")]);
    lab.serve(Route { tls: RouteTls::Auto, ..route("s.test", "/") }, &[]);
    lab.serve(Route { protocol: RouteProtocol::H2c, ..root() }, &[instance.address]);
    tokio::spawn(echo(instance));
    assert_eq!(lab.get("a.test", "/tool/<?\"").await.body, "tool /<?\"");
    assert_eq!(lab.get("s.test", "/<?é\"#a").await.field("location"), "https://s.test:8443/%3C?%C3%A9%22");
    assert_eq!(lab.get("a.test", "/<?\"#a").await.field("target"), "http://a.test/%3C?%22");
}

#[tokio::test]
async fn only_browsers_are_redirected_to_the_path_with_a_slash() {
    let (lab, instance) = Lab::simple();
    instance.named("root");
    lab.serve(Route { strip_path: true, ..route("a.test", "/tool") }, &[Instance::new().named("tool")]);
    lab.serve(route("a.test", "/kept"), &[Instance::new().named("kept")]);
    let html = "accept: text/html,*/*;q=0.8";
    for (start, fields, location, body) in [
        ("GET /tool?a=b", html, "/tool/?a=b", ""),
        ("GET /tool/", html, "", "tool /"),
        ("GET /tool", "accept: */*", "", "tool /"),
        ("POST /tool", html, "", "tool /"),
        ("GET /tool", &format!("{html}\r\nconnection: upgrade\r\nupgrade: websocket"), "", "tool /"),
        ("GET /kept", html, "", "kept /kept"),
    ] {
        let response = lab.send(format!("{start} HTTP/1.1\r\nhost: a.test\r\n{fields}\r\n\r\n")).await.read().await;
        assert_eq!([response.field("location"), response.body], [location, body], "{start} {fields}");
    }
}

#[tokio::test]
async fn each_rejected_request_is_logged_with_its_reason() {
    let (reader, writer) = UnixStream::pair().unwrap();
    reader.set_read_timeout(Some(SHORT * 25)).unwrap();
    let lab = Lab::start(Limits { header_timeout: SHORT * 2, ..Limits::default() }, 1, Some(Box::new(writer)));
    let mut lines = BufReader::new(reader).lines().map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let mut next = || lines.next().map(|line| json!([line["path"], line["status"], line["error"]])).unwrap();
    for (request, path, status, error) in [
        ("GET /a<?secret HTTP/1.1\r\nhost: a.test", "/a<", 404, "no route matches this host and path"),
        ("GET /a\x01?secret HTTP/1.1", "/a\x01", 400, "the URL is invalid"),
        ("GET /a HTTP/1.1\r\na b: c", "/a", 400, "a header field is invalid"),
        ("GET /a HTTP/1.1\r\ncontent-length: x", "/a", 400, "the length of the request body is ambiguous"),
        ("GET /a HTTP/7", "/a", 400, "the request is invalid"),
        (&format!("GET /a HTTP/1.1\r\na: {}", "b".repeat(70_000)), "/a", 431, "the request header is too large"),
    ] {
        assert_eq!(lab.send(format!("{request}\r\n\r\n")).await.read().await.body.trim_end(), error);
        assert_eq!(next(), json!([path, status, error]));
    }
    lab.send("GET /slow HTTP/1.1\r\n").await.rest().await;
    assert_eq!(next(), json!(["/slow", 408, "the client paused for too long"]));

    let (mut client, invalid) = (open_http2(&lab).await, json!([null, 400, "the HTTP/2 request is invalid or exceeds a limit"]));
    client.send(frame(1, 5, 1, &block(b"\x04\x04/a\r\n"))).await;
    assert_eq!(next(), json!(["/a\r\n", 400, "the URL is invalid"]));
    client.send(frame(1, 5, 3, &block(b"\x84\x00\x0aconnection\x01a"))).await;
    assert_eq!(next(), invalid);
    client.send([frame(1, 5, 5, b"\x84"), frame(1, 5, 7, &block(b"\x84"))].concat()).await;
    assert_eq!([next(), next()], [invalid.clone(), json!(["/", 404, "no route matches this host and path"])]);
    client.send(frame(1, 5, 9, &block(b"\x84\x00\x01A\x01a"))).await;
    assert_eq!(next(), invalid);
}

#[tokio::test]
async fn a_client_that_reads_only_after_its_upload_gets_the_early_answer() {
    let (lab, instance) = Lab::simple();
    let data = vec![b'x'; 16 << 20];
    for _ in 0..20 {
        let mut client = lab.send(format!("PUT / HTTP/1.1\r\nhost: a.test\r\ncontent-length: {}\r\n\r\n", data.len())).await;
        let refuse = async {
            let (mut wire, _) = instance.answer("").await;
            wire.bytes(100_000).await;
            wire.send("HTTP/1.1 413 Too Large\r\ncontent-length: 2\r\n\r\nno").await;
        };
        tokio::join!(soon(client.0.write_all(&data)), refuse).0.unwrap();
        assert_eq!(client.read().await.body, "no");
    }
}

#[tokio::test]
async fn an_http2_client_gets_continue_only_for_a_forwarded_request() {
    let (lab, instance) = Lab::simple();
    let mut client = handshake(lab.send("").await.0).await;
    let (mut response, mut upload) = client.send_request(request("PUT", &[("expect", "100-continue")]), false).unwrap();
    assert_eq!(soon(std::future::poll_fn(|cx| response.poll_informational(cx))).await.unwrap().unwrap().status(), 100);
    upload.send_data("hi".into(), true).unwrap();
    let (mut wire, _) = instance.answer("").await;
    assert_eq!(wire.chunks().await, "hi");
    wire.send(OK).await;
    assert_eq!(soon(response).await.unwrap().status(), 200);

    lab.serve(Route { redirect: Some("https://b.test".into()), ..root() }, &[]);
    let (mut response, _upload) = client.send_request(request("PUT", &[("expect", "100-continue")]), false).unwrap();
    assert!(soon(std::future::poll_fn(|cx| response.poll_informational(cx))).await.is_none());
    assert_eq!(soon(response).await.unwrap().status(), 308);
}
