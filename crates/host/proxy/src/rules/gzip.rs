//! Compresses responses with text.

use std::cell::{Cell, RefCell};
use std::task::{Context, Poll};

use bytes::Bytes;
use flate2::{Compress, Compression, Crc, FlushCompress, Status};
use http::header::{
    ACCEPT_ENCODING, ACCEPT_RANGES, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, ETAG,
    IF_NONE_MATCH, VARY,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Version, request, response};
use http_body::Frame;

use crate::answer::Failure;
use crate::body::Polled;
use crate::headers;
use crate::limits::{COMPRESS_BATCH_BYTES, MAX_COMPRESSORS, MAX_IDLE_COMPRESSORS, MIN_COMPRESSED_BYTES};

/// Deflate, without a name and a time (RFC 1952).
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];

thread_local! {
    /// The allocation of a compressor takes longer than the compression of a small page.
    static IDLE: RefCell<Vec<Compress>> = const { RefCell::new(Vec::new()) };
    static IN_USE: Cell<usize> = const { Cell::new(0) };
}

/// Whether the client can receive a compressed body for this request.
fn accepts_gzip(head: &request::Parts) -> bool {
    let weight = |name: &[u8]| {
        headers::tokens(&head.headers, &ACCEPT_ENCODING).find_map(|token| {
            let mut parts = token.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
            let is_zero = |q: &[u8]| q.len() > 2 && q[2..].iter().all(|byte| matches!(byte, b'0' | b'.'));
            parts.next()?.eq_ignore_ascii_case(name).then(|| !parts.any(is_zero))
        })
    };
    // HTTP/1.0 has no chunks, so its client could not notice an incomplete body.
    head.method != Method::HEAD && head.version != Version::HTTP_10 && weight(b"gzip").or_else(|| weight(b"*")).unwrap_or(false)
}

fn is_text(headers: &HeaderMap) -> bool {
    let Some(full) = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()) else { return false };
    let name = full.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    match name.split_once('/') {
        Some(("text", "event-stream")) | None => false,
        Some(("text", _) | ("application", "json" | "javascript" | "x-javascript" | "xml" | "wasm" | "x-ndjson")) => true,
        // gRPC has its own compression, also with a suffix such as `+json`.
        Some((_, subtype)) => !subtype.starts_with("grpc") && (subtype.ends_with("+json") || subtype.ends_with("+xml")),
    }
}

/// Whether the complete response can have a compressed form. A cache copies the header of a 206 or 304 into its stored response,
/// so these need the same `Vary`, although they do not show its length, and a 304 often not its type.
fn has_two_forms(reply: &response::Parts, length: Option<u64>) -> bool {
    let headers = &reply.headers;
    let is_long_text = match reply.status {
        StatusCode::NOT_MODIFIED => !headers.contains_key(CONTENT_TYPE) || is_text(headers),
        StatusCode::PARTIAL_CONTENT => is_text(headers),
        status if status.is_informational() || status == StatusCode::NO_CONTENT => false,
        _ => length.is_none_or(|length| length > MIN_COMPRESSED_BYTES) && is_text(headers),
    };
    is_long_text && !headers.contains_key(CONTENT_ENCODING) && !headers::has_token(headers, &CACHE_CONTROL, "no-transform")
}

/// The weak form of a strong `ETag`.
fn weak_tag(headers: &HeaderMap) -> Option<HeaderValue> {
    let tag = headers.get(ETAG).filter(|tag| !tag.as_bytes().starts_with(b"W/"))?;
    HeaderValue::from_bytes(&[b"W/", tag.as_bytes()].concat()).ok()
}

/// The compression of one body.
pub(crate) struct Gzip {
    /// Absent only during the drop.
    deflate: Option<Compress>,
    crc: Crc,
    output: Vec<u8>,
    /// The compressor has input that is not in the output yet.
    holds_input: bool,
    finished: bool,
    /// They follow the end of the compressed data.
    trailers: Option<Frame<Bytes>>,
}

