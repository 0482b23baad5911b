//! The networks for the subnets of the cluster network, and the settings of their containers.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::path::Path;

use bollard::errors::Error;
use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, ContainerSummaryStateEnum, EndpointIpamConfig, EndpointSettings, Ipam,
    IpamConfig, NetworkCreateRequest, NetworkDisconnectRequest, NetworkingConfig,
};
use hyper::Method;
use ring_runtime::{MountedFile, RuntimeError, Workload};
use ring_types::network::{HostSuffix, INTERFACE, Ipv4Net, gateway_of, subnet_of};
use ring_types::{Name, NetworkMode, RuntimeKind};
use serde_json::json;

use super::{LABEL, bridge, failed, list};
use crate::client::{error_message, status};
use crate::config::Engine;
use crate::containers::Containers;
use crate::http::libpod;

/// Label of a container with the MTU of its network. The driver needs it to restore the network.
const MTU: &str = "ring_network_mtu";

/// The name of the network with this address. It sorts before `ring_<namespace>`, so Docker before version 28 selects it for the
/// default route.
pub(super) fn name(namespace: &Name, address: Ipv4Addr) -> String {
    format!("ring-{namespace}-{}", subnet_of(address).network())
}

/// The subnet in the name of a network. None if the network is not a part of the cluster network.
pub(crate) fn subnet(name: &str) -> Option<Ipv4Net> {
    name.strip_prefix("ring-")?.rsplit_once('-')?.1.parse().ok().map(subnet_of)
}

/// The MTU of a container in the cluster network.
pub(super) fn mtu(container: &ContainerInspectResponse) -> Option<u16> {
    container.config.as_ref()?.labels.as_ref()?.get(MTU)?.parse().ok()
}

/// Puts a container with a cluster address into its subnet. It gets no alias, because the engine would then resolve the name to
/// local containers only.
pub(crate) fn attach(body: &mut ContainerCreateBody, workload: &Workload) {
    let Some(attachment) = &workload.network else { return };
    let name = name(&workload.spec.namespace, attachment.address);
    let octets = attachment.address.octets().map(|octet| format!("{octet:02x}"));
    let endpoint = EndpointSettings {
        ipam_config: Some(EndpointIpamConfig {
            ipv4_address: Some(attachment.address.to_string()),
            ..EndpointIpamConfig::default()
        }),
        // The ARP caches of neighbours stay valid when another container gets the address.
        mac_address: Some(format!("02:42:{}", octets.join(":"))),
        gw_priority: Some(1),
        ..EndpointSettings::default()
    };
    body.networking_config = Some(NetworkingConfig { endpoints_config: Some(HashMap::from([(name.clone(), endpoint)])) });
    body.labels.get_or_insert_default().insert(MTU.to_owned(), attachment.mtu.to_string());
    // The name server of ring does not know the id of the container, which is the default.
    body.hostname.get_or_insert_with(|| HostSuffix::of(workload.instance).host_name(&workload.spec.name));
    let host = body.host_config.get_or_insert_default();
    host.network_mode = Some(name);
    host.dns = Some(vec![attachment.dns.to_string()]);
    host.dns_search = Some(attachment.search(&workload.spec.namespace));
}

/// The resolver settings of a container that expects stable names. Docker's own file has `ndots:0`, so that its name server would
/// answer a name with the address of a local container that has this host name. With this file, the search domain comes first,
/// and ring answers. The DNS option `ndots:1` is no alternative, because Docker then forwards no name without a dot.
pub(crate) fn resolver_file(engine: Engine, workload: &Workload) -> Option<MountedFile> {
    const PATH: &str = "/etc/resolv.conf";
    let spec = &workload.spec;
    let has_own = spec.volumes.iter().any(|mount| Path::new(PATH).starts_with(&mount.destination));
    let applies = engine == Engine::Docker && spec.stable_name && spec.network == NetworkMode::Bridge && !has_own;
    let search = workload.network.as_ref().filter(|_| applies)?.search(&spec.namespace).join(" ");
    let content = format!("search {search}\nnameserver 127.0.0.11\n").into();
    Some(MountedFile { destination: PATH.to_owned(), content, secret: false })
}

/// Creates the network of a subnet. The inner error is the answer of the engine.
pub(super) async fn create(
    containers: &Containers,
    name: &str,
    subnet: Ipv4Net,
    mtu: u16,
) -> Result<Result<(), Error>, RuntimeError> {
    remove_stale(containers, name).await?;
    let client = &containers.client;
    if containers.config.engine == Engine::Podman {
        let send = |open| {
            client.request(move |_| libpod(client, Method::POST, "networks/create", podman_request(name, subnet, mtu, open)))
        };
        // Podman 4.1 rejects the option. A request for the version would take seconds on a busy host.
        return Ok(match send(true).await? {
            Err(error) if error_message(&error).contains("isolate") => send(false).await?.map(drop),
            created => created.map(drop),
        });
    }
    let request = client.request(|docker| async move {
        let version = docker.version().await?.version.unwrap_or_default();
        docker.create_network(docker_request(name, subnet, mtu, &version)).await.map(drop)
    });
    request.await
}

