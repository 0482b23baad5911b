//! Messages for users that explain the status of a deployment and name the next step.
//!
//! A message depends only on the state, never on the time. So the same situation has the same message and is recorded once.

pub(crate) mod canary;
pub(crate) mod members;

use ring_state::{Deployment, PlacementFailure, RejectedNodes, RejectionReason, State};
use ring_types::{
    Cpu, DeploymentId, ExitOutcome, Interruption, Memory, Name, NodeId, Obstacle, Prerequisite, Probe, PullProgress,
    RestartPolicy, RuntimeKind, Span, Specification, StartFailure, UnknownExit,
};

use crate::placement::Improvement;

/// A number with its noun: `1 restart`, `2 restarts`.
fn counted(count: impl std::fmt::Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// A deployment waits for the replaced job of an earlier release.
pub(crate) fn waits_for_job(job: &Deployment) -> String {
    let id = job.id;
    format!("waits for the end of the job that an earlier apply has started; to interrupt it, run `ring deployment delete {id}`")
}

/// Rounds up, because the memory of a host is an odd number of KiB, and so is each difference to it.
fn whole_mebibytes(bytes: u64) -> Memory {
    Memory(bytes.checked_next_multiple_of(1 << 20).unwrap_or(bytes))
}

/// Describes the end of an instance.
pub(crate) fn describe_exit(outcome: &ExitOutcome) -> String {
    match outcome {
        ExitOutcome::Code(code) => format!("exited with code {code}"),
        ExitOutcome::CommandError { code, message } => format!("exited with code {code}: {message}"),
        ExitOutcome::Signal { signal, oom_killed: true } => {
            format!("killed by signal {signal}: memory limit exceeded; raise resources.limits.memory")
        }
        ExitOutcome::Signal { signal, oom_killed: false } => format!("killed by signal {signal}"),
        ExitOutcome::NotStarted { message, .. } => format!("not started: {message}"),
        ExitOutcome::Unknown(reason) => unknown_exit(*reason).to_owned(),
    }
}

/// Describes the end of an instance with the part that its host had in it.
pub(crate) fn describe_interrupted(outcome: &ExitOutcome, interruption: Option<Interruption>) -> String {
    match interruption {
        None => describe_exit(outcome),
        Some(cause @ Interruption::HostMemory) => format!(
            "killed by signal 9: {}, and no limit of its own was exceeded; set resources.requests.memory to protect it, and \
             resources.limits.memory for the other workloads there",
            cause.describe()
        ),
        Some(cause) => format!("{}: {}", cause.describe(), describe_exit(outcome)),
    }
}

/// Describes the end of an instance that its agent stopped because of `stop_on_disconnect`.
pub(crate) fn stopped_on_disconnect(outcome: &ExitOutcome) -> String {
    format!("its node was unreachable for longer than stop_on_disconnect and stopped it: {}", describe_exit(outcome))
}

/// Returns the number of the attempt and the highest number of attempts.
pub(crate) fn attempt(number: u32, spec: &Specification) -> String {
    format!("attempt {number} of {}", spec.attempts())
}

/// The job has exceeded its timeout and is stopping.
pub(crate) fn stopping_after_timeout(timeout: Span) -> String {
    format!("runs longer than its timeout of {timeout} and is being stopped")
}

/// The job has exceeded its timeout and has ended.
pub(crate) fn timed_out(timeout: Span, outcome: &ExitOutcome) -> String {
    format!("ran longer than its timeout of {timeout}: {}", describe_exit(outcome))
}

/// The dependency can still complete or become ready.
pub(crate) fn waits_for(name: &str, condition: Prerequisite) -> String {
    format!("waits until '{name}' {}", condition_text(condition))
}

fn condition_text(condition: Prerequisite) -> &'static str {
    match condition {
        Prerequisite::Completed => "has completed",
        Prerequisite::Running => "runs and is ready",
        Prerequisite::Started => "has started",
        Prerequisite::Deployed => "runs only its newest version",
    }
}

/// The dependency does not exist.
pub(crate) fn no_such_dependency(namespace: &Name, name: &str) -> String {
    format!("dependency '{name}' does not exist in namespace '{namespace}': apply it, or remove it from depends_on")
}

/// A user has stopped the dependency.
pub(crate) fn dependency_stopped(spec: &Specification) -> String {
    format!("dependency '{0}' is stopped: start it with `ring start {1}/{0}`", spec.name, spec.namespace)
}

/// The dependency is a worker, but has to complete.
pub(crate) fn never_completes(name: &str) -> String {
    format!("dependency '{name}' is a worker and never completes: set condition to running, or give it restart.on: failure")
}

