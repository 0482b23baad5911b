//! Tests new instances on hosts that cannot configure the cluster network.

use ring_testkit::Lab;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::{Runtime, job, manifest, on};
use serde_json::{Value, json};

use super::hosts::shell;

fn needs_address(name: &str) -> Value {
    job(name, Runtime::Process, "printenv RING_INSTANCE_ADDRESS")
}

fn assert_completes(net: &NetworkLab, job: Value) {
    let id = net.cluster.apply_one(job).unwrap();
    assert_eq!(net.cluster.wait_final(&id).unwrap()["status"], "completed");
}

#[test]
fn instances_avoid_a_broken_network_unless_the_host_never_had_one() {
    let Some(mut net) = NetworkLab::start(Lab::builder("broken").hosts(["a1", "a2", "unable"])).unwrap() else { return };
    // The name of the tunnel is taken, so this host can never create it.
    shell(&net, "unable", "ip link add ring0 type bridge");
    net.join(&["a1", "a2", "unable"]).unwrap();
    assert_completes(&net, on(needs_address("before"), "a1"));
    shell(&net, "a1", "nft 'add chain ip filter own; add rule ip filter own ct state { established, related } accept'");
    for host in ["a1", "unable"] {
        net.wait_node(host, "the problem", |node| node["problem"].is_string()).unwrap();
    }
    assert_completes(&net, on(job("plain", Runtime::Process, "! printenv RING_INSTANCE_ADDRESS"), "unable"));

    let mut movable = net.worker("movable", "process", &["a1", "a2"]);
    movable["command"] = json!(["sh", "-c", "printenv RING_INSTANCE_ADDRESS && exec sleep 600"]);
    let id = net.cluster.apply_one(movable).unwrap();
    net.cluster.wait_deployment(&id, "both replicas on the other host", |one| one["ready_replicas"] == 2).unwrap();

    let file = net.lab.dir().join("pinned.json");
    std::fs::write(&file, manifest([on(needs_address("pinned"), "a1")]).to_string()).unwrap();
    let applied = net.cluster.cli().line(&format!("apply -f {} --wait --timeout 3s", file.display())).unwrap();
    assert!(!applied.success(), "{applied:?}");
    let pinned = net.cluster.get_any("/deployments?name=pinned").unwrap();
    let id = pinned[0]["id"].as_str().unwrap();
    net.cluster.wait_deployment(id, "the reason", |one| one.to_string().contains("cluster network broken on 1 node")).unwrap();

    shell(&net, "a1", "nft 'flush chain ip filter own; delete chain ip filter own'");
    assert_eq!(net.cluster.wait_final(id).unwrap()["status"], "completed");
}
