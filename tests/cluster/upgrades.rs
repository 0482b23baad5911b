//! Tests a rolling upgrade from the previous release, and the rejection of this release by an upgraded cluster.

mod elections;
mod passwords;

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use ring_guard::Need;
use ring_state::SUPPORTED_VERSION;
use ring_testkit::cluster::Options;
use ring_testkit::flags::Role;
use ring_testkit::http::Response;
use ring_testkit::work::{Gate, IN_TIME, Runtime, job, manifest, new_key, on, worker};
use ring_testkit::{Cluster, releases, wait};
use serde_json::{Value, json};

use crate::cluster::schedules::{EACH_SECOND, runs, wait_event};

/// The time limit until the rejected previous release stops.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(30);
const CURRENT: u64 = SUPPORTED_VERSION.0 as u64;
const SERVER_SCRIPT: &str = "trap 'exit 0' TERM; while :; do sleep 0.1; done";

fn with_binary(binary: &Path) -> Options {
    Options::default().binary(binary)
}

/// Names and values of acknowledged configs. While a function holds the lock, no config is written.
type AcknowledgedWrites = Mutex<Vec<(String, String)>>;

/// Creates configs through all control nodes in turn, until `stop` is set.
fn write_configs(cluster: &Cluster, stop: &AtomicBool, written: &AcknowledgedWrites) {
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let (name, value) = (format!("c-{number}"), format!("v{number}"));
        let body = json!({ "namespace": "default", "name": name, "data": { "v": value } });
        let key = format!("write-{number}");
        let mut written = written.lock().unwrap();
        for control in (0..3).cycle().skip(number % 3).take(60) {
            let request = cluster.control(control).http("POST", "/configs").bearer(cluster.token());
            let request = request.header("Idempotency-Key", &key).timeout(Duration::from_secs(5)).json(&body);
            if request.send().is_ok_and(|answer| answer.status == 201 || answer.status == 200) {
                written.push((name.clone(), value.clone()));
                break;
            }
        }
    }
}

fn cluster_version(cluster: &Cluster, control: usize) -> (u64, Vec<String>) {
    let status = cluster.status_of(control).unwrap();
    let lagging = status["lagging"].as_array().into_iter().flatten().map(|name| name.as_str().unwrap().to_owned());
    (status["level"].as_u64().unwrap_or(1), lagging.collect())
}

/// Restarts a control node with another binary. `None` is the current one. Then waits until all control nodes have the same
/// state.
fn upgrade_control(cluster: &Cluster, written: &AcknowledgedWrites, control: usize, binary: Option<&Path>) {
    cluster.control(control).stop().unwrap();
    cluster.control(control).use_binary(binary);
    cluster.control(control).start().unwrap();
    cluster.control(control).wait_ready().unwrap();
    cluster.wait_voters().unwrap();
    let quiet = written.lock().unwrap();
    cluster.wait_same_state().unwrap();
    drop(quiet);
}

/// Applies the worker, and returns its id.
fn apply_worker(cluster: &Cluster) -> String {
    cluster.apply_one(on(worker("w", Runtime::Process, SERVER_SCRIPT), "a2")).unwrap()
}

fn restricted_job() -> Value {
    let mut job = job("inside", Runtime::Process, "true");
    job["namespace"] = json!("closed");
    job
}

#[test]
fn a_cluster_is_upgraded_node_by_node_while_it_works() {
    let Some(old) = releases::previous() else { return };
    upgrade_while_working(old);
}

#[test]
fn a_cluster_of_an_older_release_is_upgraded_node_by_node_while_it_works() {
    let Some(old) = releases::older() else { return };
    assert!(upgrade_while_working(old) < CURRENT);
}

