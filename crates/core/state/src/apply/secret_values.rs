//! Stores the values of an apply beside the current ones, binds them to its versions, and makes them current after the success.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};
use std::sync::Arc;

use ring_types::{DeploymentId, KeyId, Name, SecretId, Specification, Timestamp};

use super::Tx;
use crate::commands::refusal::{full_name, reason};
use crate::{
    ApplyDeployment, ApplySecret, Deployment, Phase, PinnedSecrets, RefusalReason, Release, Row, Secret, SecretHistory,
    SecretValue, limits,
};

/// The time at which a version got its values. It makes a deployment with other values another version.
const CHANGED_LABEL: &str = "ring.secrets-changed";

/// A pin that no value has. Instances get the current value, and the next apply knows that they can have an older one.
const FOLLOWS: u64 = u64::MAX;

/// The values of one apply, by namespace.
pub(super) type AppliedValues = BTreeMap<Name, PinnedSecrets>;

/// The entries of `values` that the instances of a specification read.
fn read_by(spec: &Specification, values: &PinnedSecrets) -> PinnedSecrets {
    spec.secret_refs().into_iter().filter_map(|name| Some((name.to_owned(), *values.get(name)?))).collect()
}

fn labelled(request: &ApplyDeployment, label: String) -> ApplyDeployment {
    let mut spec = Specification::clone(&request.spec);
    spec.labels.insert(CHANGED_LABEL.to_owned(), label);
    ApplyDeployment { spec: Arc::new(spec), ..request.clone() }
}

