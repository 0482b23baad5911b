//! Tests of the rules for routes, and of their form in replies.

use ring_api::model::DeploymentOptions;
use ring_types::{HostPaths, SecurityLevel, security_violations};

use super::{deployment, violations};

fn assert_rejected(routes: &str, expected: &str) {
    let found = violations(&format!("deployments: {{w: {{image: i, routes: [{routes}]}}}}"));
    assert!(found.iter().all(|violation| violation.message.contains(expected)), "{routes}: {found:?}");
}

#[test]
fn the_routes_of_a_reply_are_an_equivalent_manifest() {
    for routes in [
        "{host: a.test, port: 1}, {host: a.test, path: /a, port: 2, protocol: grpc, strip_path: true, timeout: 1h}",
        "{host: '*.a.test', port: 1, certificate: c, https_redirect: false}",
        "{host: localhost, port: 1, tls: false}, {host: 192.0.2.1, port: 1, tls: false}",
        "{protocol: tcp, listen: 25, port: 1, proxy_protocol: true, tls: false}",
        "{host: a.test, redirect: 'https://a.test/app'}, {host: a.test, path: /app, port: 1}",
        "{host: a.test, path: /a, redirect: 'https://a.test/ab'}, {host: b.test, redirect: 'https://b.test:8443'}",
    ] {
        let spec = deployment(&format!("routes: [{routes}]")).spec;
        let reply = serde_json::to_string(&DeploymentOptions::from(&spec).routes).unwrap();
        assert_eq!(deployment(&format!("routes: {reply}")).spec, spec);
    }
}

#[test]
fn invalid_hosts_and_paths_are_explained() {
    for (host, expected) in [
        ("a.test:80", "no port"),
        ("a.test/x", "not a URL"),
        ("192.0.2.1", "IP address"),
        ("[::1]", "IPv6"),
        ("shop", "without a domain"),
        ("a*.test", "whole first part"),
        ("a..test", "not a DNS name"),
        ("a.test,b.test", "one name"),
    ] {
        assert_rejected(&format!("{{host: '{host}', port: 1}}"), expected);
    }
    assert_rejected(&format!("{{host: {}.test, port: 1}}", "a".repeat(64)), "too long");
    for (path, expected) in [
        ("api", "starts with"),
        ("/a/*", "not a pattern"),
        ("/a%20b", "percent"),
        ("/a?b", "query"),
        ("/a//b", "'//'"),
        ("/.well-known/acme-challenge/", "ACME"),
    ] {
        assert_rejected(&format!("{{host: a.test, port: 1, path: '{path}'}}"), expected);
    }
}

#[test]
fn other_mistakes_are_explained() {
    for (routes, expected) in [
        ("{host: a.test, redirect: 'https://b.test'}, {host: b.test, redirect: 'http://A.test/'}", "loop"),
        ("{host: '*.a.test', tls: false, redirect: 'http://www.a.test'}", "loop"),
        ("{host: a.test, redirect: b.test}", "write a URL"),
        ("{host: a.test, redirect: 'https://b.test/?a'}", "query"),
        ("{host: a.test, port: 1, listen: 8080}", "use protocol tcp"),
        ("{host: a.test, port: 1, protocol: https}", "write http"),
        ("{host: a.test, port: 1, certificate: ./a.pem}", "name of a secret"),
        ("{host: a.test, port: 1, timeout: 0s}", "1ms to 24h"),
        ("{protocol: tcp, port: 1, listen: 25, tls: true}", "unchanged bytes"),
        ("{protocol: tcp, port: 1, listen: 25}, {protocol: tcp, port: 2, listen: 25}", "already listens"),
    ] {
        assert_rejected(routes, expected);
    }
    for port in [ring_api::API_PORT, ring_api::CLUSTER_PORT] {
        assert_rejected(&format!("{{protocol: tcp, port: 1, listen: {port}}}"), "ring itself");
    }
}

#[test]
fn the_number_of_routes_is_limited() {
    let routes: Vec<_> = (0..101).map(|i| format!("{{host: h{i}.test, port: 1}}")).collect();
    assert_eq!(deployment(&format!("routes: [{}]", routes[1..].join(", "))).spec.routes.len(), 100);
    assert_rejected(&routes.join(", "), "at most 100");
}

#[test]
fn the_strictest_level_allows_listen_like_a_published_port() {
    let spec = deployment("config: {user: {id: 1}}, ports: ['26:1'], routes: [{protocol: tcp, port: 1, listen: 25}]").spec;
    assert!(security_violations(&spec, SecurityLevel::Restricted, &HostPaths::default()).is_empty());
}
