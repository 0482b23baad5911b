//! Describes deployments in sentences and table rows.

use std::collections::BTreeSet;

use ring_api::client::Client;
use ring_api::model::{Cause, Deployment, ExitStatus, HealthCheckStatus, Instance, Phase};
use ring_api::query::{HealthCheckQuery, LogQuery};
use ring_types::{DeploymentStatus, InstanceId, Kind, Reason, StopCause};

use super::indexes;
use crate::commands::scheduled::{schedule_of, start_hint};
use crate::commands::wait::goal::{has_start_problem, is_successful, last_crash};
use crate::error::CliError;
use crate::resolve::Named;
use crate::rows::status_word;
use crate::text::in_words;
use crate::time::format_duration;

/// Number of log lines that are shown for a failed deployment.
pub(crate) const LAST_LINES: u32 = 20;

/// The reason for a problem, and the next step.
pub(crate) struct Explanation {
    pub(crate) message: String,
    /// The failed indexes of a parallel job, as ranges.
    pub(crate) failed_indexes: Option<String>,
    /// The last lines of output.
    pub(crate) lines: Vec<String>,
    pub(crate) hint: String,
}

impl Explanation {
    /// Replaces the next step.
    pub(crate) fn with_hint(self, hint: String) -> Self {
        Self { hint, ..self }
    }

    /// Formats the explanation as a single warning.
    fn warning(&self) -> String {
        let lines: Vec<_> = self.lines.iter().map(|line| format!("\n  {line}")).collect();
        format!("{}{}\nhint: {}", self.message, lines.concat(), self.hint)
    }
}

impl From<Explanation> for CliError {
    fn from(explanation: Explanation) -> Self {
        let Explanation { message, failed_indexes, mut lines, hint } = explanation;
        lines.extend(failed_indexes.map(|ranges| format!("failed indexes: {ranges}")));
        Self::Failed { message, details: lines, hint: Some(hint) }
    }
}

/// Explains the status of a deployment. With `logs`, it includes the last lines of output.
pub(crate) async fn explain(client: &Client, deployment: &Deployment, logs: bool) -> Explanation {
    let state = last_crash(deployment).map_or_else(|| summary(deployment), |exit| crash_summary(deployment, exit));
    let message = format!("deployment '{}' {state}", deployment.full_name());
    let failed = indexes::failed(client, deployment).await;
    // A parallel job shows only the output of its first failed index.
    let index = failed.first().copied();
    let lines = if logs && (index.is_some() || deployment.indexes.is_none()) {
        last_lines(client, deployment, index).await
    } else {
        Vec::new()
    };
    Explanation { message, failed_indexes: index.map(|_| indexes::ranges(&failed)), lines, hint: hint(deployment) }
}

/// A warning with the last output for each deployment that has not started well.
pub(crate) async fn start_warnings(client: &Client, deployments: &[Deployment]) -> Vec<String> {
    let mut warnings = Vec::new();
    for deployment in deployments.iter().filter(|deployment| has_start_problem(deployment)) {
        warnings.push(explain(client, deployment, true).await.warning());
    }
    warnings
}

/// `has crashed: exit code 1 after 20ms on host-1; ring restarts it`
fn crash_summary(deployment: &Deployment, exit: &ExitStatus) -> String {
    // The exit status of an instance that a health check has stopped does not show the cause.
    let check = deployment.message.as_deref().filter(|_| deployment.reason == Some(Reason::Unhealthy));
    let is_last = deployment.restart.max == 0 || deployment.status.is_final();
    let next = if is_last { "its restart policy allows no further start" } else { "ring restarts it" };
    format!("has crashed: {}; {}", describe_exit(exit), check.unwrap_or(next))
}

/// Missing logs are not an error: the deployment may not have started, or its node may be lost.
pub(crate) async fn last_lines(client: &Client, deployment: &Deployment, index: Option<u32>) -> Vec<String> {
    let query = LogQuery { tail: Some(LAST_LINES), index, ..LogQuery::default() };
    let (mut lines, _) = client.logs(deployment.id, &query).await.unwrap_or_default();
    let with_output: BTreeSet<_> = lines.iter().map(|line| line.instance).collect();
    if let Some(instance) = failed_instance(deployment, &with_output) {
        lines.retain(|line| line.instance == instance);
    }
    let surplus = lines.len().saturating_sub(LAST_LINES as usize);
    let label = index.map_or_default(|index| format!("index {index} | "));
    lines.into_iter().skip(surplus).map(|line| format!("{label}{}", line.line)).collect()
}

