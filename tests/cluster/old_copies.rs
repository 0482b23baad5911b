//! Tests control nodes whose disks return to a snapshot.

use std::fs;
use std::path::Path;

use ring_testkit::cluster::PASSWORD;
use ring_testkit::flags::{self, Role};
use ring_testkit::old_copy::{OldCopy, problem, recover};
use ring_testkit::work::{Gate, IN_TIME, NAMESPACE, Runtime, job, worker};
use ring_testkit::{Cluster, RingNode, wait};
use serde_json::Value;

/// A database that appends its version to a file, and needs a moment to stop.
fn database(file: &Path, version: &str) -> Value {
    let write = format!("echo {version} >>{}", file.display());
    worker("db", Runtime::Process, &format!("trap 'sleep 0.5; {write}; exit' TERM; while :; do {write}; sleep 0.05; done"))
}

fn writers(file: &Path) -> Vec<String> {
    let mut lines: Vec<_> = fs::read_to_string(file).unwrap_or_default().lines().map(str::to_owned).collect();
    lines.dedup();
    lines
}

fn deploy(cluster: &Cluster, file: &Path, version: &str) {
    let id = cluster.apply_one(database(file, version)).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    wait::until(IN_TIME, version, || writers(file).last().is_some_and(|last| last == version)).unwrap();
}

fn create_namespaces(cluster: &Cluster, control: usize, prefix: &str, count: usize) {
    for number in 0..count {
        let (ring, name) = (cluster.cli_to(control), format!("{prefix}{number}"));
        wait::eventually(IN_TIME, "a write", || ring.ok(["namespace", "create", &name]).map(Some)).unwrap();
    }
}

fn start_all<'a>(nodes: impl IntoIterator<Item = &'a RingNode>) {
    nodes.into_iter().for_each(|node| node.start().unwrap());
}

/// The cluster has version 1, and a node runs version 2.
fn check_halt_and_recovery(cluster: &Cluster, file: &Path) {
    let found = wait::eventually(IN_TIME, "the halt", || problem(cluster, "cluster_behind")).unwrap();
    assert!(found["critical"] == true && found.to_string().contains("ring cluster recover"), "{found}");
    let refused = cluster.apply_one(database(file, "v1")).unwrap_err();
    assert!(format!("{refused:#}").contains("ring cluster recover"), "{refused:#}");
    let size = || fs::metadata(file).unwrap().len();
    let before = size();
    wait::until(IN_TIME, "further writes", || size() > before + 60).unwrap();
    assert_eq!(writers(file), ["v1", "v2"]);

    recover(cluster, cluster.controls().len() - 1).unwrap();
    wait::until(IN_TIME, "the version of the copy", || writers(file).len() > 2).unwrap();
    deploy(cluster, file, "v3");
    assert_eq!(writers(file), ["v1", "v2", "v1", "v3"], "only one version may write at a time");
    cluster.wait_same_state().unwrap();
    assert_eq!(problem(cluster, "cluster_behind").unwrap(), None);
}

#[test]
fn restored_control_nodes_change_nothing_until_one_command() {
    for controls in [1, 3] {
        let (cluster, dir) = (Cluster::loopback(controls, 1).unwrap(), tempfile::tempdir().unwrap());
        let (file, gate) = (dir.path().join("data"), Gate::new(&dir.path().join("gate")).unwrap());
        deploy(&cluster, &file, "v1");
        let running = cluster.apply_one(gate.job("running", Runtime::Process, 0)).unwrap();
        cluster.wait_status(&running, "running").unwrap();
        let copies: Vec<_> = cluster.controls().iter().map(|node| OldCopy::take(node, "store").unwrap()).collect();
        gate.open().unwrap();
        cluster.wait_status(&running, "completed").unwrap();
        cluster.cli().ok(["rm", &format!("{NAMESPACE}/running")]).unwrap();
        deploy(&cluster, &file, "v2");

        copies.iter().try_for_each(OldCopy::restore).unwrap();
        start_all(cluster.controls());
        check_halt_and_recovery(&cluster, &file);
        cluster.wait_voters().unwrap();
        cluster.wait_final(&running).unwrap();
        assert_eq!(gate.starts("running"), 1);
    }
}

