//! All limits and timeouts of the proxy.

use std::time::Duration;

/// The limits that the caller can change. A timeout can take effect up to two ticks late.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The time from a new connection to its first complete request header, including PROXY header and TLS handshake.
    /// Later HTTP/1 headers get the same time from their first byte. Default: 10 seconds.
    pub header_timeout: Duration,
    /// The proxy closes an HTTP connection after this time without a request in progress. Default: 75 seconds.
    pub idle_timeout: Duration,
    /// The same for a trusted proxy. It must close first, because it could otherwise send a request on a closing connection.
    /// Google waits for 10 minutes, and Cloudflare for 15. Default: 20 minutes.
    pub proxy_idle_timeout: Duration,
    /// The longest pause of a peer that does not read a body, or does not send the rest of it. Default: 60 seconds.
    /// The sender of a response or an h2c request without a length may be quiet. WebSockets and TCP routes are exempt.
    pub body_timeout: Duration,
    /// A request tries for this time to reach an instance. Requests also wait until this time after their route lost
    /// its last instance. Default: 10 seconds.
    pub backend_wait: Duration,
    /// The time for one attempt to connect to an instance. Default: 1.5 seconds.
    pub connect_timeout: Duration,
    /// The time for a TLS handshake with an instance. Default: 5 seconds.
    pub handshake_timeout: Duration,
    /// Open client connections on all ports. The proxy closes further connections immediately. Default: 50,000.
    pub max_connections: usize,
    /// The shortest period in a report about the requests of routes. Default: 3 seconds.
    pub report_period: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            header_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(75),
            proxy_idle_timeout: Duration::from_mins(20),
            body_timeout: Duration::from_mins(1),
            backend_wait: Duration::from_secs(10),
            connect_timeout: Duration::from_millis(1500),
            handshake_timeout: Duration::from_secs(5),
            max_connections: 50_000,
            report_period: Duration::from_secs(3),
        }
    }
}

/// One client address can have at most the limit of connections divided by this number.
pub(crate) const CLIENT_SHARE: usize = 5;
/// Each thread checks its deadlines and passes on its access log at this interval.
pub(crate) const TICK: Duration = Duration::from_millis(250);
/// The size of a request or response header. A larger request header gets status 431.
pub(crate) const MAX_HEADER_BYTES: usize = 64 * 1024;
/// The fields of a request header. More fields get status 431. The HTTP/1 parser of hyper has the same limit.
pub(crate) const MAX_HEADER_FIELDS: usize = 100;
/// The size of a header of the PROXY protocol.
pub(crate) const MAX_PROXY_HEADER_BYTES: usize = 4096;
/// The length of the token of an HTTP-01 challenge.
pub(crate) const MAX_TOKEN_BYTES: usize = 256;
/// Concurrent requests on one HTTP/2 connection.
pub(crate) const MAX_STREAMS: u32 = 100;
/// An HTTP/2 connection ends if this many streams are reset before the proxy accepts them, or are reset for errors.
pub(crate) const MAX_RESETS: usize = 100;
/// An HTTP/2 connection ends if its client cancels more requests before their response within [`CANCEL_PERIOD`].
pub(crate) const MAX_CANCELS: u32 = 500;
/// See [`MAX_CANCELS`].
pub(crate) const CANCEL_PERIOD: Duration = Duration::from_secs(10);
/// The unread bytes of one HTTP/2 stream.
pub(crate) const STREAM_WINDOW: u32 = 512 * 1024;
/// The unread bytes of all HTTP/2 streams of one client connection.
pub(crate) const CONNECTION_WINDOW: u32 = 2 * 1024 * 1024;
/// After its last response, a connection or stream discards input for at most this time.
/// Many clients read only after their upload. A shorter [`Limits::body_timeout`] also applies to a connection.
pub(crate) const LINGER: Duration = Duration::from_secs(30);
/// It ends earlier after this time without input.
pub(crate) const LINGER_PAUSE: Duration = Duration::from_secs(5);
/// The kernel probes a silent peer after this time, and then at this interval. Three lost probes end the connection.
pub(crate) const TCP_KEEPALIVE: Duration = Duration::from_secs(30);
/// The pause after a failure to accept a connection.
pub(crate) const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The clients whose requests an ingress process counts for `rate_limit`. Failed logins have a second table of this size.
pub(crate) const MAX_BUCKETS: usize = 100_000;
/// A client may send this many wrong logins to a route together. A page with an outdated password sends one for each file.
pub(crate) const FAILED_LOGIN_BURST: u32 = 30;
/// After [`FAILED_LOGIN_BURST`], a client may send one wrong login in this time.
pub(crate) const FAILED_LOGIN_INTERVAL: Duration = Duration::from_secs(3);
/// A response with at most this length stays uncompressed.
pub(crate) const MIN_COMPRESSED_BYTES: u64 = 1024;
/// The responses that one thread compresses at the same time. Each needs about 300 KiB, and further ones stay uncompressed.
pub(crate) const MAX_COMPRESSORS: usize = 256;
/// The compressors that one thread keeps for later responses.
pub(crate) const MAX_IDLE_COMPRESSORS: usize = 16;
/// After this much input, a compressed response sends its output, so that the thread can serve other requests.
pub(crate) const COMPRESS_BATCH_BYTES: usize = 128 * 1024;
/// The proxy prefers other instances for this time after a failed connection.
pub(crate) const AVOID_FAILED: Duration = Duration::from_secs(2);
/// The pause between attempts while no instance works.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// An idempotent request without a body is sent on at most this many new connections.
pub(crate) const MAX_SENDS: u32 = 3;
/// The proxy compares the load of all instances of a route up to this number, and of two random instances above it.
pub(crate) const MAX_COMPARED: usize = 8;
/// The proxy closes a connection to an instance after this time without a request.
pub(crate) const POOL_IDLE: Duration = Duration::from_secs(30);
/// A request that cannot be repeated only uses an HTTP/1 connection with a shorter pause. Some servers close after 2 seconds.
pub(crate) const POOL_FRESH: Duration = Duration::from_secs(1);
/// Idle connections of one thread to one instance.
pub(crate) const MAX_POOLED: usize = 1024;
/// A thread passes on its access log when it has this size.
pub(crate) const LOG_BATCH_BYTES: usize = 64 * 1024;
/// The batches that can wait for the writer of the access log. The proxy drops and counts further lines.
pub(crate) const LOG_BATCHES: usize = 64;
/// The access log shortens each text from a client to this length.
pub(crate) const LOG_FIELD_BYTES: usize = 1024;
/// The access log gets method and path of an invalid HTTP/1 request from this many bytes.
pub(crate) const LOG_REJECTED_LINE_BYTES: usize = 256;
/// A WebSocket or TCP connection that one side has closed ends after this time without data.
pub(crate) const HALF_CLOSED_IDLE: Duration = Duration::from_mins(10);
/// A longer period is not reported, because its rates are not current. This happens after the agent was stopped.
pub(crate) const MAX_REPORT_PERIOD: Duration = Duration::from_secs(30);
/// A period contains only this many routes, those with the most requests.
pub(crate) const MAX_REPORTED_ROUTES: usize = 1000;
/// A stopping proxy waits for this time for the writer of the access log.
pub(crate) const LOG_STOP_WAIT: Duration = Duration::from_secs(1);
