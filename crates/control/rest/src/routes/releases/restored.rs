//! The changes of a rollback or an abort. They compare with the cluster, which can differ from the newest release.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_api::model::{FieldChange, ReleaseChange, ReleaseEffect, ReleaseObject, Warning, WarningKind};
use ring_state::{DeploymentChange, DeploymentOutcome, Release, ReleaseMember, ReleasePreview, Secret, State};
use ring_types::Name;

use crate::auth::Caller;
use crate::routes::restart_rollback::unknown_digest;
use crate::routes::{data_warnings, stale_nodes};
use crate::view::differences::changed_files;
use crate::view::release_changes::{Version, change, config_change, deployment_change, left_members};

/// The new release. An abort creates none if no earlier release has succeeded.
pub(super) fn release(preview: &ReleasePreview) -> Option<&Release> {
    preview.outcome.created.then_some(&*preview.release)
}

/// One change for each affected object, the deployments first.
pub(super) fn changes(before: &State, newest: &Release, preview: &ReleasePreview, caller: &Caller) -> Vec<ReleaseChange> {
    let (after, restored) = (&preview.after, release(preview));
    let jobs = restored.iter().flat_map(|release| &release.members).filter_map(|member| skipped_job(before, member));
    let updates = preview.outcome.deployments.iter().filter_map(|outcome| update(before, after, outcome));
    let withdrawn = newest.members.iter().filter_map(|member| withdrawn_job(before, after, member));
    let mut deployments: BTreeMap<_, _> = jobs.chain(updates).chain(withdrawn).map(|one| (one.name.clone(), one)).collect();
    for left in restored.map_or_default(|release| left_members(after, release)) {
        // A member that has left can also have a cancelled update, whose fields stay.
        deployments.entry(left.name.clone()).and_modify(|known| known.effect = left.effect).or_insert(left);
    }
    for (name, warning) in restored.map_or_default(|release| not_restored(before, release)) {
        deployments.entry(name).and_modify(|known| known.warnings.push(Warning::new(WarningKind::NotRestored, warning)));
    }
    let configs = restored.into_iter().flat_map(|release| after.release_configs(release));
    let configs = configs.filter_map(|new| config_change(before.config_named(&new.namespace, &new.name), new, caller));
    deployments.into_values().chain(configs).collect()
}

/// The replicas and the values of secrets that a rollback leaves as they are, by the name of their deployment.
fn not_restored(before: &State, restored: &Release) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let target = restored.rollback_to.and_then(|number| before.release(&restored.namespace, &restored.name, number));
    for member in restored.members.iter().filter(|member| !member.runs_once()) {
        let (spec, name) = (&member.spec, member.spec.name.to_string());
        let wanted = target.and_then(|target| target.member(&spec.name)).map_or(spec.replicas, |old| old.spec.replicas);
        if wanted != spec.replicas {
            let step = format!("ring scale {}/{name}={wanted}", spec.namespace);
            found.push((
                name.clone(),
                format!("replicas stays {}, but that release had {wanted}; return with: {step}", spec.replicas),
            ));
        }
        let secrets =
            spec.secret_refs().into_iter().filter_map(|name| before.secret_named(&spec.namespace, &Name::new(name).ok()?));
        let is_deleted =
            |secret: &&Arc<Secret>| restored.secrets.get(secret.name.as_str()).is_some_and(|at| !secret.has_value(*at));
        for secret in secrets.filter(is_deleted) {
            let text =
                format!("secret '{}' keeps its present value, because `ring secret` has deleted the earlier one", secret.name);
            found.push((name.clone(), text));
        }
    }
    found
}

fn update(before: &State, after: &State, outcome: &DeploymentOutcome) -> Option<ReleaseChange> {
    let new = after.deployment(outcome.id).filter(|_| outcome.outcome != DeploymentChange::Unchanged)?;
    let old = before.deployment_named(&new.spec.namespace, &new.spec.name);
    let mut change = deployment_change(old.map(|old| Version::of_deployment(old)), Version::of_deployment(new));
    if let Some(old) = old {
        change.fields.extend(changed_files((before, old), (after, new)));
    }
    change.warnings.add(WarningKind::Placement, stale_nodes::warning(before, &new.spec, outcome.outcome));
    if matches!(outcome.outcome, DeploymentChange::Restored(_)) {
        change
            .warnings
            .push(Warning::new(WarningKind::Update, "the running update is cancelled, and the version before it stays"));
        // The fields compare with the cancelled version, which hides a change of the one that stays.
        let (from, to) = (before.deployment(new.id).map_or(new.spec.replicas, |kept| kept.spec.replicas), new.spec.replicas);
        if from != to {
            change.fields.retain(|field| field.path != "replicas");
            change.fields.push(FieldChange { path: "replicas".to_owned(), from: from.into(), to: to.into() });
        }
    } else if before.deployment(new.id).is_none() {
        change.warnings.extend(data_warnings::requested_risks(before, new));
        change.warnings.add(WarningKind::Image, unknown_digest(after, new.id));
    }
    Some(change)
}

/// A job that differs from the existing one. Its effects stay, such as a migration.
fn skipped_job(before: &State, member: &ReleaseMember) -> Option<ReleaseChange> {
    let current = before.deployment_named(&member.spec.namespace, &member.spec.name).filter(|_| member.runs_once())?;
    let mut change = deployment_change(Some(Version::of_deployment(current)), Version::of_member(member));
    change.effect = ReleaseEffect::Skipped;
    (!change.fields.is_empty()).then_some(change)
}

/// A job of the undone release that the request deletes.
fn withdrawn_job(before: &State, after: &State, member: &ReleaseMember) -> Option<ReleaseChange> {
    let id = member.deployment.filter(|_| member.runs_once())?;
    let exists = |state: &State| state.deployment(id).is_some_and(|job| !job.deleting);
    (exists(before) && !exists(after)).then(|| {
        let mut removed = change(ReleaseObject::Deployment, &member.spec.name, ReleaseEffect::Removed);
        removed.warnings.push(Warning::new(WarningKind::Removal, "the job has not started, so it is deleted at once"));
        removed
    })
}
