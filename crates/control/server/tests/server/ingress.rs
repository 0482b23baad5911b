//! Tests the REST routes and metrics of the ingress. No test has both an ingress node and a route with an ACME certificate.

use std::sync::Arc;

use reqwest::Method;
use ring_api::model::{CertificateStatus, ConfigureIngress};
use ring_types::ingress::{IngressStatus, IngressUpdate, RouteMetrics};
use serde_json::{Value, json};

use crate::host::Host;
use crate::support::{Answer, Api, TestControlNode, eventually};

/// An ingress with constant counters. It opens no port.
struct FixedIngress;

#[async_trait::async_trait]
impl ring_runtime::Ingress for FixedIngress {
    fn update(&self, _: IngressUpdate) {}

    async fn wait_unused(&self, _: &[ring_types::InstanceId]) -> Result<(), String> {
        Ok(())
    }

    async fn status(&self) -> Result<IngressStatus, String> {
        let counters = |route: &str| RouteMetrics {
            route: route.to_owned(),
            requests: 3,
            responses: vec![0, 3],
            latency: vec![1, 2],
            ..RouteMetrics::default()
        };
        let routes = ["shop.test/", "blog.test/", "invented.test/"].map(counters).to_vec();
        let problems = vec!["the certificate of blog.test is unusable".to_owned()];
        Ok(IngressStatus { listening: vec![([127, 0, 0, 1], 80).into()], problems, connections: 2, routes, log_dropped_at: None })
    }
}

/// A control node that has its own port as the ACME service, and resolves no host.
pub(crate) async fn start() -> (TestControlNode, Api) {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    configure(&admin, json!({ "acme_directory": format!("https://{}/directory", control.cluster), "dns_check": false }))
        .await
        .expect(200);
    (control, admin)
}

async fn configure(api: &Api, body: Value) -> Answer {
    api.send(Method::PUT, "/ingress", Some(&body), &[]).await
}

async fn publish(api: &Api, namespace: &str, route: Value) -> Answer {
    let web = json!({ "name": "web", "namespace": namespace, "runtime": "process", "command": ["serve"], "routes": [route] });
    api.post("/deployments", &json!({ "deployments": { "web": web } })).await
}

pub(crate) async fn shop_token(admin: &Api, scope: &str) -> Api {
    let body = json!({ "name": scope.replace(':', "-"), "scopes": [scope], "namespaces": ["shop"] });
    admin.with_token(admin.post("/tokens", &body).await.expect(200)["token"].as_str().unwrap())
}

