//! Tests of the rules for `per_replica` and `backup`.

use ring_api::manifest::{DeploymentEntry, Manifest, ManifestError, Node};
use ring_types::{BackupPolicy, Violation};

pub(super) const PAUSE: &str = "volumes: [{type: volume, source: p, destination: /p, backup: {target: s3, schedule: '@daily', \
    timezone: Europe/Paris, mode: pause, max_pause: 5s, keep: {last: 1, hourly: 2, daily: 3, weekly: 4, monthly: 5}}}]";
pub(super) const DUMP: &str =
    "volumes: [{type: volume, source: q, destination: /q, backup: {target: s3, mode: dump, command: pg_dump 'a b'}}]";

pub(super) fn policy(entry: &DeploymentEntry) -> &BackupPolicy {
    entry.spec.volumes[0].backup.as_ref().unwrap()
}

fn only_violation(text: &str) -> Violation {
    let Err(ManifestError::Invalid(mut found)) = Manifest::from_tree(&Node::from_yaml(text).unwrap()) else { panic!("{text}") };
    assert_eq!(found.len(), 1, "{text}: {found:?}");
    found.remove(0)
}

fn assert_rejected(fields: &str, path: &str) {
    let found = only_violation(&format!("deployments: {{w: {{image: i, {fields}}}}}"));
    assert_eq!(found.property_path, format!("deployments.w.volumes[0].{path}"), "{fields}");
}

#[test]
fn each_mistake_in_a_policy_is_reported_at_its_field() {
    for (fields, path) in [
        (PAUSE.replace("target: s3,", ""), "backup.target"),
        (PAUSE.replace("s3", "'s3://b'"), "backup.target"),
        (PAUSE.replace("mode: pause,", ""), "backup.mode"),
        (PAUSE.replace("@daily", "often"), "backup.schedule"),
        (PAUSE.replace("Paris", "Nowhere"), "backup.timezone"),
        (PAUSE.replace("schedule: '@daily',", ""), "backup.timezone"),
        (PAUSE.replace("5s", "0s"), "backup.max_pause"),
        (PAUSE.replace("mode: pause", "mode: live"), "backup.max_pause"),
        (PAUSE.replace("source: p,", ""), "backup"),
        (DUMP.replace("mode: dump", "mode: live"), "backup.command"),
        (DUMP.replace(", command: pg_dump 'a b'", ""), "backup.command"),
        (DUMP.replace("'a b'", "| gzip"), "backup.command"),
        (format!("kind: job, {DUMP}"), "backup.mode"),
    ] {
        assert_rejected(&fields, path);
    }
}

#[test]
fn only_named_local_volumes_of_fixed_workers_belong_to_replicas() {
    let mount = "volumes: [{type: volume, source: data, destination: /d, per_replica: true}]";
    for (fields, path) in [
        (format!("kind: job, {mount}"), "per_replica"),
        (format!("autoscale: {{min: 1, max: 2, target_cpu: 50}}, {mount}"), "per_replica"),
        (mount.replace("volume, source: data", "bind, source: /data"), "per_replica"),
        (mount.replace("data", "data, driver: nfs"), "per_replica"),
        (mount.replace("data", &"d".repeat(99)), "source"),
        (mount.replace(']', ", 'data-0:/other']"), "source"),
    ] {
        assert_rejected(&fields, path);
    }
}

#[test]
fn volumes_at_the_top_level_lead_to_the_mount() {
    let found = only_violation("volumes: {data: {backup: {target: s3}}}\ndeployments: {w: {image: i}}");
    assert!(found.message.contains("write backup in the mount"), "{found:?}");
}
