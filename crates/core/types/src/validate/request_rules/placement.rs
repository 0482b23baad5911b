//! Rules for `replicas: all`, and for other fields that concern the slots of a worker.

use crate::{Kind, Permission, RestartOn, Rule, Specification, Violation, VolumeDriver, VolumeKind};

pub(super) fn rules(spec: &Specification, found: &mut Vec<Violation>) {
    let mut fail = |field: &str, rule: Rule, message: String| {
        found.push(Violation::new(field, &format!("deployment.{field}"), rule, message));
    };
    for (field, written, is_set) in [
        ("replicas", "replicas: all", spec.every_node),
        ("restart.on", "restart.on", spec.restart_on != RestartOn::Always),
        ("anonymous_volumes", "anonymous_volumes: keep", spec.keep_anonymous),
    ] {
        if is_set && spec.kind == Kind::Job {
            fail(field, Rule::Job, format!("{written} is for workers: remove it, or write kind: worker"));
        }
    }
    if !spec.every_node {
        return;
    }
    for (field, is_set) in [
        ("autoscale", spec.autoscale.is_some()),
        ("placement.group", spec.node_group.is_some()),
        ("update.canary", spec.update.is_some_and(|update| update.canary.is_some())),
    ] {
        if is_set {
            fail(
                field,
                Rule::Ambiguous,
                format!("replicas: all runs one instance on each node: remove {field}, or write a number"),
            );
        }
    }
    for (i, mount) in spec.volumes.iter().enumerate() {
        let is_named = mount.kind == VolumeKind::Volume && !mount.source.is_empty();
        let has_one_writer = mount.permission == Permission::ReadWrite && !mount.shared;
        if is_named && (mount.driver == VolumeDriver::Local || has_one_writer) {
            let message = "with replicas: all, each node needs its own data: mount a host folder, or a volume without a source";
            found.push(Violation::new(format!("volumes[{i}].source"), "deployment.volumes.rw", Rule::Replicas, message));
        }
    }
}
