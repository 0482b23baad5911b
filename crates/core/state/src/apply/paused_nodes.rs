//! Refuses the changes that a paused node would have to follow.
//!
//! Such a node keeps its instances, routes and names until its upgrade. After a deploy or a drain, it would send clients to instances
//! that no longer exist, or serve a route without its new password, although the command has succeeded.

use ring_types::{DeploymentId, InstanceId, Kind, Name, NodeStatus};

use super::Tx;
use crate::commands::refusal::{full_name, reason};
use crate::ingress::routes_of;
use crate::{Command, Deployment, IngressCommand, Node, NodeUpdate, RefusalReason, ReleaseCommand, RowKey, State};

impl Tx<'_> {
    /// Checks the changes of a user's command. What the leader does by itself always passes, because it cannot wait for a user.
    pub(super) fn check_paused_nodes(&self, command: &Command, before: &State) -> Result<(), RefusalReason> {
        match command {
            Command::Apply { .. }
            | Command::RestartDeployment(_)
            | Command::RollbackDeployment(_)
            | Command::ScaleDeployment { .. }
            | Command::PromoteDeployment { .. }
            | Command::StopDeployment { .. }
            | Command::StopSlot { .. }
            | Command::RestartSlot { .. }
            | Command::StartDeployment { .. }
            | Command::DeleteDeployments { .. }
            | Command::Prune { .. } => self.check_changed_rows(before),
            Command::Release(release) => match **release {
                ReleaseCommand::Advance { .. } | ReleaseCommand::End(_) => Ok(()),
                _ => self.check_changed_rows(before),
            },
            Command::UpdateNode(update) if moves_instances(before, update) => {
                let live = before.instances_on(update.node).filter(|instance| instance.state.is_live());
                check_followers(before, live.map(|instance| instance.deployment))
            }
            Command::Rebalance(request) => {
                let deployment_of = |id: InstanceId| before.instance(id).map(|instance| instance.deployment);
                check_followers(before, request.moves.iter().filter_map(|one| deployment_of(one.instance)))
            }
            Command::Ingress(IngressCommand::SetRole { node, .. }) => self.check_setting(|paused| paused.id == *node),
            Command::Ingress(IngressCommand::Configure(_)) => self.check_setting(|paused| paused.ingress),
            Command::ConfigureNetwork { .. } | Command::SetNamespaceNetwork { .. } => self.check_setting(|_| true),
            _ => Ok(()),
        }
    }

    fn check_changed_rows(&self, before: &State) -> Result<(), RefusalReason> {
        for node in paused_nodes(self.state) {
            for key in &self.changed {
                match key {
                    RowKey::Deployment(id) => {
                        let Some(version) = self.state.deployment(*id) else { continue };
                        if before.deployment(*id).is_none_or(|old| changes_endpoints(old, version)) {
                            check_follower(before, node, version)?;
                        }
                    }
                    RowKey::Secret(id) => {
                        let (Some(old), Some(new)) = (before.secret(*id), self.state.secret(*id)) else { continue };
                        if old.history.number != new.history.number {
                            self.check_route_secret(&new.namespace, &new.name)?;
                        }
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Refuses a changed setting if a paused node uses it.
    fn check_setting(&self, uses_it: impl Fn(&Node) -> bool) -> Result<(), RefusalReason> {
        let has_changed = self.changed.iter().any(|key| *key != RowKey::Clock);
        match paused_nodes(self.state).find(|node| uses_it(node)) {
            Some(node) if has_changed => Err(reason!(SettingNeedsUpgrade, node = node.name)),
            _ => Ok(()),
        }
    }

    /// Refuses a new value for a secret of a route, while an ingress node would keep the former one.
    pub(super) fn check_route_secret(&self, namespace: &Name, name: &Name) -> Result<(), RefusalReason> {
        let Some(node) = paused_nodes(self.state).find(|node| node.ingress) else { return Ok(()) };
        for route in self.state.deployments_in(namespace).flat_map(|version| routes_of(&version.spec)) {
            if route.secrets().any(|secret| secret == name.as_str()) {
                return Err(reason!(SecretNeedsUpgrade, secret = full_name(namespace, name), node = node.name));
            }
        }
        Ok(())
    }
}

/// Refuses to replace instances of these deployments, if a paused node would not learn the new addresses.
pub(super) fn check_followers(state: &State, deployments: impl Iterator<Item = DeploymentId>) -> Result<(), RefusalReason> {
    for version in deployments.filter_map(|id| state.deployment(id)) {
        for node in paused_nodes(state) {
            check_follower(state, node, version)?;
        }
    }
    Ok(())
}

fn check_follower(before: &State, node: &Node, version: &Deployment) -> Result<(), RefusalReason> {
    if !must_follow(before, node, version) {
        return Ok(());
    }
    let deployment = full_name(&version.spec.namespace, &version.spec.name);
    Err(reason!(DeployNeedsUpgrade, deployment = deployment, node = node.name))
}

/// Whether the routes of a version change, or the instances that get its requests.
fn changes_endpoints(old: &Deployment, new: &Deployment) -> bool {
    old.spec.routes != new.spec.routes
        || old.desired_replicas() != new.desired_replicas()
        || old.stopped != new.stopped
        || old.stopped_slots != new.stopped_slots
        || old.deleting != new.deleting
        || old.is_canary() != new.is_canary()
}

/// A host that shuts down loses its instances anyway, and the drain of a paused node waits for its upgrade.
fn moves_instances(before: &State, update: &NodeUpdate) -> bool {
    let Some(node) = before.node(update.node) else { return false };
    let begins_drain = update.drain.is_some() && node.drain.is_none();
    begins_drain && !update.shutdown && node.status == NodeStatus::Ready && !node.has_other_format()
}

/// A node that is down blocks nothing, whatever its format.
fn paused_nodes(state: &State) -> impl Iterator<Item = &Node> {
    state.nodes().map(AsRef::as_ref).filter(|node| node.status == NodeStatus::Ready && node.has_other_format())
}

/// Whether the node has to learn about this version of a deployment.
fn must_follow(before: &State, node: &Node, version: &Deployment) -> bool {
    let spec = &*version.spec;
    if spec.kind != Kind::Worker {
        return false;
    }
    let earlier = before.deployments_named(&spec.namespace, &spec.name).map(|old| &*old.spec);
    let has_routes = earlier.chain([spec]).any(|one| routes_of(one).next().is_some());
    // Each instance there can be an old version that would not stop, or need the names and the filter of any namespace.
    let has_instances = before.instances_on(node.id).any(|instance| instance.state.is_live());
    (node.ingress && has_routes) || has_instances
}
