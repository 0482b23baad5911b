//! Tests jobs with several indexes.

use std::path::Path;

use ring_testkit::work::{Gate, IN_TIME, Runtime, job};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

/// Returns the job `batch`, which runs in `dir`. Each start adds a line to a file with the name of its index.
fn batch(dir: &Path, completions: u32, script: &str) -> Value {
    let mut batch = job("batch", Runtime::Process, &format!("cd {}; echo x >> $RING_INDEX; {script}", dir.display()));
    batch["completions"] = completions.into();
    batch
}

fn starts(dir: &Path, completions: u32) -> Vec<usize> {
    (0..completions)
        .map(|index| std::fs::read_to_string(dir.join(index.to_string())).map_or(0, |text| text.lines().count()))
        .collect()
}

/// Returns one field of all indexes.
fn column(cluster: &Cluster, pointer: &str) -> Value {
    let all = cluster.cli().json(["deployment", "indexes", "test/batch", "-o", "json"]).unwrap();
    all.as_array().unwrap().iter().map(|index| index.pointer(pointer).cloned().unwrap_or_default()).collect()
}

#[test]
fn each_index_has_its_own_retries_result_and_output() {
    let cluster = Cluster::loopback(1, 2).unwrap();
    let (ring, dir) = (cluster.cli(), tempfile::tempdir().unwrap());
    let script = "echo part=$RING_INDEX/$RING_COMPLETIONS; \
                  case $RING_INDEX in 1) test $(wc -l < 1) = 2;; 2|4) test -e repaired || exit 1$RING_INDEX;; esac";
    let mut spec = batch(dir.path(), 5, script);
    spec["parallelism"] = 3.into();
    spec["retries"] = 2.into();
    spec["restart"] = json!({ "backoff": "100ms", "max_backoff": "1s" });
    let ended = cluster.wait_final(&cluster.apply_one(spec).unwrap()).unwrap();
    assert!(ended["status"] == "failed" && ended["exit_status"]["code"] == 12, "{ended}");
    assert_eq!(ended["indexes"], json!({ "pending": 0, "active": 0, "completed": 3, "failed": 2 }));
    assert_eq!(column(&cluster, "/exit_status/code"), json!([0, 0, 12, 0, 14]));
    assert_eq!(column(&cluster, "/attempts"), json!([1, 2, 3, 1, 3]));
    assert_eq!(starts(dir.path(), 5), [1, 2, 3, 1, 3]);
    let failed = ring.json(["deployment", "indexes", "test/batch", "--status", "failed", "-o", "json"]).unwrap();
    assert_eq!(failed.as_array().unwrap().iter().map(|one| one["index"].clone()).collect::<Value>(), json!([2, 4]));
    let logs = ring.ok(["logs", "test/batch", "--index", "1"]).unwrap();
    assert_eq!((logs.matches("part=1/5").count(), logs.matches("part=").count()), (2, 2), "{logs}");

    std::fs::write(dir.path().join("repaired"), "").unwrap();
    ring.ok(["deployment", "rerun", "test/batch", "--failed", "--wait"]).unwrap();
    assert_eq!(column(&cluster, "/status"), Value::from(vec!["completed"; 5]));
    assert!(!ring.run(["deployment", "rerun", "test/batch", "--failed"]).unwrap().success(), "no failed index is left");
    assert_eq!(starts(dir.path(), 5), [1, 2, 4, 1, 4]);
}

#[test]
fn max_failed_leaves_indexes_for_a_rerun() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut spec = batch(dir.path(), 5, "test $RING_INDEX = 0 || test -e repaired");
    spec["max_failed"] = 1.into();
    let ended = cluster.wait_final(&cluster.apply_one(spec).unwrap()).unwrap();
    assert!(ended["status"] == "failed" && ended["reason"] == "max_failed", "{ended}");
    assert_eq!(column(&cluster, "/status"), json!(["completed", "failed", "failed", "pending", "pending"]));
    assert_eq!(starts(dir.path(), 5), [1, 1, 1, 0, 0]);

    std::fs::write(dir.path().join("repaired"), "").unwrap();
    cluster.cli().ok(["deployment", "rerun", "test/batch", "--failed", "--wait"]).unwrap();
    assert_eq!(starts(dir.path(), 5), [1, 2, 2, 1, 1]);
}

#[test]
fn parallelism_limits_the_active_indexes() {
    let cluster = Cluster::loopback(1, 2).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(dir.path()).unwrap();
    let mut spec = gate.job("batch", Runtime::Process, 0);
    spec["completions"] = 5.into();
    spec["parallelism"] = 3.into();
    let id = cluster.apply_one(spec).unwrap();
    wait::until(IN_TIME, "three starts", || gate.starts("batch") >= 3).unwrap();
    assert_eq!(column(&cluster, "/status"), json!(["active", "active", "active", "pending", "pending"]));
    gate.open().unwrap();
    assert_eq!(cluster.wait_final(&id).unwrap()["status"], "completed");
    assert_eq!(gate.starts("batch"), 5);
}

#[test]
fn the_output_of_many_indexes_is_complete() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let (ring, dir) = (cluster.cli(), tempfile::tempdir().unwrap());
    let mut spec = batch(dir.path(), 110, "echo part $RING_INDEX");
    spec["parallelism"] = 20.into();
    let id = cluster.apply_one(spec).unwrap();
    let followed = ring.ok(["logs", "test/batch", "--follow"]).unwrap();
    let ended = cluster.wait_final(&id).unwrap();
    assert!(ended["status"] == "completed" && ended["instances"].as_array().unwrap().len() <= 100, "{ended}");
    let mut expected: Vec<_> = (0..110).map(|index| format!("index {index} | part {index}")).collect();
    assert_eq!(ring.ok(["logs", "test/batch"]).unwrap().lines().collect::<Vec<_>>(), expected);
    let mut followed: Vec<_> = followed.lines().collect();
    followed.sort_unstable();
    expected.sort_unstable();
    assert_eq!(followed, expected);
}

#[test]
fn the_list_of_instances_limits_ended_indexes() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let mut spec = batch(dir.path(), 101, "test $RING_INDEX != 100");
    spec["parallelism"] = 10.into();
    let id = cluster.apply_one(spec).unwrap();
    cluster.wait_final(&id).unwrap();
    for (query, count) in [("?brief=true", 100), ("", 101)] {
        let listed = cluster.get_any(&format!("/deployments/{id}/instances{query}")).unwrap();
        assert_eq!(listed.as_array().unwrap().len(), count);
        assert!(listed.as_array().unwrap().iter().any(|instance| instance["slot"] == 100), "the failed index");
    }
}
