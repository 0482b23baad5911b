//! Tests that the leader completes or undoes a release without its client.

use std::fs;
use std::path::Path;

use anyhow::ensure;
use ring_testkit::cluster::Options;
use ring_testkit::work::{Gate, IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Process, wait};
use serde_json::{Value, json};

/// Returns a worker that appends its version and its config to the file `NAME.seen`. It is ready while `ready-VERSION` exists.
fn reader(dir: &Path, name: &str, version: &str) -> Value {
    let (at, file) = (dir.display(), dir.join(name));
    // The instance sees its config in the place of this file.
    fs::OpenOptions::new().create(true).append(true).open(&file).unwrap();
    let mut reader =
        worker(name, Runtime::Process, &format!("echo {version} $(cat {at}/{name}) >> {at}/{name}.seen; exec sleep 1000"));
    reader["volumes"] = json!([{ "type": "config", "source": "settings", "key": "conf", "destination": file }]);
    reader["health_checks"] = json!([{
        "type": "command", "command": format!("test -e {at}/ready-{version}"), "interval": "200ms", "on_failure": "alert",
        "readiness": true, "min_healthy_time": "0s",
    }]);
    reader["stop_grace"] = "1s".into();
    reader
}

/// Writes a manifest, and returns its path.
fn write(dir: &Path, on_failure: &str, config: &str, deployments: [Value; 2]) -> String {
    let mut all = manifest(deployments);
    all["release"] = json!({ "name": "shop", "on_failure": on_failure });
    all["configs"] = json!({ "settings": { "namespace": "test", "name": "settings", "data": { "conf": config } } });
    let file = dir.join("shop.json");
    fs::write(&file, all.to_string()).unwrap();
    file.display().to_string()
}

fn seen(dir: &Path, name: &str) -> Vec<String> {
    fs::read_to_string(dir.join(format!("{name}.seen"))).unwrap_or_default().lines().map(str::to_owned).collect()
}

fn start_client(cluster: &Cluster, dir: &Path, file: &str) -> Process {
    cluster.cli().spawn("client", &dir.join("client.log"), ["apply", file, "--wait", "--note", "second"]).unwrap()
}

fn kill_client(client: &Process) {
    assert_eq!(client.exited().unwrap(), None, "the client must wait for the release: {}", client.tail());
    client.kill9().unwrap();
}

/// Waits for these statuses, from the newest release to the oldest, and returns the releases.
fn wait_history(cluster: &Cluster, statuses: &[&str]) -> Vec<Value> {
    wait::eventually(IN_TIME, &format!("the releases {statuses:?}"), || {
        let all: Vec<Value> = serde_json::from_value(cluster.get_any("/releases?namespace=test&name=shop")?)?;
        ensure!(all.iter().map(|one| one["status"].as_str().unwrap_or_default()).eq(statuses.iter().copied()), "{all:#?}");
        Ok(Some(all))
    })
    .unwrap_or_else(|error| panic!("{error:#}\n{}", cluster.log_tails()))
}

#[test]
fn a_release_completes_after_its_client_and_two_leaders_are_killed() {
    if !ring_guard::has(&[ring_guard::Need::Mounts]) {
        return;
    }
    let (cluster, dir) = (Cluster::loopback(3, 1).unwrap(), tempfile::tempdir().unwrap());
    let dir = dir.path();
    let release = |version: &str| {
        let gate = Gate::new(&dir.join(version)).unwrap();
        let mut web = reader(dir, "web", version);
        web["replicas"] = 3.into();
        web["depends_on"] = json!([{ "deployment": "migrate" }]);
        let file = write(dir, "keep", &format!("config-{version}"), [gate.job("migrate", Runtime::Process, 0), web]);
        (gate, file)
    };
    let replace_leader = || {
        let killed = cluster.leader().unwrap();
        cluster.control(killed).kill9().unwrap();
        cluster.leader_after(killed).unwrap();
        cluster.control(killed).start().unwrap();
        cluster.control(killed).wait_ready().unwrap();
    };
    let (gate, file) = release("one");
    gate.open().unwrap();
    fs::write(dir.join("ready-one"), "").unwrap();
    cluster.cli().ok(["apply", &file, "--wait", "--if-release", "0"]).unwrap();

    let (gate, file) = release("two");
    let client = start_client(&cluster, dir, &file);
    gate.wait_started("migrate").unwrap();
    kill_client(&client);
    replace_leader();
    assert_eq!(seen(dir, "web"), ["one config-one"; 3], "the worker must wait for the migration");
    gate.open().unwrap();
    wait::until(IN_TIME, "the first new instance", || seen(dir, "web").len() == 4).unwrap();
    replace_leader();
    wait_history(&cluster, &["progressing", "succeeded"]);
    fs::write(dir.join("ready-two"), "").unwrap();

    let history = wait_history(&cluster, &["succeeded", "succeeded"]);
    assert_eq!((&history[0]["number"], &history[0]["note"]), (&json!(2), &json!("second")));
    assert_eq!(seen(dir, "web")[3..], ["two config-two"; 3]);
    assert_eq!(gate.starts("migrate"), 1);
    let outdated = cluster.cli().run(["apply", &release("three").1, "--if-release", "1"]).unwrap();
    assert!(!outdated.success(), "{}", outdated.stdout);
    wait_history(&cluster, &["succeeded", "succeeded"]);
    cluster.wait_same_state().unwrap();
}

#[test]
fn a_failed_release_rolls_back_all_members_without_a_client() {
    if !ring_guard::has(&[ring_guard::Need::Mounts]) {
        return;
    }
    let (cluster, dir) = (Cluster::loopback_with(1, 1, &Options::default().short_waits()).unwrap(), tempfile::tempdir().unwrap());
    let dir = dir.path();
    for version in ["one", "two"] {
        fs::write(dir.join(format!("ready-{version}")), "").unwrap();
    }
    let file = write(dir, "rollback", "config-one", [reader(dir, "api", "one"), reader(dir, "web", "one")]);
    cluster.cli().ok(["apply", &file, "--wait"]).unwrap();

    // The new `web` is never ready, and crashes only after the update of `api` has completed and the client has ended.
    let mut web = reader(dir, "web", "broken");
    web["command"][2] = format!("until test -e {}/crash; do sleep 0.1; done; exit 1", dir.display()).into();
    web["restart"] = json!({ "max": 1, "backoff": "100ms", "max_backoff": "100ms" });
    let client = start_client(&cluster, dir, &write(dir, "rollback", "config-two", [reader(dir, "api", "two"), web]));
    let is_updated = || cluster.get_any("/deployments?name=api").is_ok_and(|all| all[0]["rollout"] == "completed");
    wait::until(IN_TIME, "the update of api", is_updated).unwrap();
    kill_client(&client);
    fs::write(dir.join("crash"), "").unwrap();

    let history = wait_history(&cluster, &["succeeded", "failed", "succeeded"]);
    assert_eq!(history[0]["rollback_to"], 1);
    assert!(history[1]["message"].as_str().unwrap().contains("web"), "{}", history[1]);
    assert_eq!(seen(dir, "api"), ["one config-one", "two config-two", "one config-one"]);
    assert_eq!(seen(dir, "web"), ["one config-one"], "the old instance must keep running");
    for line in [&["release", "wait", "test/shop", "2"][..], &["release", "wait", "test/shop"]] {
        let late = cluster.cli().run(line).unwrap();
        assert!(late.code == Some(1) && late.stderr.contains("release 2 of test/shop failed"), "{}", late.stderr);
    }
    cluster.cli().ok(["release", "wait", "test/shop", "3"]).unwrap();
}
