//! Tests that nodes fetch the image of a worker while its migration runs.

use ring_testkit::work::{self, Gate, IN_TIME, Runtime};
use ring_testkit::workstation::{HOST, Workstation};
use ring_testkit::{Cluster, Lab, wait};
use serde_json::json;

use super::{Built, MIB};

#[test]
fn a_node_has_the_image_before_the_migration_ends() {
    let Some(lab) = Lab::builder("early-fetch").hosts(["c1"]).docker_hosts(["a1", HOST]).start_or_skip() else { return };
    let cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    let laptop = Workstation::new(&lab, &cluster).unwrap();
    let (built, gate) = (Built::new(&laptop, "web", MIB), Gate::new(&lab.dir().join("gate")).unwrap());
    let mut worker = work::worker("web", Runtime::Docker, "sleep 100000");
    built.push(&laptop.ring, worker["namespace"].as_str().unwrap()).ok().unwrap();
    worker["image"] = "ring.internal/web:1".into();
    worker["config"] = json!({ "image_pull_policy": "IfNotPresent" });
    worker["depends_on"] = json!([{ "deployment": "migrate", "condition": "completed" }]);
    let ids = cluster.apply(&work::manifest([gate.job("migrate", Runtime::Docker, 0), worker])).unwrap();
    gate.wait_started("migrate").unwrap();

    let images = || lab.docker("a1").ok(["images", "--all", "--format", "{{.Repository}}"]).unwrap();
    wait::until(IN_TIME, "the image on the node", || images().contains("/web")).unwrap();
    assert_eq!(cluster.deployment(&ids[1]).unwrap()["instances"], json!([]));
    gate.open().unwrap();
    cluster.wait_status(&ids[1], "running").unwrap();
}
