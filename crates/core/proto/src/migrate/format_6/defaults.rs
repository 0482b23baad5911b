//! Gives the objects of format 6 the defaults that protect data and hosts.

use std::sync::Arc;

use ring_state::{Action, BackupTarget, Command, Deployment, Namespace, Rollout, Row, RowKey, SnapshotPlan, State, Strategy};
use ring_types::{HostPaths, Kind, SecurityLevel, Specification};

use crate::migrate::steps::Replayed;

/// Format 6 does not store whether a user has written `replace`. The next apply of such a manifest sets it again, in place.
pub(super) fn keep_anonymous_volumes(spec: &mut Arc<Specification>) {
    if spec.kind == Kind::Worker && !spec.keep_anonymous {
        Arc::make_mut(spec).keep_anonymous = true;
    }
}

pub(super) fn schedule_snapshots(state: &mut State) {
    let has_plan = state.backup_targets().any(|target| target.snapshot_plan.is_some());
    if let Some(target) = state.default_backup_target().filter(|_| !has_plan).cloned() {
        let snapshot_plan = Some(SnapshotPlan::hourly(target.created_at));
        state.put_migrated(Row::BackupTarget(Arc::new(BackupTarget { snapshot_plan, ..BackupTarget::clone(&target) })));
    }
}

/// Format 6 let each caller reach the hosts. The pipelines that have used this keep working.
pub(super) fn keep_host_access(state: &mut State) {
    let reaches_hosts = |one: &Arc<Deployment>| {
        !one.deleting && !state.security_violations(&one.spec, SecurityLevel::Baseline, &HostPaths::default()).is_empty()
    };
    let open = state.namespaces().filter(|one| one.security.is_none() && state.deployments_in(&one.name).any(reaches_hosts));
    for namespace in open.cloned().collect::<Vec<_>>() {
        state.put_migrated(Row::Namespace(Arc::new(Namespace { keeps_host_access: true, ..Namespace::clone(&namespace) })));
    }
}

/// The old rules deleted the anonymous volumes together with their worker, so the hosts no longer have them. They also forgot the
/// node of its ports.
pub(super) fn forget_deleted_data(entry: &Replayed<'_>, state: &mut State) {
    if let Command::Plan { actions } = entry.command() {
        for action in actions {
            let Action::ForgetDeployment { deployment } = action else { continue };
            let Some(forgotten) = entry.before.deployment(*deployment) else { continue };
            let (namespace, name) = (&forgotten.spec.namespace, &forgotten.spec.name);
            let is_gone = state.deployments_named(namespace, name).next().is_none();
            let homes = state.homes_named(namespace, name).filter(|home| is_gone && home.folders.is_empty());
            for key in homes.map(|home| home.key()).collect::<Vec<_>>() {
                state.delete_migrated(&RowKey::SlotHome(Box::new(key)));
            }
        }
        return;
    }
    for row in entry.written(state) {
        let Row::Deployment(new) = row else { continue };
        let mut earlier = entry.before.deployments_named(&new.spec.namespace, &new.spec.name);
        if new.volume_origin.is_some() && earlier.all(|old| old.deleting && old.id != new.id) {
            let empty = Deployment { volume_origin: None, anonymous_volumes: Vec::new(), ..Deployment::clone(&new) };
            state.put_migrated(Row::Deployment(Arc::new(empty)));
        }
    }
}

/// The old rules rolled in each restart, and otherwise only with checks or `update`. The next plans follow that strategy.
pub(super) fn keep_strategies(entry: &Replayed<'_>, state: &mut State) {
    let is_restart = matches!(entry.command(), Command::RestartDeployment(_));
    for row in entry.created(state) {
        let Row::Deployment(new) = row else { continue };
        let Some((rollout, parent)) = new.rollout.zip(state.parent_of(&new)) else { continue };
        let has_default = new.spec.health_checks.is_empty() && new.spec.update.is_none();
        let may_overlap = || state.may_surge(parent) && !state.is_exclusive(&parent.spec) && !state.is_exclusive(&new.spec);
        let strategy = match rollout.strategy {
            Strategy::StartFirst if has_default && !is_restart => Strategy::AtOnce,
            Strategy::AtOnce if has_default && is_restart && may_overlap() => Strategy::StartFirst,
            _ => continue,
        };
        let rollout = Some(Rollout { strategy, ..rollout });
        state.put_migrated(Row::Deployment(Arc::new(Deployment { rollout, ..Deployment::clone(&new) })));
    }
}
