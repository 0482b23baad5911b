//! Tests the commands for the cluster network, the ingress and the dashboard with a simulated control node.

mod dashboard;
mod ingress;

use crate::support::{Answer, Home, Stub};
use ring_types::NodeCapacity;
use serde_json::json;

const ID: &str = "1a2b0000-0000-7000-8000-000000000001";

fn cluster(port: Option<u16>, connected: bool) -> Stub {
    Stub::start(move |request| {
        let network = json!({ "id": ID, "name": "a", "block": "10.160.0.0/21", "port": port, "endpoints": [],
            "runtimes": ["docker"] });
        let node = json!({ "id": ID, "name": "a", "status": "ready", "schedulable": true,
            "capacity": NodeCapacity::default(), "network": network });
        let peer = json!({ "node": ID, "name": "b", "port": 3033, "outbound": connected, "inbound": connected,
            "received": 0, "sent": 0, "problem": (!connected).then_some("no packets pass") });
        let old = json!({ "name": "old", "enabled": false, "missing": [], "revision": 1 });
        let missing = [("api", "worker", "docker"), ("backup", "job", "docker"), ("tool", "worker", "process")];
        let missing = missing.map(|(name, kind, runtime)| {
            json!({ "deployment": name, "kind": kind, "runtime": runtime, "instances": 2, "nodes": ["a"] })
        });
        let shop = json!({ "name": "shop", "enabled": true, "missing": missing });
        let body = match request.path.as_str() {
            "/network" => json!({ "enabled": true, "nodes": [network], "namespaces": [old, shop], "revision": 1 }),
            "/namespaces/old/network" => old,
            "/nodes" => json!([node]),
            path if path.contains("/tunnels") => json!({ "device": "kernel", "port": port, "peers": [peer] }),
            path if path.contains("/paths") => {
                let paths = ["dns", "external_dns", "tcp", "outgoing", "engine_rules"];
                json!(paths.map(|path| json!({ "path": path, "passed": null, "detail": "no engine answers" })))
            }
            _ => node,
        };
        Answer::Json(200, body.to_string())
    })
}

#[test]
fn the_status_names_the_next_commands() {
    let ran = Home::new().run(&cluster(Some(3032), true).address, &["network", "status"]);
    assert!(ran.code == 0 && ran.out.contains("10.160.0.0/21"), "{ran:?}");
    assert!(ran.err.contains("ring network enable old") && ran.err.contains("ring deployment restart shop/api"), "{ran:?}");
    assert_eq!(ran.err.matches("ring deployment restart").count(), 1, "{ran:?}");
    assert!(ran.err.contains("next run") && ran.err.contains("runtime process"), "{ran:?}");
}

#[test]
fn a_change_affects_only_its_scope() {
    for (line, expected) in [
        ("network disable", "/network"),
        ("network disable old", "/namespaces/old/network"),
        ("-n old network disable", "/namespaces/old/network"),
        ("network enable old --range 10.8.0.0/16", "/network /namespaces/old/network"),
    ] {
        let stub = cluster(None, true);
        let ran = Home::new().run(&stub.address, &line.split(' ').collect::<Vec<_>>());
        let paths: Vec<_> = stub.seen().into_iter().filter(|seen| seen.method == "PUT").map(|seen| seen.path).collect();
        assert_eq!((ran.code, paths.join(" ").as_str()), (0, expected), "{line}: {ran:?}");
    }
}

#[test]
fn only_a_blocked_tunnel_fails_and_prints_firewall_commands() {
    for (port, connected, code) in [(Some(3032), true, 0), (Some(3032), false, 1), (None, false, 0)] {
        let ran = Home::new().run(&cluster(port, connected).address, &["network", "check"]);
        assert_eq!(ran.code, code, "{ran:?}");
        for command in ["ufw allow 3032/udp", "ufw allow 3033/udp"] {
            assert_eq!(ran.err.contains(command), code == 1, "{ran:?}");
        }
    }
}

#[test]
fn a_node_without_tests_gives_no_success_and_no_failure() {
    let ran = Home::new().run(&cluster(Some(3032), true).address, &["network", "check"]);
    assert!(
        ran.code == 0 && ran.out.contains("not tested") && !ran.out.contains("ok") && ran.err.contains("no engine answers"),
        "{ran:?}"
    );
}

#[test]
fn a_target_needs_a_port() {
    let ran = Home::new().run(&cluster(Some(3032), true).address, &["network", "check", "--target", "db"]);
    assert!(ran.code != 0 && ran.err.contains("--target") && ran.err.contains("with a TCP port"), "{ran:?}");
}

#[test]
fn a_node_shows_its_block_and_its_tunnels() {
    let ran = Home::new().run(&cluster(Some(3032), true).address, &["node", "inspect", "a"]);
    assert!(ran.out.contains("10.160.0.0/21") && ran.out.contains("kernel"), "{ran:?}");
}
