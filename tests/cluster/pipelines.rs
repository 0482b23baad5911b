//! Tests that the exit code of `ring apply --wait` is true, and the same with and without a release.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::thread;

use ring_testkit::cluster::Options;
use ring_testkit::work::{Gate, IN_TIME, Runtime, job, manifest, worker};
use ring_testkit::{Cluster, Outcome, ports, wait};
use serde_json::{Value, json};

/// Longer than the window of a worker without checks, so that a false success would come before it.
const SHORT: &str = "14s";

/// A manifest, the one before it, and the expected end of its wait.
struct Case {
    name: &'static str,
    before: Vec<Value>,
    deployments: Vec<Value>,
    exit: i32,
    /// A part of standard error.
    says: &'static str,
}

fn case(name: &'static str, deployments: impl Into<Vec<Value>>, exit: i32, says: &'static str) -> Case {
    Case { name, before: Vec::new(), deployments: deployments.into(), exit, says }
}

/// An update of a working version.
fn update(name: &'static str, web: Value, exit: i32, says: &'static str) -> Case {
    Case { before: vec![with(checked("true"), json!({ "labels": { "version": "old" } }))], ..case(name, [web], exit, says) }
}

fn with(mut deployment: Value, fields: Value) -> Value {
    let Value::Object(fields) = fields else { panic!("the fields must be a map") };
    deployment.as_object_mut().unwrap().extend(fields);
    deployment
}

fn web(script: &str) -> Value {
    with(worker("web", Runtime::Process, script), json!({ "stop_grace": "1s" }))
}

/// A worker with a readiness check.
fn checked(command: &str) -> Value {
    let check = json!({
        "type": "command", "command": command, "interval": "300ms", "on_failure": "alert", "readiness": true, "min_healthy_time": "0s",
    });
    with(web("exec sleep 1000"), json!({ "health_checks": [check] }))
}

/// A worker with the check of the job guide, which has no `readiness`.
fn watched(port: u16) -> Value {
    let check = json!({ "type": "tcp", "port": port, "interval": "10s", "threshold": 3, "on_failure": "restart" });
    with(web("exec sleep 1000"), json!({ "health_checks": [check] }))
}

fn routed(deployment: Value, port: u16) -> Value {
    with(deployment, json!({ "routes": [{ "host": "NAMESPACE.test", "port": port, "tls": false }] }))
}

fn after(deployment: Value, name: &str, condition: &str) -> Value {
    with(deployment, json!({ "depends_on": [{ "deployment": name, "condition": condition }] }))
}

fn cases(open: u16, closed: u16) -> Vec<Case> {
    let task = |name, script| job(name, Runtime::Process, script);
    let hurried = |deployment| with(deployment, json!({ "update": { "deadline": "12s" } }));
    let few_restarts = json!({ "restart": { "max": 1, "backoff": "100ms", "max_backoff": "100ms" } });
    let late_crash = || web("echo no database; sleep 4; exit 1");
    let secret = json!({ "environment": { "KEY": { "secretRef": "absent" } } });
    vec![
        case("job", [task("migrate", "true")], 0, ""),
        case("failed-job", [task("migrate", "echo no table; exit 3")], 1, "no table"),
        case("failed-dependency", [task("migrate", "exit 3"), after(checked("true"), "migrate", "completed")], 1, "migrate"),
        case("unchecked", [web("exec sleep 1000")], 0, ""),
        case("no-replicas", [with(checked("false"), json!({ "replicas": 0 }))], 0, ""),
        case("late-crash", [late_crash()], 124, "no database"),
        case("last-crash", [with(late_crash(), few_restarts.clone())], 1, "no database"),
        case("never-ready", [checked("false")], 124, "0 of 1 ready"),
        case("listens", [watched(open)], 0, ""),
        case("never-listens", [watched(closed)], 124, "health check 0 has not passed"),
        case("route", [routed(checked("true"), open)], 0, ""),
        case("wrong-port", [routed(checked("true"), closed)], 124, "its route cannot connect"),
        case("too-large", [with(checked("true"), json!({ "resources": { "requests": { "memory": "900Ti" } } }))], 1, "memory"),
        case("no-secret", [with(checked("true"), secret)], 124, "absent"),
        case("smoke-test", [checked("true"), after(task("smoke", "true"), "web", "deployed")], 0, ""),
        case("failed-smoke-test", [checked("true"), after(task("smoke", "exit 1"), "web", "deployed")], 1, "smoke"),
        update("update", checked("true"), 0, ""),
        update("update-crashes", with(late_crash(), few_restarts), 1, "no database"),
        update("update-never-listens", hurried(watched(closed)), 1, "health check 0 has not passed"),
        update("update-wrong-port", hurried(routed(checked("true"), closed)), 1, "its route cannot connect"),
    ]
}

