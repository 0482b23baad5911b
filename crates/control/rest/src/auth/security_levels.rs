//! Keeps each caller within the security level that a namespace has for it.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_dispatcher::Clearance;
use ring_state::{Command, Deployment, DeploymentChange, DeploymentOutcome, Entry, ReleaseCommand, Reply, RowKey, State};
use ring_types::{DeploymentId, Name, RequestId, SecurityLevel, Specification, Violation};

use super::Caller;
use crate::App;
use crate::error::{ApiError, Result};

/// Fails with all fields that the security levels do not allow. Each specification has its label in the manifest.
pub(crate) fn check_security_levels<'a>(
    app: &App,
    caller: &Caller,
    labelled: impl Iterator<Item = (&'a str, &'a Specification)>,
    state: &State,
) -> Result<()> {
    let of_entry = |(label, spec): (&str, &Specification)| -> Vec<Violation> {
        let named = |one: Violation| Violation { property_path: format!("deployments.{label}.{}", one.property_path), ..one };
        app.security.violations(state, spec, caller.clearance()).into_iter().map(named).collect()
    };
    let violations: Vec<_> = labelled.flat_map(of_entry).collect();
    if violations.is_empty() { Ok(()) } else { Err(ApiError::invalid(violations)) }
}

/// Fails if a command in an instance, or a connection to it, would lead the caller to a host. The instance can be one of an
/// administrator, or be older than the level.
pub(crate) fn check_entry(app: &App, caller: &Caller, state: &State, spec: &Specification) -> Result<()> {
    let is_open = app.security.level(state, &spec.namespace, caller.clearance()) == SecurityLevel::Privileged;
    if is_open || caller.is_administrator() {
        return Ok(());
    }
    let violations = state.security_violations(spec, SecurityLevel::Baseline, &app.security.allowed_host_paths);
    violations.first().map_or(Ok(()), |violation| Err(only_administrators(spec, violation, "enter it")))
}

/// Fails if a command starts a deployment that the caller could not apply, or changes what such a deployment runs. Each commit of
/// a request passes here, so a new route cannot forget it.
pub(crate) async fn check_command(app: &App, caller: &Caller, request: RequestId, command: &Command) -> Result<()> {
    let clearance = caller.clearance();
    // Pipelines send these all day, and the route has checked each specification.
    let is_plain_apply = matches!(command, Command::Apply { configs, secrets, .. } if configs.is_empty() && secrets.is_empty());
    if is_plain_apply || (clearance == Clearance::Administrator && !has_strict_level(app)) {
        return Ok(());
    }
    let before = app.store.read().await?;
    let mut after = before.clone();
    // A repeated request changes nothing, and must get its first reply.
    let applied = after.apply(before.revision().next(), &Entry { at: app.store.now(), request, command: command.clone() });
    if before.past_request(request).is_some() || matches!(applied.reply, Reply::Refused(_)) {
        return Ok(());
    }
    let versions = started(&before, command, &applied.reply).into_iter().filter_map(|id| after.deployment(id));
    let violations: Vec<_> = versions.flat_map(|one| app.security.violations(&after, &one.spec, clearance)).collect();
    if !violations.is_empty() {
        return Err(ApiError::invalid(violations));
    }
    // With a common level, each start of an instance is checked.
    let mut namespaces = namespaces_with_new_inputs(&after, &applied.rows);
    namespaces.retain(|name| clearance == Clearance::Ordinary && app.security.common_level(&after, name).is_none());
    for Deployment { spec, .. } in namespaces.iter().flat_map(|name| after.deployments_in(name)).filter_map(may_start) {
        if let Some(violation) = app.security.violations(&after, spec, clearance).first()
            && let Some(input) = changed_input(&before, &after, spec)
        {
            return Err(only_administrators(spec, violation, &format!("change its {input}")));
        }
    }
    Ok(())
}

/// Whether any namespace limits administrators. The local copy suffices, because each start checks such a level again.
fn has_strict_level(app: &App) -> bool {
    let is_strict = |level: Option<SecurityLevel>| level.is_some_and(|level| level != SecurityLevel::Privileged);
    is_strict(app.security.default_level) || app.store.local_state().namespaces().any(|one| is_strict(one.security))
}

