//! Plans an apply. The command runs on a copy of the state, and the planner places the new instances. Nothing is committed.

use ring_api::manifest::{ConfigEntry, DeploymentEntry, Manifest};
use ring_api::model::{
    AppliedRelease, ApplyOutcome, FieldChange, Manner, PlanReply, PlannedConfig, PlannedDeployment, PlannedInstance,
    PlannedNamespace, WarningKind,
};
use ring_planner::{Preview, preview};
use ring_state::{
    Command, Deployment, DeploymentChange, DeploymentOutcome, Entry, ReleasePreview, Reply, State, Strategy, consequences,
};
use ring_types::{Consequence, Name, Revision};

use super::{apply_outcome, data_warnings, namespaces};
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::routes::outlook::in_order;
use crate::routes::volumes::warnings as volume_warnings;
use crate::view::differences::{changed_fields, changed_files, changed_password, contents, new_fields, stored_contents};
use crate::view::field_changes::{Compared, changes};
use crate::view::release_changes::applied_release;
use crate::{clock, view};

/// Applies `command` to a copy of `before` and describes the result. `found` are the consequences that the state cannot show.
pub(super) fn plan(
    before: &State,
    manifest: &Manifest,
    request: &RequestContext,
    (command, found): (Command, Vec<Consequence>),
) -> Result<PlanReply> {
    let (after, outcomes, release) = apply_to_copy(before, request, command)?;
    let changed = |outcome: &&DeploymentOutcome| outcome.outcome != DeploymentChange::Unchanged;
    let ids: Vec<_> = outcomes.iter().filter(changed).map(|outcome| outcome.id).collect();
    let mut previews = preview(&after, &ids).into_iter();
    let deployments = manifest.deployments.iter().zip(&outcomes).map(|(entry, outcome)| {
        let preview = if changed(&outcome) { previews.next() } else { None };
        deployment(BeforeAfter { before, after: &after }, manifest, (entry, outcome), preview)
    });
    Ok(PlanReply {
        deployments: deployments.collect(),
        namespaces: namespaces(manifest).into_iter().map(|name| namespace(name, before)).collect(),
        configs: manifest.configs.iter().map(|entry| config(entry, before)).collect(),
        revision: before.revision().0,
        release,
        reruns: false,
        complete_apply: true,
        consequences: in_order([consequences(before, &after), found].concat()),
    })
}

/// The state after the command, the result for each deployment, and the effect on the release.
fn apply_to_copy(
    before: &State,
    request: &RequestContext,
    command: Command,
) -> Result<(State, Vec<DeploymentOutcome>, Option<AppliedRelease>)> {
    if let Command::Release(command) = command {
        let ReleasePreview { outcome, release, after, .. } = before.preview_release(*command, clock::now())?;
        let applied = applied_release((before, &after), (&release.namespace, &release.name), &outcome);
        return Ok((after, outcome.deployments, Some(applied)));
    }
    let mut after = before.clone();
    let entry = Entry { at: clock::now(), request: request.0, command };
    match after.apply(Revision(before.revision().0 + 1), &entry).reply {
        Reply::Deployments(outcomes) => Ok((after, outcomes, None)),
        Reply::Refused(refusal) => Err(refusal.into()),
        other => Err(ApiError::internal(format!("unexpected reply to an apply command: {other:?}"))),
    }
}

/// The state before and after the command.
#[derive(Clone, Copy)]
struct BeforeAfter<'a> {
    before: &'a State,
    after: &'a State,
}

fn namespace(name: &Name, before: &State) -> PlannedNamespace {
    let known = before.namespace(name).is_some();
    PlannedNamespace { name: name.to_string(), outcome: if known { ApplyOutcome::Unchanged } else { ApplyOutcome::Created } }
}

fn config(entry: &ConfigEntry, before: &State) -> PlannedConfig {
    let current = before.config_named(&entry.namespace, &entry.name);
    let desired = contents(&entry.data, &entry.binary, &entry.labels, &entry.private);
    let (outcome, changes) = match current.map(|known| changes(&stored_contents(known), &desired)) {
        None => (ApplyOutcome::Created, changes(&Compared::NONE, &desired)),
        Some(changes) if changes.is_empty() => (ApplyOutcome::Unchanged, changes),
        Some(changes) => (ApplyOutcome::Updated, changes),
    };
    PlannedConfig { namespace: entry.namespace.to_string(), name: entry.name.to_string(), outcome, changes }
}

