//! Writes to ring through its REST API. Each client repeatedly replaces its own config.

use std::net::SocketAddr;

use anyhow::{Context, Result};
use hyper::Method;
use ring_testkit::Cluster;
use serde_json::json;

use crate::connection::Connection;
use crate::load::{VALUE_BYTES, Writer};

/// Configuration of a control node without rate limits, because a single token causes the whole load.
pub const NO_LIMITS: &str = "[server.limits]\nrequests_per_second = 0\nanonymous_requests_per_second = 0\n";

/// The hosts of the control nodes in a lab.
pub const CONTROLS: [&str; 3] = ["c1", "c2", "c3"];

/// The namespace of all measured objects.
pub const NAMESPACE: &str = "figures";

/// A config that a client replaces.
#[derive(Debug, Clone)]
pub struct ConfigObject {
    name: String,
    path: String,
}

impl ConfigObject {
    /// Creates `count` configs, one for each client.
    pub async fn make(address: SocketAddr, token: &str, count: usize) -> Result<Vec<Self>> {
        let mut connection = Connection::open(address).await?.bearer(token);
        let mut objects = Vec::with_capacity(count);
        for number in 0..count {
            let name = format!("c{number}");
            let body = body(&name, &"0".repeat(VALUE_BYTES));
            let answer = connection.send(Method::POST, "/configs", body).await?.json()?;
            let id = answer["id"].as_str().with_context(|| format!("the reply contains no id: {answer}"))?;
            objects.push(Self { path: format!("/configs/{id}"), name });
        }
        Ok(objects)
    }
}

/// A client of ring with its own connection.
#[derive(Debug)]
pub struct RingWriter {
    address: SocketAddr,
    token: String,
    connection: Option<Connection>,
    object: ConfigObject,
}

impl RingWriter {
    /// Connects to `address`.
    pub async fn new(address: SocketAddr, token: &str, object: ConfigObject) -> Result<Self> {
        let connection = Connection::open(address).await?.bearer(token);
        Ok(Self { address, token: token.to_owned(), connection: Some(connection), object })
    }

    /// Creates a client for each config, and distributes the clients over `addresses`.
    pub async fn many(addresses: &[SocketAddr], token: &str, objects: &[ConfigObject]) -> Result<Vec<Self>> {
        let mut writers = Vec::with_capacity(objects.len());
        for (object, &address) in objects.iter().zip(addresses.iter().cycle()) {
            writers.push(Self::new(address, token, object.clone()).await?);
        }
        Ok(writers)
    }

    async fn connection(&mut self) -> Result<&mut Connection> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(self.address).await?.bearer(&self.token),
        };
        Ok(self.connection.insert(connection))
    }
}

impl Writer for RingWriter {
    async fn write(&mut self, value: &str) -> Result<()> {
        let body = body(&self.object.name, value);
        let path = self.object.path.clone();
        let sent = self.connection().await?.send(Method::PUT, &path, body).await;
        if sent.is_err() {
            self.connection = None;
        }
        sent?.success()
    }
}

fn body(name: &str, value: &str) -> String {
    json!({ "namespace": NAMESPACE, "name": name, "data": { "value": value } }).to_string()
}

/// The addresses of all REST APIs.
pub fn addresses(cluster: &Cluster) -> Vec<SocketAddr> {
    cluster.controls().iter().map(ring_testkit::RingNode::api).collect()
}

/// The processes of the running control nodes.
pub fn pids(cluster: &Cluster) -> Vec<i32> {
    cluster.controls().iter().filter_map(ring_testkit::RingNode::pid).collect()
}

/// A metric without labels. The request has no token, because the control node would then also ask all agents.
pub fn gauge(node: &ring_testkit::RingNode, name: &str) -> Result<f64> {
    let metrics = node.http("GET", "/metrics").send()?.body;
    metrics.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).with_context(|| format!("{name} is missing"))
}
