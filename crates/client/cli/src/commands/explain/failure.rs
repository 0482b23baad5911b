//! The error for a wait that was not successful.

use ring_api::model::Deployment;
use ring_types::DeploymentStatus;

use super::deployment::{Explanation, explain, failed_probes, is_crashing, last_lines, state_summary};
use crate::commands::wait::goal::{Until, has_own_cause};
use crate::commands::wait::old_instances;
use crate::commands::wait::request::Wait;
use crate::commands::wait::result::{Causes, WaitResult};
use crate::commands::wait::stall::STALL_TIMEOUT;
use crate::error::{CliError, Exit};
use crate::resolve::Named;
use crate::rows::canary_summary;
use crate::time::format_duration;

/// The result of a worker whose wait another request has made pointless.
pub(crate) const SCALED_TO_ZERO: &str = "was scaled to zero by another request before its replicas were ready";

impl WaitResult {
    /// Names the version that has taken the place of the watched one.
    pub(crate) fn superseded(&self, name: &str) -> Option<String> {
        self.successors.get(name).map(|id| format!("was superseded: another request has made version {id} the current one"))
    }

    /// Describes a failure that only another request has caused.
    pub(crate) fn other_request(&self, failed: &Deployment) -> Option<String> {
        if failed.status == DeploymentStatus::Running && failed.desired_replicas == 0 && !failed.is_stopped() {
            return Some(SCALED_TO_ZERO.to_owned());
        }
        self.superseded(&failed.full_name())
    }

    /// The error for canaries that wait for a user.
    fn paused(&self) -> CliError {
        let waiting: Vec<_> = self.last.iter().filter_map(|one| Some((one.full_name(), self.canaries.of(one)?))).collect();
        let names: Vec<_> = waiting.iter().map(|(name, _)| name.as_str()).collect();
        let message = format!("the update of {} needs a promotion", names.join(", "));
        let details = waiting.iter().map(|(name, canary)| format!("{name}: canary {}", canary_summary(canary))).collect();
        let name = if let [only] = names[..] { only } else { "NAME" };
        let hint =
            format!("continue with: ring deployment promote {name} --wait; or end it with: ring deployment rollback {name}");
        CliError::WaitFailed { message, details, hint: Some(hint), exit: Exit::AwaitsPromotion }
    }

    async fn explain(&self, wait: &Wait<'_>, deployment: &Deployment) -> Explanation {
        explain(wait.client, deployment, !self.followed.contains(&deployment.id)).await
    }

    /// Creates the error, with the last output of the failed deployments.
    pub(crate) async fn failure(&self, wait: &Wait<'_>) -> CliError {
        if self.exit() == Exit::AwaitsPromotion {
            return self.paused();
        }
        if self.total == 1 {
            return match (self.failed.first(), self.deleted.first()) {
                (Some(deployment), _) => match self.other_request(deployment) {
                    Some(cause) => overtaken(&deployment.full_name(), &cause),
                    None => self.explain(wait, deployment).await.into(),
                },
                (None, Some(name)) if let Some(cause) = self.superseded(name) => overtaken(name, &cause),
                (None, Some(name)) => {
                    let message = format!("deployment '{name}' was deleted");
                    CliError::Failed { message, details: Vec::new(), hint: None }
                }
                (None, None) => self.unfinished(wait).await,
            };
        }
        let (mut details, mut hint) = (Vec::new(), None);
        for deployment in &self.failed {
            let explanation = self.explain(wait, deployment).await;
            if self.causes == Causes::InError && has_own_cause(deployment) {
                details.push(explanation.message);
            }
            details.extend(
                explanation.failed_indexes.iter().map(|ranges| format!("failed indexes of {}: {ranges}", deployment.full_name())),
            );
            details.extend(output_section(deployment, &explanation.lines));
            hint.get_or_insert(explanation.hint);
        }
        details.extend(self.open_lines(wait).await);
        CliError::WaitFailed {
            message: self.summary(wait),
            details,
            hint: self.continue_hint(wait.until).or(hint),
            exit: self.exit(),
        }
    }

