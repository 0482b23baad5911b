//! The results of a wait for a release.

use std::time::Duration;

use ring_api::client::Client;
use ring_api::model::{Deployment, Release, ReleaseMember, RollbackRelease, RolloutPhase};
use ring_api::query::LogSearchQuery;
use ring_types::{DeploymentId, DeploymentStatus, Kind, Name, OnReleaseFailure, ReleaseStatus};
use tokio::time::timeout;

use super::deployment::{LAST_LINES, explain, failed_probes, summary};
use crate::commands::wait::goal::has_own_cause;
use crate::commands::wait::release::deployments;
use crate::commands::wait::result::WaitResult;
use crate::error::{CliError, Exit};
use crate::resolve::Named;
use crate::rows::release_title;
use crate::time::format_time;

/// Maximum number of members whose output is shown.
const MAX_CAUSES: usize = 3;
/// Maximum time for the search of one version. A search waits for nodes that do not answer.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time for the dry run of a rollback, which only selects a hint.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(5);

fn failure(message: String, details: Vec<String>, hint: String, exit: Exit) -> CliError {
    CliError::WaitFailed { message, details, hint: Some(hint), exit }
}

fn history_hint(name: &str) -> String {
    format!("show the history with: ring release list {name}")
}

/// The command has the number, because an automatic rollback or another apply can become the newest release.
fn continue_hint(release: &Release) -> String {
    format!("the release continues; keep waiting with: ring release wait {} {}", release.full_name(), release.number)
}

/// The last line of a successful wait.
pub(crate) fn succeeded(release: &Release) -> String {
    let rolls_back = release.number > 1 && release.on_failure == OnReleaseFailure::Rollback;
    let watched = release.watched_until.filter(|until| rolls_back && ring_support::now() < *until);
    let watch =
        watched.map(|until| format!("; ring rolls it back if a changed worker or a route fails before {}", format_time(until)));
    format!("{} succeeded{}", release_title(release), watch.unwrap_or_default())
}

/// The error for a release whose history was deleted, or has grown too much.
pub(crate) fn forgotten(name: &str, number: u64) -> CliError {
    let message = format!("the history of {name} no longer has release {number}, so its result is unknown");
    failure(message, Vec::new(), history_hint(name), Exit::General)
}

/// The error for a running release whose watched members are done.
pub(crate) fn unfinished(release: &Release) -> CliError {
    let message = with_reason(format!("{} has not ended", release_title(release)), release);
    failure(message, Vec::new(), continue_hint(release), Exit::TimedOut)
}

fn with_reason(text: String, release: &Release) -> String {
    if release.message.is_empty() { text } else { format!("{text}: {}", release.message) }
}

/// Replaces the commands for single deployments with those for the release.
pub(crate) fn with_next_step(mut error: CliError, release: &Release) -> CliError {
    let name = release.full_name();
    // The number prevents a later command from promoting a release that no user has tested.
    let selected = format!("{name} --if-release {}", release.number);
    if let CliError::WaitFailed { hint, exit, .. } = &mut error {
        if *exit == Exit::AwaitsPromotion {
            *hint = Some(format!(
                "continue with: ring release promote {selected} --wait; or end it with: ring release abort {selected}"
            ));
        } else if *exit == Exit::TimedOut && release.status == ReleaseStatus::Progressing {
            *hint = Some(continue_hint(release));
        }
    }
    error
}

/// The error for a failed, aborted or superseded release.
pub(crate) async fn bad_end(client: &Client, release: &Release, history: &[Release], members: &WaitResult) -> CliError {
    let (title, name) = (release_title(release), release.full_name());
    if release.status != ReleaseStatus::Failed {
        let newest = history.iter().filter(|one| one.number > release.number).max_by_key(|one| one.number);
        let details = newest.map(|one| format!("the newest release is {}, with the status {}", one.number, one.status));
        let message = with_reason(format!("{title} was {}", release.status), release);
        let details = other_causes(members, &[]).into_iter().chain(details).collect();
        return failure(message, details, history_hint(&name), Exit::General);
    }
    let (mut details, mut explained) = (Vec::new(), Vec::new());
    let causes = release.members.iter().filter(|member| is_cause(member, release, members));
    for (member, id) in causes.filter_map(|member| Some((member, member.id?))).take(MAX_CAUSES) {
        details.extend(cause_lines(client, release, member, id, members).await);
        explained.push(id);
    }
    details.extend(other_causes(members, &explained));
    let has_success = history.iter().any(|one| one.number < release.number && one.status == ReleaseStatus::Succeeded);
    let hint = if release.rollback_to.is_some() {
        history_hint(&name)
    } else if release.on_failure == OnReleaseFailure::Keep && has_success && can_undo(client, release).await {
        format!("correct the cause and apply the manifest again; or undo its finished parts with: ring release rollback {name}")
    } else {
        "correct the cause, then apply the manifest again".to_owned()
    };
    failure(with_reason(format!("{title} failed"), release), details, hint, Exit::General)
}

/// Whether a rollback of this release would change something. A failed update has already returned its own worker.
async fn can_undo(client: &Client, release: &Release) -> bool {
    let mut body = RollbackRelease::default();
    (body.if_release, body.dry_run) = (Some(release.number), true);
    let dry_run = timeout(DRY_RUN_TIMEOUT, client.rollback_release(&release.namespace, &release.name, &body)).await;
    matches!(dry_run, Ok(Ok(reply)) if !reply.changes.is_empty())
}

