//! Warns if a backup omits a folder inside its mount. In a Compose project, `./data` and `./data/pg` look like one folder, but
//! they are two volumes.

use std::collections::BTreeSet;
use std::path::Path;

use ring_api::client::Client;
use ring_api::query::DeploymentQuery;
use ring_types::{MountSpec, Name, Specification};

use crate::output::print_warning;

/// The other named volumes below the mounts of `volume`.
fn nested<'a>(mounts: &'a [MountSpec], volume: &'a Name) -> impl Iterator<Item = Name> {
    let outer = mounts.iter().filter(|mount| mount.names(volume));
    let inner =
        outer.flat_map(|outer| mounts.iter().filter(|inner| Path::new(&inner.destination).starts_with(&outer.destination)));
    inner.filter_map(MountSpec::object).filter(move |name| name != volume)
}

fn warn(namespace: &Name, outer: &Name, inner: &Name, step: &str) {
    print_warning(&format!("backups of {namespace}/{outer} omit volume {namespace}/{inner}, which is mounted inside it: {step}"));
}

/// For a command about one volume. A token that cannot list deployments gets no warning.
pub(super) async fn warn_in_command(client: &Client, namespace: &Name, volume: &Name) {
    let query = DeploymentQuery { namespaces: vec![namespace.to_string()], ..DeploymentQuery::default() };
    let mut omitted = BTreeSet::new();
    for deployment in client.deployments(&query).await.unwrap_or_default() {
        omitted.extend(nested(&deployment.volumes, volume));
    }
    for inner in omitted {
        warn(namespace, volume, &inner, "run the command for that volume too");
    }
}

/// For the backup policies of a project.
pub(super) fn warn_in_project(specs: &[&Specification]) {
    let volumes = specs.iter().flat_map(|spec| spec.named_volumes());
    let saved: BTreeSet<_> = volumes.filter(|(mount, _)| mount.backup.is_some()).map(|(_, name)| name).collect();
    for outer in &saved {
        let inside = specs.iter().flat_map(|spec| nested(&spec.volumes, outer).map(|inner| (&spec.namespace, inner)));
        for (namespace, inner) in inside.filter(|(_, inner)| !saved.contains(inner)).collect::<BTreeSet<_>>() {
            warn(namespace, outer, &inner, "add backup to its mount too");
        }
    }
}
