//! Tests that a worker survives the end of the password with which it was deployed.

use ring_testkit::work::{IN_TIME, Runtime, worker};
use ring_testkit::{command, wait};
use serde_json::json;

use super::{PASSWORD, PRIVATE_IMAGE, Registry};

#[test]
fn a_replacement_starts_from_the_copy_after_the_password_has_expired() {
    let hosts = ["a1", "a2"];
    let Some(mut registry) = Registry::start_on("registry-expiry", &hosts) else { return };
    // Each host has the layers of the usual image.
    registry.lab.docker("a1").load_image("2").unwrap();
    registry.push("ring-test/busybox:2");
    let ring = registry.cluster.cli().clone();
    let mut web = worker("web", Runtime::Docker, "trap exit TERM; sleep 100000 & wait");
    (web["image"], web["config"]) = (PRIVATE_IMAGE.into(), json!({ "username": "ann", "password": PASSWORD }));
    ring.ok(["node", "cordon", "a2"]).unwrap();
    let id = registry.cluster.apply_one(web.clone()).unwrap();
    let digest = registry.cluster.wait_status(&id, "running").unwrap()["image_digest"].clone();
    let snapshot = registry.lab.dir().join("snapshot").display().to_string();
    let copies = || {
        let _ = std::fs::remove_file(&snapshot);
        ring.ok(["cluster", "snapshot", "save", &snapshot]).unwrap();
        ring.json(["cluster", "snapshot", "inspect", &snapshot, "-o", "json"]).unwrap()["counts"]["image"].as_u64().unwrap_or(0)
    };
    wait::until(IN_TIME, "the copy", || copies() == 1)
        .unwrap_or_else(|error| panic!("{error}\n{}", registry.cluster.log_tails()));

    let users = command::run(command::command("htpasswd", ["-nbB", "ann", "another"])).unwrap().ok().unwrap();
    std::fs::write(registry.lab.dir().join("registry/users"), users).unwrap();
    wait::until(IN_TIME, "the end of the password", || registry.run_docker(&["pull", PRIVATE_IMAGE]).is_err()).unwrap();
    // The only node with the image is gone.
    registry.cluster.agent(0).kill9().unwrap();
    ring.ok(["node", "uncordon", "a2"]).unwrap();
    wait::eventually(IN_TIME, "the removal", || ring.ok(["node", "remove", "a1"]).map(Some)).unwrap();
    let runs_on_a2 = |one: &serde_json::Value| one["node"] == "a2" && one["status"] == "running";
    let moved = registry
        .cluster
        .wait_deployment(&id, "the replacement", |web| web["instances"].as_array().unwrap().iter().any(runs_on_a2));
    assert_eq!(moved.unwrap()["image_digest"], digest);
    registry.cluster.agent(1).wait_log("using the copy of the control nodes", IN_TIME).unwrap();

    registry.servers.clear();
    web["replicas"] = 2.into();
    assert_eq!(registry.cluster.apply_one(web).unwrap(), id);
    registry.cluster.wait_deployment(&id, "a replica without the registry", |web| web["ready_replicas"] == 2).unwrap();
    ring.ok(["rm", "test/web"]).unwrap();
    wait::until(IN_TIME, "the deletion of the copy", || copies() == 0).unwrap();
}
