//! The access log: one JSON object for each line. A slow writer never delays a request.

use std::borrow::Cow;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::time::UNIX_EPOCH;

use http::header::USER_AGENT;
use http::request::Parts;
use http::{HeaderValue, Method, Uri, Version};
use ring_types::{Name, Timestamp};
use serde::Serialize;

use crate::exchange::Exchange;
use crate::limits::{LOG_BATCH_BYTES, LOG_BATCHES, LOG_FIELD_BYTES};
use crate::{escape, headers};

/// The usual status in logs for a request that ended before its response.
const CANCELLED: u16 = 499;

#[derive(Default)]
struct Batch {
    text: Vec<u8>,
    lines: u64,
}

/// The way to the writer.
#[derive(Clone)]
pub(crate) struct LogQueue {
    batches: SyncSender<Batch>,
    dropped: Arc<Dropped>,
}

#[derive(Default)]
struct Dropped {
    /// Since the writer last kept up.
    lines: AtomicU64,
    /// 0 if no line was ever lost.
    last_ms: AtomicI64,
}

impl Dropped {
    fn add(&self, lines: u64) {
        self.lines.fetch_add(lines, Relaxed);
        self.last_ms.store(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64, Relaxed);
    }
}

impl LogQueue {
    pub(crate) fn dropped_at(&self) -> Option<Timestamp> {
        Some(Timestamp(self.dropped.last_ms.load(Relaxed))).filter(|at| at.0 > 0)
    }

    pub(crate) fn problem(&self) -> Option<String> {
        let lines = self.dropped.lines.load(Relaxed);
        (lines > 0).then(|| {
            format!(
                "the access log has dropped {}; check the owner of its file, and the free space and the speed of the disk",
                ring_types::counted(lines, "line")
            )
        })
    }
}

/// Starts the writer. It ends after the last queue, and then closes the returned channel.
pub(crate) fn start(mut writer: Box<dyn Write + Send>) -> io::Result<(LogQueue, Receiver<()>)> {
    let (batches, received) = mpsc::sync_channel::<Batch>(LOG_BATCHES);
    let (running, ended) = mpsc::channel();
    let dropped = Arc::new(Dropped::default());
    let queue = LogQueue { batches, dropped: dropped.clone() };
    std::thread::Builder::new().name("access-log".to_owned()).spawn(move || {
        for first in &received {
            let mut works = true;
            for batch in std::iter::once(first).chain(received.try_iter()) {
                if writer.write_all(&batch.text).and_then(|()| writer.flush()).is_err() {
                    works = false;
                    dropped.add(batch.lines);
                }
            }
            if works && let lines @ 1.. = dropped.lines.swap(0, Relaxed) {
                tracing::warn!(lines, "the access log has dropped lines");
            }
        }
        drop((writer, running));
    })?;
    Ok((queue, ended))
}

/// A request as the client sent it.
pub(crate) struct LoggedRequest {
    method: Option<Method>,
    target: LoggedTarget,
    protocol: &'static str,
    authority: Option<HeaderValue>,
    origin: Option<HeaderValue>,
    user_agent: Option<HeaderValue>,
}

enum LoggedTarget {
    Parsed(Uri),
    /// The path, if it is known.
    Invalid(Option<String>),
}

impl LoggedTarget {
    /// Omits the query, which can contain secrets.
    fn invalid(target: Option<&[u8]>) -> Self {
        let path = target.and_then(|target| target.split(|byte| matches!(byte, b'?' | b'#')).next());
        Self::Invalid(path.map(|path| String::from_utf8_lossy(path).into_owned()))
    }

    fn path(&self, escaped: bool) -> Option<Cow<'_, str>> {
        match self {
            Self::Parsed(uri) if escaped => Some(String::from_utf8_lossy(&escape::restore(uri.path())).into_owned().into()),
            Self::Parsed(uri) => Some(uri.path().into()),
            Self::Invalid(path) => path.as_deref().map(Cow::from),
        }
    }
}

impl LoggedRequest {
    pub(crate) fn new(head: &Parts, authority: Option<HeaderValue>, origin: Option<HeaderValue>) -> Self {
        let protocol = match head.version {
            Version::HTTP_10 => "HTTP/1.0",
            Version::HTTP_2 => "HTTP/2",
            _ => "HTTP/1.1",
        };
        let user_agent = head.headers.get(USER_AGENT).cloned();
        let (method, target) = (Some(head.method.clone()), LoggedTarget::Parsed(head.uri.clone()));
        Self { method, target, protocol, authority, origin, user_agent }
    }

