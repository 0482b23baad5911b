//! Adds the data to a granted claim that is not in the specification: values of secrets, files, registry credentials and
//! volumes.

use std::collections::{BTreeMap, BTreeSet};

use ring_ca::pki::SecretKey;
use ring_ca::{registry_credentials, secrets};
use ring_proto::Wire as _;
use ring_proto::agent::v1::{ClaimResult, MountedFile};
use ring_proto::state::v1::ImageContents;
use ring_state::{Deployment, Instance, State};
use ring_types::image::COPY_KEY;
use ring_types::{DeploymentStatus, EnvValue, InstanceId, MountSpec, NodeId, Specification, VolumeDriver, VolumeKind};

use super::SecurityPolicy;

/// Highest size of all mounted files of one instance in bytes.
const MOST_FILES: usize = 16 << 20;

/// Completes the reply to a granted claim. `config_error` is set if the instance cannot start.
pub(super) fn complete_claim(
    (key, security): (&SecretKey, &SecurityPolicy),
    state: &State,
    instance: InstanceId,
    granted: ClaimResult,
) -> ClaimResult {
    let Some(instance) = state.instance(instance) else { return granted };
    let Some(deployment) = state.deployment(instance.deployment) else { return granted };
    let bare = granted.clone();
    let allowed = security.check(state, &deployment.spec);
    allowed
        .and_then(|()| add_data(key, state, (instance, deployment), granted))
        .unwrap_or_else(|config_error| ClaimResult { config_error, ..bare })
}

/// Estimates the size of a reply in bytes.
pub(super) fn estimate_size(result: &ClaimResult) -> usize {
    let variables = result.secret_environment.iter().map(|(name, value)| name.len() + value.len());
    let files = result.files.iter().map(|file| file.destination.len() + file.content.len());
    let images = result.images.values().map(|image| 512 + 96 * image.layers.len());
    variables.chain(files).chain(images).chain(result.other_uploads.iter().map(String::len)).sum::<usize>()
        + result.config_error.len()
        + 256
}

fn add_data(
    key: &SecretKey,
    state: &State,
    (instance, deployment): (&Instance, &Deployment),
    granted: ClaimResult,
) -> Result<ClaimResult, String> {
    let spec = &*deployment.spec;
    let successors = state.slot_volumes(deployment, instance.slot).flat_map(|volume| &volume.lineage.successors);
    Ok(ClaimResult {
        secret_environment: environment(key, state, deployment)?,
        files: files(key, state, deployment)?,
        registry: registry_credentials::login(key, state, deployment)?,
        exports: exports(state, spec)?,
        volume_ids: volume_ids(state, instance, spec)?,
        slot_volumes: state.volume_home(deployment, instance.slot).map_or_default(|home| home.volumes.clone()),
        used_data: state.used_destinations(deployment, instance.slot),
        data_paths: state.required_data_paths(deployment).cloned().unwrap_or_default(),
        known_successors: successors.map(ToString::to_string).collect(),
        images: stored_images(state, deployment, instance.node)?.into_iter().chain(artifacts(state, deployment)?).collect(),
        other_uploads: other_uploads(state, spec),
        ..granted
    })
}

/// Returns the stored image and the uploads of a deployment, by their text in the specification, and the copy of a
/// private image.
pub fn stored_images(state: &State, deployment: &Deployment, node: NodeId) -> Result<BTreeMap<String, ImageContents>, String> {
    let namespace = &deployment.spec.namespace;
    let unknown =
        |text| format!("namespace '{namespace}' has no image {text}: run `ring image push`, or apply the manifest again");
    let copy = state.image_copy(deployment).filter(|copy| state.node(node).is_some_and(|node| copy.runs_on(&node.info.platform)));
    let needed = state.needed_images(deployment).chain(copy.map(|copy| (COPY_KEY, Some(copy))));
    needed.map(|(text, image)| Ok((text.to_owned(), image.ok_or_else(|| unknown(text))?.contents.to_wire()))).collect()
}

/// Returns the artifacts of the dependencies, by their paths in the instance.
fn artifacts(state: &State, job: &Deployment) -> Result<Vec<(String, ImageContents)>, String> {
    let found =
        state.artifacts_for(job).map_err(|name| format!("its dependency '{name}' has no artifacts until it completes again"))?;
    Ok(found.into_iter().map(|(path, image)| (path, image.contents.to_wire())).collect())
}

