//! Tests that kill a store at each fail point. No acknowledged write may be lost, and the state must be consistent.
//!
//! The test starts itself as a child process, which aborts at the requested fail point. The child prints all acknowledged writes.
//! Writes that are not synced are lost with the process, because they are only in its memory.

use crate::common;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::common::{DEADLINE, Member, Plain, compaction, config, digest, has, namespace, request};
use futures::StreamExt;
use ring_store::{FAILPOINTS, Store, StoreConfig, Upgrade};
use ring_types::RequestId;
use tokio::time::timeout;

const DIR: &str = "RING_KILL_DIR";
const STEP: &str = "RING_KILL_STEP";
const FROM: &str = "RING_KILL_FROM";
/// Time between reaching a fail point and the abort.
const HELD: Duration = Duration::from_millis(50);
/// SIGABRT.
const ABORTED: i32 = 6;
/// Number of concurrent writes of a child, so that one sync covers several.
const OPEN: usize = 8;
/// Fail points that only a member with a received snapshot reaches.
const INSTALL: [&str; 1] = ["install-after-write"];

/// The start of the names of fail points that only an upgrade reaches.
const UPGRADE: &str = "upgrade-";

/// Aborts the process when it reaches a fail point for the nth time.
fn abort_at(step: &str) {
    let (name, nth) = step.split_once(':').unwrap();
    let left = AtomicUsize::new(nth.parse().unwrap());
    let count = move || {
        if left.fetch_sub(1, Ordering::SeqCst) == 1 {
            // An early acknowledgement would be printed during this time, and the test would fail.
            std::thread::sleep(HELD);
            std::process::abort();
        }
    };
    fail::cfg_callback(name, count).unwrap();
}

fn say(word: &str, value: impl std::fmt::Display) {
    let mut out = std::io::stdout().lock();
    writeln!(out, "\n{word} {value}").unwrap();
    out.flush().unwrap();
}

fn child(test: &str, dir: &Path, step: &str, from: usize) -> Child {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([&format!("kill::{test}"), "--exact", "--nocapture", "--test-threads=1"]);
    command.env(DIR, dir).env(STEP, step).env(FROM, from.to_string());
    command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap()
}

/// The values that a child prints after a word, until it ends.
fn said(child: &mut Child, word: &str) -> Vec<String> {
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    lines.filter_map(|line| line.strip_prefix(word).map(|rest| rest.trim().to_owned())).collect()
}

fn alone(dir: PathBuf) -> StoreConfig {
    let mut config = config(1, dir, SocketAddr::from(([127, 0, 0, 1], 9)));
    compaction(40, 10)(&mut config);
    config
}

fn name(n: usize) -> String {
    format!("ns-{n}")
}

/// The child process: writes until it is killed.
async fn write_until_killed(dir: PathBuf, from: usize) {
    let store = Store::open(alone(dir), Arc::new(Plain)).await.unwrap();
    let writes = futures::stream::iter(from..).map(|n| {
        let store = store.clone();
        async move {
            store.propose(request(n as u128 + 1), namespace(&name(n))).await.unwrap();
            say("acked", n);
        }
    });
    timeout(DEADLINE, writes.buffer_unordered(OPEN).for_each(async |()| {})).await.expect("the process is killed in time");
}

fn steps() -> Vec<String> {
    let steps = FAILPOINTS.iter().filter(|step| !INSTALL.contains(step) && !step.starts_with(UPGRADE));
    let nth = |step: &&str| if step.starts_with("log") || step.starts_with("apply") { vec![1, 9] } else { vec![1] };
    steps.flat_map(|step| nth(step).into_iter().map(move |nth| format!("{step}:{nth}"))).collect()
}

/// Number of consecutive namespaces from the first one. Fails if there are others.
fn count(state: &ring_state::State) -> usize {
    let all = state.namespaces().filter(|n| n.name.as_str().starts_with("ns-")).count();
    let there = (0..all).take_while(|n| has(state, &name(*n))).count();
    assert!(all <= there + OPEN, "{all} namespaces, but only {there} consecutive ones");
    there
}

#[test]
fn acknowledged_writes_survive_a_kill_at_any_step() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    if let (Ok(dir), Ok(step), Ok(from)) = (std::env::var(DIR), std::env::var(STEP), std::env::var(FROM)) {
        abort_at(&step);
        runtime.block_on(write_until_killed(dir.into(), from.parse().unwrap()));
        panic!("the process did not reach {step}");
    }
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("data");
    runtime.block_on(async {
        let store = Store::create(alone(dir.clone()), Arc::new(Plain), common::bootstrap(SocketAddr::from(([127, 0, 0, 1], 1))))
            .await
            .unwrap();
        store.shutdown().await;
    });
    let (mut next, mut acked) = (0, Vec::<usize>::new());
    for step in steps() {
        let mut process = child("acknowledged_writes_survive_a_kill_at_any_step", &dir, &step, next);
        acked.extend(said(&mut process, "acked").iter().map(|n| n.parse::<usize>().unwrap()));
        let status = process.wait().unwrap();
        assert_eq!(status.signal(), Some(ABORTED), "{step}: {status}");
        next = runtime.block_on(check(&dir, &step, &acked));
    }
    assert!(acked.len() > 100, "too few writes: {}", acked.len());
}

