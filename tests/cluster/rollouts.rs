//! Tests rolling updates of processes, while leaders are killed.

use std::collections::BTreeSet;

use ring_testkit::Cluster;
use ring_testkit::cluster::Options;
use ring_testkit::wait;
use ring_testkit::work::{IN_TIME, Runtime, new_key, worker};
use serde_json::{Value, json};

/// Returns a worker whose health check always succeeds. Its instances are ready after half a second.
fn web(version: &str, script: &str, replicas: u32) -> Value {
    let mut web = worker("web", Runtime::Process, script);
    web["replicas"] = replicas.into();
    web["environment"] = json!({ "VERSION": version });
    web["health_checks"] = json!([{
        "type": "command", "command": "true", "interval": "200ms", "timeout": "5s", "on_failure": "alert",
        "min_healthy_time": "500ms",
    }]);
    web["stop_grace"] = "1s".into();
    web["restart"] = json!({ "max": 2, "backoff": "100ms", "max_backoff": "200ms" });
    web
}

const SERVER_SCRIPT: &str = "exec sleep 100000";

/// Returns all versions of the worker, from one reply of a control node.
fn list_versions(cluster: &Cluster) -> Option<Vec<Value>> {
    let list = cluster.get_any("/deployments?name=web").ok()?;
    Some(list.as_array()?.clone())
}

/// Returns the number of ready instances of all versions.
fn count_ready(all: &[Value]) -> u64 {
    all.iter().filter_map(|deployment| deployment["ready_replicas"].as_u64()).sum()
}

fn running_ids(deployment: &Value) -> BTreeSet<String> {
    let running = deployment["instances"].as_array().unwrap().iter().filter(|i| i["status"] == "running");
    running.map(|i| i["id"].as_str().unwrap().to_owned()).collect()
}

fn wait_all_ready(cluster: &Cluster, id: &str, replicas: u64) -> Value {
    cluster.wait_deployment(id, "all replicas", |d| d["ready_replicas"] == replicas && d["conditions"] == json!([])).unwrap()
}

fn kill_the_leader(cluster: &Cluster) -> usize {
    let leader = cluster.leader().unwrap();
    cluster.control(leader).kill9().unwrap();
    leader
}

#[test]
fn an_update_survives_a_leader_crash_without_losing_availability() {
    let cluster = Cluster::loopback(3, 2).unwrap();
    let old = cluster.apply_one(web("1", SERVER_SCRIPT, 3)).unwrap();
    wait_all_ready(&cluster, &old, 3);
    let new = cluster.apply_one(web("2", SERVER_SCRIPT, 3)).unwrap();
    assert_ne!(old, new);
    cluster.wait_deployment(&new, "a first new instance", |d| d["ready_replicas"].as_u64() >= Some(1)).unwrap();
    let killed = kill_the_leader(&cluster);
    let mut looks = 0;
    wait::eventually(IN_TIME, "the end of the update", || {
        let Some(all) = list_versions(&cluster) else { return Ok(None) };
        looks += 1;
        assert!(count_ready(&all) >= 3, "too few instances are ready: {all:#?}");
        Ok((all.len() == 1 && all[0]["rollout"] == "completed").then_some(()))
    })
    .unwrap();
    assert!(looks > 1);
    let done = wait_all_ready(&cluster, &new, 3);
    assert_eq!((&done["parent_id"], &done["restart_count"]), (&json!(old), &json!(0)));
    cluster.control(killed).start().unwrap();
    cluster.control(killed).wait_ready().unwrap();
    cluster.wait_same_state().unwrap();
}

/// Updates a worker with a published port, of which each host can run one instance. Returns the smallest number of ready
/// instances.
fn update_with_a_port(hosts: usize) -> u64 {
    let cluster = Cluster::loopback(3, hosts).unwrap();
    let published = |version: &str| {
        let mut web = web(version, SERVER_SCRIPT, 2);
        web["ports"] = json!([{ "published": 18_080, "target": 80 }]);
        web
    };
    let old = cluster.apply_one(published("1")).unwrap();
    wait_all_ready(&cluster, &old, 2);
    let new = cluster.apply_one(published("2")).unwrap();
    let killed = kill_the_leader(&cluster);
    let mut fewest = u64::MAX;
    wait::eventually(IN_TIME, "the end of the update", || {
        let Some(all) = list_versions(&cluster) else { return Ok(None) };
        fewest = fewest.min(count_ready(&all));
        let instances = all.iter().flat_map(|one| one["instances"].as_array().unwrap());
        let running = instances.filter(|i| i["status"] == "running");
        let nodes: Vec<_> = running.map(|i| i["node"].as_str().unwrap().to_owned()).collect();
        assert_eq!(nodes.iter().collect::<BTreeSet<_>>().len(), nodes.len(), "two instances share a port: {all:#?}");
        Ok((all.len() == 1 && all[0]["rollout"] == "completed").then_some(()))
    })
    .unwrap();
    wait_all_ready(&cluster, &new, 2);
    cluster.control(killed).start().unwrap();
    fewest
}

#[test]
fn instances_move_to_hosts_with_a_free_port() {
    assert_eq!(update_with_a_port(3), 2);
}

#[test]
fn instances_with_a_port_on_every_host_are_replaced_one_at_a_time() {
    assert_eq!(update_with_a_port(2), 1);
}

