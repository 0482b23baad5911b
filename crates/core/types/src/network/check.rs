//! Tests of the paths that the traffic of instances takes, and the faults that a node finds with them.

use serde::{Deserialize, Serialize};

/// The servers for the test of outgoing traffic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckTargets {
    /// `HOST:PORT` from the user. It replaces all other servers.
    pub target: Option<String>,
    /// The cluster ports of the control nodes. The node adds its own name servers.
    pub control_nodes: Vec<String>,
}

impl CheckTargets {
    /// Checks the form of [`Self::target`].
    pub fn parse_target(text: &str) -> Result<String, String> {
        let is_host = |host: &str| {
            (1..=253).contains(&host.len()) && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        };
        match text.rsplit_once(':') {
            Some((host, port)) if is_host(host) && port.parse::<u16>().is_ok_and(|port| port != 0) => Ok(text.to_owned()),
            _ => Err("write a name or an IPv4 address with a TCP port, such as db.example.com:5432".to_owned()),
        }
    }
}

/// The result for one path on one node. It never enters the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathResult {
    /// One of the constants of this type. Later releases can add paths.
    pub path: String,
    /// None if the node has not tested the path.
    pub passed: Option<bool>,
    /// The tested traffic, the cause of a failure, or the reason for no test.
    pub detail: String,
    /// The next step after a failure.
    pub remedy: Option<String>,
}

impl PathResult {
    /// Queries to the name server of the node.
    pub const DNS: &str = "dns";
    /// Queries that the name server forwards.
    pub const EXTERNAL_DNS: &str = "external_dns";
    /// TCP connections inside the cluster network.
    pub const TCP: &str = "tcp";
    /// TCP connections that leave the cluster network.
    pub const OUTGOING: &str = "outgoing";
    /// The packet filter rules of the container engines, which published ports need.
    pub const ENGINE_RULES: &str = "engine_rules";

    pub fn passed(path: &str, detail: impl Into<String>) -> Self {
        Self { path: path.to_owned(), passed: Some(true), detail: detail.into(), remedy: None }
    }

    pub fn failed(path: &str, fault: NetworkFault) -> Self {
        Self { path: path.to_owned(), passed: Some(false), detail: fault.cause, remedy: Some(fault.remedy) }
    }

    pub fn untested(path: &str, reason: impl Into<String>) -> Self {
        Self { path: path.to_owned(), passed: None, detail: reason.into(), remedy: None }
    }

    /// The results of a node that cannot run any test.
    pub fn all_untested(reason: &str) -> Vec<Self> {
        let paths = [Self::DNS, Self::EXTERNAL_DNS, Self::TCP, Self::OUTGOING, Self::ENGINE_RULES];
        paths.map(|path| Self::untested(path, reason)).into()
    }
}

/// A setting of the host that blocks the traffic of instances, and that ring does not change itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkFault {
    /// The cause and the effect.
    pub cause: String,
    /// The next step, with its command in backticks.
    pub remedy: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_a_host_and_a_port() {
        for good in ["db.example.test:5432", "192.0.2.1:1"] {
            assert_eq!(CheckTargets::parse_target(good).as_deref(), Ok(good));
        }
        for bad in ["", "db", ":80", "db:0", "db:65536", "http://db:80", "[::1]:80", "a b:80"] {
            assert!(CheckTargets::parse_target(bad).is_err(), "{bad}");
        }
    }
}
