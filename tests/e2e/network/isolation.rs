//! Checks the isolation of namespaces and `network.allow_from`, in the lab of the module `names`.

use std::thread;
use std::time::Duration;

use ring_testkit::http::Request;
use ring_testkit::network::NetworkLab;
use serde_json::json;

use super::{RUNTIMES, address, assert_connected};

pub(super) fn check(net: &NetworkLab) {
    let foreign = |namespace: &str, runtime: &str| {
        let mut worker = net.worker(&format!("{namespace}-{runtime}"), runtime, &["a1"]);
        worker["namespace"] = namespace.into();
        worker
    };
    let allowing = |name: &str, runtime: &str, namespace: &str| {
        let mut worker = net.worker(name, runtime, &["a1", "a2"]);
        worker["network"] = json!({ "allow_from": [namespace] });
        worker
    };
    let more = [foreign("third", "docker"), allowing("shared", "docker", "other"), allowing("public", "podman", "*")];
    net.deploy(RUNTIMES.map(|runtime| foreign("other", runtime)).into_iter().chain(more)).unwrap();
    let clients = RUNTIMES.map(|runtime| format!("other-{runtime}"));
    assert_connected(net, &clients);

    let mut closed = vec![net.deployment("api").unwrap()["virtual_ip"].as_str().unwrap().to_owned()];
    for runtime in RUNTIMES {
        closed.extend(["a1", "a2"].map(|host| address(net, &format!("{runtime}-{host}"))));
    }
    for client in &clients {
        assert_allowed(net, client, "shared");
        assert_allowed(net, client, "public");
        assert_rejected(net, client, &closed);
        assert_eq!(net.call(client, json!(["resolve", "api"])).unwrap(), json!([]), "from {client}");
    }
    a_process_inherits_no_flow_with_a_port(net);
    assert_allowed(net, "third-docker", "public");
    assert_rejected(net, "third-docker", &net.addresses("shared").unwrap());
    // The permission has one direction.
    assert_rejected(net, "shared", &clients.map(|client| address(net, &client)));

    let request = |name: &str| Request::get(format!("http://{}:8080/", address(net, name))).from(net.lab.host("a1").place());
    assert_eq!(request("docker-a1").send().unwrap().status, 200);
    assert!(request("docker-a2").timeout(Duration::from_secs(1)).send().is_err(), "a host must not reach remote instances");
}

/// Processes share the ports of their host, and the kernel tracks a UDP flow for longer than its socket exists.
fn a_process_inherits_no_flow_with_a_port(net: &NetworkLab) {
    const SOURCE_PORT: u16 = 9100;
    for server in ["docker-a1", "docker-a2", "process-neighbour"] {
        let call = json!(["udp", address(net, server), 10, 8080, 1, SOURCE_PORT]);
        net.wait_result("process-a1", call.clone(), json!(true)).unwrap();
        assert!(net.call("other-process", call).is_err(), "another namespace reaches {server}");
    }
}

fn assert_allowed(net: &NetworkLab, client: &str, service: &str) {
    for target in net.addresses(service).unwrap().into_iter().chain([format!("{service}.test"), format!("vip.{service}.test")]) {
        net.wait_result(client, json!(["reachable", target]), json!(["tcp", "udp"])).unwrap();
    }
}

/// Each attempt can last until its timeout, so all run in parallel.
fn assert_rejected(net: &NetworkLab, client: &str, targets: &[String]) {
    thread::scope(|scope| {
        for target in targets {
            scope.spawn(move || {
                assert_eq!(net.call(client, json!(["reachable", target])).unwrap(), json!([]), "{client} reaches {target}");
            });
        }
    });
}
