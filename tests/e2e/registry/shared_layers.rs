//! Tests the pull of an image whose layers the engine has already unpacked for another image, such as a build on top of it.

use ring_testkit::command;
use ring_testkit::lab::IMAGE;
use ring_testkit::work::{Runtime, job, worker};
use serde_json::json;

use super::{PASSWORD, PRIVATE_IMAGE, Registry};

/// Copies the image `$1` to the engine `$2`, with its layers decompressed.
const REPACK: &str = r#"mkdir copy && cd copy && docker save "$1" | tar x
for blob in blobs/sha256/*; do if gzip -t <"$blob"; then gzip -dc <"$blob" >plain && mv plain "$blob"; fi; done
tar c manifest.json blobs | docker --host "$2" load"#;

#[test]
fn an_image_runs_with_its_settings_although_the_engine_has_pulled_no_layer() {
    let Some(registry) = Registry::start_on("shared-layers", &["a1", "a2"]) else { return };
    let (builder, docker) = (registry.lab.docker("a1"), registry.lab.docker("a2"));
    builder.ok(["run", "--name", "own", "--network", "none", IMAGE, "touch", "/own"]).unwrap();
    let changes = ["USER 1234", r#"CMD ["id", "-u"]"#, "HEALTHCHECK --interval=1s CMD touch /dev/shm/probed"];
    builder.ok(["commit"].into_iter().chain(changes.iter().flat_map(|one| ["--change", one])).chain(["own", "own:1"])).unwrap();
    registry.push("own:1");
    let mut repack = registry.lab.host("a1").command("sh", ["-ec", REPACK, "sh", "own:1", &docker.url()]);
    repack.current_dir(registry.lab.dir()).env("DOCKER_HOST", builder.url());
    command::run(repack).unwrap().ok().unwrap();

    let config = json!({ "username": "ann", "password": PASSWORD, "user": { "group": 7 } });
    let mut once = job("once", Runtime::Docker, "test $(id -u):$(id -g) = 1234:7");
    (once["image"], once["config"]) = (PRIVATE_IMAGE.into(), config.clone());
    once["placement"] = json!({ "nodes": ["a2"] });
    let id = registry.cluster.apply_one(once).unwrap();
    registry.cluster.wait_status(&id, "completed").unwrap();
    let layers = docker.ok(["image", "inspect", "--format", "{{len .RootFS.Layers}}", PRIVATE_IMAGE]).unwrap();
    assert_eq!(layers == "0", docker.has_containerd_store(), "the test must reach the incomplete description");

    let mut web = worker("web", Runtime::Docker, "exec sleep 1000");
    (web["image"], web["config"]) = (PRIVATE_IMAGE.into(), config);
    web["health_checks"] = json!([{ "type": "image", "readiness": true }]);
    web["placement"] = json!({ "nodes": ["a2"] });
    let id = registry.cluster.apply_one(web).unwrap();
    registry.cluster.cli().ok(["deployment", "wait", &id]).unwrap();
    registry.cluster.cli().ok(["exec", &id, "--", "test", "-e", "/dev/shm/probed"]).unwrap();
    assert_eq!(docker.ok(["ps", "--all", "--quiet", "--filter", "name=ring-image-settings"]).unwrap(), "");
}
