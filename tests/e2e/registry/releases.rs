//! Tests that the rollback of a release restores an image whose tag has moved, together with its config.

use ring_testkit::lab::IMAGE;
use ring_testkit::wait;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, worker};
use serde_json::json;

use super::{PASSWORD, PRIVATE_IMAGE, Registry};

/// Applies a release with a migration. Only its config and the command of the migration depend on `config`.
fn release(registry: &Registry, config: &str) {
    if !registry.cluster.cli().line("secret inspect key -n test").unwrap().success() {
        registry.cluster.cli().line("namespace create test").unwrap();
        registry.create_secret("key", "hidden");
    }
    let mut web = worker("web", Runtime::Docker, "exec sleep 100000");
    web["image"] = PRIVATE_IMAGE.into();
    web["config"] = json!({ "username": "ann", "password": PASSWORD });
    web["stop_grace"] = "100ms".into();
    web["environment"] = json!({ "KEY": { "secretRef": "key" } });
    web["volumes"] = json!([
        { "type": "config", "source": "settings", "key": "conf", "destination": "/etc/shop.conf" },
        { "type": "secret", "source": "key", "destination": "/run/key" },
    ]);
    web["depends_on"] = json!([{ "deployment": "migrate" }]);
    let script = format!("echo {config} >> {}/migrations", registry.lab.dir().display());
    let mut all = manifest([job("migrate", Runtime::Process, &script), web]);
    all["release"] = "shop".into();
    all["configs"] = json!({ "settings": { "namespace": "test", "name": "settings", "data": { "conf": config } } });
    let file = registry.lab.dir().join("shop.json");
    std::fs::write(&file, all.to_string()).unwrap();
    registry.cluster.cli().ok(["apply", file.to_str().unwrap(), "--wait"]).unwrap();
}

/// Checks the digest, a file of the image and the config in the engine, because the state could report what does not run.
#[track_caller]
fn assert_runs(registry: &Registry, digest: &str, files: &str) {
    let docker = registry.lab.docker("a1");
    let container = wait::eventually(IN_TIME, "only one container", || {
        Ok(Some(docker.ok(["ps", "--quiet"])?).filter(|ids| ids.lines().count() == 1))
    });
    assert_eq!(docker.ok(["exec", &container.unwrap(), "cat", "/etc/image-tag", "/etc/shop.conf"]).unwrap(), files);
    let web = registry.cluster.cli().json(["deployment", "inspect", "test/web", "-o", "json"]).unwrap();
    assert_eq!(registry.running_digests("a1", web["id"].as_str().unwrap()), [digest]);
}

#[test]
fn a_release_rollback_runs_the_old_digest_with_the_old_file_and_no_job() {
    let Some(registry) = Registry::start("registry-release") else { return };
    let (ring, good) = (registry.cluster.cli(), registry.push(IMAGE));
    release(&registry, "old-file");
    assert_runs(&registry, &good, "1\nold-file");
    let bad = registry.push_new_image("2");
    release(&registry, "new-file");
    assert_runs(&registry, &bad, "2\nnew-file");

    let diff = ring.ok(["release", "diff", "test/shop", "1", "2", "-o", "json"]).unwrap();
    assert!([good.as_str(), &bad, "settings"].iter().all(|text| diff.contains(text)), "{diff}");
    ring.ok(["release", "rollback", "test/shop", "--wait"]).unwrap();
    assert_runs(&registry, &good, "1\nold-file");
    assert_eq!(std::fs::read_to_string(registry.lab.dir().join("migrations")).unwrap(), "old-file\nnew-file\n");
    let history = ring.json(["release", "list", "test/shop", "-o", "json"]).unwrap();
    let newest = history.as_array().unwrap().iter().find(|one| one["number"] == 3).unwrap();
    assert_eq!((&newest["status"], &newest["rollback_to"]), (&json!("succeeded"), &json!(1)));

    let again = ring.run(["release", "rollback", "test/shop"]).unwrap();
    assert!(!again.success(), "a second rollback must not return to the bad release: {}", again.stdout);
}

#[test]
fn a_job_from_a_service_has_its_digest_and_files_after_the_tag_has_moved() {
    let Some(registry) = Registry::start("run-from") else { return };
    release(&registry, "first");
    let look = |command: &str| {
        let script = "cat /etc/image-tag /etc/shop.conf /run/key; env | grep -v '^HOSTNAME=\\|^RING_' | sort";
        registry.cluster.cli().ok(command.split(' ').chain(["test/web", "--", "sh", "-c", script])).unwrap()
    };
    let in_service = look("exec");
    assert!(in_service.starts_with("1\nfirsthidden") && in_service.contains("KEY=hidden"), "{in_service}");
    registry.push_new_image("2");
    // Only a pull with the password of the service brings the image back.
    registry.cluster.cli().line("stop test/web").unwrap().ok().unwrap();
    registry.lab.docker("a1").ok(["system", "prune", "--all", "--force"]).unwrap();
    assert_eq!(look("run --from"), in_service);
}
