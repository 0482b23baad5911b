//! Ports, draining, counters and the access log.

use std::io::{BufRead, BufReader};
use std::os::unix::net::UnixStream;

use ring_proxy::{Limits, ListenerKind};
use serde_json::{Value, json};

use crate::support::{GET, Instance, Lab, POST, SHORT, Wire, root, soon, until};

#[tokio::test]
async fn a_new_proxy_takes_over_a_socket_while_the_old_one_drains() {
    let ((old, first), (new, second)) = (Lab::simple(), Lab::simple());
    first.named("old");
    second.named("new");
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = socket.local_addr().unwrap();
    old.proxy.close(ListenerKind::Http);
    old.proxy.listen(ListenerKind::Http, socket.try_clone().unwrap()).unwrap();
    assert_eq!(old.proxy.status().listening, [address]);
    let before = Wire::connect(address).await;
    until(|| old.proxy.status().connections == 1).await;
    old.proxy.drain();
    let after = Wire::connect(address).await;
    new.proxy.listen(ListenerKind::Http, socket).unwrap();
    for (mut client, expected) in [(before, ["close", "old /"]), (after, ["", "new /"])] {
        client.send(GET).await;
        let response = client.read().await;
        assert_eq!([response.field("connection"), response.body], expected);
    }
    until(|| old.proxy.status().connections == 0).await;
}

#[tokio::test]
async fn connections_that_wait_at_the_start_of_a_drain_get_their_response() {
    let (lab, instance) = Lab::simple();
    instance.named("a");
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut waiting = Vec::new();
    for _ in 0..50 {
        let mut client = Wire::connect(socket.local_addr().unwrap()).await;
        client.send(GET).await;
        waiting.push(client);
    }
    lab.proxy.listen(ListenerKind::Http, socket).unwrap();
    lab.proxy.drain();
    for mut client in waiting {
        assert_eq!(client.read().await.body, "a /");
    }
}

#[tokio::test]
async fn connections_have_a_limit_and_end_with_the_proxy() {
    let (lab, instance) = Lab::with(Limits { max_connections: 1, ..Limits::default() });
    let (mut first, _wire) = (lab.send(GET).await, instance.answer("").await);
    assert_eq!(lab.send(GET).await.rest().await, "");
    assert!(lab.proxy.status().problems[0].contains("limit"));
    drop(lab);
    assert_eq!(first.rest().await, "");
}

#[tokio::test]
async fn one_address_cannot_take_all_connections() {
    let (lab, instance) = Lab::with(Limits { max_connections: 5, ..Limits::default() });
    instance.named("a");
    let mut first = lab.send(GET).await;
    assert_eq!(first.read().await.body, "a /");
    assert_eq!(lab.send(GET).await.rest().await, "");
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
    let mut other = Wire(tokio::io::BufReader::new(socket.connect(lab.http).await.unwrap()));
    other.send(GET).await;
    assert_eq!(other.read().await.body, "a /");
    drop(first);
    until(|| lab.proxy.status().connections == 1).await;
    assert_eq!(lab.send(GET).await.read().await.body, "a /");
}

#[tokio::test]
async fn a_request_is_counted_and_logged() {
    let (reader, writer) = UnixStream::pair().unwrap();
    reader.set_read_timeout(Some(SHORT * 25)).unwrap();
    let lab = Lab::start(Limits::default(), 1, Some(Box::new(writer)));
    lab.serve(root(), &[Instance::new().named("a")]);
    lab.send(POST.replace("/ HTTP/1.1", "/x?secret HTTP/1.1\r\nuser-agent: \"é\\")).await.read().await;
    let mut line: Value = serde_json::from_str(&BufReader::new(reader).lines().next().unwrap().unwrap()).unwrap();
    for name in ["time", "duration_ms", "instance"] {
        assert!(!line.as_object_mut().unwrap().remove(name).unwrap().is_null());
    }
    let expected = json!({
        "client": "127.0.0.1", "route": "a.test/", "namespace": "shop", "deployment": "web", "method": "POST",
        "host": "a.test", "path": "/x", "protocol": "HTTP/1.1", "tls": false, "status": 200, "bytes_in": 2, "bytes_out": 11,
        "user_agent": "\"é\\", "error": null,
    });
    assert_eq!(line, expected);
    lab.serve(root(), &[]);
    let route = lab.proxy.status().routes.remove(0);
    assert_eq!((route.requests, route.active, route.latency.iter().sum(), route.responses), (1, 0, 1_u64, vec![0, 1, 0, 0, 0]));
}

#[tokio::test]
async fn a_blocked_log_drops_lines_and_delays_no_request() {
    let (_reader, writer) = UnixStream::pair().unwrap();
    let lab = Lab::start(Limits::default(), 1, Some(Box::new(writer)));
    let request = format!("GET /{0} HTTP/1.1\r\nhost: a.test\r\nuser-agent: {0}\r\n\r\n", "a".repeat(1000));
    let mut client = lab.send("").await;
    soon(async {
        while !lab.proxy.status().problems.concat().contains("dropped") {
            client.send(&request).await;
            assert_eq!(client.read().await.word(), "404");
        }
    })
    .await;
    assert!(lab.proxy.status().log_dropped_at.is_some());
}

#[tokio::test]
async fn an_instance_is_in_use_until_it_has_left_its_routes_and_its_requests_have_ended() {
    let (lab, instance) = Lab::simple();
    let id = [format!("00000000-0000-0000-0000-{:012}", instance.address.port()).parse().unwrap()];
    assert!(lab.proxy.uses(&id));
    let (mut client, (mut upstream, _)) =
        (lab.send(GET).await, instance.answer("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\na").await);
    for name in ["next", "last"] {
        lab.serve(root(), &[Instance::new().named(name)]);
        assert!(lab.proxy.uses(&id), "the response is incomplete");
    }
    upstream.send("b").await;
    assert_eq!(client.read().await.body, "ab");
    until(|| !lab.proxy.uses(&id)).await;
}