/// The instance that explains the failure of a worker: the newest that has crashed, else the newest that is not ready. The output
/// of all instances would repeat the cause for each crash, or hide it between the lines of healthy replicas.
fn failed_instance(deployment: &Deployment, with_output: &BTreeSet<InstanceId>) -> Option<InstanceId> {
    let candidates = deployment.instances.iter().filter(|one| deployment.kind == Kind::Worker && with_output.contains(&one.id));
    candidates.min_by_key(|one| (!has_crashed(one), one.ready)).map(|one| one.id)
}

/// The last probe of each failed health check. Equal results of several instances appear once.
pub(crate) async fn failed_probes(client: &Client, deployment: &Deployment) -> Vec<String> {
    if deployment.health_checks.is_empty() {
        return Vec::new();
    }
    let probes = client.health_checks(deployment.id, HealthCheckQuery { latest: true, limit: None }).await.unwrap_or_default();
    let failed = probes.iter().filter(|probe| matches!(probe.status, HealthCheckStatus::Failed | HealthCheckStatus::Timeout));
    let mut lines: Vec<_> = failed
        .map(|probe| {
            let kind = probe.check_type.as_deref().unwrap_or("health");
            let seen = probe.message.as_deref().unwrap_or(probe.status.as_str());
            format!("{kind} check {} fails: {seen}", probe.check.unwrap_or_default())
        })
        .collect();
    lines.sort_unstable();
    lines.dedup();
    lines
}

/// A row with the name, status, ready replicas, old instances, nodes and message of a deployment.
pub(crate) fn row(deployment: &Deployment, old: u32, width: usize) -> String {
    let replicas = match deployment.kind {
        Kind::Worker => format!("{}/{}", deployment.ready_replicas, deployment.desired_replicas),
        Kind::Job => deployment.indexes.map_or_default(indexes::progress),
    };
    let reason = deployment.message.iter().cloned();
    let nodes = Some(deployment.nodes().join(",")).filter(|nodes| !nodes.is_empty());
    let rest = (old > 0).then(|| format!("{old} old left")).into_iter().chain(nodes).chain(reason);
    let (name, rest) = (deployment.full_name(), rest.collect::<Vec<_>>().join("  "));
    let text = format!("{name:<width$}  {:<9}  {replicas:>5}  {rest}", status_word(deployment));
    text.trim_end().to_owned()
}

/// The state of a deployment in a sentence: `running, 0 of 1 ready: health check 0 (http) failed`.
pub(crate) fn state_summary(deployment: &Deployment) -> String {
    let replicas = match deployment.kind {
        Kind::Worker => format!(", {} of {} ready", deployment.ready_replicas, deployment.desired_replicas),
        Kind::Job => deployment.indexes.map_or_default(|counts| format!(", {}", indexes::progress(counts))),
    };
    let reason = deployment.message.clone().or_else(|| deployment.reason.map(|reason| in_words(reason.as_str())));
    let reason = reason.map_or_default(|reason| format!(": {reason}"));
    format!("{}{replicas}{reason}", deployment.status)
}

/// The status of a deployment and its reason: `failed: exit code 7 after 3.2s on host-1`.
pub(crate) fn summary(deployment: &Deployment) -> String {
    if deployment.is_scheduled() || deployment.is_stopped() {
        return format!("is {}", status_word(deployment));
    }
    if deployment.kind == Kind::Worker && deployment.status == DeploymentStatus::Running && deployment.desired_replicas == 0 {
        return "has no replicas, so nothing has tested it".to_owned();
    }
    let facts = exit_summary(deployment);
    let cause = if is_successful(deployment.status) { None } else { further_cause(deployment, &facts) };
    let parts: Vec<_> = [Some(facts).filter(|facts| !facts.is_empty()), cause].into_iter().flatten().collect();
    if parts.is_empty() { deployment.status.to_string() } else { format!("{}: {}", deployment.status, parts.join("; ")) }
}

/// The exit status of a job: `exit code 7 after 3.2s on host-1`. Empty if the job has not ended.
pub(crate) fn exit_summary(deployment: &Deployment) -> String {
    let Some(exit) = &deployment.exit_status else { return String::new() };
    if let Some(counts) = deployment.indexes {
        return format!("{}/{} indexes completed", counts.completed, counts.total());
    }
    describe_exit(exit)
}

fn describe_exit(exit: &ExitStatus) -> String {
    let mut parts = Vec::new();
    match (exit.signal, exit.code) {
        (Some(signal), _) if exit.oom_killed => parts.push(format!("out of memory, ended by signal {signal}")),
        (Some(signal), code) => {
            let shell = code.map_or_default(|code| format!(" (exit code {code})"));
            parts.push(format!("ended by signal {signal}{shell}"));
        }
        (None, Some(code)) => parts.push(format!("exit code {code}")),
        (None, None) => parts.extend(exit.reason.as_deref().map(in_words)),
    }
    if let (Some(start), Some(end)) = (exit.started_at, exit.finished_at) {
        parts.push(format!("after {}", format_duration(end.since(start))));
    }
    parts.extend(exit.node.as_ref().map(|node| format!("on {node}")));
    parts.join(" ")
}

