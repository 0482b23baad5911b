//! Finds the process or container that occupies a published port.

use std::fs;

use bollard::models::{ContainerInspectResponse, ContainerSummary, PortSummaryTypeEnum};
use ring_runtime::RuntimeError;
use ring_types::{DeploymentId, InstanceId, StartFailure};
use tokio::task::spawn_blocking;

use crate::containers::Containers;
use crate::labels;

/// A port of the host that a container publishes.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PublishedPort {
    port: u16,
    protocol: String,
}

/// Adds the port and its current user to an error about an occupied port. Other errors are returned unchanged.
pub(crate) async fn explain_conflict(containers: &Containers, instance: InstanceId, refused: RuntimeError) -> RuntimeError {
    let occupied = ["port is already allocated", "address already in use"].iter().any(|words| refused.message.contains(words));
    let Ok(Some(container)) = containers.inspect(instance).await else { return refused };
    let Some(port) = published(&container).into_iter().find(|port| occupied && mentions_port(&refused.message, port.port)) else {
        return refused;
    };
    let user = match container_at(containers, &port, &container).await {
        Some(container) => Some(container),
        None if containers.is_local() => process_at(port.clone()).await,
        None => None,
    };
    let by = user.map_or_else(String::new, |user| format!(" by {user}"));
    let message = format!(
        "port {}/{} of the host is already in use{by}; publish another port, or stop the program that uses this one",
        port.port, port.protocol
    );
    RuntimeError::start(StartFailure::Network, message)
}

fn published(container: &ContainerInspectResponse) -> Vec<PublishedPort> {
    let bindings = container.host_config.as_ref().and_then(|host| host.port_bindings.as_ref());
    let mut found = Vec::new();
    for (target, bindings) in bindings.into_iter().flatten() {
        let protocol = target.split_once('/').map_or("tcp", |(_, protocol)| protocol);
        let ports = bindings.iter().flatten().filter_map(|binding| binding.host_port.as_ref()?.parse().ok());
        found.extend(ports.map(|port| PublishedPort { port, protocol: protocol.to_owned() }));
    }
    found
}

/// Whether the message contains the port. Engines write it after a colon.
fn mentions_port(message: &str, port: u16) -> bool {
    let port = port.to_string();
    message
        .split(':')
        .any(|part| part.strip_prefix(port.as_str()).is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit())))
}

/// Another container of the engine that publishes the port.
async fn container_at(containers: &Containers, port: &PublishedPort, own: &ContainerInspectResponse) -> Option<String> {
    let all = containers.list(std::collections::HashMap::new()).await.ok()?;
    let user = all.into_iter().find(|other| other.id != own.id && publishes(other, port))?;
    container_text(&user, own.config.as_ref().and_then(|config| labels::deployment(config.labels.as_ref()?)))
}

/// The name of a container of ring contains its namespace and deployment, which the reader of the message may not be allowed to
/// know. So the container of another deployment appears with its id.
fn container_text(container: &ContainerSummary, own: Option<DeploymentId>) -> Option<String> {
    let is_foreign = container.labels.as_ref().and_then(labels::deployment).is_some_and(|deployment| Some(deployment) != own);
    let name = if is_foreign { container.id.as_ref()?.get(..12)? } else { container.names.as_ref()?.first()?.as_str() };
    Some(format!("container '{}'", name.trim_start_matches('/')))
}

fn publishes(container: &ContainerSummary, port: &PublishedPort) -> bool {
    let protocol = match port.protocol.as_str() {
        "udp" => PortSummaryTypeEnum::UDP,
        _ => PortSummaryTypeEnum::TCP,
    };
    container.ports.iter().flatten().any(|other| other.public_port == Some(port.port) && other.typ == Some(protocol))
}

/// A process on this host that has opened the port. Processes of other users are visible only to root.
async fn process_at(port: PublishedPort) -> Option<String> {
    spawn_blocking(move || {
        let tables = ["", "6"].map(|version| format!("/proc/net/{}{version}", port.protocol));
        let mut inodes = tables.iter().filter_map(|table| inode(&fs::read_to_string(table).ok()?, port.port));
        inodes.find_map(|inode| owner(&inode))
    })
    .await
    .ok()
    .flatten()
}

/// The inode of the socket that is bound to a port, from a kernel table. Sockets with a remote port are connections and are
/// skipped.
fn inode(table: &str, port: u16) -> Option<String> {
    let rows = table.lines().skip(1).map(|row| row.split_ascii_whitespace().collect::<Vec<_>>());
    let is_bound = |row: &Vec<&str>| {
        let port_of = |field: usize| row.get(field).and_then(|address| u16::from_str_radix(address.split_once(':')?.1, 16).ok());
        port_of(1) == Some(port) && port_of(2) == Some(0)
    };
    rows.into_iter().find(is_bound).and_then(|row| row.get(9).map(|inode| (*inode).to_owned()))
}

fn owner(inode: &str) -> Option<String> {
    let socket = format!("socket:[{inode}]");
    let pids = fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let has_it = |pid: &u32| {
        let open = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        open.filter_map(|file| fs::read_link(file.path()).ok()).any(|target| target.to_str() == Some(&socket))
    };
    let pid = pids.into_iter().find(has_it)?;
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    Some(format!("process '{}' ({pid})", name.trim_end()))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    use super::*;

    #[test]
    fn the_container_of_another_deployment_has_no_name() {
        let [own, other] = [1, 2].map(|n| format!("00000000-0000-0000-0000-00000000000{n}"));
        for (label, expected) in [(Some(&own), "shop_web_1"), (None, "shop_web_1"), (Some(&other), "0123456789ab")] {
            let container = ContainerSummary {
                id: Some("0123456789abcdef".to_owned()),
                names: Some(vec!["/shop_web_1".to_owned()]),
                labels: label.map(|id| [(labels::DEPLOYMENT.to_owned(), id.clone())].into()),
                ..ContainerSummary::default()
            };
            assert_eq!(container_text(&container, own.parse().ok()), Some(format!("container '{expected}'")));
        }
    }

    #[test]
    fn the_port_of_a_refusal_is_found() {
        let docker = "driver failed programming external connectivity: Bind for 0.0.0.0:8080 failed: port is already allocated";
        assert!(mentions_port(docker, 8080) && !mentions_port(docker, 80) && !mentions_port(docker, 808));
        assert!(mentions_port("listen tcp4 0.0.0.0:53: bind: address already in use", 53));
        assert!(mentions_port("listen tcp6 [::]:53: bind: address already in use", 53));
    }

    #[tokio::test]
    async fn the_process_that_has_a_port_open_is_named() {
        let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
        let udp = UdpSocket::bind("[::1]:0").or_else(|_| UdpSocket::bind("127.0.0.1:0")).unwrap();
        let own = format!("({})", std::process::id());
        for (port, protocol) in [(tcp.local_addr().unwrap().port(), "tcp"), (udp.local_addr().unwrap().port(), "udp")] {
            let found = process_at(PublishedPort { port, protocol: protocol.to_owned() }).await.unwrap();
            assert!(found.contains(&own), "{found}");
        }
    }
}