#[test]
fn a_copy_can_be_recovered_twice_and_learns_the_exits_that_it_has_missed() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let (file, gate) = (dir.path().join("data"), Gate::new(&dir.path().join("gate")).unwrap());
    deploy(&cluster, &file, "v1");
    let running = cluster.apply_one(gate.job("running", Runtime::Process, 7)).unwrap();
    cluster.wait_status(&running, "running").unwrap();
    let copy = OldCopy::take(cluster.control(0), "store").unwrap();
    gate.open().unwrap();
    for version in ["v2", "v3"] {
        assert_eq!(cluster.wait_final(&running).unwrap()["exit_status"]["code"], 7);
        deploy(&cluster, &file, version);
        copy.restore().and_then(|()| cluster.control(0).start()).unwrap();
        wait::eventually(IN_TIME, "the halt", || problem(&cluster, "cluster_behind")).unwrap();
        let snapshot = dir.path().join("snapshot").display().to_string();
        for line in ["deployment inspect test/db --reveal".to_owned(), format!("cluster snapshot save {snapshot}")] {
            assert_eq!(cluster.cli().line(&line).unwrap().code, Some(5), "{line}");
        }
        recover(&cluster, 0).unwrap();
        wait::until(IN_TIME, "the version of the copy", || writers(&file).last().is_some_and(|last| last == "v1")).unwrap();
    }
    assert_eq!(writers(&file), ["v1", "v2", "v1", "v3", "v1"]);
    assert!(cluster.wait_final(&running).unwrap()["exit_status"]["code"] == 7 && gate.starts("running") == 1);
}

#[test]
fn a_leader_that_has_overtaken_its_agent_halts_too() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let (file, control) = (dir.path().join("data"), cluster.control(0));
    let revision = || cluster.status_of(0).unwrap()["revision"].as_u64().unwrap();
    deploy(&cluster, &file, "v1");
    let copy = OldCopy::take(control, "store").unwrap();
    deploy(&cluster, &file, "v2");
    cluster.agent(0).kill9().unwrap();
    let seen = revision();

    copy.restore().unwrap();
    control.start().and_then(|()| control.wait_ready()).unwrap();
    create_namespaces(&cluster, 0, "late", (seen + 1 - revision()) as usize);
    cluster.agent(0).start().unwrap();
    check_halt_and_recovery(&cluster, &file);
}

#[test]
fn a_node_that_is_newer_than_the_copy_stops_its_instances_only_after_the_recovery() {
    let (cluster, dir) = (Cluster::loopback(1, 0).unwrap(), tempfile::tempdir().unwrap());
    let (file, control) = (dir.path().join("data"), cluster.control(0));
    let copy = OldCopy::take(control, "store").unwrap();
    let agent = super::cloned_hosts::empty_host(control, Role::Agent, 0);
    agent.join(&[control.cluster_address()], &cluster.join_token(Role::Agent).unwrap()).unwrap();
    let script = format!("trap 'echo end >>{0}; exit' TERM; echo v1 >>{0}; sleep 999 & wait", file.display());
    cluster.wait_status(&cluster.apply_one(worker("db", Runtime::Process, &script)).unwrap(), "running").unwrap();

    copy.restore().and_then(|()| control.start()).unwrap();
    wait::eventually(IN_TIME, "the halt", || problem(&cluster, "cluster_behind")).unwrap();
    assert_eq!(writers(&file), ["v1"]);
    recover(&cluster, 0).unwrap();
    assert_eq!(agent.wait_exit(IN_TIME).unwrap().code(), Some(6));
    assert_eq!(writers(&file), ["v1", "end"]);
}

#[test]
fn a_single_host_notices_an_old_data_directory_beside_newer_instances() {
    let (cluster, dir) = (Cluster::single_host().unwrap(), tempfile::tempdir().unwrap());
    let host = cluster.control(0);
    let copies = ["store", "agent"].map(|folder| OldCopy::take(host, folder).unwrap());
    let id = cluster.apply_one(job("later", Runtime::Process, "true")).unwrap();
    cluster.wait_status(&id, "completed").unwrap();
    copies.iter().try_for_each(OldCopy::restore).unwrap();
    host.start().unwrap();
    wait::eventually(IN_TIME, "the halt", || problem(&cluster, "cluster_behind")).unwrap();
    recover(&cluster, 0).unwrap();
    deploy(&cluster, &dir.path().join("data"), "v1");
}

