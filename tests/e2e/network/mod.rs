//! Tests of the cluster network. A lab takes long to start, so each test has several steps.

mod availability;
mod broken;
mod enabling;
mod firewalls;
mod hosts;
mod isolation;
mod names;
mod overlap;
mod primary;
mod programs;

use ring_testkit::network::NetworkLab;
use ring_testkit::wait;
use ring_testkit::work::IN_TIME;
use serde_json::json;

const HOSTS: [&str; 3] = ["a1", "a2", "a3"];
const RUNTIMES: [&str; 3] = ["docker", "podman", "process"];

/// Returns the address of a worker with one instance.
fn address(net: &NetworkLab, name: &str) -> String {
    net.addresses(name).unwrap().remove(0)
}

/// Checks that each worker reaches each worker by name, with TCP and UDP. The server must see the address of the client.
fn assert_connected(net: &NetworkLab, names: &[impl AsRef<str>]) {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    for &client in &names {
        let source = address(net, client);
        for &server in &names {
            let reply = net.wait_reply(client, server, 8080).unwrap();
            assert!(reply["name"] == server && reply["peer"] == source, "{client} ({source}) to {server}: {reply}");
            net.wait_result(client, json!(["udp", server, 100]), json!(true)).unwrap();
        }
    }
}

/// Waits until `ring network check` succeeds.
fn wait_check_passes(net: &NetworkLab) {
    wait::eventually(IN_TIME, "a successful check", || net.cluster.cli().ok(["network", "check"]).map(Some)).unwrap();
}
