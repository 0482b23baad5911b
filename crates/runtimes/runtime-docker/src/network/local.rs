//! The networks of the engine that connect the containers of a namespace on one host, without the cluster network.
//!
//! Each network of a deployment is one network of the engine, which separates them and resolves the names.

use bollard::models::{ContainerInspectResponse, EndpointSettings, NetworkConnectRequest};
use ring_runtime::{RuntimeError, Workload};
use ring_types::{Name, Network, NetworkMode, Specification, StartFailure};

use super::{container_networks, failed, transition};
use crate::client::status;
use crate::config::Engine;
use crate::containers::Containers;
use crate::labels;
use crate::state::was_started;

const DEFAULT: &str = "ring_";
const OPEN: &str = "ring.open.";
const INTERNAL: &str = "ring.internal.";

/// The names of the networks of a deployment. An open one is first, because it has the default route and the published ports.
pub(crate) fn names(spec: &Specification) -> Vec<String> {
    let networks = spec.networks.all().filter(|_| spec.network == NetworkMode::Bridge);
    networks.map(|network| name(&spec.namespace, network)).collect()
}

fn name(namespace: &Name, network: Network<'_>) -> String {
    if network == Network::DEFAULT {
        return format!("{DEFAULT}{namespace}");
    }
    let start = if network.is_internal { INTERNAL } else { OPEN };
    // Both names can contain each separator. With the length, two namespaces never get the same network.
    format!("{start}{}.{namespace}.{}", namespace.as_str().len(), network.name)
}

/// Whether a network of the engine has one of these names.
pub(crate) fn is_local(name: &str) -> bool {
    [DEFAULT, OPEN, INTERNAL].iter().any(|start| name.starts_with(start))
}

pub(crate) fn is_internal(name: &str) -> bool {
    name.starts_with(INTERNAL)
}

/// Podman forwards packets between its networks. Its option `isolate` is no remedy: in version 4.3, the service forgets it when
/// a client lists the networks through the API of Docker.
pub(crate) fn check_separation(engine: Engine, workload: &Workload) -> Result<(), RuntimeError> {
    let is_separated = workload.spec.networks.all().any(|network| network != Network::DEFAULT);
    if engine == Engine::Podman && workload.network.is_none() && is_separated {
        let message = "Podman separates networks only in the cluster network: use runtime docker, or see `ring network status`";
        return Err(RuntimeError::start(StartFailure::Config, message));
    }
    Ok(())
}

/// Makes a container reachable under the name and the aliases of its deployment.
pub(crate) fn endpoint(spec: &Specification) -> EndpointSettings {
    EndpointSettings { aliases: Some(labels::aliases(spec)), ..EndpointSettings::default() }
}

/// Connects a new container to its further networks. Older engines accept only one in the request that creates it.
pub(crate) async fn connect(containers: &Containers, workload: &Workload) -> Result<(), RuntimeError> {
    let mut names = names(&workload.spec);
    let is_in_cluster = workload.network.is_some();
    if is_in_cluster {
        names = transition::needed(containers, names).await?;
    } else if names.len() < 2 {
        return Ok(());
    }
    if names.is_empty() {
        return Ok(());
    }
    let is_new = |container: &ContainerInspectResponse| !container.state.as_ref().is_some_and(was_started);
    let Some(container) = containers.inspect(workload.instance).await?.filter(is_new) else { return Ok(()) };
    let connected = container_networks(&container);
    for name in names.iter().filter(|name| !connected.contains(name)) {
        let id = container.id.clone().unwrap_or_default();
        let request = NetworkConnectRequest { container: id, endpoint_config: Some(endpoint(&workload.spec)) };
        match containers.client.request(|docker| async move { docker.connect_network(name, request).await }).await? {
            Ok(()) => {}
            // The network was removed with its last container.
            Err(error) if is_in_cluster && status(&error) == Some(404) => {}
            Err(error) => return Err(failed(&containers.client, name, &error)),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_namespaces_share_no_network() {
        let of = |namespace: &str, network| name(&Name::new(namespace).unwrap(), Network { name: network, is_internal: false });
        assert_eq!([of("shop", "default"), of("shop", "front")], ["ring_shop", "ring.open.4.shop.front"]);
        assert_ne!(of("shop.eu", "front"), of("shop", "eu.front"));
    }
}