#[test]
fn a_recovery_returns_no_access_that_was_revoked_after_the_copy() {
    let cluster = Cluster::loopback(1, 2).unwrap();
    let (control, removed) = (cluster.control(0), cluster.agent(1));
    let token = cluster.ring("token create leaked --scope deployments:read").unwrap();
    let join_token = cluster.join_token(Role::Agent).unwrap();
    let id = cluster.status_of(0).unwrap()["id"].as_str().unwrap().to_owned();
    let copy = OldCopy::take(control, "store").unwrap();
    cluster.ring("token revoke leaked --yes").unwrap();
    removed.kill9().unwrap();
    cluster.ring(&format!("node remove {}", removed.name())).unwrap();
    // The other agent gets its mark with this assignment.
    cluster.wait_status(&cluster.apply_one(job("later", Runtime::Process, "true")).unwrap(), "completed").unwrap();

    copy.restore().and_then(|()| control.start()).unwrap();
    wait::eventually(IN_TIME, "the halt", || problem(&cluster, "cluster_behind")).unwrap();
    let password = control.cli().ok(["cluster", "recover", "--yes-i-know", &id]).unwrap();
    let log_in = |password: &str| flags::login_request(control, password).send();
    let reply =
        wait::eventually(IN_TIME, "the new password", || Ok(Some(log_in(password.trim())?).filter(|one| one.status == 200)));
    let admin = cluster.cli().clone().env("RING_TOKEN", flags::token_in(&reply.unwrap().json().unwrap()).unwrap());

    assert_eq!(log_in(PASSWORD).unwrap().status, 401);
    for old in [token.trim(), cluster.token()] {
        assert_eq!(cluster.cli().clone().env("RING_TOKEN", old).line("ps").unwrap().code, Some(2));
    }
    assert_eq!(admin.ok(["node", "list", "-o", "name"]).unwrap(), cluster.agent(0).name());
    let admit = format!("node admit {}", cluster.agent(0).name());
    wait::until(IN_TIME, "the next step", || admin.line("status").is_ok_and(|status| status.stdout.contains(&admit))).unwrap();
    admin.line(&admit).unwrap().ok().unwrap();
    let is_ready =
        || admin.json(["node", "inspect", cluster.agent(0).name(), "-o", "json"]).is_ok_and(|node| node["status"] == "ready");
    wait::until(IN_TIME, "the admitted host", is_ready).unwrap();
    removed.start().unwrap();
    assert_eq!(removed.wait_exit(IN_TIME).unwrap().code(), Some(6));
    let stranger = super::cloned_hosts::empty_host(control, Role::Agent, 7);
    stranger.join(&[control.cluster_address()], &join_token).unwrap();
    stranger.wait_log("revoked", IN_TIME).unwrap();
}

#[test]
fn a_recovery_trusts_no_other_control_node_by_default() {
    let cluster = Cluster::loopback(3, 1).unwrap();
    let id = cluster.status_of(0).unwrap()["id"].as_str().unwrap().to_owned();
    let copies = [0, 1].map(|control| OldCopy::take(cluster.control(control), "store").unwrap());
    // No agent knows of a removal of this one.
    cluster.control(2).kill9().unwrap();
    cluster.wait_status(&cluster.apply_one(job("later", Runtime::Process, "true")).unwrap(), "completed").unwrap();

    copies.iter().try_for_each(OldCopy::restore).unwrap();
    (0..2).try_for_each(|control| cluster.control(control).start()).unwrap();
    let has_halted = || cluster.get_from(0, "/problems").is_ok_and(|reply| reply.body.contains("cluster_behind"));
    wait::until(IN_TIME, "the halt", has_halted).unwrap();
    let password = cluster.control(0).cli().ok(["cluster", "recover", "--yes-i-know", &id]).unwrap();
    let logs_in = || flags::login_request(cluster.control(0), password.trim()).send().is_ok_and(|reply| reply.status == 200);
    wait::until(IN_TIME, "the new password", logs_in).unwrap();
    cluster.control(2).start().unwrap();
    for other in [1, 2] {
        assert_eq!(cluster.control(other).wait_exit(IN_TIME).unwrap().code(), Some(6));
    }
}

