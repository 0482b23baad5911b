//! From format 5 to 6, which has verdicts, and gives the data of a volume an identity.

use std::sync::Arc;

use ring_state::{Cause, Command, Deployment, Instance, Phase, Row, RowKey, State, Transfer, TransferCommand, Verdict, Volume};
use ring_types::{DeploymentStatus, Kind};

use super::steps::{Replayed, Step};

pub(super) const STEP: Step = Step { replayed, state: judge_settled_workers, ..Step::NO_CHANGE };

/// The only sign of a damaged repository in the failure of a transfer.
const DAMAGE: &str = "the repository is damaged";

fn replayed(entry: &Replayed<'_>, state: &mut State) {
    match entry.command() {
        Command::StartDeployment { empty: true, .. } => keep_volume_ids(entry, state),
        Command::Transfer(command) => find_damage(entry, command, state),
        _ => {}
    }
    for row in entry.written(state) {
        match row {
            // Each instance had its own host name.
            Row::Instance(instance) if instance.host_suffix.is_some() => {
                state.put_migrated(Row::Instance(Arc::new(Instance { host_suffix: None, ..Instance::clone(&instance) })));
            }
            Row::Deployment(deployment) => {
                // No plan of the tail has a verdict that could prove a version.
                let mut changed = Deployment { untested: false, ..Deployment::clone(&deployment) };
                // Outside a release, a replaced job was stopped.
                changed.membership.runs_to_end &= changed.membership.release.is_some();
                state.put_migrated(Row::Deployment(Arc::new(changed)));
            }
            _ => {}
        }
    }
}

/// An empty start kept the id of each volume, so the host has the new data under that id.
fn keep_volume_ids(entry: &Replayed<'_>, state: &mut State) {
    for row in entry.created(state) {
        let Row::Volume(empty) = row else { continue };
        let Some(old) = entry.before.volume_named(&empty.namespace, &empty.name) else { continue };
        state.delete_migrated(&RowKey::Volume(empty.id));
        // The entry has given the old id to a copy with another name.
        state.delete_migrated(&RowKey::Volume(old.id));
        state.put_migrated(Row::Volume(Arc::new(Volume { node: empty.node, used: false, ..Volume::clone(old) })));
    }
}

/// Applies the failure of a transfer again with its flag, if its message names damage.
fn find_damage(entry: &Replayed<'_>, command: &TransferCommand, state: &mut State) {
    let TransferCommand::Fail { id, message } = command else { return };
    let Some(transfer) = entry.before.transfer(*id).filter(|_| message.contains(DAMAGE)) else { return };
    let mut damaged = Transfer::clone(transfer);
    damaged.progress.is_damage = true;
    entry.apply_again(state, |state| state.put_migrated(Row::Transfer(Arc::new(damaged))));
}

/// A worker whose replicas serve outside an update is done. The planner judges all others.
fn judge_settled_workers(state: &mut State) {
    for worker in state.deployments().filter(|one| is_settled_worker(state, one)).cloned().collect::<Vec<_>>() {
        let proven = worker.desired_replicas();
        let cause = (proven == 0).then_some(Cause::ScaledToZero);
        let verdict = Verdict { phase: Phase::Done, cause, proven, ..worker.verdict };
        state.put_migrated(Row::Deployment(Arc::new(Deployment { verdict, ..Deployment::clone(&worker) })));
    }
}

fn is_settled_worker(state: &State, deployment: &Deployment) -> bool {
    deployment.spec.kind == Kind::Worker
        && matches!(deployment.status, DeploymentStatus::Running | DeploymentStatus::Completed)
        && deployment.conditions.is_empty()
        && deployment.restart_count == 0
        && state.serving_count(deployment) >= deployment.desired_replicas()
}
