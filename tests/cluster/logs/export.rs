//! Tests that a collector receives each line, also after its own outage, a removal and a crash of the agent.

use std::collections::BTreeSet;
use std::fs;

use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, Runtime, job, on, worker};
use ring_testkit::{Cluster, wait};
use serde_json::json;

use crate::cluster::otlp_receiver::Receiver;

const LINES: usize = 3000;

/// The received lines of a deployment, in the order of their arrival.
fn lines(receiver: &Receiver, deployment: &str) -> Vec<String> {
    let service = format!("{deployment}/");
    receiver.received().logs.into_iter().filter(|line| line.0.starts_with(&service)).map(|line| line.1).collect()
}

fn wait_lines(receiver: &Receiver, deployment: &str, last: usize) {
    wait::until(IN_TIME, "the last line", || lines(receiver, deployment).contains(&last.to_string())).unwrap();
    let expected: Vec<_> = (1..=last).map(|number| number.to_string()).collect();
    assert_eq!(lines(receiver, deployment), expected, "{deployment}");
}

#[test]
fn each_line_reaches_a_collector_after_an_outage_and_restarts_of_the_agent() {
    let mut receiver = Receiver::closed();
    let config = format!("[server.telemetry.workload_logs]\nenabled = true\nendpoint = '{}'\n", receiver.url);
    let cluster = Cluster::loopback_with(1, 1, &Options::default().config(&config)).unwrap();
    let (agent, dir) = (cluster.agent(0), tempfile::tempdir().unwrap());
    let (gate, node) = (dir.path().join("gate"), agent.name());
    let script =
        format!("seq {LINES}; until [ -e {} ]; do sleep 0.1; done; echo {}; exec sleep 100000", gate.display(), LINES + 1);
    cluster.apply_one(on(worker("web", Runtime::Process, &script), node)).unwrap();

    // The removals must not wait for the collector.
    for (name, logs) in [("private", json!({ "archive": false, "export": false })), ("removed", json!({}))] {
        let mut deployment = on(job(name, Runtime::Process, &format!("seq {LINES}")), node);
        deployment["logs"] = logs;
        cluster.wait_status(&cluster.apply_one(deployment).unwrap(), "completed").unwrap();
        cluster.cli().ok(["deployment", "delete", &format!("test/{name}")]).unwrap();
    }
    let entries = |folder: &str| fs::read_dir(agent.data_dir().join(folder)).map_or(0, Iterator::count);
    wait::until(IN_TIME, "the removal of the jobs", || entries("agent/process") == 1).unwrap();
    assert_eq!(entries("agent/log-archive"), 1, "only one job allows the archive");
    agent.wait_log("cannot export", IN_TIME).unwrap();
    agent.kill9().unwrap();

    receiver.open();
    agent.start().unwrap();
    wait_lines(&receiver, "web", LINES);
    wait_lines(&receiver, "removed", LINES);

    // A restart may repeat the batch without a confirmation, but not all earlier ones.
    agent.stop().unwrap();
    fs::write(gate, "").unwrap();
    agent.start().unwrap();
    wait::until(IN_TIME, "the new line", || lines(&receiver, "web").contains(&(LINES + 1).to_string())).unwrap();
    let all = lines(&receiver, "web");
    assert!(all.iter().collect::<BTreeSet<_>>().len() == LINES + 1 && all.len() < 2 * LINES, "{}", all.len());
    assert!(lines(&receiver, "private").is_empty());
}
