//! Refuses the changes that a paused node would have to follow.
//!
//! Such a node keeps its instances, routes and names until its upgrade. After a deploy, it would send clients to instances that no
//! longer exist, or serve a route without its new password, although the deploy has succeeded.

use ring_types::{Kind, Name, NodeStatus};

use super::Tx;
use crate::commands::refusal::{full_name, reason};
use crate::ingress::routes_of;
use crate::{Command, Deployment, Node, RefusalReason, ReleaseCommand, RowKey, State};

impl Tx<'_> {
    /// Checks the rows that a command has changed. What the leader does by itself always passes, because it cannot wait for a user.
    pub(super) fn check_paused_nodes(&self, command: &Command, before: &State) -> Result<(), RefusalReason> {
        if !is_deploy(command) {
            return Ok(());
        }
        for node in paused_nodes(self.state) {
            for key in &self.changed {
                match key {
                    RowKey::Deployment(id) => {
                        let Some(version) = self.state.deployment(*id) else { continue };
                        let is_new = before.deployment(*id).is_none_or(|old| old.spec.routes != version.spec.routes);
                        if is_new && must_follow(before, node, version) {
                            let deployment = full_name(&version.spec.namespace, &version.spec.name);
                            return Err(reason!(DeployNeedsUpgrade, deployment = deployment, node = node.name));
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

fn is_deploy(command: &Command) -> bool {
    match command {
        Command::Apply { .. } | Command::RestartDeployment(_) | Command::RollbackDeployment(_) => true,
        Command::Release(release) => matches!(**release, ReleaseCommand::Apply(_) | ReleaseCommand::Rollback(_)),
        _ => false,
    }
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
    let earlier: Vec<_> = before.deployments_named(&spec.namespace, &spec.name).map(|old| &*old.spec).collect();
    let has_routes = earlier.iter().copied().chain([spec]).any(|one| routes_of(one).next().is_some());
    if node.ingress && has_routes {
        return true;
    }
    // Each instance of the namespace can be an old version that would not stop, or a client that knows the old addresses.
    let live = before.instances_on(node.id).filter(|instance| instance.state.is_live());
    let mut deployments = live.filter_map(|instance| before.deployment(instance.deployment));
    !earlier.is_empty() && deployments.any(|one| one.spec.namespace == spec.namespace)
}
