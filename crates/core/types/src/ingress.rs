//! Ingress: routes of deployments, settings of the cluster, and the view and status of an ingress node.

mod definition;
mod dns_zone;
mod labels;
mod port_set;
mod report;
mod route;
mod rules;
mod served_json;
mod settings_rules;
mod status;
mod summary;
pub(crate) mod syntax;
mod view;

use serde::{Deserialize, Serialize};

pub use definition::RouteDefinition;
pub use dns_zone::{DnsHook, DnsZone};
pub use ipnet::IpNet;
pub use labels::{LabelProblem, label_routes};
pub use port_set::PortSet;
pub use report::{CanaryCounts, Outcomes, RoutePeriod, TrafficReport};
pub use route::{Route, RouteKey, RouteProtocol, RouteTls};
pub use rules::{AllowList, Logins, RateLimit, RouteRules, ServedRules};
pub use status::{IngressStatus, LATENCY_BUCKETS, RouteMetrics, SLOW_RESPONSE, latency_quantile_micros};
pub use summary::{ClusterTraffic, ObservedCanary, RouteRates};
pub use syntax::{normal_host, normal_path};
pub use view::{
    Backend, BackendTls, IngressEntry, IngressKey, IngressOptions, IngressUpdate, IngressView, ServedAuthority, ServedCanary,
    ServedCertificate, ServedRoute,
};

/// The maximum number of routes of a deployment. Its labels can describe the same number again.
pub const MAX_ROUTES: usize = 100;
/// The path of HTTP-01 challenges. The token follows it.
pub const CHALLENGE_PATH: &str = "/.well-known/acme-challenge/";
/// The directory of Let's Encrypt.
pub const DEFAULT_ACME_DIRECTORY: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// The ingress settings of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IngressSettings {
    /// The URL of the ACME directory. None selects [`DEFAULT_ACME_DIRECTORY`].
    pub acme_directory: Option<String>,
    /// The contact address of the ACME account.
    pub acme_email: Option<String>,
    /// Additional root certificates for the connection to the ACME service, as PEM.
    pub acme_ca: Option<String>,
    /// The key id for external account binding.
    pub acme_eab_key_id: Option<String>,
    /// The secret with the base64url key for external account binding, as `NAMESPACE/NAME`.
    pub acme_eab_secret: Option<String>,
    /// The leader orders a certificate without first testing that its name leads to an ingress node.
    pub skip_dns_check: bool,
    /// Load balancers in front of the ingress nodes. Only they may name the address of a client.
    pub trusted_proxies: Vec<IpNet>,
    /// Connections from `trusted_proxies` start with a header of the PROXY protocol.
    pub proxy_protocol: bool,
    /// Headers that trusted proxies set in addition to `X-Forwarded-For`, `-Proto` and `-Port`, in lower case.
    pub trusted_headers: Vec<String>,
    /// The ports that new TCP routes may use. None selects [`PortSet::unprivileged`].
    pub tcp_ports: Option<PortSet>,
    /// The ports of TCP routes that an ingress node may take after another program has used them.
    pub takeover_ports: Option<PortSet>,
}

impl IngressSettings {
    /// The URL of the ACME directory.
    pub fn directory(&self) -> &str {
        self.acme_directory.as_deref().unwrap_or(DEFAULT_ACME_DIRECTORY)
    }

    /// The ports that new TCP routes may use.
    pub fn allowed_ports(&self) -> PortSet {
        self.tcp_ports.clone().unwrap_or_else(PortSet::unprivileged)
    }
}