#[test]
fn a_crashing_update_keeps_the_old_version_across_leader_changes() {
    let cluster = Cluster::loopback(3, 2).unwrap();
    let old = cluster.apply_one(web("1", SERVER_SCRIPT, 2)).unwrap();
    let before = running_ids(&wait_all_ready(&cluster, &old, 2));
    let new = cluster.apply_one(web("2", "sleep 0.2; exit 3", 2)).unwrap();
    cluster.wait_deployment(&new, "a first crash", |d| d["restart_count"].as_u64() >= Some(1)).unwrap();
    kill_the_leader(&cluster);
    let failed = cluster.wait_final(&new).unwrap();
    assert_eq!((&failed["reason"], &failed["rollout"]), (&json!("crash_loop_back_off"), &json!("failed")));
    assert_eq!(running_ids(&wait_all_ready(&cluster, &old, 2)), before);
}

#[test]
fn restart_and_rollback_wait_for_completion() {
    let cluster = Cluster::loopback_with(1, 1, &Options::default().short_waits()).unwrap();
    let first = cluster.apply_one(web("1", SERVER_SCRIPT, 2)).unwrap();
    let before = running_ids(&wait_all_ready(&cluster, &first, 2));
    let second = cluster.apply_one(web("2", SERVER_SCRIPT, 2)).unwrap();
    cluster.wait_deployment(&second, "the update", |d| d["rollout"] == "completed").unwrap();
    let name = format!("{}/web", wait_all_ready(&cluster, &second, 2)["namespace"].as_str().unwrap());
    let said = cluster.cli().ok(["deployment", "rollback", &name, "--wait"]).unwrap();
    assert!(said.contains("updated") && said.contains(&format!("from {second}: command")), "{said}");
    let back = cluster.cli().json(["deployment", "inspect", &name, "-o", "json"]).unwrap();
    assert_eq!((&back["environment"]["VERSION"], &back["ready_replicas"]), (&json!("1"), &json!(2)));
    cluster.cli().ok(["deployment", "restart", &name, "--wait"]).unwrap();
    let again = cluster.cli().json(["deployment", "inspect", &name, "-o", "json"]).unwrap();
    assert_eq!((&again["environment"]["VERSION"], &again["ready_replicas"]), (&json!("1"), &json!(2)));
    let now = running_ids(&again);
    assert!(now.is_disjoint(&before) && now.is_disjoint(&running_ids(&back)), "all instances must be new");
    cluster.cli().ok(["deployment", "delete", &name]).unwrap();
    wait::eventually(IN_TIME, "the removal of all versions", || Ok(list_versions(&cluster).filter(Vec::is_empty).map(|_| ())))
        .unwrap();
}

#[test]
fn a_parallel_update_keeps_each_slot_ready_within_its_limit() {
    let cluster = Cluster::loopback_with(1, 1, &Options::default().short_waits()).unwrap();
    let first = cluster.apply_one(web("1", SERVER_SCRIPT, 4)).unwrap();
    let before = running_ids(&wait_all_ready(&cluster, &first, 4));
    let paced = |version: &str| {
        let mut web = web(version, SERVER_SCRIPT, 4);
        web["update"] = json!({ "parallelism": "50%" });
        web
    };
    assert_eq!(cluster.apply_one(paced("1")).unwrap(), first, "the policy must change in place");
    assert_eq!(running_ids(&wait_all_ready(&cluster, &first, 4)), before);
    let second = cluster.apply_one(paced("2")).unwrap();
    wait::eventually(IN_TIME, "the end of the update", || {
        let Some(all) = list_versions(&cluster) else { return Ok(None) };
        let instances = all.iter().flat_map(|one| one["instances"].as_array().unwrap());
        let running: Vec<_> = instances.filter(|i| i["status"] == "running").collect();
        let ready: BTreeSet<_> = running.iter().filter(|i| i["ready"] == true).map(|i| i["slot"].as_u64()).collect();
        assert!(running.len() <= 6 && ready.len() == 4, "{all:#?}");
        Ok(all.iter().any(|one| one["rollout"] == "completed").then_some(()))
    })
    .unwrap();
    let done = wait_all_ready(&cluster, &second, 4);
    let created = |slot: u32| &done["instances"].as_array().unwrap().iter().find(|i| i["slot"] == slot).unwrap()["created_at"];
    assert_eq!(created(0), created(1), "one plan must create two instances");
    assert_ne!(created(1), created(2));
}

/// Returns a worker whose instances kill themselves when the number in the file changes.
fn killable_worker(round: &std::path::Path) -> Value {
    let file = round.display();
    let script = format!("r=$(cat {file}); while test \"$(cat {file})\" = \"$r\"; do sleep 0.2; done; kill -9 $$");
    let mut mortal = worker("mortal", Runtime::Process, &script);
    mortal["replicas"] = 10.into();
    mortal["restart"] = json!({ "backoff": "200ms", "max_backoff": "1s" });
    mortal
}

#[test]
fn ten_replicas_killed_together_repeatedly_all_come_back_and_none_is_pruned() {
    let cluster = Cluster::loopback(1, 2).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let round = dir.path().join("round");
    std::fs::write(&round, "0").unwrap();
    let id = cluster.apply_one(killable_worker(&round)).unwrap();
    let mut seen = BTreeSet::new();
    for next in 1..=7 {
        let running = cluster
            .wait_deployment(&id, "ten new instances", |d| {
                let now = running_ids(d);
                now.len() == 10 && now.is_disjoint(&seen)
            })
            .unwrap();
        seen.extend(running_ids(&running));
        std::fs::write(&round, next.to_string()).unwrap();
        let pruned = cluster.post(0, "/namespaces/test/prune", &json!({}), &new_key()).unwrap().json().unwrap();
        assert_eq!(pruned["deleted"], json!([]), "{pruned}");
    }
    let back = cluster.wait_deployment(&id, "all replicas", |d| running_ids(d).len() == 10 && d["status"] == "running").unwrap();
    assert!(back["restart_count"].as_u64() >= Some(60), "{back}");
}
