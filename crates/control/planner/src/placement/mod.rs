//! Selects a node for an instance, or explains why no node is suitable.
//!
//! Filters reject nodes and give the reason. A score then selects the node with the best spread and the lowest load. In a large
//! cluster, the planner scores only a sample ("the power of a few choices"). So the cost does not grow with the number of nodes.
//! Each search continues after the end of the previous one. The result "no suitable node" always covers all nodes.

mod filter;
mod group;
mod home;
mod improvement;
mod instance_counts;
mod kept;
mod rejections;
mod score;
mod volume_groups;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_state::{Deployment, Instance, Node, RejectedNodes, RejectionReason, State, Usage, may_run};
use ring_types::{Constraint, Cpu, DeploymentId, InstanceId, Memory, NetworkMode, NodeId, RuntimeKind, Specification, VolumeId};

pub(crate) use group::Group;
pub(crate) use improvement::Improvement;
pub(crate) use instance_counts::InstanceCounts;
pub(crate) use kept::Turn;
use rejections::RejectionCounts;
pub(crate) use rejections::{NoFeasibleNode, same_reason};

/// Up to this number of nodes, all are scored. In larger clusters, the search ends after this number if a node is suitable.
const SAMPLE_SIZE: usize = 64;
/// The number of suitable nodes that ends the search in a large cluster.
const MIN_CANDIDATES: usize = 16;

/// The properties that all filters use. Two instances with equal properties get the same result.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PlacementClass {
    runtime: RuntimeKind,
    nodes: Vec<String>,
    constraints: Vec<Constraint>,
    cpu: Cpu,
    memory: Memory,
    gpus: u32,
    needs_address: bool,
    /// The platform of a stored image.
    platform: Option<String>,
}

/// Places the instances of one plan. Each placement takes the previous ones into account.
pub(crate) struct Placer<'a> {
    state: &'a State,
    used: BTreeMap<NodeId, Usage>,
    /// Specifications with published ports that this plan has placed, by node.
    ports: BTreeMap<NodeId, Vec<&'a Specification>>,
    /// Volumes that this plan has bound to a node.
    volumes: BTreeMap<VolumeId, NodeId>,
    cursor: Option<NodeId>,
    failures: BTreeMap<PlacementClass, NoFeasibleNode>,
    /// Instances that count as ended.
    released: BTreeSet<InstanceId>,
    /// The number of instances that this plan has created on each node.
    created: BTreeMap<(DeploymentId, NodeId), u32>,
    /// Ignores other versions of the deployment.
    ignore_other_versions: bool,
    /// The only node for the current slot, or the reason why its group has none.
    home: Option<Result<home::Home, NoFeasibleNode>>,
    /// The current slot. Outside of [`Self::for_slot`], it is one without volumes of its own.
    slot: u32,
    /// The data is about to follow the instance, so its current node does not count.
    pub(crate) moves_data: bool,
    volume_groups: volume_groups::VolumeGroups,
    kept: kept::Kept<'a>,
}

impl<'a> Placer<'a> {
    pub(crate) fn new(state: &'a State) -> Self {
        Self {
            state,
            used: BTreeMap::new(),
            ports: BTreeMap::new(),
            volumes: BTreeMap::new(),
            cursor: None,
            failures: BTreeMap::new(),
            released: BTreeSet::new(),
            created: BTreeMap::new(),
            ignore_other_versions: false,
            home: None,
            slot: u32::MAX,
            moves_data: false,
            volume_groups: volume_groups::VolumeGroups::default(),
            kept: kept::Kept::default(),
        }
    }

    /// Treats an instance as ended. Its resources and ports become free.
    pub(crate) fn release(&mut self, instance: &Instance) {
        let deployment = self.state.deployment(instance.deployment).filter(|_| instance.uses_resources());
        let Some(deployment) = deployment.filter(|_| self.released.insert(instance.id)) else { return };
        self.used.insert(instance.node, self.usage(instance.node).without(Usage::of(&deployment.spec)));
        self.failures.clear();
    }

    /// Calls `query` as if these instances had ended, and counts them again afterwards.
    pub(crate) fn without_instances<T>(&mut self, others: &[&Instance], query: impl FnOnce(&mut Self) -> T) -> T {
        let others: Vec<_> = others.iter().filter(|i| i.uses_resources() && !self.released.contains(&i.id)).collect();
        for other in &others {
            self.release(other);
        }
        let answer = query(self);
        // The cached failures are valid only with or only without these instances.
        self.failures.clear();
        for other in others {
            if self.released.remove(&other.id)
                && let Some(other_deployment) = self.state.deployment(other.deployment)
            {
                self.used.insert(other.node, self.usage(other.node).with(&other_deployment.spec));
            }
        }
        answer
    }

