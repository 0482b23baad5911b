//! Selects the migrations that spread worker instances evenly over the nodes, for example after a node joined or returned.
//!
//! An instance migrates only if this is an [`Improvement`]. The planner simulates one migration after the other until none is an
//! improvement. So a second rebalance finds nothing to do.
//!
//! If the simulation moves an instance several times, the result is one migration to its last node. This can be impossible, for
//! example if two instances on full nodes have to change places. A second simulation then moves each instance only once, and the
//! next rebalance does the rest.

use std::collections::BTreeMap;

use ring_state::{Deployment, Instance, Node, State, limits, may_run};
use ring_types::{DeploymentId, DeploymentStatus, Goal, InstanceId, InstanceState, Kind, NodeId};

use crate::deployment::view;
use crate::messages;
use crate::placement::{Improvement, InstanceCounts, Placer};

/// The highest number of simulated migrations for each possible migration, because the simulation can move an instance several
/// times.
const ATTEMPTS_PER_MOVE: usize = 4;

/// A migration to propose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    /// The instance to replace.
    pub instance: InstanceId,
    /// The deployment of the instance.
    pub deployment: DeploymentId,
    /// The current node of the instance.
    pub from: NodeId,
    /// The node of the replacement.
    pub to: NodeId,
    /// The improvement, as a message for users.
    pub reason: String,
}

/// Returns at most [`limits::MIGRATIONS_PER_REBALANCE`] migrations, in the order of their start. Each one has enough capacity after
/// the previous ones.
///
/// The cost is similar to a new placement of all instances.
pub fn rebalance(state: &State) -> Vec<PlannedMove> {
    let moves = simulate_moves(state, FollowUpMove::Allowed);
    if is_feasible(state, &moves) { moves } else { simulate_moves(state, FollowUpMove::Forbidden) }
}

/// Whether the simulation may move an instance again.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FollowUpMove {
    Allowed,
    Forbidden,
}

fn simulate_moves(state: &State, follow_up: FollowUpMove) -> Vec<PlannedMove> {
    let mut all: Vec<MovableDeployment<'_>> =
        state.deployments().filter_map(|deployment| MovableDeployment::new(state, deployment)).collect();
    let mut simulation = Simulation { state, placer: Placer::new(state), follow_up, moves: BTreeMap::new(), attempts: 0 };
    // An even spread of each deployment has priority over an even load of the nodes.
    simulation.improve_until_stable(&mut all, Improvement::improves_spread);
    simulation.improve_until_stable(&mut all, |_| true);
    let mut moves: Vec<_> = simulation.moves.into_values().collect();
    moves.sort_by_key(|(order, _)| *order);
    moves.into_iter().map(|(_, one)| one).take(limits::MIGRATIONS_PER_REBALANCE).collect()
}

/// Returns true if each migration is possible after the previous ones.
fn is_feasible(state: &State, moves: &[PlannedMove]) -> bool {
    let mut placer = Placer::new(state);
    let mut all_counts: BTreeMap<DeploymentId, InstanceCounts> = BTreeMap::new();
    moves.iter().all(|one| {
        let nodes = state.node(one.from).zip(state.node(one.to));
        let Some((deployment, (from, to))) = state.deployment(one.deployment).zip(nodes) else { return false };
        let counts = all_counts
            .entry(one.deployment)
            .or_insert_with(|| InstanceCounts::from_views(state, &deployment.spec, &view::instances(state, one.deployment)));
        let fits = placer.accepts(one.to, deployment, counts);
        if fits {
            placer.move_instance(one.instance, deployment, counts, (from, to));
        }
        fits
    })
}

/// A deployment with the simulated nodes of its instances.
struct MovableDeployment<'a> {
    deployment: &'a Deployment,
    counts: InstanceCounts,
    /// The instances, with the highest slot last.
    instances: Vec<(InstanceId, NodeId)>,
}

impl<'a> MovableDeployment<'a> {
    /// Returns None if the instances of this deployment must not migrate.
    fn new(state: &'a State, deployment: &'a Deployment) -> Option<Self> {
        let views = view::instances(state, deployment.id);
        let live: Vec<&Instance> = views.iter().filter_map(|view| view.record).filter(|i| may_run(i)).collect();
        if !may_move(state, deployment) || !is_stable(state, deployment, &live) {
            return None;
        }
        let instances = live.iter().map(|i| (i.id, i.node)).collect();
        Some(Self { deployment, counts: InstanceCounts::from_views(state, &deployment.spec, &views), instances })
    }

