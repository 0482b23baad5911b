//! Deployments, instances and events in the form of the API.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_api::manifest::to_manifest;
use ring_api::model;
use ring_state::{Deployment, Event, EventKind, EventLevel, Instance, PlacementFailure, RolloutPhase, State};
use ring_types::{IndexStatus, InstanceState, NodeId, RestartOn, Specification};
use serde_json::{Map, Value};

use super::jobs;
use super::verdict::verdict;

pub(super) fn node_name(state: &State, node: NodeId) -> Option<String> {
    state.node(node).map(|n| n.name.to_string())
}

pub(super) fn text(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

pub(super) fn exit(state: &State, exit: &ring_types::ExitStatus) -> model::ExitStatus {
    model::ExitStatus::new(exit, node_name(state, exit.node).or_else(|| Some(exit.node.to_string())))
}

/// Whether a reply has the private values.
#[derive(Clone, Copy)]
pub(crate) enum Private {
    Hidden,
    Revealed,
}

impl Private {
    fn of(self, spec: &Specification) -> Specification {
        match self {
            Self::Hidden => spec.without_private(),
            Self::Revealed => spec.clone(),
        }
    }
}

pub(crate) fn deployment(state: &State, deployment: &Deployment) -> model::Deployment {
    with_specification(state, deployment, deployment.spec.without_private())
}

fn with_specification(state: &State, deployment: &Deployment, spec: Specification) -> model::Deployment {
    let (running, ready) = running_and_ready(state, deployment);
    let options = (&spec).into();
    model::Deployment {
        id: deployment.id,
        created_at: deployment.created_at,
        updated_at: deployment.updated_at,
        status: deployment.status,
        reason: jobs::reason(deployment),
        message: text(&deployment.message),
        conditions: deployment.conditions.clone(),
        placement_blocked: deployment.placement_failure.as_ref().is_some_and(PlacementFailure::needs_user),
        restart_count: deployment.restart_count,
        namespace: spec.namespace.to_string(),
        name: spec.name.to_string(),
        kind: spec.kind,
        runtime: spec.runtime,
        image: spec.image,
        image_digest: deployment.image_digest.clone().or_else(|| own_digest(state, deployment)),
        command: spec.command,
        replicas: running,
        ready_replicas: ready_replicas(state, deployment, ready),
        desired_replicas: deployment.desired_replicas(),
        ports: spec.ports,
        labels: spec.labels,
        environment: spec.environment,
        volumes: spec.volumes,
        resources: spec.resources,
        health_checks: spec.health_checks,
        config: spec.config,
        network: model::Network { mode: spec.network },
        allow_from: spec.allow_from,
        virtual_ip: deployment.virtual_ip,
        autoscale: spec.autoscale,
        placement: spec.placement,
        restart: spec.restart,
        timeout: spec.timeout,
        retries: spec.retries,
        depends_on: spec.depends_on,
        on_node_loss: on_node_loss(deployment),
        stop_grace: Some(spec.stop_grace),
        stop_on_disconnect: spec.stop_on_disconnect,
        options,
        run: deployment.run.as_ref().map(jobs::origin),
        chain: deployment.spec.chain.as_ref().map(ToString::to_string),
        indexes: state.index_progress(deployment.id).map(jobs::counts),
        parent_id: deployment.parent,
        exit_status: deployment.exit.as_ref().map(|e| exit(state, e)),
        rollout: deployment.rollout.map(|rollout| phase(rollout.phase)),
        has_previous: deployment.previous.as_ref().is_some_and(|previous| !previous.runs_once()),
        instances: newest_first(state, deployment, jobs::embedded_instances(state, deployment)),
        version: deployment.version.0,
        verdict: verdict(deployment),
        release: deployment.membership.release.as_ref().map(ToString::to_string),
        anonymous_volumes: deployment.anonymous_volumes.clone(),
        stopped_slots: state.stopped_slots(deployment).collect(),
        manifest: None,
        previous: None,
        warnings: model::Warnings::default(),
    }
}

/// A deployment with the parts that lists omit.
pub(crate) fn deployment_with_manifest(state: &State, found: &Deployment, private: Private) -> model::Deployment {
    let spec = private.of(&found.spec);
    model::Deployment {
        manifest: Some(manifest(&spec)),
        previous: previous_version(found),
        ..with_specification(state, found, spec)
    }
}

fn manifest(spec: &Specification) -> Map<String, Value> {
    if let Value::Object(fields) = to_manifest(spec) { fields } else { Map::new() }
}

fn previous_version(found: &Deployment) -> Option<model::PreviousVersion> {
    let target = found.rollback_target().filter(|target| !target.runs_once())?;
    Some(model::PreviousVersion { manifest: manifest(&target.spec.without_private()), image_digest: target.image_digest.clone() })
}

/// Corrects the number of `serving` instances. A completed slot counts, and `replicas: all` omits the nodes that it does not desire.
pub(super) fn ready_replicas(state: &State, deployment: &Deployment, serving: u32) -> u32 {
    let spec = &deployment.spec;
    if spec.every_node || spec.restart_on != RestartOn::Always { state.serving_count(deployment) } else { serving }
}

/// Counts running and ready instances.
fn running_and_ready(state: &State, deployment: &Deployment) -> (u32, u32) {
    let add = |(running, ready): (u32, u32), instance: &Arc<Instance>| {
        (running + u32::from(instance.state == InstanceState::Running), ready + u32::from(state.serves(instance, deployment)))
    };
    state.live_instances_of(deployment.id).fold((0, 0), add)
}

/// The image digest that a node reports. An image from a registry already has a digest in the deployment.
fn own_digest(state: &State, deployment: &Deployment) -> Option<String> {
    let limit = if deployment.spec.parallel.is_some() { jobs::MAX_EMBEDDED } else { usize::MAX };
    state.instances_of(deployment.id).take(limit).filter_map(|i| i.image_digest.as_deref()).last().map(str::to_owned)
}

const fn phase(phase: RolloutPhase) -> model::RolloutPhase {
    match phase {
        RolloutPhase::Progressing => model::RolloutPhase::Progressing,
        RolloutPhase::Completed => model::RolloutPhase::Completed,
        RolloutPhase::Failed => model::RolloutPhase::Failed,
    }
}

/// The instances of a deployment, newest first. Of a parallel job, it reads the open indexes and `max_ended` others, the failed
/// ones first.
pub(crate) fn instances(state: &State, deployment: &Deployment, max_ended: Option<usize>) -> Vec<model::Instance> {
    let Some((progress, max_ended)) = state.index_progress(deployment.id).zip(max_ended) else {
        return newest_first(state, deployment, state.instances_of(deployment.id).collect());
    };
    let of_index = |index| state.instances_of_slot(deployment.id, index);
    // An index that has completed before a rerun has no instance.
    let ended = progress.indexes(IndexStatus::Failed).chain(progress.indexes(IndexStatus::Completed));
    let ended = ended.filter(|index| of_index(*index).next().is_some()).take(max_ended);
    let indexes: BTreeSet<u32> = progress.open().chain(ended).collect();
    newest_first(state, deployment, indexes.into_iter().flat_map(of_index).collect())
}

fn newest_first(state: &State, deployment: &Deployment, mut found: Vec<&Arc<Instance>>) -> Vec<model::Instance> {
    found.sort_by_key(|i| (std::cmp::Reverse(i.created_at), i.slot, i.id));
    found.into_iter().map(|i| instance(state, deployment, i)).collect()
}

fn instance(state: &State, deployment: &Deployment, instance: &Instance) -> model::Instance {
    model::Instance {
        id: instance.id,
        node: node_name(state, instance.node),
        node_id: Some(instance.node),
        status: instance.state,
        ready: instance.serves(&deployment.spec),
        slot: instance.slot,
        role: role(state, deployment, instance),
        attempt: instance.attempt,
        address: instance.network_address.map(|ip| ip.to_string()).or_else(|| instance.address.as_deref().map(str::to_owned)),
        gpus: instance.gpus.clone(),
        created_at: Some(instance.created_at),
        started_at: instance.started_at,
        exit_status: instance.exit.as_ref().map(|e| exit(state, e)),
        stop_cause: instance.stop_cause,
        message: None,
        failing_checks: failing(deployment, instance),
    }
}

fn role(state: &State, worker: &Deployment, instance: &Instance) -> Option<model::InstanceRole> {
    worker.spec.primary.as_ref()?;
    if state.primary_of(worker).is_some_and(|primary| primary.id == instance.id) {
        return Some(model::InstanceRole::Primary);
    }
    let role = if instance.primary_since.is_some() { model::InstanceRole::SecondPrimary } else { model::InstanceRole::Standby };
    (instance.state == InstanceState::Running && state.is_reachable(instance)).then_some(role)
}

/// Only running instances have failing checks. Ended instances have an exit status instead.
fn failing(deployment: &Deployment, instance: &Instance) -> Vec<model::FailingCheck> {
    let health = instance.health.as_deref().filter(|_| instance.state == InstanceState::Running);
    let failing = health.map_or_default(|health| health.failing.as_slice());
    failing.iter().map(|failing| failing_check(deployment, failing)).collect()
}

fn failing_check(deployment: &Deployment, failing: &ring_types::FailingCheck) -> model::FailingCheck {
    let check_type = check_type(deployment, failing.check).unwrap_or_default().to_owned();
    model::FailingCheck { check: failing.check, check_type, message: failing.message.clone() }
}

/// The type of a health check by its index.
pub(crate) fn check_type(deployment: &Deployment, check: u32) -> Option<&'static str> {
    let spec = &deployment.spec;
    spec.health_checks.get(check as usize).map(|check| check.kind.as_str()).or_else(|| spec.primary.as_ref().map(|_| "primary"))
}

