//! Tests with control nodes whose clocks jump by minutes. libfaketime changes the clock of a process, not of the machine.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use ring_testkit::cluster::Options;
use ring_testkit::lab::Lab;
use ring_testkit::work::{Gate, IN_TIME, Runtime, job, new_key};
use ring_testkit::{Cluster, command, report, wait};
use serde_json::{Value, json};

use crate::faults::fault_runner::CONTROLS;

/// The path of libfaketime on Debian.
const FAKETIME_LIBRARY: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketimeMT.so.1";
/// Much longer than the grace period of a node.
pub(crate) const JUMP: i64 = 300;

/// Returns the file with the clock offset of a host.
fn clock_file(lab: &Lab, node: &str) -> PathBuf {
    lab.host(node).dir().join("clock")
}

fn jump_to(file: &Path, seconds: i64) {
    write_offset(file, seconds).unwrap();
}

/// Sets the clock offset of a host, in seconds.
pub(crate) fn set_clock(lab: &Lab, node: &str, seconds: i64) -> Result<()> {
    write_offset(&clock_file(lab, node), seconds)
}

fn write_offset(file: &Path, seconds: i64) -> Result<()> {
    // libfaketime can read the file at any time, so the file is replaced atomically.
    let new = file.with_extension("new");
    fs::write(&new, format!("{seconds:+}s\n"))?;
    Ok(fs::rename(new, file)?)
}

/// Returns whether libfaketime is installed. If not, the test is reported as skipped.
pub(crate) fn is_supported() -> bool {
    let there = Path::new(FAKETIME_LIBRARY).exists();
    if !there {
        ring_guard::skip("libfaketime is not installed: run scripts/setup --tests");
    }
    there
}

/// Gives nodes their own clocks. Only the time of day changes. The monotonic clock stays correct.
pub(crate) fn with_own_clocks(lab: &Lab, options: Options, nodes: &[&str]) -> Result<Options> {
    nodes.iter().try_fold(options, |options, node| {
        set_clock(lab, node, 0)?;
        let file = clock_file(lab, node).display().to_string();
        let options = options.node_env(node, "LD_PRELOAD", FAKETIME_LIBRARY).node_env(node, "DONT_FAKE_MONOTONIC", "1");
        // With this workaround of libfaketime, timed waits return at once, and the thread of jemalloc uses a whole core.
        let options = options.node_env(node, "FAKETIME_FORCE_MONOTONIC_FIX", "0");
        Ok(options.node_env(node, "FAKETIME_NO_CACHE", "1").node_env(node, "FAKETIME_TIMESTAMP_FILE", file))
    })
}

/// Starts a cluster whose control nodes have their own clocks.
fn start() -> Option<(Lab, Cluster)> {
    if !is_supported() {
        return None;
    }
    let lab = Lab::builder("clock").hosts(CONTROLS).hosts(["a1"]).start_or_skip()?;
    let options = with_own_clocks(&lab, Options::default(), &CONTROLS).unwrap();
    let cluster = Cluster::in_lab_with(&lab, &CONTROLS, &["a1"], &options).unwrap();
    Some((lab, cluster))
}

/// Returns a job whose first attempt fails and whose second one succeeds.
fn job_with_retry(mark: &Path) -> Value {
    let mark = mark.display();
    let mut again = job("again", Runtime::Process, &format!("test -e {mark} && exit 0; touch {mark}; exit 1"));
    again["retries"] = 1.into();
    again
}

/// Parses a time from the API. Returns the seconds since 1970, and the difference from the current time.
pub(crate) fn parse_time(shown: &Value) -> Result<(i64, i64)> {
    let shown = shown.as_str().context("the value is not a time")?;
    let seconds: i64 = command::run(command::command("date", ["--date", shown, "+%s"]))?.ok()?.trim().parse()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO).as_secs() as i64;
    Ok((seconds, seconds - now))
}

/// Creates a namespace. Returns its creation time in seconds since 1970, and the difference from the current time.
pub(crate) fn read_cluster_time(cluster: &Cluster, name: &str) -> Result<(i64, i64)> {
    let (body, key) = (json!({ "name": name }), new_key());
    let made = wait::eventually(IN_TIME, "an acknowledged write", || {
        let answer = cluster.post(0, "/namespaces", &body, &key)?;
        ensure!(answer.status < 300, "status {}: {}", answer.status, answer.body);
        answer.json().map(Some)
    })?;
    parse_time(&made["created_at"])
}

