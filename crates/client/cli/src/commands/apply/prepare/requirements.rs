//! Rejects a Compose project that would start without its data, give it two writers, or prune a service of its file.

use std::path::Path;

use ring_api::client::{ApplyOptions, Client};
use ring_api::manifest::compose::{Loaded, local_volume_name};
use ring_api::model::{Config, Deployment, Secret, Volume};
use ring_api::resource::Resource;
use ring_types::{DeploymentStatus, Kind, VolumeKind};

use super::deployed::{Deployed, if_permitted};
use crate::commands::apply::loaded::{FullName, LoadedManifest, LocalUpload};
use crate::error::{CliError, Exit};
use crate::output::print_note;
use crate::resolve::Named;

pub(super) async fn check(
    client: &Client,
    loaded: &LoadedManifest,
    deployed: &Deployed,
    options: &ApplyOptions,
) -> Result<(), CliError> {
    for upload in loaded.local.uploads.iter().filter(|upload| upload.mount.source == local_volume_name(&upload.written)) {
        check_outer_volumes(upload, deployed)?;
        check_inner_volumes(upload, loaded, deployed)?;
    }
    let Some(project) = loaded.project.as_ref().map(|project| &project.loaded) else { return Ok(()) };
    check_renames(loaded, project, deployed)?;
    let is_left_running = |one: &&Deployment| project.inactive.contains(&one.name) && one.status == DeploymentStatus::Running;
    for one in deployed.deployments.iter().filter(is_left_running).filter(|_| !options.partial) {
        let name = one.full_name();
        print_note(&format!(
            "{name} keeps running unchanged, because its profile is not active; to end it, run: ring stop {name}"
        ));
    }
    let is_mounted = |name: &&String| {
        let mut mounts = deployed.deployments.iter().flat_map(|one| &one.volumes);
        mounts.any(|mount| mount.kind == VolumeKind::Volume && mount.source == **name)
    };
    let volumes: Vec<_> = project.external_volumes.iter().filter(|name| !is_mounted(name)).cloned().collect();
    let step = "copy its data with: ring volume import; or start empty after: ring volume create";
    // A mount creates a missing volume, whereas a missing secret or config only delays the start.
    if !check_external::<Volume>(client, project, &volumes, step).await? {
        let message = format!("this token cannot check that the external volume '{}' exists", volumes[0]);
        return Err(CliError::wait_ended(Exit::Denied, message, "use a token with the scope volumes:read"));
    }
    check_external::<Secret>(client, project, &project.external_secrets, "create it with: ring secret create").await?;
    check_external::<Config>(client, project, &project.external_configs, "apply a manifest with the config").await.map(drop)
}

/// A renamed service would wait for the data or the port of its former name until the release fails.
fn check_renames(loaded: &LoadedManifest, project: &Loaded, deployed: &Deployed) -> Result<(), CliError> {
    let runs = |one: &&Deployment| one.kind == Kind::Worker && !one.is_stopped() && one.replicas > 0;
    let release = loaded.manifest.release.as_ref().map(|release| release.name.to_string());
    for old in deployed.deployments.iter().filter(runs).filter(|one| !project.services.contains(&one.name)) {
        for new in loaded.specs().filter(|spec| spec.kind == Kind::Worker && deployed.deployment(&FullName::of(spec)).is_none()) {
            let mount = new.volumes.iter().find(|mount| old.volumes.iter().any(|other| mount.takes_over(other)));
            let port = || new.ports.iter().find(|port| old.ports.contains(port)).map(|port| format!("port {}", port.published));
            if let Some(shared) = mount.map(|mount| format!("the data of '{}'", mount.source)).or_else(port)
                && old.release == release
            {
                let profile = if project.inactive.contains(&old.name) { "add its --profile, or " } else { "" };
                return Err(CliError::failed(
                    format!(
                        "the new service '{}' would share {shared} with '{}', which has left the project but still runs",
                        new.name, old.name
                    ),
                    format!("{profile}stop the old service first: ring stop {}/{}", old.namespace, old.name),
                ));
            }
        }
    }
    Ok(())
}

/// Returns false if the token may not read the objects.
async fn check_external<T: Resource>(client: &Client, project: &Loaded, names: &[String], step: &str) -> Result<bool, CliError> {
    if names.is_empty() {
        return Ok(true);
    }
    let namespace = project.namespace.as_str();
    let Some(existing) = if_permitted(client.list::<T>(Some(namespace)).await)? else { return Ok(false) };
    let Some(name) = names.iter().find(|name| existing.iter().all(|one| one.names().1 != *name)) else { return Ok(true) };
    let message = format!("the external {} '{name}' does not exist in namespace '{namespace}'", T::NOUN);
    Err(CliError::failed(message, format!("{step} {name} -n {namespace}")))
}

/// With Compose, a new mount of `./data/pg` shows the files that instances wrote through `./data`.
fn check_outer_volumes(upload: &LocalUpload, deployed: &Deployed) -> Result<(), CliError> {
    let (namespace, volume) = (&upload.deployment.namespace, &upload.mount.source);
    let parents = Path::new(&upload.written).ancestors().skip(1).filter(|parent| !parent.as_os_str().is_empty());
    let mut names = parents.map(|parent| local_volume_name(&parent.to_string_lossy()));
    match names.find(|name| deployed.used_volumes(namespace).any(|used| used == name)) {
        Some(outer) if !deployed.has_volume(namespace, volume) => {
            Err(hidden_data(upload, &outer, &format!("ring volume create {volume} -n {namespace}")))
        }
        _ => Ok(()),
    }
}

/// With Compose, `./data` still shows the files of `./data/pg` after the end of that mount.
fn check_inner_volumes(upload: &LocalUpload, loaded: &LoadedManifest, deployed: &Deployed) -> Result<(), CliError> {
    let (namespace, volume) = (&upload.deployment.namespace, &upload.mount.source);
    // Only the name shows the path of a former mount: one hyphen stands for a slash, and two for a hyphen.
    let prefix = format!("{volume}-");
    let is_inner = |name: &&str| name.strip_prefix(&prefix).is_some_and(|rest| !rest.starts_with('-'));
    let has_left = |name: &&str| loaded.specs().flat_map(|spec| &spec.volumes).all(|mount| mount.source != *name);
    for inner in deployed.used_volumes(namespace).filter(is_inner).filter(has_left) {
        if !deployed.has_volume(namespace, volume) {
            return Err(hidden_data(upload, inner, &format!("ring volume create {volume} -n {namespace}")));
        }
        let mounts = deployed.deployment(&upload.deployment).map_or_default(|one| one.volumes.as_slice());
        let was_nested =
            mounts.iter().any(|old| old.source == inner && Path::new(&old.destination).starts_with(&upload.mount.destination));
        if was_nested && mounts.iter().any(|old| old.source == *volume) {
            return Err(hidden_data(upload, inner, &format!("ring rm {}", upload.deployment)));
        }
    }
    Ok(())
}

fn hidden_data(upload: &LocalUpload, other: &str, confirmation: &str) -> CliError {
    let LocalUpload { written, deployment, mount, .. } = upload;
    CliError::failed(
        format!(
            "'{written}' of {deployment} is the volume '{}', which lacks the files that volume '{other}' has for this path",
            mount.source
        ),
        format!(
            "keep the earlier mounts, or copy the files with ring volume export and import; to start without them: {confirmation}"
        ),
    )
}