/// Returns the cluster version before the upgrade.
fn upgrade_while_working(old: PathBuf) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let cluster = Cluster::loopback_with(3, 2, &with_binary(&old)).unwrap();
    let (previous, _) = cluster_version(&cluster, 0);
    let job = cluster.apply_one(on(gate.job("j", Runtime::Process, 7), "a1")).unwrap();
    gate.wait_started("j").unwrap();
    let id = apply_worker(&cluster);
    cluster.wait_status(&id, "running").unwrap();

    let (stop, written) = (AtomicBool::new(false), AcknowledgedWrites::default());
    thread::scope(|scope| {
        scope.spawn(|| write_configs(&cluster, &stop, &written));
        let upgraded = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| upgrade_controls(&cluster, &written, &old, &id)));
        stop.store(true, Ordering::Relaxed);
        upgraded.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    });
    cluster.wait_same_state().unwrap();
    let written = written.into_inner().unwrap();
    assert!(written.len() > 20, "only {} writes were acknowledged", written.len());
    let configs = cluster.get_any("/configs?namespace[]=default").unwrap();
    for (name, value) in &written {
        let kept = configs.as_array().unwrap().iter().find(|config| config["name"] == **name);
        assert_eq!(kept.map(|config| &config["data"]["v"]), Some(&json!(value)), "{name} must not be lost");
    }

    // Instances continue after the upgrade of their agent, which reports their exit status.
    upgrade_agent(&cluster, 0);
    gate.open().unwrap();
    let ended = cluster.wait_status(&job, "failed").unwrap();
    assert_eq!((&ended["exit_status"]["code"], gate.starts("j")), (&json!(7), 1));
    assert_eq!(cluster.deployment(&id).unwrap()["restart_count"], 0);
    check_security_level(&cluster);
    if previous < CURRENT {
        check_return_is_rejected(&cluster, &old);
    } else {
        upgrade_control(&cluster, &AcknowledgedWrites::default(), 0, Some(&old));
    }
    previous
}

/// Restarts an agent with the current binary.
fn upgrade_agent(cluster: &Cluster, agent: usize) {
    let agent = cluster.agent(agent);
    agent.stop().unwrap();
    agent.use_binary(None);
    agent.start().unwrap();
    cluster.wait_agents().unwrap();
}

/// Upgrades the control nodes one after another. The first one returns to the previous release once.
fn upgrade_controls(cluster: &Cluster, written: &AcknowledgedWrites, old: &Path, worker: &str) {
    let (previous, _) = cluster_version(cluster, 0);
    let lagging = |names: &[&str]| names.iter().filter(|_| previous < CURRENT).map(ToString::to_string).collect::<Vec<_>>();
    upgrade_control(cluster, written, 0, None);
    assert_eq!(apply_worker(cluster), worker, "an unchanged manifest must not replace instances");
    assert_eq!(cluster_version(cluster, 0), (previous, lagging(&["c2", "c3"])));
    let told = cluster.cli_to(0).ok(["cluster", "status"]).unwrap();
    assert_eq!(
        told.contains(&format!("{previous}; {SUPPORTED_VERSION} needs an upgrade of c2, c3")),
        previous < CURRENT,
        "{told}"
    );
    upgrade_control(cluster, written, 0, Some(old));
    upgrade_control(cluster, written, 0, None);
    upgrade_control(cluster, written, 1, None);
    assert_eq!(cluster_version(cluster, 1), (previous, lagging(&["c3"])));
    upgrade_agent(cluster, 1);
    cluster.post(0, "/namespaces", &json!({ "name": "closed" }), &new_key()).unwrap();
    if previous < 4 {
        check_version_4_is_rejected(cluster);
    }
    if previous < 5 {
        check_version_5_is_rejected(cluster, worker);
    }
    upgrade_control(cluster, written, 2, None);
    wait::until(IN_TIME, "the new cluster version on all control nodes", || {
        (0..3).all(|control| cluster_version(cluster, control) == (CURRENT, Vec::new()))
    })
    .unwrap();
    assert_eq!(apply_worker(cluster), worker, "a new default must not replace instances");
}

/// Sets a security level, which needs the new cluster version.
fn set_security_level(cluster: &Cluster) -> Response {
    let request = cluster.control(0).http("PUT", "/namespaces/closed/security").bearer(cluster.token());
    request.header("Idempotency-Key", &new_key()).json(&json!({ "level": "baseline" })).send().unwrap()
}

fn check_security_level(cluster: &Cluster) {
    let closed = set_security_level(cluster);
    assert_eq!(closed.status, 200, "{}", closed.body);
    let refused = cluster.post(0, "/deployments", &manifest([restricted_job()]), &new_key()).unwrap();
    assert!(refused.status == 422 && refused.body.contains("security level"), "{} {}", refused.status, refused.body);
}

