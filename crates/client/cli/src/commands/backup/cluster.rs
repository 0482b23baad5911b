//! `ring backup cluster`: snapshots of the cluster state in a target.

use clap::{Args, value_parser};
use ring_api::client::Client;
use ring_api::model::{BackupStatus, BackupTarget, ClusterBackup};
use ring_types::{Name, Retention, Span};

use crate::commands::poll::poll;
use crate::commands::transfer_wait::WaitArgs;
use crate::error::{CliError, Exit};
use crate::output::{ProgressDisplay, Reply, print_note};

const SHOW_RESULT: &str = "show the result with: ring backup target list";
const KEEP_KEY: &str = "keep a copy of the secret key (the file secret-key of a control node, or RING_SECRET_KEY) outside the \
                        cluster and the target, because no restore works without it";

#[derive(Debug, Args)]
pub(crate) struct Cluster {
    /// Backup target
    #[arg(long)]
    target: Name,
    /// Also store snapshots at these times in UTC, such as @hourly [default: the schedule stays as it is]
    #[arg(long, value_name = "CRON")]
    schedule: Option<String>,
    /// With --schedule: number of newest snapshots to keep
    #[arg(long, value_name = "N", default_value_t = 24, requires = "schedule")]
    #[arg(value_parser = value_parser!(u32).range(..=i64::from(Retention::MAX)))]
    keep_last: u32,
    /// With --schedule: number of days whose newest snapshot stays; if both numbers are 0, all snapshots stay
    #[arg(long, value_name = "N", default_value_t = 30, requires = "schedule")]
    #[arg(value_parser = value_parser!(u32).range(..=i64::from(Retention::MAX)))]
    keep_daily: u32,
    /// Remove the schedule, and store no snapshot
    #[arg(long, conflicts_with_all = ["schedule", "keep_last", "keep_daily"])]
    off: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(super) async fn run(client: &Client, args: Cluster) -> Result<Reply, CliError> {
    let Cluster { target, schedule, keep_last, keep_daily, off, wait } = args;
    let mut request = ClusterBackup::default();
    (request.schedule, request.keep_last, request.keep_daily, request.off) = (schedule, keep_last, keep_daily, off);
    let changed = client.back_up_cluster(&target, &request).await?;
    if off {
        return Ok(Reply::line(format!("schedule of cluster snapshots in {target} removed")).note("the stored snapshots stay"));
    }
    if let Some(schedule) = changed.snapshots.and_then(|status| status.schedule) {
        print_note(&format!("cluster snapshots in {target} have the schedule '{schedule}' (UTC)"));
    }
    if wait.detach {
        return Ok(Reply::line(format!("cluster snapshot in {target} requested")).note(SHOW_RESULT).note(KEEP_KEY));
    }
    let status = wait_for_result(client, &target, wait.timeout).await?;
    if status.error.is_some() || status.last_success_at.is_none() {
        let cause = status.error.or(status.problem).unwrap_or_else(|| "its request or its target was removed".to_owned());
        let hint = "remove the cause, then run the command again";
        return Err(CliError::failed(format!("the cluster snapshot in {target} failed: {cause}"), hint));
    }
    Ok(Reply::line(format!("cluster snapshot stored in {target}")).note(KEEP_KEY))
}

async fn wait_for_result(client: &Client, name: &Name, limit: Option<Span>) -> Result<BackupStatus, CliError> {
    let check = |targets: Vec<BackupTarget>, display: &mut ProgressDisplay| {
        let target = targets.into_iter().find(|target| target.name == name.as_str()).unwrap_or_default();
        if target.suspended {
            let hint = format!("if the original cluster no longer runs: ring backup target resume {name}");
            return Err(CliError::failed(format!("backup target {name} is suspended, so it gets no snapshot"), hint));
        }
        display.add_row(format!("storing a cluster snapshot in {name}"));
        Ok((!target.snapshot_pending).then(|| target.snapshots.unwrap_or_default()))
    };
    let exit = match poll(limit, async || client.backup_targets().await, check).await {
        Ok(Some(status)) => return Ok(status),
        Ok(None) => Exit::TimedOut,
        Err(CliError::Interrupted) => Exit::Interrupted,
        Err(error) => return Err(error),
    };
    Err(CliError::wait_ended(exit, format!("stopped waiting; the cluster snapshot in {name} continues"), SHOW_RESULT))
}