    /// Returns the nodes of the deployment. The node with the most instances is the first.
    fn nodes(&self, state: &'a State) -> Vec<&'a Node> {
        let mut counts: BTreeMap<NodeId, u32> = BTreeMap::new();
        self.instances.iter().for_each(|(_, node)| *counts.entry(*node).or_default() += 1);
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(node, count)| (std::cmp::Reverse(*count), *node));
        // Instances on a cordoned node stay there.
        let open = |node: &&Node| node.is_in_service() && node.schedulable;
        counts.iter().filter_map(|(node, _)| state.node(*node)).map(AsRef::as_ref).filter(open).collect()
    }
}

/// Returns true for workers whose instances can be replaced on another node. Local data ties them to their nodes, and so does the
/// published port of a single replica or a placement group.
fn may_move(state: &State, deployment: &Deployment) -> bool {
    let spec = &deployment.spec;
    spec.kind == Kind::Worker
        && !deployment.deleting
        && spec.node_group.is_none()
        && !state.is_exclusive(spec)
        && !state.has_local_data(deployment)
        && state.address_node(deployment).is_none()
}

/// Returns true if all instances are ready and no rollout, drain or migration is in progress.
fn is_stable(state: &State, deployment: &Deployment, live: &[&Instance]) -> bool {
    let spec = &deployment.spec;
    let mut others = state.deployments_named(&spec.namespace, &spec.name).filter(|other| other.id != deployment.id);
    let at_rest = |i: &&Instance| {
        i.goal == Goal::Run && i.state == InstanceState::Running && state.serves(i, deployment) && i.moving.is_none()
    };
    deployment.status == DeploymentStatus::Running
        && live.len() == deployment.desired_replicas() as usize
        && live.iter().all(at_rest)
        && !state.has_draining_instance(deployment)
        && !others.any(|other| other.is_rolling_out() || state.instances_of(other.id).any(|i| may_run(i)))
}

/// The simulated cluster.
struct Simulation<'a> {
    state: &'a State,
    placer: Placer<'a>,
    follow_up: FollowUpMove,
    /// The last migration of each instance, with its sequence number.
    moves: BTreeMap<InstanceId, (usize, PlannedMove)>,
    attempts: usize,
}

impl<'a> Simulation<'a> {
    /// Simulates migrations with an accepted improvement until none is left.
    fn improve_until_stable(&mut self, all: &mut [MovableDeployment<'a>], accept: impl Fn(&Improvement) -> bool) {
        loop {
            let before = self.attempts;
            for group in all.iter_mut() {
                while self.moves.len() < limits::MIGRATIONS_PER_REBALANCE
                    && self.attempts < ATTEMPTS_PER_MOVE * limits::MIGRATIONS_PER_REBALANCE
                    && self.simulate_next(group, &accept)
                {}
            }
            if self.attempts == before {
                return;
            }
        }
    }

    /// Simulates the next migration of a deployment. Returns false if there is none.
    fn simulate_next(&mut self, group: &mut MovableDeployment<'a>, accept: &impl Fn(&Improvement) -> bool) -> bool {
        for from in group.nodes(self.state) {
            let better = self
                .placer
                .find_better_node(group.deployment, &group.counts, from)
                .filter(|(_, improvement)| accept(improvement));
            let Some((to, improvement)) = better else { continue };
            let stays = |instance: &InstanceId| self.follow_up == FollowUpMove::Forbidden && self.moves.contains_key(instance);
            let position = group.instances.iter().rposition(|(instance, node)| *node == from.id && !stays(instance));
            let Some(at) = position else { continue };
            let (instance, node) = &mut group.instances[at];
            *node = to.id;
            self.placer.move_instance(*instance, group.deployment, &mut group.counts, (from, to));
            self.record_move(*instance, group.deployment.id, (from, to), &improvement);
            return true;
        }
        false
    }

    fn record_move(
        &mut self,
        instance: InstanceId,
        deployment: DeploymentId,
        (from, to): (&Node, &Node),
        improvement: &Improvement,
    ) {
        self.attempts += 1;
        let reason = messages::improvement(improvement, from.name.as_str(), to.name.as_str());
        // Several simulated moves of one instance become one migration from its real node, or none if it returns there.
        let origin = self.moves.get(&instance).map_or(from.id, |(_, first)| first.from);
        if origin == to.id {
            self.moves.remove(&instance);
        } else {
            let planned = PlannedMove { instance, deployment, from: origin, to: to.id, reason };
            self.moves.insert(instance, (self.attempts, planned));
        }
    }
}