/// Removes the network of the namespace that had the subnet before. Its exited containers keep their logs.
async fn remove_stale(containers: &Containers, name: &str) -> Result<(), RuntimeError> {
    let client = &containers.client;
    let filters = HashMap::from([("label".to_owned(), vec![LABEL.to_owned()])]);
    for network in list(client, filters).await?.map_err(|error| failed(client, name, &error))? {
        let Some(stale) = network.name.as_deref().filter(|other| *other != name && subnet(other) == subnet(name)) else {
            continue;
        };
        // Podman also protects a network whose containers have exited.
        for member in containers.list(HashMap::from([("network".to_owned(), vec![stale.to_owned()])])).await? {
            if matches!(member.state, Some(ContainerSummaryStateEnum::EXITED | ContainerSummaryStateEnum::CREATED)) {
                let request = NetworkDisconnectRequest { container: member.id.unwrap_or_default(), force: Some(true) };
                // The removal reports a container that stays connected.
                let _ = client.request(|docker| async move { docker.disconnect_network(stale, request).await }).await?;
            }
        }
        let removed = client.request(|docker| async move { docker.remove_network(stale).await }).await?;
        if let Err(error) = removed
            && status(&error) != Some(404)
        {
            let mut error = failed(client, stale, &error);
            error.message = format!("{}; stop its containers, because network '{name}' needs its subnet", error.message);
            return Err(error);
        }
    }
    Ok(())
}

/// The addresses that the engine may give to containers of other programs.
fn dynamic_range(subnet: Ipv4Net) -> Ipv4Net {
    Ipv4Net::new_assert(subnet.broadcast(), 30).trunc()
}

fn docker_request(name: &str, subnet: Ipv4Net, mtu: u16, version: &str) -> NetworkCreateRequest {
    let mut options = HashMap::from([
        ("com.docker.network.driver.mtu".to_owned(), mtu.to_string()),
        ("com.docker.network.bridge.trusted_host_interfaces".to_owned(), INTERFACE.to_owned()),
    ]);
    // Docker 28 drops routed packets for unpublished ports without this mode. Docker 27 rejects the mode.
    if version.split('.').next().and_then(|major| major.parse::<u32>().ok()).is_some_and(|major| major >= 28) {
        options.insert("com.docker.network.bridge.gateway_mode_ipv4".to_owned(), "nat-unprotected".to_owned());
    }
    let addresses = IpamConfig {
        subnet: Some(subnet.to_string()),
        ip_range: Some(dynamic_range(subnet).to_string()),
        gateway: Some(gateway_of(subnet.network(), RuntimeKind::Docker).to_string()),
        auxiliary_addresses: None,
    };
    let ipam = Ipam { config: Some(vec![addresses]), ..Ipam::default() };
    NetworkCreateRequest { ipam: Some(ipam), options: Some(options), ..bridge(name) }
}

/// The network has no DNS server of Podman, because that server hides the source of the queries that it forwards.
fn podman_request(name: &str, subnet: Ipv4Net, mtu: u16, without_isolation: bool) -> String {
    let mut options = json!({ "mtu": mtu.to_string() });
    // Podman 6 drops packets between bridges by default, although ring decides about them.
    if without_isolation {
        options["isolate"] = "false".into();
    }
    let range = dynamic_range(subnet);
    let addresses = json!({
        "subnet": subnet.to_string(),
        "gateway": gateway_of(subnet.network(), RuntimeKind::Podman),
        "lease_range": { "start_ip": range.network(), "end_ip": range.hosts().next_back() },
    });
    let request = json!({
        "name": name,
        "driver": "bridge",
        "dns_enabled": false,
        "labels": { LABEL: "true" },
        "options": options,
        "subnets": [addresses],
    });
    request.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_network_contains_its_subnet() {
        let name = name(&Name::new("my-shop").unwrap(), Ipv4Addr::new(10, 160, 0, 40));
        assert_eq!(name, "ring-my-shop-10.160.0.32");
        assert_eq!(subnet(&name).unwrap().to_string(), "10.160.0.32/27");
        assert_eq!(["ring_a-10.160.0.32", "ring-my-shop", "bridge"].map(subnet), [None; 3]);
    }

    #[test]
    fn podman_does_not_isolate_the_subnets() {
        let request = podman_request("n", "10.160.0.32/27".parse().unwrap(), 1380, true);
        assert!(request.contains(r#""isolate":"false""#), "{request}");
    }

    #[test]
    fn each_docker_version_accepts_packets_from_the_tunnel() {
        let open = Some("nat-unprotected");
        for (version, mode) in [("20.10.24+dfsg1", None), ("27.5.1", None), ("28.0.0", open), ("29.1.0-rc.1", open)] {
            let request = docker_request("n", "10.160.0.32/27".parse().unwrap(), 1380, version);
            let options = request.options.unwrap();
            assert_eq!(options["com.docker.network.bridge.trusted_host_interfaces"], "ring0");
            assert_eq!(options.get("com.docker.network.bridge.gateway_mode_ipv4").map(String::as_str), mode, "{version}");
            assert_eq!(request.ipam.unwrap().config.unwrap()[0].ip_range.as_deref(), Some("10.160.0.60/30"));
        }
    }
}
