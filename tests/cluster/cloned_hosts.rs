//! Tests copies of data directories, as templates and backups of virtual machines make them.
//!
//! `RING_CLONES=20` selects the full size of the tests that clone a host while jobs run.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use ring_testkit::cluster::PASSWORD;
use ring_testkit::command::{command, run};
use ring_testkit::flags::{self, Role};
use ring_testkit::node::NodeConfig;
use ring_testkit::old_copy::OldCopy;
use ring_testkit::place::Place;
use ring_testkit::work::{Gate, IN_TIME, Runtime, job, manifest};
use ring_testkit::{Cluster, RingNode, ports};

/// The exit code after which systemd does not start a node again.
const REJECTED: i32 = 6;
const JOBS_PER_STEP: usize = 3;

fn clones() -> usize {
    std::env::var("RING_CLONES").map_or(2, |count| count.parse().unwrap())
}

fn copy_files(from: &Path, to: &Path) {
    // The status does not matter: a running node deletes files during the copy.
    run(command("cp", ["-a".as_ref(), "--no-target-directory".as_ref(), from.as_os_str(), to.as_os_str()])).unwrap();
}

/// Returns a stopped host with a copy of the data directory of `original`, and with its own ports.
fn clone_of(original: &RingNode, role: Role, number: usize) -> RingNode {
    let copy = empty_host(original, role, number);
    copy_files(original.data_dir(), copy.data_dir());
    copy
}

/// Returns a stopped host beside `original`.
pub(super) fn empty_host(original: &RingNode, role: Role, number: usize) -> RingNode {
    let name = format!("{}-copy{number}", original.name());
    let dir = original.data_dir().ancestors().nth(2).unwrap().join(&name);
    let ports = ports::free(2).unwrap();
    let site = NodeConfig {
        name,
        place: Place::Here,
        ip: Ipv4Addr::LOCALHOST.into(),
        ports: (role != Role::Agent).then_some((ports[0], ports[1])),
        data_dir: dir.join("data"),
        dir,
        docker: None,
        variables: Vec::new(),
        config: String::new(),
        tls: false,
        binary: None,
    };
    RingNode::new(site, role, PASSWORD).unwrap()
}

fn assert_rejected(copy: &RingNode, says: &str) {
    copy.start().unwrap();
    let status = copy.wait_exit(IN_TIME).unwrap_or_else(|error| panic!("{error:#}\n{}", copy.tail()));
    assert_eq!(status.code(), Some(REJECTED), "{}", copy.tail());
    for text in [says, "ring cluster token create --replace"] {
        copy.wait_log(text, IN_TIME).unwrap();
    }
}

/// Copies a host while jobs start and run, and starts each copy while more jobs start. Each job has to complete with one start.
fn clone_during_jobs(cluster: &Cluster, original: &RingNode, role: Role, says: &str) {
    let dir = tempfile::tempdir().unwrap();
    for round in 0..clones() {
        let gate = Gate::new(&dir.path().join(round.to_string())).unwrap();
        let names = |step: &str| (0..JOBS_PER_STEP).map(|n| format!("{step}-{round}-{n}")).collect::<Vec<_>>();
        let apply = |step| cluster.apply(&manifest(names(step).iter().map(|name| gate.job(name, Runtime::Process, 0)))).unwrap();
        let mut ids = apply("running");
        gate.wait_started(&names("running")[0]).unwrap();
        ids.extend(apply("starting"));
        let copy = clone_of(original, role, round);
        ids.extend(apply("later"));
        assert_rejected(&copy, says);
        gate.open().unwrap();
        for id in ids {
            let ended = cluster.wait_final(&id).unwrap();
            assert_eq!(
                (ended["status"].as_str(), gate.starts(ended["name"].as_str().unwrap())),
                (Some("completed"), 1),
                "{ended}"
            );
        }
        assert_eq!(original.exited().unwrap(), None, "{}", original.tail());
    }
}

#[test]
fn a_cloned_agent_is_rejected_and_each_job_runs_once() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let agent = cluster.agent(0);
    clone_during_jobs(&cluster, agent, Role::Agent, "this data directory is a copy: node 'a1' runs on another host");
    cluster.control(0).wait_log("rejected the host at 127.0.0.1: it has a copy", IN_TIME).unwrap();
    let nodes = cluster.cli().run(["nodes"]).unwrap();
    assert!(nodes.stdout.contains("cloned") && nodes.stderr.contains("--replace a1"), "{}{}", nodes.stdout, nodes.stderr);

    // A rejected copy does not take the node while the original is switched off.
    let copy = clone_of(agent, Role::Agent, clones());
    assert_rejected(&copy, "is a copy");
    agent.stop().unwrap();
    assert_rejected(&copy, "is a copy");
}

