//! Plans one deployment, with the parts that workers and jobs share.

pub(crate) mod backoff;
pub(crate) mod dependencies;
pub(crate) mod drain;
pub(crate) mod predecessor;
pub(crate) mod references;
pub(crate) mod renames;
pub(crate) mod view;

use ring_state::{Action, Deployment, Instance, PlacementFailure, PlacementNote, State, Strategy, Usage};
use ring_types::{DeploymentStatus, Goal, InstanceState, Kind, NodeId, NodeStatus, OnNodeLoss, StopCause, Timestamp};

use crate::placement::{InstanceCounts, NoFeasibleNode, Placer, same_reason};
use crate::plan_builder::PlanBuilder;
use crate::update::handover::{self, Handover};
use crate::{IdSource, PlanTime, Waits, job, messages, worker};
use backoff::EventTimes;
use dependencies::UnmetDependency;
use references::MissingReference;
use view::InstanceView;

/// The state of the planner for one deployment.
pub(crate) struct DeploymentPlanner<'a, 't> {
    pub(crate) state: &'a State,
    pub(crate) deployment: &'a Deployment,
    pub(crate) now: Timestamp,
    pub(crate) leading_since: Timestamp,
    pub(crate) waits: Waits,
    pub(crate) views: Vec<InstanceView<'a>>,
    pub(crate) placer: &'t mut Placer<'a>,
    pub(crate) ids: &'t mut dyn IdSource,
    pub(crate) out: &'t mut PlanBuilder,
    /// The number of instances that the deployment needs now.
    pub(crate) desired: u32,
    /// The highest number of new instances in this plan. None: as many as are missing.
    pub(crate) max_new: Option<u32>,
    /// How new instances get their nodes.
    pub(crate) placement: PlacementMode<'a>,
    /// Missing instances stopped for a new version, so a failed placement needs no report.
    pub(crate) stopped_for_update: bool,
    counts: Option<InstanceCounts>,
    event_times: Option<EventTimes>,
}

/// How new instances get their nodes.
#[derive(Clone, Copy)]
pub(crate) enum PlacementMode<'a> {
    /// Each instance runs on the best node.
    BestNode,
    /// The next instance replaces a migrating one and runs on this node.
    Migration(NodeId),
    /// Instances of other versions do not count for `max_per_node`.
    IgnoreOtherVersions,
    /// Agents prepare the instances and wait for their release. An instance of another version can stop for the next one, which
    /// then uses its node.
    OnHold { evicted: Option<&'a Instance> },
}

/// A reason why the planner cannot create instances.
pub(crate) enum Blocker {
    /// An instance of a replaced deployment may still run.
    Predecessor,
    /// A dependency is not fulfilled.
    Dependency(UnmetDependency),
    /// A secret, config or volume is missing.
    Reference(MissingReference),
    /// No node is suitable.
    Placement(NoFeasibleNode),
}

/// An instance to create.
#[derive(Clone, Copy)]
pub(crate) struct NewInstance {
    pub(crate) slot: u32,
    pub(crate) attempt: u32,
    /// The instance replaces a crashed one.
    pub(crate) restart: bool,
}

pub(crate) fn reconcile<'a>(
    state: &'a State,
    deployment: &'a Deployment,
    when: PlanTime,
    placer: &mut Placer<'a>,
    ids: &mut dyn IdSource,
    out: &mut PlanBuilder,
) {
    let views = view::instances_to_plan(state, deployment);
    let desired = deployment.desired_replicas();
    let PlanTime { now, leading_since, waits } = when;
    let mut planner = DeploymentPlanner {
        state,
        deployment,
        now,
        leading_since,
        waits,
        views,
        placer,
        ids,
        out,
        desired,
        max_new: None,
        placement: PlacementMode::BestNode,
        stopped_for_update: false,
        counts: None,
        event_times: None,
    };
    match deployment.spec.kind {
        _ if deployment.deleting => planner.delete(),
        Kind::Worker => worker::plan(&mut planner),
        Kind::Job => job::plan(&mut planner),
    }
}

impl DeploymentPlanner<'_, '_> {
    pub(crate) fn when(&self) -> PlanTime {
        PlanTime { now: self.now, leading_since: self.leading_since, waits: self.waits }
    }

