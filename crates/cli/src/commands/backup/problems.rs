//! The failed and late backups in `ring status`.

use ring_api::client::Client;

/// Returns one line for each problem, and a warning if an outage can hide some. A missing route or permission is no outage.
pub(crate) async fn backup_problems(client: &Client) -> (Vec<String>, Option<String>) {
    let (volumes, targets) = tokio::join!(client.volume_statuses(None), client.backup_targets());
    let outage = [volumes.as_ref().err(), targets.as_ref().err()].into_iter().flatten().find(|error| error.retryable());
    let warning = outage.map(|error| format!("cannot read the problems of the backups: {error}"));
    let volumes = volumes
        .into_iter()
        .flatten()
        .filter_map(|one| Some(format!("volume {}/{}: {}", one.namespace, one.name, one.backup?.problem?)));
    let targets = targets
        .into_iter()
        .flatten()
        .filter_map(|one| Some(format!("cluster snapshots in {}: {}", one.name, one.snapshots?.problem?)));
    (targets.chain(volumes).collect(), warning)
}