impl Gzip {
    /// Changes the header of a response that is worth compressing. None if the body stays unchanged.
    pub(super) fn start(head: &request::Parts, reply: &mut response::Parts, length: Option<u64>) -> Option<Box<Self>> {
        // The answer to HEAD has no body, but needs the same `Vary` as the answer to GET.
        let length = length.filter(|_| head.method != Method::HEAD);
        if !has_two_forms(reply, length) {
            return None;
        }
        let headers = &mut reply.headers;
        if !headers::has_token(headers, &VARY, "accept-encoding") && !headers::has_token(headers, &VARY, "*") {
            headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
        }
        if reply.status == StatusCode::NOT_MODIFIED {
            // A cache refreshes only the stored response with this tag, and its compressed response has the weak one.
            let is_stored = |weak: &HeaderValue| headers::tokens(&head.headers, &IF_NONE_MATCH).any(|tag| tag == weak.as_bytes());
            if let Some(weak) = weak_tag(headers).filter(is_stored) {
                headers.insert(ETAG, weak);
            }
            return None;
        }
        let is_part = reply.status == StatusCode::PARTIAL_CONTENT || headers.contains_key(CONTENT_RANGE);
        if is_part || !accepts_gzip(head) || IN_USE.get() >= MAX_COMPRESSORS {
            return None;
        }
        headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        // These fields describe the bytes before the compression.
        for name in [CONTENT_LENGTH.as_str(), ACCEPT_RANGES.as_str(), "content-md5", "content-digest", "repr-digest", "digest"] {
            headers.remove(name);
        }
        if let Some(weak) = weak_tag(headers) {
            headers.insert(ETAG, weak);
        }
        IN_USE.set(IN_USE.get() + 1);
        let deflate = IDLE.with_borrow_mut(Vec::pop).or_else(|| Some(Compress::new(Compression::fast(), false)));
        Some(Box::new(Self {
            deflate,
            crc: Crc::new(),
            output: HEADER.to_vec(),
            holds_input: false,
            finished: false,
            trailers: None,
        }))
    }

    /// Compresses the frames that `source` has now. When it pauses, the client gets all data so far.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, mut source: impl FnMut(&mut Context<'_>) -> Polled) -> Polled {
        if self.finished {
            return self.trailers.take().map_or(Poll::Ready(None), |frame| Poll::Ready(Some(Ok(frame))));
        }
        let mut consumed = 0;
        while consumed < COMPRESS_BATCH_BYTES {
            match source(cx)?.map(|frame| frame.map(Frame::into_data)) {
                Poll::Ready(Some(Ok(data))) => {
                    consumed += data.len();
                    self.crc.update(&data);
                    self.holds_input = true;
                    self.write(&data, FlushCompress::None)?;
                }
                Poll::Ready(end) => {
                    (self.finished, self.trailers) = (true, end.and_then(Result::err));
                    self.write(&[], FlushCompress::Finish)?;
                    self.output.extend(self.crc.sum().to_le_bytes().into_iter().chain(self.crc.amount().to_le_bytes()));
                    return self.take_output();
                }
                Poll::Pending if self.holds_input => break,
                Poll::Pending => return Poll::Pending,
            }
        }
        self.holds_input = false;
        self.write(&[], FlushCompress::Sync)?;
        self.take_output()
    }

    fn take_output(&mut self) -> Polled {
        Poll::Ready(Some(Ok(Frame::data(std::mem::take(&mut self.output).into()))))
    }

    fn write(&mut self, mut input: &[u8], flush: FlushCompress) -> Result<(), Failure> {
        let deflate = self.deflate.as_mut().ok_or(Failure::BadResponse)?;
        loop {
            self.output.reserve((input.len() / 2).max(4096));
            let before = deflate.total_in();
            let status = deflate.compress_vec(input, &mut self.output, flush).map_err(|_| Failure::BadResponse)?;
            input = &input[(deflate.total_in() - before) as usize..];
            // The compressor has more output only if it has filled the buffer.
            let has_room = self.output.len() < self.output.capacity();
            if status == Status::StreamEnd || (flush != FlushCompress::Finish && input.is_empty() && has_room) {
                return Ok(());
            }
        }
    }
}

impl Drop for Gzip {
    fn drop(&mut self) {
        IN_USE.set(IN_USE.get() - 1);
        IDLE.with_borrow_mut(|idle| {
            if let Some(mut deflate) = self.deflate.take().filter(|_| idle.len() < MAX_IDLE_COMPRESSORS) {
                deflate.reset();
                idle.push(deflate);
            }
        });
    }
}