/// An automatic rollback can delete the failed version before the client has seen its failure. The release still names it.
fn is_cause(member: &ReleaseMember, release: &Release, members: &WaitResult) -> bool {
    is_named(member, release) || members.failed.iter().any(|one| member.id == Some(one.id) && has_failed_itself(one))
}

/// Whether the release names this member as the cause of its failure.
fn is_named(member: &ReleaseMember, release: &Release) -> bool {
    release.failed_member.as_ref() == Some(&member.name)
}

/// One line for each failed member that is not explained yet, because its result line has no cause.
fn other_causes(members: &WaitResult, explained: &[DeploymentId]) -> Vec<String> {
    let others = members.failed.iter().filter(|one| has_own_cause(one) && !explained.contains(&one.id));
    others.map(|one| format!("deployment '{}' {}", one.full_name(), summary(one))).collect()
}

fn has_failed_itself(deployment: &Deployment) -> bool {
    deployment.rollout == Some(RolloutPhase::Failed)
        || (deployment.verdict.needs_new_command() && deployment.status != DeploymentStatus::Deleted)
}

/// The failed health checks and the last output of a member, and its failure unless the message of the release contains it.
async fn cause_lines(
    client: &Client,
    release: &Release,
    member: &ReleaseMember,
    id: DeploymentId,
    members: &WaitResult,
) -> Vec<String> {
    let (namespace, name) = (release.namespace.as_str(), member.name.as_str());
    let (mut lines, mut output) = (Vec::new(), Vec::new());
    let needs_output = !members.followed.contains(&id);
    if let Ok(deployment) = client.deployment(id).await {
        let explanation = explain(client, &deployment, needs_output).await;
        let is_repeated =
            is_named(member, release) && deployment.message.as_deref().is_some_and(|cause| release.message.contains(cause));
        lines.extend((deployment.status != DeploymentStatus::Deleted && !is_repeated).then_some(explanation.message));
        lines.extend(explanation.failed_indexes.map(|ranges| format!("  failed indexes: {ranges}")));
        lines.extend(failed_probes(client, &deployment).await.into_iter().map(|probe| format!("  {probe}")));
        output = explanation.lines;
    }
    if needs_output && output.is_empty() {
        output = timeout(SEARCH_TIMEOUT, archived_lines(client, namespace, id)).await.unwrap_or_default();
    }
    lines.extend((!output.is_empty()).then(|| format!("last output of {namespace}/{name}:")));
    lines.extend(output.iter().map(|line| format!("  {line}")));
    lines
}

/// The last lines of a version whose instances are removed, from the instance that wrote last. Errors are ignored, because the
/// lines only add details to another error.
async fn archived_lines(client: &Client, namespace: &str, id: DeploymentId) -> Vec<String> {
    let Ok(namespace) = Name::new(namespace) else { return Vec::new() };
    let mut query = LogSearchQuery::default();
    (query.deployments, query.all, query.tail) = (vec![id.to_string()], true, Some(LAST_LINES));
    let (mut events, mut lines) = (client.search_logs(&namespace, &query), Vec::new());
    while let Ok(Some(event)) = events.next().await {
        lines.extend(event.line);
        if event.end.is_some() {
            break;
        }
    }
    let last = lines.last().map(|line| line.instance);
    lines.into_iter().filter(|line| Some(line.instance) == last).map(|line| line.line).collect()
}

/// The end of an automatic rollback, as details of the error that has caused it.
pub(crate) fn rollback_lines(rollback: &Release, failure: Option<&CliError>) -> Vec<String> {
    let subject = format!("the automatic rollback to release {}", rollback.rollback_to.unwrap_or_default());
    let Some(error) = failure else { return vec![format!("{subject} succeeded as release {}", rollback.number)] };
    let end = if error.exit() == Exit::TimedOut { "continues" } else { "did not succeed" };
    let details = error.details().into_iter().map(|line| format!("  {line}"));
    [format!("{subject} {end}: {error}")].into_iter().chain(details).collect()
}

/// Names the secrets that the failed release has created. They have no earlier value, and ring deletes no last copy.
pub(crate) async fn new_secrets_line(client: &Client, failed: &Release) -> Option<String> {
    let all = client.secrets(Some(&failed.namespace)).await.ok()?;
    // The secrets and the release have the time of the same log entry.
    let new = all.iter().filter(|secret| secret.created_at == Some(failed.created_at));
    let commands: Vec<_> = new.map(|secret| format!("ring secret delete {}/{}", secret.namespace, secret.name)).collect();
    let subject = format!("the rollback keeps the secrets that release {} has created", failed.number);
    (!commands.is_empty()).then(|| format!("{subject}; remove with: {}", commands.join("; ")))
}

/// Names the workers and scheduled jobs that only the failed release has. A rollback deletes none of them.
pub(crate) async fn kept_line(client: &Client, failed: &Release, rollback: &Release) -> Option<String> {
    let added = failed.members.iter().filter(|member| rollback.members.iter().all(|other| other.name != member.name));
    let added: Vec<_> = added.filter_map(|member| member.id).collect();
    if added.is_empty() {
        return None;
    }
    let all = match deployments(client, failed).await {
        Ok(all) => all,
        Err(error) => return Some(format!("deployments that release {} has added may still run: {error}", failed.number)),
    };
    let is_kept = |one: &&Deployment| added.contains(&one.id) && one.stands() && (one.kind == Kind::Worker || one.is_scheduled());
    let names: Vec<_> = all.iter().filter(is_kept).map(Deployment::full_name).collect();
    let subject = format!("the rollback does not stop {}, which release {} has added", names.join(", "), failed.number);
    (!names.is_empty()).then(|| format!("{subject}; remove with: ring deployment delete {}", names.join(" ")))
}
