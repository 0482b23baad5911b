//! The export of traces, metrics and logs with OTLP.

use std::collections::BTreeSet;
use std::net::TcpListener;

use anyhow::ensure;
use ring_telemetry::otlp::trace::v1::Span;
use ring_testkit::cluster::{Options, PASSWORD};
use ring_testkit::flags::Role;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, new_key, on};
use ring_testkit::{Cluster, RingNode, wait};
use serde_json::json;

use crate::cluster::otlp_receiver::{Receiver, attribute};
use crate::cluster::secret_leaks::{SearchText, node_dir};

const API_KEY: &str = "api-key-of-the-collector";
/// The value of a secret, a variable, a registry password and a query.
const PRIVATE: &str = "private-7c1f0b6e52d94a38";

fn options(url: &str) -> Options {
    let section = |name: &str| {
        format!("[server.telemetry.{name}]\nenabled = true\nendpoint = '{url}'\nheaders = {{ x-key = '{API_KEY}' }}\n")
    };
    Options::default().config(&["traces", "logs", "metrics"].map(section).concat()).config("interval_seconds = 1\n")
}

fn log_of(node: &RingNode) -> String {
    std::fs::read_to_string(node_dir(node).join(format!("{}.log", node.name()))).unwrap()
}

/// Waits for the start of a deployment. Returns this span and its ancestors, beginning with the request.
fn wait_trace(receiver: &Receiver, deployment: &str) -> Vec<Span> {
    let found = wait::eventually(IN_TIME, "a complete trace", || {
        let spans = receiver.received().spans;
        let start = spans.iter().find(|s| s.name == "start" && attribute(&s.attributes, "ring.deployment.name") == deployment);
        let ancestors = std::iter::successors(start, |child| {
            spans.iter().find(|span| span.trace_id == child.trace_id && span.span_id == child.parent_span_id)
        });
        let mut chain: Vec<Span> = ancestors.cloned().collect();
        chain.reverse();
        let names: Vec<&str> = chain.iter().map(|span| span.name.as_str()).collect();
        ensure!(names == ["POST /deployments", "commit", "placement", "claim", "start"], "{names:?}");
        Ok(Some(chain))
    });
    found.unwrap()
}

fn check_job_at_follower(cluster: &Cluster, receiver: &Receiver) {
    let follower = (cluster.leader().unwrap() + 1) % 3;
    let mut traced = on(job("traced", Runtime::Process, "true"), "a1");
    traced["environment"] = json!({ "SECRET": { "secretRef": "key" }, "PLAIN": PRIVATE });
    traced["config"] = json!({ "username": "robot", "password": PRIVATE });
    let secret = json!({ "namespace": "test", "name": "key", "value": PRIVATE });
    for (path, body) in [("/secrets", secret), ("/deployments", manifest([traced]))] {
        let answer = cluster.post(follower, path, &body, &new_key()).unwrap();
        assert!(answer.status < 300, "{}", answer.body);
    }
    let spans = wait_trace(receiver, "traced");
    assert!(spans[0].parent_span_id.is_empty());
    assert_eq!(hex::encode(&spans[0].trace_id), attribute(&spans[1].attributes, "ring.request.id").replace('-', ""));
    assert_eq!(attribute(&spans[4].attributes, "ring.node.name"), "a1");
    assert!(spans.iter().all(|span| span.status.is_none()), "{spans:?}");
    assert!(spans[2].start_time_unix_nano < spans[4].end_time_unix_nano, "{spans:?}");
}

fn check_failed_start_from_ci(cluster: &Cluster, receiver: &Receiver) {
    let mut broken = job("broken", Runtime::Process, "");
    broken["command"] = json!(["/no/such/program"]);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("ring.yaml");
    std::fs::write(&file, manifest([broken]).to_string()).unwrap();
    let (trace, parent) = ("ab".repeat(16), "cd".repeat(8));
    let cli = cluster.cli_to(1).env("TRACEPARENT", format!("00-{trace}-{parent}-01"));
    cli.run(["apply", "-f", file.to_str().unwrap()]).unwrap();
    let spans = wait_trace(receiver, "broken");
    assert_eq!((hex::encode(&spans[0].trace_id), hex::encode(&spans[0].parent_span_id)), (trace, parent));
    assert_eq!(spans[4].status.as_ref().map(|status| status.code), Some(2), "{spans:?}");
}

