//! Tests drains while the leader changes. Workers stop after their replacements are ready, and jobs finish.

use std::fs;

use ring_testkit::cluster::Options;
use ring_testkit::work::{Gate, IN_TIME, Runtime, worker};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

const SERVER_SCRIPT: &str = "trap 'exit 0' TERM; while :; do sleep 0.1; done";

/// Returns the nodes of all running instances of a deployment.
fn running_nodes(cluster: &Cluster, id: &str) -> Vec<String> {
    let deployment = cluster.deployment(id).unwrap();
    let live = deployment["instances"].as_array().unwrap().iter().filter(|i| matches!(i["status"].as_str(), Some("running")));
    let mut nodes: Vec<_> = live.map(|i| i["node"].as_str().unwrap().to_owned()).collect();
    nodes.sort_unstable();
    nodes
}

fn node(cluster: &Cluster, name: &str) -> Value {
    serde_json::from_str(&cluster.cli().ok(["node", "inspect", name, "-o", "json"]).unwrap()).unwrap()
}

/// Returns a worker whose readiness check succeeds when a file exists.
fn worker_with_readiness(name: &str, replicas: u32, ready: &std::path::Path) -> Value {
    let mut worker = worker(name, Runtime::Process, SERVER_SCRIPT);
    worker["replicas"] = replicas.into();
    let command = format!("test -e {}", ready.display());
    worker["health_checks"] = json!([{ "type": "command", "command": command, "readiness": true, "on_failure": "alert", "interval": "200ms", "min_healthy_time": "500ms" }]);
    worker
}

#[test]
fn workers_move_one_by_one_and_a_job_runs_to_its_end() {
    let dir = tempfile::tempdir().unwrap();
    let (ready, gate) = (dir.path().join("ready"), Gate::new(&dir.path().join("gate")).unwrap());
    fs::write(&ready, "").unwrap();
    let cluster = Cluster::loopback(3, 2).unwrap();
    let id = cluster.apply_one(worker_with_readiness("w", 4, &ready)).unwrap();
    cluster.cli().ok(["deployment", "wait", &id, "--timeout", "60s"]).unwrap();
    assert_eq!(running_nodes(&cluster, &id), ["a1", "a1", "a2", "a2"]);
    let job = cluster.apply_one(ring_testkit::work::on(gate.job("j", Runtime::Process, 7), "a1")).unwrap();
    gate.wait_started("j").unwrap();

    // No instance may stop before its replacement is ready.
    fs::remove_file(&ready).unwrap();
    cluster.cli().ok(["node", "drain", "a1", "--detach"]).unwrap();
    wait::until(IN_TIME, "an additional instance", || running_nodes(&cluster, &id) == ["a1", "a1", "a2", "a2", "a2"]).unwrap();
    let leader = cluster.leader().unwrap();
    cluster.control(leader).kill9().unwrap();
    cluster.leader_after(leader).unwrap();
    fs::write(&ready, "").unwrap();
    wait::until(IN_TIME, "all instances on the other host", || running_nodes(&cluster, &id) == ["a2"; 4]).unwrap();
    let now = node(&cluster, "a1");
    assert_eq!((&now["drain"]["workers"], &now["drain"]["jobs"]), (&json!(0), &json!(1)), "{now}");
    let early = cluster.cli().run(["node", "drain", "a1", "--timeout", "1s"]).unwrap();
    assert!(early.code == Some(124) && early.stderr.contains("1 job left"), "{}", early.stderr);

    gate.open().unwrap();
    assert_eq!(cluster.cli().ok(["node", "drain", "a1"]).unwrap().trim(), "node a1 drained");
    let ended = cluster.wait_status(&job, "failed").unwrap();
    assert_eq!((&ended["exit_status"]["code"], gate.starts("j")), (&json!(7), 1));
    assert!(cluster.cli().ok(["node", "list"]).unwrap().contains("drained"));
    assert_eq!(cluster.deployment(&id).unwrap()["restart_count"], 0);

    cluster.cli().ok(["node", "uncordon", "a1"]).unwrap();
    cluster.cli().ok(["node", "drain", "a2", "--timeout", "60s"]).unwrap();
    assert_eq!(running_nodes(&cluster, &id), ["a1"; 4]);
}

