//! Unchanged deployments that do not run: finished jobs, and workers that ring does not restart.

use std::collections::BTreeSet;

use ring_api::client::Client;
use ring_api::model::{Applied, ApplyOutcome, Deployment};
use ring_types::{DeploymentId, DeploymentStatus, Kind};

use super::result::full_name;
use crate::commands::explain::{exit_summary, summary};
use crate::commands::wait::WaitTarget;
use crate::error::CliError;
use crate::output::print_note;
use crate::resolve::Named;
use crate::time::format_time;

/// The deployments of a manifest, grouped by how the command handles them.
#[derive(Default)]
pub(super) struct DeploymentGroups {
    /// Deployments that run or start.
    pub(super) active: Vec<WaitTarget>,
    /// Unchanged jobs that have finished.
    pub(super) finished: Vec<Deployment>,
    /// The failed ones of them.
    pub(super) failed_jobs: Vec<WaitTarget>,
    /// Unchanged workers that ring does not restart.
    pub(super) stopped: Vec<Deployment>,
    /// Unchanged deployments that wait for their first instance, and so have no image yet.
    pub(super) unstarted: BTreeSet<DeploymentId>,
}

/// Groups the deployments, and prints which unchanged jobs did not run.
pub(super) async fn group(client: &Client, applied: &[Applied]) -> Result<DeploymentGroups, CliError> {
    let mut groups = DeploymentGroups::default();
    for one in applied {
        let watched = (one.id, full_name(one));
        if one.outcome != ApplyOutcome::Unchanged {
            groups.active.push(watched);
            continue;
        }
        let deployment = client.deployment(one.id).await?;
        if deployment.status == DeploymentStatus::Pending && deployment.instances.is_empty() && deployment.image_digest.is_none()
        {
            groups.unstarted.insert(one.id);
        }
        match (deployment.kind, deployment.status) {
            (Kind::Job, DeploymentStatus::Completed) => groups.finished.push(deployment),
            (Kind::Job, DeploymentStatus::Failed) => {
                groups.finished.push(deployment);
                groups.failed_jobs.push(watched);
            }
            (Kind::Worker, DeploymentStatus::Completed) => {
                let name = deployment.full_name();
                print_note(&format!(
                    "{name} has exited with code 0, and an unchanged apply does not start it again\nhint: start it with: ring start {name}"
                ));
                groups.active.push(watched);
            }
            (Kind::Worker, _) if deployment.verdict.needs_new_command() => groups.stopped.push(deployment),
            _ => groups.active.push(watched),
        }
    }
    if groups.finished.len() > MAX_NOTES {
        print_note(&skipped_summary(groups.finished.len(), groups.failed_jobs.len()));
    } else {
        for job in &groups.finished {
            print_note(&skipped_note(job));
        }
    }
    Ok(groups)
}

/// With more unchanged jobs than this, only their number is printed.
const MAX_NOTES: usize = 5;

fn skipped_summary(jobs: usize, failed: usize) -> String {
    let ends = if failed == 0 { "all of them had completed".to_owned() } else { format!("{failed} of them had failed") };
    format!(
        "{jobs} jobs did not run again, because they are unchanged; {ends}\nhint: to run them again, add --rerun to this command"
    )
}

/// The message for an unchanged job: its last result, and how to run it again.
fn skipped_note(job: &Deployment) -> String {
    let name = job.full_name();
    let at = job.exit_status.as_ref().and_then(|exit| exit.finished_at).unwrap_or(job.updated_at);
    let end = Some(exit_summary(job)).filter(|end| !end.is_empty()).map_or_default(|end| format!(": {end}"));
    format!(
        "job {name} did not run again, because it is unchanged. Its last run {} at {}{end}.\n\
         hint: run it again with: ring deployment rerun {name}, or apply with --rerun",
        job.status,
        format_time(at)
    )
}

/// The error for unchanged workers that do not run.
pub(super) fn not_restarted_error(stopped: &[Deployment]) -> CliError {
    let names: Vec<_> = stopped.iter().map(Deployment::full_name).collect();
    let restart: Vec<_> = names.iter().map(|name| format!("ring deployment restart {name}")).collect();
    CliError::Failed {
        message: format!("ring has stopped restarting {}, and an unchanged manifest does not restart it", names.join(", ")),
        details: stopped.iter().map(|one| format!("{} is {}", one.full_name(), summary(one))).collect(),
        hint: Some(format!("restart it with: {}", restart.join("; "))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::{job, worker};

    #[test]
    fn an_old_result_is_not_reported_as_new() {
        let completed = Deployment { status: DeploymentStatus::Completed, ..job() };
        let text = skipped_note(&completed);
        assert!(
            text.starts_with("job production/migrate did not run again, because it is unchanged. Its last run completed at ")
        );
        assert!(
            text.contains(": exit code 7 after 3.2s on host-1.\n") && text.contains("ring deployment rerun production/migrate")
        );
    }

    #[test]
    fn a_worker_that_does_not_run_is_a_failure_with_the_next_step() {
        let stopped =
            Deployment { status: DeploymentStatus::CrashLoopBackOff, message: Some("exited with code 1".into()), ..worker() };
        let shown = not_restarted_error(&[stopped]).report();
        assert_eq!(shown.details, ["production/api is crash_loop_back_off: exited with code 1"]);
        assert_eq!(shown.hint.as_deref(), Some("restart it with: ring deployment restart production/api"));
    }
}
