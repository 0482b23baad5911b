//! Tests the commands for ingress nodes, routes and certificates.

use std::sync::atomic::{AtomicBool, Ordering};

use ring_types::NodeCapacity;
use serde_json::{Value, json};

use super::ID;
use crate::support::{Answer, Home, Ran, Stub};

/// The ingress process of the only node answers from the second request on.
fn cluster(problem: Option<&'static str>) -> Stub {
    let started = AtomicBool::new(false);
    Stub::start(move |request| {
        let node = json!({ "id": ID, "name": "a", "status": "ready", "schedulable": true,
            "capacity": NodeCapacity::default(), "revision": 1 });
        let settings = json!({ "acme_directory": "https://ca.test/dir", "dns_check": true, "trusted_proxies": [],
            "proxy_protocol": false, "tcp_ports": "5000-5999", "revision": 1 });
        let body = match request.path.split('?').next().unwrap() {
            "/ingress" if request.method == "PUT" => settings,
            "/ingress" => {
                let answered = started.swap(true, Ordering::SeqCst);
                let listening = if answered && problem.is_none() { vec!["[::]:443", "[::]:80"] } else { Vec::new() };
                let problem = if answered { problem } else { Some("not started") };
                json!({ "settings": settings, "nodes": [{ "id": ID, "name": "a", "address": "192.0.2.7", "answered": answered,
                    "listening": listening, "connections": 0, "problems": problem.as_slice() }] })
            }
            "/nodes" => json!([node]),
            "/routes" if problem.is_some() => json!([{ "route": "tcp:22", "listen": 22, "namespace": "shop", "deployment": "git",
                "deployment_id": ID, "source": "manifest", "ready": 1 }]),
            "/routes" => json!([]),
            "/certificates" => json!([{ "host": "shop.test", "namespace": "shop", "source": "acme", "status": "expired",
                "names": ["shop.test", "www.shop.test"], "not_after": "2020-03-15T12:00:00Z", "retry_at": "2020-03-16T12:00:00Z",
                "error": "the name points elsewhere; ".repeat(9), "next_step": "correct the DNS record" }]),
            "/deployments" => json!({ "revision": 1,
                "deployments": [{ "label": "web", "id": ID, "namespace": "shop", "name": "web", "outcome": "created" }] }),
            _ => node,
        };
        Answer::Json(200, body.to_string())
    })
}

fn run(stub: &Stub, line: &str) -> Ran {
    Home::new().run(&stub.address, &line.split(' ').collect::<Vec<_>>())
}

#[track_caller]
fn assert_shows(ran: &Ran, parts: &[&str]) {
    for part in parts {
        assert!(ran.code == 0 && (ran.out.contains(part) || ran.err.contains(part)), "{part}: {ran:?}");
    }
}

#[test]
fn enable_waits_for_the_ports_or_a_problem() {
    assert_shows(&run(&cluster(None), "ingress enable a"), &["192.0.2.7", "80, 443", "https://ca.test/dir", "terms"]);
    assert_shows(&run(&cluster(Some("port 80 is in use")), "ingress enable a"), &["port 80 is in use", "ring ingress status"]);
}

#[test]
fn wrong_arguments_change_nothing() {
    let stub = cluster(None);
    for line in ["ingress enable a unknown", "ingress configure", "ingress configure --acme-ca missing.pem"] {
        assert_ne!(run(&stub, line).code, 0, "{line}");
    }
    assert!(stub.seen().iter().all(|seen| seen.method == "GET"));
}

#[test]
fn configure_sends_only_the_given_settings() {
    let stub = cluster(None);
    assert_shows(&run(&stub, "ingress configure --acme-ca= --trusted-proxies= --dns-check false"), &["ca.test"]);
    let mut sent: Value = serde_json::from_str(&stub.seen()[0].body).unwrap();
    sent.as_object_mut().unwrap().retain(|_, value| !value.is_null());
    assert_eq!(sent, json!({ "acme_ca": "", "trusted_proxies": [], "dns_check": false }));
}

#[test]
fn routes_outside_the_allowed_ports_are_named() {
    let stub = cluster(Some("port 22 is in use"));
    for line in ["ingress configure --tcp-ports 5000-5999 --trusted-headers Forwarded,X-Real-IP", "ingress status"] {
        assert_shows(&run(&stub, line), &["5000-5999", "shop/git keeps its route on port 22"]);
    }
    let sent: Value = serde_json::from_str(&stub.seen()[0].body).unwrap();
    assert_eq!((&sent["tcp_ports"], &sent["trusted_headers"]), (&json!("5000-5999"), &json!(["Forwarded", "X-Real-IP"])));
}

#[test]
fn lists_name_the_next_step_only_for_people() {
    let stub = cluster(None);
    let ran = run(&stub, "certificate list");
    assert_shows(&ran, &["www.shop.test", "2020-03", "points elsewhere", "correct the DNS record", "renew shop.test"]);
    assert!(ran.out.lines().chain(ran.err.lines()).all(|line| line.chars().count() <= 100), "{ran:?}");
    let ran = run(&stub, "certificate list -o name");
    assert_eq!((ran.out.trim(), ran.err.trim()), ("shop.test", ""));
    assert_shows(&run(&stub, "route list"), &["no routes"]);
}

#[test]
fn apply_prints_urls_and_hints() {
    let (home, stub) = (Home::new(), cluster(None));
    let routes = "[{host: shop.test, port: 8080}, {host: plain.test, path: /api, port: 8080, tls: false}]";
    let web = format!("{{name: web, namespace: shop, runtime: docker, image: web, routes: {routes}}}");
    let file = home.file("web.yaml", &format!("deployments:\n  web: {web}\n"));
    let ran = home.run(&stub.address, &["apply", "--detach", "-f", &file]);
    assert_shows(&ran, &["https://shop.test/ -> shop/web:8080", "http://plain.test/api", "health check", "ring ingress enable"]);
}

#[test]
fn a_pem_file_is_sent_unchanged_as_a_secret() {
    let (home, stub) = (Home::new(), cluster(None));
    let pem = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
    home.run(&stub.address, &["secret", "create", "tls", "-n", "shop", "--value-file", &home.file("tls.pem", pem)]);
    assert_eq!(serde_json::from_str::<Value>(&stub.seen()[0].body).unwrap()["value"], pem);
}