/// Writes a manifest for a namespace, and returns its path.
fn write(dir: &Path, namespace: &str, deployments: &[Value], is_release: bool) -> String {
    let mut all = manifest(deployments.iter().map(|one| with(one.clone(), json!({ "namespace": namespace }))));
    if is_release {
        all["release"] = json!({ "name": "shop" });
    }
    let file = tempfile::Builder::new().suffix(".json").disable_cleanup(true).tempfile_in(dir).unwrap();
    fs::write(&file, all.to_string().replace("NAMESPACE", namespace)).unwrap();
    file.path().display().to_string()
}

fn run(cluster: &Cluster, dir: &Path, case: &Case, is_release: bool) -> Outcome {
    let namespace = format!("{}-{}", case.name, if is_release { "release" } else { "plain" });
    let cli = cluster.cli().clone().deadline(3 * IN_TIME);
    if !case.before.is_empty() {
        cli.ok(["apply", &write(dir, &namespace, &case.before, is_release), "--wait"]).unwrap();
    }
    let file = write(dir, &namespace, &case.deployments, is_release);
    let mut outcome = cli.run(["apply", &file, "--wait", "--timeout", if case.exit == 124 { SHORT } else { "2m" }]).unwrap();
    // On a busy machine, the cause can arrive after the first limit.
    for _ in 0..4 {
        if outcome.code == Some(124) && case.exit == 124 && !outcome.stderr.contains(case.says) {
            outcome = cli.run(["apply", &file, "--wait", "--timeout", SHORT]).unwrap();
        }
    }
    outcome
}

#[test]
fn twenty_manifests_have_true_exit_codes_with_and_without_a_release() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    // Processes use the network of the host, so this listener stands for the port of a working program.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let cases = cases(listener.local_addr().unwrap().port(), ports::free_one().unwrap());
    thread::spawn(move || listener.incoming().for_each(drop));
    let mut wrong = Vec::new();
    for is_release in [false, true] {
        let (cluster, dir) = (&cluster, dir.path());
        thread::scope(|scope| {
            let runs: Vec<_> =
                cases.iter().map(|case| (case, scope.spawn(move || run(cluster, dir, case, is_release)))).collect();
            for (case, outcome) in runs.into_iter().map(|(case, run)| (case, run.join().unwrap())) {
                if outcome.code != Some(case.exit) || !outcome.stderr.contains(case.says) {
                    wrong.push(format!(
                        "{} (release: {is_release}) ended with {:?}:\n{}",
                        case.name, outcome.code, outcome.stderr
                    ));
                }
            }
        });
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_second_pipeline_waits_for_the_running_migration_and_the_first_one_names_it() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let dir = dir.path();
    let [first, second] = ["first", "second"].map(|name| {
        let gate = Gate::new(&dir.join(name)).unwrap();
        let file = write(dir, "test", &[gate.job("migrate", Runtime::Process, 0)], false);
        (gate, file)
    });
    let pipeline =
        |name: &str, file: &str| cluster.cli().spawn(name, &dir.join(format!("{name}.log")), ["apply", file, "--wait"]);
    let overtaken = pipeline("first", &first.1).unwrap();
    first.0.wait_started("migrate").unwrap();
    second.0.open().unwrap();
    let newer = pipeline("second", &second.1).unwrap();

    assert_eq!(overtaken.wait_exit(IN_TIME).unwrap().code(), Some(1));
    let current = cluster.get_any("/deployments?name=migrate").unwrap()[0]["id"].as_str().unwrap().to_owned();
    assert!(overtaken.log().unwrap().contains(&format!("another request has made version {current}")), "{}", overtaken.tail());
    cluster.wait_deployment(&current, "the wait for the first job", |job| job["verdict"]["cause"] == "queued").unwrap();
    assert_eq!(second.0.starts("migrate"), 0);
    first.0.open().unwrap();
    first.0.wait_ended("migrate").unwrap();
    assert_eq!(newer.wait_exit(IN_TIME).unwrap().code(), Some(0), "{}", newer.tail());
}

