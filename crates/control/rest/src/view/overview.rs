//! The overview of all deployments and nodes, and its changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_api::model::{self, OverviewRow, OverviewUpdate};
use ring_state::{Deployment, State};
use ring_types::{DeploymentId, ExitStatus, InstanceState, Name, NodeId};

use super::deployment::{node_name, text};
use super::jobs;
use super::verdict::verdict;
use crate::auth::{Caller, Resource, Verb};

/// The update for a caller that has the state `sent`. Returns `None` if no visible object has changed.
pub(crate) fn overview(state: &State, sent: Option<&State>, caller: &Caller) -> Option<OverviewUpdate> {
    let changes = match sent {
        Some(sent) => changes_since(state, sent),
        None => Changes { deployments: state.deployments().map(|one| one.id).collect(), nodes: true },
    };
    let is_visible = |one: &&Arc<Deployment>| caller.may_access_namespace(&one.spec.namespace);
    let (mut deployments, mut removed) = (Vec::new(), Vec::new());
    let mut verdicts = BTreeMap::new();
    for id in changes.deployments {
        if let Some(current) = state.deployment(id).filter(is_visible) {
            deployments.push(row(state, current));
            verdicts.insert(id.to_string(), verdict(current));
        } else if let Some(old) = sent.and_then(|sent| sent.deployment(id)).filter(is_visible) {
            removed.push(old.id);
        }
    }
    let nodes = (changes.nodes && caller.has_permission(Verb::Read, Resource::Nodes)).then(|| all_nodes(state));
    let complete = sent.is_none();
    let is_needed = complete || nodes.is_some() || !deployments.is_empty() || !removed.is_empty();
    let node_problems = nodes.as_ref().map_or_default(|_| all_problems(state, caller));
    let revision = state.revision().0;
    is_needed.then_some(OverviewUpdate { complete, revision, deployments, removed, nodes, node_problems, verdicts })
}

/// The parts of the overview that are outdated.
struct Changes {
    deployments: BTreeSet<DeploymentId>,
    nodes: bool,
}

fn changes_since(state: &State, sent: &State) -> Changes {
    let mut deployments = BTreeSet::new();
    // The network problem of a node depends on the settings of the cluster.
    let mut nodes = state.meta() != sent.meta();
    for changed in state.changed_deployments(sent) {
        deployments.insert(changed.id);
        let (namespace, name) = (&changed.spec.namespace, &changed.spec.name);
        if changed.schedule.is_some() && schedule_id(state, namespace, name) != schedule_id(sent, namespace, name) {
            deployments.extend(state.runs_of(namespace, name).map(|run| run.id));
        }
    }
    for changed in state.changed_instances(sent) {
        deployments.insert(changed.deployment);
        nodes = nodes || state.usage(changed.node) != sent.usage(changed.node) || state.is_draining(changed.node);
    }
    for id in state.changed_nodes(sent).map(|node| node.id) {
        nodes = true;
        // Instances of a lost node or runtime do not count as ready.
        let outages_differ = state.node(id).map(|node| &node.outages) != sent.node(id).map(|node| &node.outages);
        if outages_differ
            || state.is_lost_or_removed(id) != sent.is_lost_or_removed(id)
            || node_name(state, id) != node_name(sent, id)
        {
            deployments.extend(state.instances_on(id).filter(|i| i.state.is_live()).map(|i| i.deployment));
        }
    }
    Changes { deployments, nodes }
}

fn all_nodes(state: &State) -> Vec<model::Node> {
    let mut nodes: Vec<_> = state.nodes().map(|node| super::node(state, node)).collect();
    nodes.sort_by(|a, b| a.name.cmp(&b.name));
    nodes
}

fn all_problems(state: &State, caller: &Caller) -> BTreeMap<String, Vec<model::NodeProblem>> {
    let with_causes = super::cluster::reads_all_deployments(caller);
    let problems = state.nodes().map(|node| (node.name.to_string(), super::node_problems(state, node, with_causes)));
    problems.filter(|(_, problems)| !problems.is_empty()).collect()
}

fn schedule_id(state: &State, namespace: &Name, name: &Name) -> Option<DeploymentId> {
    state.deployment_named(namespace, name).filter(|job| job.schedule.is_some()).map(|job| job.id)
}

fn row(state: &State, deployment: &Deployment) -> OverviewRow {
    let (mut ready, mut unhealthy, mut nodes) = (0_u32, 0_u32, BTreeMap::<NodeId, u32>::new());
    for instance in state.live_instances_of(deployment.id) {
        let fails = instance.health.as_ref().is_some_and(|health| !health.failing.is_empty());
        unhealthy += u32::from(fails && instance.state == InstanceState::Running);
        ready += u32::from(state.serves(instance, deployment));
        *nodes.entry(instance.node).or_default() += 1;
    }
    let spec = &*deployment.spec;
    OverviewRow {
        id: deployment.id,
        namespace: spec.namespace.to_string(),
        name: spec.name.to_string(),
        kind: spec.kind,
        runtime: spec.runtime,
        image: spec.image.clone(),
        status: deployment.status,
        reason: jobs::reason(deployment),
        message: text(&deployment.message),
        ready: super::deployment::ready_replicas(state, deployment, ready),
        desired: deployment.desired_replicas(),
        restarts: deployment.restart_count,
        exit_code: deployment.exit.as_ref().and_then(ExitStatus::code),
        parent_id: deployment.parent,
        schedule_id: deployment.run.as_ref().and_then(|run| schedule_id(state, &spec.namespace, &run.schedule)),
        is_schedule: deployment.schedule.is_some(),
        chain: spec.chain.as_ref().map(ToString::to_string),
        unhealthy,
        nodes: nodes.into_iter().filter_map(|(id, count)| Some((node_name(state, id)?, count))).collect(),
        created_at: deployment.created_at,
        updated_at: deployment.updated_at,
    }
}
