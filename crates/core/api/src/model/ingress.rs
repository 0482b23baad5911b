//! Ingress nodes, their settings and the routes that they serve.

use std::net::SocketAddr;

use ring_types::{DeploymentId, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The ingress of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ingress {
    /// The settings of all ingress nodes.
    pub settings: IngressSettings,
    /// The nodes with the ingress role, sorted by name.
    pub nodes: Vec<IngressNode>,
}

/// The ingress settings of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IngressSettings {
    /// Directory URL of the ACME service that issues certificates.
    pub acme_directory: String,
    /// Contact address of the ACME account.
    pub acme_email: Option<String>,
    /// Additional root certificates for the connection to the ACME service, as PEM.
    pub acme_ca: Option<String>,
    /// Key id for external account binding.
    pub acme_eab_key_id: Option<String>,
    /// The secret with the key for external account binding, as `NAMESPACE/NAME`. Null for a token with limited namespaces.
    pub acme_eab_secret: Option<String>,
    /// Before an order, the leader tests that the name leads to an ingress node.
    pub dns_check: bool,
    /// Networks of the load balancers that may name the address of a client.
    pub trusted_proxies: Vec<String>,
    /// Connections from trusted proxies start with a header of the PROXY protocol.
    pub proxy_protocol: bool,
    /// Headers that trusted proxies set in addition to `X-Forwarded-For`, `-Proto` and `-Port`.
    #[serde(default)]
    pub trusted_headers: Vec<String>,
    /// The ports that new TCP routes may use, such as `25,5000-5999` or `none`.
    pub tcp_ports: Option<String>,
    /// The ports of TCP routes that an ingress node may take after another program has used them.
    pub takeover_ports: Option<String>,
}

/// The current state of a node with the ingress role.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IngressNode {
    /// Node id.
    pub id: NodeId,
    /// Node name.
    pub name: String,
    /// The address that the node reports.
    pub address: String,
    /// The node has sent the status of its ingress process. A node without a running agent can still serve requests.
    pub answered: bool,
    /// The open ports.
    #[schema(value_type = Vec<String>)]
    pub listening: Vec<SocketAddr>,
    /// Number of open client connections.
    pub connections: u64,
    /// Current problems, each with its next step.
    pub problems: Vec<String>,
}

/// Body of `PUT /ingress`. Absent fields keep their values. An empty text or list restores the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigureIngress {
    /// Directory URL of the ACME service. The default is Let's Encrypt.
    pub acme_directory: Option<String>,
    /// Contact address of the ACME account.
    pub acme_email: Option<String>,
    /// Additional root certificates for the connection to the ACME service, as PEM.
    pub acme_ca: Option<String>,
    /// Key id for external account binding.
    pub acme_eab_key_id: Option<String>,
    /// The secret with the base64url key for external account binding, as `NAMESPACE/NAME`.
    pub acme_eab_secret: Option<String>,
    /// Before an order, test that the name leads to an ingress node.
    pub dns_check: Option<bool>,
    /// Addresses or networks of the load balancers that may name the address of a client.
    pub trusted_proxies: Option<Vec<String>>,
    /// Connections from trusted proxies start with a header of the PROXY protocol.
    pub proxy_protocol: Option<bool>,
    /// Headers that trusted proxies set in addition to `X-Forwarded-For`, `-Proto` and `-Port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trusted_headers: Option<Vec<String>>,
    /// The ports that new TCP routes may use, such as `25,5000-5999` or `none`. The default is `1024-65535`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp_ports: Option<String>,
    /// The ports of TCP routes that an ingress node may take after another program has used them. The default is `none`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub takeover_ports: Option<String>,
}

/// Body of `PUT /nodes/{id}/ingress`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetIngressRole {
    /// The node serves all routes, and receives the private keys of their certificates.
    pub enabled: bool,
}

/// A route with its deployment. For unusable labels, the fields from `host` to `redirect` are null.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListedRoute {
    /// The name in logs and metrics: host and path, or `tcp:PORT`.
    pub route: String,
    /// Host name. Null for TCP.
    pub host: Option<String>,
    /// Path prefix. Null for TCP.
    pub path: Option<String>,
    /// Port of the ingress nodes. Only TCP routes have it.
    #[schema(minimum = 1, maximum = 65535)]
    pub listen: Option<u16>,
    /// Port of the instances. Null for a redirect.
    #[schema(minimum = 1, maximum = 65535)]
    pub port: Option<u16>,
    /// `http`, `h2c` or `tcp`.
    pub protocol: Option<String>,
    /// Source of the certificate: `auto`, `off` or `secret`.
    pub tls: Option<String>,
    /// Target of the redirect.
    pub redirect: Option<String>,
    /// Namespace.
    pub namespace: String,
    /// Name of the deployment.
    pub deployment: String,
    /// Id of the deployment.
    pub deployment_id: DeploymentId,
    /// `manifest` or `labels`.
    pub source: String,
    /// Number of instances that receive requests.
    pub ready: u32,
    /// The reason why the route does not work, with the next step.
    pub problem: Option<String>,
    /// The rules that the manifest sets, such as `allow` and `basic_auth`.
    #[serde(default)]
    pub rules: Vec<String>,
    /// The ingress connects to the instances with TLS.
    #[serde(default)]
    pub instance_tls: bool,
}
