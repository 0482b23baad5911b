//! Tests `/metrics`, the usage of nodes, and the files that name metrics.

use std::collections::BTreeSet;

use ring_runtime::{FakeScript, InstanceStats};
use ring_server::JoinRole;
use ring_types::{ExitOutcome, Memory};
use serde_json::json;

use crate::host::{Host, deployment, instance};
use crate::schedules::{apply, scheduled};
use crate::support::{Api, TestControlNode, eventually};

const WEB: &str = r#"{deployment="web",namespace="shop",runtime="process"}"#;
const REFERENCE: &str = include_str!("../../../../../docs/reference/metrics.md");

async fn scrape(api: &Api) -> String {
    api.get("/metrics").await.expect(200).as_str().unwrap().to_owned()
}

async fn reaches(api: &Api, sample: &str) {
    eventually(sample, async || scrape(api).await.lines().any(|line| line == sample)).await;
}

fn metric_names(text: &str) -> BTreeSet<&str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').filter(|word| word.starts_with("ring_")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_dashboard_and_documents_match_the_reply() {
    let control = TestControlNode::first().await;
    let text = scrape(&control.admin().await).await;
    let types: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')).collect();
    assert_eq!(metric_names(REFERENCE), types.iter().map(|(name, _)| *name).collect::<BTreeSet<_>>());
    let mut series = BTreeSet::new();
    for (name, kind) in types {
        assert!(REFERENCE.contains(&format!("| `{name}` | {kind} |")), "the reference lacks the {kind} {name}");
        let suffixes: &[&str] = if kind == "histogram" { &["_bucket", "_sum", "_count"] } else { &[""] };
        series.extend(suffixes.iter().map(|suffix| format!("{name}{suffix}")));
    }
    for file in [
        include_str!("../../../../../cluster/monitoring/alerts.yml"),
        include_str!("../../../../../cluster/monitoring/grafana-dashboard.json"),
        include_str!("../../../../../docs/reference/monitoring.md"),
    ] {
        let used = metric_names(file);
        assert!(!used.is_empty());
        for name in used {
            assert!(series.contains(name), "/metrics lacks {name}");
        }
    }
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn values_follow_a_worker_and_names_follow_the_token() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let web = json!({ "name": "web", "namespace": "shop", "runtime": "process", "command": ["serve"], "replicas": 2 });
    admin.post("/deployments", &json!({ "deployments": { "web": web } })).await.expect(200);
    reaches(&control.anonymous(), r#"ring_instances_pending{reason="no_nodes"} 2"#).await;
    let host = Host::join("a1", &control).await;
    let stats = InstanceStats { memory: Memory(1000), ..InstanceStats::default() };
    host.runtime.script_default(FakeScript { stats: Some(stats), ..FakeScript::default() });
    reaches(&admin, &format!("ring_deployment_memory_usage_bytes{WEB} 2000")).await;
    let killed = ExitOutcome::Signal { signal: 9, oom_killed: true };
    assert!(host.runtime.finish(instance(&deployment(&admin, "web").await), killed));
    for (metric, value) in [("oom_kills_total", 1), ("restarts_total", 1), ("ready_replicas", 2)] {
        reaches(&admin, &format!("ring_deployment_{metric}{WEB} {value}")).await;
    }
    reaches(&admin, "ring_scheduling_latency_seconds_count 1").await;
    reaches(&admin, r#"ring_deployments_by_status{status="running"} 1"#).await;

    let names = |text: String| (text.contains("\"web\""), text.contains("\"a1\""));
    assert_eq!(names(scrape(&control.anonymous()).await), (false, false));
    for (resource, namespace, expected) in
        [("deployments", "shop", (true, false)), ("deployments", "blog", (false, false)), ("nodes", "shop", (false, true))]
    {
        let (name, scope) = (format!("{resource}-{namespace}"), format!("{resource}:read"));
        let token =
            admin.post("/tokens", &json!({ "name": name, "scopes": [scope], "namespaces": [namespace] })).await.expect(200);
        assert_eq!(names(scrape(&admin.with_token(token["token"].as_str().unwrap())).await), expected, "{name}");
    }
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn runs_and_ended_jobs_have_no_series() {
    let control = TestControlNode::first().await;
    let (admin, host) = (control.admin().await, Host::join("a1", &control).await);
    let id = apply(&admin, "ns", "backup", scheduled()).await;
    admin.post(&format!("/schedules/{id}/run"), &json!({})).await.expect(200);
    apply(&admin, "ns", "once", json!({})).await;
    reaches(&admin, r#"ring_deployments{status="running"} 2"#).await;
    let labels = r#"{deployment="backup",namespace="ns",runtime="process"}"#;
    reaches(&admin, &format!("ring_deployment_instances{labels} 1")).await;
    let jobs = admin.get("/deployments").await.expect(200);
    for job in jobs.as_array().unwrap().iter().filter(|job| job["status"] == "running") {
        assert!(host.runtime.finish(instance(job), ExitOutcome::Code(1)));
    }
    reaches(&admin, r#"ring_deployments{status="failed"} 2"#).await;
    let text = scrape(&admin).await;
    assert!(text.contains(&format!("ring_schedule_last_run_failed{labels} 1")), "{text}");
    assert!(!text.contains("\"once\"") && !text.contains("\"backup-"), "{text}");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reports_its_usage_until_its_agent_stops() {
    let control = TestControlNode::first().await;
    let (admin, host) = (control.admin().await, Host::join("a1", &control).await);
    let client = admin.client();
    let node = client.nodes().await.unwrap()[0].id;
    eventually("the node has a sample", async || !client.node_usage(node).await.unwrap().samples.is_empty()).await;
    let usage = client.node_usage(node).await.unwrap();
    let sample = usage.samples[0];
    assert!(usage.cpus > 0 && (0.0..=100.0).contains(&sample.cpu_percent), "{usage:?}");
    assert!((1..usage.memory_total_bytes).contains(&sample.memory_bytes), "{usage:?}");
    assert!((ring_store::wall_clock().0 / 1000).abs_diff(sample.time) < 600, "{usage:?}");
    reaches(&admin, &format!("ring_node_memory_total_bytes{{node=\"a1\"}} {}", usage.memory_total_bytes)).await;
    host.stop.cancel();
    reaches(&admin, r#"ring_node_metrics_up{node="a1"} 0"#).await;
    assert!(client.node_usage(node).await.unwrap().problem.unwrap().contains("'a1'"));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scrape_needs_no_leader() {
    let first = TestControlNode::first().await;
    let second = TestControlNode::joined("c2", &first.token(JoinRole::Control).await, &[first.cluster]).await;
    let admin = second.admin().await;
    apply(&admin, "ns", "backup", scheduled()).await;
    let sample = r#"ring_schedule_lateness_seconds{deployment="backup",namespace="ns",runtime="process"} 0"#;
    reaches(&admin, sample).await;
    first.stop().await;
    eventually("the quorum is lost", async || !admin.get("/nodes").await.body.is_array()).await;
    assert!(scrape(&admin).await.contains(sample));
    second.stop().await;
}
