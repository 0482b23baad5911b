//! The public operations on one repository.

use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;

use rustic_core::repofile::{ConfigFile, Node, SnapshotFile};
use rustic_core::{FileType, Id};

use crate::control::{Progress, spawn};
use crate::destination::Destination;
use crate::error::{Error, Result, catch_panic};
use crate::index::Index;
use crate::indexer::Indexer;
use crate::key::{self, Unlocked};
use crate::lock::Lock;
use crate::objects::Objects;
use crate::packer::Packer;
use crate::snapshot::{self, Backup, DATA, Draft};
use crate::storage::folder_key;
use crate::target::Target;
use crate::{archive, check, maintenance, restore, stream};

/// Its locks exclude only restic, so the caller must allow only one writer at a time.
pub struct Repository {
    store: Arc<Unlocked>,
    /// Stays after a pass, so that the second pass need not load it during the pause.
    index: Option<Index>,
    /// Changes at each prune, because no snapshot protects the packs of a draft.
    generation: u64,
    committed: Option<Id>,
    /// Protects drafts from a prune by restic, until the commit.
    lock: Option<Arc<Lock>>,
}

impl Repository {
    /// `path` is below the target. Returns `None` if the target works, but has no repository there.
    pub fn open(target: &Target, path: &str, password: &str, progress: Arc<Progress>) -> Result<Option<Self>> {
        catch_panic(|| {
            let objects = connect(target, path, progress)?;
            exists(&objects)?.then(|| Self::new(Unlocked::new(objects, password)?)).transpose()
        })
    }

    /// The password must be random, because the key derivation of a new repository is cheap.
    pub fn open_or_create(target: &Target, path: &str, password: &str, progress: Arc<Progress>) -> Result<Self> {
        catch_panic(|| {
            let objects = connect(target, path, progress)?;
            if exists(&objects)? {
                return Self::new(Unlocked::new(objects, password)?);
            }
            key::create_if_missing(&objects, password)?;
            let store = Unlocked::new(objects, password)?;
            maintenance::create(&store)?;
            Self::new(store)
        })
    }

    fn new(store: Arc<Unlocked>) -> Result<Self> {
        match store.load::<ConfigFile>(&Id::default())?.version {
            2 => Ok(Self { store, index: None, generation: rand::random(), committed: None, lock: None }),
            version => Err(Error::new(format!("the repository has format version {version}: use one with version 2"))),
        }
    }

    /// Oldest first.
    pub fn list(&self) -> Result<Vec<Backup>> {
        catch_panic(|| Ok(snapshot::oldest_first(&self.store)?.iter().map(|(id, file)| Backup::new(*id, file)).collect()))
    }

    /// Without `earlier`, files can change, and the pass is based on the newest backup. With it, all writers must be frozen,
    /// and any change is an error.
    pub fn store_folder(&mut self, dir: &Path, earlier: Option<&Draft>) -> Result<Draft> {
        let index = self.index.take().filter(|_| earlier.is_some());
        self.upload(index, |packer, draft| archive::store(packer, draft, dir, earlier))
    }

    /// The file belongs to root, and has mode 0644. After an error, a thread holds `input` until its read returns.
    pub fn store_stream(&mut self, file_name: &str, input: impl Read + Send + 'static) -> Result<Draft> {
        self.store_streams(vec![(file_name, input)])
    }