#[test]
fn remaining_instances_stop_at_the_deadline_with_a_reason() {
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let cluster = Cluster::loopback(1, 1).unwrap();
    let job = cluster.apply_one(gate.job("j", Runtime::Process, 0)).unwrap();
    gate.wait_started("j").unwrap();
    let id = cluster.apply_one(worker("w", Runtime::Process, SERVER_SCRIPT)).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    cluster.cli().ok(["node", "drain", "a1", "--detach"]).unwrap();
    wait::until(IN_TIME, "the reason for the wait", || cluster.deployment(&id).unwrap()["reason"] == "not_placed").unwrap();
    assert_eq!(cluster.cli().ok(["node", "drain", "a1", "--now"]).unwrap().trim(), "node a1 drained");
    let ended = cluster.wait_status(&job, "failed").unwrap();
    assert_eq!((&ended["reason"], gate.starts("j")), (&json!("drained"), 1), "{ended}");
    assert_eq!(ended["exit_status"]["signal"], 15, "{ended}");
    cluster.cli().ok(["node", "uncordon", "a1"]).unwrap();
    cluster.wait_status(&id, "running").unwrap();
}

/// With `drain_on_stop`, an agent drains its node before it stops. After its return, the node accepts instances again.
#[test]
fn a_stopping_agent_drains_its_node_until_it_returns() {
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let options = Options::default().short_waits().config("[server.agent]\ndrain_on_stop = \"5m\"\n");
    let cluster = Cluster::loopback_with(3, 2, &options).unwrap();
    let mut spec = worker("w", Runtime::Process, SERVER_SCRIPT);
    spec["replicas"] = 4.into();
    let id = cluster.apply_one(spec).unwrap();
    cluster.cli().ok(["deployment", "wait", &id, "--timeout", "60s"]).unwrap();
    let job = cluster.apply_one(ring_testkit::work::on(gate.job("j", Runtime::Process, 7), "a1")).unwrap();
    gate.wait_started("j").unwrap();

    // The agent must wait for the job.
    cluster.agent(0).terminate().unwrap();
    wait::until(IN_TIME, "all instances on the other host", || running_nodes(&cluster, &id) == ["a2"; 4]).unwrap();
    let leader = cluster.leader().unwrap();
    cluster.control(leader).kill9().unwrap();
    cluster.leader_after(leader).unwrap();
    cluster.control(leader).start().unwrap();
    assert_eq!(cluster.agent(0).exited().unwrap(), None);
    gate.open().unwrap();
    assert!(cluster.agent(0).wait_exit(IN_TIME).unwrap().success());
    let ended = cluster.wait_status(&job, "failed").unwrap();
    assert_eq!((&ended["exit_status"]["code"], gate.starts("j")), (&json!(7), 1));
    let away = node(&cluster, "a1");
    assert_eq!((&away["schedulable"], &away["drain"]["until_return"]), (&json!(false), &json!(true)), "{away}");
    let audit = cluster.cli().ok(["cluster", "audit", "-o", "json"]).unwrap();
    assert!(audit.contains("server.agent.drain_on_stop"), "{audit}");

    cluster.agent(0).start().unwrap();
    wait::until(IN_TIME, "the node to accept instances again", || {
        let back = node(&cluster, "a1");
        back["schedulable"] == json!(true) && back["drain"].is_null()
    })
    .unwrap();

    // A cordon by an administrator must remain.
    cluster.cli().ok(["node", "cordon", "a1"]).unwrap();
    cluster.agent(0).stop().unwrap();
    cluster.agent(0).start().unwrap();
    wait::until(IN_TIME, "the node to be ready", || node(&cluster, "a1")["status"] == json!("ready")).unwrap();
    assert_eq!(node(&cluster, "a1")["schedulable"], json!(false));
}