pub(crate) const fn level(level: EventLevel) -> model::EventLevel {
    match level {
        EventLevel::Info => model::EventLevel::Info,
        EventLevel::Warning => model::EventLevel::Warning,
        EventLevel::Error => model::EventLevel::Error,
    }
}

const fn kind(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Created => "created",
        EventKind::Scaled => "scaled",
        EventKind::Deleting => "deleting",
        EventKind::StatusChanged => "status_changed",
        EventKind::InstanceAssigned => "instance_assigned",
        EventKind::InstanceStarted => "instance_started",
        EventKind::InstanceExited => "instance_exited",
        EventKind::InstanceLost => "instance_lost",
        EventKind::ExitCorrected => "exit_corrected",
        EventKind::NotPlaced => "not_placed",
        EventKind::HealthCheckFailed => "health_check_failed",
        EventKind::HealthCheckRecovered => "health_check_recovered",
        EventKind::InstanceReady => "instance_ready",
        EventKind::InstanceStopping => "instance_stopping",
        EventKind::RolloutStarted => "rollout_started",
        EventKind::RolloutCompleted => "rollout_completed",
        EventKind::RolloutFailed => "rollout_failed",
        EventKind::RestartRequested => "restart_requested",
        EventKind::Autoscaled => "autoscaled",
        EventKind::Retried => "retried",
        EventKind::RunCreated => "run_created",
        EventKind::RunSkipped => "run_skipped",
        EventKind::CertificateIssued => "certificate_issued",
        EventKind::CanaryStarted => "canary_started",
        EventKind::CanaryChanged => "canary_changed",
        EventKind::CanaryPromoted => "canary_promoted",
        EventKind::JobImage => "job_image",
        EventKind::CertificateFailed => "certificate_failed",
    }
}

pub(crate) fn event(state: &State, event: &Event) -> model::DeploymentEvent {
    model::DeploymentEvent {
        id: event.id,
        deployment_id: event.deployment,
        timestamp: event.at,
        level: level(event.level),
        kind: kind(event.kind).to_owned(),
        message: event.message.clone(),
        instance: event.instance,
        node: event.node.and_then(|node| node_name(state, node)),
    }
}

/// None for a worker with data and the default policy, which waits for its node. Clients copy this field into manifests, where
/// `reschedule` would let the worker start without its data.
pub(crate) fn on_node_loss(deployment: &ring_state::Deployment) -> Option<ring_types::OnNodeLoss> {
    let spec = &deployment.spec;
    let is_tied = spec.data_folders().next().is_some() || !deployment.anonymous_volumes.is_empty();
    let is_default = spec.on_node_loss == ring_types::OnNodeLoss::Reschedule && spec.stays_with_data();
    (!(is_tied && is_default)).then_some(spec.on_node_loss)
}
