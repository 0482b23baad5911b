//! Tests chains of jobs on a schedule.

use std::fs;
use std::path::Path;

use ring_testkit::work::{Gate, IN_TIME, Runtime, job, manifest, worker};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

use super::schedules::{EACH_SECOND, LEAP_DAY, runs};

pub(crate) fn after(mut job: Value, dependencies: &[&str]) -> Value {
    job["depends_on"] = dependencies.iter().map(|name| json!({ "deployment": name })).collect();
    job
}

pub(crate) fn scheduled(mut job: Value, schedule: Value) -> Value {
    job["schedule"] = schedule;
    job
}

/// A job that adds a line to the file `starts`, and fails while a file with its name and its index exists.
fn step(dir: &Path, name: &str) -> Value {
    let script =
        format!("cd {}; echo $RING_SCHEDULED_TIME {name}$RING_INDEX | tee -a starts; ! test -e {name}$RING_INDEX", dir.display());
    job(name, Runtime::Process, &script)
}

/// Returns the steps that have started since the last call, sorted.
fn take_starts(dir: &Path) -> Vec<String> {
    let text = fs::read_to_string(dir.join("starts")).unwrap_or_default();
    fs::write(dir.join("starts"), "").unwrap();
    let mut steps: Vec<_> = text.lines().map(|line| line.split_once(' ').unwrap().1.to_owned()).collect();
    steps.sort();
    steps
}

fn results(run: &Value) -> Vec<String> {
    let steps = run["steps"].as_array().unwrap().iter();
    steps.map(|step| format!("{} {}", step["step"].as_str().unwrap(), step["status"].as_str().unwrap())).collect()
}

fn apply(cluster: &Cluster, deployments: impl IntoIterator<Item = Value>) -> ring_testkit::Outcome {
    let file = tempfile::Builder::new().suffix(".json").tempfile().unwrap();
    fs::write(file.path(), manifest(deployments).to_string().replace('$', "$$")).unwrap();
    cluster.cli().run(["apply", file.path().to_str().unwrap(), "--wait", "--logs"]).unwrap()
}

fn schedule_id(cluster: &Cluster) -> String {
    cluster.get_any("/schedules").unwrap()[0]["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_failed_run_continues_from_its_failed_steps() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let (ring, dir) = (cluster.cli(), dir.path());
    let mut part = after(step(dir, "part"), &["extract"]);
    part["completions"] = 2.into();
    let extract = scheduled(step(dir, "extract"), json!({ "cron": LEAP_DAY, "keep": 1 }));
    apply(&cluster, [extract, part, after(step(dir, "audit"), &["extract"]), after(step(dir, "merge"), &["part"])]).ok().unwrap();
    assert_eq!(take_starts(dir), [""; 0], "an apply starts no step");

    fs::write(dir.join("part1"), "").unwrap();
    let failed = ring.line("schedule run test/extract --wait --logs").unwrap();
    assert!(failed.code == Some(1) && failed.stdout.contains("part1"), "{failed:?}");
    let id = schedule_id(&cluster);
    let run = runs(&cluster, &id).remove(0);
    assert!(run["status"] == "failed" && run["exit_status"]["code"] == 1, "{run}");
    for name in ["extract", "part"] {
        assert_eq!(cluster.cli().line(&format!("deployment wait test/{name}")).unwrap().code, Some(1), "{name}");
    }
    assert_eq!(results(&run), ["extract completed", "audit completed", "part failed", "merge failed"]);
    assert_eq!(take_starts(dir), ["audit", "extract", "part0", "part1"]);
    assert!(cluster.ring("schedule runs test/extract").unwrap().contains("skipped"));
    let has_problem = || cluster.ring("status").unwrap().contains("test/extract has a run whose step 'part' failed");
    wait::until(IN_TIME, "the problem", has_problem).unwrap();

    fs::remove_file(dir.join("part1")).unwrap();
    let name = run["name"].as_str().unwrap();
    cluster.ring(&format!("deployment rerun test/{name} --failed --wait")).unwrap();
    assert_eq!(take_starts(dir), ["merge", "part1"]);
    assert_eq!(runs(&cluster, &id).iter().map(|run| &run["status"]).collect::<Vec<_>>(), ["completed"]);
    wait::until(IN_TIME, "the end of the problem", || !has_problem()).unwrap();
    cluster.ring(&format!("deployment rerun test/{} --wait", name.replace("extract", "part"))).unwrap();
    assert_eq!(take_starts(dir), ["merge", "part0", "part1"], "the steps after a repeated one run again too");

    cluster.ring("schedule run test/extract --wait").unwrap();
    assert!(cluster.ring("logs test/merge").unwrap().contains("merge"));
    let count = || cluster.get_any("/deployments").unwrap().as_array().unwrap().len();
    wait::until(IN_TIME, "the deletion of all steps of the first run", || count() == 8).unwrap();
}

#[test]
fn a_run_keeps_its_steps_until_its_end() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let (dir, gate) = (dir.path(), Gate::new(dir.path()).unwrap());
    let chain = |last| {
        let extract = scheduled(step(dir, "extract"), LEAP_DAY.into());
        let mut merge = after(step(dir, last), &["slow"]);
        merge["name"] = "merge".into();
        [extract, after(gate.job("slow", Runtime::Process, 0), &["extract"]), merge]
    };
    apply(&cluster, chain("old")).ok().unwrap();
    let id = schedule_id(&cluster);
    let wait_status = |status: &str| wait::until(IN_TIME, status, || runs(&cluster, &id)[0]["status"] == status).unwrap();
    cluster.ring("schedule run test/extract").unwrap();
    gate.wait_started("slow").unwrap();
    cluster.ring(&format!("stop test/{}", runs(&cluster, &id)[0]["name"].as_str().unwrap())).unwrap();
    wait_status("failed");
    assert_eq!(take_starts(dir), ["extract"], "a stop ends the whole run");

    cluster.ring("schedule run test/extract").unwrap();
    wait::until(IN_TIME, "the second run", || gate.starts("slow") == 2).unwrap();
    assert!(cluster.cli().line("schedule run test/extract").unwrap().error().unwrap().contains("has not ended"));
    apply(&cluster, chain("new")).ok().unwrap();
    cluster.ring("namespace prune test").unwrap();
    gate.open().unwrap();
    wait_status("completed");
    assert_eq!(take_starts(dir), ["extract", "old"]);
    cluster.ring("schedule run test/extract --wait").unwrap();
    assert_eq!(take_starts(dir), ["extract", "new"]);
}