/// Returns the same values, and panics on an error.
fn cluster_time(cluster: &Cluster, name: &str) -> (i64, i64) {
    read_cluster_time(cluster, name).unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()))
}

fn transfer(cluster: &Cluster, from: usize, to: usize) {
    let members = cluster.get_any("/cluster/members").unwrap();
    let name = cluster.control(to).name();
    let id = members.as_array().unwrap().iter().find(|member| member["name"] == name).unwrap()["id"].clone();
    let answer = cluster.post(from, "/cluster/transfer-leader", &json!({ "to": id }), &new_key()).unwrap();
    assert!(answer.status < 300, "{}", answer.body);
    assert_eq!(cluster.leader_after(from).unwrap(), to);
}

fn statuses(cluster: &Cluster) -> Vec<Value> {
    cluster.get_any("/nodes").unwrap().as_array().unwrap().iter().map(|node| node["status"].clone()).collect()
}

#[test]
fn a_clock_that_jumps_loses_no_host_and_no_job_and_time_never_goes_back() {
    let Some((lab, cluster)) = start() else { return };
    let gate = Gate::new(&lab.dir().join("gate")).unwrap();
    let waiting = cluster.apply_one(gate.job("waiting", Runtime::Process, 7)).unwrap();
    cluster.wait_status(&waiting, "running").unwrap();
    let leader = cluster.leader().unwrap();
    let (next, clock) = ((leader + 1) % 3, |index: usize| clock_file(&lab, cluster.control(index).name()));
    assert!(cluster_time(&cluster, "before").1.abs() < 60);

    jump_to(&clock(leader), JUMP);
    let (first, ahead) = cluster_time(&cluster, "ahead");
    assert!(ahead > JUMP / 2, "the clock jump has no effect: {ahead} s");
    // For this clock, the last heartbeat is minutes old. The node must not become lost.
    let done = cluster.apply_one(job("ahead", Runtime::Process, "exit 3")).unwrap();
    assert_eq!(cluster.wait_final(&done).unwrap()["exit_status"]["code"], 3);
    cluster.wait_agents().unwrap();

    jump_to(&clock(leader), 0);
    let (second, _) = cluster_time(&cluster, "back");
    assert!(second >= first, "time went back from {first} to {second}");
    // The cluster time must also advance now: the second attempt starts after its backoff.
    let retried = cluster.apply_one(job_with_retry(&lab.dir().join("again"))).unwrap();
    assert_eq!(cluster.wait_final(&retried).unwrap()["exit_status"]["code"], 0);
    jump_to(&clock(next), -JUMP);
    transfer(&cluster, leader, next);
    let (third, _) = cluster_time(&cluster, "behind");
    assert!(third >= second, "time went back from {second} to {third}");
    let done = cluster.apply_one(job("behind", Runtime::Process, "exit 4")).unwrap();
    assert_eq!(cluster.wait_final(&done).unwrap()["exit_status"]["code"], 4);
    assert_eq!(statuses(&cluster), [json!("ready")]);

    // A control node must also start with a wrong clock.
    cluster.control(next).restart().unwrap();
    cluster.control(next).wait_ready().unwrap();
    jump_to(&clock(next), 0);
    gate.open().unwrap();
    let ended = cluster.wait_final(&waiting).unwrap();
    assert_eq!((&ended["exit_status"]["code"], gate.starts("waiting")), (&json!(7), 1), "{ended}");
    cluster.wait_same_state().unwrap();
    report::line(&format!(
        "clock jumps of {JUMP} s on the leader and -{JUMP} s on the next one: times {first}, {second}, {third}"
    ));
}

#[test]
fn a_failed_node_is_noticed_after_a_clock_was_ahead() {
    let Some((lab, cluster)) = start() else { return };
    let set_clocks = |seconds| CONTROLS.iter().try_for_each(|control| set_clock(&lab, control, seconds)).unwrap();
    set_clocks(JUMP);
    assert!(cluster_time(&cluster, "ahead").1 > JUMP / 2);
    set_clocks(0);
    // After the first failure, the node has become ready at a time that no clock has reached yet.
    for failure in ["the first failure", "the second failure"] {
        cluster.agent(0).kill9().unwrap();
        wait::until(IN_TIME, failure, || statuses(&cluster) != [json!("ready")]).unwrap();
        cluster.agent(0).start().unwrap();
        cluster.wait_agents().unwrap();
    }
}
