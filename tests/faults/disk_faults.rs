//! Tests with control nodes whose disks lose power, fail to sync, or are slow.

use std::thread;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use ring_testkit::cluster::Options;
use ring_testkit::history::{self, OperationKind};
use ring_testkit::lab::{FaultyDisk, Lab};
use ring_testkit::work::{IN_TIME, new_key};
use ring_testkit::{Cluster, report, wait};
use serde_json::json;

use crate::faults::fault_runner::CONTROLS;
use crate::faults::load::{EndOnDrop, Workload};
use crate::faults::register_clients::{self, Registers};

/// The number of power losses in one run.
const LOSSES: usize = 6;

/// Starts three control nodes. Each has a disk that fails on request.
pub(super) fn start(name: &str, other_hosts: &[&str]) -> Option<(Lab, Vec<FaultyDisk>, Cluster)> {
    ring_guard::has(&[ring_guard::Need::Device("/dev/fuse")]).then_some(())?;
    let lab = Lab::builder(name).hosts(CONTROLS).hosts(other_hosts.iter().copied()).start_or_skip()?;
    let disks: Vec<_> = CONTROLS.iter().map(|host| lab.faulty_disk(host, "ailing").unwrap()).collect();
    let place = |options: Options, (host, disk): (&&str, &FaultyDisk)| options.data_dir(host, disk.path());
    let options = CONTROLS.iter().zip(&disks).fold(Options::default(), place);
    let cluster = Cluster::in_lab_with(&lab, &CONTROLS, &[], &options).unwrap();
    Some((lab, disks, cluster))
}

/// Waits until a control node acknowledges a write.
pub(super) fn wait_write(cluster: &Cluster, control: usize, name: &str) {
    let key = new_key();
    wait::eventually(IN_TIME, "an acknowledged write", || {
        let answer = cluster.post(control, "/namespaces", &json!({ "name": name }), &key)?;
        anyhow::ensure!(answer.status < 300, "status {}: {}", answer.status, answer.body);
        Ok(Some(()))
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()));
}

fn count_writes(load: &Workload<'_>) -> usize {
    load.events().iter().filter(|event| matches!(event.deed, OperationKind::Write { revision: Some(_), .. })).count()
}

/// All control nodes lose power at the same time, several times and under load. Most disks must have each acknowledged write.
#[test]
fn acknowledged_writes_survive_a_power_loss_of_all_control_nodes() {
    let Some((_lab, disks, cluster)) = start("power", &[]) else { return };
    let seed = crate::faults::fault_runner::seed_from_env();
    report::line(&format!("seed of the power losses: {seed}; repeat them with RING_FAULT_SEED={seed}"));
    let (mut rng, load, registers) = (StdRng::seed_from_u64(seed), Workload::new(&cluster), Registers::default());
    let (mut bytes, mut names, mut torn) = (0, 0, 0);
    thread::scope(|scope| {
        let (load, registers) = (&load, &registers);
        let _ends = EndOnDrop(load);
        for client in 0..4 {
            scope.spawn(move || registers.run_client(load, client, seed + client as u64));
        }
        for _ in 0..LOSSES {
            let before = count_writes(load);
            wait::until(IN_TIME, "some writes", || count_writes(load) > before + 10).unwrap();
            for node in cluster.controls() {
                node.kill9().unwrap();
            }
            for disk in &disks {
                let tears = rng.random_range(0..2) == 0;
                let lost = disk.lose_power(tears.then_some(&mut rng));
                (bytes, names, torn) = (bytes + lost.bytes, names + lost.names, torn + lost.torn);
            }
            for node in cluster.controls() {
                node.start().unwrap();
            }
            for node in cluster.controls() {
                node.wait_ready().unwrap();
            }
        }
        load.end(true);
    });
    assert!(bytes > 0 && torn > 0, "the power losses removed too little data: {bytes} bytes, {names} names, {torn} torn files");
    for control in 0..CONTROLS.len() {
        registers.read_all(&load, control);
    }
    cluster.wait_same_state().unwrap();
    assert_eq!(load.problems(), Vec::<String>::new(), "seed {seed}");
    let judged = history::check_history(&load.events()).unwrap_or_else(|wrong| panic!("seed {seed}: {wrong}"));
    let windows = register_clients::check_registers(&load.events()).unwrap_or_else(|wrong| panic!("seed {seed}: {wrong}"));
    let syncs: u64 = disks.iter().map(FaultyDisk::syncs).sum();
    report::line(&format!(
        "{LOSSES} power losses of three control nodes removed {bytes} bytes and {names} names that were not synced, {torn} files \
         were torn; {syncs} syncs; {judged:?}, checked registers: {windows}"
    ));
}

