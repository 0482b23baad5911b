//! The objects that differ between two releases, or between the cluster and a release.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_api::model::{self, FieldChange, ReleaseChange, ReleaseEffect, ReleaseObject, Warning, WarningKind};
use ring_state::{Config, Deployment, RegistryPassword, Release, ReleaseMember, ReleaseOutcome, State};
use ring_types::{Name, Specification};

use super::differences::{changed_fields, changed_password, new_fields, stored_contents};
use super::field_changes::{Compared, changes};
use crate::auth::{Caller, Resource, Verb};

/// The compared parts of a deployment or of a member of a release.
#[derive(Clone, Copy)]
pub(crate) struct Version<'a> {
    spec: &'a Specification,
    password: Option<&'a RegistryPassword>,
    digest: Option<&'a str>,
}

impl<'a> Version<'a> {
    pub(crate) fn of_member(member: &'a ReleaseMember) -> Self {
        Self { spec: &member.spec, password: member.registry_password.as_ref(), digest: member.image_digest.as_deref() }
    }

    pub(crate) fn of_deployment(one: &'a Deployment) -> Self {
        Self { spec: &one.spec, password: one.registry_password.as_ref(), digest: one.image_digest.as_deref() }
    }
}

pub(crate) fn change(object: ReleaseObject, name: &Name, effect: ReleaseEffect) -> ReleaseChange {
    let mut change = ReleaseChange::default();
    (change.object, change.name, change.effect) = (object, name.to_string(), effect);
    change
}

/// An added or changed deployment. It has no fields if both versions are equal.
pub(crate) fn deployment_change(from: Option<Version<'_>>, to: Version<'_>) -> ReleaseChange {
    let Some(from) = from else {
        let mut added = change(ReleaseObject::Deployment, &to.spec.name, ReleaseEffect::Added);
        added.fields = new_fields(to.spec);
        return added;
    };
    let mut changed = change(ReleaseObject::Deployment, &to.spec.name, ReleaseEffect::Changed);
    changed.fields = changed_fields(from.spec, to.spec);
    changed.fields.extend(changed_password(from.password, to.password));
    // An unknown digest can be equal to the other one.
    if let Some((from, to)) = from.digest.zip(to.digest).filter(|(from, to)| from != to) {
        changed.fields.push(FieldChange { path: "image_digest".to_owned(), from: from.into(), to: to.into() });
    }
    changed
}

/// An added or changed config, or `None` if the contents are equal. Keys and values need the permission for configs.
pub(crate) fn config_change(from: Option<&Arc<Config>>, to: &Config, caller: &Caller) -> Option<ReleaseChange> {
    if from.is_some_and(|from| from.has_same_contents(to)) {
        return None;
    }
    let effect = if from.is_some() { ReleaseEffect::Changed } else { ReleaseEffect::Added };
    let mut change = change(ReleaseObject::Config, &to.name, effect);
    if caller.has_permission(Verb::Read, Resource::Configs) {
        change.fields = changes(&from.map_or(Compared::NONE, |from| stored_contents(from)), &stored_contents(to));
    } else {
        change
            .warnings
            .push(Warning::new(WarningKind::Hidden, "the contents are not shown; to read them, use a token with configs:read"));
    }
    Some(change)
}

/// Compares two stored releases. Without `from`, all objects are new.
pub(crate) fn release_diff(state: &State, from: Option<&Release>, to: &Release, caller: &Caller) -> model::ReleaseDiff {
    let mut members: BTreeMap<_, _> = from.iter().flat_map(|from| &from.members).map(|one| (&one.spec.name, one)).collect();
    let mut configs: BTreeMap<_, _> =
        from.into_iter().flat_map(|from| state.release_configs(from)).map(|one| (&one.name, one)).collect();
    let mut diff = model::ReleaseDiff::default();
    (diff.from, diff.to) = (from.map_or(0, |from| from.number), to.number);
    for member in &to.members {
        let change = deployment_change(members.remove(&member.spec.name).map(Version::of_member), Version::of_member(member));
        if change.effect == ReleaseEffect::Added || !change.fields.is_empty() {
            diff.changes.push(change);
        }
    }
    diff.changes.extend(members.into_keys().map(|name| change(ReleaseObject::Deployment, name, ReleaseEffect::Removed)));
    diff.changes.extend(state.release_configs(to).filter_map(|one| config_change(configs.remove(&one.name), one, caller)));
    diff.changes.extend(configs.into_keys().map(|name| change(ReleaseObject::Config, name, ReleaseEffect::Removed)));
    diff
}

/// The deployments of a release name that `release` lacks, with the effect of its `prune`.
pub(crate) fn left_members(state: &State, release: &Release) -> Vec<ReleaseChange> {
    let effect = if release.prune { ReleaseEffect::Removed } else { ReleaseEffect::Kept };
    state.left_members(release).map(|left| change(ReleaseObject::Deployment, &left.spec.name, effect)).collect()
}

/// The effect of an apply on its history. The members that have left come from `before`, because the leader may already have
/// pruned them in `after`.
pub(crate) fn applied_release(
    (before, after): (&State, &State),
    (namespace, name): (&Name, &Name),
    outcome: &ReleaseOutcome,
) -> model::AppliedRelease {
    let mut applied = model::AppliedRelease::default();
    (applied.namespace, applied.name) = (namespace.to_string(), name.to_string());
    (applied.number, applied.created) = (outcome.number, outcome.created);
    applied.left = after.release(namespace, name, outcome.number).map_or_default(|new| left_members(before, new));
    applied
}
