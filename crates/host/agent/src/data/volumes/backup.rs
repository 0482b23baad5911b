//! Creates, lists, deletes and restores backups.

use std::io::Read as _;
use std::sync::Arc;

use ring_proto::Wire as _;
use ring_proto::agent::v1::volume_stream::{Backup, Forget, Restore};
use ring_proto::agent::v1::{BackupRepository, VolumeData};
use ring_restic::{Access, Keep, Repository, Target};
use ring_runtime::StoredVolume;
use ring_types::{
    BackupLocation, BackupMode, BackupOrigin, BackupPolicy, BucketOptions, Retention, StoredBackup, Timestamp, VolumeId,
    VolumeNote,
};

use super::job::{CANCELLED, Job};
use super::pipe::Input;
use super::{INCOMPLETE, Result, dump, folder, marks, pause};

/// A check reads one of this many parts of the stored data.
const CHECK_PARTS: u32 = 10;

pub(super) fn create(job: &Job, (volume, data): (&StoredVolume, &VolumeData), request: Backup, mut input: Input) -> Result<()> {
    let policy = BackupPolicy::from_wire(request.policy.ok_or(INCOMPLETE)?)?;
    let place = request.repository.ok_or(INCOMPLETE)?;
    let _only_writer = lock(job, &place)?;
    let (runtime, folder) = job.wait(folder::find(&job.context, volume))??;
    marks::check_current(&folder.path, data)?;
    let mut repository = Repository::open_or_create(
        &mounted_target(job, &place, Access::Write)?,
        &place.path,
        &place.password,
        Arc::clone(&job.progress),
    )?;
    let (draft, doubt) = match policy.mode {
        BackupMode::Live => (repository.store_folder(&folder.path, None)?, None),
        BackupMode::Pause => {
            let live = repository.store_folder(&folder.path, None)?;
            let limit = policy.max_pause.unwrap_or(BackupPolicy::MAX_PAUSE);
            (pause::while_frozen(job, volume, &runtime, limit, || repository.store_folder(&folder.path, Some(&live)))??, None)
        }
        BackupMode::Dump => {
            let session = job.wait(dump::start(job, volume, &*runtime, &request.deployment, policy.command.clone()))??;
            dump::store(job, session, policy.max_pause.unwrap_or(BackupPolicy::MAX_SILENCE), &mut repository)?
        }
    };
    job.note_progress()?;
    let content = request.content.parse::<VolumeId>().ok();
    let mut tags = vec![format!("mode={}", policy.mode), format!("runtime={}", runtime.kind())];
    tags.extend(content.map(|content| format!("{}={content}", StoredBackup::CONTENT)));
    let origin = request.origin.parse::<BackupOrigin>().ok();
    tags.extend(origin.map(|origin| format!("{}={origin}", StoredBackup::ORIGIN)));
    let is_unverified = doubt.as_ref().is_some_and(|doubt| dump::can_hide_failure(&policy.command, doubt.has_unknown_end));
    tags.extend(is_unverified.then(|| StoredBackup::UNVERIFIED.to_owned()));
    if let Some(dump::Doubt { complaint, .. }) = doubt
        && let Some(last) = last_trusted_dump(&repository, content)?
        && last.bytes / 10 > draft.bytes()
    {
        // The doubt can be wrong, so the dump stays. It must not displace the larger one.
        tags.push(StoredBackup::DOUBTFUL.to_owned());
        let small = repository.commit(draft, &tags)?;
        return Err(format!(
            "dump {:.8} has less than a tenth of the size of {:.8}{complaint}: check backup.command; if the data has shrunk, \
                 {} for one backup",
            small.id,
            last.id,
            dump::how_to_confirm()
        )
        .into());
    }
    job.note(&VolumeNote::Backup(stored(&repository.commit(draft, &tags)?)))?;
    // The leader confirms only a backup that no user has cancelled, perhaps to save an older one.
    if request.confirms {
        input.read_exact(&mut [0]).map_err(|_| CANCELLED)?;
    }
    // The check comes first, because an old backup can be the only intact one.
    match request.check_part {
        0 => {}
        part @ 1..=CHECK_PARTS => repository.check(part, CHECK_PARTS)?,
        _ => repository.check(1, 1)?,
    }
    forget_expired(&mut repository, policy.keep, content, origin)
}

fn forget_expired(
    repository: &mut Repository,
    keep: Retention,
    content: Option<VolumeId>,
    origin: Option<BackupOrigin>,
) -> Result<()> {
    let Retention { last, hourly, daily, weekly, monthly } = keep;
    let may_expire = |backup: &StoredBackup| match origin {
        None => backup.origin() != Some(BackupOrigin::Manual),
        Some(BackupOrigin::Default) => backup.origin() == origin,
        Some(BackupOrigin::Manual) => false,
    };
    let counts = |backup: &StoredBackup| backup.content() == content && may_expire(backup);
    repository.forget(|all| expired(all, Keep { last, hourly, daily, weekly, monthly }, counts))?;
    Ok(())
}

