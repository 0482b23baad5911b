//! Tests `ring dashboard` as a process.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::json;

use crate::support::{Answer, Home, Request, Stub, status_line};

const HEADER: &str = "x-ring-dashboard: 1";

struct Dashboard {
    process: Child,
    host: String,
    /// Path and query of the printed URL.
    start: String,
    _home: Home,
}

impl Dashboard {
    fn start(hosts: &str) -> Self {
        let home = Home::new();
        let mut command = home.command(hosts, &["dashboard", "--no-open"]);
        let process = command.env("RING_TOKEN", "secret-token").stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut dashboard = Self { process, host: String::new(), start: String::new(), _home: home };
        let url = read_until(dashboard.process.stdout.as_mut().unwrap(), "\n");
        let (host, path) = url.trim().strip_prefix("http://").unwrap().split_once('/').unwrap();
        (dashboard.host, dashboard.start) = (host.to_owned(), format!("/{path}"));
        dashboard
    }

    fn open(&self, host: &str, request: &str, headers: &[&str]) -> TcpStream {
        let mut tcp = TcpStream::connect(&self.host).unwrap();
        tcp.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
        tcp.write_all(format!("{request} HTTP/1.1\r\nhost: {host}\r\n{}\r\n\r\n", headers.join("\r\n")).as_bytes()).unwrap();
        tcp
    }

    /// Asserts the status, and returns the whole reply.
    #[track_caller]
    fn expect(&self, status: u16, request: &str, headers: &[&str]) -> String {
        let mut headers = headers.to_vec();
        headers.push("connection: close");
        let reply = std::io::read_to_string(self.open(&self.host, request, &headers)).unwrap();
        assert!(reply.starts_with(&format!("HTTP/1.1 {status}")) && !reply.contains("secret-token"), "{request}: {reply}");
        reply
    }

    /// Opens the printed URL, and returns the header with the cookie.
    fn admit(&self) -> String {
        let reply = self.expect(303, &format!("GET {}", self.start), &[]);
        assert!(reply.contains("HttpOnly; SameSite=Strict"), "{reply}");
        reply.lines().find_map(|line| line.strip_prefix("set-")).unwrap().split(';').next().unwrap().to_owned()
    }

    fn open_websocket(&self, cookie: &str) -> TcpStream {
        let origin = format!("origin: http://{}", self.host);
        self.open(&self.host, "GET /deployments/1/exec", &[cookie, &origin, "connection: upgrade", "upgrade: websocket"])
    }
}

impl Drop for Dashboard {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn read_until(from: &mut impl Read, end: &str) -> String {
    let (mut text, mut byte) = (String::new(), [0_u8]);
    while !text.ends_with(end) {
        from.read_exact(&mut byte).unwrap_or_else(|error| panic!("{error} after: {text}"));
        text.push(char::from(byte[0]));
    }
    text
}

fn session(_: &Request) -> Answer {
    let session = json!({ "username": "admin", "role": "admin", "node": "c1", "version": "1", "proxied": false,
        "ticket": "t", "peers": [{ "name": "c2", "url": "http://c2.test" }] });
    Answer::Json(200, session.to_string())
}

#[test]
fn only_the_admitted_browser_reaches_the_api() {
    let control = Stub::start(session);
    let dashboard = Dashboard::start(&control.address);
    dashboard.expect(401, "GET /open?secret=wrong", &[]);
    let (cookie, before) = (dashboard.admit(), control.seen().len());
    dashboard.expect(401, &format!("GET {}", dashboard.start), &[]);
    dashboard.expect(401, "GET /nodes", &[HEADER]);
    dashboard.expect(401, "GET /nodes", &[&cookie]);
    dashboard.expect(403, "GET /nodes", &[&cookie, HEADER, "origin: http://other.test"]);
    assert!(read_until(&mut dashboard.open("other.test", "GET /nodes", &[&cookie, HEADER]), "\n").contains("403"));
    dashboard.expect(400, "GET /ui/../nodes", &[]);
    dashboard.expect(400, "GET /ui/%2e%2e/nodes", &[]);
    dashboard.expect(400, &format!("GET //{}/nodes", control.address), &[&cookie, HEADER]);
    assert_eq!(control.seen().len(), before);

    let reply = dashboard.expect(200, "GET /session", &[&cookie, HEADER]);
    assert!(reply.contains(r#""proxied":true,"ticket":null,"peers":[]"#), "{reply}");
    dashboard.expect(200, "DELETE /session", &[&cookie, HEADER]);
    dashboard.expect(401, "GET /nodes", &[&cookie, HEADER]);
    let last = control.seen().pop().unwrap();
    assert_eq!((last.method.as_str(), last.headers["authorization"].as_str()), ("GET", "Bearer secret-token"));
    assert!(!last.headers.contains_key("cookie"));
}

#[test]
fn a_change_is_repeated_with_its_key_and_a_command_is_not_repeated() {
    let first = Stub::start(|request| if request.path.starts_with("/deployments") { Answer::Lost } else { session(request) });
    let second = Stub::start(session);
    let dashboard = Dashboard::start(&format!("{},{}", first.address, second.address));
    let cookie = dashboard.admit();
    assert!(read_until(&mut dashboard.open_websocket(&cookie), "\n").contains("502"));
    assert!(second.seen().is_empty());
    dashboard.expect(200, "POST /deployments/1/restart", &[&cookie, HEADER]);
    let key = |stub: &Stub| stub.seen().pop().unwrap().headers["idempotency-key"].clone();
    assert_eq!(key(&first), key(&second));
}

/// Replies with a stream that does not end, or upgrades the connection and returns its input.
fn serve_stream(mut tcp: TcpStream) {
    let request = read_until(&mut tcp, "\r\n\r\n");
    let reply = if request.starts_with("GET /healthz") {
        status_line(200) + "connection: close\r\ncontent-length: 0\r\n\r\n"
    } else if request.contains("upgrade: websocket") {
        status_line(101) + "connection: upgrade\r\nupgrade: websocket\r\n\r\n"
    } else {
        status_line(200) + "connection: close\r\ncontent-type: text/event-stream\r\n\r\ndata: first\n\n"
    };
    tcp.write_all(reply.as_bytes()).unwrap();
    for line in BufReader::new(tcp.try_clone().unwrap()).lines().map_while(Result::ok) {
        tcp.write_all(line.as_bytes()).unwrap();
    }
}

#[test]
fn events_and_websockets_are_streamed() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for tcp in listener.incoming().map_while(Result::ok) {
            std::thread::spawn(move || serve_stream(tcp));
        }
    });
    let dashboard = Dashboard::start(&address);
    let cookie = dashboard.admit();
    let mut events = dashboard.open(&dashboard.host, "GET /overview", &[&cookie, HEADER]);
    assert!(read_until(&mut events, "first").contains("text/event-stream"));
    let mut socket = dashboard.open_websocket(&cookie);
    assert!(read_until(&mut socket, "\r\n\r\n").starts_with("HTTP/1.1 101"));
    socket.write_all(b"input\n").unwrap();
    assert_eq!(read_until(&mut socket, "t"), "input");
}

#[test]
fn a_cluster_without_a_dashboard_is_an_error() {
    let control = Stub::start(|_| Answer::Problem(404, json!({ "status": 404, "code": "route.not_found" }).to_string()));
    let ran = Home::new().run(&control.address, &["dashboard", "--no-open"]);
    assert!(ran.code == 1 && ran.out.is_empty() && ran.err.contains("serves no dashboard"), "{ran:?}");
}
