//! Lock files in the format of restic, so that ring and restic can use a repository at the same time.
//!
//! A lock of ring never stops ring. Its caller allows one writer, and a prune keeps unused packs for 23 hours.

use std::collections::HashSet;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use ring_support::lock;
use ring_types::Backoff;
use rustic_core::Id;
use rustic_core::jiff::{SignedDuration, Timestamp};
use rustix::process::{Pid, test_kill_process};
use serde::{Deserialize, Serialize};

use crate::control::{Progress, spawn};
use crate::error::{Error, Result, retry_damage};
use crate::key::Unlocked;
use crate::objects::hash;
use crate::snapshot::PROGRAM;

/// The times of restic.
const REFRESH: Duration = Duration::from_mins(5);
const STALE: SignedDuration = SignedDuration::from_mins(30);
const PAUSES: Backoff = Backoff::millis(200, 10_000);

#[derive(Clone, Copy, PartialEq)]
enum Access {
    Shared,
    Exclusive,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct LockFile {
    time: Timestamp,
    exclusive: bool,
    hostname: String,
    username: String,
    pid: i32,
    /// restic neither writes nor reads this field.
    program: String,
}

impl LockFile {
    fn new(access: Access) -> Self {
        let (time, exclusive, pid) = (Timestamp::now(), access == Access::Exclusive, std::process::id() as i32);
        Self { time, exclusive, hostname: own_hostname(), username: PROGRAM.into(), pid, program: PROGRAM.into() }
    }

    /// The rule of `restic unlock`.
    fn is_stale(&self) -> bool {
        let has_ended = |pid| test_kill_process(pid) == Err(rustix::io::Errno::SRCH);
        Timestamp::now().duration_since(self.time) > STALE
            || ([hostname(), own_hostname()].contains(&self.hostname) && Pid::from_raw(self.pid.max(0)).is_some_and(has_ended))
    }

    fn blocks(&self, access: Access) -> bool {
        self.program != PROGRAM && (self.exclusive || access == Access::Exclusive) && !self.is_stale()
    }
}

fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Differs from the real name, because `restic unlock` tests the process of a lock from its own host with SIGHUP.
fn own_hostname() -> String {
    format!("{} ({PROGRAM})", hostname())
}

/// A thread refreshes the file, and removes it after the drop.
pub(crate) struct Lock {
    current: Arc<Mutex<Id>>,
    progress: Arc<Progress>,
    keeper: Mutex<Option<Running>>,
}

/// The thread ends when the sender is dropped, and the receiver gets its result.
type Running = (Sender<()>, Receiver<Result<()>>);

impl Lock {
    /// Waits until no other program has an exclusive lock.
    pub(crate) fn for_backup(store: &Unlocked) -> Result<Self> {
        loop {
            if let Some(lock) = Self::attempt(store, Access::Shared)? {
                return Ok(lock);
            }
            wait_for_others(store)?;
        }
    }

    /// As [`Self::for_backup`], but continues without a lock if the target is read-only or full.
    pub(crate) fn for_reading(store: &Unlocked) -> Result<Option<Self>> {
        let progress = &store.objects.progress;
        loop {
            let (aside, own) = (store.aside(), progress.clone());
            let lock = progress.detach(move || Self::write(&aside, Access::Shared, own)).ok();
            if !others(store, lock.as_ref())?.iter().any(|(_, file)| file.blocks(Access::Shared)) {
                return Ok(lock);
            }
            drop(lock);
            wait_for_others(store)?;
        }
    }

    /// `None` if another program has any lock.
    pub(crate) fn for_prune(store: &Unlocked) -> Result<Option<Self>> {
        Self::attempt(store, Access::Exclusive)
    }

    /// Of two programs that write first and look afterwards, at least one sees the other.
    fn attempt(store: &Unlocked, access: Access) -> Result<Option<Self>> {
        let lock = Self::write(store, access, store.objects.progress.clone())?;
        let others = others(store, Some(&lock))?;
        // restic stops even at a stale lock.
        for (id, _) in others.iter().filter(|(_, file)| file.program == PROGRAM && file.is_stale()) {
            let _ = store.objects.storage.delete(&path(store, id));
        }
        Ok((!others.iter().any(|(_, file)| file.blocks(access))).then_some(lock))
    }

