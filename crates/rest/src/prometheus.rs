//! Metrics of a control node in the text format of Prometheus.

pub(crate) mod ingress;

use std::collections::BTreeMap;
use std::fmt::{Display, Write};

use super::App;

/// Writes all metrics.
pub(super) fn text(app: &App) -> String {
    let mut out = MetricsText::default();
    let status = app.store.status();
    let state = app.store.local_state();
    out.metric("ring_raft_term", "gauge", "Current Raft term of this member", status.term);
    out.metric("ring_raft_is_leader", "gauge", "1 on the leader", u64::from(app.store.leadership().borrow().is_me));
    out.metric("ring_raft_has_leader", "gauge", "1 if this member knows a leader", u64::from(status.leader.is_some()));
    out.metric("ring_raft_voters", "gauge", "Number of voters", status.voters.len() as u64);
    out.metric("ring_raft_learners", "gauge", "Number of learners", status.learners.len() as u64);
    out.metric("ring_raft_last_log_index", "gauge", "Index of the last log entry", status.last_log);
    out.metric("ring_raft_committed_index", "gauge", "Index of the last committed log entry", status.committed);
    out.metric("ring_raft_applied_index", "gauge", "Index of the last applied log entry", status.applied);
    out.metric("ring_raft_snapshot_index", "gauge", "Index of the last log entry in the Raft snapshot", status.snapshot);
    let contact_age = u64::try_from(app.heartbeats.leader_contact_age().as_millis()).unwrap_or(u64::MAX);
    out.metric("ring_leader_contact_age_milliseconds", "gauge", "Time since the last leader contact", contact_age);
    out.metric("ring_agent_sessions", "gauge", "Agent sessions on this control node", app.sessions.sessions() as u64);
    let foreign_reports = app.foreign_reports.total();
    out.metric(
        "ring_agent_reports_refused_total",
        "counter",
        "Rejected reports of agents about instances of other nodes",
        foreign_reports,
    );
    let refused = app.rejections().by_limit().collect();
    out.labelled_metric(
        ("ring_requests_refused_total", "counter"),
        "Rejected requests and connections, by limit",
        "limit",
        refused,
    );
    let deployments = state.deployments().map(|d| d.status.as_str());
    out.labelled_metric(("ring_deployments", "gauge"), "Deployments", "status", count(deployments));
    let instances = state.instances().map(|i| i.state.as_str());
    out.labelled_metric(("ring_instances", "gauge"), "Instances", "state", count(instances));
    let nodes = state.nodes().map(|n| n.status.as_str());
    out.labelled_metric(("ring_nodes", "gauge"), "Nodes", "status", count(nodes));
    out.0
}

fn count<'a>(words: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, u64> {
    let mut counts = BTreeMap::new();
    for word in words {
        *counts.entry(word).or_default() += 1;
    }
    counts
}

#[derive(Default)]
struct MetricsText(String);

impl MetricsText {
    fn head(&mut self, name: &str, kind: &str, help: &str) {
        // Writes to a string cannot fail.
        let _ = write!(self.0, "# HELP {name} {help}.\n# TYPE {name} {kind}\n");
    }

    fn metric(&mut self, name: &str, kind: &str, help: &str, value: u64) {
        self.head(name, kind, help);
        let _ = writeln!(self.0, "{name} {value}");
    }

    fn labelled_metric(&mut self, (name, kind): (&str, &str), help: &str, key: &str, values: BTreeMap<&str, u64>) {
        self.family(name, kind, help, values.into_iter().map(|(word, value)| (label(key, word), value)));
    }

    fn family<T: Display>(&mut self, name: &str, kind: &str, help: &str, samples: impl Iterator<Item = (String, T)>) {
        self.head(name, kind, help);
        for (labels, value) in samples {
            self.sample(name, &labels, value);
        }
    }

    fn sample(&mut self, name: &str, labels: &str, value: impl Display) {
        let _ = writeln!(self.0, "{name}{{{labels}}} {value}");
    }
}

/// One label with its escaped value.
fn label(key: &str, value: &str) -> String {
    format!("{key}=\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn label_values_are_escaped() {
        assert_eq!(super::label("route", "a\\\"\n"), r#"route="a\\\"\n""#);
    }
}
