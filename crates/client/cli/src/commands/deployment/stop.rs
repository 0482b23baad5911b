//! `ring stop`: stops workers and cancels jobs, without deleting them.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use ring_api::client::Client;
use ring_api::model::{ApplyOutcome, Deployment, Instance};
use ring_api::query::DeploymentQuery;
use ring_types::{DeploymentStatus, InstanceState, Kind, Span};
use tokio::time::Instant;

use super::lookup::find_in;
use crate::commands::explain::summary;
use crate::commands::namespaced::{NamespaceArg, collect_failures};
use crate::commands::poll::poll;
use crate::completion::{NamesOf, names};
use crate::error::{CliError, Exit};
use crate::output::{ProgressDisplay, Reply, print_data, print_note};
use crate::resolve::Named;
use crate::time::{format_duration, parse_duration};

/// Default waiting time in addition to `stop_grace`.
const EXTRA_TIME: Span = Span::seconds(60);

/// Without a terminal, progress is printed only for a stop that takes longer.
const QUIET_TIME: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct Stop {
    /// Names, NAMESPACE/NAME, ids, or unique prefixes of ids
    #[arg(required = true, value_name = "NAME", add = names(NamesOf::Deployments))]
    ids: Vec<String>,
    #[command(flatten)]
    scope: NamespaceArg,
    /// Only this slot of a worker, from 0; it stays stopped until `ring start` or the next version
    #[arg(long, value_name = "N")]
    slot: Option<u32>,
    /// Do not wait until the instances have ended
    #[arg(long)]
    detach: bool,
    /// Maximum waiting time, such as 10m; the stop continues (exit code 124) [default: stop_grace plus 1m]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, conflicts_with = "detach")]
    timeout: Option<Span>,
}

/// Requests all stops first, so that the deployments stop at the same time. A failure does not affect the others.
pub(crate) async fn run(client: &Client, args: Stop) -> Result<Reply, CliError> {
    if let Some(slot) = args.slot {
        let [reference] = args.ids.as_slice() else {
            return Err(CliError::Usage("--slot selects a slot of one deployment: name only one".to_owned()));
        };
        let worker = find_in(client, args.scope.as_deref(), reference).await?;
        let limit = args.timeout.unwrap_or_else(|| default_timeout(&worker));
        return super::slot::stop(client, &worker, slot, (!args.detach).then_some(limit)).await;
    }
    let (mut requested, mut failures) = (Vec::new(), Vec::new());
    for reference in &args.ids {
        match StopRequest::send(client, args.scope.as_deref(), reference).await {
            Ok(request) => requested.push(request),
            Err(error) => failures.push(error),
        }
    }
    for request in &requested {
        let result = if args.detach { Ok(request.detached_line()) } else { request.wait(client, args.timeout).await };
        match result {
            Ok(line) => print_data(&line)?,
            Err(CliError::Interrupted) => return Err(CliError::Interrupted),
            Err(error) => failures.push(error),
        }
    }
    collect_failures(args.ids.len(), failures)
}

fn default_timeout(deployment: &Deployment) -> Span {
    Span(deployment.stop_grace.map_or(0, |grace| grace.0).saturating_add(EXTRA_TIME.0))
}

/// A committed stop.
struct StopRequest {
    /// The deployment before the stop.
    deployment: Deployment,
    /// False if the deployment was stopped already, or the job had ended.
    has_effect: bool,
    sent_at: Instant,
}

impl StopRequest {
    async fn send(client: &Client, namespace: Option<&str>, reference: &str) -> Result<Self, CliError> {
        let deployment = find_in(client, namespace, reference).await?;
        let reply = client.stop_deployment(deployment.id).await?;
        let has_effect = reply.deployments.iter().any(|one| one.outcome != ApplyOutcome::Unchanged);
        Ok(Self { deployment, has_effect, sent_at: Instant::now() })
    }

    fn detached_line(&self) -> String {
        let state = if self.has_effect { "is stopping" } else { "unchanged" };
        format!("deployment {} {state}", self.deployment.full_name())
    }

    /// Waits until no instance runs, and returns the line with the result.
    async fn wait(&self, client: &Client, timeout: Option<Span>) -> Result<String, CliError> {
        let deployment = &self.deployment;
        let limit = timeout.unwrap_or_else(|| default_timeout(deployment));
        // A replaced version can still have instances, and they use the same data.
        let (namespaces, name) = (vec![deployment.namespace.clone()], Some(deployment.name.clone()));
        let query = DeploymentQuery { namespaces, name, ..Default::default() };
        let (mut waits_for, mut is_printed) = (String::new(), false);
        let check = |versions: Vec<Deployment>, display: &mut ProgressDisplay| {
            let result = self.result(&versions)?;
            if result.is_none() {
                waits_for = progress(deployment, &versions);
                display.add_row(crate::output::with_options(&waits_for));
                if !display.is_visible() && !is_printed && self.sent_at.elapsed() >= QUIET_TIME {
                    print_note(&waits_for);
                    is_printed = true;
                }
            }
            Ok(result)
        };
        let result = poll(Some(limit), async || client.deployments(&query).await, check).await?;
        let name = deployment.full_name();
        result.ok_or_else(|| CliError::WaitFailed {
            message: format!("deployment '{name}' has not stopped after {}", format_duration(limit)),
            details: Some(waits_for).filter(|text| !text.is_empty()).into_iter().collect(),
            hint: Some(format!("the stop continues; check the nodes with: ring nodes, and keep waiting with: ring stop {name}")),
            exit: Exit::TimedOut,
        })
    }

