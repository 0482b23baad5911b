//! Tests the limits of the REST API: timeouts, connections, request rates and streams.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ring_api::client::ClientError;
use ring_server::node::{ApiSettings, ApiTlsMode, CallerLimits, ConnectionLimits, Settings};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::{Api, TestControlNode, eventually, job};

const SHORT: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(20);
/// A timeout that cannot be the cause of a reply within [`PATIENCE`].
const NEVER: Duration = Duration::from_hours(1);

fn with_connection_limits(door: ConnectionLimits) -> Settings {
    Settings { api: ApiSettings { connections: door, ..ApiSettings::default() }, ..Settings::default() }
}

pub(crate) fn with_callers(callers: CallerLimits) -> Settings {
    Settings { api: ApiSettings { callers, ..ApiSettings::default() }, ..Settings::default() }
}

/// Sends `text`, then `more` repeatedly. Returns the reply and the time until the server closed the connection.
async fn trickle(api: SocketAddr, text: &str, more: &[u8]) -> (String, Duration) {
    let (mut reader, mut writer) = TcpStream::connect(api).await.unwrap().into_split();
    let start = Instant::now();
    writer.write_all(text.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    let writing = async {
        while writer.write_all(more).await.is_ok() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        std::future::pending::<()>().await;
    };
    let reading = async {
        // An error is fine, because the server can reset the connection after its reply.
        let _ = reader.read_to_end(&mut answer).await;
    };
    let both = async {
        tokio::select! {
            () = reading => {}
            () = writing => {}
        }
    };
    tokio::time::timeout(PATIENCE, both).await.expect("the server did not close the connection in time");
    (String::from_utf8_lossy(&answer).into_owned(), start.elapsed())
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_request_headers_time_out() {
    let control = TestControlNode::first_with(with_connection_limits(ConnectionLimits {
        header_timeout: SHORT,
        ..ConnectionLimits::default()
    }))
    .await;
    let (_, took) = trickle(control.api, "GET /healthz HTTP/1.1\r\nhost: x\r\nx-slow: ", b"a").await;
    assert!(took >= SHORT * 9 / 10, "{took:?}");
    let (_, took) = trickle(control.api, "", b"").await;
    assert!(took >= SHORT * 9 / 10, "a connection without data: {took:?}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_tls_handshake_times_out() {
    let connections = ConnectionLimits { handshake_timeout: SHORT, ..ConnectionLimits::default() };
    let api = ApiSettings { tls: ApiTlsMode::Cluster, connections, ..ApiSettings::default() };
    let control = TestControlNode::first_with(Settings { api, ..Settings::default() }).await;
    // The start of a TLS record with 512 bytes.
    let (_, took) = trickle(control.api, "\u{16}\u{3}\u{1}\u{2}", b"").await;
    assert!(took >= SHORT * 9 / 10, "{took:?}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_headers_are_rejected() {
    let control = TestControlNode::first().await;
    let lines = (0..200).map(|n| format!("x-{n}: y")).collect::<Vec<_>>().join("\r\n") + "\r\n";
    let (answer, _) = trickle(control.api, &format!("GET /healthz HTTP/1.1\r\nhost: x\r\n{lines}\r\n"), b"").await;
    assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");
    let long = "y".repeat(100 << 10);
    let (answer, _) = trickle(control.api, &format!("GET /healthz HTTP/1.1\r\nhost: x\r\nx: {long}\r\n\r\n"), b"").await;
    assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 431 "), "{answer}");
    eventually("both rejections are counted", async || refusals_of(&control, "head").await == 2).await;
    control.stop().await;
}

fn post(token: &str, length: usize) -> String {
    format!(
        "POST /deployments HTTP/1.1\r\nhost: x\r\nauthorization: Bearer {token}\r\ncontent-type: application/json\r\n\
         connection: close\r\ncontent-length: {length}\r\n\r\n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_body_times_out_and_a_steady_body_does_not() {
    let limits = CallerLimits { body_timeout: SHORT * 3, body_idle_timeout: SHORT, ..CallerLimits::default() };
    let control = TestControlNode::first_with(with_callers(limits)).await;
    let admin = control.admin().await;
    // The body never pauses for long, but never ends.
    let (answer, took) = trickle(control.api, &post(admin.token(), 1 << 20), b" ").await;
    assert!(answer.starts_with("HTTP/1.1 408 ") && answer.contains("request.slow"), "{answer}");
    assert!(took >= SHORT * 29 / 10, "{took:?}");
    assert_eq!(refusals_of(&control, "body").await, 1);
    // 4 MiB in pieces, as over a slow connection.
    let body = job("ns", "one").to_string();
    let size = (4 << 20) - 1024;
    let padded = format!("{body}{}", " ".repeat(size - body.len()));
    let mut tcp = TcpStream::connect(control.api).await.unwrap();
    tcp.write_all(post(admin.token(), size).as_bytes()).await.unwrap();
    for piece in padded.as_bytes().chunks(size / 16 + 1) {
        tcp.write_all(piece).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let mut answer = String::new();
    tcp.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_body_that_stops_times_out_before_the_limit_of_the_whole_body() {
    let limits = CallerLimits { body_timeout: NEVER, body_idle_timeout: SHORT, ..CallerLimits::default() };
    let control = TestControlNode::first_with(with_callers(limits)).await;
    let admin = control.admin().await;
    let (answer, _) = trickle(control.api, &post(admin.token(), 1 << 20), b"").await;
    assert!(answer.starts_with("HTTP/1.1 408 "), "{answer}");
    assert_eq!(refusals_of(&control, "body").await, 1);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_are_limited_per_address() {
    let control = TestControlNode::first_with(with_connection_limits(ConnectionLimits {
        connections_per_address: 3,
        header_timeout: NEVER,
        ..ConnectionLimits::default()
    }))
    .await;
    let api = control.api;
    let mut open = Vec::new();
    for _ in 0..3 {
        open.push(TcpStream::connect(api).await.unwrap());
    }
    for request in ["", "GET /healthz HTTP/1.1\r\nhost: x\r\n\r\n"] {
        let (answer, _) = trickle(api, request, b"").await;
        assert!(answer.starts_with("HTTP/1.1 503 ") && answer.contains("\r\nretry-after: 5\r\n"), "{answer}");
        let (_, body) = answer.split_once("\r\n\r\n").unwrap();
        let body: serde_json::Value = serde_json::from_str(body).unwrap();
        assert_eq!(body["code"], "server.busy");
    }
    open.pop();
    eventually("a connection is accepted again", async || {
        let (answer, _) = trickle(api, "GET /healthz HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n", b"").await;
        answer.starts_with("HTTP/1.1 200 ")
    })
    .await;
    drop(open);
    eventually("the rejections are counted", async || refusals_of(&control, "connections").await >= 2).await;
    control.stop().await;
}

/// With TLS, or above the number of concurrent 503 replies, a connection is closed without a reply.
#[tokio::test(flavor = "multi_thread")]
async fn an_excess_tls_connection_is_closed_without_a_response() {
    let connections = ConnectionLimits { connections_per_address: 1, ..ConnectionLimits::default() };
    let api = ApiSettings { tls: ApiTlsMode::Cluster, connections, ..ApiSettings::default() };
    let control = TestControlNode::first_with(Settings { api, ..Settings::default() }).await;
    let held = TcpStream::connect(control.api).await.unwrap();
    let (answer, _) = trickle(control.api, "", b"").await;
    assert_eq!(answer, "");
    drop(held);
    control.stop().await;
}

/// The metric of a limit.
async fn refusals_of(control: &TestControlNode, limit: &str) -> u64 {
    let text = control.anonymous().get("/metrics").await.expect(200);
    let line = format!("ring_requests_refused_total{{limit=\"{limit}\"}} ");
    text.as_str().unwrap().lines().find_map(|found| found.strip_prefix(&line)).unwrap().parse().unwrap()
}

/// Sends `count` concurrent requests, and returns the number of accepted ones. All others must have the correct error.
async fn admitted(api: &Api, path: &str, count: usize) -> usize {
    let answers = futures::future::join_all((0..count).map(|_| api.get(path))).await;
    for refused in answers.iter().filter(|answer| answer.status != 200) {
        assert_eq!((refused.status, refused.code()), (429, "request.too_many"));
        assert!(refused.headers["retry-after"].to_str().unwrap().parse::<u64>().unwrap() >= 1);
    }
    answers.iter().filter(|answer| answer.status == 200).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_rate_limited_per_token() {
    let limits = CallerLimits { requests_per_second: 2, ..CallerLimits::default() };
    let control = TestControlNode::first_with(with_callers(limits)).await;
    let admin = control.admin().await;
    let token = admin.post("/tokens", &json!({ "name": "t", "scopes": ["admin"] })).await.expect(200);
    let other = admin.with_token(token["token"].as_str().unwrap());
    let through = admitted(&admin, "/users/me", 60).await;
    assert!((1..30).contains(&through), "{through} of 60 requests were accepted");
    other.get("/users/me").await.expect(200);
    assert_eq!((refusals_of(&control, "requests").await, refusals_of(&control, "anonymous").await), (60 - through as u64, 0));
    // The CLI client waits for the time in `Retry-After`.
    admin.client().me().await.unwrap();
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn anonymous_requests_are_rate_limited_per_address() {
    let limits = CallerLimits { anonymous_per_second: 4, ..CallerLimits::default() };
    let control = TestControlNode::first_with(with_callers(limits)).await;
    let admin = control.admin().await;
    let through = admitted(&control.anonymous(), "/healthz", 100).await;
    assert!((1..60).contains(&through), "{through} of 100 requests were accepted");
    let unknown = control.anonymous().with_token("ring_pat_nothing").get("/users/me").await;
    assert!(matches!(unknown.status, 401 | 429), "{}", unknown.status);
    admin.get("/users/me").await.expect(200);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_are_limited_per_token() {
    let control =
        TestControlNode::first_with(with_callers(CallerLimits { streams_per_token: 2, ..CallerLimits::default() })).await;
    let admin = control.admin().await;
    let applied = admin.post("/deployments", &job("ns", "one")).await.expect(200);
    let id = applied["deployments"][0]["id"].as_str().unwrap().to_owned();
    let mut open: Vec<_> = Vec::new();
    for _ in 0..2 {
        let mut events = admin.client().follow_events(id.parse().unwrap(), &ring_api::query::EventQuery::default());
        events.next().await.unwrap().unwrap();
        open.push(events);
    }
    let path = format!("/deployments/{id}/events?follow=true");
    let refused = admin.get(&path).await;
    assert_eq!((refused.status, refused.code()), (429, "request.too_many"));
    assert_eq!(refusals_of(&control, "streams").await, 1);
    admin.get("/overview").await.expect(429);
    assert!(refused.body["detail"].as_str().unwrap().contains("2 streams"), "{}", refused.body);
    match admin.client().follow_logs(id.parse().unwrap(), &ring_api::query::LogQuery::default()).next().await.unwrap_err() {
        ClientError::Problem(problem) => assert_eq!(problem.status, 429),
        other => panic!("{other}"),
    }
    open.pop();
    eventually("a new stream is accepted", async || {
        let mut events = admin.client().follow_events(id.parse().unwrap(), &ring_api::query::EventQuery::default());
        events.next().await.is_ok()
    })
    .await;
    control.stop().await;
}