    fn write(store: &Unlocked, access: Access, progress: Arc<Progress>) -> Result<Self> {
        let sealed = store.seal(&LockFile::new(access))?;
        let (id, (stop, stopped)) = (hash(&sealed), channel());
        let current = Arc::new(Mutex::new(id));
        let keeper = Keeper { store: store.aside(), access, current: current.clone(), obsolete: Vec::new() };
        // The keeper starts first, because a failed request can still store the file.
        let lock = Self { current, progress, keeper: Mutex::new(Some((stop, spawn(move || keeper.run(&stopped))?))) };
        store.objects.storage.put(&path(store, &id), sealed.into()).map(|()| lock)
    }

    /// restic never passes a lock that exists. So a success proves that no prune has begun since the lock was taken.
    pub(crate) fn confirm(&self, store: &Unlocked) -> Result<()> {
        loop {
            let id = *lock(&self.current);
            if store.objects.storage.get(&path(store, &id), None)?.is_some() {
                return Ok(());
            } else if id == *lock(&self.current) {
                return Err(Error::new("the lock of this backup was removed from the target: start the backup again"));
            }
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Some((stop, ended)) = lock(&self.keeper).take() {
            drop(stop);
            self.progress.clean_up(move || ended.recv().map_err(Error::internal)?);
        }
    }
}

struct Keeper {
    store: Arc<Unlocked>,
    access: Access,
    current: Arc<Mutex<Id>>,
    /// Further files that may exist.
    obsolete: Vec<Id>,
}

impl Keeper {
    fn run(mut self, stopped: &Receiver<()>) -> Result<()> {
        let mut pause = REFRESH;
        while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            pause = if self.refresh().is_ok() { REFRESH } else { REFRESH / 5 };
        }
        self.obsolete.push(*lock(&self.current));
        self.remove_obsolete()
    }

    fn refresh(&mut self) -> Result<()> {
        let (storage, sealed) = (&self.store.objects.storage, self.store.seal(&LockFile::new(self.access))?);
        let (old, new) = (*lock(&self.current), hash(&sealed));
        self.obsolete.push(new);
        storage.put(&path(&self.store, &new), sealed.into())?;
        // A removed lock stays lost, because a prune can have run in the gap.
        if storage.get(&path(&self.store, &old), None)?.is_some() {
            *lock(&self.current) = new;
            self.obsolete.pop();
            self.obsolete.push(old);
        }
        self.remove_obsolete()
    }

