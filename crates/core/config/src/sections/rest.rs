//! TLS and limits of the REST API.

use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::key::{Kind, key};
use crate::section::section;

/// TLS mode of the REST API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TlsMode {
    /// TLS, and plain HTTP on loopback.
    #[default]
    Auto,
    /// TLS on all addresses, with a certificate of the cluster's authority.
    Cluster,
    /// Plain HTTP on all addresses.
    Plain,
}

impl Kind for TlsMode {
    const KIND: &'static str = "`auto`, `cluster` or `plain`";
}

const NO_CONNECTION: &str = "the API would accept no connection; write a higher number, or remove the key";

section! {
    /// `[server.tls]`
    #[serde(deny_unknown_fields)]
    pub struct TlsSection {
        mode: TlsMode =>
            key(
                "TLS of the REST API: `auto` uses TLS except on loopback, `cluster` uses TLS on all addresses, `plain` uses \
                 plain HTTP on all addresses (like `--plain-http`)",
                r#""cluster""#,
            )
            .default("auto");
        certificate: Option<PathBuf> =>
            key(
                "PEM file with a certificate for the REST API and its chain; ring reloads it after a change",
                r#""/etc/ring/api.pem""#,
            )
            .default("issued by the cluster");
        key: Option<PathBuf> => key("PEM file with the key of that certificate", r#""/etc/ring/api.key""#);
        names: Vec<String> =>
            key("additional names or addresses of this host in the certificate that the cluster issues", r#"["ring.example.com"]"#)
                .warn_unless(is_host_name, "write a host name without scheme and port, such as ring.example.com");
    }
}

section! {
    /// `[server.limits]`
    #[derive(Copy)]
    #[serde(deny_unknown_fields)]
    pub struct LimitsSection {
        connections: Option<usize> =>
            key("open connections to the REST API", "1000")
                .default("4096")
                .warn_unless(|limit| limit != "0", NO_CONNECTION);
        connections_per_address: Option<usize> =>
            key("open connections from one address (for IPv6, from one /64 network)", "1000")
                .default("2048")
                .warn_unless(|limit| limit != "0", NO_CONNECTION);
        handshakes_per_second: Option<u32> =>
            key("new TLS connections per second from one address; `0`: no limit", "500").default("200");
        requests_per_second: Option<u32> => key("requests per second with one token; `0`: no limit", "500").default("2000");
        anonymous_requests_per_second: Option<u32> =>
            key("requests per second without a valid token from one address; `0`: no limit", "500").default("100");
        streams_per_token: Option<u32> =>
            key("open log, event and exec streams with one token; `0`: no limit", "500").default("64");
    }
}

/// No client could match another text in a certificate.
fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || "-_*".contains(c));
    name.parse::<IpAddr>().is_ok() || name.split('.').all(is_label)
}
