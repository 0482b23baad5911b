//! Tests that a worker has the build of its migration when their tag moves.

use ring_testkit::command::Outcome;
use ring_testkit::lab::IMAGE;
use ring_testkit::wait;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, worker};
use serde_json::json;

use super::{PASSWORD, PRIVATE_IMAGE, Registry};

/// Lets the migration end, which waits for a file in its container.
fn finish_migration(registry: &Registry) {
    let migration = registry.cluster.cli().json(["deployment", "inspect", "test/migrate", "-o", "json"]).unwrap();
    let id = migration["id"].as_str().unwrap();
    registry.cluster.wait_status(id, "running").unwrap();
    let docker = registry.lab.docker("a1");
    let container = docker.ok(["ps", "--quiet", "--filter", &format!("label=ring_deployment={id}")]).unwrap();
    docker.ok(["exec", "--detach", &container, "touch", "/done"]).unwrap();
    registry.cluster.wait_status(id, "completed").unwrap();
}

#[track_caller]
fn assert_runs(registry: &Registry, waited: &Outcome, digest: &str) {
    assert!(waited.success(), "{}", waited.stderr);
    let web = registry.cluster.cli().json(["deployment", "inspect", "test/web", "-o", "json"]).unwrap();
    assert_eq!(registry.running_digests("a1", web["id"].as_str().unwrap()), [digest]);
}

#[test]
fn a_worker_runs_the_build_of_its_migration() {
    let Some(registry) = Registry::start("registry-migration") else { return };
    let (ring, first) = (registry.cluster.cli(), registry.push(IMAGE));
    let migrate = job("migrate", Runtime::Docker, "until [ -e /done ]; do sleep 0.1; done");
    let mut web = worker("web", Runtime::Docker, "exec sleep 100000");
    web["depends_on"] = json!([{ "deployment": "migrate" }]);
    web["health_checks"] = json!([{ "type": "command", "command": "true", "readiness": true, "min_healthy_time": "0s" }]);
    web["stop_grace"] = "100ms".into();
    let both = manifest([migrate, web].map(|mut one| {
        one["image"] = PRIVATE_IMAGE.into();
        one["config"] = json!({ "username": "ann", "password": PASSWORD });
        one
    }));
    registry.cluster.apply(&both).unwrap();
    wait::until(IN_TIME, "the migration", || !registry.lab.docker("a1").ok(["ps", "--quiet"]).unwrap().is_empty()).unwrap();
    let second = registry.push_new_image("2");
    finish_migration(&registry);
    assert_runs(&registry, &ring.line("deployment wait test/web").unwrap(), &first);

    let restarted = ring.line("deployment restart test/web --wait").unwrap();
    assert_runs(&registry, &restarted, &first);
    assert!(restarted.stderr.contains("ring deployment restart test/web --rerun"), "{restarted:?}");

    ring.ok(["deployment", "restart", "test/web", "--rerun"]).unwrap();
    finish_migration(&registry);
    assert_runs(&registry, &ring.line("deployment wait test/web").unwrap(), &second);
}