/// Returns the uploads that other deployments apply to named volumes. A restart must not undo them in a shared volume.
fn other_uploads(state: &State, spec: &Specification) -> Vec<String> {
    fn of(spec: &Specification) -> impl Iterator<Item = &String> {
        spec.volumes.iter().filter(|mount| !mount.source.is_empty()).filter_map(|mount| Some(&mount.upload.as_ref()?.image))
    }
    if of(spec).next().is_none() {
        return Vec::new();
    }
    let others = state.deployments_in(&spec.namespace).filter(|other| other.spec.name != spec.name && other.run.is_none());
    let active = others.filter(|other| !other.deleting && other.status != DeploymentStatus::Failed);
    active.flat_map(|other| of(&other.spec)).collect::<BTreeSet<_>>().into_iter().cloned().collect()
}

/// Returns the environment variables with values of secrets.
fn environment(key: &SecretKey, state: &State, deployment: &Deployment) -> Result<BTreeMap<String, String>, String> {
    let references = deployment.spec.environment.iter().filter_map(|(variable, value)| match value {
        EnvValue::Secret(name) => Some((variable, name)),
        EnvValue::Plain(_) => None,
    });
    let open = |(variable, name): (&String, &String)| {
        let clear = secrets::open_variable(key, state, deployment, name);
        let clear = clear.map_err(|why| format!("environment.{variable}: {why}"))?;
        Ok((variable.clone(), clear))
    };
    references.map(open).collect()
}

fn files(key: &SecretKey, state: &State, deployment: &Deployment) -> Result<Vec<MountedFile>, String> {
    let spec = &*deployment.spec;
    let mut found = Vec::new();
    for (i, mount) in spec.volumes.iter().enumerate() {
        let at = |field: &str| format!("volumes[{i}].{field}");
        match mount.kind {
            VolumeKind::Config => found.push(config(state, deployment, mount, at)?),
            VolumeKind::Secret => {
                let clear = secrets::open_for(key, state, deployment, &mount.source);
                let content = clear.map_err(|why| format!("{}: {why}", at("source")))?;
                found.push(MountedFile { destination: mount.destination.clone(), content, secret: true });
            }
            VolumeKind::Bind | VolumeKind::Volume => {}
        }
    }
    let bytes: usize = found.iter().map(|file| file.content.len()).sum();
    if bytes > MOST_FILES {
        return Err(format!("volumes: the configs and secrets have {bytes} bytes in total, but only {MOST_FILES} are allowed"));
    }
    Ok(found)
}

fn config(state: &State, deployment: &Deployment, mount: &MountSpec, at: impl Fn(&str) -> String) -> Result<MountedFile, String> {
    let (name, namespace) = (&mount.source, &deployment.spec.namespace);
    let found = state.mounted_config(deployment, name).ok_or_else(|| {
        format!("{}: config '{name}' not found in namespace '{namespace}': apply a manifest that defines it", at("source"))
    })?;
    let key = mount.key.as_deref().unwrap_or_default();
    let content = found.file(key).ok_or_else(|| {
        format!("{}: config '{name}' in namespace '{namespace}' has no key '{key}': add this key or mount another one", at("key"))
    })?;
    Ok(MountedFile { destination: mount.destination.clone(), content: content.to_vec(), secret: false })
}

/// Returns the ids of local volumes whose data is stored by id.
fn volume_ids(state: &State, instance: &Instance, spec: &Specification) -> Result<BTreeMap<String, String>, String> {
    // Without an id, the agent would create an empty volume under the name.
    let mut own = state.slot_mounts(spec, instance.slot).filter(|(mount, _)| mount.per_replica);
    if let Some((mount, _)) = own.find(|(_, volume)| volume.is_none_or(|volume| volume.driver != VolumeDriver::Local)) {
        return Err(format!(
            "volumes: volume '{}-{}' was deleted, or is not local: see `ring volume list`",
            mount.source, instance.slot
        ));
    }
    let by_id = state.slot_mounts(spec, instance.slot).filter_map(|(_, volume)| volume);
    let by_id = by_id.filter(|volume| volume.driver == VolumeDriver::Local && volume.stored_by_id);
    Ok(by_id.map(|volume| (volume.name.to_string(), volume.id.to_string())).collect())
}

/// Returns the exports of NFS volumes.
fn exports(state: &State, spec: &Specification) -> Result<BTreeMap<String, String>, String> {
    let mut found = BTreeMap::new();
    for (mount, volume) in state.mounted_volumes(spec) {
        let (name, namespace) = (&mount.source, &spec.namespace);
        let missing = || {
            format!(
                "volumes: volume '{name}' not found in namespace '{namespace}': create it with `ring volume create {name} -n {namespace}`"
            )
        };
        let volume = volume.ok_or_else(missing)?;
        match (&volume.source, volume.driver) {
            (Some(export), VolumeDriver::Nfs) => drop(found.insert(name.clone(), export.clone())),
            _ if mount.driver == VolumeDriver::Nfs => {
                return Err(format!("volumes: volume '{name}' of namespace '{namespace}' is local; the mount has driver nfs"));
            }
            _ => {}
        }
    }
    Ok(found)
}