/// A control node with failing syncs stops with an error, and the others continue. Later it catches up.
fn check_failing_sync(name: &str, leads: bool) {
    let Some((_lab, disks, cluster)) = start(name, &[]) else { return };
    let leader = cluster.leader().unwrap();
    let one = if leads { leader } else { (leader + 1) % 3 };
    let (node, other) = (cluster.control(one), (one + 1) % 3);
    disks[one].fail_syncs(true);
    let mut writes = 0;
    let ended = wait::eventually(IN_TIME, "the node with the failing disk to stop", || {
        writes += 1;
        // The request goes to another node. The two working disks have each acknowledged write.
        let _ = cluster.post(other, "/namespaces", &json!({ "name": format!("n{writes}") }), &new_key());
        node.exited()
    });
    let ended = ended.unwrap_or_else(|error| panic!("{error:#}\n{}", node.tail()));
    assert!(!ended.success() && disks[one].failed() > 0, "{ended}");
    let said = node.tail();
    assert!(said.contains("cannot sync") && said.contains("Input/output error"), "the log must name the failed sync: {said}");
    wait_write(&cluster, other, "goes-on");
    disks[one].fail_syncs(false);
    node.start().unwrap();
    node.wait_ready().unwrap();
    wait_write(&cluster, one, "is-back");
    cluster.wait_same_state().unwrap();
}

#[test]
fn a_follower_whose_syncs_fail_ends_and_catches_up_later() {
    check_failing_sync("sync-follower", false);
}

#[test]
fn a_leader_whose_syncs_fail_ends_and_catches_up_later() {
    check_failing_sync("sync-leader", true);
}

#[test]
fn writes_are_acknowledged_only_when_durable() {
    let Some((_lab, disks, cluster)) = start("sync-none", &[]) else { return };
    wait_write(&cluster, 0, "before");
    // Every write needs at least one follower, and neither can store it.
    let leader = cluster.leader().unwrap();
    for (index, disk) in disks.iter().enumerate() {
        disk.fail_syncs(index != leader);
    }
    for n in 0..5 {
        let answer = cluster.post(leader, "/namespaces", &json!({ "name": format!("n{n}") }), &new_key());
        assert!(answer.as_ref().is_ok_and(|answer| answer.status >= 500) || answer.is_err(), "{answer:?}");
    }
    for (index, disk) in disks.iter().enumerate() {
        disk.fail_syncs(false);
        if index != leader {
            assert!(!cluster.control(index).wait_exit(IN_TIME).unwrap().success());
            cluster.control(index).start().unwrap();
        }
    }
    for control in 0..CONTROLS.len() {
        wait_write(&cluster, control, &format!("after-{control}"));
    }
    cluster.wait_same_state().unwrap();
}

