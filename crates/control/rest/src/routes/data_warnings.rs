//! Information about the data of a deployment: what its manifest gives up, and what ties it to its nodes.

use ring_api::model::{WarningKind, Warnings};
use ring_state::{Deployment, State};
use ring_types::{Kind, MountSpec, Permission, RuntimeKind, Specification};

/// The risks that the manifest of a new version has asked for. `before` is the state before the request.
pub(super) fn requested_risks(before: &State, new: &Deployment) -> Warnings {
    let mut found = Warnings::of(WarningKind::AnonymousVolume, replaced_volumes(before, new));
    found.add(WarningKind::Data, unshared_locks(&new.spec));
    found
}

/// Each guest has its own kernel, and so its own table of locks.
fn unshared_locks(spec: &Specification) -> Option<String> {
    let is_contended = |mount: &&MountSpec| mount.shared && mount.permission == Permission::ReadWrite;
    let path = &spec.volumes.iter().find(is_contended).filter(|_| spec.runtime == RuntimeKind::CloudHypervisor)?.destination;
    Some(format!(
        "micro-VMs do not see each other's file locks in {path}, so several writers corrupt files such as those of SQLite"
    ))
}

fn replaced_volumes(before: &State, new: &Deployment) -> Option<String> {
    let current = before.deployment_named(&new.spec.namespace, &new.spec.name).filter(|current| current.id != new.id)?;
    // During an update, the data is still with the old version.
    let old = before.parent_of(current).unwrap_or(current);
    let is_replaced = old.spec.kind == Kind::Worker && !old.spec.keep_anonymous && old.volume_owner() != new.volume_owner();
    let paths = Some(old.anonymous_volumes.join(", ")).filter(|paths| is_replaced && !paths.is_empty())?;
    Some(format!("this version starts without the data in the anonymous volume {paths}, as anonymous_volumes: replace says"))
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