/// The dependency has to be ready, but has completed without that.
pub(crate) fn ended_unready(name: &str) -> String {
    format!(
        "dependency '{name}' exited with code 0 before its readiness checks passed: correct it and apply it again, or set \
         condition to completed (in Compose: service_completed_successfully)"
    )
}

/// The dependency is a scheduled job.
pub(crate) fn dependency_is_scheduled(name: &str) -> String {
    format!("dependency '{name}' runs on a schedule: apply both in one manifest, or remove it from depends_on")
}

/// The dependency has failed.
pub(crate) fn dependency_failed(found: &Deployment, condition: Prerequisite) -> String {
    let reason = if found.message.is_empty() { String::new() } else { format!(" ({})", found.message) };
    let name = &found.spec.name;
    let next = format!("correct it and apply it again; this deployment starts when '{name}' {}", condition_text(condition));
    format!("dependency '{name}' has the status {}{reason}: {next}", found.status)
}

/// The dependency has an unfulfilled dependency itself.
pub(crate) fn dependency_blocked(found: &Deployment) -> String {
    let (namespace, name) = (&found.spec.namespace, &found.spec.name);
    format!("dependency '{name}' is blocked: run `ring deployment inspect {namespace}/{name}` to see the reason")
}

/// An instance with a route runs on a node whose tunnel is blocked.
pub(crate) fn cut_off_from_ingress(node: &Name) -> String {
    format!("no ingress node reaches its node '{node}'; show the cause with `ring node inspect {node}`")
}

/// No replica of a worker with a route is in the cluster network or on an ingress node.
pub(crate) fn out_of_reach() -> String {
    "no ingress node reaches it outside the cluster network; use that network, or name an ingress node in placement.nodes"
        .to_owned()
}

/// A new instance of a worker without checks has no listening socket yet.
pub(crate) fn not_listening(is_update: bool) -> String {
    let hint = if is_update { "; if it never will, apply with --force" } else { "" };
    format!("it does not listen on a port yet, unlike the instance that it replaces{hint}")
}

/// Explains why the exit status is unknown.
pub(crate) fn unknown_exit(reason: UnknownExit) -> &'static str {
    match reason {
        UnknownExit::NodeLost => {
            "its node is lost, so the exit status is unknown until the node returns and its agent reports the result"
        }
        UnknownExit::NodeRemoved => "its node was removed from the cluster before it reported the result",
        UnknownExit::LedgerLost => {
            "its agent has no reliable record of it, as after a power failure or the loss of the data directory; check the data of \
             the application for the result"
        }
        UnknownExit::InstanceVanished => {
            "the runtime lost the instance, so the result is unknown: it was removed by hand, or the runtime was killed"
        }
        UnknownExit::VmLost => {
            "the virtual machine stopped or restarted before it reported an exit status; check its logs for the reason"
        }
        UnknownExit::ClusterRestored => "the cluster was restored, and the node has not reported yet whether the instance ran",
        UnknownExit::HostRestarted => "its host restarted while it was running, so the result is unknown",
    }
}

/// Combines the message of the runtime for a failed start with the next step.
pub(crate) fn start_failure(spec: &Specification, cause: StartFailure, obstacle: Obstacle, detail: &str) -> String {
    let advice = match cause {
        _ if obstacle == Obstacle::UnknownUser => "correct the field user, or add the user; ring retries with growing delays",
        _ if matches!(obstacle, Obstacle::UploadConflict | Obstacle::DataMoved) => "ring retries with growing delays",
        StartFailure::ImageNotFound | StartFailure::ImagePull if spec.stored_image().is_some() => {
            "ring retries with growing delays"
        }
        StartFailure::ImageNotFound => "check the name and tag of the image; ring retries with growing delays",
        StartFailure::ImagePull => "check registry and credentials; ring retries with growing delays",
        StartFailure::Create => "check command, user and resources; ring retries with growing delays",
        StartFailure::Network if spec.ports.is_empty() => "ring retries with growing delays",
        StartFailure::Network => "if a port is in use, free it or publish another one; ring retries with growing delays",
        StartFailure::Config => "check the secrets and configs that it uses; ring retries with growing delays",
        StartFailure::FileSystem => "check volumes and disk space on the node; ring retries with growing delays",
        StartFailure::Cancelled => "ring stopped it before it started",
        StartFailure::NodeGone => "its node was lost or removed before it started",
        StartFailure::Other => "check the log of the agent on the node; ring retries with growing delays",
    };
    if detail.is_empty() { advice.to_owned() } else { format!("{detail}; {advice}") }
}

