//! Receives a `docker push` on the loopback interface, to read the new layers of an image without its other layers.
//!
//! Docker asks a registry about each layer that it has pushed or pulled before. The receiver claims to have all of them, so Docker
//! sends only the config and the layers that it has built since. The receiver serves no data, and keeps a blob only if its digest
//! is a wanted one. So other users of the host can neither read nor change the image.

use std::collections::HashMap;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use ring_support::lock;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::push::config::Config;
use crate::push::error::{Error, Result, reason};
use crate::push::hashing::Hasher;
use crate::push::parts::Source;
use crate::push::progress::{Progress, Reporter};
use crate::push::section::{Section, decompress};

pub(super) const REPOSITORY: &str = "ring-export";
/// Docker remembers layers below 10 MB only for one address, so each push prefers the same port. 0 selects a free one.
const PORTS: [u16; 2] = [30395, 0];
/// A daemon in another network namespace never connects, and can retry for a minute.
const CONNECT_TIME: Duration = Duration::from_secs(5);
const MAX_CONNECTIONS: usize = 64;
const MAX_UPLOADS: usize = 256;

pub(super) async fn listen() -> io::Result<TcpListener> {
    TcpListener::bind(&PORTS.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))[..]).await
}

pub(super) struct Receiver {
    config: String,
    received_config: OnceLock<Config>,
    /// Limits the temporary files, and the uncompressed size of each.
    max_bytes: u64,
    bytes: AtomicU64,
    uploads: Mutex<Vec<Section>>,
    reporter: Reporter,
}

impl Receiver {
    pub(super) fn new(config: String, image_bytes: u64, reporter: Reporter) -> Arc<Self> {
        // The size of an image excludes tar headers.
        Arc::new(Self {
            config,
            received_config: OnceLock::new(),
            max_bytes: image_bytes * 2,
            bytes: AtomicU64::new(0),
            uploads: Mutex::default(),
            reporter,
        })
    }

    /// Returns only after a failure. The caller drops the future when the push has ended.
    pub(super) async fn serve(self: &Arc<Self>, listener: TcpListener) {
        let mut connections = JoinSet::new();
        let Ok(mut accepted) = tokio::time::timeout(CONNECT_TIME, listener.accept()).await else { return };
        while let Ok((stream, _)) = accepted
            && connections.len() < MAX_CONNECTIONS
        {
            let receiver = self.clone();
            let service = service_fn(move |request| receiver.clone().answer(request));
            connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            accepted = listener.accept().await;
            // Connections can fail, because Docker first tries TLS.
            while connections.try_join_next().is_some() {}
        }
    }

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> hyper::http::Result<Response<String>> {
        let (head, body) = request.into_parts();
        let (path, reply) = (head.uri.path(), Response::builder().header("docker-distribution-api-version", "registry/2.0"));
        let last = path.rsplit('/').next().unwrap_or_default();
        let upload = format!("/v2/{REPOSITORY}/blobs/uploads/1");
        let is_config_missing = || last == self.config && self.received_config.get().is_none();
        match head.method.as_str() {
            "GET" if path == "/v2/" => reply,
            "HEAD" if path.contains("/blobs/") && !is_config_missing() => {
                reply.header("content-length", "1").header("docker-content-digest", last)
            }
            "POST" => reply.status(202).header("location", upload).header("docker-upload-uuid", "1"),
            // Docker sends each blob in one request.
            "PATCH" | "PUT" => match self.store(body).await {
                Some((size, _)) if head.method == "PATCH" => {
                    reply.status(202).header("location", upload).header("range", format!("0-{}", size.saturating_sub(1)))
                }
                Some((_, digest)) => reply.status(201).header("docker-content-digest", digest),
                // Docker would retry after another status.
                None => reply.status(401),
            },
            _ => reply.status(404),
        }
        .body(String::new())
    }

    async fn store(&self, mut body: Incoming) -> Option<(u64, String)> {
        let (mut file, mut hasher) = (Section::temporary().ok()?, Hasher::default());
        while let Some(frame) = body.frame().await {
            let data = frame.ok()?.into_data().ok()?;
            let bytes = self.bytes.fetch_add(data.len() as u64, Ordering::Relaxed) + data.len() as u64;
            if bytes > self.max_bytes {
                return None;
            }
            file.append(&data).ok()?;
            hasher.update(&data);
            (self.reporter)(Progress::Reading { bytes });
        }
        let (blob, mut uploads) = (hasher.finish(), lock(&self.uploads));
        if blob.digest == self.config {
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes).ok()?;
            let _ = self.received_config.set(Config::parse(bytes).ok()?);
        } else if blob.size > 0 && uploads.len() < MAX_UPLOADS {
            uploads.push(file);
        }
        Some((blob.size, blob.digest))
    }

    /// Identifies the layers by their contents. Returns `None` if a wanted blob has not arrived.
    pub(super) fn finish(&self, wanted: &[String]) -> Option<Received> {
        let config = self.received_config.get()?.clone();
        let mut layers = HashMap::new();
        for file in lock(&self.uploads).drain(..) {
            let mut hasher = Hasher::default();
            io::copy(&mut decompress(file.clone()).ok()?.take(self.max_bytes), &mut hasher).ok()?;
            let blob = hasher.finish();
            layers.insert(blob.digest, (file, blob.size));
        }
        let is_complete = wanted.iter().all(|digest| *digest == config.digest || layers.contains_key(digest));
        is_complete.then_some(Received { config, layers })
    }
}

/// The config of an image, and some of its layers with their uncompressed sizes.
pub(super) struct Received {
    config: Config,
    layers: HashMap<String, (Section, u64)>,
}

impl Received {
    fn layer(&self, index: usize) -> Result<&(Section, u64)> {
        self.layers.get(&self.config.layers[index]).ok_or_else(|| self.mismatch(index))
    }
}

impl Source for Received {
    fn config(&self) -> &Config {
        &self.config
    }

    fn size(&self, index: usize) -> Result<u64> {
        Ok(self.layer(index)?.1)
    }

    fn write(&self, index: usize, output: &mut dyn Write) -> Result<()> {
        self.layer(index)?.0.copy_to(output).map(drop).map_err(|error| Error::Interrupted(reason(&error)))
    }

    fn mismatch(&self, index: usize) -> Error {
        Error::Interrupted(format!("the engine has not sent the layer {}", self.config.layers[index]))
    }
}
