//! Tests `ring apply --wait` in a pipeline, while control nodes are killed and replies are lost.

use std::path::{Path, PathBuf};

use ring_testkit::work::{Gate, IN_TIME, Runtime, manifest};
use ring_testkit::{Cluster, RingCli};
use serde_json::{Value, json};

use crate::cluster::lossy_proxy::LossyProxy;

/// Returns `ring` with the settings of a pipeline: a separate API token and no configuration file.
fn pipeline_cli(cluster: &Cluster, dir: &Path) -> RingCli {
    cluster.allow_processes().unwrap();
    let scopes = ["-s", "deployments:read", "-s", "deployments:write", "-s", "namespaces:write"];
    let token = cluster.cli().ok(["token", "create", "ci"].into_iter().chain(scopes)).unwrap();
    assert!(token.starts_with("ring_pat_"), "{token}");
    let nobody = dir.join("nobody").display().to_string();
    cluster.cli().clone().env("RING_TOKEN", token).env("RING_CONFIG_DIR", nobody)
}

/// Writes a manifest with one job to `migrate.yaml`. JSON is also valid YAML.
fn migrate_yaml(dir: &Path, job: Value) -> PathBuf {
    let file = dir.join("migrate.yaml");
    // `ring` replaces variables in manifests, and turns `$$` into `$`.
    std::fs::write(&file, manifest([job]).to_string().replace('$', "$$")).unwrap();
    file
}

/// Runs `ring apply --wait` for a job with the exit code `job_code`, while control nodes are killed and restarted. Returns the
/// exit code and the output of `ring`.
fn apply_during_failures(job_code: u8) -> (Option<i32>, String) {
    let cluster = Cluster::loopback(3, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let file = migrate_yaml(dir.path(), gate.job("migrate", Runtime::Process, job_code));
    let arguments = ["apply", "-f", file.to_str().unwrap(), "--wait"];
    let ring = pipeline_cli(&cluster, dir.path()).spawn("ring apply", &dir.path().join("log"), arguments).unwrap();
    gate.wait_started("migrate").unwrap();

    for _ in 0..2 {
        let leader = cluster.leader().unwrap();
        cluster.control(leader).kill9().unwrap();
        cluster.leader_after(leader).unwrap();
        assert!(ring.exited().unwrap().is_none(), "ring must keep waiting: {}", ring.tail());
        cluster.control(leader).start().unwrap();
        cluster.control(leader).wait_ready().unwrap();
    }
    // The last leader is killed while the job ends.
    cluster.control(cluster.leader().unwrap()).kill9().unwrap();
    gate.open().unwrap();
    let status = ring.wait_exit(IN_TIME).unwrap();
    assert_eq!(gate.starts("migrate"), 1);
    (status.code(), ring.log().unwrap())
}

#[test]
fn a_successful_job_passes_the_pipeline_when_any_control_node_dies() {
    let (code, log) = apply_during_failures(0);
    assert_eq!(code, Some(0), "{log}");
}

#[test]
fn a_failed_job_fails_the_pipeline_when_any_control_node_dies() {
    let (code, log) = apply_during_failures(5);
    assert_eq!(code, Some(1), "{log}");
    assert!(log.contains("exit code 5"), "the output must contain the exit code of the job: {log}");
}

#[test]
fn an_apply_whose_reply_was_lost_creates_nothing_twice() {
    let cluster = Cluster::loopback(3, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    gate.open().unwrap();
    let file = migrate_yaml(dir.path(), gate.job("migrate", Runtime::Process, 0));
    let lossy = LossyProxy::start(cluster.control(0).api());
    let hosts = format!("{},http://{}", lossy.url(), cluster.control(1).api());
    let ring = pipeline_cli(&cluster, dir.path()).env("RING_HOST", hosts);
    ring.ok(["apply", "-f", file.to_str().unwrap(), "--wait"]).unwrap();

    let posts = lossy.dropped_replies().iter().filter(|line| line.starts_with("POST /deployments")).count();
    assert_eq!(posts, 1, "the proxy must drop one reply: {:?}", lossy.dropped_replies());
    let list = cluster.get_any("/deployments").unwrap();
    assert_eq!(list.as_array().unwrap().len(), 1, "{list}");
    assert_eq!((&list[0]["status"], gate.starts("migrate")), (&json!("completed"), 1));
}

#[test]
fn a_missing_secret_is_waited_for_and_the_job_ends_the_pipeline() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    gate.open().unwrap();
    let mut job = gate.job("migrate", Runtime::Process, 0);
    job["environment"]["DATABASE_URL"] = json!({ "secretRef": "database-url" });
    let file = migrate_yaml(dir.path(), job);
    let ring = pipeline_cli(&cluster, dir.path());
    let early = ring.run(["apply", "-f", file.to_str().unwrap(), "--wait", "--timeout", "2s"]).unwrap();
    assert_eq!(early.code, Some(124), "{}", early.stderr);
    assert!(
        early.stderr.contains("database-url") && early.stderr.contains("keep waiting with: ring deployment wait"),
        "{}",
        early.stderr
    );
    assert_eq!(gate.starts("migrate"), 0);

    let waits = ring.spawn("ring apply", &dir.path().join("log"), ["apply", "-f", file.to_str().unwrap(), "--wait"]).unwrap();
    let namespace = cluster.get_any("/deployments").unwrap()[0]["namespace"].as_str().unwrap().to_owned();
    cluster.cli().ok(["secret", "create", "database-url", "-n", &namespace, "-v", "x"]).unwrap();
    let status = waits.wait_exit(IN_TIME).unwrap();
    assert_eq!((status.code(), gate.starts("migrate")), (Some(0), 1), "{}", waits.log().unwrap());
}

#[test]
fn an_unchanged_job_runs_again_on_request_only() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    gate.open().unwrap();
    let file = migrate_yaml(dir.path(), gate.job("migrate", Runtime::Process, 0));
    let apply = ["apply", "-f", file.to_str().unwrap(), "--wait"];
    let ring = cluster.cli();
    ring.ok(apply).unwrap();
    let again = ring.run(apply).unwrap();
    assert!(again.success() && again.stderr.contains("did not run again"), "{}", again.stderr);
    assert_eq!(gate.starts("migrate"), 1);
    ring.ok(apply.into_iter().chain(["--rerun"])).unwrap();
    assert_eq!(gate.starts("migrate"), 2);
    ring.ok(["deployment", "rerun", "migrate", "--wait", "--logs"]).unwrap();
    assert_eq!(gate.starts("migrate"), 3);
}

