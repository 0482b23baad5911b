//! Finds the deployments that the planner must check after a change of the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_state::{Deployment, Instance, Node, RejectionReason, RowKey, State, may_run};
use ring_types::{DeploymentId, Name, TransferId};

use crate::job::queue;

/// The highest number of pending deployments to plan when capacity becomes free. The next full reconciliation finds the others.
const MAX_WOKEN: usize = 256;

fn is_pending(deployment: &Deployment) -> bool {
    deployment.placement_failure.is_some() && !deployment.deleting
}

/// Returns the deployments that changes of `keys` between `before` and `state` can affect.
pub fn affected(before: &State, keys: &[RowKey], state: &State) -> BTreeSet<DeploymentId> {
    let mut found = BTreeSet::new();
    // A node with a broken cluster network accepts the instances that no longer need it.
    let (mut capacity_changed, mut moves) = (before.network_enabled() && !state.network_enabled(), false);
    let mut changed = BTreeSet::new();
    for key in keys {
        match key {
            RowKey::Deployment(id) => {
                capacity_changed |= frees_ingress_port(before, state, *id);
                found.insert(*id);
                changed.insert(*id);
            }
            RowKey::Instance(id) => {
                let (old, new) = (before.instance(*id), state.instance(*id));
                capacity_changed |= old.is_some_and(|old| old.uses_resources()) && !new.is_some_and(|new| new.uses_resources());
                moves |= old.is_some_and(|old| old.moving.is_some());
                changed.extend(new.or(old).map(|instance| instance.deployment));
            }
            RowKey::Node(id) => {
                let (old, new) = (before.node(*id), state.node(*id));
                capacity_changed |= old.zip(new).is_none_or(|(old, new)| accepts_more(old, new));
                found.extend(state.instances_on(*id).map(|instance| instance.deployment));
            }
            RowKey::Namespace(_) => capacity_changed = true,
            RowKey::Meta if before.drill() != state.drill() => found.extend(state.deployments().map(|one| one.id)),
            RowKey::Secret(id) => {
                if let Some(secret) = before.secret(*id).or_else(|| state.secret(*id)) {
                    add_users(state, &secret.namespace, |d| d.spec.uses_secret(secret.name.as_str()), &mut found);
                }
            }
            RowKey::Config(id) => {
                if let Some(config) = before.config(*id).or_else(|| state.config(*id)) {
                    let uses = |d: &Deployment| d.spec.config_refs().contains(&config.name.as_str());
                    add_users(state, &config.namespace, uses, &mut found);
                }
            }
            RowKey::Volume(id) => {
                for volume in before.volume(*id).into_iter().chain(state.volume(*id)) {
                    found.extend(state.volume_mounts(&volume.namespace, &volume.name).map(|user| user.deployment.id));
                }
            }
            RowKey::Transfer(id) => add_transfer_users(before, state, *id, &mut found),
            // A slot that no longer has a home can use any node.
            RowKey::SlotHome(key) if state.slot_home(key).is_none() => add_named(state, &key.namespace, &key.name, &mut found),
            _ => {}
        }
    }
    add_node_workers(state, keys, &mut found);
    add_groups(before, state, keys, &mut found);
    add_waiting_jobs(state, changed.iter().filter_map(|id| state.deployment(*id).or_else(|| before.deployment(*id))), &mut found);
    // Any change of a deployment can end what it keeps, or pass the turn to another namespace.
    let kept_changed = !changed.is_empty();
    for id in changed {
        add_same_name(before, state, id, &mut found);
        add_dependents(before, state, id, &mut found);
        add_route_rivals(before, state, id, &mut found);
    }
    if capacity_changed || kept_changed {
        // Includes the other versions, because one of them may have to stop an instance first.
        let woken = pending(state).filter(|one| capacity_changed || waits_for_kept(one));
        woken.for_each(|one| add_same_name(before, state, one.id, &mut found));
    }
    if capacity_changed || moves {
        found.extend(next_migrations(state));
    }
    found
}

/// Adds the versions of a name, and the unfinished runs of its schedule.
fn add_named(state: &State, namespace: &Name, name: &Name, found: &mut BTreeSet<DeploymentId>) {
    found.extend(state.deployments_named(namespace, name).map(|d| d.id));
    let schedule = state.deployment_named(namespace, name).and_then(|one| one.spec.schedule_name()).unwrap_or(name);
    found.extend(state.runs_of(namespace, schedule).filter(|run| state.is_unfinished(run)).map(|run| run.id));
}

/// The first deployments without a node. Each namespace has the same share of the jobs, so that a long queue hides no other.
fn pending(state: &State) -> impl Iterator<Item = &Arc<Deployment>> {
    let share = (MAX_WOKEN / state.namespaces_with_unplaced_jobs().count().max(1)).max(1);
    let jobs = state.namespaces_with_unplaced_jobs().flat_map(move |namespace| state.unplaced_jobs(namespace).take(share));
    state.unplaced_workers().take(MAX_WOKEN).chain(jobs)
}

fn waits_for_kept(deployment: &Deployment) -> bool {
    deployment.placement_failure.iter().flat_map(|failure| &failure.reasons).any(|one| one.reason == RejectionReason::Kept)
}

fn add_transfer_users(before: &State, state: &State, id: TransferId, found: &mut BTreeSet<DeploymentId>) {
    let advanced = state
        .transfer(id)
        .filter(|new| before.transfer(id).is_none_or(|old| old.phase != new.phase || old.keeps_lock != new.keeps_lock));
    found.extend(advanced.into_iter().flat_map(|one| state.transfer_users(one)).map(|user| user.deployment.id));
}