fn check_return_is_rejected(cluster: &Cluster, old: &Path) {
    let digest = cluster.wait_same_state().unwrap();
    cluster.control(0).stop().unwrap();
    cluster.control(0).use_binary(Some(old));
    cluster.control(0).start().unwrap();
    let ended = cluster.control(0).wait_exit(REJECTION_TIMEOUT).unwrap();
    assert!(!ended.success(), "the previous release must not join an upgraded cluster");
    cluster.control(0).use_binary(None);
    cluster.control(0).start().unwrap();
    cluster.control(0).wait_ready().unwrap();
    cluster.wait_voters().unwrap();
    assert_ne!(cluster.wait_same_state().unwrap(), "", "the previous digest was {digest}");
}

#[test]
fn a_host_of_an_older_release_is_not_admitted() {
    let Some(old) = releases::older() else { return };
    let cluster = Cluster::loopback(1, 0).unwrap();
    let token = cluster.join_token(Role::Control).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let address = cluster.control(0).cluster_address().to_string();
    let cli = ring_testkit::RingCli::new().unwrap().binary(&old);
    let cli = cli.env("RING_DATA_DIR", dir.path().display().to_string()).env("RING_CONFIG_DIR", dir.path().display().to_string());
    let own = format!("127.0.0.1:{}", ring_testkit::ports::free_one().unwrap());
    let line = ["cluster", "join", &address, "--token", &token, "--role", "control", "--advertise", &own];
    let refused = cli.run(line).unwrap();
    assert!(!refused.success() && refused.stderr.contains(&format!("at level {SUPPORTED_VERSION}")), "{}", refused.stderr);
    assert_eq!(cluster.get_any("/cluster/members").unwrap().as_array().unwrap().len(), 1);
}

/// Checks that the first control node rejects the features that a release with cluster version 3 would ignore.
fn check_version_4_is_rejected(cluster: &Cluster) {
    let early = set_security_level(cluster);
    assert!(early.status == 409 && early.body.contains("level 4"), "{} {}", early.status, early.body);
    let fields = json!({ "schedule": "0 3 * * *", "completions": 2, "concurrency": "group", "gpus": 1, "read_only": true });
    for (field, value) in fields.as_object().unwrap() {
        let mut early = job("early", Runtime::Docker, "true");
        early[field] = value.clone();
        let reply = cluster.post(0, "/deployments", &manifest([early]), &new_key()).unwrap();
        assert!(reply.status == 409 && reply.body.contains("level 4"), "{field}: {} {}", reply.status, reply.body);
    }
}

fn check_version_5_is_rejected(cluster: &Cluster, worker: &str) {
    // The schedule needs only version 4, and must not hide the higher requirement.
    let mut early = job("early", Runtime::Docker, "true");
    early["schedule"] = "0 3 * * *".into();
    early["volumes"] = json!([{ "type": "bind", "source": "/srv/files", "destination": "/files", "shared": true }]);
    let mut requests = vec![("/deployments".to_owned(), manifest([early])), (format!("/deployments/{worker}/stop"), json!({}))];
    let fields = json!({
        "entrypoint": [], "init": true, "user": "nobody", "replicas": "all", "restart": { "on": "never" },
        "placement": { "group": "pair" }, "network": { "aliases": ["other"] }, "health_checks": [{ "type": "image" }],
        "anonymous_volumes": "keep",
    });
    for (field, value) in fields.as_object().unwrap() {
        let mut early = self::worker("early", Runtime::Docker, "true");
        early[field] = value.clone();
        requests.push(("/deployments".to_owned(), manifest([early])));
    }
    requests.push(("/namespaces/test/images".to_owned(), json!({ "name": "app", "digest": format!("sha256:{:064}", 0) })));
    for (path, body) in requests {
        let reply = cluster.post(0, &path, &body, &new_key()).unwrap();
        assert!(reply.status == 409 && reply.body.contains("level 5"), "{path} {body}: {} {}", reply.status, reply.body);
    }
}

