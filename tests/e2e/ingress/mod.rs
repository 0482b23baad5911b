//! Tests of the ingress. A lab takes long to start, so each test has several steps.

mod availability;
mod browser;
mod canaries;
mod certificates;
mod dns_zones;
mod early_stops;
mod front_proxies;
mod load;
mod route_changes;
mod routing;
mod zone_servers;

use std::fs;

use anyhow::{Context, ensure};
use ring_testkit::network::{NetworkLab, PYTHON, with_readiness};
use ring_testkit::wait;
use ring_testkit::work::IN_TIME;
use serde_json::{Value, json};

const SHOP: &str = "shop.example.test";
const SHOP_URL: &str = "https://shop.example.test/";

/// Returns a worker that runs `backend.py` with the version `one`.
fn backend(net: &NetworkLab, name: &str, runtime: &str, hosts: &[&str], routes: Value) -> Value {
    let script = net.lab.dir().join("shared/backend.py");
    if !script.exists() {
        fs::write(&script, include_str!("backend.py")).unwrap();
        fs::write(script.with_file_name("page.html"), include_str!("page.html")).unwrap();
    }
    let mut worker = with_readiness(net.worker(name, runtime, hosts));
    worker["command"] = json!([PYTHON, "-S", script]);
    worker["environment"]["VERSION"] = "one".into();
    worker["routes"] = routes;
    worker
}

/// Applies a worker, and waits until its instances are ready and all others have ended.
fn deploy(net: &NetworkLab, worker: &Value) {
    let id = net.cluster.apply_one(worker.clone()).unwrap();
    net.cluster.wait_deployment(&id, "all replicas", |one| one["ready_replicas"] == worker["replicas"]).unwrap();
    net.deployment(worker["name"].as_str().unwrap()).unwrap();
}

/// Waits until the entry of a host in a list of the API fulfils a condition, and returns it.
fn wait_entry(net: &NetworkLab, path: &str, host: &str, wanted: impl Fn(&Value) -> bool) -> anyhow::Result<Value> {
    wait::eventually(IN_TIME, &format!("{host} in {path}"), || {
        let all = net.cluster.get_any(path)?;
        let found = all.as_array().into_iter().flatten().find(|one| one["host"] == host && wanted(one));
        found.cloned().map(Some).with_context(|| all.to_string())
    })
}

/// Waits until a metric with these label values is positive.
fn wait_metric(net: &NetworkLab, name: &str, labels: &[&str]) {
    wait::eventually(IN_TIME, &format!("the metric {name} with {labels:?}"), || {
        let text = net.cluster.get_from(net.cluster.leader()?, "/metrics")?.body;
        let lines: Vec<&str> = text.lines().filter(|line| line.starts_with(&format!("{name}{{"))).collect();
        let found = lines.iter().find(|line| labels.iter().all(|label| line.contains(&format!("\"{label}\""))));
        let value = found.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
        ensure!(value.is_some_and(|value| value > 0.0), "{lines:?}");
        Ok(Some(()))
    })
    .unwrap();
}
