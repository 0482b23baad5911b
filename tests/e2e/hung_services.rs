//! Tests that a Docker daemon or a registry that does not respond delays no other work.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use ring_guard::Need;
use ring_testkit::lab::{IMAGE, Lab};
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, on, worker};
use ring_testkit::{Cluster, Process, report, wait};
use serde_json::{Value, json};

use crate::e2e::lab_cluster::{self, starts_in_docker};

/// Shorter than the timeouts of the agent, so that a job that waits for a hanging service cannot pass.
const DEADLINE: Duration = Duration::from_secs(15);

/// Applies a job that does nothing, and returns the time until it has completed.
fn measure_job(cluster: &Cluster, job: Value) -> Duration {
    let begun = Instant::now();
    let id = cluster.apply_one(job).unwrap();
    let is_completed = || cluster.deployment(&id).is_ok_and(|job| job["status"] == "completed");
    wait::until(DEADLINE, "a job beside the hanging service", is_completed).unwrap();
    begun.elapsed()
}

#[test]
fn a_hung_docker_blocks_its_own_containers_alone() {
    let Some((lab, cluster)) = lab_cluster::with_docker("hung") else { return };
    let on_2 = |name: &str| on(job(name, Runtime::Docker, "exit 0"), "a2");
    let usual = measure_job(&cluster, on_2("before"));
    let runs = cluster.apply_one(on(worker("runs", Runtime::Docker, "exec sleep 1000"), "a1")).unwrap();
    cluster.wait_status(&runs, "running").unwrap();

    lab.docker("a1").pause().unwrap();
    // More jobs than an agent or a control node handles concurrently.
    let hang = (0..20).map(|n| on(job(&format!("hangs-{n}"), Runtime::Docker, "exit 0"), "a1"));
    let hanging = cluster.apply(&manifest(hang)).unwrap();
    for round in 0..3 {
        let elsewhere = measure_job(&cluster, on_2(&format!("beside-{round}")));
        let beside = measure_job(&cluster, on(job(&format!("process-{round}"), Runtime::Process, "exit 0"), "a1"));
        report::line(&format!(
            "with a hung Docker daemon: other host {elsewhere:.1?}, other runtime {beside:.1?}; before {usual:.1?}"
        ));
    }
    // A stopped instance of the hung daemon must not delay other work either.
    cluster.cli().ok(["deployment", "delete", &runs]).unwrap();
    measure_job(&cluster, on_2("after-delete"));
    assert_eq!(cluster.deployment(&hanging[0]).unwrap()["exit_status"], Value::Null);

    lab.docker("a1").resume().unwrap();
    for id in &hanging {
        cluster.wait_status(id, "completed").unwrap();
        assert_eq!(starts_in_docker(&lab, id), 1);
    }
    wait::until(IN_TIME, "the removal of the deleted worker", || cluster.deployment(&runs).is_err()).unwrap();
}

/// Registries on one host. The first one works. The second one accepts connections and never replies. The third one sends only a
/// part of each layer.
struct Registries {
    _working: Process,
    _silent: TcpListener,
}

const GOOD: &str = "127.0.0.1:5000";
const SILENT: &str = "127.0.0.1:5001";
const PARTIAL: &str = "127.0.0.1:5002";

/// Replies like a registry, but sends only a part of each layer. The connections stay open.
fn serve_partial_layers(listener: &TcpListener) {
    let mut open = Vec::new();
    for stream in listener.incoming().flatten() {
        let kept = stream.try_clone();
        open.extend(kept);
        std::thread::spawn(move || send_partial_layers(stream));
    }
}