/// After a second signal, the agent stops immediately, and its instances keep running.
#[test]
fn a_second_signal_skips_the_drain_wait() {
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let cluster = Cluster::loopback_with(1, 1, &Options::default().config("[server.agent]\ndrain_on_stop = \"5m\"\n")).unwrap();
    let job = cluster.apply_one(gate.job("j", Runtime::Process, 3)).unwrap();
    gate.wait_started("j").unwrap();
    cluster.agent(0).terminate().unwrap();
    cluster.agent(0).wait_log("draining the node", IN_TIME).unwrap();
    cluster.agent(0).terminate().unwrap();
    assert!(cluster.agent(0).wait_exit(IN_TIME).unwrap().success());
    cluster.agent(0).start().unwrap();
    gate.open().unwrap();
    let ended = cluster.wait_status(&job, "failed").unwrap();
    assert_eq!((&ended["exit_status"]["code"], gate.starts("j")), (&json!(3), 1));
}

#[test]
fn drain_and_remove_name_the_data_and_the_other_role_of_a_host() {
    if !ring_guard::has(&[ring_guard::Need::Mounts]) {
        return;
    }
    let cluster = Cluster::single_host().unwrap();
    let mut db = worker("db", Runtime::Process, SERVER_SCRIPT);
    db["volumes"] = json!([{ "type": "volume", "source": "data", "destination": "/data" }]);
    let id = cluster.apply_one(db).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    let name = running_nodes(&cluster, &id).remove(0);
    let run = |arguments: &[&str], code, texts: &[&str]| {
        let ran = cluster.cli().run(["node", arguments[0], &name].iter().chain(&arguments[1..])).unwrap();
        assert_eq!(ran.code, Some(code), "{arguments:?}: {}", ran.stderr);
        for text in texts {
            assert!(ran.stderr.contains(text), "{arguments:?} lacks '{text}': {}", ran.stderr);
        }
    };
    let (volume, empty_start) = ("volume test/data of db", "ring start db -n test --empty");

    assert!(cluster.cli().ok(["status"]).unwrap().contains("has no backup target"));
    run(&["drain", "--detach"], 0, &["cannot move", volume, "stop at the deadline", "wait for this node", empty_start]);
    run(&["remove"], 5, &["nothing was changed", volume, "--abandon-data", "ring cluster remove"]);
    assert_eq!(running_nodes(&cluster, &id), [name.as_str()]);
    run(&["drain", "--now"], 0, &["They stop now", &format!("{volume} stays on node")]);
    run(&["remove", "--abandon-data"], 0, &[volume, empty_start, "is still control node", "ring cluster remove"]);
    assert_eq!(cluster.cli().json(["nodes", "-o", "json"]).unwrap(), json!([]));
}

#[test]
fn disk_pressure_appears_in_all_views_of_a_node() {
    // No disk has this much free space.
    let options = Options::default().config("[server.agent]\nmin_free_disk = \"1000000Ti\"\n");
    let cluster = Cluster::loopback_with(1, 1, &options).unwrap();
    wait::until(IN_TIME, "disk pressure", || node(&cluster, "a1")["problems"][0]["kind"] == "disk_pressure").unwrap();
    let sentence = "node a1 has a nearly full disk";
    let listed = cluster.cli().run(["nodes"]).unwrap();
    assert!(listed.stdout.contains("disk_pressure"), "{}", listed.stdout);
    assert!(listed.stderr.contains(sentence) && listed.stderr.contains("ring node prune a1"), "{}", listed.stderr);
    wait::until(IN_TIME, "the free space", || cluster.cli().ok(["nodes"]).unwrap().contains("Free disk")).unwrap();
    assert!(cluster.cli().ok(["status"]).unwrap().contains(sentence));
    assert_eq!(cluster.cli().json(["status", "-o", "json"]).unwrap()["node_problems"]["a1"][0]["kind"], "disk_pressure");
}
