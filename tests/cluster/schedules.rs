//! Tests scheduled jobs and the commands of `ring schedule`.

use std::time::Duration;

use ring_testkit::work::{Gate, IN_TIME, Runtime, job};
use ring_testkit::{Cluster, wait};
use ring_types::Timestamp;
use serde_json::{Value, json};

pub(crate) const EACH_SECOND: &str = "* * * * * *";
/// A time that does not occur during a test.
pub(crate) const LEAP_DAY: &str = "17 3 29 2 *";

/// Returns the runs of a schedule, newest first.
pub(crate) fn runs(cluster: &Cluster, id: &str) -> Vec<Value> {
    let found = wait::eventually(IN_TIME, "the schedule", || cluster.get_any(&format!("/schedules/{id}")).map(Some)).unwrap();
    found["runs"].as_array().cloned().unwrap_or_default()
}

fn wait_runs(cluster: &Cluster, id: &str, what: &str, wanted: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let found = wait::eventually(IN_TIME, what, || Ok(Some(runs(cluster, id)).filter(|all| wanted(all))));
    found.unwrap_or_else(|error| panic!("{error:#}: {:?}\n{}", runs(cluster, id), cluster.log_tails()))
}

/// Waits for an event of a deployment, and returns it.
pub(crate) fn wait_event(cluster: &Cluster, id: &str, kind: &str) -> Value {
    let found = wait::eventually(IN_TIME, kind, || {
        let events = cluster.get_any(&format!("/deployments/{id}/events"))?;
        Ok(events.as_array().unwrap().iter().find(|event| event["kind"] == kind).cloned())
    });
    found.unwrap()
}

fn listed(cluster: &Cluster) -> Value {
    let list = cluster.cli().json(["schedule", "list", "-o", "json"]).unwrap();
    assert_eq!(list.as_array().unwrap().len(), 1, "{list}");
    list[0].clone()
}

fn milliseconds(time: &str) -> i64 {
    time.parse::<Timestamp>().unwrap().0
}

fn scheduled_at(run: &Value) -> i64 {
    milliseconds(run["scheduled_at"].as_str().unwrap())
}

#[test]
fn each_scheduled_time_starts_once_when_the_leader_is_killed() {
    let cluster = Cluster::loopback(3, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let starts = dir.path().join("starts");
    let mut tick = job("tick", Runtime::Process, &format!("printenv RING_SCHEDULED_TIME >> {}", starts.display()));
    tick["schedule"] = json!({ "cron": EACH_SECOND, "overlap": "allow", "keep": 1000 });
    let id = cluster.apply_one(tick).unwrap();
    wait_runs(&cluster, &id, "the first run", |all| !all.is_empty());
    for _ in 0..2 {
        let leader = cluster.leader().unwrap();
        cluster.control(leader).kill9().unwrap();
        cluster.leader_after(leader).unwrap();
        let before = runs(&cluster, &id).len();
        cluster.control(leader).start().unwrap();
        cluster.control(leader).wait_ready().unwrap();
        wait_runs(&cluster, &id, "two runs of the new leader", |all| all.len() >= before + 2);
    }
    cluster.cli().ok(["schedule", "suspend", "test/tick"]).unwrap();
    let all = wait_runs(&cluster, &id, "the end of all runs", |all| all.iter().all(|run| run["status"] == "completed"));

    let recorded: Vec<i64> = all.iter().rev().map(scheduled_at).collect();
    assert!(recorded.windows(2).all(|pair| pair[1] - pair[0] == 1000), "each second must have one run: {recorded:?}");
    let mut started: Vec<i64> = std::fs::read_to_string(starts).unwrap().lines().map(milliseconds).collect();
    started.sort_unstable();
    assert_eq!(started, recorded, "each run must start one process");
    cluster.wait_same_state().unwrap();
}

#[test]
fn manual_runs_have_their_own_environment_result_and_output() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let ring = cluster.cli();
    let mut report = job("report", Runtime::Process, "echo code=$CODE; exit $CODE");
    report["environment"] = json!({ "CODE": "0" });
    report["schedule"] = json!({ "cron": LEAP_DAY, "timezone": "Europe/Paris", "keep": 2 });
    let id = cluster.apply_one(report).unwrap();
    let shown = listed(&cluster);
    assert!(shown["id"] == id && shown["cron"] == LEAP_DAY && shown["overlap"] == "skip", "{shown}");
    assert!(shown["next_run_at"].as_str().unwrap().contains("-02-29T02:17:00"), "{shown}");

    let failed = ring.run(["schedule", "run", "test/report", "-e", "CODE=7", "--wait"]).unwrap();
    assert_eq!(failed.code, Some(1), "{}{}", failed.stdout, failed.stderr);
    ring.ok(["schedule", "suspend", "test/report"]).unwrap();
    let output = ring.ok(["schedule", "run", "test/report", "--logs", "--timeout", "2m"]).unwrap();
    assert!(output.contains("code=0"), "{output}");
    let both = runs(&cluster, &id);
    let results: Vec<_> = both.iter().map(|run| json!([run["status"], run["exit_status"]["code"], run["manual"]])).collect();
    assert_eq!(results, [json!(["completed", 0, true]), json!(["failed", 7, true])]);
    assert_eq!(ring.json(["schedule", "runs", "test/report", "-o", "json"]).unwrap(), json!(both));
    let logs = ring.ok(["logs", both[1]["name"].as_str().unwrap()]).unwrap();
    assert!(logs.contains("code=7") && !logs.contains("code=0"), "{logs}");
    assert_eq!(cluster.deployment(both[1]["id"].as_str().unwrap()).unwrap()["run"]["schedule"], "report");

    ring.ok(["schedule", "run", "test/report", "--wait"]).unwrap();
    wait_runs(&cluster, &id, "the deletion of the oldest run", |all| all.len() == 2 && all[1]["id"] == both[0]["id"]);
    ring.ok(["deployment", "delete", &id]).unwrap();
    wait::until(IN_TIME, "the deletion of all runs", || cluster.get_any("/deployments").unwrap() == json!([])).unwrap();
}

#[test]
fn overlapping_and_suspended_times_start_no_run() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(dir.path()).unwrap();
    let mut slow = gate.job("slow", Runtime::Process, 0);
    slow["schedule"] = EACH_SECOND.into();
    let id = cluster.apply_one(slow).unwrap();
    gate.wait_started("slow").unwrap();
    let skipped = wait_event(&cluster, &id, "run_skipped");
    assert_eq!(skipped["level"], "warning");
    assert!(!cluster.cli().run(["schedule", "run", "test/slow"]).unwrap().success(), "overlap applies to manual runs");

    cluster.cli().ok(["schedule", "suspend", "test/slow"]).unwrap();
    assert_eq!(listed(&cluster)["suspended"], true);
    gate.open().unwrap();
    wait_runs(&cluster, &id, "the end of the run", |all| all[0]["status"] == "completed");
    wait::holds(Duration::from_secs(2), "a single run", || runs(&cluster, &id).len() == 1).unwrap();
    assert_eq!(gate.starts("slow"), 1);

    cluster.cli().ok(["schedule", "resume", "test/slow"]).unwrap();
    assert_eq!(listed(&cluster)["suspended"], false);
    let all = wait_runs(&cluster, &id, "the next run", |all| all.len() > 1);
    let pause = scheduled_at(&all[all.len() - 2]) - milliseconds(skipped["timestamp"].as_str().unwrap());
    assert!(pause >= 2000, "suspended times must not start later: {all:?}");
}
