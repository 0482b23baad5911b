//! The two requests of the Docker API that start a container. They are the baseline of the comparisons.

use std::path::Path;

use anyhow::{Context, Result};
use hyper::Method;
use serde_json::json;

use crate::connection::Connection;

/// Creates and starts a container, through an open connection. Without a network, Docker skips all of its network code.
pub async fn create_and_start(
    connection: &mut Connection,
    name: &str,
    (image, command): (&str, &[&str]),
    network: Option<&str>,
) -> Result<()> {
    let host = json!({ "NetworkMode": network.unwrap_or("none") });
    let body = json!({ "Image": image, "Cmd": command, "NetworkDisabled": network.is_none(), "HostConfig": host }).to_string();
    let created = connection.send(Method::POST, &format!("/containers/create?name={name}"), body).await?.json()?;
    let id = created["Id"].as_str().context("the reply contains no id of the container")?;
    connection.send(Method::POST, &format!("/containers/{id}/start"), "").await?.success()
}

/// Connects to the engine at `socket`.
pub async fn connect(socket: &Path) -> Result<Connection> {
    Connection::open_unix(socket).await
}
