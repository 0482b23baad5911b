//! The actions of users that can explain an outage, for the timeline. The audit log has all others.

use std::sync::Arc;

use ring_types::{DeploymentId, Kind, SubjectKind, TimelineKind, counted};

use super::Tx;
use super::timeline::Happening;
use crate::{
    Command, Deployment, DeploymentChange, EventLevel, NodeUpdate, Reply, State, Subject, TransferCommand, TransferWork,
};

impl Tx<'_> {
    pub(super) fn record_user_action(&mut self, user: &str, command: &Command, reply: &Reply) {
        if user.is_empty() || matches!(reply, Reply::Refused(_)) {
            return;
        }
        for (subject, action) in actions(self.state, command, reply) {
            // A script can write a value all the time.
            let repeats = matches!(subject.kind, SubjectKind::Secret | SubjectKind::Config);
            let happening = Happening::new(subject, TimelineKind::Action, EventLevel::Info, format!("{action} by {user}"));
            self.record(if repeats { happening.repeatable() } else { happening });
        }
    }
}

/// `state` contains the result of the command. A release records its author itself.
fn actions(state: &State, command: &Command, reply: &Reply) -> Vec<(Subject, String)> {
    // Pipelines create and delete jobs all day.
    let of = |id: DeploymentId, action: &str| {
        let lasting = state.deployment(id).filter(|one| one.spec.kind == Kind::Worker || one.spec.is_template());
        lasting.map(|one| (Subject::of(one), action.to_owned()))
    };
    let single = match (command, reply) {
        (Command::Apply { .. }, Reply::Deployments(outcomes)) => {
            return outcomes.iter().filter_map(|one| of(one.id, &applied(state.deployment(one.id)?, &one.outcome)?)).collect();
        }
        (_, Reply::Deleted(ids)) => {
            let stays =
                |one: &Arc<Deployment>| state.deployments_named(&one.spec.namespace, &one.spec.name).any(|other| !other.deleting);
            let action = |id| if state.deployment(id).is_some_and(stays) { "one version deleted" } else { "deleted" };
            return ids.iter().filter_map(|id| of(*id, action(*id))).collect();
        }
        (Command::RestartDeployment(request) | Command::RestartAfterJobs(request), _) => of(request.id, "restarted"),
        (Command::RollbackDeployment(request), _) => of(request.id, "rolled back"),
        (Command::ScaleDeployment { id, replicas }, _) => of(*id, &format!("scaled to {replicas}")),
        (Command::PromoteDeployment { id }, _) => of(*id, "promoted"),
        (Command::StopDeployment { id }, _) => of(*id, "stopped"),
        (Command::StopSlot { id, slot }, _) => of(*id, &format!("slot {slot} stopped")),
        (Command::RestartSlot { id, slot }, _) => of(*id, &format!("slot {slot} restarted")),
        (Command::StartDeployment { id, empty: false, slot: Some(slot), .. }, _) => of(*id, &format!("slot {slot} started")),
        (Command::StartDeployment { id, empty, .. }, _) => of(*id, if *empty { "started without its data" } else { "started" }),
        (Command::SuspendSchedule { id, suspended }, _) => of(*id, if *suspended { "suspended" } else { "resumed" }),
        (Command::PutSecret { namespace, name, .. }, _) => state
            .secret_named(namespace, name)
            .filter(|secret| secret.created_at < state.clock())
            .map(|_| (Subject::namespaced(SubjectKind::Secret, namespace, name), "changed".to_owned())),
        (Command::PutConfig { namespace, name, .. }, _) => state
            .config_named(namespace, name)
            .filter(|config| config.created_at < state.clock() && config.updated_at == state.clock())
            .map(|_| (Subject::namespaced(SubjectKind::Config, namespace, name), "changed".to_owned())),
        (Command::UpdateNode(update), _) => state
            .node(update.node)
            .zip(node_action(update))
            .map(|(node, action)| (Subject::global(SubjectKind::Node, &node.name), action.to_owned())),
        (Command::Transfer(command), _) => transfer_action(command),
        _ => None,
    };
    single.into_iter().collect()
}

fn applied(deployment: &Deployment, change: &DeploymentChange) -> Option<String> {
    Some(match change {
        DeploymentChange::Unchanged => return None,
        DeploymentChange::Created => "created".to_owned(),
        DeploymentChange::Scaled if deployment.spec.is_template() => "changed in place".to_owned(),
        DeploymentChange::Scaled => format!("changed in place ({})", counted(deployment.desired_replicas(), "replica")),
        DeploymentChange::Replaced(_) | DeploymentChange::Updated(_) | DeploymentChange::Restored(_) => "updated".to_owned(),
    })
}

const fn node_action(update: &NodeUpdate) -> Option<&'static str> {
    match update {
        NodeUpdate { lost: true, .. } => Some("declared lost"),
        NodeUpdate { admit: true, .. } => Some("admitted"),
        NodeUpdate { drain: Some(_), .. } => Some("drained"),
        NodeUpdate { schedulable: Some(false), .. } => Some("cordoned"),
        NodeUpdate { schedulable: Some(true), .. } => Some("uncordoned"),
        _ => None,
    }
}

fn transfer_action(command: &TransferCommand) -> Option<(Subject, String)> {
    let TransferCommand::Start { namespace, name, work, .. } = command else { return None };
    let action = match work {
        TransferWork::Backup { .. } => return None,
        TransferWork::Move { .. } => "move started",
        TransferWork::Import => "import started",
        TransferWork::Restore { .. } | TransferWork::Adopt { .. } => "restore started",
    };
    Some((Subject::namespaced(SubjectKind::Volume, namespace, name), action.to_owned()))
}
