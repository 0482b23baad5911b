//! Metrics without names of objects: those of the control node, and the totals of the cluster.

use std::collections::BTreeMap;

use ring_state::State;
use ring_types::{DeploymentStatus, NodeStatus};

use super::pending;
use super::table::{Metric, Table};
use crate::App;

pub(super) fn write(table: &mut Table, app: &App, state: &State) {
    write_control_node(table, app);
    write_objects(table, state);
    app.metrics().counter.totals().write(table);
}

fn write_control_node(table: &mut Table, app: &App) {
    let (status, images) = (app.store.status(), app.blobs.usage());
    let is_leader = app.store.leadership().borrow().is_me;
    for (metric, value) in [
        (Metric::RaftTerm, status.term),
        (Metric::RaftIsLeader, u64::from(is_leader)),
        (Metric::RaftHasLeader, u64::from(status.leader.is_some())),
        (Metric::RaftVoters, status.voters.len() as u64),
        (Metric::RaftLearners, status.learners.len() as u64),
        (Metric::RaftLastLogIndex, status.last_log),
        (Metric::RaftCommittedIndex, status.committed),
        (Metric::RaftAppliedIndex, status.applied),
        (Metric::RaftSnapshotIndex, status.snapshot),
        (Metric::LeaderContactAge, app.heartbeats.leader_contact_age().as_millis() as u64),
        (Metric::AgentSessions, app.sessions.sessions() as u64),
        (Metric::AgentReportsRefused, app.foreign_reports.total()),
        (Metric::ImageStoreBytes, images.bytes),
        (Metric::ImageStoreQuota, images.quota),
        (Metric::ImageStoreMissing, images.missing),
        (Metric::ImageStoreDamaged, images.damaged),
        (Metric::RuntimeLastRefresh, app.metrics().refresher.last_refresh().0 as u64 / 1000),
    ] {
        table.integer(metric, &[], value);
    }
    for (limit, count) in app.rejections().by_limit() {
        table.integer(Metric::RequestsRefused, &[limit], count);
    }
}

fn write_objects(table: &mut Table, state: &State) {
    for (status, count) in sums(DeploymentStatus::ALL, state.deployments().map(|d| (d.status, 1))) {
        table.integer(Metric::Deployments, &[status.as_str()], count);
        table.integer(Metric::DeploymentsByStatus, &[status.as_str()], count);
    }
    for (reached, count) in state.instance_counts() {
        table.integer(Metric::Instances, &[reached.as_str()], count as u64);
    }
    for (status, count) in sums(NodeStatus::ALL, state.nodes().map(|n| (n.status, 1))) {
        table.integer(Metric::Nodes, &[status.as_str()], count);
    }
    for (reason, count) in sums(pending::REASONS, state.deployments().filter_map(|d| pending::of(d))) {
        table.integer(Metric::InstancesPending, &[reason], count);
    }
    let backlogs = state.webhooks().map(|webhook| state.backlog(webhook.id));
    let deliveries = backlogs.flat_map(|backlog| [("pending", backlog.pending as u32), ("dead", backlog.dead as u32)]);
    for (status, count) in sums(&["pending", "dead"], deliveries) {
        table.integer(Metric::EventsByStatus, &[status], count);
    }
}

/// Adds the values by key. Each key of `all` has a sum, so that no series disappears.
pub(super) fn sums<K: Copy + Ord>(all: &[K], values: impl Iterator<Item = (K, u32)>) -> BTreeMap<K, u64> {
    let mut sums: BTreeMap<K, u64> = all.iter().map(|key| (*key, 0)).collect();
    for (key, value) in values {
        *sums.entry(key).or_default() += u64::from(value);
    }
    sums
}
