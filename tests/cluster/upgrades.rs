//! Tests control nodes that wait for a new data format. `formats` opens real data of older ones.

use std::fs;

use ring_testkit::work::{Gate, IN_TIME, Runtime};
use ring_testkit::{Cluster, RingNode};
use ring_types::DataFormat;

/// Gives the store of a stopped control node the identity file of a release before format 7.
fn mark_as_older(control: &RingNode) {
    let path = control.data_dir().join("store/identity");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(path, text.replace(&format!("format = {}", DataFormat::CURRENT), "format = 1")).unwrap();
}

fn is_older(control: &RingNode) -> bool {
    fs::read_to_string(control.data_dir().join("store/identity")).unwrap().contains("format = 1\n")
}

#[test]
fn a_control_node_waits_for_a_majority_and_a_job_keeps_its_exit_status() {
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(dir.path()).unwrap();
    let cluster = Cluster::loopback(3, 1).unwrap();
    let job = cluster.apply_one(gate.job("migrate", Runtime::Process, 7)).unwrap();
    gate.wait_started("migrate").unwrap();
    for control in cluster.controls() {
        control.kill9().unwrap();
        mark_as_older(control);
    }
    gate.open().unwrap();

    let first = cluster.control(2);
    first.start().unwrap();
    first.wait_log("the upgrade waits for a majority", IN_TIME).unwrap();
    assert!(first.http("GET", "/healthz").send().is_err(), "a client must try the next control node at once");
    first.stop().unwrap();
    assert!(is_older(first), "the previous program can still start");

    first.start().unwrap();
    cluster.control(1).start().unwrap();
    let ended = cluster.wait_status(&job, "failed").unwrap();
    assert_eq!((ended["exit_status"]["code"].as_i64(), gate.starts("migrate")), (Some(7), 1));
    cluster.control(0).start().unwrap();
    cluster.wait_same_state().unwrap();
    assert!(!cluster.controls().iter().any(is_older));
}

#[test]
fn a_held_format_keeps_the_data_for_the_previous_program() {
    let options = ring_testkit::cluster::Options::default().config("[server.upgrade]\nhold = true\n");
    let cluster = Cluster::loopback_with(1, 0, &options).unwrap();
    let control = cluster.control(0);
    control.stop().unwrap();
    mark_as_older(control);
    control.start().unwrap();
    assert!(!control.wait_exit(IN_TIME).unwrap().success());
    assert!(control.log().unwrap().contains("server.upgrade.hold forbids that") && is_older(control), "{}", control.tail());
}
