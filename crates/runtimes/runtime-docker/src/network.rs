//! The [local networks](local) of a namespace, and the network of a [subnet](cluster). Each is created for its first container, and
//! removed with the last one.
//!
//! Networks must be removed because engines have addresses for only a few dozen of them. [`Networks::acquire`] protects a network
//! while a container is created for it. Another agent of the same engine can still remove the network before the container
//! starts. It is then created again.

pub(crate) mod cluster;
pub(crate) mod local;
pub(crate) mod transition;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bollard::errors::Error;
use bollard::models::{ContainerInspectResponse, Network, NetworkCreateRequest};
use bollard::query_parameters::ListNetworksOptions;
use ring_runtime::{RuntimeError, RuntimeErrorKind, Workload};
use ring_types::{InstanceId, StartFailure};

use crate::client::{Client, error_message, status};
use crate::containers::Containers;
use crate::shared_reads::SharedReads;

/// Label of the networks that ring creates.
const LABEL: &str = "ring_network";

/// Tracks the use of networks by this driver.
#[derive(Default)]
pub(crate) struct Networks {
    /// Held while a network is created or removed.
    change_lock: tokio::sync::Mutex<()>,
    uses: Arc<Mutex<NetworkUses>>,
    cleaned: AtomicBool,
    provided: SharedReads<Result<(), RuntimeError>>,
    is_unique: SharedReads<Result<bool, RuntimeError>>,
    /// Whether all running containers of a network are also in the cluster network.
    is_in_cluster: SharedReads<Result<bool, RuntimeError>>,
}

#[derive(Default)]
struct NetworkUses {
    /// Number of containers that are being created, by network.
    needed: HashMap<String, usize>,
    /// Network that is being removed.
    removing: Option<String>,
}

impl Networks {
    /// Waits until no other task creates or removes a network.
    pub(crate) async fn lock(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.change_lock.lock().await
    }

    /// Prevents the removal of a network until the result is dropped.
    pub(crate) async fn acquire(&self, name: String) -> NetworkGuard {
        loop {
            {
                let mut uses = self.uses();
                if uses.removing.as_ref() != Some(&name) {
                    *uses.needed.entry(name.clone()).or_default() += 1;
                    return NetworkGuard { uses: Arc::clone(&self.uses), name };
                }
            }
            // The removal holds the lock, so this waits for its end.
            drop(self.lock().await);
        }
    }

    /// Marks a network as being removed until the result is dropped. None when the network is in use.
    fn remove(&self, name: &str) -> Option<RemovalGuard<'_>> {
        let mut uses = self.uses();
        if uses.needed.contains_key(name) {
            return None;
        }
        uses.removing = Some(name.to_owned());
        Some(RemovalGuard(self))
    }

    fn uses(&self) -> MutexGuard<'_, NetworkUses> {
        ring_support::lock(&self.uses)
    }
}

/// Protects a network while a container is created for it.
pub(crate) struct NetworkGuard {
    uses: Arc<Mutex<NetworkUses>>,
    name: String,
}

impl Drop for NetworkGuard {
    fn drop(&mut self) {
        let mut uses = ring_support::lock(&self.uses);
        if let Some(count) = uses.needed.get_mut(&self.name) {
            *count -= 1;
            if *count == 0 {
                uses.needed.remove(&self.name);
            }
        }
    }
}

struct RemovalGuard<'a>(&'a Networks);

impl Drop for RemovalGuard<'_> {
    fn drop(&mut self) {
        self.0.uses().removing = None;
    }
}

/// The networks that must exist for a workload.
pub(crate) fn names_for(workload: &Workload) -> Vec<String> {
    match &workload.network {
        Some(attachment) => vec![cluster::name(&workload.spec.namespace, attachment.address)],
        None => local::names(&workload.spec),
    }
}

/// Names of the ring networks of a container, also before its start.
pub(crate) fn container_networks(container: &ContainerInspectResponse) -> Vec<String> {
    let networks = container.network_settings.as_ref().and_then(|settings| settings.networks.as_ref());
    networks
        .into_iter()
        .flat_map(|networks| networks.keys())
        .filter(|name| local::is_local(name) || cluster::subnet(name).is_some())
        .cloned()
        .collect()
}

