//! Tests that instances get secrets and configs byte for byte, and that a changed config restarts its workers.

use std::path::Path;

use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, worker};
use ring_testkit::{Cluster, wait};
use serde_json::{Value, json};

/// Creates files on the host. Instances see their mounts in the place of these files.
fn mount_points(dir: &Path, names: &[&str]) {
    for name in names {
        std::fs::write(dir.join(name), "").unwrap();
    }
}

#[test]
fn instances_get_secrets_and_configs_of_any_bytes() {
    if !ring_guard::has(&[ring_guard::Need::Mounts]) {
        return;
    }
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    let bytes: Vec<u8> = (0..=u8::MAX).chain(*b"\r\n").collect();
    std::fs::write(at("bytes"), &bytes).unwrap();
    mount_points(dir.path(), &["key", "logo"]);
    cluster.cli().ok(["secret", "create", "key", "-n", "test", "--value-file", &at("bytes")]).unwrap();

    let script = format!("cat {} > {}; cat {} > {}", at("key"), at("key.seen"), at("logo"), at("logo.seen"));
    let mut reads = job("reads", Runtime::Process, &script);
    reads["volumes"] = json!([
        { "type": "secret", "source": "key", "destination": at("key") },
        { "type": "config", "source": "pictures", "key": "logo", "destination": at("logo") },
    ]);
    let mut all = manifest([reads]);
    all["configs"] = json!({ "pictures": { "namespace": "test", "name": "pictures", "files": { "logo": "bytes" } } });
    std::fs::write(at("all.json"), all.to_string()).unwrap();
    cluster.cli().ok(["apply", "-f", &at("all.json"), "--wait"]).unwrap();
    assert_eq!(std::fs::read(at("key.seen")).unwrap(), bytes);
    assert_eq!(std::fs::read(at("logo.seen")).unwrap(), bytes);
}

#[test]
fn a_changed_config_restarts_the_workers_that_follow_it() {
    if !ring_guard::has(&[ring_guard::Need::Mounts]) {
        return;
    }
    let cluster = Cluster::loopback_with(1, 1, &Options::default().short_waits()).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name).display().to_string();
    mount_points(dir.path(), &["follows", "stays"]);
    let reader = |name: &str, on_change: &str| {
        let mut worker = worker(name, Runtime::Process, &format!("cat {} >> {}.seen; exec sleep 1000", at(name), at(name)));
        let mount =
            json!({ "type": "config", "source": "settings", "key": "conf", "destination": at(name), "on_change": on_change });
        worker["volumes"] = json!([mount]);
        worker["stop_grace"] = "1s".into();
        worker
    };
    let apply = |content: &str| {
        let mut all: Value = manifest([reader("follows", "rollout"), reader("stays", "ignore")]);
        all["configs"] = json!({ "settings": { "namespace": "test", "name": "settings", "data": { "conf": content } } });
        std::fs::write(at("all.json"), all.to_string()).unwrap();
        cluster.cli().run(["apply", "-f", &at("all.json"), "--wait"]).unwrap()
    };
    let seen = |name: &str| std::fs::read_to_string(at(&format!("{name}.seen"))).unwrap_or_default();
    assert!(apply("first\n").success());
    wait::until(IN_TIME, "both workers to start", || seen("follows") == "first\n" && seen("stays") == "first\n").unwrap();

    let changed = apply("second\n");
    assert!(changed.success() && changed.stderr.contains("stays"), "{}", changed.stderr);
    assert!(changed.stdout.contains("test/follows updated"), "{}", changed.stdout);
    assert_eq!(seen("follows"), "first\nsecond\n", "the command must wait for the restart");
    assert_eq!(seen("stays"), "first\n");
}
