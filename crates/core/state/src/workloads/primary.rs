//! Selects the primary of a worker among the instances that claim the role. The program elects it, and ring only follows.

use std::cmp::Reverse;
use std::sync::Arc;

use ring_types::{InstanceState, NodeId, Span, Timestamp};

use crate::{Deployment, Instance, State};

/// A claim within this time after the start of its instance comes from its own data, and not from an election.
const START_TIME: Span = Span::seconds(30);

/// The credibility of a claim, the lowest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// A former primary that returns has missed the failover. So it displaces no other one, and the oldest claim wins.
    AtStart(Reverse<Timestamp>),
    /// A dead primary cannot withdraw its claim, so the newest one wins.
    Promotion(Timestamp),
}

impl Instance {
    /// A lost instance can still run, and stays the primary until another one claims the role.
    fn claim(&self) -> Option<Claim> {
        let runs = matches!(self.state, InstanceState::Running | InstanceState::Lost) && !self.process_ended;
        let since = self.primary_since.filter(|_| runs)?;
        let is_at_start = self.running_since.is_some_and(|start| since < start + START_TIME);
        Some(if is_at_start { Claim::AtStart(Reverse(since)) } else { Claim::Promotion(since) })
    }
}

impl State {
    /// The instances of all versions of a worker that claim to be its primary.
    pub fn claimants<'a>(&'a self, worker: &'a Deployment) -> impl Iterator<Item = &'a Arc<Instance>> {
        let versions = self.deployments_named(&worker.spec.namespace, &worker.spec.name);
        let selecting = versions.filter(|version| version.spec.primary.is_some());
        selecting.flat_map(|version| self.instances_of(version.id)).filter(|instance| instance.claim().is_some())
    }

    /// The instance to which the name, the routes and commands lead.
    pub fn primary_of<'a>(&'a self, worker: &'a Deployment) -> Option<&'a Arc<Instance>> {
        self.claimants(worker).max_by_key(|instance| (self.is_reachable(instance), instance.claim(), instance.id))
    }

    /// Whether only the primary gets requests. While an update adds or removes the check, the instances without it cannot claim
    /// the role, so the name stays with all ready instances until one does.
    pub fn follows_primary(&self, worker: &Deployment) -> bool {
        let versions = || self.deployments_named(&worker.spec.namespace, &worker.spec.name);
        let runs_without_check =
            |version: &Arc<Deployment>| version.spec.primary.is_none() && self.live_instances_of(version.id).next().is_some();
        self.has_primary_check(worker) && (self.primary_of(worker).is_some() || !versions().any(runs_without_check))
    }

    fn has_primary_check(&self, worker: &Deployment) -> bool {
        self.deployments_named(&worker.spec.namespace, &worker.spec.name).any(|version| version.spec.primary.is_some())
    }

    /// Whether the name and the routes of a worker lead to this instance of its version.
    pub fn gets_requests(&self, instance: &Instance, version: &Deployment) -> bool {
        if self.follows_primary(version) {
            self.primary_of(version).is_some_and(|primary| primary.id == instance.id)
        } else {
            instance.serves(&version.spec)
        }
    }

    /// Updates the name and the routes of a worker after a change that can select another primary.
    pub(crate) fn index_primary(&mut self, changed: &Deployment) {
        if changed.spec.primary.is_none() && !self.has_primary_check(changed) {
            return;
        }
        self.index_service(changed);
        let versions = self.deployments_named(&changed.spec.namespace, &changed.spec.name);
        let instances = versions.flat_map(|version| self.instances_of(version.id)).map(|one| (one.deployment, one.id));
        for (version, instance) in instances.collect::<Vec<_>>() {
            self.index_target(version, instance);
        }
    }

    pub(crate) fn index_primary_after(&mut self, changed: &Instance) {
        let is_worker = |version: &&Arc<Deployment>| version.spec.kind == ring_types::Kind::Worker;
        if let Some(version) = self.deployment(changed.deployment).filter(is_worker).cloned() {
            self.index_primary(&version);
        }
    }

    /// The claims on a node count more while it is reachable.
    pub(crate) fn index_primaries_on(&mut self, node: NodeId) {
        let claimants: Vec<_> = self.instances_on(node).filter(|instance| instance.claim().is_some()).cloned().collect();
        for instance in claimants {
            self.index_primary_after(&instance);
        }
    }
}
