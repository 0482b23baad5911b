//! From format 6 to 7. A cluster of format 6 still had data and agents of earlier formats, which its rules handled one by one.

mod defaults;
mod finished;
mod origins;

use std::sync::Arc;

use prost::Message;
use ring_state::{Cause, Command, Deployment, Instance, Phase, Release, ReleaseCommand, Row, State, Table, Verdict, Volume};
use ring_types::{
    DataFormat, DeploymentStatus, ExitOutcome, ExitStatus, InstanceState, Name, NodeId, Obstacle, Reason, Specification,
    StartFailure, Timestamp,
};

use super::steps::{Replayed, Step};
use crate::state::v1 as wire;

pub(super) const STEP: Step = Step { row, command, replayed, state };

/// The label by which a command line made an unchanged job or service run again.
const REPEATS: &str = "ring.repeats";
/// The time at which a version got the values of its secrets. The current rules write this label too.
const SECRETS_CHANGED: &str = "ring.secrets-changed";

fn row(table: Table, bytes: Vec<u8>) -> Vec<u8> {
    if table != Table::Deployment {
        return bytes;
    }
    // The decoder of the row reports bytes that are no message.
    let Ok(mut deployment) = wire::Deployment::decode(bytes.as_slice()) else { return bytes };
    drop_unknown(&mut deployment.reason);
    deployment.encode_to_vec()
}

fn command(kind: &mut wire::command::Kind) {
    if let wire::command::Kind::Release(wire::ReleaseCommand { kind: Some(wire::release_command::Kind::End(end)) }) = kind {
        // The old rules restored each member, and later entries refer to these versions.
        end.accepts_losses = true;
    }
    let wire::command::Kind::Plan(plan) = kind else { return };
    for action in &mut plan.actions {
        match &mut action.kind {
            Some(wire::action::Kind::SetStatus(status)) => drop_unknown(&mut status.reason),
            Some(wire::action::Kind::EndRollout(end)) => drop_unknown(&mut end.reason),
            _ => {}
        }
    }
}

/// A reason was any text. The message of the deployment still explains its status.
fn drop_unknown(reason: &mut Option<String>) {
    reason.take_if(|word| word.parse::<Reason>().is_err());
}

fn replayed(entry: &Replayed<'_>, state: &mut State) {
    if has_secrets(entry.command()) {
        // The old rules added the missing pins in such an apply.
        entry.apply_again(state, pin_secrets);
    }
    follow_old_agents(entry, state);
    defaults::forget_deleted_data(entry, state);
    defaults::keep_strategies(entry, state);
    finished::prune_as_before(entry, state);
}

fn has_secrets(command: &Command) -> bool {
    match command {
        Command::Apply { secrets, .. } => !secrets.is_empty(),
        Command::Release(release) => matches!(&**release, ReleaseCommand::Apply(request) if !request.secrets.is_empty()),
        _ => false,
    }
}

/// Agents below format 4 stored volumes under namespace and name, and those below 6 gave each instance its own host name.
fn follow_old_agents(entry: &Replayed<'_>, state: &mut State) {
    let is_below = |node: NodeId, format| entry.agents.get(&node).is_some_and(|agent| *agent < DataFormat(format));
    for row in entry.written(state) {
        match row {
            Row::Volume(volume) if volume.node.is_some_and(|node| is_below(node, 4)) => {
                state.put_migrated(Row::Volume(Arc::new(Volume { stored_by_id: false, ..Volume::clone(&volume) })));
            }
            Row::Instance(instance) if is_below(instance.node, 6) => {
                state.put_migrated(Row::Instance(Arc::new(Instance { host_suffix: None, ..Instance::clone(&instance) })));
            }
            _ => {}
        }
    }
}

fn state(state: &mut State) {
    judge_finished_jobs(state);
    find_obstacles(state);
    pin_secrets(state);
    edit_specifications(state, remove_repeats);
    edit_specifications(state, defaults::keep_anonymous_volumes);
    edit_specifications(state, origins::mark_values);
    origins::mark_configs(state);
    defaults::schedule_snapshots(state);
    defaults::keep_host_access(state);
    finished::record_data(state);
    finished::mark_completed(state);
}

