//! Finds the volumes that are mounted inside another one. In a Compose project, `./data` and `./data/pg` look like one folder,
//! but they are two volumes.

use std::collections::BTreeSet;
use std::path::Path;

use ring_api::client::Client;
use ring_api::query::DeploymentQuery;
use ring_types::{MountSpec, Name};

use crate::output::print_warning;

/// The other named volumes below the mounts of `volume`.
fn nested<'a>(mounts: &'a [MountSpec], volume: &'a Name) -> impl Iterator<Item = Name> {
    let outer = mounts.iter().filter(|mount| mount.names(volume));
    let inner =
        outer.flat_map(|outer| mounts.iter().filter(|inner| Path::new(&inner.destination).starts_with(&outer.destination)));
    inner.filter(|mount| mount.holds_data() && !mount.no_backup).filter_map(MountSpec::object).filter(move |name| name != volume)
}

/// A token that cannot list deployments finds none.
pub(super) async fn inside(client: &Client, namespace: &Name, volume: &Name) -> BTreeSet<Name> {
    let query = DeploymentQuery { namespaces: vec![namespace.to_string()], ..DeploymentQuery::default() };
    let deployments = client.deployments(&query).await.unwrap_or_default();
    deployments.iter().flat_map(|deployment| nested(&deployment.volumes, volume)).collect()
}

/// A restore replaces only the volume that the user has named.
pub(super) async fn warn_in_restore(client: &Client, namespace: &Name, volume: &Name) {
    for inner in inside(client, namespace, volume).await {
        print_warning(&format!(
            "volume {namespace}/{inner} is mounted inside {namespace}/{volume}, and has its own backups: run the command for that \
             volume too"
        ));
    }
}