/// `all` starts with the oldest backup. Those that `counts` rejects stay.
fn expired(all: &[ring_restic::Backup], keep: Keep, counts: impl Fn(&StoredBackup) -> bool) -> Vec<String> {
    let is_unsure = |backup: &StoredBackup| backup.is_doubtful() || backup.is_unverified();
    let own = |backup: &ring_restic::Backup| Some(stored(backup)).filter(&counts);
    let mut expired = keep.expired(all, |backup| own(backup).filter(|one| !is_unsure(one)).map(|one| one.tag::<String>("mode")));
    // Any of these dumps can be the last good one. They count for no number, and end only with a newer backup that does.
    let newest = all.iter().rposition(|backup| expired.contains(&backup.id)).unwrap_or_default();
    expired.extend(all[..newest].iter().filter_map(own).filter(is_unsure).map(|one| one.id));
    expired
}

fn last_trusted_dump(repository: &Repository, content: Option<VolumeId>) -> Result<Option<StoredBackup>> {
    let is_trusted =
        |one: &StoredBackup| one.content() == content && one.tag("mode") == Some(BackupMode::Dump) && !one.is_doubtful();
    Ok(repository.list()?.iter().map(stored).rfind(is_trusted))
}

pub(super) fn forget(job: &Job, request: Forget) -> Result<()> {
    let place = request.repository.ok_or(INCOMPLETE)?;
    let _only_writer = lock(job, &place)?;
    let deleted = open(job, &place)?.map_or(Ok(0), |mut repository| repository.forget(|_| request.backups))?;
    if deleted == 0 { Err("restic has a lock in the repository: try again after its end".into()) } else { Ok(()) }
}

/// A new leader repeats a backup while the thread of the cancelled one may still write.
fn lock(job: &Job, place: &BackupRepository) -> Result<impl Send + use<>> {
    job.wait(job.context.volumes.repositories.get(format!("{}/{}", location(place)?, place.path)).write_owned())
}

pub(super) fn restore(job: &Job, volume: &StoredVolume, request: Restore) -> Result<()> {
    let repository = open(job, &request.repository.ok_or(INCOMPLETE)?)?;
    let repository = repository.ok_or("the target has no backup of the volume: choose another target or node")?;
    repository.restore(&request.backup, &folder::create(job, volume, &request.data.ok_or(INCOMPLETE)?)?)?;
    job.note_progress()
}

pub(super) fn list(job: &Job, place: &BackupRepository) -> Result<()> {
    let Some(repository) = open(job, place)? else { return Ok(()) };
    repository.list()?.iter().try_for_each(|backup| job.note(&VolumeNote::Backup(stored(backup))))
}

fn open(job: &Job, place: &BackupRepository) -> Result<Option<Repository>> {
    Ok(Repository::open(&mounted_target(job, place, Access::Read)?, &place.path, &place.password, Arc::clone(&job.progress))?)
}

fn location(place: &BackupRepository) -> Result<BackupLocation> {
    Ok(BackupLocation::from_wire(place.location.clone().ok_or(INCOMPLETE)?)?)
}

fn mounted_target(job: &Job, place: &BackupRepository, access: Access) -> Result<Target> {
    let target = target(place)?;
    let depth = job.context.volumes.target_folders.check(&target, access, place.mount_depth, &job.progress)?;
    if depth > place.mount_depth {
        job.note(&VolumeNote::Mount { depth })?;
    }
    Ok(target)
}

fn target(place: &BackupRepository) -> Result<Target> {
    let options = BucketOptions::from_wire(place.options.clone().unwrap_or_default())?;
    Ok(Target::at(location(place)?, options, place.access_key.clone(), place.secret_key.clone()))
}

fn stored(backup: &ring_restic::Backup) -> StoredBackup {
    StoredBackup { id: backup.id.clone(), time: Timestamp(backup.time_ms), bytes: backup.bytes, tags: backup.tags.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_verified_backup_displaces_others() {
        // Each letter is a dump: verified, unverified or doubtful.
        for (kinds, gone) in [("uuu", ""), ("vudu", ""), ("udv", ""), ("vuv", "0"), ("udvuv", "201")] {
            let backup = |(kind, time_ms): (char, i64)| {
                let doubt =
                    [('u', StoredBackup::UNVERIFIED), ('d', StoredBackup::DOUBTFUL)].into_iter().find(|one| one.0 == kind);
                let tags = doubt.map(|one| one.1).into_iter().chain(["mode=dump"]).map(str::to_owned).collect();
                ring_restic::Backup { id: time_ms.to_string(), time_ms, bytes: 1, files: 1, added: 1, tags }
            };
            let all: Vec<_> = kinds.chars().zip(0..).map(backup).collect();
            let keep = Keep { last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
            assert_eq!(expired(&all, keep, |_| true).concat(), gone, "{kinds}");
        }
    }
}
