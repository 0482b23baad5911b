//! Adds releases to a history, stores their final status, and deletes old ones.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::{
    DeploymentId, EnvValue, HookKind, KeyId, Name, OnReleaseFailure, ReleaseStatus, Span, Specification, SubjectKind,
    TimelineKind,
};

use crate::apply::timeline::Happening;
use crate::apply::webhook_events::WebhookEvent;
use crate::apply::{EventSubject, Tx};
use crate::{
    Config, Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel, HistoryKey, HookObject, PinnedConfigs,
    PinnedSecrets, Release, ReleaseOutcome, Row, RowKey, State, Subject, limits,
};

/// Assumed bytes of the small fields of a specification, and of each entry in one of its lists.
const BYTES_PER_PART: usize = 256;

impl Tx<'_> {
    /// An empty release with the next number.
    pub(super) fn next_release(&self, namespace: &Name, name: &Name, deadline: Span) -> Release {
        Release {
            namespace: namespace.clone(),
            name: name.clone(),
            number: self.state.newest_release(namespace, name).map_or(1, |newest| newest.number + 1),
            status: ReleaseStatus::Progressing,
            message: String::new(),
            author: String::new(),
            note: String::new(),
            on_failure: OnReleaseFailure::Keep,
            rollback_to: None,
            prune: false,
            members: Vec::new(),
            configs: PinnedConfigs::new(),
            secrets: PinnedSecrets::new(),
            files: Vec::new(),
            spared: Vec::new(),
            watch: Span::ZERO,
            failed_member: None,
            deadline,
            created_at: self.at,
            progress_at: self.at,
            ended_at: None,
            version: self.revision,
        }
    }

    /// Stores a release whose members are applied. It supersedes a progressing one.
    pub(super) fn add_release(&mut self, release: Release, deployments: Vec<DeploymentOutcome>) -> ReleaseOutcome {
        let HistoryKey { namespace, name, number } = release.key();
        if let Some(running) = self.state.newest_release(&namespace, &name).filter(|newest| newest.is_progressing()).cloned() {
            self.end_release(&running, ReleaseStatus::Superseded, format!("release {number} took its place"));
        }
        let text =
            release.rollback_to.map_or_else(|| "started".to_owned(), |target| format!("started as a rollback to {target}"));
        let changed = deployments.iter().filter(|one| one.outcome != DeploymentChange::Unchanged).map(|one| one.id);
        self.announce_release(&release, changed, &text);
        self.put_release(release);
        self.trim_history(&namespace, &name);
        self.delete_unused_config_versions(&namespace);
        self.delete_unused_values(&namespace);
        ReleaseOutcome { number, created: true, deployments }
    }

    pub(super) fn end_release(&mut self, release: &Release, status: ReleaseStatus, message: String) {
        let text = if message.is_empty() { status.to_string() } else { format!("{status}: {message}") };
        let ended = Release { status, message, ended_at: Some(self.at), ..release.clone() };
        self.announce_release(&ended, release.members.iter().filter_map(|member| member.deployment), &text);
        self.put_release(ended);
        if status == ReleaseStatus::Succeeded {
            self.confirm_values_of_release(release);
        }
    }

    pub(crate) fn put_release(&mut self, release: Release) {
        self.put(Row::Release(Arc::new(Release { version: self.revision, ..release })));
    }

    /// Records the status of a release for webhooks, and as an event of these deployments.
    fn announce_release(&mut self, release: &Release, deployments: impl Iterator<Item = DeploymentId>, text: &str) {
        let HistoryKey { namespace, name, number } = release.key();
        let message = format!("release {number} of '{name}' {text}");
        let level = match release.status {
            ReleaseStatus::Progressing | ReleaseStatus::Succeeded | ReleaseStatus::Superseded => EventLevel::Info,
            ReleaseStatus::Aborted => EventLevel::Warning,
            ReleaseStatus::Failed => EventLevel::Error,
        };
        for id in deployments {
            if self.state.deployment(id).is_some() {
                self.event(id, level, EventKind::StatusChanged, EventSubject::NONE, message.clone());
            }
        }
        let author = if release.is_progressing() && !release.author.is_empty() {
            format!(" by {}", release.author)
        } else {
            String::new()
        };
        let subject = Subject::namespaced(SubjectKind::Release, &namespace, &name);
        self.record(Happening::new(subject, TimelineKind::Release, level, format!("release {number} {text}{author}")));
        let before = self.state.release(&namespace, &name, number).map_or(ReleaseStatus::Progressing, |stored| stored.status);
        self.emit(WebhookEvent {
            before: release.ended_at.map(|_| before.to_string()),
            after: Some(release.status.to_string()),
            reason: release.rollback_to.map_or_default(|_| "rollback".to_owned()),
            message,
            ..WebhookEvent::new(HookKind::ReleaseStatusChanged, HookObject::Release { namespace, name, number })
        });
    }

    fn trim_history(&mut self, namespace: &Name, name: &Name) {
        let mut kept: Vec<_> = self.state.releases_named(namespace, name).cloned().collect();
        let succeeded = self.state.last_succeeded_release(namespace, name).map(|release| release.number);
        while kept.len() > limits::RELEASES_PER_NAME || size_of_history(self.state, &kept) > limits::RELEASE_BYTES_PER_NAME {
            let Some(oldest) = kept[..kept.len() - 1].iter().position(|release| Some(release.number) != succeeded) else { break };
            self.delete(RowKey::Release(Box::new(kept.remove(oldest).key())));
        }
    }

    /// Deletes what only a forgotten deployment has kept: the history of its release, versions of configs, and values of secrets.
    pub(in crate::apply) fn forget_membership(&mut self, forgotten: &Deployment) {
        self.end_wait_for(forgotten);
        let namespace = &forgotten.spec.namespace;
        if let Some(name) = &forgotten.membership.release {
            self.end_unused_history(namespace, name);
        }
        if forgotten.pinned_configs().any(|configs| !configs.is_empty()) {
            self.delete_unused_config_versions(namespace);
        }
        if forgotten.pinned_secrets().any(|values| !values.is_empty()) {
            self.delete_unused_values(namespace);
        }
    }

    /// Deletes a history without deployments. So an empty namespace has none, and the deployments limit the number of histories.
    pub(super) fn end_unused_history(&mut self, namespace: &Name, name: &Name) {
        if self.state.deployments_in(namespace).any(|deployment| deployment.membership.release.as_ref() == Some(name)) {
            return;
        }
        for release in self.state.releases_named(namespace, name).cloned().collect::<Vec<_>>() {
            if release.is_progressing() {
                self.end_release(&release, ReleaseStatus::Failed, "a user deleted all its deployments".to_owned());
            }
            self.delete(RowKey::Release(Box::new(release.key())));
        }
        self.delete_unused_config_versions(namespace);
    }

    pub(in crate::apply) fn rekey_release_password(
        &mut self,
        (release, member): (&HistoryKey, &Name),
        digest: &[u8; 32],
        key: KeyId,
        sealed: &[u8],
    ) -> bool {
        let Some(mut release) = self.state.releases.get(release).map(|found| Release::clone(found)) else { return false };
        let member = release.members.iter_mut().find(|one| one.spec.name == *member);
        let password = member.and_then(|member| member.registry_password.as_mut());
        let Some(password) = password.filter(|password| password.digest == *digest && password.key != key) else { return false };
        (password.sealed, password.key) = (sealed.to_vec(), key);
        self.put_release(release);
        true
    }
}

/// An estimate in bytes. It decides which rows exist, so a change of the formula needs a new format.
fn size_of_history(state: &State, releases: &[Arc<Release>]) -> usize {
    let mut configs = BTreeMap::new();
    for release in releases {
        configs.extend(release.configs.iter().zip(state.release_configs(release)));
    }
    let members = releases.iter().flat_map(|release| &release.members).map(|member| size_of_spec(&member.spec));
    members.chain(configs.values().map(|config| size_of_config(config))).sum()
}

fn size_of_spec(spec: &Specification) -> usize {
    let environment =
        spec.environment.iter().map(|(name, EnvValue::Plain(value) | EnvValue::Secret(value))| name.len() + value.len());
    let labels = spec.labels.iter().map(|(name, value)| name.len() + value.len());
    let texts: usize = environment.chain(labels).chain(spec.command.iter().map(String::len)).sum();
    texts + (1 + spec.volumes.len() + spec.routes.len() + spec.health_checks.len()) * BYTES_PER_PART
}

fn size_of_config(config: &Config) -> usize {
    let texts = config.data.iter().chain(&config.labels).map(|(key, value)| key.len() + value.len());
    texts.chain(config.binary.iter().map(|(key, value)| key.len() + value.len())).sum()
}
