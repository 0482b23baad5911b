//! Tests a single host with the commands that a user types.

use std::path::Path;
use std::time::Duration;

use ring_testkit::work::{IN_TIME, Runtime, job, manifest};
use ring_testkit::{Cluster, RingCli, ports, wait};

fn free_port() -> String {
    ports::free_one().unwrap().to_string()
}

fn manifest_file(dir: &Path) -> String {
    let file = dir.join("job.yaml");
    std::fs::write(&file, manifest([job("hello", Runtime::Process, "echo hello from one host")]).to_string()).unwrap();
    file.display().to_string()
}

/// Returns the password in the output of the first start.
fn printed_password(log: &str) -> String {
    let said = log.split_once("password of the user 'admin' is ").unwrap().1;
    said.split_whitespace().next().unwrap().to_owned()
}

#[test]
fn init_start_login_apply() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    let ring = RingCli::new().unwrap().env("RING_CONFIG_DIR", path("config")).env("RING_DATA_DIR", path("data"));
    let port = free_port();
    ring.ok(["init", "--runtime", "process", "--port", &port]).unwrap();
    // Other tests run at the same time, so the cluster port is set too. Users can omit it.
    let cluster = format!("127.0.0.1:{}", free_port());
    let start = ["server", "start", "--advertise", &cluster];
    let server = ring.spawn("server", &dir.path().join("server.log"), start).unwrap();
    server.wait_log("not shown again", IN_TIME).unwrap();
    let log = server.log().unwrap();
    let password = printed_password(&log);
    assert!(log.split_once(&password).unwrap().0.contains("connected to a control node"), "{log}");

    let wrong = ring.run(["login", "-u", "admin", "-p", "wrong"]).unwrap();
    assert_eq!(wrong.code, Some(2), "{}", wrong.stderr);
    ring.ok(["login", "-u", "admin", "-p", &password]).unwrap();
    let file = manifest_file(dir.path());
    ring.ok(["apply", "-f", &file, "--wait"]).unwrap();
    assert_eq!(ring.ok(["deployment", "logs", "test/hello"]).unwrap(), "hello from one host");
    let again = ring.ok(["apply", "-f", &file]).unwrap();
    assert!(again.contains("unchanged"), "{again}");

    server.kill9().unwrap();
    let server = ring.spawn("server", &dir.path().join("server.log"), start).unwrap();
    let list = ring.json(["deployment", "list", "-o", "json"]).unwrap();
    assert_eq!(list[0]["status"], "completed", "the state must survive the restart: {list}");
    assert!(!server.log().unwrap().contains("password"), "the password must be printed only once");
}

#[test]
fn a_job_runs_in_the_process_that_also_serves() {
    let cluster = Cluster::single_host().unwrap();
    let serves = || {
        let status = cluster.get_any("/cluster").unwrap();
        status["quorum"] == true && status["nodes"]["ready"] == 1
    };
    wait::holds(Duration::from_secs(8), "a healthy idle cluster", serves).unwrap();
    let id = cluster.apply_one(job("one", Runtime::Process, "exit 4")).unwrap();
    assert_eq!(cluster.wait_status(&id, "failed").unwrap()["exit_status"]["code"], 4);
}