#[test]
fn a_recovery_keeps_no_control_node_that_was_removed_after_the_copy() {
    let cluster = Cluster::loopback(3, 1).unwrap();
    let (id, removed) = (cluster.status_of(0).unwrap()["id"].as_str().unwrap().to_owned(), cluster.control(2));
    let copies = [0, 1].map(|control| OldCopy::take(cluster.control(control), "store").unwrap());
    removed.kill9().unwrap();
    let remove = format!("cluster remove {}", removed.name());
    wait::eventually(IN_TIME, "the removal", || cluster.ring(&remove).map(Some)).unwrap();
    cluster.wait_status(&cluster.apply_one(job("later", Runtime::Process, "true")).unwrap(), "completed").unwrap();

    copies.iter().try_for_each(OldCopy::restore).unwrap();
    (0..2).try_for_each(|control| cluster.control(control).start()).unwrap();
    let has_halted = || cluster.get_from(0, "/problems").is_ok_and(|reply| reply.body.contains("cluster_behind"));
    wait::until(IN_TIME, "the halt", has_halted).unwrap();
    cluster.control(0).cli().ok(["cluster", "recover", "--keep-access", "--yes-i-know", &id]).unwrap();
    wait::eventually(IN_TIME, "a change", || cluster.ring("namespace create after").map(Some)).unwrap();
    assert_eq!(cluster.status_of(0).unwrap()["members"].as_array().unwrap().len(), 2);
    removed.start().unwrap();
    assert_eq!(removed.wait_exit(IN_TIME).unwrap().code(), Some(6));
}

/// The first control node has the namespaces `early`, which the others have lost.
fn check_minority_follows(cluster: &Cluster) {
    cluster.control(0).start().unwrap();
    let found = wait::eventually(IN_TIME, "the saved state", || {
        Ok(problem(cluster, "states_differ")?.filter(|found| found.to_string().contains(".snapshot")))
    });
    let found = found.unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()));
    assert_eq!(found["critical"], true);
    cluster.wait_same_state().unwrap();
    let listed = cluster.cli_to(0).ok(["namespace", "list"]).unwrap();
    assert!(listed.contains("late0") && !listed.contains("early0"), "{listed}");

    let next = found["next_step"].as_str().unwrap();
    let saved = next.split(' ').find(|word| word.ends_with(".snapshot")).unwrap();
    let inspected = cluster.cli().json(["cluster", "snapshot", "inspect", saved, "-o", "json"]).unwrap();
    assert!(inspected["counts"]["namespace"].as_u64() >= Some(10), "{inspected}");
    fs::remove_file(saved).unwrap();
    wait::until(IN_TIME, "the end of the problem", || problem(cluster, "states_differ").is_ok_and(|found| found.is_none()))
        .unwrap();
    // It votes again.
    cluster.control(1).kill9().unwrap();
    create_namespaces(cluster, 0, "last", 1);
}

#[test]
fn a_control_node_that_would_undo_applied_entries_saves_its_state_and_takes_that_of_the_majority() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let copy = OldCopy::take(cluster.control(2), "store").unwrap();
    cluster.control(1).stop().unwrap();
    create_namespaces(&cluster, 0, "early", 10);
    // Another write stores the position up to which a start applies the log.
    create_namespaces(&cluster, 0, "further", 1);
    cluster.control(0).kill9().and_then(|()| copy.restore()).unwrap();
    start_all(&cluster.controls()[1..]);
    create_namespaces(&cluster, 1, "late", 1);
    check_minority_follows(&cluster);
}

#[test]
fn a_restored_majority_that_uses_a_term_again_is_noticed() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    // The first election after the copy usually has the same term in both histories.
    cluster.controls().iter().for_each(|node| node.kill9().unwrap());
    let copies = [1, 2].map(|index| OldCopy::take(cluster.control(index), "store").unwrap());
    start_all(cluster.controls());
    create_namespaces(&cluster, 0, "early", 11);
    // A stop would hand the leadership over in a later term, with which this control node could win the next election.
    cluster.control(0).kill9().unwrap();
    copies.iter().try_for_each(OldCopy::restore).unwrap();
    start_all(&cluster.controls()[1..]);
    create_namespaces(&cluster, 1, "late", 30);
    check_minority_follows(&cluster);
}
