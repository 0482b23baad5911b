//! Tests traffic during a rolling update, restarts, a host failure and the removal of a node.

use std::time::{Duration, Instant};

use anyhow::ensure;
use ring_testkit::lab::DockerOptions;
use ring_testkit::network::{NetworkLab, with_readiness};
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, report, wait};
use serde_json::{Value, json};

use super::{HOSTS, address, assert_connected};

/// A peer counts as failed after 5 seconds. The rest is for a busy machine.
const FAILURE_DEADLINE: Duration = Duration::from_secs(15);

#[test]
fn traffic_survives_updates_restarts_and_the_loss_of_a_host() {
    let options = DockerOptions { live_restore: true, ..DockerOptions::default() };
    let hosts = Lab::builder("availability").docker_hosts(HOSTS).docker_options(options);
    let Some(mut net) = NetworkLab::start(hosts).unwrap() else { return };
    net.join(&HOSTS).unwrap();
    let workers = [("client", "a1"), ("second", "a2"), ("third", "a3")].map(|(name, host)| net.worker(name, "docker", &[host]));
    net.deploy(workers.into_iter().chain([net.worker("process", "process", &["a1"]), api(&net, "one")])).unwrap();
    assert_connected(&net, &["client", "second", "third", "process"]);
    a_rolling_update_loses_no_request(&net);
    a_transfer_continues_during_restarts(&net);
    a_failed_host_leaves_dns(&net);
    a_removed_node_is_rejected(&net);
}

fn api(net: &NetworkLab, version: &str) -> Value {
    let mut api = with_readiness(net.worker("api", "docker", &["a2", "a3"]));
    api["environment"]["VERSION"] = version.into();
    api
}

/// Waits until a counter of the client has grown by `more`. No request may fail.
fn wait_progress(net: &NetworkLab, counter: &str, more: u64, step: &str) {
    let count = || {
        let progress = net.call("client", json!(["progress"])).unwrap();
        assert_eq!(progress["failed"], 0, "{step}: {progress}");
        progress["counts"][counter].as_u64().unwrap_or(0)
    };
    let goal = count() + more;
    wait::until(IN_TIME, &format!("progress {step}"), || count() >= goal).unwrap();
}

/// Stops the traffic of a client and returns the number of replies. No request may have failed.
fn finish(net: &NetworkLab, client: &str) -> u64 {
    let result = net.call(client, json!(["finish"])).unwrap();
    assert_eq!(result["failed"], 0, "{client}: {result}");
    result["counts"].as_object().unwrap().values().filter_map(Value::as_u64).sum()
}

fn a_rolling_update_loses_no_request(net: &NetworkLab) {
    net.wait_result("client", json!(["resolve", "api"]), json!(net.addresses("api").unwrap())).unwrap();
    let virtual_ip = net.deployment("api").unwrap()["virtual_ip"].clone();
    net.call("process", json!(["start_requests", virtual_ip, 50])).unwrap();
    net.call("client", json!(["start_requests", "api", 500])).unwrap();
    let start = Instant::now();
    wait_progress(net, "one", 500, "before the update");
    net.deploy([api(net, "two")]).unwrap();
    assert_eq!(net.deployment("api").unwrap()["virtual_ip"], virtual_ip);
    wait_progress(net, "two", 500, "after the update");
    // A busy machine reaches a lower rate, so the test only reports it.
    let replies = finish(net, "client");
    let rate = replies as f64 / start.elapsed().as_secs_f64();
    report::line(&format!("{replies} requests by name during a rolling update, {rate:.0} per second, none failed"));
    assert!(finish(net, "process") > 0);
}

fn a_transfer_continues_during_restarts(net: &NetworkLab) {
    let pids = || HOSTS.map(|host| net.network_pid(host).unwrap());
    let before = pids();
    net.call("client", json!(["start_transfer", "second"])).unwrap();
    // Docker's own DNS server stops with the daemon, so a process sends the requests by name.
    net.call("process", json!(["start_requests", "api", 20])).unwrap();
    wait_progress(net, "blocks", 10, "before the restarts");
    net.cluster.control(0).kill9().unwrap();
    net.agent("a1").kill9().unwrap();
    net.agent("a2").stop().unwrap();
    // This step lasts longer than the timeout of the probes.
    wait_progress(net, "blocks", 140, "without agents and control nodes");
    assert_eq!(net.call("client", json!(["get", "second"])).unwrap()["name"], "second");
    net.agent("a1").start().unwrap();
    wait_progress(net, "blocks", 30, "with an agent that has no control node");
    net.cluster.control(0).start().unwrap();
    net.agent("a2").start().unwrap();
    net.cluster.wait_agents().unwrap();
    for host in ["a1", "a2"] {
        net.lab.docker(host).restart().unwrap();
        wait_progress(net, "blocks", 20, &format!("after the restart of Docker on {host}"));
    }
    assert_connected(net, &["client", "second"]);
    assert!(finish(net, "client") > 0 && finish(net, "process") > 0);
    assert_eq!(pids(), before, "the network processes must keep running");
}

fn a_failed_host_leaves_dns(net: &NetworkLab) {
    let mut pair = net.worker("pair", "docker", &["a2", "a3"]);
    pair["placement"]["max_per_node"] = 1.into();
    // After its restart, Docker refuses some DNS queries of older containers. So a new container sends the queries.
    net.deploy([pair, net.worker("observer", "docker", &["a1"])]).unwrap();
    net.wait_result("observer", json!(["resolve", "pair"]), json!(net.addresses("pair").unwrap())).unwrap();
    let pair = net.deployment("pair").unwrap();
    let survivor = &pair["instances"].as_array().unwrap().iter().find(|one| one["node"] == "a2").unwrap()["address"];
    net.lab.isolate("a3").unwrap();
    let start = Instant::now();
    let has_left = || net.call("observer", json!(["resolve", "pair"])).unwrap() == json!([survivor]);
    wait::until(FAILURE_DEADLINE, "DNS to omit the failed host", has_left).unwrap();
    let elapsed = start.elapsed();
    report::line(&format!("a failed host left DNS after {elapsed:.1?}"));
    wait::eventually(FAILURE_DEADLINE, "the virtual IP to use only a2", || {
        for _ in 0..20 {
            ensure!(net.call("observer", json!(["get", "vip.pair", 8080, 2]))?["address"] == *survivor);
        }
        Ok(Some(()))
    })
    .unwrap();
    net.lab.heal().unwrap();
    assert_connected(net, &["client", "second", "third"]);
}

fn a_removed_node_is_rejected(net: &NetworkLab) {
    let targets = ["client", "second"].map(|name| address(net, name));
    // Without its agent, the node keeps its tunnel and its instances. So only the other nodes can end the traffic.
    net.agent("a3").kill9().unwrap();
    net.wait_result("third", json!(["reachable", targets[0]]), json!(["tcp", "udp"])).unwrap();
    net.cluster.cli().ok(["node", "remove", "a3"]).unwrap();
    for target in targets {
        net.wait_result("third", json!(["reachable", target]), json!([])).unwrap();
    }
    net.wait_result("client", json!(["resolve", "third"]), json!([])).unwrap();
    assert_connected(net, &["client", "second"]);
}
