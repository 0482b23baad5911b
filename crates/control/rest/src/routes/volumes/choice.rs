//! Finds the backups of a volume in all targets, and the one that a restore takes.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::join_all;
use ring_api::model::Backup;
use ring_state::State;
use ring_types::{BackupMode, StoredBackup};
use tokio::time::timeout;

use super::catalogue::{Listed, list, select_target};
use super::lookup::{VolumeName, unsuitable};
use crate::App;
use crate::auth::Caller;
use crate::error::Result;

/// A target that the volume does not use must not hold up its recovery.
const OTHER_TIMEOUT: Duration = Duration::from_secs(10);

/// The lists of the targets that have answered. It is never empty, and begins with the target of the volume.
pub(super) struct Choice<'a> {
    volume: &'a VolumeName,
    lists: Vec<Listed<'a>>,
}

impl<'a> Choice<'a> {
    /// Without `target`, it also reads the other targets, because a policy can have changed since the last backup.
    pub(super) async fn read(
        app: &App,
        caller: &Caller,
        state: &'a State,
        volume: &'a VolumeName,
        (target, node): (Option<&str>, Option<&str>),
    ) -> Result<Self> {
        let own = match select_target(state, volume, target) {
            Err(_) if target.is_none() && state.backup_targets().next().is_some() => None,
            own => Some(own?),
        };
        let others = state.backup_targets().filter(|one| target.is_none() && own.is_none_or(|own| own.name != one.name));
        let places = own.map(|own| (own, Duration::MAX)).into_iter().chain(others.map(|one| (&**one, OTHER_TIMEOUT)));
        let reads: Vec<_> = places.map(|(place, limit)| timeout(limit, list(app, caller, state, volume, place, node))).collect();
        let (mut lists, mut failure) = (Vec::new(), None);
        for answer in join_all(reads).await {
            match answer
                .unwrap_or_else(|_| Err(unsuitable("a backup target does not answer; select one with --target".to_owned())))
            {
                Ok(listed) => lists.push(listed),
                Err(error) if own.is_some() && lists.is_empty() => return Err(error),
                Err(error) => failure = Some(error),
            }
        }
        let is_unknown = own.is_none() && lists.iter().all(|listed| listed.backups.is_empty());
        failure.filter(|_| is_unknown).map_or(Ok(Self { volume, lists }), Err)
    }

    /// The oldest first. Two targets can have the same backup.
    pub(super) fn all(&self) -> Vec<(&Listed<'a>, &StoredBackup)> {
        let (all, mut ids) =
            (self.lists.iter().flat_map(|listed| listed.backups.iter().map(move |one| (listed, one))), BTreeSet::new());
        let mut all: Vec<_> = all.filter(|(_, one)| ids.insert(&one.id)).collect();
        all.sort_by_key(|(_, one)| one.time);
        all
    }

    /// The newest backup of the current data, or else of the data from which it was restored. A newer one can have discarded data.
    /// A live copy of a database can be damaged, so it comes last unless the policy asks for such copies.
    fn preferred(&self, state: &State) -> Option<(&Listed<'a>, &StoredBackup)> {
        let all = self.all();
        let source = state.volume_named(&self.volume.0, &self.volume.1).and_then(|volume| volume.lineage.restored_from.as_ref());
        let origin = all.iter().find(|(_, one)| Some(&one.id) == source).map(|(_, one)| one.content());
        let mode = self.policy_mode(state).filter(|mode| *mode != BackupMode::Live);
        all.into_iter().max_by_key(|(listed, one)| {
            let is_unsafe = mode.is_some() && one.tag("mode") == Some(BackupMode::Live);
            (!one.is_doubtful(), !listed.is_earlier(state, one), Some(one.content()) == origin, !is_unsafe)
        })
    }

    fn policy_mode(&self, state: &State) -> Option<BackupMode> {
        let volume = state.volume_named(&self.volume.0, &self.volume.1)?;
        state.policy_in_effect(volume).map(|(policy, _)| policy.mode)
    }

    /// Finds a backup by the beginning of its id, or the preferred one.
    pub(super) fn select(&self, state: &State, id: Option<&str>) -> Result<(&Listed<'a>, &StoredBackup)> {
        let id = id.or_else(|| self.preferred(state).map(|(_, one)| one.id.as_str()));
        let has_id = |listed: &&Listed<'_>| listed.backups.iter().any(|one| id.is_some_and(|id| one.id.starts_with(id)));
        let listed = self.lists.iter().find(has_id).unwrap_or(&self.lists[0]);
        Ok((listed, listed.select(state, id)?))
    }

    /// What a user should know before relying on the selected backup.
    pub(super) fn warnings(&self, state: &State, selected: &StoredBackup, is_named: bool) -> Vec<String> {
        let needs_consistency = self.policy_mode(state).is_some_and(|mode| mode != BackupMode::Live);
        let own = match selected {
            one if one.is_doubtful() => Some("is much smaller than the dump before it"),
            one if one.is_unverified() => Some("is a dump that ring could not verify"),
            one if needs_consistency && one.tag("mode") == Some(BackupMode::Live) => {
                Some("is a live copy, unlike those of the policy, so a database in it can be damaged")
            }
            _ => None,
        };
        let own = own.map(|doubt| format!("backup {:.8} {doubt}; check the restored data", selected.id));
        let is_skipped =
            |one: &StoredBackup| one.is_doubtful() || (needs_consistency && one.tag("mode") == Some(BackupMode::Live));
        let newer = self.all().into_iter().rfind(|(_, one)| !is_named && is_skipped(one) && one.time > selected.time);
        let newer = newer.map(|(_, one)| {
            let (id, time) = (&one.id, one.time.whole_seconds());
            let kind = if one.is_doubtful() { "dump" } else { "live copy" };
            format!("the newer {kind} of {time} is doubtful, so it was not taken; for that one, add --backup {id:.8}")
        });
        let is_verified = |one: &StoredBackup| !one.is_unverified() && !is_skipped(one);
        let verified = self.all().into_iter().rfind(|(_, one)| selected.is_unverified() && is_verified(one));
        let verified = verified.map(|(_, one)| {
            format!("the newest verified backup is of {}; for that one, add --backup {:.8}", one.time.whole_seconds(), one.id)
        });
        own.into_iter().chain(verified).chain(newer).collect()
    }

    pub(super) fn view(&self, state: &State) -> Vec<Backup> {
        let preferred = self.preferred(state).map(|(_, one)| &one.id);
        let view = |(listed, one): (&Listed<'_>, &StoredBackup)| {
            let mut backup = listed.view(state, one);
            (backup.preferred, backup.doubtful) = (Some(&one.id) == preferred, one.is_doubtful());
            backup.unverified = one.is_unverified();
            backup
        };
        self.all().into_iter().map(view).collect()
    }
}