/// Checks the data that a child left. Returns the number of the next write.
async fn check(dir: &Path, step: &str, acked: &[usize]) -> usize {
    let store = Store::open(alone(dir.to_owned()), Arc::new(Plain)).await.unwrap_or_else(|e| panic!("{step}: {e}"));
    let state = store.read().await.unwrap();
    for n in acked {
        assert!(has(&state, &name(*n)), "{step}: the acknowledged write {n} is lost");
    }
    // Pending writes may have been committed or not. Repeating the same requests completes them.
    let end = acked.iter().max().map_or(0, |n| n + 1).max(count(&state)) + OPEN;
    for n in 0..end {
        if !has(&store.local_state(), &name(n)) {
            store.propose(request(n as u128 + 1), namespace(&name(n))).await.unwrap();
        }
    }
    assert_eq!(count(&store.local_state()), end, "{step}");
    let before = digest(&store.read().await.unwrap());
    store.shutdown().await;
    let store = Store::open(alone(dir.to_owned()), Arc::new(Plain)).await.unwrap();
    assert_eq!(digest(&store.local_state()), before, "{step}: the state changed in another restart");
    store.shutdown().await;
    end
}

/// The child process: a member that receives a snapshot.
async fn receive_until_killed(dir: PathBuf) {
    let member = Member::start(2, dir, compaction(40, 5)).await;
    say("address", member.address);
    timeout(DEADLINE, std::future::pending::<()>()).await.expect("the process is killed in time");
}

#[test]
fn snapshot_installation_is_atomic_across_a_kill() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    if let (Ok(dir), Ok(step)) = (std::env::var(DIR), std::env::var(STEP)) {
        abort_at(&step);
        runtime.block_on(receive_until_killed(dir.into()));
        panic!("the process did not reach {step}");
    }
    for step in ["snapshot-before-rename:1", "snapshot-after-rename:1", "install-after-write:1"] {
        runtime.block_on(install_and_kill(step));
    }
}

async fn install_and_kill(step: &str) {
    let root = tempfile::tempdir().unwrap();
    let leader = Member::start(1, root.path().join("1"), compaction(40, 5)).await;
    let mut n = 0;
    // Write until the beginning of the log is deleted.
    while leader.store.status().snapshot < 200 {
        leader.store.propose(RequestId::NONE, namespace(&name(n))).await.unwrap();
        n += 1;
        assert!(n < 10_000, "there is no snapshot");
    }
    let dir = root.path().join("2");
    let mut process = child("snapshot_installation_is_atomic_across_a_kill", &dir, step, 0);
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let address = lines.find_map(|line| line.unwrap().strip_prefix("address ").map(str::to_owned)).unwrap();
    leader.store.add_learner(ring_types::MemberId(2), "c2", &address).await.unwrap();
    let status = tokio::task::spawn_blocking(move || process.wait().unwrap()).await.unwrap();
    assert_eq!(status.signal(), Some(ABORTED), "{step}: {status}");
    let change = |config: &mut StoreConfig| compaction(40, 5)(config);
    let member = Member::start_at(2, dir, address.parse().unwrap(), change).await;
    let wanted = leader.store.read().await.unwrap();
    let state = member.sees(|state| state.revision() >= wanted.revision()).await;
    assert_eq!(digest(&state), digest(&wanted), "{step}");
    member.stop().await;
    leader.stop().await;
}

#[test]
fn an_upgrade_loses_nothing_across_a_kill_at_any_step() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let upgrade = async |dir: PathBuf| Upgrade::prepare(&alone(dir), Arc::new(Plain)).unwrap().unwrap().run(Vec::new()).await;
    if let (Ok(dir), Ok(step)) = (std::env::var(DIR), std::env::var(STEP)) {
        abort_at(&step);
        runtime.block_on(upgrade(dir.into())).unwrap();
        panic!("the process did not reach {step}");
    }
    for step in FAILPOINTS.iter().filter(|step| step.starts_with(UPGRADE)) {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("data");
        runtime.block_on(async {
            let member = Member::start(1, root.path().join("running"), |_| {}).await;
            for n in 0..20 {
                member.store.propose(request(n as u128 + 1), namespace(&name(n))).await.unwrap();
            }
            // The rows of a running member lack its last writes.
            assert!(Command::new("cp").arg("-a").args([&member.dir, &dir]).status().unwrap().success());
            member.stop().await;
        });
        crate::upgrade::mark_as_older(&dir);
        let mut process = child("an_upgrade_loses_nothing_across_a_kill_at_any_step", &dir, &format!("{step}:1"), 0);
        assert_eq!(process.wait().unwrap().signal(), Some(ABORTED), "{step}");
        runtime.block_on(upgrade(dir.clone())).unwrap();
        runtime.block_on(check(&dir, step, &(0..20).collect::<Vec<_>>()));
    }
}

/// The state with which the first member would start after a crash, without a leader.
async fn state_after_crash(cluster: common::Cluster) -> ring_state::State {
    let (member, root) = (&cluster.members[0], tempfile::tempdir().unwrap());
    let config = StoreConfig { data_dir: root.path().join("copy"), ..member.config.clone() };
    assert!(Command::new("cp").arg("-a").args([&member.dir, &config.data_dir]).status().unwrap().success());
    cluster.stop().await;
    let store = Store::open(config, Arc::new(Plain)).await.unwrap();
    store.shutdown().await;
    store.local_state()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_crash_only_the_last_write_waits_for_a_leader() {
    let cluster = common::Cluster::of(2).await;
    for n in 0..=20 {
        cluster.members[0].store.propose(request(n as u128 + 1), namespace(&name(n))).await.unwrap();
    }
    assert!(count(&state_after_crash(cluster).await) >= 20);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_never_takes_back_a_revocation() {
    let cluster = common::Cluster::of(2).await;
    let revoked = cluster.members[0].store.propose(request(1), ring_state::Command::RevokeTokens { ids: Vec::new() }).await;
    assert!(state_after_crash(cluster).await.revision() >= revoked.unwrap().revision);
}
