//! Compares the output of `ring KIND list` with that of the earlier program. Each field must remain, and further ones may appear.

use ring_testkit::RingCli;
use serde_json::Value;

use super::fixture::Fixture;

/// The other fields of a node describe its machine and its session.
const STORED_FIELDS_OF_NODES: [&str; 5] = ["id", "name", "labels", "schedulable", "created_at"];
/// Labels with which earlier formats repeated a deployment. They are no part of its manifest, so the migration may remove them.
const REPEAT_LABELS: [&str; 2] = ["ring.repeats", "ring.secrets-changed"];

/// Returns whether a field may have another value now. `path` has the keys from the object to the field, without positions in lists.
fn may_change(kind: &str, object: &Value, path: &str) -> bool {
    let has_ended = object["status"] == "completed" || object["status"] == "failed";
    match (kind, path) {
        // A version is the position of the last change in the log, and the wording of a message is free.
        (_, "version" | "message" | "instances.message") => true,
        // The fixture has further writes after its lists.
        ("namespace", "deployments" | "secrets") => true,
        // The migration raises a namespace with processes. Its effective level has to stay.
        ("namespace", "security") => object["security"].is_null(),
        ("token", "last_used_at") => true,
        // The migration schedules the snapshots of a cluster that has none.
        ("backup target", "snapshots" | "snapshot_pending") => object["snapshots"].is_null(),
        ("volume", "size_bytes" | "updated_at") => true,
        ("deployment", "updated_at") => true,
        // Finished work has no rollback.
        ("deployment", "has_previous") => object["kind"] == "job" || object["status"] == "completed",
        // A fixture has no processes, so its workers start again.
        ("deployment", "status" | "reason" | "conditions" | "verdict" | "exit_status") => !has_ended,
        ("deployment", "instances" | "replicas" | "ready_replicas" | "restart_count") => !has_ended,
        _ => false,
    }
}

pub(super) fn list(ring: &RingCli, kind: &str) -> Vec<Value> {
    let listed = ring.line(&format!("{kind} list -o json")).unwrap().json().unwrap();
    listed.as_array().unwrap().clone()
}

/// The migration makes all values private.
fn revealed(ring: &RingCli, kind: &str, listed: &Value) -> Value {
    if !matches!(kind, "deployment" | "config") || !listed.to_string().contains("(not shown)") {
        return listed.clone();
    }
    ring.json([kind, "inspect", listed["id"].as_str().unwrap(), "--reveal", "-o", "json"]).unwrap()
}

pub(super) fn assert_as_shown(fixture: &Fixture, ring: &RingCli, kinds: &[&str]) {
    let mut differences = Vec::new();
    for kind in kinds {
        let present = list(ring, kind);
        let shown = fixture.shown["lists"][kind].as_array().unwrap();
        assert!(!shown.is_empty(), "the fixture has no {kind}");
        for object in shown {
            let name = object.get("name").unwrap_or(&object["username"]);
            let found = match present.iter().find(|now| identity(now) == identity(object)) {
                Some(now) => compare_objects(kind, object, &revealed(ring, kind, now)),
                None => vec!["is missing".to_owned()],
            };
            differences.extend(found.iter().map(|difference| format!("{kind} {name}: {difference}")));
        }
    }
    assert!(differences.is_empty(), "format {}:\n{}", fixture.format, differences.join("\n"));
}

fn identity(object: &Value) -> [&Value; 3] {
    ["id", "namespace", "name"].map(|key| &object[key])
}

fn compare_objects(kind: &str, shown: &Value, now: &Value) -> Vec<String> {
    let mut expected = shown.clone();
    if kind == "node" {
        expected.as_object_mut().unwrap().retain(|key, _| STORED_FIELDS_OF_NODES.contains(&key.as_str()));
    }
    if let Some(labels) = expected.get_mut("labels").and_then(Value::as_object_mut) {
        labels.retain(|key, _| !REPEAT_LABELS.contains(&key.as_str()));
    }
    compare("", &expected, now, &|path| may_change(kind, shown, path))
}

fn compare(path: &str, shown: &Value, now: &Value, may_change: &dyn Fn(&str) -> bool) -> Vec<String> {
    match (shown, now) {
        (Value::Object(fields), Value::Object(present)) => {
            let mut differences = Vec::new();
            for (key, value) in fields {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                match present.get(key) {
                    None => differences.push(format!("{path} was {value}, and is missing")),
                    Some(_) if may_change(&path) => {}
                    Some(now) => differences.extend(compare(&path, value, now, may_change)),
                }
            }
            differences
        }
        (Value::Array(items), Value::Array(present)) if items.len() == present.len() => {
            items.iter().zip(present).flat_map(|(item, now)| compare(path, item, now, may_change)).collect()
        }
        _ if shown == now => Vec::new(),
        _ => vec![format!("{path} was {shown}, and is {now}")],
    }
}

#[test]
fn a_changed_or_missing_field_is_a_difference() {
    let shown = serde_json::json!({ "status": "failed", "version": 1, "ports": [{ "target": 80 }], "retries": 1 });
    let now = serde_json::json!({ "status": "running", "version": 2, "ports": [{ "target": 81 }], "added": true });
    let mut differences = compare_objects("deployment", &shown, &now);
    differences.sort();
    let expected =
        ["ports.target was 80, and is 81", "retries was 1, and is missing", r#"status was "failed", and is "running""#];
    assert_eq!(differences, expected);
}