fn deployment(
    BeforeAfter { before, after }: BeforeAfter<'_>,
    manifest: &Manifest,
    (entry, outcome): (&DeploymentEntry, &DeploymentOutcome),
    preview: Option<Preview>,
) -> PlannedDeployment {
    let spec = &entry.spec;
    let current = before.deployment_named(&spec.namespace, &spec.name);
    let preview = preview.unwrap_or_default();
    let placed = preview.instances.into_iter().map(|expected| {
        let (node, reason) = match expected.placed {
            Ok(node) => (after.node(node).map(|node| node.name.to_string()), None),
            Err(reason) => (None, Some(reason)),
        };
        PlannedInstance { slot: expected.slot, node, reason }
    });
    let then: Option<&Deployment> = after.deployment(outcome.id).map(AsRef::as_ref);
    let how = manner(outcome.outcome, then.and_then(|then| then.rollout).map(|rollout| rollout.strategy));
    let rolling = then.filter(|_| how == Some(Manner::Rolling));
    let mut warnings = super::warnings(before, manifest, entry, outcome.outcome);
    warnings.extend(then.into_iter().flat_map(|new| data_warnings::requested_risks(before, new)));
    warnings.extend(volume_warnings::after_apply(after, spec));
    warnings.add(WarningKind::Placement, current.and_then(|_| data_warnings::ties(spec)));
    warnings.add(WarningKind::Update, rolling.and_then(canary));
    PlannedDeployment {
        label: entry.label.clone(),
        namespace: spec.namespace.to_string(),
        name: spec.name.to_string(),
        kind: spec.kind,
        outcome: apply_outcome(outcome.outcome),
        how,
        pace: rolling.and_then(pace),
        current_id: current.map(|current| current.id),
        changes: fields(BeforeAfter { before, after }, current.map(AsRef::as_ref), then, entry),
        placement: placed.collect(),
        waits_for: preview.waits_for,
        warnings,
    }
}

/// Describes the canary with which a rolling update begins.
fn canary(new: &Deployment) -> Option<String> {
    let policy = new.canary_policy().filter(|_| new.is_canary())?;
    let end = policy.duration.map_or_else(|| "until a user promotes it".to_owned(), |duration| format!("for {duration}"));
    Some(format!("the update begins with a canary of {} of {} instances, {end}", new.phase_replicas(), new.desired_replicas()))
}

/// Describes a rolling update whose manifest changes the default pace.
fn pace(new: &Deployment) -> Option<String> {
    let order = if new.has_strategy(Strategy::BySlot) { ", and each old instance stops first" } else { "" };
    match new.spec.update.map(|_| new.update_parallelism().min(new.desired_replicas()))? {
        0 | 1 if order.is_empty() => None,
        0 | 1 => Some(format!("one instance at a time{order}")),
        count => Some(format!("up to {count} instances at a time{order}")),
    }
}

const fn manner(outcome: DeploymentChange, strategy: Option<Strategy>) -> Option<Manner> {
    match outcome {
        DeploymentChange::Created => Some(Manner::Create),
        DeploymentChange::Scaled => Some(Manner::Scale),
        DeploymentChange::Updated(_) if !matches!(strategy, Some(Strategy::AtOnce)) => Some(Manner::Rolling),
        DeploymentChange::Updated(_) | DeploymentChange::Replaced(_) => Some(Manner::Replace),
        DeploymentChange::Restored(_) => Some(Manner::Restore),
        DeploymentChange::Unchanged => None,
    }
}

/// The changed fields of a deployment. A new deployment is compared with the default values of its kind.
fn fields(
    BeforeAfter { before, after }: BeforeAfter<'_>,
    current: Option<&Deployment>,
    then: Option<&Deployment>,
    entry: &DeploymentEntry,
) -> Vec<FieldChange> {
    let spec = &entry.spec;
    let Some(current) = current else { return new_fields(spec) };
    let mut found = changed_fields(&current.spec, spec);
    if let Some(then) = then {
        found.extend(changed_password(current.registry_password.as_ref(), then.registry_password.as_ref()));
        found.extend(changed_files((before, current), (after, then)));
    }
    // Writing the default of `on_node_loss` is a change only for a worker with data.
    let policies = then.map(|then| (view::on_node_loss(current), view::on_node_loss(then)));
    if let Some((from, to)) = policies.filter(|(from, to)| from != to && current.spec.on_node_loss == spec.on_node_loss)
        && current.spec.reschedule_with_data != spec.reschedule_with_data
    {
        found.push(FieldChange { path: "on_node_loss".to_owned(), from: serde_json::json!(from), to: serde_json::json!(to) });
    }
    found
}
