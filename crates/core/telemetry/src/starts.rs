//! Derives the spans `placement`, `claim` and `start` from the replicated state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::BoxStream;
use ring_state::{Deployment, Instance, RowKey, State};
use ring_types::{DeploymentId, ExitOutcome, InstanceId, InstanceState, Revision, Timestamp};

use crate::context::SpanContext;
use crate::otlp::common::v1::KeyValue;
use crate::otlp::trace::v1::span::SpanKind;
use crate::tracer::{Finished, Tracer};
use crate::values::{number, text};

/// Deployments that one control node follows at the same time.
pub(crate) const MAX_DEPLOYMENTS: usize = 1000;
/// Traced instances of a deployment for one request.
const MAX_INSTANCES: usize = 20;
/// Longest time for which a deployment is followed.
const MAX_AGE: Duration = Duration::from_mins(15);
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);

/// A new state of the control node.
pub struct StateChange {
    /// The state after the change.
    pub state: State,
    /// The changed rows. `None` if they are unknown.
    pub keys: Option<Arc<[RowKey]>>,
}

/// A traced log entry that has changed a deployment.
pub(crate) struct Cause {
    pub(crate) deployment: DeploymentId,
    pub(crate) revision: Revision,
    pub(crate) parent: SpanContext,
}

impl Tracer {
    /// Traces the instances that sampled requests cause, until `changes` ends.
    pub async fn follow_starts(&self, mut state: State, mut changes: BoxStream<'static, StateChange>) {
        let mut causes = self.received_causes.lock().await;
        let mut follower = Follower { tracer: self, deployments: BTreeMap::new() };
        let mut expiry = tokio::time::interval(EXPIRY_INTERVAL);
        loop {
            // Causes come first, because the time of a claim is only visible in its own change.
            tokio::select! {
                biased;
                _ = expiry.tick() => follower.observe(&state, None),
                Some(cause) = causes.recv() => follower.add(&state, cause),
                change = changes.next() => {
                    let Some(change) = change else { return };
                    state = change.state;
                    follower.observe(&state, change.keys.as_deref());
                }
            }
        }
    }
}

struct Follower<'a> {
    tracer: &'a Tracer,
    deployments: BTreeMap<DeploymentId, Followed>,
}

impl Follower<'_> {
    fn add(&mut self, state: &State, cause: Cause) {
        let id = cause.deployment;
        // A repeated request has the revision of the first one.
        if self.deployments.get(&id).is_some_and(|known| known.cause.revision >= cause.revision) {
            return;
        }
        // Instances of an earlier request stay in its trace.
        let open = self.deployments.remove(&id).map_or_default(|earlier| earlier.open);
        if self.deployments.len() < MAX_DEPLOYMENTS {
            let seen = open.keys().copied().collect();
            self.deployments.insert(id, Followed { cause, added: Instant::now(), placement: None, seen, open });
            self.observe(state, Some(&[RowKey::Deployment(id)]));
        }
    }

    fn observe(&mut self, state: &State, keys: Option<&[RowKey]>) {
        if self.deployments.is_empty() {
            return;
        }
        let deployment_of = |key: &RowKey| match key {
            RowKey::Deployment(id) => Some(*id),
            RowKey::Instance(id) => state.instance(*id).map(|instance| instance.deployment),
            _ => None,
        };
        let changed: BTreeSet<DeploymentId> = match keys {
            Some(keys) => keys.iter().filter_map(deployment_of).collect(),
            None => self.deployments.keys().copied().collect(),
        };
        let tracer = self.tracer;
        for id in changed {
            if self.deployments.get_mut(&id).is_some_and(|followed| !followed.advance(tracer, state)) {
                self.deployments.remove(&id);
            }
        }
    }
}

/// A deployment whose new instances belong to a trace.
struct Followed {
    cause: Cause,
    added: Instant,
    /// The first step of each instance. `None` until the local state contains the log entry.
    placement: Option<Step>,
    seen: BTreeSet<InstanceId>,
    open: BTreeMap<InstanceId, Step>,
}

