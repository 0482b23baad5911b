//! Decides which instances exist, where they run, the status of each deployment and which nodes are lost.
//!
//! The planner is a pure function of the state and the time. It has no clock, randomness, I/O or hash-ordered iteration. It runs
//! only on the leader, and any release may change its decisions. The state machine checks each [`ring_state::Action`] again
//! before it applies it.
//!
//! A second run after an applied plan returns new actions only for effects of that plan. Examples are free capacity, a changed
//! status of a dependency, and a counted restart.
//!
//! | part | content |
//! |---|---|
//! | `deployment` | the plan of one deployment, as far as workers and jobs share it |
//! | `worker`, `job` | the instances and the status of workers and jobs |
//! | `rollout` | the replacement of one version of a worker by the next |
//! | `canary` | the decision about a canary, from the counts of its requests |
//! | `verdict` | the result that waits, releases and dependencies read |
//! | `placement` | the choice of a node |
//!
//! The other files contain one public function each, or the messages and the status that all parts use.

mod affected;
mod autoscale;
pub mod backups;
mod deployment;
mod job;
mod leases;
mod messages;
mod placement;
mod plan_builder;
mod preview;
pub mod problems;
mod rebalance;
mod status;
pub mod transfers;
mod update;
mod verdict;
mod worker;

use std::collections::{BTreeMap, BTreeSet};

use ring_state::{Action, State};
use ring_types::{DeploymentId, InstanceId, Span, Timestamp};

pub use affected::affected;
pub use autoscale::{AutoscaleOptions, Load, autoscale};
pub use leases::{Heartbeat, LeaseCheck, LeaseOptions, LossSuppression, check_leases};
use placement::{Placer, Turn};
use plan_builder::PlanBuilder;
pub use preview::{Preview, PreviewInstance, is_time_to_fetch, next_nodes, preview};
pub use rebalance::{PlannedMove, rebalance};
pub use update::canary;
pub use update::release::plan_releases;
pub use update::watch::{judge_routes, watched_routes};

/// Creates ids for new instances and runs, because the planner has no randomness.
pub trait IdSource {
    /// Returns a new unique id.
    fn instance(&mut self) -> InstanceId;

    /// Returns a new unique id for a run of a schedule.
    fn deployment(&mut self) -> DeploymentId {
        DeploymentId(self.instance().0)
    }
}

/// The actions to propose, and the times of the next runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The actions in the order of their application, at most [`ring_state::limits::ACTIONS_PER_PLAN`].
    pub actions: Vec<Action>,
    /// The earliest time in `wakes`.
    pub wake_at: Option<Timestamp>,
    /// Deployments that need a new plan at a certain time, even without a change of the state.
    pub wakes: BTreeMap<DeploymentId, Timestamp>,
    /// Deployments without a complete plan, because this one is full. Plan them again after it is applied.
    pub remaining: BTreeSet<DeploymentId>,
}

/// The times that a plan depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlanTime {
    /// The current time, by the clock of the leader.
    pub now: Timestamp,
    /// The start of the current leadership. Reports from before this time may still be missing.
    pub leading_since: Timestamp,
    pub waits: Waits,
}

impl PlanTime {
    /// Uses the default waits.
    pub fn new(now: Timestamp, leading_since: Timestamp) -> Self {
        Self { now, leading_since, waits: Waits::default() }
    }
}

/// The delays of updates and releases that no manifest sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Waits {
    /// An instance without a health check is ready after this time.
    pub ready_after: Span,
    /// After an election, the leader stops no instance of an old version for this time, and no deadline of an update or a release
    /// expires. The leader first needs the reports of the agents and the status of the nodes.
    pub new_leader: Span,
}

impl Default for Waits {
    fn default() -> Self {
        Self { ready_after: Span::seconds(10), new_leader: Span::seconds(5) }
    }
}

/// Plans the deployments in `dirty`. The cost depends only on these deployments.
pub fn plan(state: &State, dirty: &BTreeSet<DeploymentId>, when: PlanTime, ids: &mut dyn IdSource) -> Plan {
    let mut out = PlanBuilder::default();
    let mut placer = Placer::new(state);
    let mut wakes = BTreeMap::new();
    let mut remaining = BTreeSet::new();
    let mut ordered: Vec<_> = dirty.iter().filter_map(|id| state.deployment(*id)).collect();
    ordered.sort_by_cached_key(|deployment| Turn::of(state, deployment));
    for deployment in ordered {
        let id = &deployment.id;
        if out.is_full() {
            remaining.insert(*id);
            continue;
        }
        out.start_deployment();
        deployment::reconcile(state, deployment, when, &mut placer, ids, &mut out);
        if let Some(at) = out.wake() {
            wakes.insert(*id, at);
        }
        if out.is_incomplete() {
            remaining.insert(*id);
        }
    }
    let wake_at = wakes.values().min().copied();
    Plan { actions: out.into_actions(), wake_at, wakes, remaining }
}
