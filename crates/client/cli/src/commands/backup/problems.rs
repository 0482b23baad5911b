//! The problems of volumes and backups in `ring status`.

use ring_api::client::Client;

use crate::rows::volume_problems;

const DRILL: &str = "this cluster is a drill: workloads, schedules, webhooks, certificate orders and backups are on hold";

/// Returns one line for each problem, and a warning if an outage can hide some. A missing route or permission is no outage.
pub(crate) async fn backup_problems(client: &Client) -> (Vec<String>, Option<String>) {
    let (volumes, targets) = tokio::join!(client.volume_statuses(None), client.backup_targets());
    let outage = [volumes.as_ref().err(), targets.as_ref().err()].into_iter().flatten().find(|error| error.retryable());
    let warning = outage.map(|error| format!("cannot read the problems of the backups: {error}"));
    let (volumes, targets) = (volumes.unwrap_or_default(), targets.unwrap_or_default());
    let drill = targets.iter().any(|one| one.drill).then(|| DRILL.to_owned());
    let targets =
        targets.into_iter().filter_map(|one| Some(format!("cluster snapshots in {}: {}", one.name, one.snapshots?.problem?)));
    (drill.into_iter().chain(targets).chain(volumes.iter().flat_map(volume_problems)).collect(), warning)
}
