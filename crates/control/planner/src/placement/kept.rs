//! Capacity that is free, but kept for another deployment.
//!
//! - A slot keeps the capacity of its ended instance until a restart or an update has placed the next one.
//! - A waiting deployment gets an earmark on the node on which it fits first when jobs end. No job with a later turn starts on
//!   this capacity. Otherwise small jobs would take each gap, and a larger request would wait for ever.
//!
//! Both follow from the state, so a new leader continues them. Neither stops an instance.

use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use ring_state::{Deployment, Instance, Node, State, Usage};
use ring_types::{DeploymentId, DeploymentStatus, Goal, Kind, NodeId, StopCause, Timestamp};

use super::{InstanceCounts, Placer};
use crate::deployment::view;

/// The highest number of workers, and of namespaces, with earmarks. Each one costs a pass over the nodes.
const MAX_WAITING: usize = 32;
/// The highest number of earmarks of one worker.
const MAX_EARMARKS: usize = 16;
/// The first jobs of a namespace can be too large for every node, so this many are tried.
const JOBS_TRIED: usize = 8;

/// The order in which deployments get free capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Turn {
    /// A worker with `replicas: all`, which has no other node.
    EveryNode,
    /// A worker that can run only where its data is.
    WithData,
    Worker,
    /// The namespace that has waited longest comes first. In it, a job that has not started precedes a running batch.
    Job {
        last_start: Option<Timestamp>,
        has_started: bool,
        id: DeploymentId,
    },
}

impl Turn {
    /// All versions of a worker with data have one turn, because an old version is planned before the new one.
    pub(crate) fn of(state: &State, deployment: &Deployment) -> Self {
        let spec = &deployment.spec;
        match spec.kind {
            Kind::Job => Self::Job {
                last_start: state.last_job_start(&spec.namespace),
                has_started: deployment.status != DeploymentStatus::Pending,
                id: deployment.id,
            },
            Kind::Worker if spec.every_node => Self::EveryNode,
            Kind::Worker if state.deployments_named(&spec.namespace, &spec.name).any(|one| state.has_local_data(one)) => {
                Self::WithData
            }
            Kind::Worker => Self::Worker,
        }
    }
}

/// The capacity of one instance.
struct Earmark<'a> {
    deployment: &'a Deployment,
    turn: Turn,
    /// The earmark ends when the plan has created more instances of the deployment than this.
    number: u32,
}

/// The kept capacity of one state. Most plans need no part of it, so each part is computed on its first use.
#[derive(Default)]
pub(super) struct Kept<'a> {
    /// One entry for each slot that keeps the capacity of this version.
    slots: RefCell<BTreeMap<NodeId, Rc<[&'a Deployment]>>>,
    earmarks: OnceCell<BTreeMap<NodeId, Vec<Earmark<'a>>>>,
}

impl<'a> Placer<'a> {
    /// Adds to `usage` what a node keeps for others than this deployment.
    pub(super) fn with_kept(&self, node: &Node, usage: Usage, deployment: &Deployment) -> Usage {
        if !Usage::of(&deployment.spec).reserves() && node.info.max_instances.is_none() {
            return usage;
        }
        let slots = self.kept_slots(node.id);
        // Two slots on a node that has shrunk would otherwise block each other.
        if slots.iter().any(|keeper| has_same_name(keeper, deployment)) {
            return usage;
        }
        let usage = slots.iter().filter(|keeper| !self.has_refilled(keeper)).fold(usage, |sum, keeper| sum.with(&keeper.spec));
        if deployment.spec.kind == Kind::Worker {
            return usage;
        }
        let Some(earmarks) = self.kept.earmarks.get_or_init(|| earmarks(self.state)).get(&node.id) else { return usage };
        let turn = Turn::of(self.state, deployment);
        let open = earmarks.iter().filter(|one| one.turn < turn && one.number >= self.created_count(one.deployment.id));
        open.fold(usage, |sum, one| sum.with(&one.deployment.spec))
    }

    fn kept_slots(&self, node: NodeId) -> Rc<[&'a Deployment]> {
        let state = self.state;
        let find = || state.vacated_on(node).filter_map(|ended| keeper(state, ended)).collect();
        Rc::clone(self.kept.slots.borrow_mut().entry(node).or_insert_with(find))
    }

    /// Whether this plan has created all missing instances of a worker, which then count themselves.
    fn has_refilled(&self, keeper: &Deployment) -> bool {
        let Some(current) = self.state.deployment_named(&keeper.spec.namespace, &keeper.spec.name) else { return false };
        let created = self.created_count(current.id) + if current.id == keeper.id { 0 } else { self.created_count(keeper.id) };
        created > 0 && created >= missing(self.state, current)
    }
}

fn has_same_name(a: &Deployment, b: &Deployment) -> bool {
    (&a.spec.namespace, &a.spec.name) == (&b.spec.namespace, &b.spec.name)
}

/// The number of replicas for which no version has an instance that stays.
fn missing(state: &State, current: &Deployment) -> u32 {
    let versions = state.deployments_named(&current.spec.namespace, &current.spec.name);
    let staying = versions.flat_map(|one| state.instances_of(one.id)).filter(|i| i.uses_resources() && i.goal == Goal::Run);
    current.desired_replicas().saturating_sub(staying.count() as u32)
}

