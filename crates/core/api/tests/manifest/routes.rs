//! Tests of the rules for routes, and of their form in replies.

use ring_api::model::DeploymentOptions;
use ring_types::{HostPaths, SecurityLevel, security_violations};

use super::{Row, deployment, violations};

const LIMITED: &str = "routes: [{host: a.test, port: 81, rate_limit: {requests: 100, per: 1m, burst: 20}}]";
const VERIFIED: &str =
    "routes: [{host: a.test, port: 81, protocol: grpcs, instance_tls: {server_name: App.Internal., ca: root}}]";

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    ("Route", "protocol", "routes: [{host: a.test, port: 81, protocol: https}]", |d| d.spec.routes[0].backend_tls().unwrap().server_name.unwrap() == "a.test"),
    ("Route", "instance_tls", VERIFIED, |d| d.spec.routes[0].instance_tls.is_some() && d.spec.routes[0].protocol.name(true) == "h2"),
    ("Instance TLS", "server_name", VERIFIED, |d| d.spec.routes[0].backend_tls().unwrap().server_name.unwrap() == "app.internal"),
    ("Instance TLS", "ca", VERIFIED, |d| d.spec.routes[0].backend_tls().unwrap().ca.unwrap() == "root"),
    ("Route", "allow", "routes: [{protocol: tcp, listen: 5432, port: 81, allow: [192.0.2.1, '2001:db8::/32']}]", |d| d.spec.routes[0].rules.allow[0].to_string() == "192.0.2.1/32"),
    ("Route", "basic_auth", "routes: [{host: a.test, port: 81, basic_auth: users}]", |d| d.spec.routes[0].rules.basic_auth.as_deref() == Some("users")),
    ("Route", "compress", "routes: [{host: a.test, port: 81, compress: true}]", |d| d.spec.routes[0].rules.compress),
    ("Route", "response_headers", "routes: [{host: a.test, port: 81, response_headers: {X-Version: 1.10, Server: ''}}]", |d| d.spec.routes[0].rules.response_headers["X-Version"] == "1.10"),
    ("Route", "unavailable_page", "routes: [{host: a.test, port: 81, unavailable_page: <h1>Soon</h1>}]", |d| d.spec.routes[0].rules.unavailable_page.as_deref() == Some("<h1>Soon</h1>")),
    ("Route", "rate_limit", LIMITED, |d| d.spec.routes[0].rules.rate_limit.is_some()),
    ("Rate limit", "requests", LIMITED, |d| d.spec.routes[0].rules.rate_limit.unwrap().requests == 100),
    ("Rate limit", "per", LIMITED, |d| d.spec.routes[0].rules.rate_limit.unwrap().per.0 == 60_000),
    ("Rate limit", "burst", LIMITED, |d| d.spec.routes[0].rules.rate_limit.unwrap().burst == Some(20)),
];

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
        let reply = serde_json::json!(DeploymentOptions::from(&spec))["routes"].to_string();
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
        ("{host: a.test, port: 1, protocol: wss}", "write http"),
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
fn a_rule_that_would_not_protect_is_rejected() {
    for (fields, expected) in [
        ("allow: []", "would be public"),
        ("allow: null", "would be public"),
        ("basic_auth: null", "would be public"),
        ("basic_auth: ''", "name of a secret"),
        ("basic_auth: 'ana:password'", "name of a secret"),
        ("basic_auth: users, https_redirect: false", "without TLS"),
        ("allow: [10.1.2.3/8]", "10.0.0.0/8"),
        ("rate_limit: {requests: 1, per: 0s}", "1s to 24h"),
        ("response_headers: {Content-Length: 1}", "ingress manages"),
        ("response_headers: {'a b': 1}", "not the name"),
        ("response_headers: {A: 1, a: 2}", "twice"),
        ("response_headers: {Set-Cookie: a=1}", "all cookies"),
        ("response_headers: {A: \"x\\r\\nB: y\"}", "one line"),
        ("instance_tls: {ca: root}", "use protocol https"),
        ("protocol: https, instance_tls: {ca: null}", "any certificate"),
        ("protocol: https, instance_tls: {server_name: 'a b'}", "not a DNS name"),
    ] {
        assert_rejected(&format!("{{host: a.test, port: 1, {fields}}}"), expected);
    }
    assert_rejected("{host: '*.a.test', certificate: c, port: 1, protocol: https, instance_tls: {ca: root}}", "set server_name");
    assert_rejected("{protocol: tcp, listen: 5432, port: 1, basic_auth: users}", "unchanged bytes");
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
