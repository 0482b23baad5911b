//! Tests constant load during changes of the service and failures of nodes.

use std::fs;

use ring_testkit::authority::Authority;
use ring_testkit::ingress::wait_status;
use ring_testkit::lab::has_programs;
use ring_testkit::network::NetworkLab;
use ring_testkit::place::Place;
use ring_testkit::{Lab, cleanup, cli, report};
use serde_json::{Value, json};

use super::load::Load;
use super::{SHOP, SHOP_URL, backend, deploy, routing};

const INGRESS: [&str; 2] = ["i1", "i2"];

#[test]
fn no_request_fails_during_updates_a_drain_a_node_failure_and_an_upgrade() {
    if !has_programs(&["openssl"]) {
        return;
    }
    let hosts = Lab::builder("ingress-load").hosts(INGRESS).hosts(["w1", "client"]).docker_hosts(["w2"]);
    let Some(mut net) = NetworkLab::start(hosts).unwrap() else { return };
    net.join(&["i1", "i2", "w1", "w2"]).unwrap();
    net.enable_ingress(&INGRESS).unwrap();
    let authority = Authority::new(net.lab.dir()).unwrap();
    net.put_secret("shop", &authority.issue(SHOP).unwrap()).unwrap();
    let routes = json!([{ "host": SHOP, "port": 8080, "certificate": "shop", "https_redirect": false }]);
    let shop = backend(&net, "shop", "process", &["w1", "w2"], routes);
    deploy(&net, &shop);
    for node in INGRESS {
        wait_status(&net.request(node, SHOP_URL).authority(&authority.root()), 200).unwrap();
    }
    routing::check(&net, &authority.root());
    let upgrade = net.lab.dir().join("ring");
    fs::copy(cli::binary().unwrap(), &upgrade).unwrap();

    let mut load = Load::start(&net.lab, &authority.root(), &INGRESS);
    let [survivor, victim] = INGRESS.map(|node| net.lab.host(node).ip().to_string());
    change_the_service(&net, &load, shop);
    load.wait_progress(&victim, "before the node failure");
    load.killed = Some(victim);
    kill_node(&net, "i2");
    load.wait_progress(&survivor, "after the node failure");
    net.agent("i1").use_binary(Some(&upgrade));
    net.replace_ingress("i1").unwrap();
    load.wait_progress(&survivor, "after the upgrade");
    load.wait_count("replies", 50_000, "after the upgrade");

    for node in [net.cluster.control(0), net.agent("i1"), net.agent("w2")] {
        node.kill9().unwrap();
    }
    load.wait_progress(&survivor, "without agents and control nodes");
    load.wait_count("replies", 60_000, "without agents and control nodes");
    assert_eq!(net.request("i1", SHOP_URL).authority(&authority.root()).send().unwrap().status, 200);

    let mut result = load.finish();
    let failed = result["failures"].as_array().unwrap().len();
    result["failures"] = failed.into();
    // A busy machine reaches a lower rate, so the test only reports it.
    report::line(&format!("load through the ingress, with failures only at the killed node: {result}"));
    assert!(failed > 0, "the killed node must have had connections");
    assert!(result["counts"]["connections"].as_u64().unwrap() < 1000, "connections must stay open: {result}");
}

fn change_the_service(net: &NetworkLab, load: &Load, mut shop: Value) {
    load.wait_progress("one", "before the update");
    shop["environment"]["VERSION"] = "two".into();
    deploy(net, &shop);
    load.wait_progress("two", "during the update");
    for replicas in [4, 2] {
        shop["replicas"] = replicas.into();
        deploy(net, &shop);
        load.wait_progress("two", &format!("during the change to {replicas} replicas"));
    }
    let uses_w1 = || net.deployment("shop").unwrap()["instances"].as_array().unwrap().iter().any(|one| one["node"] == "w1");
    assert!(uses_w1());
    net.cluster.cli().ok(["node", "drain", "w1"]).unwrap();
    assert!(!uses_w1());
    load.wait_progress("two", "during the drain");
}

/// Kills the agent, the ingress process and the network process of a host.
fn kill_node(net: &NetworkLab, host: &str) {
    let Place::Network(file) = net.lab.host(host).place() else { panic!("{host} has no network namespace") };
    let network = [cleanup::namespace_id(file).unwrap()];
    net.agent(host).kill9().unwrap();
    cleanup::kill_all(|pid| cleanup::in_networks(pid, &network)).unwrap();
}
