//! Tests hosts with a small MTU, an occupied port, overlapping routes, a NAT or a firewall.

use std::net::UdpSocket;

use ring_testkit::network::NetworkLab;
use ring_testkit::place::Place;
use ring_testkit::work::{IN_TIME, Runtime, job, on};
use ring_testkit::{Lab, wait};
use serde_json::{Value, json};

use super::{HOSTS, assert_connected, wait_check_passes};

const FIREWALL_COMMAND: &str = "ufw allow 3032/udp";

pub(super) fn shell(net: &NetworkLab, host: &str, script: &str) {
    net.lab.host(host).exec("sh", ["-ec", script]).unwrap().ok().unwrap();
}

#[test]
fn hosts_with_different_mtus_ports_and_routes_need_no_configuration() {
    let Some(mut net) = NetworkLab::start(Lab::builder("mtu").docker_hosts(HOSTS).hosts(["a4"])).unwrap() else { return };
    shell(&net, "a1", "ip route add 10.56.5.0/24 dev eth0");
    let _occupied = net.lab.host("a2").inside(|| UdpSocket::bind("0.0.0.0:3032").unwrap()).join().unwrap().unwrap();
    shell(&net, "a3", "ip link set eth0 mtu 1280");
    net.join(&["a1"]).unwrap();
    net.join(&["a2", "a3"]).unwrap();
    assert_eq!(net.cluster.get_any("/network").unwrap()["range"], "10.24.0.0/13", "a1 uses a part of the first default range");
    for (host, port, link) in [("a1", 3032, 1500), ("a2", 3033, 1500), ("a3", 3032, 1280)] {
        let fits = |node: &Value| node["mtu"].as_u64().is_some_and(|mtu| (link - 100..=link - 60).contains(&mtu));
        net.wait_node(host, "the port and the MTU", |node| node["port"] == port && fits(node)).unwrap();
    }
    let names = ["large", "other-port", "small"];
    net.deploy(names.into_iter().zip(HOSTS).map(|(name, host)| net.worker(name, "docker", &[host]))).unwrap();
    assert_connected(&net, &names);
    for client in names {
        for server in names {
            assert_eq!(net.call(client, json!(["echo", server, 32])).unwrap(), 32);
            for size in [1172, 1252, 1392, 1472, 8000] {
                net.wait_result(client, json!(["udp", server, size]), json!(true)).unwrap();
            }
        }
    }
    wait_check_passes(&net);

    // A later node cannot change the range. It reports the overlap and runs instances without an address.
    shell(&net, "a4", "ip route add 10.26.0.0/24 dev eth0");
    net.start_agents(&["a4"]).unwrap();
    let node = net.wait_node("a4", "the overlap", |node| node["problem"].to_string().contains("10.26.0.0/24")).unwrap();
    assert!(node["block"].is_null(), "{node}");
    let status = net.cluster.cli().run(["network", "status"]).unwrap();
    assert!(format!("{}{}", status.stdout, status.stderr).contains("10.26.0.0/24"), "{status:?}");
    let id = net.cluster.apply_one(on(job("plain", Runtime::Process, "! printenv RING_INSTANCE_ADDRESS"), "a4")).unwrap();
    assert_eq!(net.cluster.wait_final(&id).unwrap()["status"], "completed");
}

#[test]
fn a_blocked_port_is_reported_and_hosts_behind_a_nat_connect() {
    let Some(mut net) = NetworkLab::start(Lab::builder("nat").hosts(["a1", "a2", "router", "n1", "n2"])).unwrap() else { return };
    net.join(&["a1"]).unwrap();
    shell(&net, "a2", "iptables --wait -A INPUT -p udp --dport 3032 -j DROP");
    for hook in ["prerouting", "input", "output"] {
        let chain = format!("chain {hook} {{ type filter hook {hook} priority 0; udp dport 3032 drop; }}");
        shell(&net, "a2", &format!("nft 'table inet own {{ {chain}; }}'"));
    }
    net.join(&["a2"]).unwrap();
    for text in ["Cluster network: ", FIREWALL_COMMAND] {
        net.agent("a2").wait_log(text, IN_TIME).unwrap();
    }
    let doctor = || net.agent("a2").cli().run(["doctor"]).unwrap();
    let check = net.cluster.cli().run(["network", "check", "a2"]).unwrap();
    assert_eq!(check.code, Some(1), "{check:?}");
    shell(&net, "a2", check.stderr.split('`').find(|part| part.starts_with("nft ")).expect(&check.stderr));
    for outcome in [check, doctor()] {
        let text = format!("{}{}", outcome.stdout, outcome.stderr);
        assert!(text.contains(FIREWALL_COMMAND) && text.contains("'a1'"), "{}: {text}", outcome.command);
    }
    let is_shown = || net.cluster.cli().run(["nodes"]).unwrap().stderr.contains(FIREWALL_COMMAND);
    wait::until(IN_TIME, "the problem of the node", is_shown).unwrap();
    // This is one of the printed commands.
    shell(&net, "a2", "iptables --wait -I INPUT -p udp --dport 3032 -j ACCEPT");
    wait_check_passes(&net);
    let repaired = format!("{:?}", doctor());
    assert!(!repaired.contains(FIREWALL_COMMAND), "{repaired}");

    move_behind_router(&net, &["n1", "n2"]);
    net.join(&["n1", "n2"]).unwrap();
    let names = ["outside", "first", "second"];
    net.deploy(names.into_iter().zip(["a1", "n1", "n2"]).map(|(name, host)| net.worker(name, "process", &[host]))).unwrap();
    assert_connected(&net, &names);
    wait_check_passes(&net);
}

/// Moves hosts into a private network. The router forwards no ports, and has no route that leaves the lab.
fn move_behind_router(net: &NetworkLab, hosts: &[&str]) {
    let router = "ip link add lan up type bridge
        ip address add 192.168.77.1/24 dev lan
        echo 1 > /proc/sys/net/ipv4/ip_forward
        iptables --wait -t nat -A POSTROUTING -o eth0 -j MASQUERADE
        iptables --wait -A INPUT -p udp -j DROP";
    shell(net, "router", router);
    for (host, number) in hosts.iter().zip(2..) {
        let Place::Network(file) = net.lab.host(host).place() else { panic!("{host} has no network namespace") };
        shell(net, host, "ip link delete eth0");
        shell(net, "router", &format!("ip link add {host} up master lan type veth peer name eth0 netns {}", file.display()));
        shell(net, host, &format!("ip address add 192.168.77.{number}/24 dev eth0"));
        shell(net, host, "ip link set eth0 up; ip route add default via 192.168.77.1");
    }
}
