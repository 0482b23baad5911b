//! Tests a range that overlaps a network behind the gateway of a host.

use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::{Lab, RingCli, flags, wait};
use serde_json::json;

use super::hosts::shell;
use super::{address, assert_connected, wait_check_passes};

/// Addresses of the host `far`: in a free block, among the virtual IPs, and in the block of the second node.
const FREE: &str = "10.164.0.5";
const AMONG_SERVICES: &str = "10.175.255.250";
const ASSIGNED: &str = "10.160.15.250";

/// Answers like a workload, with the address of the client.
fn serve(net: &NetworkLab, host: &str, port: u16) {
    let listener = net.lab.host(host).inside(move || TcpListener::bind(("0.0.0.0", port)).unwrap()).join().unwrap().unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let Ok(peer) = stream.peer_addr() else { continue };
            let _ = stream.read(&mut [0; 1024]).and_then(|_| write!(stream, "HTTP/1.0 200 OK\r\n\r\n\"{}\"", peer.ip()));
        }
    });
}

/// The response to a request of a host.
fn get(net: &NetworkLab, from: &str, to: IpAddr, port: u16, timeout: Duration) -> std::io::Result<String> {
    let request = move || {
        let mut stream = TcpStream::connect_timeout(&SocketAddr::new(to, port), timeout)?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        std::io::read_to_string(stream)
    };
    net.lab.host(from).inside(request).join().unwrap().unwrap()
}

fn wait_check_names(net: &NetworkLab, text: &str) {
    wait::eventually(IN_TIME, text, || {
        let check = net.cluster.cli().run(["network", "check", "a1"])?;
        anyhow::ensure!(check.code == Some(1) && check.stderr.contains(text), "{check:?}");
        Ok(Some(()))
    })
    .unwrap();
}

#[test]
fn hosts_behind_the_gateway_stay_reachable_and_the_check_names_them() {
    let Some(mut net) = NetworkLab::start(Lab::builder("overlap").docker_hosts(["a1"]).hosts(["a2", "far"])).unwrap() else {
        return;
    };
    let [a1, far] = ["a1", "far"].map(|host| IpAddr::V4(net.lab.host(host).ip()));
    net.cluster.cli().ok(["network", "enable", "--range", "10.160.0.0/12"]).unwrap();
    net.join(&["a1"]).unwrap();
    net.join(&["a2"]).unwrap();
    let mut web = net.worker("web", "docker", &["a1"]);
    web["ports"] = json!([{ "published": 8081, "target": 8080 }]);
    net.deploy([web, net.worker("local", "process", &["a1"]), net.worker("remote", "process", &["a2"])]).unwrap();
    wait_check_passes(&net);
    shell(&net, "far", &[FREE, AMONG_SERVICES, ASSIGNED].map(|own| format!("ip address add {own}/32 dev lo")).join(";"));
    // A route that is wider than the range acts like a default route.
    shell(&net, "a1", &format!("ip route add 10.128.0.0/10 via {far}"));
    let use_source = |source: &str| shell(&net, "far", &format!("ip route replace {a1} dev eth0 src {source}"));
    serve(&net, "far", 8080);
    serve(&net, "a1", 2222);

    for foreign in [FREE, AMONG_SERVICES] {
        use_source(foreign);
        assert!(get(&net, "a1", foreign.parse().unwrap(), 8080, IN_TIME).unwrap().contains(&a1.to_string()));
        for port in [2222, 8081] {
            assert!(get(&net, "far", a1, port, IN_TIME).unwrap().contains(foreign), "{foreign} to port {port}");
        }
    }
    for client in ["web", "local"] {
        assert_eq!(net.wait_reply(client, FREE, 8080).unwrap(), a1.to_string(), "from {client}");
    }
    wait_check_names(&net, &format!("the range 10.160.0.0/12 overlaps another network with {FREE}"));

    // An address in the range gives no access to instances.
    assert_connected(&net, &["web", "local", "remote"]);
    use_source(FREE);
    shell(&net, "far", &format!("ip route add 10.160.0.0/20 via {a1} src {FREE}"));
    for name in ["web", "local", "remote"] {
        assert!(get(&net, "far", address(&net, name).parse().unwrap(), 8080, Duration::from_secs(1)).is_err(), "{name}");
    }
    use_source(ASSIGNED);
    assert!(get(&net, "far", a1, 2222, Duration::from_secs(1)).is_err());
    wait_check_names(&net, &format!("with {ASSIGNED}: this host drops its packets"));
    wait_check_names(&net, "if the firewall of 'a2' was reloaded");
}

#[test]
fn a_new_cluster_prints_its_range_and_accepts_another_one() {
    let Some(lab) = Lab::builder("range").hosts(["default", "given"]).start_or_skip() else { return };
    for (name, option, range) in
        [("default", None, "10.56.0.0/13"), ("given", Some("--network-range=10.90.0.0/16"), "10.90.0.0/16")]
    {
        let host = lab.host(name);
        let config = flags::config_toml(None, "[server.runtime.podman]\nenabled = false\n");
        std::fs::write(host.dir().join("config.toml"), config).unwrap();
        let ring = RingCli::new().unwrap().at(host.place()).env("RING_CONFIG_DIR", host.dir().display().to_string());
        let ring = ring.env("RING_NETWORK", "true").env("RING_NETWORK_DEVICE", "userspace");
        let (address, data) = (host.ip().to_string(), host.dir().join("data"));
        let init = ["cluster", "init", "--advertise", &address, "--data-dir", data.to_str().unwrap()];
        for (wrong, text) in [("10.0.0.0/8", "contains the address"), ("10.90.0.0/24", "from /8 to /18")] {
            let refused = ring.run(init.into_iter().chain(["--network-range", wrong])).unwrap();
            assert!(refused.code != Some(0) && refused.stderr.contains(text) && !data.exists(), "{refused:?}");
        }
        let node = ring.spawn(name, &host.dir().join("init.log"), init.into_iter().chain(option)).unwrap();
        node.wait_log(&format!(" the range {range}"), IN_TIME).unwrap();
        let own = range.split_once("0/").map(|(start, _)| format!("{start}1/32")).unwrap();
        let has_address = || Ok(host.exec("ip", ["address"])?.stdout.contains(&own).then_some(()));
        wait::eventually(IN_TIME, &own, has_address).unwrap();
    }
}
