//! Calculates the number of instances of a deployment from their processor load.
//!
//! The result is the total load divided by the target load of one instance. An instance without measurements never counts as
//! idle. It has no load when the number grows, and the full target load when the number shrinks. So missing measurements can only
//! keep the current number.

use std::collections::{BTreeMap, BTreeSet};

use ring_state::{Action, Deployment, State, TrafficRole};
use ring_types::{Autoscale, Cpu, Goal, InstanceId, InstanceState, Kind, NodeId, Resources, Span, Timestamp};

/// The recent processor load of one instance, as its node measured it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Load {
    /// The node that measured the load.
    pub node: NodeId,
    /// The average processor use.
    pub cpu: Cpu,
    /// The number of measurements.
    pub samples: u32,
    /// The time of the last measurement, by the clock of the leader.
    pub at: Timestamp,
}

/// The conditions for using a load and for changing the number of instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AutoscaleOptions {
    /// The shortest time from the last change, or from the creation, until more instances start.
    pub up_after: Span,
    /// The shortest time from the last change, or from the creation, until instances stop.
    pub down_after: Span,
    /// The highest age of the last measurement. An older load counts as not measured.
    pub stale_after: Span,
    /// The lowest number of measurements for a usable load.
    pub samples: u32,
}

impl Default for AutoscaleOptions {
    fn default() -> Self {
        Self { up_after: Span::seconds(30), down_after: Span::seconds(300), stale_after: Span::seconds(20), samples: 3 }
    }
}

/// Deviations from the target load up to this percentage change nothing.
const DEAD_BAND: u64 = 10;

/// Returns at most one action for each deployment with instances in `loads`. The cost depends only on these deployments.
pub fn autoscale(state: &State, loads: &BTreeMap<InstanceId, Load>, now: Timestamp, options: &AutoscaleOptions) -> Vec<Action> {
    let known = loads.keys().filter_map(|id| state.instance(*id)).map(|instance| instance.deployment);
    let deployments: BTreeSet<_> = known.collect();
    let found = deployments.into_iter().filter_map(|id| state.deployment(id));
    found.filter_map(|deployment| decide(state, deployment, loads, now, options)).collect()
}

fn decide(
    state: &State,
    deployment: &Deployment,
    loads: &BTreeMap<InstanceId, Load>,
    now: Timestamp,
    options: &AutoscaleOptions,
) -> Option<Action> {
    let spec = &deployment.spec;
    // The number does not change during a rollout, because each version has only a part of the load.
    let updating = deployment.is_rolling_out() || state.child_of(deployment).is_some();
    // A canary can wait for days, so the version with the regular requests can still grow. It lacks the load of the canary, so it
    // does not shrink.
    let only_grows = updating && state.runs_side_by_side(deployment) && state.traffic_role(deployment) == TrafficRole::Regular;
    let scales = spec.kind == Kind::Worker && !deployment.deleting && !deployment.status.is_final() && (!updating || only_grows);
    let bounds = spec.autoscale.filter(|_| scales)?;
    let fresh = |load: &&Load| load.samples >= options.samples && load.at + options.stale_after >= now;
    let runs = state.instances_of(deployment.id).filter(|i| i.state == InstanceState::Running && i.goal == Goal::Run);
    // A node must not influence the number of replicas with values for instances of other nodes.
    let measured = runs.filter_map(|i| loads.get(&i.id).filter(fresh).filter(|load| load.node == i.node));
    let (mut total, mut count) = (0_u64, 0_u64);
    for load in measured {
        total = total.saturating_add(load.cpu.0);
        count += 1;
    }
    let desired = deployment.desired_replicas();
    let each = LoadTarget::new(&spec.resources, &bounds);
    let replicas = bounds.within(each.needed(total, count, u64::from(desired))?);
    let since = deployment.scale.and_then(|scale| scale.at).unwrap_or(deployment.created_at);
    let pause = if replicas > desired { options.up_after } else { options.down_after };
    ((replicas > desired || (replicas < desired && !only_grows)) && since + pause <= now).then(|| {
        let message = each.message(total, count, &bounds, desired, replicas);
        Action::Autoscale { deployment: deployment.id, from: desired, replicas, message }
    })
}

/// The processor load that one instance is compared with, in thousandths of a processor.
struct LoadTarget {
    /// The requested processor time.
    whole: u64,
    /// The target load.
    target: u64,
}

impl LoadTarget {
    /// Uses the resource request, or else the limit, or else one processor.
    fn new(resources: &Resources, bounds: &Autoscale) -> Self {
        let whole = resources.requests.cpu.or(resources.limits.cpu).filter(|cpu| cpu.0 > 0).unwrap_or(Cpu(1000)).0;
        Self { whole, target: (whole.saturating_mul(u64::from(bounds.target_cpu)) / 100).max(1) }
    }

    /// Returns the number of instances for a load of `total`, measured on `count` of `desired` instances. None if the load is
    /// close to the target or not known well enough.
    fn needed(&self, total: u64, count: u64, desired: u64) -> Option<u32> {
        if count == 0 {
            return None;
        }
        let (target_load, unknown) = (desired.saturating_mul(self.target), desired.saturating_sub(count));
        // The number grows by the measured load, and shrinks by this upper estimate. So a missing value causes neither.
        let at_most = total.saturating_add(unknown.saturating_mul(self.target));
        let number = |load: u64| u32::try_from(load.div_ceil(self.target)).unwrap_or(u32::MAX);
        if total.saturating_mul(100) > target_load.saturating_mul(100 + DEAD_BAND) {
            Some(number(total))
        } else {
            let idle = at_most.saturating_mul(100) < target_load.saturating_mul(100 - DEAD_BAND);
            idle.then(|| number(at_most))
        }
    }

    fn message(&self, total: u64, count: u64, bounds: &Autoscale, from: u32, to: u32) -> String {
        let percent = total.saturating_mul(100) / self.whole.saturating_mul(count).max(1);
        format!("replicas {from} to {to}: cpu at {percent} % of {}, target {} %", Cpu(self.whole), bounds.target_cpu)
    }
}