#[test]
fn an_occupied_port_is_reported_at_once() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let port = ring_testkit::ports::free_one().unwrap();
    let worker = |name: &str| {
        let mut worker = ring_testkit::work::worker(name, Runtime::Process, "exec sleep 1000");
        worker["ports"] = json!([{ "published": port, "target": port }]);
        worker
    };
    let apply = |name: &str| {
        let file = migrate_yaml(dir.path(), worker(name));
        cluster.cli().run(["apply", "-f", file.to_str().unwrap()]).unwrap()
    };
    assert!(apply("first").success());
    // Without the report, the command would wait for five minutes, and so miss the deadline of `run`.
    let second = apply("second");
    assert!(second.success(), "{}", second.stderr);
    assert!(second.stderr.contains(&format!("port {port} in use")), "{}", second.stderr);
}

#[test]
fn an_update_ends_after_its_old_instance_and_a_failed_one_shows_its_output() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let write = |script: &str| {
        let mut web = ring_testkit::work::worker("web", Runtime::Process, script);
        web["health_checks"] = json!([{
            "type": "command", "command": "true", "interval": "200ms", "timeout": "5s", "on_failure": "alert",
            "min_healthy_time": "2s",
        }]);
        web["stop_grace"] = "2m".into();
        web["restart"] = json!({ "max": 1, "backoff": "100ms", "max_backoff": "200ms" });
        migrate_yaml(dir.path(), web).display().to_string()
    };
    let (ring, at) = (cluster.cli(), dir.path().display());
    let on_stop = format!("until test -e {at}/open; do sleep 0.1; done; touch {at}/ended; exit 0");
    let file = write(&format!("trap '{on_stop}' TERM; while :; do sleep 0.1; done"));
    ring.ok(["apply", "-f", &file, "--wait"]).unwrap();

    let file = write("exec sleep 1000");
    let update = ring.spawn("ring apply", &dir.path().join("log"), ["apply", "-f", &file, "--wait"]).unwrap();
    update.wait_log("test/web waits for the stop of 1 old instance on ", IN_TIME).unwrap();
    assert!(update.exited().unwrap().is_none(), "{}", update.tail());
    std::fs::write(dir.path().join("open"), "").unwrap();
    let (status, log) = (update.wait_exit(IN_TIME).unwrap(), update.log().unwrap());
    assert!(status.success() && dir.path().join("ended").exists(), "{log}");
    assert!(log.ends_with("1 old instance has stopped (1 of 1 ready, 0 old left)\ndeployment test/web running\n"), "{log}");

    let file = write("echo the-real-cause; exit 1");
    let failed = ring.run(["apply", "-f", &file, "--wait", "--logs"]).unwrap();
    assert_eq!((failed.code, failed.stderr.matches("the-real-cause").count()), (Some(1), 1), "{}", failed.stderr);
}