/// The part of the message or the reason that the text of the exit status does not contain.
fn further_cause(deployment: &Deployment, facts: &str) -> Option<String> {
    // The facts of a parallel job are counts, not its exit status.
    let exit = deployment.exit_status.as_ref().filter(|_| deployment.indexes.is_none());
    let Some(message) = deployment.message.as_deref() else {
        let names_the_exit =
            |reason: &Reason| exit.is_some() && matches!(reason, Reason::ExitCode | Reason::Signal | Reason::OomKilled);
        let reason = deployment.reason.filter(|reason| !names_the_exit(reason));
        return reason.map(|reason| in_words(reason.as_str())).filter(|words| !facts.contains(words));
    };
    let repeated = match exit.map(|exit| (exit.signal, exit.code)) {
        Some((Some(signal), _)) => format!("killed by signal {signal}"),
        Some((None, Some(code))) => format!("exited with code {code}"),
        _ => return Some(message.to_owned()),
    };
    match message.strip_prefix(&repeated) {
        Some("") => None,
        // Without the colon, the number only starts with the same digits.
        rest => Some(rest.and_then(|rest| rest.strip_prefix(": ")).unwrap_or(message).to_owned()),
    }
}

fn hint(deployment: &Deployment) -> String {
    let name = deployment.full_name();
    // The name selects the current version, so a failed or replaced version needs its id.
    let version = if deployment.stands() { name.clone() } else { deployment.id.to_string() };
    match deployment.status {
        _ if let Some(schedule) = schedule_of(deployment).filter(|_| deployment.is_scheduled()) => start_hint(&schedule),
        DeploymentStatus::Failed if deployment.reason == Some(Reason::DependencyFailed) => {
            format!("continue the run from its failed steps with: ring deployment rerun {name} --failed")
        }
        _ if deployment.is_stopped() => format!("start it with: ring start {name}"),
        _ if deployment.reason == Some(Reason::NoMatchingNode) => {
            "compare its placement and runtime with: ring node list -o wide".to_owned()
        }
        _ if last_crash(deployment).is_some() => format!("show the complete output with: ring logs {version}"),
        DeploymentStatus::Failed if deployment.reason == Some(Reason::Cancelled) => {
            format!("run it again with: ring deployment rerun {name}")
        }
        DeploymentStatus::Pending if deployment.reason == Some(Reason::DependencyWaiting) => {
            format!("it starts automatically after its dependencies; wait for it with: ring deployment wait {}", deployment.id)
        }
        DeploymentStatus::ConfigError if deployment.options.schedule.is_some() => {
            "change the field schedule, then run: ring apply FILE".to_owned()
        }
        DeploymentStatus::Failed
            if deployment.indexes.is_some_and(|counts| counts.failed > 0) && deployment.reason != Some(Reason::Replaced) =>
        {
            format!("repeat the failed indexes with: ring deployment rerun {name} --failed")
        }
        DeploymentStatus::Pending if deployment.placement_blocked => {
            format!(
                "it starts automatically when a suitable node is available; wait for it with: ring deployment wait {}",
                deployment.id
            )
        }
        DeploymentStatus::Pending
            if matches!(deployment.verdict.cause, Some(Cause::DependencyFailed | Cause::DependencyMissing)) =>
        {
            "it starts automatically when its dependency is applied again and succeeds".to_owned()
        }
        DeploymentStatus::ImagePullBackOff if deployment.image.starts_with(ring_types::image::PREFIX) => {
            format!("push or apply the image again; see: ring image list -n {}", deployment.namespace)
        }
        DeploymentStatus::ImagePullBackOff => {
            format!(
                "check the image name '{}' and the registry credentials in `config`; a local image needs: ring image push",
                deployment.image
            )
        }
        DeploymentStatus::ConfigError => {
            let namespace = &deployment.namespace;
            format!("create missing secrets with: ring secret create NAME -n {namespace}; see: ring secret list -n {namespace}")
        }
        DeploymentStatus::InsufficientResources => "show the resources of the nodes with: ring node list -o wide".to_owned(),
        DeploymentStatus::Failed | DeploymentStatus::CrashLoopBackOff => {
            format!("show the complete output with: ring logs {version}")
        }
        _ => format!("show the events with: ring deployment events {version}"),
    }
}