fn check_metric_names(cluster: &Cluster, receiver: &Receiver, control: usize) {
    let sender = format!("ring-server/{}", cluster.control(control).name());
    let mut skipped = 0;
    let equal = wait::eventually(IN_TIME, "the metric names of /metrics", || {
        let all = receiver.received().metrics;
        let new = &all[std::mem::replace(&mut skipped, all.len())..];
        let exported: BTreeSet<&str> = new.iter().filter(|metric| metric.0 == sender).map(|metric| metric.1.as_str()).collect();
        let text = cluster.get_from(control, "/metrics")?.body;
        // OTLP has no metrics without samples.
        let with_samples = text.lines().zip(text.lines().skip(1)).filter(|pair| !pair.1.starts_with('#'));
        let scraped: BTreeSet<&str> = with_samples.filter_map(|pair| pair.0.strip_prefix("# TYPE ")?.split(' ').next()).collect();
        ensure!(exported == scraped && exported.contains("ring_nodes"), "exported {exported:?}, scraped {scraped:?}");
        Ok(Some(()))
    });
    equal.unwrap();
}

#[test]
fn a_collector_receives_traces_metrics_and_logs_without_secrets() {
    let mut receiver = Receiver::closed();
    receiver.open();
    let options = options(&receiver.url).env("RUST_LOG", "info,openraft=error,ring=trace");
    let cluster = Cluster::loopback_with(3, 1, &options.node_env("c2", "OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf")).unwrap();
    let join_token = cluster.join_token(Role::Agent).unwrap();
    check_job_at_follower(&cluster, &receiver);
    check_failed_start_from_ci(&cluster, &receiver);
    check_metric_names(&cluster, &receiver, 0);
    check_metric_names(&cluster, &receiver, 1);
    for path in ["/healthz", "/readyz", "/ui/", &format!("/errors/{PRIVATE}?q={PRIVATE}")] {
        cluster.get_from(0, path).unwrap();
    }
    wait::until(IN_TIME, "the last span", || receiver.received().spans.iter().any(|s| s.name == "GET /errors/{code}")).unwrap();
    for (sender, text) in [("ring-server/c1", "control node started"), ("ring-server/c2", "joined"), ("ring-agent/a1", "joined")]
    {
        wait::until(IN_TIME, sender, || receiver.received().logs.iter().any(|line| line.0 == sender && line.1.contains(text)))
            .unwrap();
    }

    let received = receiver.received();
    for name in ["GET /healthz", "GET /readyz", "GET /metrics", "GET /ui"] {
        assert!(!received.spans.iter().any(|span| span.name.starts_with(name)), "{name}");
    }
    assert!(received.headers.iter().all(|headers| headers["x-key"] == API_KEY));
    let mut bytes = received.bodies;
    assert!(SearchText::new("public", "control node started").occurs_in(&bytes));
    assert!(SearchText::new("public", "ring.cluster.id").occurs_in(&bytes));
    assert!(!SearchText::new("header", API_KEY).occurs_in(&bytes));
    bytes.extend(format!("{:?}", received.headers).into_bytes());
    for secret in [PRIVATE, PASSWORD, cluster.token(), &join_token] {
        assert!(!SearchText::new("secret", secret).occurs_in(&bytes), "{secret}");
    }
}

#[test]
fn hanging_closed_and_invalid_collectors_have_no_effect() {
    let mut closed = Receiver::closed();
    let hanging = TcpListener::bind("127.0.0.1:0").unwrap();
    let options = options(&closed.url)
        .env("RUST_LOG", "info,openraft=error")
        .node_env("c2", "OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", hanging.local_addr().unwrap()))
        .node_env("c3", "OTEL_EXPORTER_OTLP_ENDPOINT", "no URL");
    let cluster = Cluster::loopback_with(3, 1, &options).unwrap();
    for (index, warning) in ["cannot export", "cannot export", "OTEL_EXPORTER_OTLP_ENDPOINT is invalid"].into_iter().enumerate() {
        let body = manifest([job(&format!("job-{index}"), Runtime::Process, "true")]);
        let applied = cluster.post(index, "/deployments", &body, &new_key()).unwrap().json().unwrap();
        cluster.wait_status(applied["deployments"][0]["id"].as_str().unwrap(), "completed").unwrap();
        cluster.control(index).wait_log(warning, IN_TIME).unwrap();
    }

    closed.open();
    wait_trace(&closed, "job-0");
    cluster.control(0).wait_log("the collector accepts logs again", IN_TIME).unwrap();
    assert!(!closed.received().logs.iter().any(|line| line.1.contains("collector")), "the export has exported its own lines");

    cluster.control(1).terminate().unwrap();
    assert!(cluster.control(1).wait_exit(IN_TIME).unwrap().success());
    for log in cluster.controls()[..2].iter().map(log_of) {
        assert_eq!(log.matches("cannot export").count(), 1, "{log}");
        assert!(!log.contains(API_KEY));
    }
}