#[test]
fn a_cloned_control_node_is_rejected_and_each_job_runs_once() {
    let cluster = Cluster::loopback(3, 1).unwrap();
    let original = cluster.control(cluster.leader().unwrap());
    let address = original.cluster_address().to_string();
    clone_during_jobs(&cluster, original, Role::Control, &format!("the original runs at {address}"));
    cluster.wait_same_state().unwrap();
    assert!(cluster.get_any("/cluster/members").unwrap().to_string().contains(&address), "the address must not move to a copy");
}

#[test]
fn a_copy_of_a_running_agent_waits_while_the_original_is_down() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let agent = cluster.agent(0);
    let copy = clone_of(agent, Role::Agent, 0);
    agent.kill9().unwrap();
    copy.start().unwrap();
    copy.wait_log("the data directory is a copy that may lack changes of node 'a1'", IN_TIME).unwrap();
    // The control node records a copy beside a silent node too.
    cluster.control(0).wait_log("rejected the host at 127.0.0.1", IN_TIME).unwrap();
    agent.start().unwrap();
    assert_eq!(copy.wait_exit(IN_TIME).unwrap().code(), Some(REJECTED), "{}", copy.tail());
    let id = cluster.apply_one(job("runs", Runtime::Process, "exit 0")).unwrap();
    cluster.wait_status(&id, "completed").unwrap();
}

#[test]
fn a_control_node_moves_only_with_consent() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let leader = cluster.leader().unwrap();
    let original = cluster.control((leader + 1) % 3);
    original.stop().unwrap();
    let backup = clone_of(original, Role::Control, 0);
    assert_rejected(&backup, "ring server start --moved");

    original.start().unwrap();
    cluster.cli_to(leader).ok(["namespace", "create", "later"]).unwrap();
    cluster.wait_same_state().unwrap();
    original.stop().unwrap();
    let moved = clone_of(original, Role::Control, 1);

    let addresses = flags::Addresses { api: moved.api(), cluster: moved.cluster_address() };
    let line = flags::start(Role::Control, Some(addresses), &[]).into_iter().chain(["--moved".to_owned()]);
    let process = moved.cli().spawn("moved", &moved.data_dir().with_file_name("moved.log"), line).unwrap();
    let has_moved =
        || cluster.get_any("/cluster/members").is_ok_and(|all| all.to_string().contains(&addresses.cluster.to_string()));
    ring_testkit::wait::until(IN_TIME, "the new address", has_moved)
        .unwrap_or_else(|error| panic!("{error}\n{}", process.tail()));
}

#[test]
fn a_control_node_with_an_older_copy_of_its_store_votes_only_when_it_is_current() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let first = cluster.leader().unwrap();
    let [leader, restored, lagging] = [0, 1, 2].map(|n| cluster.control((first + n) % 3));
    let copy = OldCopy::take(restored, "store").unwrap();
    lagging.stop().unwrap();
    cluster.cli_to(first).ok(["namespace", "create", "later"]).unwrap();
    copy.restore().and_then(|()| restored.start()).unwrap();
    restored.wait_log("this data directory is an old copy", IN_TIME).unwrap();
    restored.wait_log("and votes", IN_TIME).unwrap();

    // The same loss, but the leader fails before it has sent the entry.
    copy.restore().and_then(|()| leader.kill9()).unwrap();
    fs::write(restored.data_dir().join("store/abstains"), "").unwrap();
    restored.start().and_then(|()| lagging.start()).unwrap();
    let write = || cluster.cli_to((first + 2) % 3).run(["namespace", "create", "instead"]).unwrap();
    ring_testkit::wait::until(IN_TIME, "the refusal", || write().stderr.contains("no quorum")).unwrap();
    leader.start().unwrap();
    cluster.wait_same_state().unwrap();
    assert!(cluster.cli().ok(["namespace", "list"]).unwrap().contains("later"));
}

#[test]
fn a_single_host_rejects_a_clone_and_continues_from_a_backup_of_its_disk() {
    let cluster = Cluster::single_host().unwrap();
    let host = cluster.control(0);
    let copy = clone_of(host, Role::Standalone, 0);
    assert_rejected(&copy, "the original runs at");
    host.wait_log("rejected the host at 127.0.0.1", IN_TIME).unwrap();

    // The backup of a crashed host has other inodes, as on a new machine.
    host.kill9().unwrap();
    let backup = clone_of(host, Role::Standalone, 1);
    fs::remove_dir_all(host.data_dir()).unwrap();
    copy_files(backup.data_dir(), host.data_dir());
    host.start().unwrap();
    host.wait_ready().unwrap();
    let id = cluster.apply_one(job("runs", Runtime::Process, "exit 0")).unwrap();
    cluster.wait_status(&id, "completed").unwrap();
    assert_eq!(cluster.get_any("/nodes").unwrap().as_array().unwrap().len(), 1);
}
