//! A route in the specification of a deployment.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Span;
use crate::outcome::status::words;

/// The protocol between an ingress node and an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RouteProtocol {
    /// HTTP/1.1, including WebSockets.
    #[default]
    Http,
    /// HTTP/2 without TLS, as for gRPC.
    H2c,
    /// The unchanged bytes of a TCP connection.
    Tcp,
}

words!(RouteProtocol { Http = "http", H2c = "h2c", Tcp = "tcp" });

impl RouteProtocol {
    /// The word of a manifest for instances with or without TLS.
    pub fn name(self, with_tls: bool) -> &'static str {
        match self {
            Self::Http if with_tls => "https",
            Self::H2c if with_tls => "h2",
            plain => plain.as_str(),
        }
    }
}

/// The source of the certificate of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RouteTls {
    /// The leader orders it from the ACME service.
    #[default]
    Auto,
    /// The route needs no certificate. TCP routes always have this value.
    Off,
    /// A secret of the namespace contains the chain and the private key as PEM.
    Secret(String),
}

/// Publishes a port of a worker on all ingress nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// A DNS name in lowercase ASCII, without a final dot. A first label `*` matches one label. Empty for TCP.
    pub host: String,
    /// A prefix of whole segments. It starts with `/`, and only the root ends with it.
    pub path: String,
    /// The port of the instances. Zero for a redirect.
    pub port: u16,
    /// The protocol of the instances.
    pub protocol: RouteProtocol,
    /// The port of the ingress nodes. Only TCP routes have it.
    pub listen: Option<u16>,
    /// The source of the certificate.
    pub tls: RouteTls,
    /// Requests without TLS get a redirect to HTTPS. It has no effect with [`RouteTls::Off`].
    pub https_redirect: bool,
    /// An absolute URL. Requests get a permanent redirect to it, with the rest of their path and their query.
    pub redirect: Option<String>,
    /// Instances receive the path without the prefix.
    pub strip_path: bool,
    /// Connections of a TCP route start with a header of the PROXY protocol, version 2.
    pub proxy_protocol: bool,
    /// The longest time between the end of a request and the start of its response.
    pub timeout: Span,
}

impl Default for Route {
    fn default() -> Self {
        Self {
            host: String::new(),
            path: "/".to_owned(),
            port: 0,
            protocol: RouteProtocol::Http,
            listen: None,
            tls: RouteTls::Auto,
            https_redirect: true,
            redirect: None,
            strip_path: false,
            proxy_protocol: false,
            timeout: Span::seconds(300),
        }
    }
}

impl Route {
    /// The requests or connections that the route receives.
    pub fn key(&self) -> RouteKey {
        RouteKey::new(self.listen, &self.host, &self.path)
    }
}

/// Identifies a route in the cluster. Its text is the name of the route in lists, logs and metrics.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RouteKey {
    /// Requests for a host and a path.
    Http {
        /// See [`Route::host`].
        host: String,
        /// See [`Route::path`].
        path: String,
    },
    /// Connections to a port of the ingress nodes.
    Tcp(u16),
}

impl RouteKey {
    pub(super) fn new(listen: Option<u16>, host: &str, path: &str) -> Self {
        listen.map_or_else(|| Self::Http { host: host.to_owned(), path: path.to_owned() }, Self::Tcp)
    }
}

impl fmt::Display for RouteKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Http { host, path } => write!(f, "{host}{path}"),
            Self::Tcp(port) => write!(f, "tcp:{port}"),
        }
    }
}