    fn delete(&mut self) {
        let (namespace, name) = (&self.deployment.spec.namespace, &self.deployment.spec.name);
        let followed = self.state.deployment_named(namespace, name).is_some();
        self.make_room();
        let mut held = self.retained_instances();
        if self.deployment.membership.runs_to_end {
            job::stop_overdue(self);
            let wanted = self.views.iter().filter(|view| view.goal == Goal::Run).filter_map(|view| view.record);
            held.extend(wanted.filter(|record| self.state.runs_to_end(record)).map(|record| record.id));
        }
        if followed && self.deployment.spec.every_node {
            // The next version does not start on a draining node, so this one stays until the end of the drain.
            drain::stop_overdue(self, Goal::Remove);
            let running = self.views.iter().filter(|view| view.state == InstanceState::Running);
            let is_paired = self.state.deployment_named(namespace, name).is_some_and(|next| next.has_strategy(Strategy::BySlot));
            held.extend(running.filter(|view| is_paired && drain::has_other_work(self.state, view.node)).map(|view| view.id));
        }
        let cause = if followed && !self.retention_expired() { StopCause::Superseded } else { StopCause::Deleted };
        for view in &mut self.views {
            if view.is_live() && view.is_given_up(self.state) {
                view::mark_lost(self.state, view, (self.leading_since, self.now), self.out);
            } else if held.contains(&view.id) {
                continue;
            }
            view::set_goal(view, Goal::Remove, cause, self.out);
        }
        // The records of ended instances keep their capacity for the next version, which starts after the last one.
        let keeps_capacity = followed && self.deployment.spec.kind == Kind::Worker && Usage::of(&self.deployment.spec).reserves();
        let is_stopping = |view: &InstanceView<'_>| view.is_live() && view.goal > Goal::Run && view.is_reachable(self.state);
        if keeps_capacity && self.views.iter().any(is_stopping) {
            return;
        }
        view::forget(self.state, &mut self.views, true, self.out);
        // Later versions find instances of earlier versions only through this record.
        if self.views.iter().all(|view| view.forgotten) && !predecessor::links_to_running(self.state, self.deployment) {
            self.out.push(Action::ForgetDeployment { deployment: self.deployment.id });
        }
    }

    /// Marks instances on lost nodes as lost. An unclaimed instance runs nowhere, so it is replaced even with `on_node_loss:
    /// wait`.
    ///
    /// Returns true if there was such an instance. This plan must then do nothing else with the deployment. A claim may be
    /// committed before this plan, so only the next plan knows whether the instance may have run.
    pub(crate) fn mark_lost(&mut self) -> bool {
        let waits = self.deployment.spec.on_node_loss == OnNodeLoss::Wait;
        let mut any = false;
        for view in self.views.iter_mut().filter(|view| view.is_live() && view.is_given_up(self.state)) {
            let removed = self.state.node(view.node).is_none();
            let can_release = removed || !waits || view.state == InstanceState::Assigned;
            if can_release && !outlasts_outage(self.state, self.deployment, view) {
                any |= view::mark_lost(self.state, view, (self.leading_since, self.now), self.out);
            }
        }
        any
    }

    /// Returns the reason why no instance can start on any node.
    pub(crate) fn blocker(&self) -> Option<Blocker> {
        if self.state.is_held_for_drill(self.deployment) {
            return Some(Blocker::Dependency(UnmetDependency::Drill(messages::held_for_drill(&self.deployment.spec))));
        }
        if predecessor::is_running(self.state, self.deployment)
            || (!self.creates_on_hold() && self.state.excluded_version_runs(self.deployment))
        {
            return Some(Blocker::Predecessor);
        }
        if let Some(unmet) = dependencies::find_unmet(self.state, self.deployment) {
            return Some(Blocker::Dependency(unmet));
        }
        if let Some(message) = renames::waiting_message(self.state, self.deployment) {
            return Some(Blocker::Dependency(UnmetDependency::Waiting(message)));
        }
        if let Handover::Waiting(message) = handover::check(self.state, self.deployment, self.when()) {
            return Some(Blocker::Dependency(UnmetDependency::Waiting(message)));
        }
        if let Some(message) = job::queue::waiting_message(self.state, self.deployment) {
            return Some(Blocker::Dependency(UnmetDependency::Queued(message)));
        }
        let lock = self.volume_lock(0).filter(|_| self.deployment.spec.kind == Kind::Job);
        lock.or_else(|| references::find_missing(self.state, self.deployment).map(Blocker::Reference))
    }

    /// Returns the reason if a transfer or an outdated volume keeps a slot from starting.
    pub(crate) fn volume_lock(&self, slot: u32) -> Option<Blocker> {
        let Some((transfer, volume)) = self.state.volume_lock(self.deployment, slot) else {
            let outdated = self.state.outdated_volume(self.deployment, slot)?;
            return Some(Blocker::Dependency(UnmetDependency::Outdated(messages::outdated_volume(outdated))));
        };
        let (kind, spec) = (transfer.kind(), &self.deployment.spec);
        let message = if transfer.keeps_lock {
            let command = format!("ring start {}/{} --empty", spec.namespace, spec.name);
            format!("the {kind} of volume '{volume}' failed; repeat it, or start without the data with `{command}`")
        } else {
            format!("waits for the {kind} of volume '{volume}'")
        };
        Some(Blocker::Dependency(UnmetDependency::Queued(message)))
    }

