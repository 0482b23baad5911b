//! Tests a rebalance after a node was added, while the leader changes. Instances stop after their replacements are ready.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

/// The time limit for a command that waits for several migrations.
const REBALANCE_TIMEOUT: Duration = Duration::from_mins(4);

const SERVER_SCRIPT: &str = "trap 'exit 0' TERM; while :; do sleep 0.1; done";

/// Returns a worker that is ready after 20 seconds, so that the test can act during a migration.
fn slow_worker(name: &str, replicas: u32) -> Value {
    let mut worker = worker(name, Runtime::Process, SERVER_SCRIPT);
    worker["replicas"] = replicas.into();
    worker["health_checks"] = json!([{
        "type": "command", "command": "true", "readiness": true, "on_failure": "alert", "interval": "200ms", "min_healthy_time": "20s"
    }]);
    worker
}

/// Returns the number of running instances on each node.
fn instances_by_node(cluster: &Cluster, id: &str) -> BTreeMap<String, u32> {
    let deployment = cluster.deployment(id).unwrap();
    let mut spread = BTreeMap::new();
    for instance in deployment["instances"].as_array().unwrap().iter().filter(|i| i["status"] == "running") {
        *spread.entry(instance["node"].as_str().unwrap().to_owned()).or_default() += 1;
    }
    spread
}

fn counts(expected: &[(&str, u32)]) -> BTreeMap<String, u32> {
    expected.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
}

fn rebalance(cluster: &Cluster, more: &[&str]) -> Value {
    let text =
        cluster.cli().clone().deadline(REBALANCE_TIMEOUT).ok([&["node", "rebalance", "-o", "json"], more].concat()).unwrap();
    serde_json::from_str(&text).unwrap()
}

#[test]
fn a_new_host_gets_its_share_across_leader_changes() {
    let cluster = Cluster::loopback(3, 2).unwrap();
    cluster.cli().ok(["node", "cordon", "a2"]).unwrap();
    let id = cluster.apply_one(slow_worker("w", 4)).unwrap();
    let other = cluster.apply_one(slow_worker("o", 2)).unwrap();
    for id in [&id, &other] {
        cluster.cli().clone().deadline(REBALANCE_TIMEOUT).ok(["deployment", "wait", id, "--timeout", "120s"]).unwrap();
    }
    assert_eq!(rebalance(&cluster, &["--dry-run"]), json!([]), "a cordoned node must get no instance");
    cluster.cli().ok(["node", "uncordon", "a2"]).unwrap();

    let planned = rebalance(&cluster, &["--dry-run"]);
    let of = |name: &str| planned.as_array().unwrap().iter().filter(|one| one["name"] == name).count();
    assert_eq!((of("w"), of("o")), (2, 1), "{planned}");
    assert_eq!((&planned[0]["from"], &planned[0]["to"], &planned[0]["state"]), (&json!("a1"), &json!("a2"), &json!("planned")));
    assert!(cluster.cli().ok(["node", "rebalance", "--dry-run"]).unwrap().contains("a1 has 4 of its instances, a2 has 0"));
    assert_eq!(
        (instances_by_node(&cluster, &id), instances_by_node(&cluster, &other)),
        (counts(&[("a1", 4)]), counts(&[("a1", 2)]))
    );

    // No instance may stop before its replacement is ready. The leader is killed during the migrations.
    let begun = rebalance(&cluster, &["--detach"]);
    assert_eq!(begun.as_array().unwrap().len(), 3, "{begun}");
    // The test checks only this deployment, because the order of the migrations depends on the ids of the deployments.
    wait::until(IN_TIME, "an additional instance", || instances_by_node(&cluster, &id) == counts(&[("a1", 4), ("a2", 1)]))
        .unwrap();
    let leader = cluster.leader().unwrap();
    cluster.control(leader).kill9().unwrap();
    cluster.leader_after(leader).unwrap();
    let early = cluster.cli().run(["node", "rebalance", "--timeout", "1s"]).unwrap();
    assert!(early.code == Some(124) && early.stderr.contains("3 migrations are not complete"), "{}", early.stderr);
    let done = rebalance(&cluster, &["--timeout", "180s"]);
    assert!(done.as_array().unwrap().iter().all(|one| one["state"] == "moved"), "{done}");
    assert_eq!(
        (instances_by_node(&cluster, &id), instances_by_node(&cluster, &other)),
        (counts(&[("a1", 2), ("a2", 2)]), counts(&[("a1", 1), ("a2", 1)]))
    );

    // The instances are spread evenly. A migration does not count as a restart, and the audit log contains the request.
    assert_eq!(rebalance(&cluster, &["--dry-run"]), json!([]));
    assert_eq!(cluster.cli().ok(["node", "rebalance"]).unwrap().trim(), "instances are spread evenly: nothing moved");
    for id in [&id, &other] {
        let deployment = cluster.wait_status(id, "running").unwrap();
        assert_eq!(deployment["restart_count"], 0, "{deployment}");
    }
    let events = cluster.cli().ok(["deployment", "events", &id]).unwrap();
    assert!(events.contains("told to end: rebalanced"), "{events}");
    let audit = cluster.cli().ok(["cluster", "audit", "-o", "json"]).unwrap();
    assert!(audit.contains("node.rebalance"), "{audit}");
}
