//! Rejects a runtime that cannot reach the data of a deployment, or that its nodes lack. The old instance would stop, and the new one could not start.

use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_planner::transfers::has_runtime;
use ring_state::{Deployment, State, Volume};
use ring_types::{Kind, Memory, MountSpec, Name, Rule, RuntimeKind, Specification, Violation, VolumeDriver};

pub(super) fn violations(manifest: &Manifest, state: &State) -> Vec<Violation> {
    let check = |entry: &DeploymentEntry| {
        let spec = &entry.spec;
        let named = spec.volumes.iter().find_map(|mount| named_volume(manifest, state, spec, mount));
        let message = named.or_else(|| anonymous_volume(state, spec)).or_else(|| missing_runtime(state, spec))?;
        Some(Violation::new(format!("deployments.{}.runtime", entry.label), "deployment.runtime", Rule::Mismatch, message))
    };
    manifest.deployments.iter().filter_map(check).collect()
}

/// A version that has never run may have failed for this very reason, so it says nothing about the place of the data.
fn has_run(state: &State, version: &Deployment) -> bool {
    let was_proven = version.spec.kind == Kind::Worker && !version.untested;
    was_proven || state.instances_of(version.id).any(|instance| instance.may_have_run())
}

fn named_volume(manifest: &Manifest, state: &State, spec: &Specification, mount: &MountSpec) -> Option<String> {
    let (namespace, runtime) = (&spec.namespace, spec.runtime);
    let name = mount.volume_of_slot(0).filter(|_| mount.driver == VolumeDriver::Local)?;
    let volume = state.volume_named(namespace, &name).map(|volume| -> &Volume { volume });
    if volume.is_some_and(|volume| volume.driver == VolumeDriver::Nfs) {
        let reason = format!(
            "volume '{name}' is on a file server, which a micro-VM cannot mount: mount it on the node, and bind that folder"
        );
        return (runtime == RuntimeKind::CloudHypervisor).then_some(reason);
    }
    let has_data = volume.is_some_and(|volume| volume.used);
    let proven: Vec<_> =
        state.volume_mounts(namespace, &name).map(|user| user.deployment).filter(|one| has_data && has_run(state, one)).collect();
    if let Some(last) = proven.iter().max_by_key(|one| one.created_at) {
        return proven.iter().all(|one| one.spec.runtime != runtime).then(|| stored_elsewhere(spec, &name, last.spec.runtime));
    }
    let mut others = manifest.deployments.iter().map(|entry| &entry.spec).filter(|other| other.namespace == *namespace);
    let other = others.find(|other| other.runtime != runtime && other.volumes.iter().any(|theirs| theirs.names(&name)))?;
    Some(format!(
        "'{}' mounts volume '{name}' with the runtime {}, and each runtime has its own storage: give both the same runtime",
        other.name, other.runtime
    ))
}

fn stored_elsewhere(spec: &Specification, volume: &Name, holder: RuntimeKind) -> String {
    let (namespace, runtime) = (&spec.namespace, spec.runtime);
    format!(
        "the data of volume '{volume}' is in the storage of {holder}, which {runtime} cannot mount: keep the runtime, or stop the \
         writers, run `ring volume export {namespace}/{volume} - | ring volume import {namespace}/NEW - --runtime {runtime}`, and mount NEW"
    )
}

fn anonymous_volume(state: &State, spec: &Specification) -> Option<String> {
    let mut versions = state.deployments_named(&spec.namespace, &spec.name).filter(|one| !one.deleting && has_run(state, one));
    let old = versions.find(|one| !one.anonymous_volumes.is_empty()).filter(|old| old.spec.runtime != spec.runtime)?;
    (spec.kind == Kind::Worker && (spec.keep_anonymous || old.spec.keep_anonymous)).then(|| {
        format!(
            "the anonymous volume {} is in the storage of {}, which {} cannot mount: keep the runtime, or discard that data with \
             `ring rm {}/{}`",
            old.anonymous_volumes.join(", "),
            old.spec.runtime,
            spec.runtime,
            spec.namespace,
            spec.name
        )
    })
}

/// A new deployment may wait for a node, but a running worker would be down meanwhile.
fn missing_runtime(state: &State, spec: &Specification) -> Option<String> {
    let runtime = spec.runtime;
    let current = state
        .deployment_named(&spec.namespace, &spec.name)
        .filter(|one| one.spec.kind == Kind::Worker && one.spec.runtime != runtime)?;
    let lacks = |id| state.node(id).filter(|node| !has_runtime(node, runtime));
    let folder = spec.data_folders().next().filter(|_| spec.stays_with_data());
    let home = (0..current.desired_replicas().max(1)).find_map(|slot| lacks(state.folder_home(current, slot)?.node));
    let (reason, lacking) = match folder.zip(home) {
        Some((folder, node)) => {
            (format!("the host folder {} ties it to node '{}', which lacks {runtime}", folder.source, node.name), node)
        }
        None if state.nodes().any(|node| has_runtime(node, runtime)) => return None,
        None => {
            (format!("no node has a working {runtime}"), state.live_instances_of(current.id).find_map(|one| lacks(one.node))?)
        }
    };
    Some(format!("{reason}: keep the runtime, or install it; `ring node inspect {}` shows what is missing", lacking.name))
}

/// Warns about a limit that suits a container, but is too small for a kernel.
pub(super) fn raised_memory(spec: &Specification) -> Option<String> {
    let boots_image = spec.runtime == RuntimeKind::CloudHypervisor && !spec.image.starts_with('/');
    let limit = spec.resources.limits.memory.filter(|limit| boots_image && *limit < Memory::MIN_GUEST)?;
    Some(format!(
        "the guest gets {} instead of the limit {limit}, because its kernel needs that much, unless its node has kernel_path",
        Memory::MIN_GUEST
    ))
}