    /// Returns true if new instances wait for their release.
    pub(crate) fn creates_on_hold(&self) -> bool {
        matches!(self.placement, PlacementMode::OnHold { .. })
    }

    /// Creates an instance on a suitable node. `Ok(false)` means that the plan is full.
    pub(crate) fn create(&mut self, instance: NewInstance) -> Result<bool, NoFeasibleNode> {
        if self.out.is_full() {
            // This action does not fit. It only marks the plan of the deployment as incomplete.
            return Ok(self.out.push(Action::ForgiveRestarts { deployment: self.deployment.id }));
        }
        let (state, spec, views) = (self.state, &self.deployment.spec, &self.views);
        let counts = self.counts.get_or_insert_with(|| InstanceCounts::from_views(state, spec, views));
        let excluded = state.excluded_versions(self.deployment).flat_map(|other| state.instances_of(other.id)).map(AsRef::as_ref);
        let mut excluded: Vec<&Instance> = excluded.collect();
        let (deployment, mode) = (self.deployment, self.placement);
        self.placement = match mode {
            PlacementMode::OnHold { .. } => PlacementMode::OnHold { evicted: None },
            PlacementMode::Migration(_) if excluded.is_empty() => PlacementMode::BestNode,
            other => other,
        };
        let node = self.placer.for_slot(deployment, instance.slot, |placer| match mode {
            PlacementMode::OnHold { evicted } => {
                excluded.extend(evicted);
                placer.without_instances(&excluded, |placer| placer.place(deployment, counts))
            }
            _ if !excluded.is_empty() => placer.without_instances(&excluded, |placer| placer.place(deployment, counts)),
            PlacementMode::Migration(node) => placer.place_on(node, deployment, counts),
            PlacementMode::IgnoreOtherVersions => placer.place_ignoring_other_versions(deployment, counts),
            PlacementMode::BestNode => placer.place(deployment, counts),
        })?;
        let NewInstance { slot, attempt, restart } = instance;
        let (id, hold) = (self.ids.instance(), self.creates_on_hold());
        self.out.push(Action::CreateInstance { id, deployment: self.deployment.id, slot, attempt, node, restart, hold });
        self.views.push(InstanceView::planned(id, slot, attempt, node));
        Ok(true)
    }

    /// Returns the times of the events of this deployment.
    pub(crate) fn event_times(&mut self) -> &EventTimes {
        let (state, deployment, now) = (self.state, self.deployment, self.now);
        self.event_times.get_or_insert_with(|| EventTimes::from_events(state, deployment, now))
    }

    /// Returns true if the deployment has failed permanently and has no live instance. The planner then creates no more
    /// instances.
    pub(crate) fn has_given_up(&self) -> bool {
        let status = self.deployment.status;
        let too_large = status == DeploymentStatus::InsufficientResources && self.state.is_final(self.deployment);
        let has_failed = (status == DeploymentStatus::Failed && !self.deployment.is_finished_worker()) || too_large;
        has_failed && !self.views.iter().any(InstanceView::is_live)
    }

    /// Records why instances are missing, unless only numbers changed. Returns the recorded failure.
    pub(crate) fn record_placement(&mut self, failure: Option<PlacementFailure>) -> Option<PlacementFailure> {
        let recorded = &self.deployment.placement_failure;
        let same = match (recorded, &failure) {
            (None, None) => true,
            (Some(a), Some(b)) => same_failure(a, b),
            _ => false,
        };
        if same {
            return recorded.clone();
        }
        let note = PlacementNote { deployment: self.deployment.id, failure: failure.clone() };
        self.out.push_reserved(Action::NotePlacement(note));
        failure
    }
}

/// The missing resources change with every placement in the cluster. Only another number of instances or another reason is
/// recorded.
fn same_failure(a: &PlacementFailure, b: &PlacementFailure) -> bool {
    let covered = |x: &PlacementFailure, y: &PlacementFailure| {
        x.reasons.iter().all(|one| y.reasons.iter().any(|other| same_reason(&one.reason, &other.reason)))
    };
    a.missing == b.missing && covered(a, b) && covered(b, a)
}

/// A running worker with data on a node where only the runtime hangs. No replacement can start anywhere, and its loss would only
/// stop it when the runtime answers again.
fn outlasts_outage(state: &State, worker: &Deployment, view: &InstanceView<'_>) -> bool {
    let runs =
        view.state == InstanceState::Running && view.goal == Goal::Run && view.record.is_some_and(|one| !one.process_ended);
    let is_settled = !worker.is_rolling_out() && state.child_of(worker).is_none();
    runs && is_settled
        && worker.spec.kind == Kind::Worker
        && worker.spec.on_node_loss == OnNodeLoss::Reschedule
        && state.node(view.node).is_some_and(|node| node.status != NodeStatus::Lost)
        && state.data_node(worker, view.slot) == Some(view.node)
}