/// Returns whether an instance of a worker has ended by itself or because of a health check.
fn has_crashed(instance: &Instance) -> bool {
    instance.exit_status.is_some() && matches!(instance.stop_cause, None | Some(StopCause::Unhealthy | StopCause::StoppedByCheck))
}

/// Returns whether a worker is not ready and has a crashed instance.
pub(crate) fn is_crashing(deployment: &Deployment) -> bool {
    deployment.kind == Kind::Worker && deployment.verdict.phase != Phase::Done && deployment.instances.iter().any(has_crashed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::{job, worker};

    #[test]
    fn a_row_has_columns() {
        assert_eq!(row(&worker(), 0, 18), "production/api      running      2/3  host-1,host-2");
        assert_eq!(row(&worker(), 2, 14), "production/api  running      2/3  2 old left  host-1,host-2");
        let mut waits = worker();
        waits.status = DeploymentStatus::Pending;
        waits.instances = Vec::new();
        waits.message = Some("no suitable node for 3 of its instances".to_owned());
        assert_eq!(row(&waits, 0, 14), "production/api  pending      2/3  no suitable node for 3 of its instances");
    }

    #[test]
    fn the_output_of_a_worker_comes_from_its_failed_instance() {
        let mut worker = worker();
        let (ready, unready) = (worker.instances[0].id, worker.instances[1].id);
        let both = BTreeSet::from([ready, unready]);
        assert_eq!(failed_instance(&worker, &both), Some(unready));
        worker.instances[0].exit_status = job().exit_status;
        assert_eq!(failed_instance(&worker, &both), Some(ready), "a crash has priority");
        assert_eq!(failed_instance(&worker, &BTreeSet::from([unready])), Some(unready), "the crashed one has no output");
        assert_eq!(failed_instance(&job(), &BTreeSet::from([job().instances[0].id])), None, "a job shows all attempts");
    }

    #[test]
    fn the_state_text_counts_ready_instances() {
        let mut worker = worker();
        (worker.ready_replicas, worker.reason) = (1, Some(Reason::NotPlaced));
        assert_eq!(state_summary(&worker), "running, 1 of 3 ready: not placed");
        assert_eq!(state_summary(&Deployment { status: DeploymentStatus::Running, ..job() }), "running");
    }

    #[test]
    fn a_summary_contains_the_outcome() {
        let mut job = job();
        assert_eq!(summary(&job), "failed: exit code 7 after 3.2s on host-1");
        let exit = job.exit_status.as_mut().unwrap();
        (exit.code, exit.signal, exit.oom_killed) = (Some(137), Some(9), true);
        assert_eq!(summary(&job), "failed: out of memory, ended by signal 9 after 3.2s on host-1");
        let exit = job.exit_status.as_mut().unwrap();
        (exit.code, exit.signal, exit.oom_killed, exit.started_at) = (None, None, false, None);
        exit.reason = Some("node_lost".into());
        job.reason = Some(ring_types::Reason::NodeLost);
        assert_eq!(summary(&job), "failed: node lost on host-1");
    }

    #[test]
    fn a_summary_names_the_exit_status_once() {
        for (signal, reason, message, expected) in [
            (None, Reason::ExitCode, None, ""),
            (None, Reason::ExitCode, Some("exited with code 7"), ""),
            (None, Reason::ExitCode, Some("exited with code 7: no such file"), "; no such file"),
            (None, Reason::ExitCode, Some("exited with code 70"), "; exited with code 70"),
            (Some(9), Reason::Signal, Some("killed by signal 9"), ""),
            (Some(9), Reason::Timeout, None, "; timeout"),
        ] {
            let mut job = Deployment { reason: Some(reason), message: message.map(str::to_owned), ..job() };
            job.exit_status.as_mut().unwrap().signal = signal;
            assert_eq!(summary(&job), format!("failed: {}{expected}", exit_summary(&job)));
        }
    }

    #[test]
    fn a_hint_has_the_id_only_if_the_name_selects_another_version() {
        assert_eq!(hint(&job()), "show the complete output with: ring logs production/migrate");
        assert_eq!(hint(&worker()), "show the events with: ring deployment events production/api");
        let failed =
            Deployment { rollout: Some(ring_api::model::RolloutPhase::Failed), status: DeploymentStatus::Failed, ..worker() };
        assert_eq!(hint(&failed), format!("show the complete output with: ring logs {}", failed.id));
    }

    #[test]
    fn the_hint_for_a_missing_secret_names_its_namespace() {
        let hint = hint(&Deployment { status: DeploymentStatus::ConfigError, ..worker() });
        assert!(hint.contains("ring secret create NAME -n production;"), "{hint}");
    }
}