    /// Returns true if a node accepts another instance. Reserves nothing.
    pub(crate) fn fits(&self, deployment: &Deployment, counts: &InstanceCounts) -> bool {
        let mut nodes = self.state.nodes().filter(|node| self.is_allowed(node.id));
        nodes.any(|node| self.rejection(node, self.usage(node.id), deployment, counts).is_none())
    }

    /// Returns true if the node of `stopping` would accept another instance after `stopping` has ended.
    pub(crate) fn fits_without(&mut self, deployment: &Deployment, counts: &InstanceCounts, stopping: &Instance) -> bool {
        let Some(node) = self.state.node(stopping.node).filter(|node| self.is_allowed(node.id)) else { return false };
        let usage = self.usage(node.id);
        let other_deployment = self
            .state
            .deployment(stopping.deployment)
            .filter(|_| stopping.uses_resources() && !self.released.contains(&stopping.id));
        let usage = other_deployment.map_or(usage, |other_deployment| usage.without(Usage::of(&other_deployment.spec)));
        // The instance can already count as ended in this plan, and must then stay so after the query.
        let first = self.released.insert(stopping.id);
        let fits = self.rejection(node, usage, deployment, counts).is_none();
        if first {
            self.released.remove(&stopping.id);
        }
        fits
    }

    /// Returns true if this plan has created an instance of the deployment.
    pub(crate) fn has_created(&self, deployment: DeploymentId) -> bool {
        self.created_on(deployment).is_some()
    }

    fn created_count(&self, deployment: DeploymentId) -> u32 {
        let key = |node| (deployment, NodeId(node));
        self.created.range(key(uuid::Uuid::nil())..=key(uuid::Uuid::max())).map(|(_, count)| count).sum()
    }

    /// Returns a node on which this plan has created an instance of the deployment.
    fn created_on(&self, deployment: DeploymentId) -> Option<NodeId> {
        // The nil id is the smallest one, so the search starts at the first node of this deployment.
        let first = (deployment, NodeId(uuid::Uuid::nil()));
        self.created.range(first..).next().and_then(|((of, node), _)| (*of == deployment).then_some(*node))
    }

    /// Places an instance and ignores other versions of the deployment in `max_per_node`. See [`Self::place`].
    pub(crate) fn place_ignoring_other_versions(
        &mut self,
        deployment: &'a Deployment,
        counts: &mut InstanceCounts,
    ) -> Result<NodeId, NoFeasibleNode> {
        self.ignore_other_versions = true;
        let placed = self.place(deployment, counts);
        self.ignore_other_versions = false;
        placed
    }

    /// Selects a node for another instance and reserves its resources.
    pub(crate) fn place(&mut self, deployment: &'a Deployment, counts: &mut InstanceCounts) -> Result<NodeId, NoFeasibleNode> {
        if let Some(home) = self.home.clone() {
            return self.place_at_home(home?, deployment, counts);
        }
        if let Some(node) = self.files_node(deployment).and_then(|node| self.place_on(node.id, deployment, counts).ok()) {
            return Ok(node);
        }
        let class = placement_class(self.state, deployment);
        // The usage only grows within a plan, so a failed placement fails again. `release` clears this cache.
        if let Some(refused) = class.as_ref().and_then(|class| self.failures.get(class)) {
            return Err(refused.clone());
        }
        match self.choose(deployment, counts) {
            Ok(node) => {
                self.reserve(node, deployment, counts);
                Ok(node.id)
            }
            Err(refused) => {
                // These reasons depend on the name and the turn of the deployment.
                let is_own = |one: &RejectedNodes| matches!(one.reason, RejectionReason::Kept | RejectionReason::NodeLimit);
                if let Some(class) = class.filter(|_| !refused.reasons.iter().any(is_own)) {
                    self.failures.insert(class, refused.clone());
                }
                Err(refused)
            }
        }
    }