impl Followed {
    /// Records the finished steps. Returns whether more can follow.
    fn advance(&mut self, tracer: &Tracer, state: &State) -> bool {
        let expired = self.added.elapsed() > MAX_AGE;
        if state.revision() < self.cause.revision {
            return !expired;
        }
        let deployment = state.deployment(self.cause.deployment);
        let expects_more = deployment.is_some_and(|deployment| self.find_placements(tracer, state, deployment));
        self.open.retain(|id, step| step.advance(tracer, state, *id));
        if expired {
            let unplaced = self.placement.as_mut().filter(|_| expects_more && self.open.is_empty());
            for step in self.open.values_mut().chain(unplaced) {
                step.finish(tracer, Timestamp(step.committed.0 + MAX_AGE.as_millis() as i64), Some("unfinished"));
            }
        }
        !expired && (expects_more || !self.open.is_empty())
    }

    /// Records the placements of new instances. Returns whether more are expected.
    fn find_placements(&mut self, tracer: &Tracer, state: &State, deployment: &Deployment) -> bool {
        let cause = &self.cause;
        let first = self.placement.get_or_insert_with(|| Step::first(state, cause, deployment));
        let mut running = 0;
        for instance in state.instances_of(deployment.id) {
            if self.seen.len() >= MAX_INSTANCES {
                return false;
            }
            running += u32::from(instance.state == InstanceState::Running);
            if instance.created_at >= first.committed && self.seen.insert(instance.id) {
                let mut step = first.clone();
                step.attributes.push(text("ring.instance.id", &instance.id.to_string()));
                step.attributes.push(number("ring.instance.attempt", instance.attempt.into()));
                step.attributes.extend(state.node(instance.node).map(|node| text("ring.node.name", node.name.as_str())));
                step.finish(tracer, instance.created_at, None);
                self.open.insert(instance.id, Step { name: CLAIM, ..step });
            }
        }
        let is_idle = deployment.deleting || deployment.status.is_final() || deployment.spec.is_template();
        !is_idle && running < deployment.desired_replicas()
    }
}

const PLACEMENT: &str = "placement";
const CLAIM: &str = "claim";
const START: &str = "start";

/// The unfinished span of an instance. All times come from the clock of the leader.
#[derive(Clone)]
struct Step {
    name: &'static str,
    parent: SpanContext,
    /// The time of the log entry of the request.
    committed: Timestamp,
    since: Timestamp,
    attributes: Vec<KeyValue>,
}

impl Step {
    fn first(state: &State, cause: &Cause, deployment: &Deployment) -> Self {
        let entry = state.audit_after(Revision(cause.revision.0.saturating_sub(1))).next();
        let committed = entry.map_or(deployment.updated_at, |entry| entry.at);
        let attributes = vec![
            text("ring.namespace", deployment.spec.namespace.as_str()),
            text("ring.deployment.name", deployment.spec.name.as_str()),
            text("ring.deployment.id", &deployment.id.to_string()),
        ];
        Self { name: PLACEMENT, parent: cause.parent, committed, since: committed, attributes }
    }

    /// Records the claim and the start. Returns whether the instance is still starting.
    fn advance(&mut self, tracer: &Tracer, state: &State, id: InstanceId) -> bool {
        let Some(instance) = state.instance(id) else {
            self.finish(tracer, state.clock(), Some("cancelled"));
            return false;
        };
        let time = instance.running_since.unwrap_or_else(|| state.clock());
        if self.name == CLAIM && instance.claim.is_some() {
            self.finish(tracer, time, None);
            self.name = START;
        }
        let is_starting = instance.state < InstanceState::Running;
        if !is_starting {
            self.finish(tracer, time, start_error(instance));
        }
        is_starting
    }

    /// Records the span, and makes it the parent of the next one.
    fn finish(&mut self, tracer: &Tracer, time: Timestamp, error: Option<&'static str>) {
        let [start, end] = [self.since, time].map(|time| (time.0 as u64).saturating_mul(1_000_000));
        let span = Finished { name: self.name, kind: SpanKind::Internal, start, end, attributes: self.attributes.clone(), error };
        self.parent = tracer.record_child(self.parent, span);
        self.since = time;
    }
}

fn start_error(instance: &Instance) -> Option<&'static str> {
    match instance.exit.as_deref().map(|exit| &exit.outcome) {
        Some(ExitOutcome::NotStarted { cause, .. }) => Some(cause.as_str()),
        Some(ExitOutcome::CommandError { .. }) => Some("command"),
        Some(ExitOutcome::Unknown(reason)) if instance.started_at.is_none() => Some(reason.as_str()),
        None if instance.state != InstanceState::Running => Some("cancelled"),
        _ => None,
    }
}