impl Tx<'_> {
    /// Stores the values of a manifest. Returns their numbers, and the deployments with the label for their values.
    pub(super) fn store_values(
        &mut self,
        secrets: &[ApplySecret],
        requests: &[ApplyDeployment],
    ) -> Result<(AppliedValues, Vec<ApplyDeployment>), RefusalReason> {
        let mut values = AppliedValues::new();
        for secret in secrets {
            let number = self.store_value(secret)?;
            values.entry(secret.namespace.clone()).or_default().insert(secret.name.to_string(), number);
        }
        let labelled = requests.iter().map(|request| self.with_label(request, &values)).collect();
        Ok((values, labelled))
    }

    fn store_value(&mut self, request: &ApplySecret) -> Result<u64, RefusalReason> {
        let ApplySecret { id, namespace, name, sealed, key, digest, equal_to } = request;
        self.check_key(*key)?;
        if self.state.secret_named(namespace, name).is_none() {
            self.put_secret(*id, (namespace, name), (sealed, *key), true)?;
        }
        let secret = full_name(namespace, name);
        let found = self.state.secret_named(namespace, name).filter(|found| found.id == *id).cloned();
        let found = found.ok_or_else(|| reason!(SecretReplaced, secret))?;
        let (history, number) = (&found.history, self.revision.0);
        if history.digest == *digest || *equal_to == Some(history.number) || history.number == number {
            self.edit_secret(*id, |secret| (secret.history.digest, secret.history.is_rotated) = (digest.clone(), false));
            return Ok(history.number);
        }
        if let Some(kept) = history.others.iter().find(|value| value.digest == *digest) {
            return Ok(kept.number);
        }
        if history.revoked.contains(digest) {
            return Err(reason!(SecretRotated, secret, namespace, name));
        }
        let value = SecretValue { number, sealed: sealed.clone(), key: *key, digest: digest.clone() };
        self.edit_secret(*id, |secret| secret.history.others.push(value));
        Ok(number)
    }

    /// A deployment keeps the label of a version that has its values, so that this version can stay or return.
    fn with_label(&self, request: &ApplyDeployment, values: &AppliedValues) -> ApplyDeployment {
        let (namespace, name) = (&request.spec.namespace, &request.spec.name);
        let pins = values.get(namespace).map_or_default(|values| read_by(&request.spec, values));
        let current = self.state.deployment_named(namespace, name);
        if pins.is_empty() {
            // A request without values, such as a plan, changes none.
            let reads_secrets = !request.spec.secret_refs().is_empty();
            return match current.and_then(|current| current.spec.labels.get(CHANGED_LABEL)) {
                Some(label) if reads_secrets && !request.spec.labels.contains_key(CHANGED_LABEL) => {
                    labelled(request, label.clone())
                }
                _ => request.clone(),
            };
        }
        let running = current.into_iter().chain(current.and_then(|current| self.state.parent_of(current)));
        let previous = current.and_then(|current| current.previous.as_deref()).map(|one| (&one.spec, &one.secrets));
        let known: Vec<_> = running.map(|one| (&one.spec, &one.membership.secrets)).chain(previous).collect();
        let equal = known.iter().find(|(_, own)| pins.iter().all(|(secret, number)| own.get(secret) == Some(number)));
        let label = equal.and_then(|(spec, _)| spec.labels.get(CHANGED_LABEL).cloned()).unwrap_or_else(|| {
            let first = if known.is_empty() { self.last_change(namespace, &pins) } else { self.at };
            // Two log entries can have the same time.
            let mut labels = (first.0..).map(|time| Timestamp(time).to_string());
            labels.find(|label| known.iter().all(|(spec, _)| spec.labels.get(CHANGED_LABEL) != Some(label))).unwrap_or_default()
        });
        labelled(request, label)
    }

    fn last_change(&self, namespace: &Name, pins: &PinnedSecrets) -> Timestamp {
        let since = |(name, number): (&String, &u64)| {
            self.find_secret(namespace, name).filter(|secret| secret.history.number == *number).map_or(self.at, |s| s.updated_at)
        };
        pins.iter().map(since).max().unwrap_or(self.at)
    }

    /// Binds the values of an apply or of a restored release to one of its versions.
    pub(super) fn pin_values(&mut self, id: DeploymentId, values: &PinnedSecrets) {
        let pins = self.state.deployment(id).map_or_default(|version| read_by(&version.spec, values));
        self.edit_membership(id, |membership| membership.secrets.extend(pins));
    }

    /// Lets values wait for the success of their readers, or of their release. One without a reader in `specs` is current at once.
    pub(super) fn offer_values(
        &mut self,
        namespace: &Name,
        values: &PinnedSecrets,
        specs: &[&Specification],
        release: Option<&Name>,
    ) {
        let mut readers: BTreeMap<&str, Vec<Name>> = BTreeMap::new();
        for spec in specs.iter().filter(|spec| spec.namespace == *namespace && !values.is_empty()) {
            spec.secret_refs().into_iter().for_each(|name| readers.entry(name).or_default().push(spec.name.clone()));
        }
        for (name, number) in values {
            let Some(secret) = self.find_secret(namespace, name).filter(|secret| secret.has_value(*number)) else { continue };
            let pending = Some(*number).filter(|number| *number != secret.history.number);
            let readers = readers.remove(name.as_str());
            let waits_for = readers.clone().filter(|_| pending.is_some() && release.is_none()).unwrap_or_default();
            self.edit_secret(secret.id, |secret| (secret.history.pending, secret.history.readers) = (pending, waits_for));
            if readers.is_none() {
                self.make_current(secret.id, release);
            }
        }
    }

    /// Makes the values of a version current, if all readers of its apply are done with them.
    pub(super) fn confirm_values_of(&mut self, id: DeploymentId) {
        let Some(version) = self.state.deployment(id).cloned() else { return };
        let namespace = &version.spec.namespace;
        for (name, number) in &version.membership.secrets {
            let Some(secret) = self.find_secret(namespace, name).filter(|one| one.history.pending == Some(*number)) else {
                continue;
            };
            let is_done = |reader: &Name| {
                let current = self.state.deployment_named(namespace, reader);
                current.is_some_and(|one| one.membership.secrets.get(name) == Some(number) && one.is_in_phase(Phase::Done))
            };
            if !secret.history.readers.is_empty() && secret.history.readers.iter().all(is_done) {
                self.make_current(secret.id, None);
            }
        }
    }

    pub(super) fn confirm_values_of_release(&mut self, release: &Release) {
        for (name, number) in &release.secrets {
            if let Some(secret) = self.find_secret(&release.namespace, name).filter(|one| one.history.pending == Some(*number)) {
                self.make_current(secret.id, Some(&release.name));
            }
        }
    }

    /// Deployments outside the apply then get the new value at their next start, because the old one can be invalid.
    fn make_current(&mut self, id: SecretId, release: Option<&Name>) {
        let Some(secret) = self.state.secret(id).cloned() else { return };
        let Some(new) = secret.history.pending.and_then(|number| secret.other_value(number)).cloned() else { return };
        self.keep_for_rollbacks(&secret, new.number, release);
        let at = self.at;
        self.edit_secret(id, |secret| {
            let history = &mut secret.history;
            history.others.retain(|value| value.number != new.number);
            history.others.push(SecretValue {
                number: replace(&mut history.number, new.number),
                sealed: replace(&mut secret.sealed, new.sealed.clone()),
                key: replace(&mut secret.key, new.key),
                digest: replace(&mut history.digest, new.digest.clone()),
            });
            (history.pending, history.is_rotated, secret.updated_at) = (None, false, at);
            history.readers.clear();
        });
        let name = secret.name.to_string();
        let has_other = |one: &&Arc<Deployment>| one.membership.secrets.get(&name).is_some_and(|number| *number != new.number);
        // An old version keeps its value until its update has ended, because it returns after a failure.
        let is_replaced = |one: &Deployment| one.deleting || self.state.child_of(one).is_some();
        let others = self.state.deployments_in(&secret.namespace).filter(has_other).filter(|one| !is_replaced(one));
        for id in others.map(|one| one.id).collect::<Vec<_>>() {
            self.edit_membership(id, |membership| membership.secrets.extend([(name.clone(), FOLLOWS)]));
        }
    }

    /// Pins the current value, which `successor` replaces, to the previous versions and earlier releases without a value of their
    /// own. They have used one from `ring secret create`, and would otherwise return with the value that a rollback should undo.
    fn keep_for_rollbacks(&mut self, secret: &Secret, successor: u64, release: Option<&Name>) {
        let (name, number) = (secret.name.to_string(), secret.history.number);
        let follows = |pins: &PinnedSecrets| pins.get(&name).is_none_or(|pin| !secret.has_value(*pin));
        let history = release.into_iter().flat_map(|release| self.state.releases_named(&secret.namespace, release));
        let earlier = history.filter(|one| !one.is_progressing() && follows(&one.secrets));
        for mut earlier in earlier.map(|one| Release::clone(one)).collect::<Vec<_>>() {
            earlier.secrets.insert(name.clone(), number);
            self.put_release(earlier);
        }
        let has_successor = |one: &&Arc<Deployment>| one.membership.secrets.get(&name) == Some(&successor);
        for version in self.state.deployments_in(&secret.namespace).filter(has_successor).cloned().collect::<Vec<_>>() {
            let Some(mut previous) = version.previous.as_deref().filter(|one| follows(&one.secrets)).cloned() else { continue };
            previous.secrets.insert(name.clone(), number);
            self.edit_deployment(&version, |version| version.previous = Some(Arc::new(previous)));
        }
    }

    /// The history of a secret that a request outside an apply stores.
    pub(super) fn history_after_put(&self, replaced: Option<&Secret>) -> SecretHistory {
        let mut old = replaced.map_or_default(|secret| secret.history.clone());
        let digests = old.others.into_iter().map(|value| value.digest).chain([take(&mut old.digest)]);
        old.revoked.extend(digests.filter(|digest| !digest.is_empty()));
        let revoked = old.revoked.split_off(old.revoked.len().saturating_sub(limits::REVOKED_VALUES_PER_SECRET));
        SecretHistory { number: self.revision.0, is_rotated: true, revoked, ..SecretHistory::default() }
    }

    /// Deletes the values that no release, deployment or previous version of a namespace refers to.
    pub(super) fn delete_unused_values(&mut self, namespace: &Name) {
        let has_others = |secret: &&Arc<Secret>| secret.namespace == *namespace && !secret.history.others.is_empty();
        let secrets: Vec<_> = self.state.secrets().filter(has_others).map(|secret| secret.id).collect();
        if secrets.is_empty() {
            return;
        }
        let of_releases = self.state.releases_in(namespace).map(|release| &release.secrets);
        let of_deployments = self.state.deployments_in(namespace).flat_map(|one| one.pinned_secrets());
        let used: BTreeSet<_> = of_releases.chain(of_deployments).flatten().map(|(name, at)| (name.clone(), *at)).collect();
        for id in secrets {
            self.edit_secret(id, |secret| {
                let name = secret.name.to_string();
                secret.history.others.retain(|value| used.contains(&(name.clone(), value.number)));
                if secret.history.pending.is_some_and(|number| !secret.has_value(number)) {
                    (secret.history.pending, secret.history.readers) = (None, Vec::new());
                }
            });
        }
    }

    pub(super) fn rekey_other_value(&mut self, id: SecretId, number: u64, key: KeyId, sealed: &[u8]) -> bool {
        let exists = self.state.secret(id).is_some_and(|secret| secret.other_value(number).is_some());
        self.edit_secret(id, |secret| {
            if let Some(value) = secret.history.others.iter_mut().find(|value| value.number == number) {
                (value.sealed, value.key) = (sealed.to_vec(), key);
            }
        });
        exists
    }

    fn find_secret(&self, namespace: &Name, name: &str) -> Option<Arc<Secret>> {
        self.state.secret_named(namespace, &Name::new(name).ok()?).cloned()
    }

    /// Writes the secret only if it changes.
    fn edit_secret(&mut self, id: SecretId, edit: impl FnOnce(&mut Secret)) {
        let Some(old) = self.state.secret(id).cloned() else { return };
        let mut new = Secret::clone(&old);
        edit(&mut new);
        if new != *old {
            self.put(Row::Secret(Arc::new(Secret { version: self.revision, ..new })));
        }
    }
}

impl Deployment {
    /// The values of this version and of the previous one.
    pub(super) fn pinned_secrets(&self) -> impl Iterator<Item = &PinnedSecrets> {
        std::iter::once(&self.membership.secrets).chain(self.previous.iter().map(|previous| &previous.secrets))
    }
}
