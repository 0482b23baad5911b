//! Warnings about the data of a deployment: which anonymous volumes a new version discards, and what ties it to its nodes.

use ring_api::model::{Warning, WarningKind};
use ring_state::{Deployment, State};
use ring_types::{Kind, MountSpec, Permission, RuntimeKind, Specification, VolumeKind};

/// Warns that a deployment can start without its data. `before` is the state before the request.
pub(super) fn discarded(before: &State, new: &Deployment) -> Option<Warning> {
    let about_data = |text| Warning::new(WarningKind::Data, text);
    let anonymous = || discarded_volumes(before, new).map(|text| Warning::new(WarningKind::AnonymousVolume, text));
    unknown_node(before, new).map(about_data).or_else(anonymous).or_else(|| unshared_locks(&new.spec).map(about_data))
}

/// Each guest has its own kernel, and so its own table of locks.
fn unshared_locks(spec: &Specification) -> Option<String> {
    let is_contended = |mount: &&MountSpec| mount.shared && mount.permission == Permission::ReadWrite;
    let path = &spec.volumes.iter().find(is_contended).filter(|_| spec.runtime == RuntimeKind::CloudHypervisor)?.destination;
    Some(format!(
        "micro-VMs do not see each other's file locks in {path}, so several writers corrupt files such as those of SQLite"
    ))
}

/// A worker from migrated data has no recorded node if it has had no instance since.
fn unknown_node(before: &State, new: &Deployment) -> Option<String> {
    let current = before.deployment_named(&new.spec.namespace, &new.spec.name)?;
    let is_unknown = before.keeps_folders(current) && current.desired_replicas() == 0 && before.folder_home(current, 0).is_none();
    let starts_anywhere = new.desired_replicas() > 0 && new.spec.placement.nodes.is_empty();
    let folder = &new.spec.data_folders().next().filter(|_| is_unknown && starts_anywhere)?.source;
    Some(format!("ring knows no node with the host folder {folder}; if a node has its data, name that node in placement.nodes"))
}

/// Warns that this version, or the next one, starts without the anonymous volumes.
fn discarded_volumes(before: &State, new: &Deployment) -> Option<String> {
    let spec = &new.spec;
    let current = before.deployment_named(&spec.namespace, &spec.name);
    // During an update, the data is still with the old version.
    let old = current.filter(|d| d.id != new.id).map(|current| before.parent_of(current).unwrap_or(current));
    // The data stays, unless another mount takes its path.
    if let Some(old) = old.filter(|old| old.volume_owner() == new.volume_owner()) {
        let is_covered = |spec: &Specification, path: &String| unmounted(spec, std::slice::from_ref(path)).is_none();
        let path = old.anonymous_volumes.iter().find(|path| is_covered(spec, path) && !is_covered(&old.spec, path))?;
        return Some(format!("the new mount at {path} does not get the data of the anonymous volume; a rollback returns to it"));
    }
    if let Some(old) = old.filter(|old| !old.anonymous_volumes.is_empty()) {
        let (paths, name) = (old.anonymous_volumes.join(", "), format!("{}/{}", spec.namespace, spec.name));
        let way_back = if new.skipped.as_ref().is_some_and(|skipped| skipped.volume_origin == old.volume_owner()) {
            "; that version was never ready, so a rollback skips it, but its manifest returns to the data until the next update"
                .to_owned()
        } else {
            format!("; until the next update, `ring deployment rollback {name}` returns to it")
        };
        let way_back = if before.keeps_anonymous_volumes(old) { way_back.as_str() } else { "" };
        let advice = unmounted(spec, &old.anonymous_volumes).map(|path| format!("; {}", advice(spec, path))).unwrap_or_default();
        return Some(format!("this version discards the data in the anonymous volume {paths}{way_back}{advice}"));
    }
    let declared = anonymous_mounts(spec);
    let path = new.anonymous_volumes.first().or(declared.map(|mount| &mount.destination).next());
    let path = path.filter(|_| spec.kind == Kind::Worker && !spec.keep_anonymous)?;
    Some(format!("{path} is an anonymous volume, so each update discards its data; {}", advice(spec, path)))
}

/// Warns that a restored worker does not get the anonymous volumes back that it had in its release.
pub(super) fn starts_empty(before: &State, new: &Deployment) -> Option<String> {
    let spec = &new.spec;
    if spec.kind != Kind::Worker || new.volume_origin.is_some() {
        return None;
    }
    let versions = before.deployments_named(&spec.namespace, &spec.name);
    empty_volume(spec, versions.flat_map(|version| version.anonymous_volumes.iter().cloned()).collect())
}

/// `paths` are the anonymous volumes of other versions, because only an instance can report those of an image.
fn empty_volume(spec: &Specification, mut paths: Vec<String>) -> Option<String> {
    let declared = anonymous_mounts(spec);
    paths.extend(declared.map(|mount| mount.destination.clone()));
    let path = unmounted(spec, &paths)?;
    Some(format!("the restored version starts with a new, empty anonymous volume {path}, without its earlier data"))
}

fn anonymous_mounts(spec: &Specification) -> impl Iterator<Item = &MountSpec> {
    spec.volumes.iter().filter(|mount| mount.kind == VolumeKind::Volume && mount.source.is_empty() && mount.upload.is_none())
}

/// The first of these paths that has no named volume or host folder in `spec`.
fn unmounted<'a>(spec: &Specification, paths: &'a [String]) -> Option<&'a String> {
    paths.iter().find(|path| !spec.volumes.iter().any(|mount| mount.destination == **path && !mount.source.is_empty()))
}

fn advice(spec: &Specification, path: &str) -> String {
    // Only one replica may write to a named volume.
    let (source, limit) = if spec.most() > 1 || spec.every_node {
        (format!("/srv/{}", spec.name), " and placement: {max_per_node: 1}")
    } else {
        (format!("{}-data", spec.name), "")
    };
    format!("to keep new data across updates, write: volumes: [\"{source}:{path}\"]{limit}")
}

/// Explains for `ring diff` why an existing deployment stays on its nodes.
pub(super) fn ties(spec: &Specification) -> Option<String> {
    if spec.every_node {
        return None;
    }
    if let Some(folder) = spec.data_folders().next().filter(|_| spec.stays_with_data()) {
        let updates = if spec.kind == Kind::Worker { ", and an update stops its old instance first" } else { "" };
        let next = "if all nodes share this folder, set shared: true on the mount";
        return Some(format!("each slot stays on the node with its host folder {}{updates}; {next}", folder.source));
    }
    let port = spec.ports.first().filter(|_| spec.has_host_address())?.published;
    Some(format!("its only replica stays on the node that publishes port {port}, so an update stops the old instance first"))
}

#[cfg(test)]
mod tests {
    use ring_types::{Kind, Name, RuntimeKind, Specification};

    use super::empty_volume;

    #[test]
    fn only_a_known_anonymous_volume_causes_the_warning_of_a_rollback() {
        let spec =
            Specification::new(Name::new("ns").unwrap(), Name::new("db").unwrap(), Kind::Worker, RuntimeKind::Docker, "db");
        assert_eq!(empty_volume(&spec, Vec::new()), None);
        assert!(empty_volume(&spec, vec!["/data".to_owned()]).unwrap().contains("new, empty anonymous volume /data"));
    }
}
