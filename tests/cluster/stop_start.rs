//! Tests `ring stop` and `ring start`.

use std::fs;
use std::path::Path;

use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, new_key, on, worker};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

/// A script that records its start and its end in `dir`. After SIGTERM it runs until the file `release` exists.
fn slow_to_stop(dir: &Path, code: u8) -> String {
    let end = format!("echo x >> signals; until test -e release; do sleep 0.05; done; echo bye; echo x >> ends; exit {code}");
    format!("cd {}; trap '{end}' TERM; echo hello; echo x >> starts; while :; do sleep 0.05; done", dir.display())
}

fn count(dir: &Path, file: &str) -> usize {
    fs::read_to_string(dir.join(file)).map_or(0, |text| text.lines().count())
}

fn wait_count(dir: &Path, file: &str, expected: usize) {
    wait::until(IN_TIME, &format!("{expected} {file}"), || count(dir, file) == expected).unwrap();
}

/// Runs a command that must fail, and returns its exit code and message.
fn failure(cluster: &Cluster, line: &[&str]) -> (i32, String) {
    let outcome = cluster.cli().run(line).unwrap();
    assert!(!outcome.success(), "{line:?}: {}", outcome.stdout);
    (outcome.code.unwrap(), outcome.stderr)
}

fn patient(mut deployment: Value) -> Value {
    deployment["stop_grace"] = "5m".into();
    deployment
}

#[test]
fn a_stopped_worker_keeps_its_replicas_and_output_and_starts_again() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let (ring, temp) = (cluster.cli(), tempfile::tempdir().unwrap());
    let dir = temp.path();
    let mut web = patient(worker("web", Runtime::Process, &slow_to_stop(dir, 0)));
    web["replicas"] = 2.into();
    let id = cluster.apply_one(web.clone()).unwrap();
    wait_count(dir, "starts", 2);

    let (code, message) = failure(&cluster, &["stop", "web", "--timeout", "3s"]);
    assert!(code == 124 && message.contains("has not stopped") && message.contains("ring stop test/web"), "{message}");
    wait_count(dir, "signals", 2);
    assert!(ring.ok(["deployment", "list"]).unwrap().contains("stopping"));
    fs::write(dir.join("release"), "").unwrap();
    assert_eq!(ring.ok(["stop", "web"]).unwrap(), "deployment test/web stopped");
    assert_eq!(count(dir, "ends"), 2);

    let shown = cluster.wait_status(&id, "pending").unwrap();
    assert!(shown["reason"] == "stopped" && shown["replicas"] == 0 && shown["restart_count"] == 0, "{shown}");
    for line in [&["ps"][..], &["deployment", "list"], &["status", "web"]] {
        let text = ring.ok(line).unwrap();
        assert!(text.contains("stopped") && !text.contains("pending"), "{text}");
    }
    assert_eq!(ring.ok(["logs", "web"]).unwrap().matches("bye").count(), 2);
    // The alerts for missing replicas must not fire.
    let metrics = cluster.get_from(0, "/metrics").unwrap().body;
    let desired = metrics.lines().find(|line| line.starts_with("ring_deployment_desired_replicas{")).unwrap();
    assert!(desired.ends_with(" 0"), "{desired}");
    let (code, message) = failure(&cluster, &["deployment", "wait", "web"]);
    assert!(code == 1 && message.contains("is stopped") && message.contains("ring start test/web"), "{message}");

    let file = dir.join("web.json");
    fs::write(&file, manifest([web]).to_string()).unwrap();
    let starts = [&["start", "web", "--wait"][..], &["scale", "web=2"], &["apply", file.to_str().unwrap(), "--wait"]];
    for (round, line) in (2..).zip(starts) {
        ring.ok(line).unwrap();
        ring.ok(["deployment", "wait", &id]).unwrap();
        wait_count(dir, "starts", 2 * round);
        ring.ok(["deployment", "stop", "web"]).unwrap();
        assert_eq!(count(dir, "ends"), 2 * round, "after {line:?}");
    }
    assert_eq!(ring.ok(["deployment", "start", "web"]).unwrap(), "deployment test/web starts");
    assert_eq!(ring.ok(["start", "web"]).unwrap(), "deployment test/web is not stopped");
    wait_count(dir, "starts", 10);
}