#[test]
fn each_step_runs_once_for_each_time_when_the_leader_is_killed() {
    let (cluster, dir) = (Cluster::loopback(3, 1).unwrap(), tempfile::tempdir().unwrap());
    let dir = dir.path();
    let first = scheduled(step(dir, "a"), json!({ "cron": EACH_SECOND, "overlap": "allow", "keep": 1000 }));
    cluster.apply(&manifest([first, after(step(dir, "b"), &["a"]), after(step(dir, "c"), &["b"])])).unwrap();
    let id = schedule_id(&cluster);
    for _ in 0..2 {
        let before = runs(&cluster, &id).len();
        wait::until(IN_TIME, "two further runs", || runs(&cluster, &id).len() >= before + 2).unwrap();
        let leader = cluster.leader().unwrap();
        cluster.control(leader).kill9().unwrap();
        cluster.leader_after(leader).unwrap();
        cluster.control(leader).start().unwrap();
        cluster.control(leader).wait_ready().unwrap();
    }
    cluster.ring("schedule suspend test/a").unwrap();
    wait::until(IN_TIME, "the end of all runs", || runs(&cluster, &id).iter().all(|run| run["status"] == "completed")).unwrap();
    let (all, starts) = (runs(&cluster, &id), fs::read_to_string(dir.join("starts")).unwrap());
    assert_eq!(starts.lines().count(), 3 * all.len());
    for run in all {
        let lines = starts.lines().filter(|line| line[..19] == run["scheduled_at"].as_str().unwrap()[..19]);
        assert_eq!(lines.map(|line| &line[line.len() - 1..]).collect::<String>(), "abc", "{starts}");
    }
}

#[test]
fn an_unclear_chain_is_refused() {
    let cluster = Cluster::loopback(1, 0).unwrap();
    let plain = |name: &str| job(name, Runtime::Process, "true");
    let nightly = |name: &str| scheduled(plain(name), LEAP_DAY.into());
    let with = |mut job: Value, field: &str, value: Value| {
        job[field] = value;
        job
    };
    let early = with(plain("b"), "depends_on", json!([{ "deployment": "a", "condition": "started" }]));
    for (deployments, cause) in [
        (vec![nightly("a"), nightly("b"), after(plain("c"), &["a", "b"])], "two schedules, 'a' and 'b'"),
        (vec![nightly("a"), after(plain("b"), &["a"]), after(nightly("c"), &["b"])], "cannot have a second schedule"),
        (vec![nightly("a"), after(worker("b", Runtime::Process, "true"), &["a"])], "a worker cannot wait"),
        (vec![nightly("a"), early], "set condition to completed"),
        (vec![plain("a"), after(nightly("b"), &["a"])], "'a' runs only once"),
        (vec![nightly("a"), after(plain(&"b".repeat(61)), &["a"])], "shorten the name"),
    ] {
        let error = apply(&cluster, deployments).error().unwrap();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(cluster.get_any("/deployments").unwrap(), json!([]));
    let once = with(nightly("z"), "depends_on", json!([{ "deployment": "y", "condition": "deployed" }]));
    let file = manifest([plain("y"), once]);
    assert_eq!(cluster.apply(&file).unwrap().len(), 2);
    apply(&cluster, [nightly("a"), after(plain("b"), &["a"])]).ok().unwrap();
    assert!(apply(&cluster, [plain("a")]).error().unwrap().contains("apply both in one manifest"));
}