    /// As [`Self::store_stream`], for files with different names. It reads them one after the other.
    pub fn store_streams(&mut self, inputs: Vec<(&str, impl Read + Send + 'static)>) -> Result<Draft> {
        self.upload(None, |packer, draft| stream::store(packer, draft, inputs))
    }

    /// With an `index`, this is a second pass.
    fn upload(&mut self, index: Option<Index>, fill: impl FnOnce(&mut Packer, &mut Draft) -> Result<Node>) -> Result<Draft> {
        catch_panic(|| {
            let (is_paused, lock, index) = if let Some(resumed) = self.lock.clone().zip(index) {
                (true, resumed.0, resumed.1)
            } else {
                (false, self.lock.insert(Lock::for_backup(&self.store)?.into()).clone(), Index::load(&self.store)?)
            };
            let (mut draft, indexer) = (Draft::start(self.generation), Arc::new(Indexer::new(self.store.clone(), lock)));
            let mut packer = Packer::new(index, indexer.clone());
            let root = fill(&mut packer, &mut draft).and_then(|data| packer.add_tree(vec![data]));
            draft.tree = root.and_then(|tree| packer.flush().map(|()| tree)).inspect_err(|_| {
                let abandon = move || indexer.abandon();
                // Frozen writers must not wait for it.
                if is_paused { drop(spawn(abandon)) } else { self.store.objects.progress.clean_up(abandon) }
            })?;
            draft.added += packer.added;
            draft.packs.clone_from(&packer.index.packs);
            self.index = Some(packer.index);
            Ok(draft)
        })
    }

    /// Writes the snapshot file.
    pub fn commit(&mut self, draft: Draft, tags: &[String]) -> Result<Backup> {
        catch_panic(|| {
            if draft.generation != self.generation {
                return Err(Error::new("the uploaded data belongs to another handle or was pruned: start the backup again"));
            }
            self.index = None;
            // The target can have been emptied or unmounted during the upload.
            self.store.load::<ConfigFile>(&Id::default())?;
            let lock = self.lock.take().map_or_else(|| Lock::for_backup(&self.store).map(Arc::new), Ok)?;
            check::draft(&self.store, &draft)?;
            lock.confirm(&self.store)?;
            let file = draft.into_file(tags);
            let id = self.store.save(&file)?;
            self.committed = Some(id);
            Ok(Backup::new(id, &file))
        })
    }

    /// `dir` must exist and be empty. It is synced after a success, and holds a part of the data after an error.
    pub fn restore(&self, id: &str, dir: &Path) -> Result<()> {
        catch_panic(|| {
            let _lock = Lock::for_reading(&self.store)?;
            let (index, data) = self.start_reading(id)?;
            let mut destination = Destination::new(dir)?;
            restore::copy(&index, index.children(&data)?, &mut destination)?;
            destination.finish(&data, dir.to_owned(), &self.store.objects.progress)
        })
    }

    /// Reads a file directly below `/data`. A cancellation cannot interrupt a blocked write to `out`.
    pub fn read_file(&self, id: &str, file_name: &str, out: impl Write) -> Result<()> {
        catch_panic(|| {
            let _lock = Lock::for_reading(&self.store)?;
            let (index, data) = self.start_reading(id)?;
            let file = index.children(&data)?.into_iter().find(|node| node.is_file() && *node.name() == *file_name);
            let file = file.ok_or_else(|| Error::new(format!("backup {id} has no file {file_name}: choose another backup")))?;
            self.store.objects.progress.start(file.meta.size);
            restore::copy(&index, vec![file], &mut restore::Output(out))
        })
    }

    fn start_reading(&self, id: &str) -> Result<(Index, Node)> {
        let known = self.store.objects.list(FileType::Snapshot)?;
        let found = id.parse::<Id>().ok().filter(|id| known.contains_key(id));
        let found =
            found.ok_or_else(|| Error::new(format!("backup {id} does not exist: choose one from the list of backups")))?;
        let (file, index) = (self.store.load::<SnapshotFile>(&found)?, Index::load(&self.store)?);
        self.store.objects.progress.start(Backup::new(found, &file).bytes);
        match <[Node; 1]>::try_from(index.tree(*file.tree)?) {
            Ok([data]) if data.is_dir() && data.name == DATA => Ok((index, data)),
            _ => Err(Error::new(format!("backup {id} does not consist of the folder /{DATA}: restore it with restic"))),
        }
    }

    /// Deletes the backups that `select` returns from the list of all, oldest first. Returns their number. The last commit of this
    /// handle always stays. A call after 23 hours or more frees the space. Deletes nothing while restic has a lock.
    pub fn forget(&mut self, select: impl FnOnce(&[Backup]) -> Vec<String>) -> Result<u64> {
        catch_panic(|| {
            (self.index, self.lock, self.generation) = (None, None, rand::random());
            let Some(_lock) = Lock::for_prune(&self.store)? else { return Ok(0) };
            let all = snapshot::oldest_first(&self.store)?;
            let ids = select(&all.iter().map(|(id, file)| Backup::new(*id, file)).collect::<Vec<_>>());
            let stays = |id: &Id| self.committed == Some(*id) || !ids.iter().any(|one| one == id.to_hex().as_str());
            let (kept, expired): (Vec<_>, Vec<_>) = all.into_iter().partition(|(id, _)| stays(id));
            // An old backup can be the last intact one.
            check::structure(&Index::load(&self.store)?, &kept)?;
            expired.iter().try_for_each(|(id, _)| self.store.objects.delete(FileType::Snapshot, id))?;
            maintenance::prune(&self.store)?;
            Ok(expired.len() as u64)
        })
    }

    /// Checks the structure of all backups, and the data of one part of the packs. `part` is in `1..=parts`.
    pub fn check(&self, part: u32, parts: u32) -> Result<()> {
        catch_panic(|| {
            if !(1..=parts).contains(&part) {
                return Err(Error::new(format!("part {part} does not exist: choose one from 1 to {parts}")));
            }
            let _lock = Lock::for_reading(&self.store)?;
            // A backup writes its snapshot last, so this order gives an index that covers all snapshots.
            let (snapshots, index) = (snapshot::oldest_first(&self.store)?, Index::load(&self.store)?);
            index.loss.clone().map_or(Ok(()), Err)?;
            check::structure(&index, &snapshots)?;
            check::data(&index, part, parts)
        })
    }
}

fn connect(target: &Target, path: &str, progress: Arc<Progress>) -> Result<Objects> {
    Ok(Objects::new(target.connect(progress.clone())?, folder_key(path)?, progress))
}

fn exists(objects: &Objects) -> Result<bool> {
    if !objects.list(FileType::Config)?.is_empty() {
        return Ok(true);
    }
    for kind in [FileType::Snapshot, FileType::Index, FileType::Pack] {
        if !objects.list(kind)?.is_empty() {
            return Err(Error::damaged("its config file is missing"));
        }
    }
    Ok(false)
}
