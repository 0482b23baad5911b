//! Tests the loss of the quorum, and control nodes with a full disk.

use std::time::Duration;

use ring_testkit::cluster::{Cluster, Options};
use ring_testkit::lab::Lab;
use ring_testkit::wait;
use ring_testkit::work::{Gate, IN_TIME, Runtime, new_key};
use serde_json::json;

use crate::e2e::lab_cluster::{self, CONTROLS, other_controls};

#[test]
fn without_a_quorum_writes_are_rejected_and_work_continues() {
    let Some((lab, cluster)) = lab_cluster::with_processes("no-quorum") else { return };
    let gate = Gate::new(&lab.dir().join("gate")).unwrap();
    let id = cluster.apply_one(gate.job("seven", Runtime::Process, 7)).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    // The remaining control node must have applied the status before it loses the leader.
    cluster.wait_same_state().unwrap();
    let gone = [cluster.leader().unwrap(), (cluster.leader().unwrap() + 1) % 3];
    let left = (gone[1] + 1) % 3;
    for index in gone {
        cluster.control(index).kill9().unwrap();
    }

    let answer = cluster.post(left, "/namespaces", &json!({ "name": "lost" }), &new_key()).unwrap();
    assert_eq!(answer.status, 503, "{}", answer.body);
    let problem = answer.json().unwrap();
    for index in gone {
        let name = cluster.control(index).name();
        assert!(problem["missing"].to_string().contains(name), "the reply must list {name} as missing: {problem}");
        assert!(problem["detail"].as_str().unwrap().contains(name), "the text must name {name}: {problem}");
    }
    let stale = cluster.get_from(left, "/deployments?consistency=stale").unwrap();
    assert_eq!((stale.status, &stale.json().unwrap()[0]["status"]), (200, &json!("running")), "{}", stale.body);
    assert!(stale.headers.contains_key("ring-stale-age"), "the reply must contain its age: {:?}", stale.headers);
    assert_eq!(cluster.get_from(left, "/deployments").unwrap().status, 503, "a current read needs the quorum");

    // The job ends without a quorum. Its exit code is reported when there is a quorum again.
    gate.open().unwrap();
    gate.wait_ended("seven").unwrap();
    cluster.control(gone[0]).start().unwrap();
    let ended = cluster.wait_final(&id).unwrap();
    assert_eq!((&ended["status"], &ended["exit_status"]["code"]), (&json!("failed"), &json!(7)), "{ended}");
    assert_eq!(gate.starts("seven"), 1);
}

/// Fills the disk under control node `index`, and writes until this node stops.
fn full_disk(name: &str, index: usize) {
    let Some(lab) = Lab::builder(name).hosts(CONTROLS).start_or_skip() else { return };
    let disk = lab.small_disk(CONTROLS[index], "small", 96 << 20).unwrap();
    let options = Options::default().data_dir(CONTROLS[index], disk.path());
    let cluster = Cluster::in_lab_with(&lab, &CONTROLS, &[], &options).unwrap();
    disk.fill().unwrap();

    let node = cluster.control(index);
    let survivors = other_controls(&cluster, index);
    // The store has reserved disk space, which it uses first.
    let mut written = 0;
    wait::eventually(IN_TIME, "the node with the full disk to stop", || {
        let data = json!({ "namespace": "test", "name": format!("c{written}"), "data": { "k": "x".repeat(2_000_000) } });
        if cluster.post(survivors[0], "/configs", &data, &new_key())?.status < 300 {
            written += 1;
        }
        node.exited()
    })
    .map(|status| assert!(!status.success(), "the node stopped with {status}"))
    .unwrap();
    let said = node.tail().to_lowercase();
    assert!(said.contains("no space left") || said.contains("disk is full"), "the log must name the full disk: {said}");

    let key = new_key();
    wait::eventually(IN_TIME, "a write by the other control nodes", || {
        let answer = cluster.post(survivors[1], "/namespaces", &json!({ "name": "after" }), &key)?;
        Ok((answer.status < 300).then_some(()))
    })
    .unwrap();
    disk.free().unwrap();
    node.start().unwrap();
    node.wait_ready().unwrap();
    cluster.wait_same_state().unwrap();
    assert!(node.wait_exit(Duration::from_millis(1)).is_err(), "the node must keep running");
}

#[test]
fn a_follower_with_a_full_disk_stops_and_catches_up_later() {
    full_disk("full-follower", 2);
}

#[test]
fn a_leader_with_a_full_disk_stops_and_catches_up_later() {
    // The first control node is the leader of a new cluster.
    full_disk("full-leader", 0);
}