    /// `1 of 3 deployments failed: ci/test; 1 of 3 deployments not done after 5m: ci/lint`
    fn summary(&self, wait: &Wait<'_>) -> String {
        let failed: Vec<_> = self.failed.iter().map(Deployment::full_name).chain(self.deleted.iter().cloned()).collect();
        let open: Vec<_> = self.open.iter().map(|(_, name)| name.clone()).collect();
        let timed_out = || format!("not {} after {}", goal_text(wait), waited_time(wait));
        let not_done = if self.is_paused() { "not promoted".to_owned() } else { timed_out() };
        let parts = [(failed, "failed"), (open, not_done.as_str())].into_iter().filter(|(names, _)| !names.is_empty());
        let parts =
            parts.map(|(names, what)| format!("{} of {} deployments {what}: {}", names.len(), self.total, names.join(", ")));
        parts.collect::<Vec<_>>().join("; ")
    }

    /// The error for a single deployment that is not finished.
    async fn unfinished(&self, wait: &Wait<'_>) -> CliError {
        let names: Vec<_> = self.open.iter().map(|(_, name)| format!("'{name}'")).collect();
        let message = format!("deployment {} is not {} after {}", names.join(", "), goal_text(wait), waited_time(wait));
        CliError::WaitFailed {
            message,
            details: self.open_lines(wait).await,
            hint: self.continue_hint(wait.until),
            exit: Exit::TimedOut,
        }
    }

    /// The state of each open deployment, with its failed health checks and the output of its last crash.
    async fn open_lines(&self, wait: &Wait<'_>) -> Vec<String> {
        let mut lines = Vec::new();
        for deployment in &self.last {
            lines.push(format!("{} is {}", deployment.full_name(), state_summary(deployment)));
            lines.extend(self.canaries.of(deployment).map(|canary| format!("  canary {}", canary_summary(canary))));
            lines.extend(old_instances::awaited(deployment, &self.old).map(|left| format!("  ring {}", left.wait_text())));
            lines.extend(failed_probes(wait.client, deployment).await.into_iter().map(|probe| format!("  {probe}")));
            // Restarts have no limit by default, so the wait for a crashing worker ends with a timeout.
            if is_crashing(deployment) {
                lines.extend(output_section(deployment, &last_lines(wait.client, deployment, None).await));
            }
        }
        lines
    }

    /// The commands have ids, because a name can select another version later. With `&&`, no success hides an earlier failure.
    fn continue_hint(&self, until: Until) -> Option<String> {
        let option = if let Until::Status(status) = until { format!(" --for {status}") } else { String::new() };
        let commands: Vec<_> = self.open.iter().map(|(id, _)| format!("ring deployment wait {id}{option}")).collect();
        let subject = if commands.len() == 1 { "the deployment continues" } else { "the deployments continue" };
        (!commands.is_empty()).then(|| format!("{subject}; keep waiting with: {}", commands.join(" && ")))
    }
}

/// The error for a wait that another request has ended.
pub(crate) fn overtaken(name: &str, cause: &str) -> CliError {
    let hint = format!("show the current version with: ring deployment inspect {name}");
    CliError::Failed { message: format!("deployment '{name}' {cause}"), details: Vec::new(), hint: Some(hint) }
}

/// The output of a deployment below a heading. Empty without output.
fn output_section(deployment: &Deployment, lines: &[String]) -> Vec<String> {
    let heading = (!lines.is_empty()).then(|| format!("last output of {}:", deployment.full_name()));
    heading.into_iter().chain(lines.iter().map(|line| format!("  {line}"))).collect()
}

fn goal_text(wait: &Wait<'_>) -> String {
    match wait.until {
        Until::Started => "started".to_owned(),
        Until::Done => "done".to_owned(),
        Until::Status(status) => status.to_string(),
    }
}

fn waited_time(wait: &Wait<'_>) -> String {
    wait.timeout.map_or_else(
        || format!("{} without progress", format_duration(STALL_TIMEOUT.into())),
        |limit| format_duration(limit.into()),
    )
}