fn send_partial_layers(mut stream: TcpStream) -> std::io::Result<()> {
    let lines = BufReader::new(stream.try_clone()?).lines();
    let asked = lines.map_while(Result::ok).filter(|line| line.starts_with("GET ") || line.starts_with("HEAD "));
    let kind = "application/vnd.docker.distribution.manifest.v2+json";
    for line in asked {
        let part = |what: char| json!({ "mediaType": "application/vnd.docker.image.rootfs.diff.tar.gzip", "size": 1 << 20, "digest": format!("sha256:{}", what.to_string().repeat(64)) });
        let manifest = json!({ "schemaVersion": 2, "mediaType": kind, "config": part('a'), "layers": [part('b')] }).to_string();
        let (length, body) = if line.contains("/blobs/") {
            (1 << 20, "x".repeat(1000))
        } else if line.contains("/manifests/") {
            (manifest.len(), manifest)
        } else {
            (2, "{}".to_owned())
        };
        let body = if line.starts_with("HEAD ") { "" } else { &body };
        write!(stream, "HTTP/1.1 200 OK\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\n\r\n{body}")?;
    }
    Ok(())
}

fn start_registries(lab: &Lab) -> Option<Registries> {
    if !ring_guard::has(&[Need::Program("docker-registry")]) {
        return None;
    }
    let (host, docker, dir) = (lab.host("a1"), lab.docker("a1"), lab.dir().join("registry"));
    std::fs::create_dir(&dir).unwrap();
    let config = format!(
        "version: 0.1\nlog: {{level: error}}\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp: {{addr: \"{GOOD}\"}}\n",
        dir.display()
    );
    let file = dir.join("config.yml");
    std::fs::write(&file, config).unwrap();
    let good = host.spawn("registry", host.command("docker-registry", ["serve", file.to_str().unwrap()])).unwrap();
    // The kernel accepts the connections, and no program reads from them.
    let mute = host.inside(|| TcpListener::bind(SILENT)).join().unwrap().unwrap().unwrap();
    let half = host.inside(|| TcpListener::bind(PARTIAL)).join().unwrap().unwrap().unwrap();
    std::thread::spawn(move || serve_partial_layers(&half));
    let there = format!("{GOOD}/app:1");
    docker.ok(["tag", IMAGE, &there]).unwrap();
    wait::until(IN_TIME, "the registry", || docker.ok(["push", &there]).is_ok()).unwrap();
    docker.ok(["rmi", "--force", &there]).unwrap();
    Some(Registries { _working: good, _silent: mute })
}

fn from_registry(name: &str, image: &str) -> Value {
    let mut job = on(job(name, Runtime::Docker, "exit 0"), "a1");
    job["image"] = image.into();
    job["config"] = json!({ "image_pull_policy": "Always" });
    job
}

#[test]
fn pulls_that_stall_block_nothing_else_on_their_host() {
    let Some((lab, cluster)) = lab_cluster::with_docker("stalls") else { return };
    let Some(_registries) = start_registries(&lab) else { return };
    // The number of pulls exceeds the limit of the agent. Only two pulls hang in a layer, because Docker downloads three layers
    // concurrently.
    let stalled = (0..12).map(|n| {
        let registry = if n < 2 { PARTIAL } else { SILENT };
        from_registry(&format!("stalled-{n}"), &format!("{registry}/app-{n}:1"))
    });
    let stalled = cluster.apply(&manifest(stalled)).unwrap();
    for id in &stalled {
        cluster.wait_deployment(id, "a hanging pull", |d| d["instances"][0]["status"] == "preparing").unwrap();
    }
    let here = measure_job(&cluster, on(job("here", Runtime::Docker, "exit 0"), "a1"));
    let pulled = measure_job(&cluster, from_registry("pulled", &format!("{GOOD}/app:1")));
    let elsewhere = measure_job(&cluster, on(job("elsewhere", Runtime::Docker, "exit 0"), "a2"));
    report::line(&format!(
        "during 12 hanging pulls: local image {here:.1?}, pulled image {pulled:.1?}, other host {elsewhere:.1?}"
    ));
    let begun = Instant::now();
    for id in [&stalled[0], &stalled[11]] {
        cluster.cli().ok(["deployment", "delete", id]).unwrap();
        wait::until(DEADLINE, "the removal of a deleted job with a hanging pull", || cluster.deployment(id).is_err()).unwrap();
    }
    report::line(&format!("two jobs with hanging pulls were removed within {:.1?}", begun.elapsed()));
    for id in &stalled[1..11] {
        assert_eq!(cluster.deployment(id).unwrap()["exit_status"], Value::Null);
    }
}
