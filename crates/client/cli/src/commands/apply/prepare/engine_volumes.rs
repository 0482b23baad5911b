//! Warns about data that Compose has in the local engine, because the volumes of the cluster start empty.

use std::collections::BTreeSet;

use ring_types::{VolumeDriver, VolumeKind};

use super::deployed::Deployed;
use crate::commands::apply::loaded::LoadedManifest;
use crate::output::print_warning;
use crate::push::Engine;

pub(super) async fn warn(loaded: &LoadedManifest, deployed: &Deployed) {
    let Some(project) = loaded.project.as_ref().map(|project| &project.loaded) else { return };
    let (namespace, mounts) = (&project.namespace, loaded.specs().flat_map(|spec| &spec.volumes));
    let plain = mounts.filter(|one| one.kind == VolumeKind::Volume && one.driver == VolumeDriver::Local && one.upload.is_none());
    let new: BTreeSet<_> =
        plain.map(|one| &one.source).filter(|name| !name.is_empty() && !deployed.has_volume(namespace, name)).collect();
    if new.is_empty() {
        return;
    }
    // Without an engine, Compose has not run here.
    let existing = async { Engine::detect().await?.volumes().await }.await.unwrap_or_default();
    let command = |name: &String| {
        // A volume with the key `name` has no prefix.
        let local = [format!("{}_{name}", project.name), name.clone()].into_iter().find(|local| existing.contains(local))?;
        Some(format!("\n  docker run --rm -v {local}:/data:ro busybox tar -cC /data . | ring volume import {namespace}/{name} -"))
    };
    let commands: String = new.into_iter().filter_map(command).collect();
    if !commands.is_empty() {
        print_warning(&format!(
            "new volumes start without the data that Compose has on this machine; to copy it, stop Compose and run:{commands}\n\
             hint: an import needs a new volume, so after an apply first run: ring delete; ring volume delete {namespace}/NAME"
        ));
    }
}
