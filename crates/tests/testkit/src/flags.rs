//! The command lines and responses of `ring` that the test support depends on. Adapt them only here when they change.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde_json::Value;

use crate::http::Request;
use crate::node::RingNode;

/// The addresses of a control node at its first start.
#[derive(Debug, Clone, Copy)]
pub struct Addresses {
    /// The address of the REST API.
    pub api: SocketAddr,
    /// The address for other nodes.
    pub cluster: SocketAddr,
}

/// The role of a node in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// A control node without an agent.
    Control,
    /// A control node with an agent in the same process, as `ring server start` creates it.
    Standalone,
    /// An agent without a control node.
    Agent,
}

impl Role {
    /// Returns the value of `--role`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Control | Self::Standalone => "control",
            Self::Agent => "agent",
        }
    }
}

/// Returns `ring cluster init`, for the first control node.
pub fn init(name: &str, at: Addresses) -> Vec<String> {
    let mut line = words(&["cluster", "init", "--name", name]);
    line.extend(control(at));
    line
}

/// Returns `ring cluster join`, for all other nodes.
pub fn join(name: &str, role: Role, members: &[SocketAddr], token: &str, at: Option<Addresses>) -> Vec<String> {
    let members: Vec<String> = members.iter().map(SocketAddr::to_string).collect();
    let mut line = words(&["cluster", "join", &members.join(","), "--token", token, "--role", role.as_str()]);
    line.extend(words(&["--name", name]));
    line.extend(at.into_iter().flat_map(control));
    line
}

/// Returns `ring cluster join` for a host that continues as the node `name`.
pub fn replace(name: &str, role: Role, members: &[SocketAddr], token: &str, at: Option<Addresses>) -> Vec<String> {
    [join(name, role, members, token, at), words(&["--replace", name])].concat()
}

/// Returns the command that starts a node. On a new host, `ring server start` also creates a cluster.
pub fn start(role: Role, at: Option<Addresses>, control_nodes: &[SocketAddr]) -> Vec<String> {
    let (command, flags) = match role {
        Role::Control => ("server", at.map(control)),
        Role::Standalone => ("server", at.map(listen)),
        Role::Agent => ("agent", None),
    };
    let mut line = words(&[command, "start"]);
    line.extend(flags.unwrap_or_default());
    if !control_nodes.is_empty() {
        let places: Vec<String> = control_nodes.iter().map(SocketAddr::to_string).collect();
        line.extend(words(&["--control-nodes", &places.join(",")]));
    }
    line
}

/// The user that the first start creates. Its password is in `RING_ADMIN_PASSWORD`.
pub const ADMIN: &str = "admin";

/// Returns the request for a reusable join token.
pub fn join_token_request(node: &RingNode, role: Role) -> Request {
    node.http("POST", "/cluster/tokens").json(&serde_json::json!({ "role": role.as_str() }))
}

/// The path that returns 200 when a control node is ready.
pub const READY: &str = "/readyz";

/// Returns the configuration file of a node, with the address of a Docker daemon and additional lines.
pub fn config_toml(docker: Option<&str>, more: &str) -> String {
    let docker = match docker {
        Some(url) => format!("[server.runtime.docker]\nenabled = true\nhost = \"{url}\"\n"),
        None => "[server.runtime.docker]\nenabled = false\n".to_owned(),
    };
    docker + more
}

/// Returns the configuration for the address of a Podman service, or for a host without one.
pub fn podman_config(url: Option<&str>) -> String {
    match url {
        Some(url) => format!("\n[server.runtime.podman]\nenabled = true\nhost = \"{url}\"\n"),
        None => "\n[server.runtime.podman]\nenabled = false\n".to_owned(),
    }
}

/// Returns the control group that the network process of a node creates. None if the host has not joined.
pub fn network_cgroup(data_dir: &Path) -> Option<String> {
    let record: Value = serde_json::from_slice(&std::fs::read(data_dir.join("identity/host.json")).ok()?).ok()?;
    Some(format!("ring/net-{}", record["node"].as_str()?))
}

/// Returns the configuration for TLS on loopback, or for plain HTTP on other addresses.
pub const fn tls_mode(tls: bool) -> &'static str {
    if tls { "[server.tls]\nmode = \"cluster\"\n" } else { "[server.tls]\nmode = \"plain\"\n" }
}

/// Returns the path of the CA certificate in a data directory.
pub fn ca_file(data_dir: &Path) -> PathBuf {
    data_dir.join("identity/ca.crt")
}

/// Finds the CA fingerprint in the startup output of a control node.
pub fn pin_in(printed: &str) -> Option<&str> {
    let (_, rest) = printed.rsplit_once("--ca-fingerprint ")?;
    rest.split_whitespace().next().filter(|pin| pin.len() == 64)
}

/// Returns the request for an API token.
pub fn login_request(node: &RingNode, password: &str) -> Request {
    node.http("POST", "/login").json(&serde_json::json!({ "username": ADMIN, "password": password }))
}

/// Returns the token in the response to one of these requests.
pub fn token_in(answer: &Value) -> Result<String> {
    let token = answer.get("token").and_then(Value::as_str);
    token.map(str::to_owned).with_context(|| format!("no token in {answer}"))
}

/// Returns the name of the leader in the response of `GET /cluster`. `None` if the control node knows no leader.
pub fn leader_in(cluster: &Value) -> Option<&str> {
    let leader = cluster.get("leader")?.as_u64()?;
    let members = cluster.get("members")?.as_array()?;
    members.iter().find(|member| member["id"].as_u64() == Some(leader))?.get("name")?.as_str()
}

/// Returns the number of voters in the response of `GET /cluster`.
pub fn voters_in(cluster: &Value) -> usize {
    let members = cluster["members"].as_array().map_or_default(Vec::as_slice);
    members.iter().filter(|member| member["role"] == "voter").count()
}

/// Returns the revision and the state digest in the response of `GET /cluster`.
pub fn digest_in(cluster: &Value) -> Option<(u64, &str)> {
    Some((cluster.get("revision")?.as_u64()?, cluster.get("state_digest")?.as_str()?))
}

/// Returns the names of the ready nodes in the response of `GET /nodes`.
pub fn ready_nodes(nodes: &Value) -> Vec<&str> {
    let list = nodes.as_array().map_or_default(Vec::as_slice);
    let ready = list.iter().filter(|node| node.get("status").and_then(Value::as_str) == Some("ready"));
    ready.filter_map(|node| node.get("name")?.as_str()).collect()
}

/// Control nodes of a test run no instances, because the test has separate agents.
fn control(at: Addresses) -> Vec<String> {
    let mut flags = listen(at);
    flags.push("--no-agent".to_owned());
    flags
}

fn listen(at: Addresses) -> Vec<String> {
    words(&["--api-listen", &at.api.to_string(), "--advertise", &at.cluster.to_string()])
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_named_by_its_member_id() {
        let members = serde_json::json!([{"id": 1, "name": "c1"}, {"id": 4, "name": "c3"}]);
        let cluster = |leader: Value| serde_json::json!({ "leader": leader, "members": members });
        assert_eq!(leader_in(&cluster(4.into())), Some("c3"));
        assert_eq!(leader_in(&cluster(Value::Null)), None);
        assert_eq!(leader_in(&cluster(2.into())), None, "the member was removed");
    }

    #[test]
    fn only_ready_nodes_count() {
        let nodes = serde_json::json!([{"name": "a1", "status": "ready"}, {"name": "a2", "status": "joining"}]);
        assert_eq!(ready_nodes(&nodes), ["a1"]);
    }
}