    fn choose(&mut self, deployment: &Deployment, counts: &InstanceCounts) -> Result<&'a Node, NoFeasibleNode> {
        let state = self.state;
        let count = state.node_count();
        let sampled = count > SAMPLE_SIZE;
        // The reasons are needed only if no node is suitable. One placement can exclude most nodes of a large cluster.
        let mut excluded: Vec<&Node> = Vec::new();
        let mut rejections = RejectionCounts::default();
        let mut best: Option<((score::FailureRank, score::Score), &'a Node)> = None;
        let (mut seen, mut fitting) = (0, 0);
        let start = if sampled { self.first_node() } else { NodeId(uuid::Uuid::nil()) };
        let nodes = state.nodes_from(start);
        for node in nodes {
            // The search continues beyond the sample until one node fits, so that a refusal always covers all nodes.
            if sampled && (fitting >= MIN_CANDIDATES || (fitting > 0 && seen >= SAMPLE_SIZE)) {
                self.cursor = Some(node.id);
                break;
            }
            seen += 1;
            if node.is_excluded(&deployment.spec) {
                excluded.push(node);
                continue;
            }
            let usage = self.usage(node.id);
            if let Some(reason) = self.rejection(node, usage, deployment, counts) {
                rejections.add(node, reason, &deployment.spec);
                continue;
            }
            fitting += 1;
            // Tuples compare in order, so failed starts on a node weigh more than spread and load.
            let score = (score::failure_rank(state, deployment, node), score::score(node, usage, &deployment.spec, counts));
            if best.as_ref().is_none_or(|(least, _)| score < *least) {
                best = Some((score, node));
            }
        }
        if let Some((_, node)) = best {
            return Ok(node);
        }
        for node in excluded {
            if let Some(reason) = self.rejection(node, self.usage(node.id), deployment, counts) {
                rejections.add(node, reason, &deployment.spec);
            }
        }
        Err(rejections.into_error())
    }

    /// Returns the first node of a search. The search continues after the previous one of this plan. The first search starts at a
    /// position that depends on the revision of the state. Node ids are random, so all nodes have the same chance.
    fn first_node(&mut self) -> NodeId {
        let revision = self.state.revision().0;
        *self.cursor.get_or_insert_with(|| NodeId(uuid::Uuid::from_u64_pair(mix_bits(revision), 0)))
    }

    fn usage(&self, node: NodeId) -> Usage {
        self.used.get(&node).copied().unwrap_or_else(|| self.state.usage(node))
    }

    fn reserve(&mut self, node: &Node, deployment: &'a Deployment, counts: &mut InstanceCounts) {
        self.used.insert(node.id, self.usage(node.id).with(&deployment.spec));
        if !deployment.spec.ports.is_empty() {
            self.ports.entry(node.id).or_default().push(&deployment.spec);
        }
        for volume in self.state.slot_volumes(deployment, self.slot).filter(|volume| volume.node.is_none()) {
            self.volumes.entry(volume.id).or_insert(node.id);
        }
        *self.created.entry((deployment.id, node.id)).or_default() += 1;
        counts.add(Some(node), node.id, &deployment.spec);
    }

    /// Returns the number of live instances of other versions on a node.
    fn other_versions_on(&self, node: NodeId, deployment: &Deployment) -> u32 {
        let named = self.state.deployments_named(&deployment.spec.namespace, &deployment.spec.name);
        let others = named.filter(|other| other.id != deployment.id).map(|other| {
            let is_on_node = |i: &&Arc<Instance>| i.node == node && may_run(i) && !self.released.contains(&i.id);
            let running = self.state.instances_of(other.id).filter(is_on_node).count() as u32;
            running + self.created.get(&(other.id, node)).copied().unwrap_or(0)
        });
        others.sum()
    }
}

/// Mixes the bits of a number, so that similar numbers give very different results. This is the finalizer of SplitMix64 (Steele,
/// Lea and Flood, "Fast Splittable Pseudorandom Number Generators", OOPSLA 2014).
pub(crate) fn mix_bits(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Returns None if the filters depend on more than these properties.
fn placement_class(state: &State, deployment: &Deployment) -> Option<PlacementClass> {
    let spec = &deployment.spec;
    if spec.named_volumes().next().is_some()
        || spec.has_replica_volumes()
        || spec.data_folders().next().is_some()
        || !deployment.anonymous_volumes.is_empty()
    {
        return None;
    }
    if spec.placement.max_per_node.is_some() || spec.network == NetworkMode::Host || !spec.ports.is_empty() {
        return None;
    }
    let (cpu, memory) = spec.resources.reserved();
    let placement = &spec.placement;
    let (nodes, constraints) = (placement.nodes.clone(), placement.constraints.clone());
    Some(PlacementClass {
        runtime: spec.runtime,
        nodes,
        constraints,
        cpu,
        memory,
        gpus: spec.gpus(),
        needs_address: state.is_in_network(spec),
        platform: state.image_of(deployment).map(|image| image.platform.clone()),
    })
}