#[test]
fn a_rerun_follows_the_dependencies_and_their_new_versions() {
    let cluster = Cluster::loopback_with(1, 1, &Options::default().short_waits()).unwrap();
    let dir = tempfile::tempdir().unwrap();
    for namespace in ["plain", "release"] {
        let record = dir.path().join(namespace);
        let note = |text: &str| format!("echo {text} >> {}", record.display());
        let apply = |version: &str| {
            let mut db = checked(&format!("grep -q db-{version} {}", record.display()));
            db["command"][2] = format!("{}; exec sleep 1000", note(&format!("db-{version}"))).into();
            db["update"] = json!({ "order": "stop_first" });
            // The names sort against the order of the dependencies.
            let migrate = after(job("migrate", Runtime::Process, &note("migrate")), "web", "running");
            let fill = after(job("fill", Runtime::Process, &note("fill")), "migrate", "completed");
            let file = write(dir.path(), namespace, &[fill, migrate, db], namespace == "release");
            cluster.cli().ok(["apply", &file, "--wait", "--rerun"]).unwrap();
        };
        ["one", "one", "two"].into_iter().for_each(apply);
        let expected = ["db-one", "migrate", "fill", "migrate", "fill", "db-two", "migrate", "fill"];
        assert_eq!(fs::read_to_string(&record).unwrap().lines().collect::<Vec<_>>(), expected, "{namespace}");
    }
}

#[test]
fn scaling_to_zero_does_not_turn_a_broken_update_into_a_success() {
    let (cluster, dir) = (Cluster::loopback(1, 1).unwrap(), tempfile::tempdir().unwrap());
    let dir = dir.path();
    for namespace in ["plain", "release"] {
        let file = |command| write(dir, namespace, &[checked(command)], namespace == "release");
        cluster.cli().ok(["apply", &file("true"), "--wait"]).unwrap();
        let log = dir.join(format!("{namespace}.log"));
        let pipeline = cluster.cli().spawn("pipeline", &log, ["apply", &file("false"), "--wait"]).unwrap();
        let versions = || cluster.get_any(&format!("/deployments?namespace[]={namespace}"));
        wait::until(IN_TIME, "the update", || versions().is_ok_and(|all| all[1]["rollout"] == "progressing")).unwrap();
        cluster.cli().ok(["scale", &format!("{namespace}/web=0")]).unwrap();
        assert_eq!(pipeline.wait_exit(IN_TIME).unwrap().code(), Some(1), "{}", pipeline.tail());
        assert!(pipeline.log().unwrap().contains("to zero"), "{}", pipeline.tail());
    }
}

#[test]
fn a_worker_that_crashes_during_the_smoke_test_is_no_success() {
    let cluster = Cluster::loopback_with(1, 1, &Options::default().short_waits()).unwrap();
    let dir = tempfile::tempdir().unwrap();
    for namespace in ["plain", "release"] {
        let gate = Gate::new(&dir.path().join(namespace)).unwrap();
        let broken = dir.path().join(format!("{namespace}.broken"));
        let server = web(&format!("until test -e {}; do sleep 0.1; done; exit 4", broken.display()));
        let server = with(server, json!({ "restart": { "max": 2, "backoff": "5s" } }));
        let smoke = after(gate.job("smoke", Runtime::Process, 0), "web", "deployed");
        let file = write(dir.path(), namespace, &[server, smoke], namespace == "release");
        let log = dir.path().join(format!("{namespace}.log"));
        let pipeline = cluster.cli().spawn("pipeline", &log, ["apply", &file, "--wait"]).unwrap();
        gate.wait_started("smoke").unwrap();
        fs::write(broken, "").unwrap();
        let versions = || cluster.get_any(&format!("/deployments?namespace[]={namespace}&name=web"));
        wait::until(IN_TIME, "the crash", || versions().is_ok_and(|all| all[0]["verdict"]["cause"] == "crashing")).unwrap();
        gate.open().unwrap();
        assert_eq!(pipeline.wait_exit(IN_TIME).unwrap().code(), Some(1), "{}", pipeline.tail());
    }
}