#[test]
fn an_upgrade_from_an_older_release_ties_a_running_worker_to_its_folder_without_a_restart() {
    let Some(old) = releases::older() else { return };
    if !ring_guard::has(&[Need::Mounts]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::loopback_with(1, 2, &with_binary(&old)).unwrap();
    let mut db = worker("db", Runtime::Process, SERVER_SCRIPT);
    db["volumes"] = json!([{ "type": "bind", "source": dir.path(), "destination": dir.path() }]);
    let file = dir.path().join("db.json");
    std::fs::write(&file, manifest([db.clone()]).to_string()).unwrap();
    let id = cluster.apply_one(db).unwrap();
    let first = cluster.wait_status(&id, "running").unwrap()["instances"][0].clone();

    upgrade_control(&cluster, &AcknowledgedWrites::default(), 0, None);
    (0..2).for_each(|agent| upgrade_agent(&cluster, agent));
    wait::until(IN_TIME, "the new cluster version", || cluster_version(&cluster, 0).0 == CURRENT).unwrap();
    let diff = cluster.cli().run(["diff", "-f", file.to_str().unwrap()]).unwrap();
    assert!(diff.success() && diff.stderr.contains("stays on the node with its host folder"), "{}{}", diff.stdout, diff.stderr);
    let old_client = cluster.cli().clone().binary(&old);
    old_client.ok(["apply", "-f", file.to_str().unwrap()]).unwrap();
    // A client that copies the shown fields into a manifest must not untie the worker. The oldest release has no such command.
    old_client.run(["scale", "test/db=1"]).unwrap();
    let instances = cluster.deployment(&id).unwrap()["instances"].clone();
    assert!(instances.as_array().unwrap().len() == 1 && instances[0]["id"] == first["id"], "{instances}");

    let drain = ["node", "drain", first["node"].as_str().unwrap(), "--now"];
    cluster.cli().ok(drain).unwrap();
    let waits = |shown: &Value| shown["message"].as_str().is_some_and(|message| message.contains("ring start test/db --empty"));
    cluster.wait_deployment(&id, "a slot that waits for its data", waits).unwrap();
    cluster.cli().ok(["start", "test/db", "--empty"]).unwrap();
    let has_moved = |shown: &Value| shown["status"] == "running" && shown["instances"][0]["node"] != first["node"];
    cluster.wait_deployment(&id, "an empty start on the other node", has_moved).unwrap();
}

#[test]
fn the_previous_client_reads_scheduled_and_parallel_jobs() {
    let Some(old) = releases::previous() else { return };
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(dir.path()).unwrap();
    let mut tick = gate.job("tick", Runtime::Process, 0);
    tick["schedule"] = EACH_SECOND.into();
    let mut batch = job("batch", Runtime::Process, "exit $RING_INDEX");
    batch["completions"] = 3.into();
    batch["max_failed"] = 0.into();
    let [tick, batch] = [tick, batch].map(|spec| cluster.apply_one(spec).unwrap());
    wait_event(&cluster, &tick, "run_skipped");
    cluster.cli().ok(["schedule", "suspend", "test/tick"]).unwrap();
    gate.open().unwrap();
    let run = runs(&cluster, &tick)[0]["id"].as_str().unwrap().to_owned();

    let ring = cluster.cli().clone().binary(&old);
    let expected = [(tick, "pending", "run_skipped"), (run, "completed", "created"), (batch, "failed", "created")];
    for (id, status, event) in expected {
        let current = cluster.wait_status(&id, status).unwrap();
        let list = ring.json(["deployment", "list", "-o", "json"]).unwrap();
        assert!(list.as_array().unwrap().iter().any(|one| one["id"] == id && one["status"] == status), "{list}");
        let shown = ring.json(["deployment", "inspect", &id, "-o", "json"]).unwrap();
        assert!(shown["status"] == status && shown["exit_status"]["code"] == current["exit_status"]["code"], "{shown}");
        ring.ok(["deployment", "inspect", &id]).unwrap();
        let events = ring.ok(["deployment", "events", &id]).unwrap();
        assert!(events.contains(event), "{events}");
    }
    ring.ok(["deployment", "list"]).unwrap();
}
