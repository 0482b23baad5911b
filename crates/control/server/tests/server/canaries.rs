//! Tests the routes of canaries and of the rates of routes. The ingress is a mock that opens no port.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use ring_api::model::{ApplyOutcome, Canary, CanaryPhase, PromoteRelease};
use ring_types::ingress::{CanaryCounts, IngressStatus, IngressUpdate, Outcomes, RouteMetrics, RoutePeriod, TrafficReport};
use ring_types::{DeploymentId, Span};
use serde_json::{Value, json};

use crate::host::{Host, deployment};
use crate::ingress::{shop_token, start};
use crate::support::{Api, TestControlNode, eventually};

/// With each report, the canary has answered one more request, and the old version nine.
#[derive(Default)]
struct CountingIngress {
    canary: OnceLock<DeploymentId>,
    reports: AtomicU64,
}

#[async_trait::async_trait]
impl ring_runtime::Ingress for CountingIngress {
    fn update(&self, _: IngressUpdate) {}

    async fn wait_unused(&self, _: &[ring_types::InstanceId]) -> Result<(), String> {
        Ok(())
    }

    async fn status(&self) -> Result<IngressStatus, String> {
        Ok(IngressStatus::default())
    }

    async fn traffic(&self) -> Option<TrafficReport> {
        let reports = self.reports.fetch_add(1, Ordering::Relaxed);
        let outcomes = |share: u64| Outcomes { answered: share * reports, ..Outcomes::default() };
        let counts = |id: &DeploymentId| CanaryCounts { deployment: *id, series: 1, stable: outcomes(9), canary: outcomes(1) };
        let route = |route: &str| RouteMetrics { route: route.to_owned(), requests: 10, ..RouteMetrics::default() };
        let routes = ["shop.test/", "blog.test/", "invented.test/"].map(route).to_vec();
        let period = Some(RoutePeriod { span: Span::seconds(1), routes });
        Some(TrafficReport { canaries: self.canary.get().map(counts).into_iter().collect(), period })
    }
}

fn web(namespace: &str, version: &str) -> Value {
    let route = json!({ "host": format!("{namespace}.test"), "port": 80, "tls": false });
    json!({ "release": "site", "deployments": { "web": {
        "namespace": namespace, "runtime": "process", "command": ["serve", version], "replicas": 2, "routes": [route],
        "update": { "canary": { "weight": 20, "max_error_rate": "0.5%" } },
    } } })
}

async fn apply(api: &Api, manifest: &Value) -> DeploymentId {
    api.post("/deployments", manifest).await.expect(200)["deployments"][0]["id"].as_str().unwrap().parse().unwrap()
}

async fn canary(api: &Api) -> Canary {
    api.client().canaries(None).await.unwrap().remove(0)
}

async fn ingress_node(control: &TestControlNode, admin: &Api, ingress: Arc<CountingIngress>) -> Host {
    let host = Host::join_with_ingress("a1", control, ingress).await;
    eventually("a ready node", async || admin.get("/nodes").await.expect(200)[0]["status"] == "ready").await;
    let node = admin.client().nodes().await.unwrap()[0].id;
    admin.client().set_ingress_role(node, true).await.unwrap();
    host
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_without_ready_instances_is_listed_and_not_promoted() {
    let (control, admin) = start().await;
    let old = apply(&admin, &web("blog", "1")).await;
    assert_eq!(admin.post(&format!("/deployments/{old}/promote"), &json!({})).await.code(), "object.conflict");
    let plan = admin.post("/deployments?dry_run=true", &web("blog", "2")).await.expect(200);
    assert!(plan["deployments"][0]["warnings"].to_string().contains("a canary of 1 of 2 instances"), "{plan}");
    let new = apply(&admin, &web("blog", "2")).await;

    let listed = canary(&admin).await;
    assert_eq!((listed.phase, listed.weight, listed.max_error_rate.as_str()), (CanaryPhase::Starting, 20, "0.5%"));
    assert_eq!((listed.canary.id, listed.canary.replicas, listed.previous.id, listed.previous.replicas), (new, 1, old, 2));
    assert_eq!(listed.release.as_deref(), Some("site"));
    assert_eq!(admin.client().canaries(Some("shop")).await.unwrap(), []);
    assert_eq!(shop_token(&admin, "deployments:read").await.get("/canaries").await.expect(200), json!([]));
    for path in [format!("/deployments/{new}/promote"), "/releases/blog/site/promote".to_owned()] {
        let refused = admin.post(&path, &json!({})).await.expect(409).to_string();
        assert!(refused.contains("only 0 of 1"), "{refused}");
    }
    admin.post(&format!("/deployments/{new}/rollback"), &json!({})).await.expect(200);
    assert_eq!(admin.client().canaries(None).await.unwrap(), []);
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_shows_both_counts_until_its_promotion() {
    let (control, admin) = start().await;
    let ingress = Arc::new(CountingIngress::default());
    let _host = ingress_node(&control, &admin, ingress.clone()).await;
    apply(&admin, &web("shop", "1")).await;
    eventually("the first version", async || deployment(&admin, "web").await["ready_replicas"] == 2).await;
    let new = apply(&admin, &web("shop", "2")).await;
    ingress.canary.set(new).unwrap();
    eventually("counts of a ready canary", async || {
        let version = canary(&admin).await.canary;
        version.ready == 1 && version.requests > 0
    })
    .await;
    let counted = canary(&admin).await;
    assert_eq!(counted.previous.requests, 9 * counted.canary.requests);
    assert!(counted.observed_since.is_some() && counted.until.is_none(), "{counted:?}");

    let promoted = admin.client().promote_release("shop", "site", &PromoteRelease::default()).await.unwrap();
    assert_eq!((promoted.from, promoted.to, promoted.deployments[0].id), (2, None, new));
    assert_eq!(canary(&admin).await.phase, CanaryPhase::Promoted);
    assert_eq!(admin.client().promote_deployment(new).await.unwrap().deployments[0].outcome, ApplyOutcome::Unchanged);
    let audit = admin.get("/namespaces/shop/audit").await.expect(200).to_string();
    assert!(audit.contains("release.promote") && audit.contains("deployment.promote"), "{audit}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rates_of_a_route_belong_to_its_namespace() {
    let (control, admin) = start().await;
    let _host = ingress_node(&control, &admin, Arc::default()).await;
    for namespace in ["shop", "blog"] {
        apply(&admin, &web(namespace, "1")).await;
    }
    let labels = json!({ "sozune.enable": "true", "sozune.http.a.host": "blog.test" });
    apply(&admin, &json!({ "name": "labelled", "namespace": "shop", "image": "web", "replicas": 0, "labels": labels })).await;
    let busy = async |api: &Api| {
        let routes = api.client().ingress_traffic().await.unwrap().routes;
        routes.into_iter().filter(|route| route.requests_per_second > 0.0).map(|route| route.host).collect::<Vec<_>>()
    };
    eventually("the rates of both routes", async || busy(&admin).await == ["blog.test", "shop.test"]).await;
    assert_eq!(busy(&shop_token(&admin, "deployments:read").await).await, ["shop.test"]);
    control.stop().await;
}