    /// The line for a finished stop. None while an instance is running.
    fn result(&self, versions: &[Deployment]) -> Result<Option<String>, CliError> {
        let name = self.deployment.full_name();
        let is_other_current = |one: &Deployment| one.id != self.deployment.id && one.stands();
        let current = versions.iter().find(|one| one.id == self.deployment.id && one.stands());
        let is_work = |one: &Deployment| one.kind == Kind::Job || one.status == DeploymentStatus::Completed;
        let may_run = |one: &Deployment| !is_work(one) && !one.is_stopped();
        if versions.iter().any(is_other_current) || current.is_some_and(may_run) {
            let message = format!("deployment '{name}' is not stopped: another command has started or replaced it");
            let hint = Some(format!("show the cause with: ring deployment events {name}"));
            return Err(CliError::Failed { message, details: Vec::new(), hint });
        }
        let is_open_job = current.is_some_and(|one| one.kind == Kind::Job && !one.status.is_final());
        if is_open_job || instances(versions).any(|instance| instance.status.is_live()) {
            return Ok(None);
        }
        let lost: Vec<_> = instances(versions).filter(|instance| instance.status == InstanceState::Lost).collect();
        if !lost.is_empty() {
            return Err(CliError::Failed {
                message: format!("deployment '{name}' may still run: ring has lost {}", describe(&lost)),
                details: Vec::new(),
                hint: Some("ring stops a lost instance when its node returns; show the nodes with: ring nodes".to_owned()),
            });
        }
        Ok(Some(match current {
            None => format!("deployment {name} deleted"),
            Some(job) if is_work(job) && !self.has_effect => {
                format!("deployment {name} has ended already: {}", summary(job))
            }
            Some(job) if job.kind == Kind::Job => format!("deployment {name} {}", summary(job)),
            Some(_) => format!("deployment {name} stopped"),
        }))
    }
}

fn instances(versions: &[Deployment]) -> impl Iterator<Item = &Instance> {
    versions.iter().flat_map(|version| &version.instances)
}

/// `shop/db is stopping: 2 instances on host-1, host-2; SIGKILL follows 10s after SIGTERM`
fn progress(deployment: &Deployment, versions: &[Deployment]) -> String {
    let live: Vec<_> = instances(versions).filter(|instance| instance.status.is_live()).collect();
    let grace = deployment.stop_grace.map_or_default(|grace| format!("; SIGKILL follows {grace} after SIGTERM"));
    let rest = if live.is_empty() { String::new() } else { format!(": {}{grace}", describe(&live)) };
    format!("{} is stopping{rest}", deployment.full_name())
}

/// `2 instances on host-1, host-2`
fn describe(instances: &[&Instance]) -> String {
    let nodes: BTreeSet<_> = instances.iter().map(|instance| instance.node.as_deref().unwrap_or("a removed node")).collect();
    let noun = if instances.len() == 1 { "instance" } else { "instances" };
    format!("{} {noun} on {}", instances.len(), Vec::from_iter(nodes).join(", "))
}

#[cfg(test)]
mod tests {
    use ring_types::DeploymentId;

    use super::*;
    use crate::commands::fixtures::{job, worker};

    fn stopped(state: InstanceState) -> Deployment {
        let mut worker = Deployment { reason: Some(ring_types::Reason::Stopped), conditions: Vec::new(), ..worker() };
        worker.instances.iter_mut().for_each(|instance| instance.status = state);
        worker
    }

    fn result(versions: &[Deployment]) -> Result<Option<String>, String> {
        let request = StopRequest { deployment: versions[0].clone(), has_effect: true, sent_at: Instant::now() };
        request.result(versions).map_err(|error| error.to_string())
    }

    #[test]
    fn a_worker_has_stopped_when_no_version_has_a_process() {
        let ended = stopped(InstanceState::Exited);
        assert_eq!(result(std::slice::from_ref(&ended)), Ok(Some("deployment production/api stopped".into())));
        assert_eq!(result(&[stopped(InstanceState::Running)]), Ok(None));
        let id = DeploymentId(uuid::Uuid::nil());
        let replaced = Deployment { id, status: DeploymentStatus::Deleted, ..stopped(InstanceState::Running) };
        assert_eq!(result(&[ended, replaced]), Ok(None));
    }

    #[test]
    fn a_lost_instance_or_a_new_start_is_no_success() {
        let lost = result(&[stopped(InstanceState::Lost)]).unwrap_err();
        assert_eq!(lost, "deployment 'production/api' may still run: ring has lost 2 instances on host-1, host-2");
        let started = Deployment { reason: None, ..stopped(InstanceState::Exited) };
        let completed = Deployment { status: DeploymentStatus::Completed, ..started.clone() };
        assert!(result(&[started]).unwrap_err().contains("another command has started"));
        assert!(result(&[completed]).unwrap().is_some());
    }

    #[test]
    fn a_job_has_stopped_when_its_result_is_recorded() {
        assert_eq!(result(&[Deployment { status: DeploymentStatus::Running, ..job() }]), Ok(None));
        assert!(result(&[job()]).unwrap().unwrap().contains("failed: exit code 7"));
    }
}
