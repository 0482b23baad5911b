//! Checks the jobs and workers of a fixture.

use std::collections::BTreeSet;
use std::fs;

use anyhow::ensure;
use ring_testkit::work::{IN_TIME, Runtime, job, manifest, on};
use ring_testkit::{RingCli, wait};
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::lists::list;

/// The start of the names of jobs that the test adds.
const PROBE: &str = "probe-";

fn inspect(ring: &RingCli, deployment: &str) -> Value {
    ring.json(["deployment", "inspect", deployment, "-o", "json"]).unwrap()
}

/// Returns the exit code of `ring deployment wait`.
fn wait_for(ring: &RingCli, deployment: &str) -> Option<i64> {
    ring.run(["deployment", "wait", deployment, "--timeout", "50s"]).unwrap().code.map(i64::from)
}

pub(super) fn finished_jobs_have_their_verdict(fixture: &Fixture, ring: &RingCli) {
    let codes = fixture.shown["exit_codes_of_wait"].as_object().unwrap();
    assert!(codes.values().any(|code| code == 0) && codes.values().any(|code| code == 1), "{codes:?}");
    for (id, code) in codes {
        let answer = wait_for(ring, id);
        let shown = inspect(ring, id);
        assert_eq!(answer, code.as_i64(), "{shown}");
        assert_eq!(shown["verdict"]["phase"], if code == 0 { "done" } else { "failed" }, "{shown}");
    }
}

pub(super) fn the_undelivered_exit_status_arrives(fixture: &Fixture, ring: &RingCli) {
    let answer = wait_for(ring, "test/undelivered");
    let ended = inspect(ring, "test/undelivered");
    assert_eq!(answer, Some(1), "{ended}");
    assert_eq!(ended["exit_status"]["code"], fixture.shown["undelivered_code"], "{ended}");
    assert_eq!(ended["instances"].as_array().unwrap().len(), 1, "the job must run once: {ended}");
}

/// This job was applied directly before the end of the control nodes, and waits for a label.
pub(super) fn the_last_applied_job_runs(fixture: &Fixture, ring: &RingCli) {
    ring.ok(["node", "label", fixture.text("agent"), "stage=late"]).unwrap();
    ring.line("deployment wait test/late --for completed --timeout 50s").unwrap().ok().unwrap();
}

/// Waits until each worker runs again, and returns one line for each version of a deployment, a release, a secret and a config.
pub(super) fn wait_settled(fixture: &Fixture, ring: &RingCli) -> BTreeSet<String> {
    let recorded = fixture.shown["lists"]["deployment"].to_string();
    let deployments = wait::eventually(IN_TIME, "all workers to run", || {
        let all = list(ring, "deployment");
        for worker in all.iter().filter(|one| one["kind"] == "worker") {
            ensure!(worker["status"] == "running" && worker["ready_replicas"] == worker["desired_replicas"], "{worker}");
            let instances = worker["instances"].as_array().unwrap();
            for instance in instances.iter().filter(|instance| instance["status"] == "running") {
                ensure!(!recorded.contains(instance["id"].as_str().unwrap()), "the process of this instance has ended: {worker}");
            }
        }
        Ok(Some(all))
    });
    let mut lines = BTreeSet::new();
    for one in deployments.unwrap().iter().filter(|one| !one["name"].as_str().unwrap().starts_with(PROBE)) {
        let instances = one["instances"].as_array().unwrap().iter();
        let present = instances.filter(|instance| one["kind"] == "job" || instance["status"] == "running");
        let ids: Vec<_> = present.map(|instance| instance["id"].as_str().unwrap()).collect();
        lines.insert(format!("deployment {}/{} {} {} {ids:?}", one["namespace"], one["name"], one["id"], one["status"]));
    }
    for (kind, field) in [("release", "number"), ("secret", "updated_at"), ("config", "updated_at")] {
        for one in list(ring, kind) {
            lines.insert(format!("{kind} {}/{} {}", one["namespace"], one["name"], one[field]));
        }
    }
    lines
}

pub(super) fn apply_unchanged_manifests(fixture: &Fixture, ring: &RingCli) {
    for file in fixture.items("manifests") {
        let file = file.as_str().unwrap();
        let plan = ring.ok(["diff", "-f", file]).unwrap();
        // Format 3 has stored its default of `restart.max`, which looks like a choice of the user. The new value replaces no instance.
        let fields: Vec<_> = plan.lines().filter(|line| line.starts_with(' ')).collect();
        let has_only_new_default = fixture.format == 3 && fields.len() == 1 && fields[0].contains("restart.max: 5 ->");
        if !has_only_new_default {
            ring.ok(["diff", "-f", file, "--exit-code"]).unwrap();
        }
        ring.ok(["apply", "-f", file, "--detach"]).unwrap();
    }
}

/// Runs one job on `node` for each secret, which compares its value. `secrets` has the values by `NAMESPACE/NAME`.
pub(super) fn secrets_reach_jobs(fixture: &Fixture, ring: &RingCli, secrets: &Value, node: &str) {
    let mut jobs = Vec::new();
    for (full_name, value) in secrets.as_object().unwrap() {
        let (namespace, name) = full_name.split_once('/').unwrap();
        let mut probe =
            on(job(&format!("{PROBE}{namespace}-{name}"), Runtime::Process, &format!("test $$VALUE = {value}")), node);
        probe["namespace"] = namespace.into();
        probe["environment"] = json!({ "VALUE": { "secretRef": name } });
        jobs.push(probe);
    }
    assert!(!jobs.is_empty(), "the fixture has no secrets");
    fs::write(fixture.path("manifests/probes.json"), manifest(jobs).to_string()).unwrap();
    ring.line("apply -f probes.json --wait").unwrap().ok().unwrap();
}