/// An update that gives a route away waits for its recipient.
fn add_route_rivals(before: &State, state: &State, id: DeploymentId, found: &mut BTreeSet<DeploymentId>) {
    for rival in state.route_rivals(id).chain(before.route_rivals(id)).collect::<BTreeSet<_>>() {
        add_same_name(before, state, rival, found);
    }
}

/// Adds the workers with `replicas: all` after a change of a node, and after the end of an instance that a drain waits for.
fn add_node_workers(state: &State, keys: &[RowKey], found: &mut BTreeSet<DeploymentId>) {
    let concerns = |key: &RowKey| match key {
        RowKey::Node(_) => true,
        RowKey::Instance(id) => state.instance(*id).is_some_and(|i| !may_run(i) && state.is_draining(i.node)),
        _ => false,
    };
    if state.every_node_workers().next().is_some() && keys.iter().any(concerns) {
        found.extend(state.every_node_workers().map(|worker| worker.id));
    }
}

/// Adds the members of placement groups whose node may have changed.
fn add_groups(before: &State, state: &State, keys: &[RowKey], found: &mut BTreeSet<DeploymentId>) {
    let of_member = |id: DeploymentId| {
        let member = state.deployment(id).or_else(|| before.deployment(id))?;
        member.spec.node_group.as_ref().map(|_| &member.spec.namespace)
    };
    let namespaces = keys.iter().filter_map(|key| match key {
        RowKey::Deployment(id) => of_member(*id),
        RowKey::Instance(id) if state.instance(*id).is_none_or(|i| !may_run(i)) => of_member(before.instance(*id)?.deployment),
        RowKey::Volume(id) => before.volume(*id).or_else(|| state.volume(*id)).map(|volume| &volume.namespace),
        RowKey::SlotHome(key) if state.slot_home(key).is_none() => Some(&key.namespace),
        _ => None,
    });
    for namespace in namespaces.collect::<BTreeSet<_>>() {
        // A deployment without a group can wait for one, because they share a volume.
        add_users(state, namespace, |d| !d.is_finished_job() && (d.spec.node_group.is_some() || is_pending(d)), found);
    }
}

/// Adds the schedules of changed runs, and the jobs that may have waited for a changed job.
fn add_waiting_jobs<'a>(state: &State, changed: impl Iterator<Item = &'a Arc<Deployment>>, found: &mut BTreeSet<DeploymentId>) {
    let (mut schedules, mut groups) = (BTreeSet::new(), BTreeSet::new());
    for job in changed {
        let namespace = &job.spec.namespace;
        schedules
            .extend(job.run.as_ref().filter(|_| job.deleting || job.is_finished_job()).map(|run| (namespace, &run.schedule)));
        groups.extend(job.spec.concurrency.as_ref().map(|concurrency| (namespace, &concurrency.group)));
    }
    for (namespace, name) in schedules {
        found.extend(state.deployment_named(namespace, name).map(|job| job.id));
        found.extend(state.runs_of(namespace, name).filter(|run| state.is_unfinished(run)).map(|run| run.id));
    }
    for (namespace, group) in groups {
        found.extend(queue::admitted(state, namespace, group));
    }
}

/// Returns deployments with migrations that may have waited for capacity or for an earlier migration.
fn next_migrations(state: &State) -> Vec<DeploymentId> {
    let waits = |instance: &Instance| instance.pending_migration().filter(|pending| !pending.begun).map(|pending| pending.order);
    let mut waiting: Vec<_> = state.migrating_instances().filter_map(|i| waits(i).map(|order| (order, i.deployment))).collect();
    waiting.sort_unstable();
    waiting.into_iter().take(MAX_WOKEN).map(|(_, deployment)| deployment).collect()
}

/// Adds a deployment and the others with the same name: one version can wait for another or replace it.
fn add_same_name(before: &State, state: &State, id: DeploymentId, found: &mut BTreeSet<DeploymentId>) {
    let Some(deployment) = state.deployment(id).or_else(|| before.deployment(id)) else { return };
    found.insert(id);
    found.extend(state.deployments_named(&deployment.spec.namespace, &deployment.spec.name).map(|other| other.id));
}

/// Adds deployments that depend on the name of this deployment.
fn add_dependents(before: &State, state: &State, id: DeploymentId, found: &mut BTreeSet<DeploymentId>) {
    if let Some(deployment) = state.deployment(id).or_else(|| before.deployment(id)) {
        found.extend(state.dependents_of(&deployment.spec.namespace, &deployment.spec.name));
        found.extend(crate::deployment::renames::possible_successors(state, deployment));
    }
}

fn add_users(state: &State, namespace: &Name, uses: impl Fn(&Deployment) -> bool, found: &mut BTreeSet<DeploymentId>) {
    found.extend(state.deployments_in(namespace).filter(|d| uses(d)).map(|d| d.id));
}

/// Returns true if a TCP route of the deployment has ended.
fn frees_ingress_port(before: &State, state: &State, id: DeploymentId) -> bool {
    let mut ports = before.deployment(id).into_iter().flat_map(|old| &old.spec.routes).filter_map(|route| route.listen);
    ports.any(|port| before.is_ingress_port(port) && !state.is_ingress_port(port))
}

/// Returns true if the change of a node can allow instances that the node rejected.
fn accepts_more(old: &Node, new: &Node) -> bool {
    (old.status, old.schedulable, old.ingress) != (new.status, new.schedulable, new.ingress)
        || old.info != new.info
        || old.labels != new.labels
}