#[test]
fn a_slow_disk_affects_only_its_node() {
    let Some((_lab, disks, cluster)) = start("slow-disk", &[]) else { return };
    let leader = cluster.leader().unwrap();
    let slow = (leader + 1) % 3;
    disks[slow].slow_syncs(Duration::from_millis(700));
    for n in 0..10 {
        wait_write(&cluster, leader, &format!("n{n}"));
    }
    wait::until(IN_TIME, "a slow sync", || disks[slow].delayed() > 0).unwrap();
    assert_eq!(cluster.leader().unwrap(), leader, "a slow follower must not change the leader");
    disks[slow].slow_syncs(Duration::ZERO);
    wait_write(&cluster, slow, "after");
    disks[leader].slow_syncs(Duration::from_millis(700));
    for n in 0..3 {
        wait_write(&cluster, (leader + 2) % 3, &format!("m{n}"));
    }
    disks[leader].slow_syncs(Duration::ZERO);
    for node in cluster.controls() {
        node.wait_ready().unwrap();
    }
    cluster.wait_same_state().unwrap();
    for control in 0..CONTROLS.len() {
        let names = cluster.get_from(control, "/namespaces").unwrap().body;
        assert!((0..10).all(|n| names.contains(&format!("\"n{n}\""))), "{names}");
    }
}

pub(super) fn term(cluster: &Cluster) -> String {
    let metrics = cluster.get_from(0, "/metrics").unwrap().body;
    metrics.lines().find_map(|line| line.strip_prefix("ring_raft_term ")).unwrap().to_owned()
}

/// Blocks all file operations of the leader once. Returns the leader and its term.
fn stall_leader(cluster: &Cluster, disks: &[FaultyDisk], time: Duration) -> (usize, String) {
    // Requests go to the first node, which must not lead: the test client reads the CA certificate from its disk.
    let leader = wait::eventually(IN_TIME, "another leader than the first node", || {
        cluster.post(0, "/cluster/transfer-leader", &json!({ "to": 2 }), &new_key())?;
        Ok(Some(cluster.leader()?).filter(|leader| *leader != 0))
    })
    .unwrap();
    wait_write(cluster, leader, "before");
    let before = term(cluster);
    disks[leader].slow_syncs(time);
    wait_write(cluster, 0, "stalled");
    wait::until(IN_TIME, "a slow sync", || disks[leader].delayed() > 0).unwrap();
    disks[leader].slow_syncs(Duration::ZERO);
    (leader, before)
}

/// RocksDB opens a new log file when a memtable is full. Here that takes longer than the election timeout.
#[test]
fn a_leader_keeps_its_term_while_its_database_waits_for_the_disk() {
    let Some((_lab, disks, cluster)) = start("slow-leader", &[]) else { return };
    let write_configs = |numbers: std::ops::Range<usize>| {
        for n in numbers {
            let config = json!({ "namespace": "test", "name": format!("c{n}"), "data": { "k": "x".repeat(256 << 10) } });
            let answer = cluster.post(0, "/configs", &config, &new_key()).unwrap();
            assert!(answer.status < 300, "config {n}: {}", answer.body);
        }
    };
    // The memtable must become full early in the stall.
    write_configs(0..6);
    let (leader, before) = stall_leader(&cluster, &disks, Duration::from_secs(7));
    write_configs(6..16);
    // This returns when the disk works again.
    std::fs::write(disks[leader].path().join("probe"), "").unwrap();
    wait_write(&cluster, 0, "after");
    assert_eq!(term(&cluster), before, "{}", cluster.log_tails());
    cluster.wait_same_state().unwrap();
}

#[test]
fn a_leader_whose_disk_hangs_is_replaced_and_catches_up_later() {
    let Some((_lab, disks, cluster)) = start("hung-leader", &[]) else { return };
    let (leader, before) = stall_leader(&cluster, &disks, Duration::from_secs(20));
    wait::until(IN_TIME, "an election", || term(&cluster) != before).unwrap();
    wait_write(&cluster, 0, "meanwhile");
    let log = cluster.control(leader).tail();
    assert!(log.contains("has not completed a write for 10 s"), "{log}");
    wait_write(&cluster, leader, "after");
    assert_ne!(cluster.leader().unwrap(), leader);
    cluster.wait_same_state().unwrap();
}
