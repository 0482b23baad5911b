//! Indexes for the distribution of capacity: who has used it, and who waits for it.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ring_types::{DeploymentId, DeploymentStatus, Goal, InstanceId, Kind, Name, NodeId, Specification, StopCause, Timestamp};
use uuid::Uuid;

use crate::tables::index::edit_value;
use crate::{Deployment, Instance, State, Usage};

/// Namespace, whether the job lacks something else than capacity, whether it has started, and its id.
type JobKey = (Name, bool, bool, DeploymentId);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct CapacityIndex {
    /// Ended instances of workers, after which their slot may need another one.
    vacated: OrdSet<(NodeId, InstanceId)>,
    job_usage: OrdMap<NodeId, Usage>,
    /// The instances of jobs with requests, by namespace and time of their placement.
    job_starts: OrdSet<(Name, Timestamp, InstanceId)>,
    unplaced_workers: OrdSet<DeploymentId>,
    unplaced_jobs: OrdSet<JobKey>,
}

impl Usage {
    /// The usage with one more instance of this specification.
    pub fn with(mut self, spec: &Specification) -> Self {
        let (cpu, memory) = spec.resources.reserved();
        self.cpu.0 = self.cpu.0.saturating_add(cpu.0);
        self.memory.0 = self.memory.0.saturating_add(memory.0);
        self.gpus = self.gpus.saturating_add(spec.gpus());
        self.instances += 1;
        self
    }

    /// The usage without a part of it.
    pub fn without(mut self, part: Self) -> Self {
        self.cpu.0 = self.cpu.0.saturating_sub(part.cpu.0);
        self.memory.0 = self.memory.0.saturating_sub(part.memory.0);
        self.gpus = self.gpus.saturating_sub(part.gpus);
        self.instances = self.instances.saturating_sub(part.instances);
        self
    }

    /// The usage of one instance.
    pub fn of(spec: &Specification) -> Self {
        Self::default().with(spec)
    }

    /// Whether it contains CPU, memory or GPUs.
    pub fn reserves(self) -> bool {
        Self { instances: 0, ..self } != Self::default()
    }
}

impl Instance {
    /// The instance has ended, or will end, so that one of a newer version can start.
    pub fn yields_to_update(&self) -> bool {
        matches!(self.stop_cause, Some(StopCause::Superseded | StopCause::MakesRoom))
    }

    fn has_vacated(&self) -> bool {
        !self.uses_resources() && (self.goal < Goal::Remove || self.yields_to_update())
    }
}

impl State {
    /// The ended instances of workers on a node that wait for a restart or an update, or did so earlier.
    pub fn vacated_on(&self, node: NodeId) -> impl Iterator<Item = &Arc<Instance>> {
        let range = (node, InstanceId(Uuid::nil()))..=(node, InstanceId(Uuid::max()));
        self.capacity.vacated.range(range).filter_map(|(_, id)| self.instance(*id))
    }

    /// The part of [`Self::usage`] that jobs reserve.
    pub fn job_usage(&self, node: NodeId) -> Usage {
        self.capacity.job_usage.get(&node).copied().unwrap_or_default()
    }

    /// When a job of the namespace last received capacity. None if no such instance is stored.
    pub fn last_job_start(&self, namespace: &Name) -> Option<Timestamp> {
        let latest = self.capacity.job_starts.get_prev(&(namespace.clone(), Timestamp(i64::MAX), InstanceId(Uuid::max())))?;
        (latest.0 == *namespace).then_some(latest.1)
    }

    /// The workers with instances that have no node, the oldest first.
    pub fn unplaced_workers(&self) -> impl Iterator<Item = &Arc<Deployment>> {
        self.capacity.unplaced_workers.iter().filter_map(|id| self.deployment(*id))
    }

    /// The namespaces with jobs that have no node.
    pub fn namespaces_with_unplaced_jobs(&self) -> impl Iterator<Item = &Name> {
        let jobs = &self.capacity.unplaced_jobs;
        let next = |(namespace, ..): &&JobKey| {
            let last = (namespace.clone(), true, true, DeploymentId(Uuid::max()));
            jobs.range((Excluded(last), Unbounded)).next()
        };
        std::iter::successors(jobs.get_min(), next).map(|(namespace, ..)| namespace)
    }

    /// The jobs of a namespace that have no node. Those that lack capacity come first, and among them those that have not started.
    pub fn unplaced_jobs(&self, namespace: &Name) -> impl Iterator<Item = &Arc<Deployment>> {
        let key = |last, id| (namespace.clone(), last, last, DeploymentId(id));
        let keys = self.capacity.unplaced_jobs.range(key(false, Uuid::nil())..=key(true, Uuid::max()));
        keys.filter_map(|(.., id)| self.deployment(*id))
    }

    /// Adds a deployment to the index of those without a node, or removes it.
    pub(crate) fn index_unplaced(&mut self, deployment: &Deployment, add: bool) {
        let Some(failure) = deployment.placement_failure.as_ref().filter(|_| !deployment.deleting) else { return };
        if deployment.spec.kind == Kind::Worker {
            return set_member(&mut self.capacity.unplaced_workers, deployment.id, add);
        }
        let has_started = deployment.status != DeploymentStatus::Pending;
        let key = (deployment.spec.namespace.clone(), !failure.lacks_capacity(), has_started, deployment.id);
        set_member(&mut self.capacity.unplaced_jobs, key, add);
    }

    pub(crate) fn index_capacity(&mut self, old: Option<&Instance>, new: Option<&Instance>) {
        let facts = |instance: Option<&Instance>| instance.map(|one| (one.uses_resources(), one.has_vacated()));
        let Some(instance) = new.or(old).filter(|_| facts(old) != facts(new)) else { return };
        let Some(spec) = self.deployment(instance.deployment).map(|deployment| Arc::clone(&deployment.spec)) else { return };
        let index = &mut self.capacity;
        if spec.kind == Kind::Worker {
            return set_member(&mut index.vacated, (instance.node, instance.id), new.is_some_and(Instance::has_vacated));
        }
        match (old.is_some_and(Instance::uses_resources), new.is_some_and(Instance::uses_resources)) {
            (false, true) => edit_value(&mut index.job_usage, instance.node, |usage| *usage = usage.with(&spec)),
            (true, false) => edit_value(&mut index.job_usage, instance.node, |usage| *usage = usage.without(Usage::of(&spec))),
            _ => {}
        }
        if old.is_some() != new.is_some() && Usage::of(&spec).reserves() {
            set_member(&mut index.job_starts, (spec.namespace.clone(), instance.created_at, instance.id), new.is_some());
        }
    }
}

fn set_member<T: Ord + Clone>(set: &mut OrdSet<T>, value: T, is_member: bool) {
    if is_member {
        set.insert(value);
    } else {
        set.remove(&value);
    }
}
