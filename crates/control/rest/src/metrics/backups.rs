//! Metrics of the backups of volumes and of the cluster.

use ring_planner::backups::Backups;
use ring_state::State;
use ring_types::Timestamp;

use super::Access;
use super::table::{Metric, Table};

pub(super) fn write(table: &mut Table, state: &State, access: &Access, now: Timestamp) {
    let mut add = |backups: Option<Backups<'_>>, labels: &[&str], (success, problem)| {
        let Some(backups) = backups else { return };
        if let Some(at) = backups.record.and_then(|record| record.success_at) {
            table.float(success, labels, (at.0 / 1000) as f64);
        }
        table.integer(problem, labels, backups.problem(state, now).is_some());
    };
    for volume in state.volumes().filter(|volume| access.covers(&volume.namespace)) {
        add(
            Backups::of_volume(state, volume),
            &[volume.namespace.as_str(), volume.name.as_str()],
            (Metric::BackupSuccess, Metric::BackupProblem),
        );
    }
    for target in state.backup_targets().filter(|_| access.namespaces.is_empty()) {
        add(Backups::of_cluster(target), &[target.name.as_str()], (Metric::ClusterBackupSuccess, Metric::ClusterBackupProblem));
    }
}