    /// The known parts of a request that the proxy could not parse.
    pub(crate) fn invalid(protocol: &'static str, method: Option<&[u8]>, target: Option<&[u8]>) -> Self {
        let method = method.and_then(|method| Method::from_bytes(method).ok());
        Self { method, target: LoggedTarget::invalid(target), protocol, authority: None, origin: None, user_agent: None }
    }
}

/// The part of a line that is the same for all requests of a route.
pub(crate) fn route_fields(route: &str, namespace: &Name, deployment: &Name) -> Vec<u8> {
    let mut line = Vec::new();
    field(&mut line, "route", route);
    field(&mut line, "namespace", namespace.as_str());
    field(&mut line, "deployment", deployment.as_str());
    line
}

fn field(line: &mut Vec<u8>, name: &str, value: impl Serialize) {
    line.extend_from_slice(b",\"");
    line.extend_from_slice(name.as_bytes());
    line.extend_from_slice(b"\":");
    // Texts and numbers cannot fail.
    let _ = serde_json::to_writer(line, &value);
}

fn short(text: &str) -> &str {
    &text[..text.floor_char_boundary(LOG_FIELD_BYTES)]
}

/// The lines of one thread.
pub(crate) struct LogBuffer {
    queue: LogQueue,
    batch: Batch,
    /// The start of each line in the current millisecond.
    start: (i64, String),
}

impl LogBuffer {
    pub(crate) fn new(queue: LogQueue) -> Self {
        Self { queue, batch: Batch::default(), start: (-1, String::new()) }
    }

    pub(crate) fn add(&mut self, exchange: &Exchange) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64;
        if self.start.0 != now {
            self.start = (now, format!("{{\"time\":\"{}\"", Timestamp(now)));
        }
        let (line, request) = (&mut self.batch.text, exchange.logged.get());
        line.extend_from_slice(self.start.1.as_bytes());
        field(
            line,
            "client",
            request.and_then(|request| request.origin.as_ref()).unwrap_or(&exchange.peer.address).to_str().ok(),
        );
        match exchange.target.get() {
            Some(target) => line.extend_from_slice(&target.log_fields),
            None => line.extend_from_slice(br#","route":null,"namespace":null,"deployment":null"#),
        }
        field(line, "instance", exchange.lease.borrow().as_ref().map(|lease| &lease.0.instance));
        if exchange.sends.get() > 1 {
            field(line, "attempts", exchange.sends.get());
            field(line, "dropped_by", exchange.dropped_by.borrow().iter().map(|one| &one.instance).collect::<Vec<_>>());
        }
        field(line, "method", request.and_then(|request| Some(short(request.method.as_ref()?.as_str()))));
        field(line, "host", request.and_then(|request| headers::host_name(request.authority.as_ref()?)));
        field(line, "path", request.and_then(|request| request.target.path(exchange.escaped.get())).as_deref().map(short));
        field(line, "protocol", request.map_or("TCP", |request| request.protocol));
        field(line, "tls", exchange.peer.tls);
        field(line, "status", request.map(|_| exchange.status.get().map_or(CANCELLED, u16::from)));
        field(line, "duration_ms", exchange.started.elapsed().as_micros() as f64 / 1000.0);
        field(line, "bytes_in", exchange.upload.bytes.get());
        field(line, "bytes_out", exchange.download.bytes.get());
        let user_agent = request.and_then(|request| Some(String::from_utf8_lossy(request.user_agent.as_ref()?.as_bytes())));
        field(line, "user_agent", user_agent.as_deref().map(short));
        field(line, "error", exchange.error());
        line.extend_from_slice(b"}\n");
        self.batch.lines += 1;
        if line.len() >= LOG_BATCH_BYTES {
            self.flush();
            self.batch.text.reserve(LOG_BATCH_BYTES + LOG_FIELD_BYTES);
        }
    }

    pub(crate) fn flush(&mut self) {
        let lines = self.batch.lines;
        if lines > 0 && self.queue.batches.try_send(std::mem::take(&mut self.batch)).is_err() {
            self.queue.dropped.add(lines);
        }
    }
}

impl Drop for LogBuffer {
    fn drop(&mut self) {
        self.flush();
    }
}