/// A node downloads the image of an instance.
pub(crate) fn pulling(node: &Name, PullProgress { bytes, total }: PullProgress) -> String {
    if total == 0 {
        return format!("node '{node}' prepares the image");
    }
    format!("node '{node}' pulls the image: {} of {} MiB", bytes.div_ceil(1 << 20), total.div_ceil(1 << 20))
}

/// Describes a crash and the planned restart.
pub(crate) fn restarting(crash: &str, restart: u32, of: u32, pause: Span) -> String {
    let of = if of == RestartPolicy::UNLIMITED { String::new() } else { format!(" of {of}") };
    format!("{crash}; restart {restart}{of} after {pause}")
}

/// Some slots have used all restarts, and others are running.
pub(crate) fn some_slots_stopped(stopped: u32, of: u32, crash: &str, restarts: u32) -> String {
    let restarts = counted(restarts, "restart");
    format!("{stopped} of {of} stopped after {restarts}: {crash}; apply the deployment again to start them")
}

/// An instance has failed with `restart.on: never`.
pub(crate) fn not_restarted(end: &str) -> String {
    format!("{end}, and restart.on is never: check the logs, then apply the deployment again")
}

/// A worker with ports or routes has ended with the exit code 0.
pub(crate) fn server_has_ended() -> String {
    "exited with code 0, but a worker with ports or routes has to keep running: start its program in the foreground, or make a \
     task a job"
        .to_owned()
}

/// No node meets the rules of a worker with `replicas: all`.
pub(crate) fn no_matching_node(spec: &Specification) -> String {
    format!("no node has the runtime {} and meets the placement rules: correct placement, or add or label a node", spec.runtime)
}

/// Nodes meet the rules of a worker with `replicas: all`, but none can run it now.
pub(crate) fn no_available_node() -> String {
    "all matching nodes are unreachable, cordoned or drained: see `ring node list`".to_owned()
}

/// A rule of a placement group or a shared volume that excludes a node.
pub(crate) fn group_rule(group: &str, rule: &str) -> RejectionReason {
    RejectionReason::Group(format!("{group} {rule}"))
}

/// The worker has no replicas.
pub(crate) fn scaled_to_zero() -> String {
    "scaled to zero; increase replicas to start instances".to_owned()
}

/// Describes a failing health check.
pub(crate) fn failing_check(number: u32, kind: Option<&Probe>, detail: &str) -> String {
    let kind = kind.map_or("", |kind| match kind {
        Probe::Tcp { .. } => " (tcp)",
        Probe::Http { .. } => " (http)",
        Probe::Command { .. } | Probe::Exec { .. } => " (command)",
        Probe::Image => " (image)",
    });
    if detail.is_empty() {
        format!("health check {number}{kind} failed")
    } else {
        format!("health check {number}{kind} failed: {detail}")
    }
}

/// A health check with `on_failure: stop` has stopped instances.
pub(crate) fn stopped_by_check(stopped: u32, of: u32, detail: &str) -> String {
    format!("{stopped} of {of} stopped because {detail}; restart or apply the deployment to start them again")
}

/// The progress of a new version in a rolling update.
pub(crate) fn rolling_out(ready: u32, of: u32) -> String {
    format!("{ready} of {of} ready; the old version runs until all are ready")
}

/// The progress of a new version that stops the old instance of each slot first.
pub(crate) fn rolling_out_stopping_first(ready: u32, of: u32) -> String {
    format!("{ready} of {of} ready; each old instance stops before its replacement starts")
}

/// The progress of a new version that replaces all old instances at once.
pub(crate) fn preparing(prepared: u32, of: u32) -> String {
    format!("{prepared} of {of} prepared; the old version runs until all are prepared")
}

/// The old version during a rollout.
pub(crate) fn being_replaced(child: DeploymentId) -> String {
    format!("the new version {child} is replacing this one")
}

/// The new version did not become ready before the deadline.
pub(crate) fn rollout_overdue(ready: u32, of: u32, deadline: Span, detail: &str, old: &str) -> String {
    let reason = if detail.is_empty() { String::new() } else { format!(" ({detail})") };
    format!(
        "{ready} of {of} ready, and no further instance became ready within {deadline}{reason}; {old}: \
         check the logs and health checks of this version, then apply a corrected one"
    )
}

/// The new version cannot become ready.
pub(crate) fn rollout_failed(detail: &str, old: &str) -> String {
    format!("{detail}; {old}")
}

