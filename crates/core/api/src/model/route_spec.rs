//! Routes in the form of a manifest.

use ring_types::Span;
use ring_types::ingress::{Route, RouteProtocol, RouteTls};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One entry of `routes` in a manifest. Absent fields have their default, or do not apply to the route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RouteSpec {
    /// DNS name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Prefix of whole segments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Port of the instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 65535)]
    pub port: Option<u16>,
    /// Protocol of the instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<RouteProtocol>,
    /// Port of the ingress nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 65535)]
    pub listen: Option<u16>,
    /// The host gets a certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<bool>,
    /// Secret with the chain and the private key as PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Requests without TLS get a redirect to HTTPS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https_redirect: Option<bool>,
    /// Target of a permanent redirect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub redirect: Option<String>,
    /// Instances receive the path without the prefix.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strip_path: Option<bool>,
    /// Connections start with a header of the PROXY protocol, version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy_protocol: Option<bool>,
    /// Maximum time between the end of a request and the start of its response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
}

impl From<&Route> for RouteSpec {
    fn from(route: &Route) -> Self {
        let default = Route::default();
        // The pattern has no `..`, so that a new field of a route does not compile without its place here.
        let Route { host, path, port, protocol, listen, tls, https_redirect, redirect, strip_path, proxy_protocol, timeout } =
            route.clone();
        Self {
            host: (!host.is_empty()).then_some(host),
            path: (path != default.path).then_some(path),
            port: (port != 0).then_some(port),
            protocol: (protocol != default.protocol).then_some(protocol),
            listen,
            tls: (tls == RouteTls::Off && protocol != RouteProtocol::Tcp).then_some(false),
            certificate: if let RouteTls::Secret(name) = tls { Some(name) } else { None },
            https_redirect: (!https_redirect).then_some(false),
            redirect,
            strip_path: strip_path.then_some(true),
            proxy_protocol: proxy_protocol.then_some(true),
            timeout: (timeout != default.timeout).then_some(timeout),
        }
    }
}