/// Whether a start failed because a network was removed after the creation of the container.
pub(crate) fn is_missing(refused: &RuntimeError) -> bool {
    refused.message.contains("network") && refused.message.contains("not found")
}

/// Creates the missing networks of a container. Returns false when it has none.
pub(crate) async fn restore(containers: &Containers, instance: InstanceId) -> Result<bool, RuntimeError> {
    let Some(container) = containers.inspect(instance).await? else { return Ok(false) };
    let networks = container_networks(&container);
    let _lock = containers.networks.lock().await;
    for name in &networks {
        ensure(containers, name, cluster::mtu(&container)).await?;
    }
    Ok(!networks.is_empty())
}

/// Removes the given networks if they have no containers. After a failure, a network is removed with the next container of its
/// namespace or at the next start of the agent.
pub(crate) async fn remove_unused(containers: &Containers, names: &[String]) {
    for name in names {
        if let Err(error) = remove(containers, name).await {
            tracing::warn!(name, %error, "cannot remove an unused network");
        }
    }
}

async fn remove(containers: &Containers, name: &str) -> Result<(), RuntimeError> {
    let _lock = containers.networks.lock().await;
    let Some(_removing) = containers.networks.remove(name) else { return Ok(()) };
    // The mark is set before this check, so that this driver creates no container between the check and the removal.
    if is_used(containers, name).await? {
        return Ok(());
    }
    let client = &containers.client;
    let ours = |network: &Network| network.labels.as_ref().is_some_and(|labels| labels.contains_key(LABEL));
    for id in find_by_name(client, name).await?.into_iter().filter(ours).filter_map(|network| network.id) {
        match client.request(|docker| async move { docker.remove_network(&id).await }).await? {
            // The network was already removed, or it is in use again.
            Err(error) if !matches!(status(&error), Some(403 | 404)) && !error_message(&error).contains("being used") => {
                return Err(failed(client, name, &error));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Whether a network has containers. Engines only protect networks with running containers.
async fn is_used(containers: &Containers, name: &str) -> Result<bool, RuntimeError> {
    let filter = HashMap::from([("network".to_owned(), vec![name.to_owned()])]);
    // Each removal of a container sends this request, and a parallel job can leave thousands of containers.
    Ok(!containers.list_at_most(filter, Some(1)).await?.is_empty())
}

/// Removes networks without containers that an earlier run of the agent left. Runs only once.
pub(crate) async fn remove_leftovers(containers: &Containers) {
    if containers.networks.cleaned.load(Ordering::Relaxed) {
        return;
    }
    let filters = HashMap::from([("label".to_owned(), vec![LABEL.to_owned()])]);
    let Ok(Ok(networks)) = list(&containers.client, filters).await else { return };
    containers.networks.cleaned.store(true, Ordering::Relaxed);
    let names: Vec<_> = networks.into_iter().filter_map(|network| network.name).collect();
    remove_unused(containers, &names).await;
}

async fn list(client: &Client, filters: HashMap<String, Vec<String>>) -> Result<Result<Vec<Network>, Error>, RuntimeError> {
    let options = ListNetworksOptions { filters: Some(filters) };
    client.request(|docker| async move { docker.list_networks(Some(options)).await }).await
}

/// Calls [`ensure`] once for all containers that wait for the network.
pub(crate) async fn provide(containers: &Containers, name: &str, mtu: Option<u16>) -> Result<(), RuntimeError> {
    let request = async {
        let _lock = containers.networks.lock().await;
        ensure(containers, name, mtu).await
    };
    containers.networks.provided.read(name, Box::pin(request)).await
}

/// Ensures that exactly one network with this name exists. Older engines can create duplicates for concurrent requests and then
/// reject the ambiguous name. One agent never sends concurrent requests. Several agents on one engine all keep the oldest
/// network. `mtu` applies only to a subnet of the cluster network.
pub(crate) async fn ensure(containers: &Containers, name: &str, mtu: Option<u16>) -> Result<(), RuntimeError> {
    let client = &containers.client;
    if remove_duplicates(client, name).await? {
        return Ok(());
    }
    let created = match cluster::subnet(name).zip(mtu) {
        Some((subnet, mtu)) => cluster::create(containers, name, subnet, mtu).await?,
        None => client.request(|docker| async move { docker.create_network(bridge(name)).await.map(drop) }).await?,
    };
    match created {
        Ok(()) => {}
        // Another client has created the network.
        Err(error) if status(&error) == Some(409) => {}
        Err(error) => return Err(failed(client, name, &error)),
    }
    remove_duplicates(client, name).await.map(drop)
}

fn bridge(name: &str) -> NetworkCreateRequest {
    NetworkCreateRequest {
        name: name.to_owned(),
        driver: Some("bridge".to_owned()),
        internal: local::is_internal(name).then_some(true),
        labels: Some(HashMap::from([(LABEL.to_owned(), "true".to_owned())])),
        ..NetworkCreateRequest::default()
    }
}

/// Whether exactly one network with this name exists.
pub(crate) async fn is_unique(containers: &Containers, name: &str) -> Result<bool, RuntimeError> {
    containers.networks.is_unique.read(name, async { Ok(find_by_name(&containers.client, name).await?.len() == 1) }).await
}

/// Whether a network with this name exists. Removes duplicates, except those in use, which the engine protects.
async fn remove_duplicates(client: &Client, name: &str) -> Result<bool, RuntimeError> {
    let all = find_by_name(client, name).await?;
    let first = oldest(&all);
    for extra in all.iter().filter_map(|network| network.id.clone()).filter(|id| Some(id) != first.as_ref()) {
        let _ = client.request(|docker| async move { docker.remove_network(&extra).await }).await?;
    }
    Ok(first.is_some())
}

/// The networks with exactly this name. The filter of the engine also matches parts of names.
async fn find_by_name(client: &Client, name: &str) -> Result<Vec<Network>, RuntimeError> {
    let filters = HashMap::from([("name".to_owned(), vec![name.to_owned()])]);
    let mut networks = list(client, filters).await?.map_err(|error| failed(client, name, &error))?;
    networks.retain(|network| network.name.as_deref() == Some(name));
    Ok(networks)
}

fn oldest(networks: &[Network]) -> Option<String> {
    // The id decides between equal times, so that all agents keep the same network.
    let oldest = networks.iter().min_by_key(|network| (network.created.clone(), network.id.clone()))?;
    oldest.id.clone()
}

fn failed(client: &Client, name: &str, error: &Error) -> RuntimeError {
    let mut failed = client.error(RuntimeErrorKind::Start(StartFailure::Network), &format!("network '{name}'"), error);
    if error_message(error).contains("address pool") {
        failed.message += "; remove unused networks, or give the engine more addresses with 'default-address-pools'";
    }
    failed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_network_is_not_removed_while_it_is_needed() {
        let networks = Networks::default();
        let (one, two) = (networks.acquire("a".to_owned()).await, networks.acquire("a".to_owned()).await);
        drop(one);
        assert!(networks.remove("a").is_none() && networks.remove("b").is_some());
        drop(two);
        let lock = networks.lock().await;
        let removing = networks.remove("a").unwrap();
        let mut needed = Box::pin(networks.acquire("a".to_owned()));
        assert!(futures::poll!(&mut needed).is_pending(), "the network is being removed");
        drop((removing, lock));
        needed.await;
    }

    #[test]
    fn the_oldest_network_is_selected() {
        let network = |id: &str, created: &str| Network {
            id: Some(id.to_owned()),
            created: Some(created.to_owned()),
            ..Network::default()
        };
        let all =
            [network("a", "2026-01-02T00:00:00Z"), network("c", "2026-01-01T00:00:00Z"), network("b", "2026-01-01T00:00:00Z")];
        assert_eq!(oldest(&all).as_deref(), Some("b"));
        assert_eq!(oldest(&[]), None);
    }
}
