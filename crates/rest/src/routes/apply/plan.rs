//! Plans an apply. The command runs on a copy of the state, and the planner places the new instances. Nothing is committed.

use std::collections::BTreeMap;

use ring_api::manifest::{ConfigEntry, ParsedDeployment, ParsedManifest, to_manifest};
use ring_api::model::{
    ApplyOutcome, FieldChange, Manner, NOT_SHOWN, PlanReply, PlannedConfig, PlannedDeployment, PlannedInstance, PlannedNamespace,
};
use ring_planner::{Preview, preview};
use ring_state::{Command, Deployment, DeploymentChange, DeploymentOutcome, Entry, Reply, State};
use ring_types::{Name, Revision, Specification};
use serde_json::Value;

use super::{apply_outcome, data_warnings, missing_references, namespaces};
use crate::clock;
use crate::commit::RequestContext;
use crate::error::{ApiError, Result};
use crate::view;
use crate::view::field_changes::{added, changes};

/// Applies `command` to a copy of `before` and describes the result.
pub(super) fn plan(before: &State, manifest: &ParsedManifest, request: &RequestContext, command: Command) -> Result<PlanReply> {
    let mut after = before.clone();
    let entry = Entry { at: clock::now(), request: request.0, command };
    let outcomes = match after.apply(Revision(before.revision().0 + 1), &entry).reply {
        Reply::Deployments(outcomes) => outcomes,
        Reply::Refused(refusal) => return Err(refusal.into()),
        other => return Err(ApiError::internal(format!("unexpected reply to an apply command: {other:?}"))),
    };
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
    })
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
    let shape = |data: &BTreeMap<_, String>, binary: &BTreeMap<String, Vec<u8>>, labels: &BTreeMap<_, String>| serde_json::json!({ "data": data, "binary": view::base64(binary), "labels": labels });
    let desired = shape(&entry.data, &entry.binary, &entry.labels);
    let (outcome, changes) = match current.map(|known| changes(&shape(&known.data, &known.binary, &known.labels), &desired)) {
        None => (ApplyOutcome::Created, added(&desired)),
        Some(changes) if changes.is_empty() => (ApplyOutcome::Unchanged, changes),
        Some(changes) => (ApplyOutcome::Updated, changes),
    };
    PlannedConfig { namespace: entry.namespace.to_string(), name: entry.name.to_string(), outcome, changes }
}

fn deployment(
    BeforeAfter { before, after }: BeforeAfter<'_>,
    manifest: &ParsedManifest,
    (entry, outcome): (&ParsedDeployment, &DeploymentOutcome),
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
    let how = manner(outcome.outcome, then.is_some_and(Deployment::replaces_at_once));
    let about_pace = then.filter(|_| how == Some(Manner::Rolling)).and_then(pace).into_iter().collect();
    let discarded = then.and_then(|new| data_warnings::discarded(before, new));
    let about_data = discarded.into_iter().chain(current.and_then(|_| data_warnings::ties(spec))).collect();
    PlannedDeployment {
        label: entry.label.clone(),
        namespace: spec.namespace.to_string(),
        name: spec.name.to_string(),
        kind: spec.kind,
        outcome: apply_outcome(outcome.outcome),
        how,
        current_id: current.map(|current| current.id),
        changes: fields(current.map(AsRef::as_ref), then, entry),
        placement: placed.collect(),
        waits_for: preview.waits_for,
        warnings: [entry.warnings.clone(), missing_references::missing(entry, manifest, before), about_data, about_pace].concat(),
    }
}

/// Describes a rolling update whose manifest changes the default pace.
fn pace(new: &Deployment) -> Option<String> {
    let order = if new.replaces_by_slot() { ", and each old instance stops first" } else { "" };
    match new.spec.update.map(|_| new.update_parallelism().min(new.desired_replicas()))? {
        0 | 1 if order.is_empty() => None,
        0 | 1 => Some(format!("{}one instance at a time{order}", PlannedDeployment::PACE)),
        count => Some(format!("{}up to {count} instances at a time{order}", PlannedDeployment::PACE)),
    }
}

const fn manner(outcome: DeploymentChange, at_once: bool) -> Option<Manner> {
    match outcome {
        DeploymentChange::Created => Some(Manner::Create),
        DeploymentChange::Scaled => Some(Manner::Scale),
        DeploymentChange::Updated(_) if !at_once => Some(Manner::Rolling),
        DeploymentChange::Updated(_) | DeploymentChange::Replaced(_) => Some(Manner::Replace),
        DeploymentChange::Restored(_) => Some(Manner::Restore),
        DeploymentChange::Unchanged => None,
    }
}

/// The changed fields of a deployment. A new deployment is compared with the default values of its kind.
fn fields(current: Option<&Deployment>, then: Option<&Deployment>, entry: &ParsedDeployment) -> Vec<FieldChange> {
    let spec = &entry.spec;
    let Some(current) = current else {
        let (namespace, name) = (spec.namespace.clone(), spec.name.clone());
        let plain = Specification::new(namespace, name, spec.kind, spec.runtime, "");
        let new = |change: FieldChange| FieldChange { from: Value::Null, ..change };
        return changes(&to_manifest(&plain), &to_manifest(spec)).into_iter().map(new).collect();
    };
    // A manifest omits the default of `on_node_loss`. Writing it is a change only with data, which the comparison below finds.
    let compared = |spec: &Specification| {
        let mut fields = to_manifest(spec);
        fields["on_node_loss"] = spec.on_node_loss.as_str().into();
        fields
    };
    let mut found = changes(&compared(&current.spec), &compared(spec));
    found.extend(then.and_then(|then| password(current, then)));
    let policies = then.map(|then| (view::on_node_loss(current), view::on_node_loss(then)));
    if let Some((from, to)) = policies.filter(|(from, to)| from != to && current.spec.on_node_loss == spec.on_node_loss)
        && current.spec.reschedule_with_data != spec.reschedule_with_data
    {
        found.push(FieldChange { path: "on_node_loss".to_owned(), from: serde_json::json!(from), to: serde_json::json!(to) });
    }
    found
}

/// Reports that the registry password changes, without its value.
fn password(current: &Deployment, then: &Deployment) -> Option<FieldChange> {
    let masked = |set: bool| if set { Value::from(NOT_SHOWN) } else { Value::Null };
    let digest = |deployment: &Deployment| deployment.registry_password.as_ref().map(|password| password.digest);
    let (from, to) = (digest(current), digest(then));
    (from != to).then(|| FieldChange {
        path: "config.password".to_owned(),
        from: masked(from.is_some()),
        to: masked(to.is_some()),
    })
}
