//! The move of a route to another deployment. The previous owner serves it until an update has stopped its instances.

use std::sync::Arc;

use ring_types::DeploymentId;
use ring_types::ingress::RouteKey;

use super::declared::DeclaredRoute;
use super::index::RouteIndex;
use crate::{Deployment, State};

impl RouteIndex {
    /// The version that would still own the key if no update were replacing it.
    pub(super) fn select_previous(&self, key: &RouteKey) -> Option<Arc<DeclaredRoute>> {
        let versions = self.served.get(key)?;
        let winner = versions.first()?;
        let since = versions.iter().filter(|one| !one.rank.retired).map(|one| one.key_since).min()?;
        // A route from labels can have waited for the key all the time, so its age alone proves nothing.
        let had_key =
            |one: &DeclaredRoute| !one.rank.from_labels || (winner.rank.from_labels && one.namespace == winner.namespace);
        let mut others = self.by_key.get(key)?.iter().filter(|one| one.owner() != winner.owner());
        others.find(|one| one.rank.outgoing && !one.rank.retired && one.key_since < since && had_key(one)).cloned()
    }

    /// The previous owner, while it has at least as many ready instances as the new one.
    pub(super) fn serving_previous(&self, key: &RouteKey) -> Option<&Arc<DeclaredRoute>> {
        let previous = self.previous.get(key)?;
        let ready = self.targets_of(previous.rank.deployment).count();
        let new = self.served.get(key)?.iter().flat_map(|one| self.targets_of(one.rank.deployment));
        (ready > 0 && new.take(ready + 1).count() <= ready).then_some(previous)
    }
}

impl State {
    /// The routes that an update passes to other deployments, each with the version that receives it. That version can also be a
    /// failed or deleted one.
    pub fn route_recipients(&self, update: &Deployment) -> Vec<(RouteKey, &Arc<Deployment>)> {
        let index = &self.routes;
        let parent = self.parent_of(update).filter(|_| update.is_rolling_out());
        let declared = parent.and_then(|parent| index.by_version.get(&parent.id)).into_iter().flatten();
        let recipients = declared.filter_map(|own| {
            let key = own.route.key();
            let winner = index.winner(&key)?;
            let recipient = if winner == own {
                // Only a version from the time of this update counts. An older one belongs to an earlier attempt.
                let mut others = index.by_key.get(&key)?.iter().filter(|one| one.owner() != own.owner());
                let is_recent = |one: &DeclaredRoute| one.rank.created_at >= update.created_at;
                others
                    .find(|one| one.rank.retired && is_recent(one) && (one.namespace == own.namespace || !one.rank.from_labels))?
            } else {
                index.previous.get(&key).filter(|previous| *previous == own).and(Some(winner))?
            };
            Some((key, self.deployment(recipient.rank.deployment)?))
        });
        recipients.collect()
    }

    /// The versions of other deployments that declare a route of this version.
    pub fn route_rivals(&self, version: DeploymentId) -> impl Iterator<Item = DeploymentId> {
        self.routes.by_version.get(&version).into_iter().flatten().flat_map(|own| {
            let all = self.routes.by_key.get(&own.route.key()).into_iter().flatten();
            all.filter(|one| one.owner() != own.owner()).map(|one| one.rank.deployment)
        })
    }
}
