//! Keeps the containers of a namespace connected while only some of them are in the cluster network.
//!
//! A container with a cluster address then also joins the [local networks](super::local), with the name of its deployment as alias.

use std::collections::HashMap;
use std::io;

use bollard::models::{ContainerInspectResponse, ContainerSummary};
use hyper::Method;
use ring_runtime::{RuntimeError, RuntimeErrorKind};
use ring_types::{InstanceId, StartFailure};
use tokio::process::Command;

use super::{cluster, container_networks};
use crate::client::{FILES_TIMEOUT, error_message};
use crate::config::Engine;
use crate::containers::{Containers, absent};
use crate::http::libpod;
use crate::state::command_error;

/// The domain of the aliases in Podman. The DNS server of ring must refuse it, so that resolvers ask their next server.
const PODMAN_DOMAIN: &str = "dns.podman";

/// Those of the local networks in which containers without a cluster address run.
pub(super) async fn needed(containers: &Containers, names: Vec<String>) -> Result<Vec<String>, RuntimeError> {
    let mut needed = Vec::new();
    for name in names {
        let filters =
            HashMap::from([("network".to_owned(), vec![name.clone()]), ("status".to_owned(), vec!["running".to_owned()])]);
        let request = async { Ok(containers.list(filters).await?.iter().all(is_in_cluster)) };
        if !containers.networks.is_in_cluster.read(&name, request).await? {
            needed.push(name);
        }
    }
    Ok(needed)
}

fn is_in_cluster(container: &ContainerSummary) -> bool {
    let networks = container.network_settings.as_ref().and_then(|settings| settings.networks.as_ref());
    networks.is_some_and(|networks| networks.keys().any(|name| cluster::subnet(name).is_some()))
}

/// Corrects a Podman container with both networks before its process starts. Podman adds two default routes in random order, and
/// only one name server.
pub(crate) async fn before_start(containers: &Containers, instance: InstanceId, id: &str) -> Result<(), RuntimeError> {
    if containers.config.engine != Engine::Podman {
        return Ok(());
    }
    let networks = containers.inspect(instance).await?.as_ref().map_or_default(container_networks);
    let (subnets, others): (Vec<_>, Vec<_>) = networks.into_iter().partition(|name| cluster::subnet(name).is_some());
    let (Some(_), Some(name)) = (subnets.first(), others.first()) else { return Ok(()) };
    let (client, path) = (&containers.client, format!("containers/{id}/init"));
    if let Err(error) = client.request_within(FILES_TIMEOUT, |_| libpod(client, Method::POST, &path, String::new())).await? {
        let message = error_message(&error);
        let kind = command_error(&message)
            .map_or_else(|| RuntimeErrorKind::Start(crate::create::cause(&message)), RuntimeErrorKind::Command);
        return Err(client.error(kind, "the engine cannot start the container", &error));
    }
    let container = containers.inspect(instance).await?.ok_or_else(|| absent(instance))?;
    prefer_cluster(container, name).await.map_err(|error| {
        let message =
            format!("network '{name}': cannot set route and name servers: {error}; check that the host has `nsenter` and `ip`");
        RuntimeError::start(StartFailure::Network, message)
    })
}

/// Removes the default route through the network `name`, and makes its gateway the second name server.
async fn prefer_cluster(container: ContainerInspectResponse, name: &str) -> io::Result<()> {
    let gateway = container.network_settings.and_then(|settings| settings.networks?.remove(name)?.gateway);
    let pid = container.state.and_then(|state| state.pid);
    let (Some(gateway), Some(pid @ 1..)) = (gateway, pid) else {
        return Err(io::Error::other("the engine reports no gateway or no process"));
    };
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/proc/{pid}/ns/net")).args(["ip", "route", "flush", "exact", "0.0.0.0/0", "via"]).arg(&gateway);
    let output = command.output().await?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    // The path is empty if the workload mounts its own file.
    let Some(path) = container.resolv_conf_path.filter(|path| !path.is_empty()) else { return Ok(()) };
    let host = container.host_config.unwrap_or_default();
    let (mut servers, mut search) = (host.dns.unwrap_or_default(), host.dns_search.unwrap_or_default());
    servers.push(gateway);
    search.insert(search.len().min(1), PODMAN_DOMAIN.to_owned());
    tokio::fs::write(path, format!("search {}\nnameserver {}\n", search.join(" "), servers.join("\nnameserver "))).await
}
