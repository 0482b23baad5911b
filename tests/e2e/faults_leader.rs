//! Tests leaders that are killed or disconnected.

use std::time::Duration;

use ring_testkit::wait;
use ring_testkit::work::{Gate, IN_TIME, Runtime, manifest, new_key};
use serde_json::{Value, json};

use crate::e2e::lab_cluster::{self, get_from_control, other_controls, starts_in_docker};

#[test]
fn every_job_ends_once_with_its_code_when_the_leader_is_killed() {
    let Some((lab, cluster)) = lab_cluster::with_docker("leader-killed") else { return };
    let gate = Gate::new(&lab.dir().join("gate")).unwrap();
    let names: Vec<String> = (0..20).map(|number| format!("job-{number:02}")).collect();
    let jobs = names.iter().zip(0..).map(|(name, code)| gate.job(name, Runtime::Docker, code));
    let ids = cluster.apply(&manifest(jobs)).unwrap();
    for id in &ids {
        cluster.wait_status(id, "running").unwrap();
    }

    let leader = cluster.leader().unwrap();
    cluster.control(leader).kill9().unwrap();
    gate.open().unwrap();
    for (id, code) in ids.iter().zip(0..) {
        let ended = cluster.wait_final(id).unwrap();
        let status = if code == 0 { "completed" } else { "failed" };
        assert_eq!((&ended["status"], &ended["exit_status"]["code"]), (&json!(status), &json!(code)), "{ended}");
    }
    for (id, name) in ids.iter().zip(&names) {
        assert_eq!((gate.starts(name), starts_in_docker(&lab, id)), (1, 1), "starts of {name}");
    }
    let lists: Vec<Value> =
        other_controls(&cluster, leader).into_iter().map(|index| get_from_control(&cluster, index, "/deployments")).collect();
    assert_eq!(lists[0].as_array().unwrap().len(), 20);
    assert_eq!(lists[0], lists[1]);

    cluster.control(leader).start().unwrap();
    cluster.control(leader).wait_ready().unwrap();
    cluster.wait_same_state().unwrap();
    assert_eq!(
        get_from_control(&cluster, leader, "/deployments"),
        lists[0],
        "the restarted control node must have the same list"
    );
}

#[test]
fn a_leader_that_is_disconnected_acknowledges_nothing_and_the_majority_continues() {
    let Some((lab, cluster)) = lab_cluster::with_processes("leader-cut") else { return };
    let leader = cluster.leader().unwrap();
    let others = other_controls(&cluster, leader);
    let name = |index: usize| cluster.control(index).name();
    lab.partition(&[name(leader)], &[name(others[0]), name(others[1])]).unwrap();

    // The disconnected leader still considers itself the leader.
    let answer = cluster.post(leader, "/namespaces", &json!({ "name": "lost" }), &new_key()).unwrap();
    assert_eq!(answer.status, 503, "{}", answer.body);
    let key = new_key();
    wait::eventually(IN_TIME, "a write by the majority", || {
        let answer = cluster.post(others[0], "/namespaces", &json!({ "name": "kept" }), &key)?;
        Ok((answer.status < 300).then_some(()))
    })
    .unwrap();
    assert_eq!(cluster.get_from(leader, "/namespaces").unwrap().status, 503, "a disconnected leader must reject current reads");
    assert_eq!(cluster.get_from(leader, "/namespaces?consistency=stale").unwrap().status, 200);

    lab.heal().unwrap();
    cluster.wait_same_state().unwrap();
    for index in 0..3 {
        let namespaces = get_from_control(&cluster, index, "/namespaces");
        let names: Vec<_> = namespaces.as_array().unwrap().iter().filter_map(|one| one["name"].as_str()).collect();
        assert!(names.contains(&"kept") && !names.contains(&"lost"), "{} has {names:?}", name(index));
    }
}

#[test]
fn open_requests_continue_with_the_next_leader_after_its_host_has_failed() {
    let Some((lab, cluster)) = lab_cluster::with_processes("leader-unplugged") else { return };
    let leader = cluster.leader().unwrap();
    let others = other_controls(&cluster, leader);
    lab.unplug(cluster.control(leader).name()).unwrap();

    // Both requests go to the failed leader first, and the test repeats neither.
    std::thread::scope(|scope| {
        let read = scope.spawn(|| cluster.get_from(others[1], "/namespaces").unwrap());
        let written = cluster.post(others[0], "/namespaces", &json!({ "name": "kept" }), &new_key()).unwrap();
        assert!(written.status < 300, "{}", written.body);
        assert_eq!(read.join().unwrap().status, 200);
    });

    lab.plug_in(cluster.control(leader).name()).unwrap();
    cluster.wait_same_state().unwrap();
    assert!(get_from_control(&cluster, leader, "/namespaces").to_string().contains("\"kept\""));
}

#[test]
fn a_single_follower_that_cannot_reach_the_leader_starts_no_election() {
    let Some((lab, cluster)) = lab_cluster::with_processes("follower-cut") else { return };
    let leader = cluster.leader().unwrap();
    let follower = other_controls(&cluster, leader)[0];
    lab.cut(cluster.control(leader).name(), cluster.control(follower).name()).unwrap();

    // The follower retries this read for many election timeouts.
    cluster.get_from(follower, "/namespaces").unwrap();
    assert!(lab.dropped().unwrap() > 0);
    assert!(cluster.control(follower).wait_log("starting an election", Duration::ZERO).is_err(), "{}", cluster.log_tails());
}

#[test]
fn followers_notice_a_failed_host_but_leave_a_paused_leader_to_the_election_timeout() {
    let Some((lab, cluster)) = lab_cluster::with_processes("leader-probed") else { return };
    let has_logged = |text| cluster.controls().iter().any(|node| node.wait_log(text, Duration::ZERO).is_ok());
    let leader = cluster.leader().unwrap();
    cluster.control(leader).pause().unwrap();
    get_from_control(&cluster, other_controls(&cluster, leader)[0], "/namespaces");
    cluster.control(leader).resume().unwrap();
    assert!(!has_logged("starting an election"), "{}", cluster.log_tails());

    // On a busy machine, the election timeout can come first.
    wait::until(IN_TIME, "an election because of a failed host", || {
        cluster.wait_same_state().unwrap();
        let leader = cluster.leader().unwrap();
        lab.unplug(cluster.control(leader).name()).unwrap();
        get_from_control(&cluster, other_controls(&cluster, leader)[0], "/namespaces");
        lab.plug_in(cluster.control(leader).name()).unwrap();
        has_logged("its host does not answer")
    })
    .unwrap();
}

#[test]
fn a_leader_behind_a_firewall_is_replaced() {
    let Some((lab, cluster)) = lab_cluster::with_processes("leader-blocked") else { return };
    for target in ["DROP", "REJECT"] {
        let leader = cluster.leader().unwrap();
        let (node, follower, key) = (cluster.control(leader), other_controls(&cluster, leader)[0], new_key());
        let port = node.cluster_address().port().to_string();
        let rule = |verb| lab.host(node.name()).exec("iptables", [verb, "INPUT", "-p", "tcp", "--dport", &port, "-j", target]);
        rule("-I").unwrap().ok().unwrap();
        wait::until(IN_TIME, "a write through a follower", || {
            cluster.post(follower, "/namespaces", &json!({ "name": target }), &key).is_ok_and(|answer| answer.status < 300)
        })
        .unwrap();
        rule("-D").unwrap().ok().unwrap();
        cluster.wait_same_state().unwrap();
    }
}