/// What becomes of the old version after the failure of this update.
pub(crate) fn old_version(state: &State, update: &Deployment) -> String {
    let Some(old) = state.parent_of(update) else { return "no old version is left".to_owned() };
    let name = format!("{}/{}", old.spec.namespace, old.spec.name);
    if old.stopped {
        format!("the old version stays stopped until `ring start {name}`")
    } else if old.desired_replicas() == 0 {
        format!("the old version stays without replicas until `ring scale {name}=N`")
    } else if old.restart_count > 0 && state.serving_count(old) == 0 {
        "the old version stays, but it has crashed too".to_owned()
    } else if update.has_strategy(ring_state::Strategy::AtOnce) && state.serving_count(old) == 0 {
        "the old version starts again".to_owned()
    } else {
        "the old version keeps running".to_owned()
    }
}

/// All slots of the worker have used their restarts.
pub(crate) fn crash_loop(crash: &str, restarts: u32) -> String {
    format!("{crash}; stopped after {}: check the logs, then apply the deployment again", counted(restarts, "restart"))
}

/// Returns the message for a command that can never succeed, based on the exit codes of shells.
pub(crate) fn permanent_failure(outcome: &ExitOutcome) -> Option<String> {
    let correct = "correct the command and apply the deployment again";
    match outcome {
        ExitOutcome::Code(126) => Some(format!("exited with code 126: the command cannot be executed; {correct}")),
        ExitOutcome::Code(127) => Some(format!("exited with code 127: the command was not found; {correct}")),
        ExitOutcome::CommandError { .. } => Some(format!("{}; {correct}", describe_exit(outcome))),
        _ => None,
    }
}

/// Explains why instances have no node.
pub(crate) fn not_placed(state: &State, failure: &PlacementFailure, deployment: &Deployment) -> String {
    let text = format!("no suitable node for {} of its instances: {}", failure.missing, reasons(&failure.reasons));
    let (namespace, name) = (&deployment.spec.namespace, &deployment.spec.name);
    let data = failure.reasons.iter().find_map(|one| match &one.reason {
        RejectionReason::Data { slot, node } => Some((Some(*slot), node)),
        RejectionReason::Volume { node, .. } => Some((None, node)),
        _ => None,
    });
    let Some((slot, node)) = data else { return text };
    let holder = state.nodes().find(|one| Some(one.name.as_str()) == node.as_deref());
    let is_there = |id: NodeId| state.node(id).map(|on| on.id) == holder.map(|on| on.id);
    let volumes = state.slot_volumes(deployment, slot.unwrap_or(0)).filter(|one| one.used && one.node.is_some_and(is_there));
    let volumes: Vec<_> = volumes.collect();
    let slot = slot.filter(|_| deployment.desired_replicas() > 1).map_or_else(String::new, |slot| format!(" --slot {slot}"));
    let is_working = holder.is_some_and(|on| on.is_in_service() && on.drain.is_none() && on.outages.is_empty());
    if let Some(volume) = volumes.first().filter(|_| is_working) {
        return format!(
            "{text}; it waits for that node; to take the data elsewhere, run `ring volume move {namespace}/{}`",
            volume.name
        );
    }
    let has_backups = volumes.iter().any(|one| one.backups.is_some() || state.backup_policy(namespace, &one.name).is_some());
    let restore = if has_backups { "to use its backups, run `ring volume restore --lost`; " } else { "" };
    let wait =
        if node.is_some() { "it waits for that node" } else { "`ring cluster token create --replace NODE` lets its host return" };
    // The image of a cache often declares a volume, which its user has never asked for.
    let is_cache =
        volumes.is_empty() && !deployment.anonymous_volumes.is_empty() && deployment.spec.data_folders().next().is_none();
    let for_good = if is_cache { "; for a cache, `on_node_loss: reschedule` does that at each loss" } else { "" };
    format!("{text}; {wait}; {restore}to start without the data, run `ring start {namespace}/{name} --empty{slot}`{for_good}")
}

pub(crate) fn held_for_drill(spec: &ring_types::Specification) -> String {
    format!("on hold, because this cluster is a drill; `ring start {}/{}` lets it run here too", spec.namespace, spec.name)
}

pub(crate) fn outdated_volume(volume: &ring_state::Volume) -> String {
    format!(
        "volume '{1}' was replaced after the snapshot from which the cluster was restored; get its current copy with \
         `ring volume adopt {0}/{1}`",
        volume.namespace, volume.name
    )
}

