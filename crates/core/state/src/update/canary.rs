//! Canaries: the first phase of a rolling update, in which a few new instances run beside all old ones.
//!
//! The state stores whether the canary is promoted, and never counts of requests. The numbers of instances and the shares of the
//! requests follow from the rows, by rules that the planner and the state machine share.

use std::sync::Arc;

use ring_types::{CanaryPolicy, Span, Timestamp};

use crate::{Deployment, RolloutPhase, State};

/// The canary of a rolling update. Its policy is `update.canary` of the specification, so it changes in place.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Canary {
    /// Since when all its instances are ready without an interruption. The deadline of the update pauses during this time.
    pub ready_at: Option<Timestamp>,
    /// Time of the promotion. A canary that failed or was cancelled before has none.
    pub promoted_at: Option<Timestamp>,
    /// The promotion moved all requests at once, because the canary had all replicas (blue-green).
    pub switched: bool,
}

/// A step of a canary that the leader proposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CanaryStep {
    /// All its instances are ready, so the observation begins.
    Observe,
    /// An instance is no longer ready, so the deadline continues.
    Interrupt,
    /// It has passed its `duration`.
    Promote,
    /// It has too many errors.
    FailErrors,
    /// An ingress node sent no counts until the deadline.
    FailUnobserved,
}

/// Which requests the ready instances of a version receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficRole {
    /// All requests that no canary receives.
    Regular,
    /// This percentage of the requests of routes. Unless it is 0, also all requests while no regular instance is ready.
    Canary { weight: u32 },
    /// Requests only while no regular instance is ready.
    Standby,
    /// No requests.
    Excluded,
}

impl Deployment {
    /// The canary of the update that created this deployment, also after its end.
    pub fn canary(&self) -> Option<Canary> {
        self.rollout?.canary
    }

    /// The field `update.canary`.
    pub fn canary_policy(&self) -> Option<CanaryPolicy> {
        self.spec.update?.canary
    }

    /// The deployment is a canary that waits for its decision.
    pub fn is_canary(&self) -> bool {
        self.is_rolling_out() && self.canary().is_some_and(|canary| canary.promoted_at.is_none())
    }

    /// The deployment is a promoted blue-green version whose parent still runs.
    pub fn has_standby_parent(&self) -> bool {
        self.is_rolling_out() && self.canary().is_some_and(|canary| canary.switched)
    }

    /// The parent keeps all its instances beside those of this version.
    pub fn keeps_parent(&self) -> bool {
        self.is_canary() || self.has_standby_parent()
    }

    /// The number of instances that this version has at the end of its current phase. A canary has at most the replicas.
    pub fn phase_replicas(&self) -> u32 {
        let replicas = self.desired_replicas();
        self.canary_policy().filter(|_| self.is_canary()).map_or(replicas, |policy| policy.instances(replicas))
    }

    /// The percentage of the requests that the canary receives before its promotion.
    pub fn canary_weight(&self) -> u32 {
        self.canary_policy().map_or(0, |policy| policy.weight)
    }

    /// The end of `keep_previous`, if this is a promoted blue-green version whose parent still runs.
    pub fn keeps_parent_until(&self) -> Option<Timestamp> {
        let promoted_at = self.canary()?.promoted_at.filter(|_| self.has_standby_parent())?;
        Some(promoted_at + self.canary_policy().map_or(Span::ZERO, CanaryPolicy::keeps_previous_for))
    }
}

impl State {
    /// The canaries that wait for their decision, by id. The cost depends only on their number.
    pub fn canaries(&self) -> impl Iterator<Item = &Arc<Deployment>> {
        self.open_canaries.iter().filter_map(|id| self.deployment(*id))
    }

    /// The deployment is one of two versions that run side by side, see [`Deployment::keeps_parent`].
    pub fn runs_side_by_side(&self, version: &Deployment) -> bool {
        version.keeps_parent() || self.child_of(version).is_some_and(|child| child.keeps_parent())
    }

    /// Which requests a version receives. It depends only on the rows of the version and its children.
    pub fn traffic_role(&self, version: &Deployment) -> TrafficRole {
        if version.is_canary() {
            return TrafficRole::Canary { weight: version.canary_weight() };
        }
        match version.canary().filter(|_| version.has_failed_rollout()) {
            Some(Canary { promoted_at: None, .. }) if version.canary_weight() == 0 => return TrafficRole::Excluded,
            Some(Canary { promoted_at: None, .. } | Canary { switched: true, .. }) => return TrafficRole::Standby,
            _ => {}
        }
        let has_taken_over = |other: &Arc<Deployment>| {
            let switched = other.rollout.is_some_and(|r| r.phase != RolloutPhase::Failed && r.canary.is_some_and(|c| c.switched));
            switched && other.parent == Some(version.id)
        };
        if self.versions(version).any(has_taken_over) { TrafficRole::Standby } else { TrafficRole::Regular }
    }

    /// The ready instances of the version are in DNS and behind the virtual IP. These have no weights, so a canary is there only
    /// if it has no route to receive its share.
    pub fn is_discoverable(&self, version: &Deployment) -> bool {
        match self.traffic_role(version) {
            TrafficRole::Regular => true,
            TrafficRole::Excluded | TrafficRole::Canary { weight: 0 } => false,
            TrafficRole::Canary { .. } if !version.has_routes() => true,
            TrafficRole::Canary { .. } | TrafficRole::Standby => !self.has_regular_instance(version),
        }
    }

    /// The version is a failed or cancelled canary that receives no requests, so all its instances may stop together.
    pub fn is_withdrawn_canary(&self, version: &Deployment) -> bool {
        version.has_failed_rollout()
            && match self.traffic_role(version) {
                TrafficRole::Excluded => true,
                TrafficRole::Standby => self.has_regular_instance(version),
                TrafficRole::Regular | TrafficRole::Canary { .. } => false,
            }
    }

    /// Number of ready instances that can stand in for those of another version. Those of a canary cannot.
    pub fn substitute_count(&self, version: &Deployment) -> u32 {
        if version.is_canary() || self.is_withdrawn_canary(version) { 0 } else { self.serving_count(version) }
    }

    /// A regular version of this name has a ready instance. It ignores nodes, because the network index cannot follow them.
    fn has_regular_instance(&self, version: &Deployment) -> bool {
        let mut regular = self.versions(version).filter(|one| self.traffic_role(one) == TrafficRole::Regular);
        regular.any(|one| self.instances_of(one.id).any(|instance| instance.serves(&one.spec)))
    }

    /// All deployments with the name of this one.
    pub(crate) fn versions<'a>(&'a self, version: &'a Deployment) -> impl Iterator<Item = &'a Arc<Deployment>> {
        self.deployments_named(&version.spec.namespace, &version.spec.name)
    }
}
