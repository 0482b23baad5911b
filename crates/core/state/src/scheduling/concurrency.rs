//! The queues of concurrency groups. The state machine enforces the limit, and the planner keeps the order.

use std::sync::Arc;

use ring_types::{DeploymentId, Name};

use crate::state::uuid_from;
use crate::{Deployment, State};

/// Namespace, group, whether the job still waits, and its order. So started jobs come first.
pub(crate) type QueueKey = (Name, Name, bool, u64, DeploymentId);

impl Deployment {
    pub(crate) fn queue_key(&self) -> Option<QueueKey> {
        let concurrency = self.spec.concurrency.as_ref().filter(|_| !self.spec.is_template() && !self.is_finished_job())?;
        Some((self.spec.namespace.clone(), concurrency.group.clone(), !self.released, self.order, self.id))
    }
}

impl State {
    /// The unfinished jobs of a group: first the started ones, then the waiting ones in the order of their creation.
    pub fn queue<'s>(&'s self, namespace: &Name, group: &Name) -> impl Iterator<Item = &'s Arc<Deployment>> + use<'s> {
        let key = |waits, order, id| (namespace.clone(), group.clone(), waits, order, DeploymentId(uuid_from(id)));
        let keys = self.queues.range(key(false, 0, 0)..=key(true, u64::MAX, u128::MAX));
        keys.filter_map(|(.., id)| self.deployments.get(id)).filter(|job| self.is_unfinished(job))
    }

    /// The job has started already, or its start exceeds neither its own limit nor that of a started job.
    pub(crate) fn group_allows(&self, job: &Deployment) -> bool {
        let Some(own) = job.spec.concurrency.as_ref().filter(|_| !job.released) else { return true };
        let started = self.queue(&job.spec.namespace, &own.group).take_while(|other| other.released);
        let limits = started.filter_map(|other| other.spec.concurrency.as_ref());
        let (count, limit) = limits.fold((0, own.limit), |(count, limit), other| (count + 1, limit.min(other.limit)));
        count < limit
    }
}