/// The agent of a node cannot observe or stop instances.
pub(crate) fn runtime_outage(runtime: RuntimeKind, node: &Name) -> String {
    format!("{runtime} does not answer on {node}: repair it there; after the grace period, on_node_loss applies")
}

/// An update does not stop the old version, because one of its instances cannot be stopped.
pub(crate) fn waits_for_unstoppable(node: &str) -> String {
    format!("the old version keeps running, because ring cannot stop its instance on {node}; see `ring node inspect {node}`")
}

/// A user has stopped the worker.
pub(crate) fn stopped(spec: &Specification) -> String {
    format!("a user has stopped it; start it with `ring start {}/{}`", spec.namespace, spec.name)
}

/// The instance is too large for every node.
pub(crate) fn too_large(failure: &PlacementFailure) -> String {
    let reasons = reasons(&failure.reasons);
    format!("no node is large enough: {reasons}; reduce resources.requests, or add a larger node and ring starts it")
}

/// Lists the reasons to reject nodes.
pub(crate) fn reasons(all: &[RejectedNodes]) -> String {
    all.iter().map(describe_rejection).collect::<Vec<_>>().join(", ")
}

fn describe_rejection(one: &RejectedNodes) -> String {
    let on = format!("on {}", counted(one.nodes, "node"));
    match &one.reason {
        RejectionReason::NoNodes => "the cluster has no nodes; add one with `ring cluster join`".to_owned(),
        RejectionReason::NotReady => format!("agent unreachable {on}"),
        RejectionReason::Cordoned => format!("new instances disabled by a cordon {on}"),
        RejectionReason::RuntimeMissing(kind) => format!("runtime {kind} not available {on}"),
        RejectionReason::Group(text) => text.clone(),
        RejectionReason::Constraint(text) => format!("constraint {text} not met {on}"),
        RejectionReason::Cpu(gap) => format!("insufficient cpu {on} ({} short)", Cpu(*gap)),
        RejectionReason::Memory(gap) => format!("insufficient memory {on} ({} short)", whole_mebibytes(*gap)),
        RejectionReason::Gpus(gap) => format!("insufficient GPUs {on} ({gap} short)"),
        RejectionReason::OtherFormat => format!("ring has another format {on} (run `ring host upgrade`)"),
        RejectionReason::Full => format!("instance limit reached {on}"),
        RejectionReason::Port(port) => format!("port {port} in use {on}"),
        RejectionReason::Volume { volume, node: Some(node) } => {
            let others = counted(one.nodes, "node");
            format!("volume {volume} is on {node}, which rules out {others}")
        }
        RejectionReason::Volume { volume, node: None } => format!("volume {volume} is on a node that was removed"),
        RejectionReason::Data { slot, node: Some(node) } => format!("slot {slot} has its data on {node}"),
        RejectionReason::Data { slot, node: None } => format!("slot {slot} has its data on a node that was removed"),
        RejectionReason::Writer => format!("an earlier instance still uses the data {on}"),
        RejectionReason::Kept => format!("free capacity is kept for a restart or for an earlier request {on}"),
        RejectionReason::NodeLimit => format!("server.agent.max_instances reached {on}"),
        RejectionReason::Disk => format!("disk almost full {on}"),
        RejectionReason::Network => format!("cluster network broken {on} (see `ring network status`)"),
    }
}

/// Describes the improvement by a migration.
pub(crate) fn improvement(improvement: &Improvement, from: &str, to: &str) -> String {
    let percent = |thousandths: &u64| thousandths.div_ceil(10);
    match improvement {
        Improvement::Label { key, from, to } => {
            format!("{key}={} has {} of its instances, {key}={} has {}", from.0, from.1, to.0, to.1)
        }
        Improvement::Node { from: on_source, to: on_target } => {
            format!("{from} has {on_source} of its instances, {to} has {on_target}")
        }
        Improvement::Load { from: on_source, to: on_target } => {
            format!("{from} has {} % of its cpu or memory reserved, {to} would have {} %", percent(on_source), percent(on_target))
        }
        Improvement::Instances { from: on_source, to: on_target } => {
            format!("{from} has {}, {to} has {on_target}", counted(on_source, "instance"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_and_sizes_are_readable() {
        assert!(crash_loop("crashed", 1).contains("after 1 restart:") && crash_loop("crashed", 2).contains("after 2 restarts:"));
        assert!(some_slots_stopped(1, 3, "crashed", 1).contains("after 1 restart:"));
        assert_eq!([24_681_188 << 10, 1 << 30].map(|bytes| whole_mebibytes(bytes).to_string()), ["24103Mi", "1Gi"]);
    }
}