/// The versions that get new instances through a command without a manifest. The end of an update keeps a version that exists.
fn started(before: &State, command: &Command, reply: &Reply) -> Vec<DeploymentId> {
    let changed = |outcomes: &[DeploymentOutcome]| {
        let is_started =
            |one: &&DeploymentOutcome| !matches!(one.outcome, DeploymentChange::Unchanged | DeploymentChange::Restored(_));
        outcomes.iter().filter(is_started).map(|one| one.id).collect()
    };
    match (command, reply) {
        (Command::Apply { .. } | Command::StopDeployment { .. } | Command::StopSlot { .. }, _) => Vec::new(),
        (Command::ScaleDeployment { id, replicas }, _) => {
            before.deployment(*id).filter(|old| old.spec.replicas < *replicas).map(|old| old.id).into_iter().collect()
        }
        (Command::SuspendSchedule { id, suspended }, _) => (!suspended).then_some(*id).into_iter().collect(),
        (Command::Release(release), Reply::Release(outcome)) if matches!(**release, ReleaseCommand::Promote(_)) => {
            changed(&outcome.deployments)
        }
        (_, Reply::Deployments(outcomes)) => changed(outcomes),
        _ => Vec::new(),
    }
}

fn may_start(version: &Arc<Deployment>) -> Option<&Deployment> {
    (!version.deleting && !version.is_finished_job()).then_some(version)
}

fn namespaces_with_new_inputs(after: &State, written: &[RowKey]) -> BTreeSet<Name> {
    let namespace = |key: &RowKey| match key {
        RowKey::Config(id) => Some(after.config(*id)?.namespace.clone()),
        RowKey::Secret(id) => Some(after.secret(*id)?.namespace.clone()),
        RowKey::Volume(id) => Some(after.volume(*id)?.namespace.clone()),
        RowKey::Image(image) => Some(image.namespace.clone()),
        _ => None,
    };
    written.iter().filter_map(namespace).collect()
}

/// Names an object that the next instance of the specification would get with other contents.
fn changed_input(before: &State, after: &State, spec: &Specification) -> Option<String> {
    let namespace = &spec.namespace;
    let names = |texts: Vec<&str>| texts.into_iter().filter_map(|text| Name::new(text).ok()).collect::<Vec<_>>();
    let config = names(spec.config_refs()).into_iter().find(|name| {
        let contents = |state: &State| state.config_named(namespace, name).map(|one| (one.data.clone(), one.binary.clone()));
        is_new(contents(before), contents(after))
    });
    let secret = names(spec.secret_refs())
        .into_iter()
        .find(|name| is_new(before.secret_named(namespace, name), after.secret_named(namespace, name)));
    let volume = spec.named_volumes().map(|(_, name)| name).find(|name| {
        let export = |state: &State| state.volume_named(namespace, name)?.source.clone();
        is_new(export(before), export(after))
    });
    let digest = |state: &State| state.stored_image(namespace, &spec.image).map(|image| image.contents.digest.clone());
    let image = is_new(digest(before), digest(after)).then(|| format!("image '{}'", spec.image));
    let objects = [("config", config), ("secret", secret), ("volume", volume)];
    objects.into_iter().find_map(|(kind, name)| Some(format!("{kind} '{}'", name?))).or(image)
}

/// A deletion gives an instance nothing to run.
fn is_new<T: PartialEq>(old: Option<T>, new: Option<T>) -> bool {
    new.is_some_and(|new| old.is_none_or(|old| old != new))
}

fn only_administrators(spec: &Specification, violation: &Violation, action: &str) -> ApiError {
    let (namespace, name, field) = (&spec.namespace, &spec.name, &violation.property_path);
    let detail = format!("'{namespace}/{name}' reaches its host through {field}, so only an administrator can {action}");
    ApiError::forbidden(detail).hint(&format!(
        "ask an administrator to do it, or to raise the namespace: ring namespace security {namespace} privileged"
    ))
}
