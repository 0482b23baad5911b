//! A simulated control node on the loopback interface.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use ring_api::client::{Client, ClientTimeouts, Hosts};
use serde_json::Value;

/// A received request.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// The method and the path, such as `GET /nodes`.
    pub(crate) line: String,
    /// The header `Ring-Format`.
    pub(crate) format: Option<String>,
    pub(crate) body: Value,
}

pub(crate) struct Server {
    pub(crate) address: String,
    seen: Arc<Mutex<Vec<Request>>>,
}

impl Server {
    /// Each reply has the status 200, and `format` in its header.
    pub(crate) fn start(format: Option<u32>, answer: impl Fn(&Request) -> Value + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = Self { address: listener.local_addr().unwrap().to_string(), seen: Arc::default() };
        let seen = server.seen.clone();
        let header = format.map_or_default(|format| format!("ring-format: {format}\r\n"));
        std::thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                let request = read(&stream);
                let body = answer(&request).to_string();
                seen.lock().unwrap().push(request);
                let head =
                    format!("{header}content-type: application/json\r\ncontent-length: {}\r\nconnection: close", body.len());
                stream.write_all(format!("HTTP/1.1 200 OK\r\n{head}\r\n\r\n{body}").as_bytes()).unwrap();
            }
        });
        server
    }

    pub(crate) fn seen(&self) -> Vec<Request> {
        self.seen.lock().unwrap().clone()
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.seen().into_iter().map(|request| request.line).collect()
    }
}

/// A client for a list of addresses.
pub(crate) fn client(hosts: &str) -> Client {
    // Another test of this process can have installed it.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    Client::new(Hosts::parse(hosts, "http", 3030).unwrap(), Some("token".to_owned()), ClientTimeouts::default()).unwrap()
}

fn read(stream: &TcpStream) -> Request {
    let mut reader = BufReader::new(stream);
    let head: Vec<_> = reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name)).map(str::to_owned);
    let mut body = vec![0; header("content-length: ").map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body).unwrap();
    let line = head[0].trim_end_matches(" HTTP/1.1").to_owned();
    Request { line, format: header("ring-format: "), body: serde_json::from_slice(&body).unwrap_or_default() }
}
