//! Checks kinds of routes, access log, metrics and isolation in the lab of the availability test.

use std::fs;
use std::path::Path;
use std::time::Duration;

use ring_testkit::http::Request;
use ring_testkit::ingress::wait_status;
use ring_testkit::network::NetworkLab;
use ring_testkit::wait;
use ring_testkit::work::IN_TIME;
use serde_json::{Value, json};

use super::{SHOP, backend, deploy, wait_entry, wait_metric};

const LABELLED: &str = "labels.example.test";

pub(super) fn check(net: &NetworkLab, root: &Path) {
    a_request_has_its_client_address_a_log_line_and_metrics(net, root);
    a_container_has_a_tcp_route_and_a_route_from_labels(net);
    only_ingress_nodes_reach_only_routed_ports(net);
}

fn a_request_has_its_client_address_a_log_line_and_metrics(net: &NetworkLab, root: &Path) {
    let client = net.lab.host("client");
    let request = net.request("i1", &format!("https://{SHOP}/cart?token=private")).authority(root).from(client.place());
    let reply = request.header("X-Forwarded-For", "192.0.2.1").send().unwrap().json().unwrap();
    let address = client.ip().to_string();
    assert_eq!(reply["path"], "/cart?token=private");
    for (name, value) in [("x-forwarded-for", address.as_str()), ("x-forwarded-proto", "https"), ("host", SHOP)] {
        assert_eq!(reply["headers"][name], value, "{reply}");
    }

    let line = wait::eventually(IN_TIME, "a line in the access log", || {
        let log = fs::read_to_string(net.ingress_dir("i1").join("logs/access.log"))?;
        Ok(log.lines().find(|line| line.contains("/cart")).map(serde_json::from_str::<Value>).transpose()?)
    })
    .unwrap();
    let route = format!("{SHOP}/");
    let expected = json!({ "client": address, "route": route, "deployment": "shop", "path": "/cart", "status": 200 });
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&line[name], value, "{line}");
    }

    wait_metric(net, "ring_ingress_up", &["i2"]);
    wait_metric(net, "ring_route_requests_total", &["i1", &route]);
    wait_metric(net, "ring_route_responses_total", &["i1", &route, "2xx"]);
    wait_metric(net, "ring_route_duration_seconds_count", &["i1", &route]);
}

fn a_container_has_a_tcp_route_and_a_route_from_labels(net: &NetworkLab) {
    let mut container =
        backend(net, "container", "docker", &["w2"], json!([{ "protocol": "tcp", "listen": 7000, "port": 8080 }]));
    container["labels"] = json!({ "sozune.enable": "true", "sozune.http.web.host": LABELLED, "sozune.http.web.port": "8080" });
    deploy(net, &container);
    for node in ["i1", "i2"] {
        for (port, adds_headers) in [(80, true), (7000, false)] {
            let reply = wait_status(&net.request(node, &format!("http://{LABELLED}:{port}/")), 200).unwrap().json().unwrap();
            assert_eq!(reply["name"], "container");
            assert_eq!(reply["headers"]["x-forwarded-for"].is_string(), adds_headers, "{reply}");
        }
    }
    wait_entry(net, "/routes", LABELLED, |route| route["source"] == "labels" && route["ready"] == 1).unwrap();
    let list = net.cluster.cli().ok(["route", "list", "-n", "test"]).unwrap();
    assert!([SHOP, LABELLED, "7000"].into_iter().all(|text| list.contains(text)), "{list}");
}

fn only_ingress_nodes_reach_only_routed_ports(net: &NetworkLab) {
    assert_eq!(net.request("i1", "http://other.example.test/").send().unwrap().status, 404);
    assert!(net.request("w1", &format!("http://{SHOP}/")).send().is_err(), "a node without the role must not listen");
    for name in ["shop", "container"] {
        let deployment = net.deployment(name).unwrap();
        let instance = deployment["instances"].as_array().unwrap().iter().find(|one| one["node"] == "w2").unwrap();
        let address = instance["address"].as_str().unwrap();
        let request = |host: &str, port: u16| Request::get(format!("http://{address}:{port}/")).from(net.lab.host(host).place());
        wait_status(&request("i1", 8080), 200).unwrap();
        wait_status(&request("w2", 9090), 200).unwrap();
        for (host, port) in [("i1", 9090), ("w1", 8080)] {
            assert!(request(host, port).timeout(Duration::from_secs(1)).send().is_err(), "{host} reaches port {port} of {name}");
        }
    }
}