    fn remove_obsolete(&mut self) -> Result<()> {
        while let Some(id) = self.obsolete.last() {
            self.store.objects.storage.delete(&path(&self.store, id))?;
            self.obsolete.pop();
        }
        Ok(())
    }
}

/// Holds no lock meanwhile, which would disturb the other program.
fn wait_for_others(store: &Unlocked) -> Result<()> {
    let progress = &store.objects.progress;
    let (notice, start, mut pauses) = (progress.notice(), Instant::now(), PAUSES);
    while let Some((_, file)) = others(store, None)?.iter().find(|(_, file)| file.blocks(Access::Shared)) {
        let cause = format!("restic has locked the repository (process {} on {:.64})", file.pid, file.hostname);
        if progress.patience.locks.is_some_and(|limit| start.elapsed() > limit) {
            return Err(Error::new(format!("{cause}: try again when it has finished")));
        }
        notice.show(format!("{cause}; waiting"));
        progress.sleep(pauses.next_delay())?;
    }
    Ok(())
}

/// Omits invalid files, such as the empty one of an interrupted upload.
fn others(store: &Unlocked, own: Option<&Lock>) -> Result<Vec<(Id, LockFile)>> {
    let (mut seen, mut files): (HashSet<_>, _) = (own.iter().map(|one| *lock(&one.current)).collect(), Vec::new());
    loop {
        let (names, mut has_gap) = (store.objects.storage.files(&store.objects.key("locks/"))?, false);
        for id in names.iter().filter_map(|(name, _)| name.parse().ok()).filter(|id| seen.insert(*id)) {
            match retry_damage(|| read(store, &id)) {
                Ok(Some(file)) => files.push((id, file)),
                // A refresh has replaced the file with one that the list may lack.
                Ok(None) => has_gap = true,
                Err(error) if error.is_damage() => {}
                Err(error) => return Err(error),
            }
        }
        if !has_gap {
            return Ok(files);
        }
    }
}

fn read(store: &Unlocked, id: &Id) -> Result<Option<LockFile>> {
    let sealed = store.objects.storage.get(&path(store, id), None)?;
    sealed.map(|sealed| store.open(&sealed).ok_or_else(|| Error::damaged("a lock is invalid"))).transpose()
}

fn path(store: &Unlocked, id: &Id) -> String {
    store.objects.key(&format!("locks/{}", id.to_hex().as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folder::Folder;
    use crate::key;
    use crate::objects::Objects;

    /// Above the limit of Linux.
    const NO_PROCESS: i32 = i32::MAX;

    fn store() -> (tempfile::TempDir, Arc<Unlocked>) {
        let (dir, progress) = (tempfile::tempdir().unwrap(), Arc::<Progress>::default());
        let objects =
            Objects::new(Box::new(Folder { root: dir.path().into(), progress: progress.clone() }), String::new(), progress);
        key::create_if_missing(&objects, "password").unwrap();
        (dir, Unlocked::new(objects, "password").unwrap())
    }

    fn old(access: Access) -> LockFile {
        LockFile { time: Timestamp::now() - SignedDuration::from_mins(31), ..LockFile::new(access) }
    }

    #[test]
    fn only_a_living_lock_of_another_program_blocks() {
        let exclusive = || LockFile::new(Access::Exclusive);
        for (file, blocked) in [
            (exclusive(), [true, true]),
            (LockFile::new(Access::Shared), [false, true]),
            (old(Access::Exclusive), [false, false]),
            (LockFile { pid: NO_PROCESS, hostname: hostname(), ..exclusive() }, [false, false]),
            (LockFile { pid: NO_PROCESS, hostname: "other host".into(), ..exclusive() }, [true, true]),
        ] {
            assert!(!file.blocks(Access::Exclusive));
            let file = LockFile { program: String::new(), ..file };
            assert_eq!([Access::Shared, Access::Exclusive].map(|access| file.blocks(access)), blocked);
        }
    }

    #[test]
    fn the_locks_of_a_crash_do_not_block_and_are_removed_when_stale() {
        let (_dir, store) = store();
        let recent = || LockFile::new(Access::Exclusive);
        for file in [old(Access::Shared), LockFile { pid: NO_PROCESS, ..recent() }, recent()] {
            let sealed = store.seal(&file).unwrap();
            store.objects.storage.put(&path(&store, &hash(&sealed)), sealed.into()).unwrap();
        }
        store.objects.storage.put(&path(&store, &hash(b"")), Vec::new().into()).unwrap();
        let lock = Lock::for_prune(&store).unwrap().unwrap();
        assert_eq!(others(&store, Some(&lock)).unwrap().len(), 1);
        Lock::for_backup(&store).unwrap();
    }

    #[test]
    fn a_refresh_replaces_a_lock_but_does_not_revive_it() {
        let (_dir, store) = store();
        let (lock, ids) =
            (Lock::for_backup(&store).unwrap(), || others(&store, None).unwrap().iter().map(|one| one.0).collect::<Vec<_>>());
        let mut keeper =
            Keeper { store: store.clone(), access: Access::Shared, current: lock.current.clone(), obsolete: Vec::new() };
        let before = ids();
        keeper.refresh().unwrap();
        assert!(ids().len() == 1 && ids() != before);
        lock.confirm(&store).unwrap();
        store.objects.storage.delete(&path(&store, &ids()[0])).unwrap();
        keeper.refresh().unwrap();
        assert!(ids().is_empty() && lock.confirm(&store).is_err());
    }
}
