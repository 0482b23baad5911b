//! Restarts of processes of the previous release, in several orders.

use std::path::Path;

use ring_testkit::cluster::Options;
use ring_testkit::flags::Role;
use ring_testkit::work::{Gate, IN_TIME, Runtime, on, worker};
use ring_testkit::{Cluster, RingCli, RingNode, eventually, releases};
use ring_types::DataFormat;

use super::writes::under_writes;

const SERVER_SCRIPT: &str = "trap 'exit 0' TERM; while :; do sleep 0.1; done";

fn restart(node: &RingNode, program: Option<&Path>) {
    node.stop().unwrap();
    node.use_binary(program);
    node.start().unwrap();
}

fn wait_problem(cluster: &Cluster, node: &str) {
    eventually(IN_TIME, "the problem of another format", || {
        let problems = cluster.get_any("/problems")?.to_string();
        anyhow::ensure!(problems.contains(node) && problems.contains("ring host upgrade"), "{problems}");
        Ok(Some(()))
    })
    .unwrap();
}

fn wait_write(ring: &RingCli, name: &str) {
    eventually(IN_TIME, "a write", || ring.ok(["namespace", "create", name]).map(Some)).unwrap();
}

#[test]
fn each_order_of_restarts_keeps_instances_exit_statuses_and_writes() {
    let Some(old) = releases::previous() else { return };
    // The first control node of an order is the leader or a follower.
    for (leader_first, agents_first) in [(true, true), (false, false)] {
        let dir = tempfile::tempdir().unwrap();
        let gate = Gate::new(dir.path()).unwrap();
        let cluster = Cluster::loopback_with(3, 2, &Options::default().binary(&old)).unwrap();
        let (previous, current) = (cluster.cli().clone().binary(&old), cluster.cli());
        let job = cluster.apply_one(on(gate.job("migrate", Runtime::Process, 7), "a1")).unwrap();
        let server = on(worker("server", Runtime::Process, SERVER_SCRIPT), "a2");
        let id = cluster.apply_one(server.clone()).unwrap();
        let instance = cluster.wait_status(&id, "running").unwrap()["instances"][0]["id"].clone();
        gate.wait_started("migrate").unwrap();
        let start = cluster.leader().unwrap() + usize::from(!leader_first);
        let [first, second, last] = [0, 1, 2].map(|offset| cluster.control((start + offset) % 3));

        under_writes(&previous, current, || {
            if agents_first {
                cluster.agents().iter().for_each(|agent| restart(agent, None));
                cluster.agent(0).wait_log("only keeps its instances", IN_TIME).unwrap();
            }
            restart(first, None);
            first.wait_log("runs the previous program", IN_TIME).unwrap();
            wait_write(&previous, "with-two-old-nodes");
            restart(first, Some(&old));
            first.wait_ready().unwrap();
            restart(first, None);
            restart(second, None);
            wait_write(current, "with-two-new-nodes");
            gate.open().unwrap();
            restart(last, None);
            last.wait_ready().unwrap();
            if !agents_first {
                wait_problem(&cluster, "a1");
                cluster.agents().iter().for_each(|agent| restart(agent, None));
            }
            cluster.wait_status(&job, "failed").unwrap();
        });

        cluster.wait_same_state().unwrap();
        assert_eq!(cluster.status_of(0).unwrap()["level"], DataFormat::CURRENT.0);
        assert_eq!((cluster.deployment(&job).unwrap()["exit_status"]["code"].as_i64(), gate.starts("migrate")), (Some(7), 1));
        assert_eq!(cluster.apply_one(server).unwrap(), id);
        let instances = cluster.deployment(&id).unwrap()["instances"].clone();
        assert!(instances.as_array().unwrap().len() == 1 && instances[0]["id"] == instance, "{instances}");
        check_refusals(&cluster, &old);
    }
}

/// The previous program can be neither a client, nor a control node, nor a new host.
fn check_refusals(cluster: &Cluster, old: &Path) {
    let refused = cluster.cli().clone().binary(old).run(["deployment", "list"]).unwrap();
    assert!(!refused.success() && refused.stderr.contains("install the release of the cluster"), "{refused:?}");

    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().display().to_string();
    let host = RingCli::new().unwrap().binary(old).env("RING_DATA_DIR", &folder).env("RING_CONFIG_DIR", &folder);
    let (address, token) = (cluster.control(0).cluster_address().to_string(), cluster.join_token(Role::Agent).unwrap());
    let refused = host.run(["cluster", "join", &address, "--token", &token]).unwrap();
    assert!(!refused.success() && refused.stderr.contains("install the release of the cluster"), "{refused:?}");

    restart(cluster.control(0), Some(old));
    assert!(!cluster.control(0).wait_exit(IN_TIME).unwrap().success());
}

#[test]
fn a_node_with_another_format_outlives_the_grace_period() {
    let Some(old) = releases::previous() else { return };
    let cluster = Cluster::loopback_with(1, 3, &Options::default().binary(&old).env("RING_NODE_GRACE", "10s")).unwrap();
    let status = |name: &str| {
        let nodes = cluster.get_any("/nodes")?;
        let node = nodes.as_array().unwrap().iter().find(|node| node["name"] == name).unwrap();
        anyhow::Ok((node["status"].clone(), node["id"].clone()))
    };
    // The loss of a stopped agent shows that the grace period has passed.
    let wait_lost = |name| eventually(IN_TIME * 2, "a lost node", || Ok((status(name)?.0 == "lost").then_some(()))).unwrap();
    let id = cluster.apply_one(on(worker("server", Runtime::Process, SERVER_SCRIPT), "a1")).unwrap();
    let instances =
        || cluster.deployment(&id).unwrap()["instances"].as_array().unwrap().iter().map(|one| one["id"].clone()).collect();
    cluster.wait_status(&id, "running").unwrap();
    let before: Vec<_> = instances();

    restart(cluster.agent(0), None);
    cluster.agent(1).stop().unwrap();
    wait_lost("a2");
    assert_eq!(status("a1").unwrap().0, "ready", "a new agent in an old cluster");

    restart(cluster.agent(0), Some(&old));
    restart(cluster.control(0), None);
    cluster.control(0).wait_ready().unwrap();
    cluster.agent(2).stop().unwrap();
    wait_lost("a3");
    assert_eq!(status("a1").unwrap().0, "ready", "an old agent in a new cluster");
    assert_eq!(instances(), before);
}
