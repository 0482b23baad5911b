//! Webhook receivers on the host of the test.

use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::Sha256;

/// A receiver in a separate thread. It ends with the test process.
pub(crate) struct WebhookReceiver {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<ReceivedRequest>>>,
}

struct ReceivedRequest {
    signature: String,
    raw: Vec<u8>,
    body: Value,
}

impl WebhookReceiver {
    /// Starts a receiver that accepts all events.
    pub(crate) fn accepting() -> Self {
        Self::accepting_on(TcpListener::bind("127.0.0.1:0").unwrap())
    }

    pub(crate) fn accepting_on(listener: TcpListener) -> Self {
        Self::listen(listener, |mut client, seen| {
            if let Some(request) = read_request(&mut client) {
                seen.lock().unwrap().push(request);
                let _gone = client.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n");
            }
        })
    }

    /// Starts a receiver that rejects all requests while `is_down`, and otherwise a body without this text field.
    pub(crate) fn chat(field: &'static str, is_down: &Arc<AtomicBool>) -> Self {
        let is_down = Arc::clone(is_down);
        Self::new(move |mut client, seen| {
            let Some(mut request) = read_request(&mut client) else { return };
            let text = request.body[field].as_str().filter(|text| text.len() <= 2000 && !is_down.load(Ordering::Relaxed));
            let status = if text.is_some() { "200 OK" } else { "400 Bad Request" };
            if let Some(text) = text {
                request.raw = text.into();
                seen.lock().unwrap().push(request);
            }
            let _gone = write!(client, "HTTP/1.1 {status}\r\nconnection: close\r\n\r\n");
        })
    }

    /// Returns the bodies of all accepted requests, or the texts of a chat.
    pub(crate) fn texts(&self) -> Vec<String> {
        self.requests.lock().unwrap().iter().map(|seen| String::from_utf8_lossy(&seen.raw).into_owned()).collect()
    }

    /// Starts a receiver that reads each request and never replies.
    pub(crate) fn hanging() -> Self {
        Self::new(|mut client, seen| {
            if let Some(request) = read_request(&mut client) {
                seen.lock().unwrap().push(request);
            }
            let _until_it_hangs_up = client.read(&mut [0]);
        })
    }

    fn new(serve: impl Fn(TcpStream, &Mutex<Vec<ReceivedRequest>>) + Send + Sync + 'static) -> Self {
        Self::listen(TcpListener::bind("127.0.0.1:0").unwrap(), serve)
    }

    fn listen(listener: TcpListener, serve: impl Fn(TcpStream, &Mutex<Vec<ReceivedRequest>>) + Send + Sync + 'static) -> Self {
        let (address, all) = (listener.local_addr().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let (serve, seen) = (Arc::new(serve), Arc::clone(&all));
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (serve, seen) = (Arc::clone(&serve), Arc::clone(&seen));
                thread::spawn(move || serve(client, &seen));
            }
        });
        Self { address, requests: all }
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/ring", self.address)
    }

    /// Returns all events by number, without repeated deliveries.
    pub(crate) fn events(&self) -> BTreeMap<u64, Value> {
        let seen = self.requests.lock().unwrap();
        seen.iter().map(|seen| (seen.body["number"].as_u64().unwrap(), seen.body.clone())).collect()
    }

    /// Checks that all received requests are signed with this secret. Returns their number.
    pub(crate) fn count_signed(&self, secret: &str) -> usize {
        let seen = self.requests.lock().unwrap();
        for seen in seen.iter() {
            let mut mac = Hmac::<Sha256>::new_from_slice(secret.as_bytes()).unwrap();
            mac.update(&seen.raw);
            assert_eq!(seen.signature, format!("sha256={}", hex::encode(mac.finalize().into_bytes())), "{}", seen.body);
        }
        seen.len()
    }

    /// Returns the reported statuses of a deployment, and checks that none is missing.
    pub(crate) fn statuses(&self, id: &str) -> Vec<String> {
        let events = self.events();
        let of = events.values().filter(|e| e["kind"] == "deployment.status_changed" && e["object"]["id"] == id);
        let mut told: Vec<String> = Vec::new();
        for event in of {
            assert_eq!(event["before"].as_str(), told.last().map(String::as_str), "{event}");
            told.push(event["after"].as_str().unwrap().to_owned());
        }
        told
    }
}

fn read_request(client: &mut TcpStream) -> Option<ReceivedRequest> {
    let mut bytes = Vec::new();
    loop {
        let mut part = [0; 8192];
        let read = client.read(&mut part).ok().filter(|read| *read > 0)?;
        bytes.extend_from_slice(&part[..read]);
        let Some(end) = bytes.windows(4).position(|four| four == b"\r\n\r\n") else { continue };
        let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
        let header = |name: &str| {
            let mut lines = head.lines().filter_map(|line| line.split_once(": "));
            lines.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned())
        };
        let raw = &bytes[end + 4..];
        if raw.len() >= header("content-length").map_or(Some(0), |length| length.parse().ok())? {
            let (signature, body) =
                (header("x-ring-signature").unwrap_or_default(), serde_json::from_slice(raw).unwrap_or_default());
            return Some(ReceivedRequest { signature, raw: raw.to_vec(), body });
        }
    }
}