/// A job that ended before format 6 has no verdict. It gets the one that the planner derives, so no plan has to rewrite it.
fn judge_finished_jobs(state: &mut State) {
    let is_open = |job: &&Arc<Deployment>| job.is_finished_job() && job.verdict.phase == Phase::Progressing;
    for job in state.deployments().filter(is_open).cloned().collect::<Vec<_>>() {
        let cause = match job.status {
            DeploymentStatus::Completed => None,
            DeploymentStatus::InsufficientResources => Some(Cause::TooLarge),
            _ if job.exit.as_ref().is_some_and(ExitStatus::may_be_corrected) => Some(Cause::NodeLost),
            _ if job.stopped => Some(Cause::Stopped),
            _ => Some(Cause::Exited),
        };
        let phase = if cause.is_none() { Phase::Done } else { Phase::Failed };
        let verdict = Verdict { phase, cause, ..job.verdict };
        state.put_migrated(Row::Deployment(Arc::new(Deployment { verdict, ..Deployment::clone(&job) })));
    }
}

/// Agents below format 6 named the obstacle of a start only in its message.
fn find_obstacles(state: &mut State) {
    for instance in state.instances().filter(|one| one.obstacle.is_none()).cloned().collect::<Vec<_>>() {
        if let Some(obstacle) = instance.exit.as_deref().and_then(|exit| obstacle_in(&exit.outcome)) {
            state.put_migrated(Row::Instance(Arc::new(Instance { obstacle: Some(obstacle), ..Instance::clone(&instance) })));
        }
    }
}

fn obstacle_in(outcome: &ExitOutcome) -> Option<Obstacle> {
    let ExitOutcome::NotStarted { cause, message } = outcome else { return None };
    if *cause == StartFailure::FileSystem && message.contains("--empty") {
        Some(Obstacle::DataMissing)
    } else if message.contains("`upload.changes`") {
        Some(Obstacle::UploadConflict)
    } else if message.contains("unable to find user") || message.contains("unable to find group") {
        Some(Obstacle::UnknownUser)
    } else {
        None
    }
}

/// A command line that stored the secrets before its apply wrote the label itself, so the version has no pins. An apply with the
/// same values would take it for another version. It gets each value that has not changed since the time in its label.
fn pin_secrets(state: &mut State) {
    for old in state.deployments().filter(|one| lacks_pins(one)).cloned().collect::<Vec<_>>() {
        let Ok(changed_at) = old.spec.labels[SECRETS_CHANGED].parse::<Timestamp>() else { continue };
        let mut new = Deployment::clone(&old);
        for name in old.spec.secret_refs() {
            let secret = Name::new(name).ok().and_then(|name| state.secret_named(&old.spec.namespace, &name));
            if let Some(secret) = secret.filter(|secret| secret.updated_at <= changed_at) {
                new.membership.secrets.insert(name.to_owned(), secret.history.number);
            }
        }
        state.put_migrated(Row::Deployment(Arc::new(new)));
    }
}

/// The current rules give a version its label together with its pins.
fn lacks_pins(version: &Deployment) -> bool {
    version.spec.labels.contains_key(SECRETS_CHANGED) && version.membership.secrets.is_empty()
}

/// Changes all stored specifications, and replaces no instance.
fn edit_specifications(state: &mut State, edit: fn(&mut Arc<Specification>)) {
    for old in state.deployments().cloned().collect::<Vec<_>>() {
        let mut new = Deployment::clone(&old);
        edit(&mut new.spec);
        if let Some(previous) = &mut new.previous {
            edit(&mut Arc::make_mut(previous).spec);
        }
        if let Some(skipped) = &mut new.skipped {
            edit(&mut Arc::make_mut(skipped).spec);
        }
        if new.spec != old.spec {
            renew_assignments(state, &old);
        }
        if new != *old {
            state.put_migrated(Row::Deployment(Arc::new(new)));
        }
    }
    for old in state.releases().cloned().collect::<Vec<_>>() {
        let mut new = Release::clone(&old);
        new.members.iter_mut().for_each(|member| edit(&mut member.spec));
        state.put_migrated(Row::Release(Arc::new(new)));
    }
}

/// No manifest has the label, so its next apply would be a change.
fn remove_repeats(spec: &mut Arc<Specification>) {
    if spec.labels.contains_key(REPEATS) {
        Arc::make_mut(spec).labels.remove(REPEATS);
    }
}

/// An agent accepts a changed specification only with a new generation, and then keeps the process.
fn renew_assignments(state: &mut State, deployment: &Deployment) {
    let existing = state.instances_of(deployment.id).filter(|one| one.state != InstanceState::Removed);
    for instance in existing.cloned().collect::<Vec<_>>() {
        let generation = instance.generation.next();
        state.put_migrated(Row::Instance(Arc::new(Instance { generation, ..Instance::clone(&instance) })));
    }
}