#[test]
fn a_cancelled_job_keeps_its_exit_code_and_output_and_is_not_retried() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let (ring, temp) = (cluster.cli(), tempfile::tempdir().unwrap());
    fs::write(temp.path().join("release"), "").unwrap();
    let mut ids = Vec::new();
    for (name, code) in [("graceful", 0), ("failing", 3)] {
        let mut one = patient(job(name, Runtime::Process, &slow_to_stop(temp.path(), code)));
        one["retries"] = 2.into();
        ids.push((cluster.apply_one(one).unwrap(), code));
    }
    wait_count(temp.path(), "starts", 2);

    // An unknown name does not prevent the other stops.
    let stopped = ring.run(["stop", "graceful", "unknown", "failing"]).unwrap();
    assert!(!stopped.success() && stopped.stderr.contains("'unknown' not found"), "{}", stopped.stderr);
    assert!(stopped.stdout.contains("deployment test/failing failed: exit code 3"), "{}", stopped.stdout);
    for (id, code) in &ids {
        let shown = cluster.deployment(id).unwrap();
        assert!(
            shown["status"] == "failed" && shown["reason"] == "cancelled" && shown["exit_status"]["code"] == *code,
            "{shown}"
        );
        let output = ring.ok(["logs", id]).unwrap();
        assert!(output.starts_with("hello") && output.ends_with("bye"), "{output}");
    }
    assert!(ring.ok(["stop", "failing"]).unwrap().contains("has ended already"));
    assert!(failure(&cluster, &["start", "failing"]).1.contains("ring deployment rerun"));
    assert_eq!(count(temp.path(), "starts"), 2);
}

#[test]
fn a_rejected_stop_or_start_names_the_cause() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let mut nightly = job("nightly", Runtime::Process, "true");
    nightly["schedule"] = json!({ "cron": "0 0 29 2 *" });
    cluster.apply_one(nightly).unwrap();
    assert!(failure(&cluster, &["stop", "nightly"]).1.contains("ring schedule suspend"));

    let id = cluster.apply_one(worker("web", Runtime::Process, "sleep 1000")).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    assert!(failure(&cluster, &["start", "web", "--empty"]).1.contains("data"));
    let reply = cluster.post(0, &format!("/deployments/{id}/start"), &json!({ "slot": 1 }), &new_key()).unwrap();
    assert!(reply.status == 409 && reply.body.contains("has no slot 1"), "{}", reply.body);

    cluster.cli().ok(["stop", "web"]).unwrap();
    cluster.cli().ok(["namespace", "security", "test", "restricted"]).unwrap();
    assert!(failure(&cluster, &["start", "web"]).1.contains("restricted"));
}

#[test]
fn a_stop_does_not_succeed_while_a_lost_node_runs_the_instance() {
    let cluster = Cluster::loopback_with(1, 2, &Options::default().env("RING_NODE_GRACE", "8s")).unwrap();
    let temp = tempfile::tempdir().unwrap();
    fs::write(temp.path().join("release"), "").unwrap();
    let id = cluster.apply_one(on(worker("web", Runtime::Process, &slow_to_stop(temp.path(), 0)), "a1")).unwrap();
    cluster.wait_status(&id, "running").unwrap();
    wait_count(temp.path(), "starts", 1);

    cluster.agent(0).pause().unwrap();
    let (code, message) = failure(&cluster, &["stop", "web"]);
    assert!(code == 1 && message.contains("may still run: ring has lost 1 instance on a1"), "{message}");
    assert_eq!(count(temp.path(), "ends"), 0);

    cluster.agent(0).resume().unwrap();
    wait::until(IN_TIME, "a successful stop", || cluster.cli().run(["stop", "web"]).unwrap().success()).unwrap();
    assert_eq!((count(temp.path(), "starts"), count(temp.path(), "ends")), (1, 1));
}