async fn metrics(api: &Api) -> String {
    api.get("/metrics").await.expect(200).as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_checked_kept_cleared_and_audited() {
    let (control, admin) = start().await;
    for (field, value) in [("acme_directory", json!("x")), ("trusted_proxies", json!(["x"])), ("acme_ca", json!("PRIVATE KEY"))] {
        assert_eq!(configure(&admin, json!({ field: value })).await.expect(422)["violations"][0]["property_path"], field);
    }
    configure(&admin, json!({ "acme_email": "ops@shop.test", "trusted_proxies": ["10.0.0.1"] })).await.expect(200);
    configure(&admin, json!({ "acme_email": "" })).await.expect(200);
    let settings = admin.client().ingress().await.unwrap().settings;
    assert_eq!((settings.acme_email, settings.dns_check), (None, false));
    assert_eq!(settings.trusted_proxies, ["10.0.0.1/32"]);
    assert!(admin.get("/cluster/audit").await.expect(200).to_string().contains("ingress.update"));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn routes_and_certificates_belong_to_their_namespace() {
    let (control, admin) = start().await;
    for name in ["shop", "blog"] {
        publish(&admin, name, json!({ "host": format!("{name}.test"), "port": 80 })).await.expect(200);
    }
    assert_eq!(publish(&admin, "other", json!({ "host": "shop.test", "port": 80 })).await.code(), "object.conflict");
    let shop = shop_token(&admin, "deployments:write").await;
    for path in ["/routes", "/certificates"] {
        let own = shop.get(path).await.expect(200);
        assert_eq!((own.as_array().unwrap().len(), &own[0]["host"]), (1, &json!("shop.test")));
        assert_eq!(admin.get(&format!("{path}?namespace[]=shop")).await.expect(200), own);
        assert_eq!(shop.get(&format!("{path}?namespace[]=blog")).await.expect(200), json!([]));
    }
    let pending = shop.client().certificates(None).await.unwrap().remove(0);
    assert_eq!(pending.status, CertificateStatus::Pending);
    assert!(pending.next_step.unwrap().contains("ring ingress enable"));
    shop.post("/certificates/blog.test/renew", &json!({})).await.expect(404);
    shop.post("/certificates/Shop.test./renew", &json!({})).await.expect(409);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dns_zones_are_checked_limited_to_their_namespaces_and_audited() {
    const ZONES: &str = "/ingress/dns-zones";
    let (control, admin) = start().await;
    let zone = json!({ "name": "Shop.test.", "hook": "infra/dns", "namespaces": ["shop", "blog"], "resolver": "192.0.2.53" });
    assert!(admin.post(ZONES, &zone).await.body.to_string().contains("does not exist or has no schedule"));
    crate::schedules::apply(&admin, "infra", "dns", crate::schedules::scheduled()).await;
    for (field, value) in
        [("name", json!("*.a.test")), ("hook", json!("dns")), ("namespaces", json!([])), ("resolver", json!("x"))]
    {
        let mut invalid = zone.clone();
        invalid[field] = value;
        assert_eq!(admin.post(ZONES, &invalid).await.expect(422)["violations"][0]["property_path"], field);
    }
    let (shop, wildcard) = (shop_token(&admin, "cluster:write").await, json!({ "host": "*.shop.test", "port": 80 }));
    shop.post(ZONES, &zone).await.expect(403);
    publish(&admin, "shop", wildcard.clone()).await.expect(409);
    assert_eq!(admin.post(ZONES, &zone).await.expect(200)["resolver"], "192.0.2.53:53");
    publish(&admin, "shop", wildcard).await.expect(200);
    publish(&admin, "blog", json!({ "host": "blog.shop.test", "port": 80 })).await.expect(200);
    admin.post(ZONES, &json!({ "name": "blog.test", "hook": "infra/dns", "namespaces": ["blog"] })).await.expect(200);
    let visible = shop.client().dns_zones().await.unwrap();
    assert_eq!(
        (visible.len(), visible[0].namespaces.join(","), visible[0].hosts.join(",")),
        (1, "shop".into(), "*.shop.test".into())
    );

    admin.client().delete_dns_zone("shop.test").await.unwrap();
    admin.send(Method::DELETE, "/ingress/dns-zones/shop.test", None, &[]).await.expect(404);
    let audit = admin.get("/cluster/audit").await.expect(200).to_string();
    assert!(audit.contains("dns-zone.create") && audit.contains("dns-zone.delete") && audit.contains("shop.test"), "{audit}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_administrator_changes_the_rules_for_ports_and_headers() {
    let (control, admin) = start().await;
    let ssh = json!({ "protocol": "tcp", "listen": 22, "port": 22 });
    for route in [ssh.clone(), json!({ "protocol": "tcp", "listen": control.cluster.port(), "port": 22 })] {
        publish(&admin, "shop", route).await.expect(409);
    }
    for (field, value) in [("tcp_ports", json!("9-8")), ("takeover_ports", json!("x")), ("trusted_headers", json!(["cookie"]))] {
        assert_eq!(configure(&admin, json!({ field: value })).await.expect(422)["violations"][0]["property_path"], field);
    }
    let rules = json!({ "tcp_ports": "5000-5999, 22", "trusted_headers": ["X-Forwarded-Host"] });
    configure(&shop_token(&admin, "cluster:write").await, rules.clone()).await.expect(403);
    configure(&admin, rules).await.expect(200);
    // A client that does not know these settings keeps them.
    admin.client().configure_ingress(&ConfigureIngress::default()).await.unwrap();
    let settings = admin.client().ingress().await.unwrap().settings;
    assert_eq!(
        (settings.tcp_ports.unwrap().as_str(), settings.trusted_headers.concat().as_str()),
        ("22,5000-5999", "x-forwarded-host")
    );
    publish(&admin, "shop", ssh).await.expect(200);
    assert_eq!(configure(&admin, json!({ "tcp_ports": "" })).await.expect(200)["tcp_ports"], "1024-65535");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_names_its_owner_only_to_callers_who_may_read_it() {
    let (control, admin) = start().await;
    let worker = |namespace: &str, name: &str, fields: &Value| {
        let mut worker = json!({ "name": name, "namespace": namespace, "runtime": "docker", "image": "web" });
        worker.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        json!({ "deployments": { "one": worker } })
    };
    let (host, tcp) =
        (json!({ "host": "a.test", "port": 80 }), |port: u16| json!({ "protocol": "tcp", "listen": port, "port": 1 }));
    let ports = |port: u16| json!([{ "published": port, "target": 1 }]);
    let owned = json!({ "routes": [host, tcp(5000)], "ports": ports(5001) });
    admin.post("/deployments", &worker("merger", "payroll", &owned)).await.expect(200);
    let labels = json!({ "labels": { "sozune.enable": "true", "sozune.http.a.host": "a.test" } });
    admin.post("/deployments", &worker("shop", "labelled", &labels)).await.expect(200);
    let shop = shop_token(&admin, "admin").await;
    let compare = |limited: Value, complete: Value| {
        let (limited, complete) = (limited.to_string(), complete.to_string());
        assert!(
            limited.contains("another namespace") && !limited.contains("merger") && !limited.contains("payroll"),
            "{limited}"
        );
        assert!(complete.contains("deployment 'merger/payroll'"), "{complete}");
    };
    let routes = [host, tcp(5000), tcp(5001)].map(|route| json!({ "routes": [route] }));
    for fields in routes.into_iter().chain([json!({ "ports": ports(5000) })]) {
        let body = worker("shop", "web", &fields);
        for path in ["/deployments", "/deployments?dry_run=true"] {
            compare(shop.post(path, &body).await.expect(409), admin.post(path, &body).await.expect(409));
        }
    }
    for path in ["/routes?namespace[]=shop", "/namespaces/shop/audit", "/cluster/audit"] {
        compare(shop.get(path).await.expect(200), admin.get(path).await.expect(200));
    }
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_log_hides_a_refusal_that_also_concerns_another_namespace() {
    let (control, admin) = start().await;
    let route = json!({ "host": "merger.test", "port": 80 });
    publish(&admin, "owner", route.clone()).await.expect(200);
    let own = json!({ "name": "web", "namespace": "shop", "image": "web" });
    let foreign = json!({ "name": "payroll", "namespace": "other", "image": "web", "routes": [route] });
    admin.post("/deployments", &json!({ "deployments": { "a": own, "b": foreign } })).await.expect(409);
    let shop = shop_token(&admin, "admin").await;
    for path in ["/namespaces/shop/audit", "/cluster/audit"] {
        let limited = shop.get(path).await.expect(200).to_string();
        assert!(limited.contains("object.conflict") && !limited.contains("merger") && !limited.contains("payroll"), "{limited}");
        assert!(admin.get(path).await.expect(200).to_string().contains("merger.test"));
    }
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cycle_is_reported_only_to_callers_with_access_to_its_namespace() {
    let (control, admin) = start().await;
    let job = |name: &str, dependency: &str| json!({ "name": name, "namespace": "other", "kind": "job", "image": "job", "depends_on": [{ "deployment": dependency }] });
    admin.post("/deployments", &job("payroll", "export")).await.expect(200);
    admin.post("/deployments", &job("report", "payroll")).await.expect(200);
    let closing = job("export", "report");
    assert!(admin.post("/deployments", &closing).await.expect(422).to_string().contains("payroll"));
    let limited = shop_token(&admin, "admin").await.post("/deployments", &closing).await.expect(403).to_string();
    assert!(!limited.contains("payroll"), "{limited}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_of_a_certificate_follows_its_secret() {
    use CertificateStatus::{Expired, Failed, Valid};
    let (control, admin) = start().await;
    publish(&admin, "shop", json!({ "host": "shop.test", "port": 80, "certificate": "tls" })).await.expect(200);
    let pem = |year| {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["shop.test".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        Some(params.self_signed(&key).unwrap().pem() + &key.serialize_pem())
    };
    for (value, status) in [(None, Failed), (Some("text".to_owned()), Failed), (pem(2001), Expired), (pem(2200), Valid)] {
        if let Some(value) = value {
            admin.post("/secrets", &json!({ "namespace": "shop", "name": "tls", "value": value })).await.expect(200);
        }
        let shown = admin.client().certificates(None).await.unwrap().remove(0);
        assert_eq!((shown.status, shown.next_step.is_none()), (status, status == Valid), "{shown:?}");
        let sample = format!("ring_certificate_failed{{host=\"shop.test\"}} {}", u8::from(status != Valid));
        assert!(metrics(&admin).await.contains(&sample), "{sample}");
    }
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_and_status_name_only_the_hosts_of_the_caller() {
    let (control, admin) = start().await;
    let _host = Host::join_with_ingress("a1", &control, Arc::new(FixedIngress)).await;
    eventually("the node is ready", async || admin.get("/nodes").await.body[0]["status"] == "ready").await;
    let node = admin.client().nodes().await.unwrap()[0].id;
    assert!(admin.client().set_ingress_role(node, true).await.unwrap().object.ingress);
    for name in ["shop", "blog"] {
        publish(&admin, name, json!({ "host": format!("{name}.test"), "port": 80, "tls": false })).await.expect(200);
    }
    eventually("the node answers", async || metrics(&admin).await.contains("blog.test")).await;
    let own = metrics(&shop_token(&admin, "deployments:read").await).await;
    for sample in [
        r#"ring_ingress_up{node="a1"} 1"#,
        r#"ring_route_responses_total{node="a1",route="shop.test/",status="2xx"} 3"#,
        r#"ring_route_duration_seconds_bucket{node="a1",route="shop.test/",le="0.005"} 3"#,
        r#"ring_route_duration_seconds_bucket{node="a1",route="shop.test/",le="+Inf"} 3"#,
    ] {
        assert!(own.contains(sample), "{sample}: {own}");
    }
    assert!(!own.contains("blog.test") && !metrics(&admin).await.contains("invented.test"));
    let reader = shop_token(&admin, "cluster:read").await;
    assert!(!reader.get("/ingress").await.expect(200).to_string().contains("blog.test"));
    for api in [control.anonymous(), admin.with_token("unknown"), reader] {
        let public = metrics(&api).await;
        assert!(public.contains("ring_raft_term") && !public.contains(".test"), "{public}");
    }
    control.stop().await;
}