/// The deployment of an ended instance, if its slot waits for the next one.
fn keeper<'a>(state: &'a State, ended: &Instance) -> Option<&'a Deployment> {
    let is_active = |one: &Deployment| !one.deleting && !one.stopped && !one.has_failed_rollout() && !state.is_final(one);
    let own = state.deployment(ended.deployment)?;
    let waits = if ended.yields_to_update() {
        let next = state.deployment_named(&own.spec.namespace, &own.spec.name)?;
        next.id != own.id && next.spec.kind == Kind::Worker && is_active(next) && missing(state, next) > 0
    } else {
        let is_replaced = |other: &Instance| other.uses_resources() || other.attempt > ended.attempt;
        is_active(own)
            && (ended.goal == Goal::Run || ended.stop_cause == Some(StopCause::Unhealthy))
            && ended.restarts < own.spec.restart.max
            && !ended.finishes_slot(&own.spec)
            && state.is_replica(own, ended.slot)
            && !state.instances_of_slot(own.id, ended.slot).any(|other| is_replaced(other))
    };
    waits.then_some(own)
}

/// Gives earmarks to the waiting workers, and then to the first waiting job of each namespace.
fn earmarks(state: &State) -> BTreeMap<NodeId, Vec<Earmark<'_>>> {
    let lacks_capacity = |one: &&std::sync::Arc<Deployment>| {
        one.placement_failure.as_ref().is_some_and(ring_state::PlacementFailure::lacks_capacity)
    };
    let mut search = Search { placer: Placer::new(state), found: BTreeMap::new() };
    // The search must not ask for its own result.
    search.placer.kept.earmarks = OnceCell::from(BTreeMap::new());
    for worker in state.unplaced_workers().filter(lacks_capacity).take(MAX_WAITING) {
        let is_empty = |slot: &u32| !state.instances_of_slot(worker.id, *slot).any(|i| i.uses_resources());
        let count = worker.placement_failure.as_ref().map_or(0, |failure| failure.missing as usize).min(MAX_EARMARKS);
        let mut counts = InstanceCounts::from_views(state, &worker.spec, &view::instances(state, worker.id));
        // A drain needs an instance above the replicas.
        let slots = (0..=worker.desired_replicas().saturating_add(MAX_EARMARKS as u32)).filter(is_empty);
        for (number, slot) in (0..).zip(slots.take(count)) {
            search.earmark(worker, (number, slot), &mut counts);
        }
    }
    let mut namespaces: Vec<_> = state.namespaces_with_unplaced_jobs().collect();
    namespaces.sort_by_cached_key(|namespace| state.last_job_start(namespace));
    for namespace in namespaces.into_iter().take(MAX_WAITING) {
        let mut jobs = state.unplaced_jobs(namespace).take_while(lacks_capacity).take(JOBS_TRIED);
        jobs.any(|job| search.earmark(job, (0, 0), &mut InstanceCounts::default()));
    }
    search.found
}

struct Search<'a> {
    placer: Placer<'a>,
    found: BTreeMap<NodeId, Vec<Earmark<'a>>>,
}

impl<'a> Search<'a> {
    /// Selects the node on which the fewest jobs have to end. Returns false if their end would help on no node.
    fn earmark(&mut self, deployment: &'a Deployment, (number, slot): (u32, u32), counts: &mut InstanceCounts) -> bool {
        let (state, found) = (self.placer.state, &self.found);
        let best = self.placer.for_slot(deployment, slot, |placer| {
            let candidate = |node: &'a Node| {
                let earlier = found.get(&node.id).into_iter().flatten();
                let usage = earlier.fold(state.usage(node.id), |sum, one| sum.with(&one.deployment.spec));
                let fits = placer.rejection(node, usage.without(state.job_usage(node.id)), deployment, counts).is_none();
                fits.then(|| (excess(node, usage.with(&deployment.spec)), node))
            };
            let nodes = state.nodes().filter(|node| placer.is_allowed(node.id));
            nodes.filter_map(|node| candidate(node)).min_by_key(|(excess, _)| *excess).map(|(_, node)| node)
        });
        let Some(node) = best else { return false };
        counts.add(Some(node), node.id, &deployment.spec);
        self.found.entry(node.id).or_default().push(Earmark { deployment, turn: Turn::of(state, deployment), number });
        true
    }
}

/// By how many thousandths the usage exceeds the scarcest resource of the node.
fn excess(node: &Node, usage: Usage) -> u64 {
    let over = |used: u64, capacity: u64| used.saturating_sub(capacity).saturating_mul(1000).div_ceil(capacity.max(1));
    let info = &node.info;
    let instances = info.max_instances.map_or(0, |limit| over(usage.instances.into(), limit.into()));
    let gpus = over(usage.gpus.into(), info.gpus.len() as u64);
    over(usage.cpu.0, info.capacity.cpu.0).max(over(usage.memory.0, info.capacity.memory.0)).max(gpus).max(instances)
}
