//! A simulated control node with the routes of a push.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use ring_api::client::{Client, ClientTimeouts, Hosts};
use ring_api::model::{BlobUpload, Image};
use ring_cli::push::{Progress, Reporter, Target};
use ring_types::{DataFormat, Name};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;

pub(crate) fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

/// Bytes that do not compress.
pub(crate) fn noise(size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    io::Read::read_exact(&mut std::fs::File::open("/dev/urandom").unwrap(), &mut bytes).unwrap();
    bytes
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) blobs: HashMap<String, Vec<u8>>,
    pub(crate) partial: HashMap<String, Vec<u8>>,
    pub(crate) commits: usize,
    /// From the first part with this offset, the node closes each connection.
    pub(crate) fails_at: Option<usize>,
    pub(crate) has_failed: bool,
    /// The node loses all blobs before this number of commits.
    pub(crate) losses: usize,
}

impl State {
    pub(crate) fn layers(&self, image: &str) -> Vec<String> {
        let parse = |bytes: &Vec<u8>| serde_json::from_slice::<Value>(bytes).unwrap()["rootfs"]["diff_ids"].take();
        self.blobs.get(image).map_or_default(|config| serde_json::from_value(parse(config)).unwrap())
    }

    fn missing(&self, mut digests: Vec<String>) -> Vec<BlobUpload> {
        digests.sort();
        digests.dedup();
        digests.retain(|digest| !self.blobs.contains_key(digest));
        digests.iter().map(|one| BlobUpload::new(one.clone(), self.partial.get(one).map_or(0, Vec::len) as u64)).collect()
    }

    fn put(&mut self, name: &str, query: &str, frame: &[u8]) -> Value {
        let number = |key| query.split('&').find_map(|pair| pair.strip_prefix(key)).unwrap().parse::<usize>().unwrap();
        self.has_failed |= self.fails_at == Some(number("offset="));
        let bytes = self.partial.entry(name.to_owned()).or_default();
        if bytes.len() == number("offset=") {
            bytes.extend(zstd::bulk::decompress(frame, BlobUpload::PART_BYTES).unwrap());
        }
        if bytes.len() == number("size=") {
            assert_eq!(digest(bytes), name);
            self.blobs.insert(name.to_owned(), std::mem::take(bytes));
        }
        json!({ "digest": name, "offset": self.blobs.get(name).unwrap_or(bytes).len() })
    }

    fn commit(&mut self, digest: &str) -> Value {
        if self.losses > 0 {
            self.losses -= 1;
            self.blobs.clear();
        }
        let missing = self.missing([self.layers(digest), vec![digest.to_owned()]].concat());
        let mut image = Image::default();
        digest.clone_into(&mut image.digest);
        self.commits += usize::from(missing.is_empty());
        json!({ "image": missing.is_empty().then_some(image), "missing": missing })
    }
}

async fn answer(state: Arc<Mutex<State>>, request: Request<Incoming>) -> io::Result<Response<String>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
    let (mut state, json) = (state.lock().unwrap(), || serde_json::from_slice::<Value>(&body).unwrap());
    let reply = match head.uri.path().rsplit('/').next().unwrap() {
        "healthz" => json!({ "status": "ok" }),
        "blobs" => json!(state.missing(serde_json::from_value(json()["digests"].take()).unwrap())),
        "images" => state.commit(json()["digest"].as_str().unwrap()),
        digest => state.put(digest, head.uri.query().unwrap(), &body),
    };
    let response = Response::builder().header(ring_api::FORMAT_HEADER, DataFormat::CURRENT.0).body(reply.to_string()).unwrap();
    if state.has_failed { Err(io::ErrorKind::ConnectionReset.into()) } else { Ok(response) }
}

/// Two control nodes that share no blobs. The client prefers the first one.
pub(crate) struct Cluster {
    nodes: [Arc<Mutex<State>>; 2],
    client: Client,
    namespace: Name,
    reporter: Reporter,
    progress: Arc<Mutex<Vec<Progress>>>,
}

impl Cluster {
    pub(crate) async fn start() -> Self {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let (nodes, mut addresses) = ([Arc::default(), Arc::default()], Vec::new());
        for state in nodes.clone() {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(listener.local_addr().unwrap().to_string());
            let service = service_fn(move |request| answer(Arc::clone(&state), request));
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone()));
                }
            });
        }
        let client =
            Client::new(Hosts::parse(&addresses.join(","), "http", 0).unwrap(), None, ClientTimeouts::default()).unwrap();
        let progress = Arc::new(Mutex::new(Vec::new()));
        let events = progress.clone();
        let reporter: Reporter = Arc::new(move |event| events.lock().unwrap().push(event));
        Self { nodes, client, namespace: "shop".parse().unwrap(), reporter, progress }
    }

    pub(crate) fn target(&self) -> Target<'_> {
        Target { client: &self.client, namespace: &self.namespace, name: "web", tag: Some("1"), reporter: &self.reporter }
    }

    pub(crate) fn node(&self, index: usize) -> MutexGuard<'_, State> {
        self.nodes[index].lock().unwrap()
    }

    pub(crate) fn take_progress(&self) -> Vec<Progress> {
        std::mem::take(&mut self.progress.lock().unwrap())
    }
}
