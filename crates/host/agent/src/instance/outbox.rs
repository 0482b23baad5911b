//! Claims and reports that wait to be sent to the control plane. Reports stay until they are committed.
//!
//! The outbox holds at most one claim and one report for each instance, so its size is limited. It survives the end of a session.
//! A newer report replaces the older one and takes over its uncommitted content.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use ring_state::InstanceReport;
use ring_support::lock;
use ring_types::{InstanceId, InstanceState};
use tokio::sync::Notify;

/// Maximum number of claims or reports in one message.
const BATCH: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    pending: Mutex<Pending>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct Pending {
    claims: BTreeSet<InstanceId>,
    /// Reports in the order of their creation.
    reports: BTreeMap<u64, InstanceReport>,
    /// Key of the report of each instance.
    report_of: BTreeMap<InstanceId, u64>,
    last: u64,
}

/// Reports that were sent together.
#[derive(Debug, Default)]
pub(crate) struct ReportBatch {
    pub(crate) reports: Vec<InstanceReport>,
    numbers: Vec<u64>,
}

impl Outbox {
    /// Requests the claim of an instance. The request stays until it is answered.
    pub(crate) fn ask_claim(&self, instance: InstanceId) {
        lock(&self.pending).claims.insert(instance);
        self.changed.notify_one();
    }

    /// Drops the claim request, because it is answered or no longer needed.
    pub(crate) fn drop_claim(&self, instance: InstanceId) {
        lock(&self.pending).claims.remove(&instance);
    }

    /// Queues a report. It replaces an earlier report of the same instance and takes over its uncommitted content.
    pub(crate) fn report(&self, mut report: InstanceReport) {
        let mut waiting = lock(&self.pending);
        waiting.last += 1;
        let number = waiting.last;
        if let Some(place) = waiting.report_of.insert(report.instance, number)
            && let Some(earlier) = waiting.reports.remove(&place)
        {
            merge_earlier(&mut report, earlier);
        }
        waiting.reports.insert(number, report);
        drop(waiting);
        self.changed.notify_one();
    }

    /// Drops everything for an instance that is not assigned to this node.
    pub(crate) fn forget(&self, instance: InstanceId) {
        let mut waiting = lock(&self.pending);
        waiting.claims.remove(&instance);
        if let Some(number) = waiting.report_of.remove(&instance) {
            waiting.reports.remove(&number);
        }
    }

    /// The claims to send next. They stay until they are answered.
    pub(crate) fn claims(&self) -> Vec<InstanceId> {
        lock(&self.pending).claims.iter().take(BATCH).copied().collect()
    }

    /// The reports to send next, oldest first. They stay until [`Outbox::committed`].
    pub(crate) fn reports(&self) -> ReportBatch {
        let waiting = lock(&self.pending);
        let (numbers, reports) = waiting.reports.iter().take(BATCH).map(|(number, report)| (*number, report.clone())).unzip();
        ReportBatch { reports, numbers }
    }

    /// Removes committed reports, except those that were replaced in the meantime. Returns the committed states.
    pub(crate) fn committed(&self, batch: ReportBatch) -> Vec<(InstanceId, InstanceState)> {
        let mut waiting = lock(&self.pending);
        for (number, report) in batch.numbers.iter().zip(&batch.reports) {
            // A report that was replaced meanwhile has a new number, so it stays and is sent next.
            if waiting.reports.remove(number).is_some() {
                waiting.report_of.remove(&report.instance);
            }
        }
        batch.reports.iter().map(|report| (report.instance, report.state)).collect()
    }

    /// Whether all reports are committed.
    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.pending).reports.is_empty()
    }

    /// Waits until something is added.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

/// Adds the content of an earlier report that this one does not have.
fn merge_earlier(report: &mut InstanceReport, earlier: InstanceReport) {
    // The pattern names all fields, so that a new field does not compile without a rule for its merge.
    let InstanceReport {
        instance: _,
        state,
        address,
        image_digest,
        started_at,
        exit,
        health,
        cut_off: _,
        prepared: _,
        volumes,
        process_ended,
        obstacle,
        pull: _,
        interruption,
        memory_kills,
        local_image,
        data_paths,
        lost_files,
        listener,
        lost_output,
        lost_artifacts,
    } = earlier;
    report.state = report.state.max(state);
    report.address = report.address.take().or(address);
    report.image_digest = report.image_digest.take().or(image_digest);
    report.local_image |= local_image;
    report.lost_output |= lost_output;
    report.lost_artifacts = report.lost_artifacts.take().or(lost_artifacts);
    report.lost_files = report.lost_files.take().or(lost_files);
    report.listener = report.listener.or(listener);
    report.started_at = report.started_at.or(started_at);
    report.exit = report.exit.take().or(exit);
    report.obstacle = report.obstacle.or(obstacle);
    report.interruption = report.interruption.or(interruption);
    report.memory_kills = report.memory_kills.max(memory_kills);
    report.health = report.health.take().or(health);
    report.process_ended |= process_ended && report.state == InstanceState::Running;
    if report.volumes.is_empty() {
        report.volumes = volumes;
    }
    if report.data_paths.is_empty() {
        report.data_paths = data_paths;
    }
}

#[cfg(test)]
mod tests {
    use ring_types::Health;
    use uuid::Uuid;

    use super::*;

    fn report(n: u128, state: InstanceState) -> InstanceReport {
        let instance = InstanceId(Uuid::from_u128(n));
        InstanceReport::new(instance, state)
    }

    #[test]
    fn reports_leave_in_order_and_only_once_committed() {
        let outbox = Outbox::default();
        for n in [3, 1, 2] {
            outbox.report(report(n, InstanceState::Running));
        }
        let batch = outbox.reports();
        let order: Vec<_> = batch.reports.iter().map(|report| report.instance.0.as_u128()).collect();
        assert_eq!(order, [3, 1, 2]);
        assert_eq!(outbox.reports().reports.len(), 3, "sent reports stay until they are committed");
        outbox.committed(batch);
        assert_eq!(outbox.reports().reports, []);
    }

    #[test]
    fn a_newer_report_survives_the_commit_of_an_older_one() {
        let outbox = Outbox::default();
        outbox.report(report(1, InstanceState::Running));
        let batch = outbox.reports();
        outbox.report(report(1, InstanceState::Exited));
        outbox.committed(batch);
        assert_eq!(outbox.reports().reports, [report(1, InstanceState::Exited)]);
    }

    #[test]
    fn a_later_report_retains_uncommitted_fields() {
        let outbox = Outbox::default();
        let health = |ready| Some(Health { ready, failing: Vec::new(), unproven: None, is_primary: false });
        let first = InstanceReport { address: Some("10.0.0.1".into()), ..report(1, InstanceState::Running) };
        outbox.report(InstanceReport { health: health(false), ..first.clone() });
        outbox.report(InstanceReport { health: health(true), ..report(1, InstanceState::Running) });
        let both = InstanceReport { health: health(true), ..first };
        assert_eq!(outbox.reports().reports, std::slice::from_ref(&both), "the report needs the latest health and the address");
        let batch = outbox.reports();
        outbox.report(report(1, InstanceState::Exited));
        outbox.committed(batch);
        let last = InstanceReport { state: InstanceState::Exited, ..both };
        assert_eq!(outbox.reports().reports, [last], "a new state must not drop the health");
    }
}
