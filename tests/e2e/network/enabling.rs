//! Tests enabling and disabling the network while workloads run.

use anyhow::ensure;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, wait};
use serde_json::{Value, json};

use super::{address, assert_connected};

const WORKERS: [&str; 2] = ["web", "api"];

#[test]
fn a_running_namespace_joins_and_leaves_the_network() {
    let Some(mut net) = NetworkLab::start(Lab::builder("enabling").docker_hosts(["a1", "a2"])).unwrap() else { return };
    net.cluster.cli().ok(["network", "disable"]).unwrap();
    net.start_agents(&["a1", "a2"]).unwrap();
    let mut unchanged = net.worker("unchanged", "docker", &["a1"]);
    unchanged["namespace"] = "other".into();
    let workers = [("web", "a1"), ("db", "a1"), ("api", "a2")].map(|(name, host)| net.worker(name, "docker", &[host]));
    net.deploy(workers.into_iter().chain([unchanged])).unwrap();
    let instances = || ["web", "api", "db", "unchanged"].map(|name| net.deployment(name).unwrap()["instances"][0]["id"].clone());
    let before = instances();
    assert_eq!(namespace(&net, "test")["enabled"], false);

    net.cluster.cli().ok(["network", "enable", "test"]).unwrap();
    for host in ["a1", "a2"] {
        net.wait_node(host, "a block", |node| node["block"].is_string()).unwrap();
    }
    let test = namespace(&net, "test");
    assert!(test["enabled"] == true && test["missing"].as_array().unwrap().len() == 3, "{test}");
    assert_eq!(namespace(&net, "other")["enabled"], false);
    assert_eq!(instances(), before, "enabling must replace no instance");
    restart(&net, &WORKERS);
    for (client, server) in [("web", "api"), ("api", "web")] {
        assert_eq!(net.wait_reply(client, server, 8080).unwrap()["peer"], address(&net, client));
    }
    // Instances with and without an address still reach each other on one host.
    assert_eq!(net.wait_reply("web", "db", 8080).unwrap()["address"], "");
    assert_eq!(net.wait_reply("db", "web", 8080).unwrap()["name"], "web");
    restart(&net, &["db"]);
    let is_complete = || Ok((namespace(&net, "test")["missing"] == json!([])).then_some(()));
    wait::eventually(IN_TIME, "the end of the last instance without an address", is_complete).unwrap();
    // The second restart disconnects the workers from the network of the host.
    restart(&net, &WORKERS);
    assert_connected(&net, &WORKERS);

    net.cluster.cli().ok(["network", "disable"]).unwrap();
    assert_connected(&net, &WORKERS);
    restart(&net, &["web", "api", "db"]);
    for host in ["a1", "a2"] {
        wait::eventually(IN_TIME, &format!("{host} to remove the network"), || {
            let state = net.lab.host(host).exec("sh", ["-ec", "ip link; ip route; nft list tables"])?.ok()?;
            let is_left = |line: &str| line.contains("ring0") || line.contains("10.56.") || line.ends_with(" ring");
            ensure!(!state.lines().any(is_left), "{state}");
            Ok(Some(()))
        })
        .unwrap();
    }
    assert_eq!(net.wait_reply("web", "db", 8080).unwrap()["address"], "");
    assert_eq!(instances()[3], before[3], "the other namespace must keep its instance");
}

fn namespace(net: &NetworkLab, name: &str) -> Value {
    let network = net.cluster.get_any("/network").unwrap();
    let found = network["namespaces"].as_array().unwrap().iter().find(|one| one["name"] == name);
    found.unwrap_or_else(|| panic!("{name} is missing: {network}")).clone()
}

fn restart(net: &NetworkLab, names: &[&str]) {
    std::thread::scope(|scope| {
        for &name in names {
            scope.spawn(move || {
                net.cluster.cli().ok(["deployment", "restart", name, "--wait"]).unwrap();
                net.deployment(name).unwrap();
            });
        }
    });
}
