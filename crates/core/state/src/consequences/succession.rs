//! Pairs each new or changed version with the one whose place it takes.

use std::collections::BTreeSet;

use ring_types::{Consequence, ConsequenceKind, Kind, RuntimeKind, Specification};

use crate::commands::refusal::name_of;
use crate::{Deployment, State};

/// A version of `before`, and its successor in `after`. After a rename, the two have different names.
pub(super) struct Succession<'a> {
    pub(super) before: &'a State,
    pub(super) after: &'a State,
    pub(super) old: &'a Deployment,
    pub(super) new: &'a Deployment,
}

impl Succession<'_> {
    pub(super) fn is_rename(&self) -> bool {
        self.old.spec.name != self.new.spec.name
    }

    pub(super) fn consequence(&self, kind: ConsequenceKind, loss: String, safe_way: impl Into<String>) -> Consequence {
        Consequence::new(kind, name_of(&self.new.spec), loss, safe_way)
    }

    /// Applies a rule to the old specification. What only a version that never ran has added is no loss, so that users can undo it.
    pub(super) fn lasting(&self, rule: impl Fn(&Specification) -> Vec<Consequence>) -> Vec<Consequence> {
        let mut found = rule(&self.old.spec);
        let earlier = self.old.previous.as_ref().filter(|_| !found.is_empty() && !has_run(self.before, self.old));
        if let Some(earlier) = earlier.map(|previous| rule(&previous.spec)) {
            found.retain(|one| earlier.contains(one));
        }
        found
    }
}

/// The instances of a crashing version are forgotten, so its restarts count too.
pub(crate) fn has_run(state: &State, version: &Deployment) -> bool {
    !version.untested || version.restart_count > 0 || state.instances_of(version.id).any(|instance| instance.may_have_run())
}

/// The current versions of `after` that `before` lacks as current ones, or has with another specification or at rest.
pub(super) fn changed_versions<'a>(before: &'a State, after: &'a State) -> Vec<&'a Deployment> {
    let changed = after.changed_deployments(before).filter(|one| one.run.is_none());
    let names: BTreeSet<_> = changed.map(|one| (&one.spec.namespace, &one.spec.name)).collect();
    let current = names.into_iter().filter_map(|(namespace, name)| after.deployment_named(namespace, name));
    let differs = |new: &&Deployment| {
        let old = before.deployment_named(&new.spec.namespace, &new.spec.name);
        old.is_none_or(|old| old.id != new.id || old.spec != new.spec || (old.stopped && !new.stopped))
    };
    current.map(AsRef::as_ref).filter(differs).collect()
}

/// Only workers and schedules have a successor. Each other job is a piece of work of its own.
pub(super) fn successions<'a>(before: &'a State, after: &'a State, versions: &[&'a Deployment]) -> Vec<Succession<'a>> {
    let pair = |new: &&'a Deployment| {
        let same_name = before.deployment_named(&new.spec.namespace, &new.spec.name).map(AsRef::as_ref);
        let old = same_name.or_else(|| former_name(before, after, new))?;
        (old.spec.kind == Kind::Worker || old.spec.is_template()).then_some(Succession { before, after, old, new })
    };
    versions.iter().filter_map(pair).collect()
}

/// A stand-in for the deleted worker whose name a new worker takes.
pub(super) fn deleted_predecessor(before: &State, new: &Deployment) -> Option<Deployment> {
    let spec =
        before.precedent(&new.spec.namespace, &new.spec.name)?.deleted.clone().filter(|_| new.spec.kind == Kind::Worker)?;
    Some(Deployment { spec, untested: false, previous: None, ..new.clone() })
}

/// A worker that leaves the release at the moment at which the same program joins it.
fn former_name<'a>(before: &'a State, after: &'a State, new: &Deployment) -> Option<&'a Deployment> {
    let (namespace, release) = (&new.spec.namespace, new.membership.release.as_ref().filter(|_| new.spec.kind == Kind::Worker)?);
    let (last, next) = (before.newest_release(namespace, release)?, after.newest_release(namespace, release)?);
    let left = last.members.iter().filter(|member| next.member(&member.spec.name).is_none());
    let left = left.filter_map(|member| before.deployment_named(namespace, &member.spec.name)).map(AsRef::as_ref);
    // A built image has the name of its service, so it changes with the rename.
    let has_same_settings = |old: &Specification| !old.environment.is_empty() && old.environment == new.spec.environment;
    let mut alike = left.filter(|old: &&Deployment| program(&old.spec) == program(&new.spec) || has_same_settings(&old.spec));
    alike.find(|old| old.spec.command == new.spec.command)
}

/// The image without its tag and digest, or the program of a process.
pub(super) fn program(spec: &Specification) -> &str {
    if spec.runtime == RuntimeKind::Process {
        return spec.command.first().map_or("", String::as_str);
    }
    let image = spec.image.split('@').next().unwrap_or_default();
    // A colon before the last slash belongs to the port of a registry.
    image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(image, |(name, _)| name)
}
