//! Tests control nodes that start again with new addresses.

use std::net::{Ipv4Addr, SocketAddr};

use ring_testkit::work::{Gate, IN_TIME, Runtime, new_key};
use ring_testkit::{Cluster, RingNode, ports, wait};
use serde_json::json;

fn change_address(node: &RingNode) -> SocketAddr {
    node.move_to(ports::free_one().unwrap());
    node.cluster_address()
}

/// Waits until the state has the current addresses of all control nodes, and each of them accepts a write.
fn wait_new_addresses(cluster: &Cluster) {
    let mut places: Vec<_> = cluster.controls().iter().map(|node| node.cluster_address().to_string()).collect();
    places.sort();
    wait::eventually(IN_TIME, "the new addresses", || {
        let members = cluster.get_any("/cluster/members")?;
        let mut known: Vec<_> = members.as_array().into_iter().flatten().filter_map(|one| one["address"].as_str()).collect();
        known.sort_unstable();
        Ok((known == places).then_some(()))
    })
    .unwrap();
    for (n, node) in cluster.controls().iter().enumerate() {
        let name = format!("from-{}-{}", node.cluster_address().port(), n);
        wait::eventually(IN_TIME, "an acknowledged write", || {
            let answer = cluster.post(n, "/namespaces", &json!({ "name": name }), &new_key())?;
            Ok((answer.status < 300 || answer.status == 409).then_some(()))
        })
        .unwrap();
    }
    cluster.wait_same_state().unwrap();
}

#[test]
fn one_control_node_moves_and_then_another() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    for index in [0, 1] {
        let node = cluster.control(index);
        node.stop().unwrap();
        change_address(node);
        node.start().unwrap();
        node.wait_ready().unwrap();
        wait_new_addresses(&cluster);
    }
    // The control nodes must keep the new addresses after a restart.
    for node in cluster.controls() {
        node.kill9().unwrap();
    }
    for node in cluster.controls() {
        node.start().unwrap();
    }
    wait_new_addresses(&cluster);
}

#[test]
fn all_control_nodes_move_at_once_with_configured_addresses() {
    let cluster = Cluster::loopback(3, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let gate = Gate::new(&dir.path().join("gate")).unwrap();
    let job = cluster.apply_one(gate.job("waiting", Runtime::Process, 7)).unwrap();
    cluster.wait_status(&job, "running").unwrap();
    cluster.agent(0).stop().unwrap();
    for node in cluster.controls() {
        node.stop().unwrap();
    }
    let places: Vec<_> = cluster.controls().iter().map(change_address).collect();
    // The first control node does not get the new addresses. It searches without success, and reports the missing members.
    cluster.control(0).start().unwrap();
    cluster.control(1).start_knowing(&places).unwrap();
    cluster.control(2).start_knowing(&places).unwrap();
    for node in &cluster.controls()[1..] {
        node.wait_ready().unwrap();
    }
    wait_new_addresses(&cluster);
    gate.open().unwrap();
    cluster.agent(0).start_knowing(&places).unwrap();
    let ended = cluster.wait_final(&job).unwrap();
    assert_eq!((&ended["exit_status"]["code"], gate.starts("waiting")), (&json!(7), 1), "{ended}");
    // All hosts have stored the new addresses, and need no list for the next start.
    cluster.agent(0).restart().unwrap();
    for node in cluster.controls() {
        node.restart().unwrap();
    }
    wait_new_addresses(&cluster);
    cluster.wait_agents().unwrap();
}

#[test]
fn a_wrong_address_is_harmless() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let strangers = Cluster::loopback(1, 0).unwrap();
    for node in cluster.controls() {
        node.stop().unwrap();
    }
    let nobody = SocketAddr::from((Ipv4Addr::LOCALHOST, ports::free_one().unwrap()));
    let places = [nobody, strangers.control(0).cluster_address(), cluster.control(0).cluster_address()];
    for node in cluster.controls() {
        node.start_knowing(&places).unwrap();
    }
    wait_new_addresses(&cluster);
}
