//! Tests `replicas: all` with real containers.

use anyhow::ensure;
use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, Runtime, manifest, worker};
use ring_testkit::{Cluster, Lab, wait};

#[test]
fn a_joining_node_gets_its_instance_and_later_updates() {
    let Some(lab) = Lab::builder("every-node").hosts(["c1"]).docker_hosts(["a1", "a2"]).start_or_skip() else { return };
    let mut cluster = Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap();
    let ring = cluster.cli().clone().in_dir(lab.dir());
    let apply = |version: &str| {
        let script = format!("echo {version} $$RING_NAMESPACE/$$RING_DEPLOYMENT $$RING_NODE_NAME; exec sleep 1d");
        let mut exporter = worker("exporter", Runtime::Docker, &script);
        exporter["replicas"] = "all".into();
        exporter["init"] = true.into();
        std::fs::write(lab.dir().join("exporter.json"), manifest([exporter]).to_string()).unwrap();
        ring.ok(["apply", "exporter.json", "--wait"]).unwrap();
    };
    apply("one");
    let first = only_container(&lab, "a1", "one");

    cluster.add_agents(&lab, &["a2"], &Options::default()).unwrap();
    let second = only_container(&lab, "a2", "one");
    apply("one");
    assert_eq!(["a1", "a2"].map(|host| only_container(&lab, host, "one")), [first, second]);

    apply("two");
    for host in ["a1", "a2"] {
        only_container(&lab, host, "two");
    }
    let listed = ring.json(["deployment", "inspect", "test/exporter", "-o", "json"]).unwrap();
    assert!(listed["desired_replicas"] == 2 && listed["ready_replicas"] == 2, "{listed}");
    let error = ring.line("scale test/exporter=3").unwrap().error().unwrap();
    assert!(error.contains("replicas: all"), "{error}");
}

/// Waits until a host runs exactly one container, which has this version. Returns its id.
fn only_container(lab: &Lab, host: &str, version: &str) -> String {
    wait::eventually(IN_TIME, &format!("version {version} on {host}"), || {
        let id = lab.docker(host).ok(["ps", "--quiet"])?;
        ensure!(id.lines().count() == 1, "the containers are {id:?}");
        let output = lab.docker(host).ok(["logs", &id])?;
        ensure!(output == format!("{version} test/exporter {host}"), "the output is {output:?}");
        Ok(Some(id))
    })
    .unwrap()
}
