//! Queries for the history of a release name.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{Name, ReleaseStatus, RequestId, Timestamp};

use crate::{
    Command, Deployment, Entry, HistoryKey, Refusal, RefusalCode, RegistryPassword, Release, ReleaseCommand, ReleaseOutcome,
    Reply, State,
};

/// The effect that a request for a release would have.
#[derive(Clone, Debug)]
pub struct ReleasePreview {
    pub outcome: ReleaseOutcome,
    /// The newest release in `after`.
    pub release: Arc<Release>,
    /// See [`State::left_members`]. The success of the release deletes them if it has `prune`.
    pub left: Vec<Arc<Deployment>>,
    /// The state after the request.
    pub after: State,
}

impl State {
    /// All kept releases by namespace, name and number.
    pub fn releases(&self) -> impl DoubleEndedIterator<Item = &Arc<Release>> {
        self.releases.values()
    }

    /// The kept releases of a namespace by name and number.
    pub fn releases_in<'a>(&'a self, namespace: &'a Name) -> impl Iterator<Item = &'a Arc<Release>> {
        let all = self.releases.range(HistoryKey::new(namespace, &Name::least(), 0)..).map(|(_, release)| release);
        all.take_while(move |release| release.namespace == *namespace)
    }

    /// The kept releases of a name, oldest first.
    pub fn releases_named<'a>(
        &'a self,
        namespace: &Name,
        name: &Name,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Release>> + use<'a> {
        let range = HistoryKey::new(namespace, name, 0)..=HistoryKey::new(namespace, name, u64::MAX);
        self.releases.range(range).map(|(_, release)| release)
    }

    pub fn release(&self, namespace: &Name, name: &Name, number: u64) -> Option<&Arc<Release>> {
        self.releases.get(&HistoryKey::new(namespace, name, number))
    }

    pub fn newest_release(&self, namespace: &Name, name: &Name) -> Option<&Arc<Release>> {
        self.releases_named(namespace, name).next_back()
    }

    /// The release to which an abort and `on_failure: rollback` return.
    pub fn last_succeeded_release(&self, namespace: &Name, name: &Name) -> Option<&Arc<Release>> {
        self.releases_named(namespace, name).rfind(|release| release.status == ReleaseStatus::Succeeded)
    }

    /// The release to which the failure of this one returns.
    pub fn success_before(&self, release: &Release) -> Option<&Arc<Release>> {
        let mut all = self.releases_named(&release.namespace, &release.name);
        all.rfind(|one| one.number < release.number && one.status == ReleaseStatus::Succeeded)
    }

    /// The target of a rollback without a number: the newest release that succeeded before the newest one. It is never a release
    /// that a rollback has undone, so repeated rollbacks go further back, and an unfinished one is repeated.
    pub fn default_rollback_target(&self, namespace: &Name, name: &Name) -> Option<&Arc<Release>> {
        let newest = self.newest_release(namespace, name)?;
        if let Some(target) = newest.rollback_to.filter(|_| newest.status != ReleaseStatus::Succeeded) {
            return self.release(namespace, name, target);
        }
        let mut before = newest.number;
        while let Some(target) = self.release(namespace, name, before).and_then(|release| release.rollback_to) {
            before = target;
        }
        self.releases_named(namespace, name).rfind(|one| one.number < before && one.status == ReleaseStatus::Succeeded)
    }

    /// The current deployments that belong to the name of a release, but are not among its members. They are sorted by name.
    pub fn left_members<'a>(&'a self, release: &'a Release) -> impl Iterator<Item = &'a Arc<Deployment>> {
        let members: BTreeSet<_> = release.members.iter().map(|member| &member.spec.name).collect();
        self.deployments_in(&release.namespace).filter(move |d| {
            let has_left = d.membership.release.as_ref() == Some(&release.name) && !members.contains(&d.spec.name);
            let is_spared = || release.spared.iter().any(|name| name == d.spec.name.as_str());
            has_left
                && !is_spared()
                && self.deployment_named(&d.spec.namespace, &d.spec.name).is_some_and(|current| current.id == d.id)
        })
    }

    /// The registry password of a member of a release.
    pub fn release_password(&self, release: &HistoryKey, member: &Name) -> Option<&RegistryPassword> {
        self.releases.get(release)?.member(member)?.registry_password.as_ref()
    }

    /// Applies a request of a user to a copy of the state.
    ///
    /// # Errors
    /// The refusal that the request would get.
    pub fn preview_release(&self, command: ReleaseCommand, at: Timestamp) -> Result<ReleasePreview, Refusal> {
        let (namespace, name) = command.names();
        let (namespace, name) = (namespace.clone(), name.clone());
        let command = Command::from(command);
        let mut after = self.clone();
        let reply = after.apply(self.revision().next(), &Entry { at, request: RequestId::NONE, command }).reply;
        match (reply, after.newest_release(&namespace, &name).cloned()) {
            (Reply::Release(outcome), Some(release)) => {
                let left = after.left_members(&release).cloned().collect();
                Ok(ReleasePreview { outcome, release, left, after })
            }
            (Reply::Refused(refusal), _) => Err(refusal),
            _ => Err(Refusal::new(RefusalCode::Invalid, "a decision of the leader has no preview")),
        }
    }
}
