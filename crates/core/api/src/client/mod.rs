//! The HTTP client for the REST API. It can use every control node of a cluster.
//!
//! If a control node is down or knows no leader, the client sends the request to the next one. All attempts of a change have the
//! same idempotency key, so that the change is made once.

mod access;
mod backups;
mod consent;
mod download;
mod endpoints;
mod error;
mod exec;
mod format_check;
mod forward;
mod hosts;
mod http;
mod images;
mod ingress;
mod jobs;
mod logs;
mod long_poll;
mod network;
mod nodes;
mod ordered;
mod problems;
mod proxy;
mod relay;
mod releases;
mod replacement;
mod resources;
mod retention;
mod send;
mod sse;
mod stop_start;
mod tls;
mod transfers;
mod trust;
mod volumes;
mod webhooks;

pub use self::http::{Route, http_client};
pub use consent::Question;
pub use download::Download;
pub use error::{ClientError, Failure};
pub use exec::{ExecReceiver, ExecSender, ExecSession};
pub use forward::Forward;
pub use hosts::{BY_HOST, HostError, Hosts};
pub use long_poll::Seen;
pub use relay::Relay;
pub use releases::ApplyOptions;
pub use sse::Follow;
pub use tls::{Trust, TrustError};
pub use trust::TokenSource;

pub use crate::tls::{Fingerprint, FingerprintError, TlsFailure};

use std::sync::Arc;
use std::time::Duration;

use ring_types::Name;

use consent::Consent;
use format_check::MatchingHosts;
use tls::TlsSettings;

/// The timeouts of a client.
#[derive(Clone, Copy, Debug)]
pub struct ClientTimeouts {
    /// Maximum time to open a connection.
    pub connect: Duration,
    /// Maximum time for one attempt.
    pub attempt: Duration,
    /// Total time for attempts while no control node is reachable.
    pub unreachable: Duration,
    /// Total time for attempts while the control nodes report that they are unavailable.
    pub unavailable: Duration,
    /// Maximum time without data on a stream. Then the client reconnects to another control node.
    pub idle: Duration,
}

impl Default for ClientTimeouts {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(2),
            attempt: Duration::from_secs(15),
            unreachable: Duration::from_secs(3),
            unavailable: Duration::from_secs(10),
            idle: Duration::from_secs(45),
        }
    }
}

/// A client for the REST API. Clones are cheap.
#[derive(Clone, Debug)]
pub struct Client {
    http: reqwest::Client,
    hosts: Arc<Hosts>,
    token: Option<Arc<str>>,
    source: Option<Arc<dyn TokenSource>>,
    traceparent: Option<Arc<str>>,
    idempotency_key: Option<Arc<str>>,
    consent: Consent,
    sends_no_traffic: bool,
    checks_format: bool,
    matching: MatchingHosts,
    context_namespace: Option<Name>,
    timeouts: ClientTimeouts,
    tls: TlsSettings,
}

impl Client {
    /// Creates a client with an optional bearer token. It trusts the certificate authorities of the operating system.
    ///
    /// # Errors
    /// [`ClientError::Setup`] if the program has not installed a TLS provider for rustls.
    pub fn new(hosts: Hosts, token: Option<String>, patience: ClientTimeouts) -> Result<Self, ClientError> {
        Self::trusting(hosts, token, patience, Trust::System)
    }

    /// One client for each address, for answers that differ between control nodes.
    pub fn for_each_host(&self) -> Vec<Self> {
        self.hosts.each().map(|hosts| Self { hosts: Arc::new(hosts), ..self.clone() }).collect()
    }

    /// Creates a client with other trust settings.
    ///
    /// # Errors
    /// As for [`Client::new`].
    pub fn trusting(hosts: Hosts, token: Option<String>, patience: ClientTimeouts, trust: Trust) -> Result<Self, ClientError> {
        if token.as_deref().is_some_and(|token| !is_header_value(token)) {
            return Err(ClientError::Setup("the API token contains a line break or another invalid character".to_owned()));
        }
        let trust = TlsSettings::new(trust, hosts.speak_tls())?;
        let http = build_http(http_builder(patience).tls_backend_preconfigured(trust.config(&[b"h2", b"http/1.1"])?))?;
        let token = token.map(Into::into);
        Ok(Self {
            http,
            hosts: Arc::new(hosts),
            token,
            source: None,
            traceparent: None,
            idempotency_key: None,
            consent: Consent::default(),
            sends_no_traffic: false,
            checks_format: true,
            matching: MatchingHosts::default(),
            context_namespace: None,
            timeouts: patience,
            tls: trust,
        })
    }

    /// Changes the timeouts, except the one for new connections.
    #[must_use]
    pub fn with_patience(mut self, patience: ClientTimeouts) -> Self {
        self.timeouts = patience;
        self
    }

    /// Sets the header `traceparent` of W3C Trace Context for all requests. A text that is invalid in a header is ignored.
    #[must_use]
    pub fn with_traceparent(mut self, traceparent: Option<&str>) -> Self {
        self.traceparent = traceparent.map(str::trim).filter(|text| is_header_value(text)).map(Into::into);
        self
    }

    /// Uses this key for all changes, so that another process can repeat them. The control nodes execute one request for each route.
    #[must_use]
    pub fn with_idempotency_key(mut self, key: &str) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Sets or removes the header [`crate::SENDS_NO_TRAFFIC`] for all requests.
    #[must_use]
    pub fn sending_no_traffic(mut self, sends_no_traffic: bool) -> Self {
        self.sends_no_traffic = sends_no_traffic;
        self
    }

    /// Stores the namespace that the context of the command line sets. Its commands resolve names with it. No request uses it.
    #[must_use]
    pub fn with_context_namespace(mut self, namespace: Option<Name>) -> Self {
        self.context_namespace = namespace;
        self
    }

    /// The namespace of [`Client::with_context_namespace`].
    pub const fn context_namespace(&self) -> Option<&Name> {
        self.context_namespace.as_ref()
    }

    /// The control nodes of the client.
    pub fn hosts(&self) -> &Hosts {
        &self.hosts
    }

    /// True if the client has a token.
    pub const fn has_token(&self) -> bool {
        self.token.is_some() || self.source.is_some()
    }
}

/// True if the token is valid in an HTTP header. Otherwise every request would fail with an error that does not mention the
/// token.
fn is_header_value(token: &str) -> bool {
    token.bytes().all(|byte| byte.is_ascii_graphic())
}

/// The HTTP settings of all requests.
fn http_builder(timeout: ClientTimeouts) -> reqwest::ClientBuilder {
    http_client(Route::Environment).connect_timeout(timeout.connect)
}

fn build_http(builder: reqwest::ClientBuilder) -> Result<reqwest::Client, ClientError> {
    builder.build().map_err(|error| ClientError::Setup(ring_types::with_causes(&error)))
}
