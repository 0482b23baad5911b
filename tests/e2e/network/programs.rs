//! Checks the behaviour that common programs expect from the network, in the lab of the module `names`.

use std::fs;

use ring_testkit::command::{command, run};
use ring_testkit::lab::has_programs;
use ring_testkit::network::{CONTROL, NetworkLab, with_readiness};
use serde_json::json;

use super::address;
use super::hosts::shell;

/// Prints the first address of a name.
const LOOKUP: &str = r"
#include <arpa/inet.h>
#include <netdb.h>
#include <stdio.h>
int main(int count, char **names) {
    struct addrinfo *found;
    if (count != 2 || getaddrinfo(names[1], 0, 0, &found)) return 1;
    return puts(inet_ntoa(((struct sockaddr_in *)found->ai_addr)->sin_addr)) < 0;
}";

pub(super) fn check(net: &NetworkLab) {
    let resolver = net.lab.resolv_conf();
    fs::write(&resolver, fs::read_to_string(&resolver).unwrap() + "search other.test example.test\n").unwrap();
    a_container_keeps_its_gateway_when_a_neighbour_starts_and_stops(net);
    announced_names_resolve_in_the_namespace(net);
    members_find_each_other_before_they_are_ready(net);
    a_half_closed_connection_gets_a_late_answer(net);
}

/// The port of a real neighbour has a random MAC address. Only the lowest one can become the address of the bridge.
fn a_container_keeps_its_gateway_when_a_neighbour_starts_and_stops(net: &NetworkLab) {
    let server = address(net, "docker-a2");
    for client in ["docker-neighbour", "podman-neighbour"] {
        net.wait_reply(client, &server, 8080).unwrap();
        let bridge = format!("$(ip route get {} | sed -n 's/.* dev \\([^ ]*\\).*/\\1/p')", address(net, client));
        let start = format!("ip link add lowest address 02:00:00:00:00:01 master {bridge} type veth peer name lowest-peer");
        for change in [&start, "ip link delete lowest"] {
            shell(net, "a1", change);
            assert_eq!(net.call(client, json!(["get", server])).unwrap()["name"], "docker-a2", "from {client}");
        }
    }
}

fn announced_names_resolve_in_the_namespace(net: &NetworkLab) {
    let mut named = net.worker("named", "docker", &["a1"]);
    named["hostname"] = "broker".into();
    net.deploy([named]).unwrap();
    net.wait_result("docker-a2", json!(["resolve", "broker"]), json!([address(net, "named")])).unwrap();
    for (server, neighbour) in [("docker-a1", "docker-neighbour"), ("podman-a1", "podman-neighbour")] {
        let own = address(net, server);
        let mut names = vec![net.call(server, json!(["host_name"])).unwrap()];
        names.extend([server, neighbour, "docker-a2"].map(|client| net.call(client, json!(["reverse", own])).unwrap()));
        for name in names {
            for client in ["docker-a2", "podman-a2", "process-a3"] {
                net.wait_result(client, json!(["resolve", name]), json!([own])).unwrap();
            }
            assert_eq!(net.call("other-docker", json!(["resolve", name])).unwrap(), json!([]), "{name}");
        }
    }
    musl_uses_the_search_domains(net, "named");
}

fn musl_uses_the_search_domains(net: &NetworkLab, client: &str) {
    if !has_programs(&["musl-gcc"]) {
        return;
    }
    let (source, program) = (net.lab.dir().join("lookup.c"), net.lab.dir().join("shared/lookup"));
    fs::write(&source, LOOKUP).unwrap();
    let mut compile = command("musl-gcc", ["-static", "-o"]);
    compile.arg(&program).arg(&source);
    run(compile).unwrap().ok().unwrap();
    for (name, expected) in [("www", net.lab.host(CONTROL).ip().to_string()), ("docker-a2", address(net, "docker-a2"))] {
        net.wait_result(client, json!(["output", program, name]), expected.into()).unwrap();
    }
}

fn members_find_each_other_before_they_are_ready(net: &NetworkLab) {
    let mut members = with_readiness(net.worker("members", "docker", &["a1", "a2", "a3"]));
    members["environment"]["UNREADY"] = "1".into();
    members["environment"]["PEERS"] = "all.members 3".into();
    net.deploy([members]).unwrap();
    let slot = net.call("members", json!(["output", "/usr/bin/printenv", "RING_SLOT"])).unwrap();
    let own = net.call("members", json!(["output", "/usr/bin/printenv", "RING_INSTANCE_ADDRESS"])).unwrap();
    net.wait_result("docker-a1", json!(["resolve", format!("{}.members", slot.as_str().unwrap())]), json!([own])).unwrap();
}

/// The hosts would otherwise forget the connection only after minutes.
fn a_half_closed_connection_gets_a_late_answer(net: &NetworkLab) {
    for host in ["a1", "a2"] {
        shell(
            net,
            host,
            "for state in fin_wait close_wait; do echo 1 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_$state; done",
        );
    }
    for client in ["docker-a1", "process-a1"] {
        assert_eq!(net.call(client, json!(["late_answer", "vip.docker-a2", 3])).unwrap(), "late", "from {client}");
    }
}
