//! Anonymous volumes of containers. Their storage names are the names that the engine gave them.

use std::path::Path;

use bollard::models::{ContainerInspectResponse, Mount, MountType};
use ring_runtime::{AnonymousVolumes, Workload};

use crate::config::DockerConfig;

/// Whether this is the name of an anonymous volume. An engine generates 64 hex digits, and the names of ring have a prefix.
pub(crate) fn is_anonymous(config: &DockerConfig, name: &str) -> bool {
    // A user can adopt the anonymous volume of an earlier container as an external volume.
    let is_external = config.external_volumes.iter().any(|listed| listed.split_once('/').is_some_and(|(_, own)| own == name));
    name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) && !is_external
}

/// The writable anonymous volumes of a container, from its image and from its mounts.
pub(crate) fn of_container(config: &DockerConfig, container: ContainerInspectResponse) -> AnonymousVolumes {
    let writable = container.mounts.into_iter().flatten().filter(|mount| mount.rw != Some(false));
    writable.filter_map(|mount| mount.destination.zip(mount.name)).filter(|(_, name)| is_anonymous(config, name)).collect()
}

/// The mounts of the slot volumes that the image declares. They replace the new volumes that the engine would create.
pub(crate) fn image_mounts(workload: &Workload) -> impl Iterator<Item = Mount> {
    let in_spec = |destination: &str| {
        let tmpfs = workload.spec.container.iter().flat_map(|options| options.tmpfs.keys());
        workload.spec.volumes.iter().map(|v| &v.destination).chain(tmpfs).any(|own| Path::new(own) == Path::new(destination))
    };
    workload.data.slot_volumes.iter().filter(move |(destination, _)| !in_spec(destination)).map(|(destination, name)| Mount {
        typ: Some(MountType::VOLUME),
        source: Some(name.clone()),
        target: Some(destination.clone()),
        ..Mount::default()
    })
}
