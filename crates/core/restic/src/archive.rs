//! One pass over a folder.

use std::ffi::OsStr;
use std::io::Read;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustic_core::TreeId;
use rustic_core::jiff::{SignedDuration, Timestamp};
use rustic_core::repofile::{BlobType, Metadata, Node};
use rustix::fs::{self, Stat};

use crate::error::{Context, Error, Result};
use crate::metadata;
use crate::packer::Packer;
use crate::snapshot::{self, DATA, Draft, PROGRAM};
use crate::source::{self, Survey};

/// tmpfs, ramfs and hugetlbfs never write pages back, so writes through `mmap` do not update their timestamps.
const MEMORY_FILE_SYSTEMS: [u32; 3] = [0x0102_1994, 0x8584_58f6, 0x9584_58f6];
const READ_SIZE: u64 = 1 << 20;

struct Pass<'a> {
    packer: &'a mut Packer,
    draft: &'a mut Draft,
    parent_synced: Timestamp,
    /// The only device with reliable timestamps, because the sync does not reach other mounts.
    device: Option<u64>,
    frozen: bool,
    seen: Survey,
}

pub(crate) fn store(packer: &mut Packer, draft: &mut Draft, dir: &Path, earlier: Option<&Draft>) -> Result<Node> {
    let progress = packer.index.store.objects.progress.clone();
    let root = source::open_folder(fs::CWD, dir).at("open", dir)?;
    let parent = if let Some(earlier) = earlier {
        // This pass does not sync, so a page that is dirty now can change later without a new timestamp.
        (draft.synced, draft.added) = (earlier.synced, earlier.added);
        progress.start(earlier.bytes);
        Some((earlier.tree, earlier.synced))
    } else {
        // A write through `mmap` updates the timestamps only if the page was clean.
        let (fd, path) = (root.try_clone().at("open", dir)?, dir.to_owned());
        progress.detach(move || fs::syncfs(fd).at("sync", &path))?;
        progress.start(Survey::of(&root, dir, &progress)?.bytes);
        // Other programs do not sync before they read.
        let newest = snapshot::oldest_first(&packer.index.store)?.into_iter().rfind(|(_, file)| file.program_version == PROGRAM);
        newest.and_then(|(_, file)| Some((file.tree, file.summary?.backup_start.timestamp())))
    };
    // Timestamps prove nothing after the clock was set back.
    let (tree, synced) = parent.filter(|parent| parent.1 <= draft.time).unzip();
    let in_memory = MEMORY_FILE_SYSTEMS.contains(&(fs::fstatfs(&root).at("read", dir)?.f_type as u32));
    let before = fs::fstat(&root).at("read", dir)?;
    let (device, frozen) = ((!in_memory).then_some(before.st_dev), earlier.is_some());
    let mut pass = Pass { packer, draft, parent_synced: synced.unwrap_or_default(), device, frozen, seen: Survey::default() };
    let old = pass.old_nodes(tree)?;
    let mut node = pass.read(&root, DATA.as_ref(), dir)?.ok_or_else(|| Error::internal("the folder is a socket"))?;
    node.subtree = Some(pass.folder(&root, dir, old.first().and_then(|old| old.subtree), 0)?);
    if frozen && pass.seen != Survey::of(&root, dir, &progress)? {
        return Err(changed(dir));
    }
    // The files of a deleted volume must not count as vanished.
    let after = fs::lstat(dir).at("read", dir)?;
    if (after.st_dev, after.st_ino) != (before.st_dev, before.st_ino) {
        return Err(Error::new(format!("{} was replaced during the backup: try again", dir.display())));
    }
    Ok(*node)
}

fn changed(path: &Path) -> Error {
    Error::new(format!("{} changed during the pause: stop other programs that write to the volume", path.display()))
}

impl Pass<'_> {
    fn old_nodes(&self, tree: Option<TreeId>) -> Result<Vec<Node>> {
        let index = &self.packer.index;
        tree.filter(|id| index.can_reuse(BlobType::Tree, **id)).map_or(Ok(Vec::new()), |id| index.tree(*id))
    }

    /// Receives nodes in boxes, so that the frames of this recursion stay small.
    fn folder(&mut self, fd: &OwnedFd, path: &Path, parent: Option<TreeId>, depth: usize) -> Result<TreeId> {
        let depth = source::descend(depth)?;
        let (old_nodes, mut nodes) = (self.old_nodes(parent)?, Vec::new());
        for name in source::names(fd).at("list", path)? {
            let path = path.join(&name);
            let old = old_nodes.binary_search_by(|node| (*node.name()).cmp(&name)).ok().map(|found| &old_nodes[found]);
            if let Some(node) = self.reuse(fd, &name, &path, old)? {
                nodes.push(*node);
            } else if let Some(child) = source::unless_vanished(source::pin(fd, &name)).at("open", &path)?
                && let Some(mut node) = self.read(&child, &name, &path)?
            {
                if node.is_dir() {
                    node.subtree = Some(self.folder(&child, &path, old.and_then(|old| old.subtree), depth)?);
                }
                nodes.push(*node);
            }
        }
        self.draft.files += nodes.iter().filter(|node| !node.is_dir()).count() as u64;
        self.draft.bytes += nodes.iter().map(|node| node.meta.size).sum::<u64>();
        match parent {
            // An empty list can also stand for a lost tree.
            Some(id) if !nodes.is_empty() && nodes == old_nodes => Ok(id),
            _ => self.packer.add_tree(nodes),
        }
    }

    fn reuse(&mut self, folder: &OwnedFd, name: &OsStr, path: &Path, old: Option<&Node>) -> Result<Option<Box<Node>>> {
        let Some(old) = old.filter(|old| old.is_file()) else { return Ok(None) };
        let Some(stat) = source::stat(folder, name).at("read", path)? else { return Ok(None) };
        // Two writes in one clock tick get the same timestamp, and some file systems store only seconds.
        let margin = SignedDuration::from_millis(if stat.st_ctime_nsec == 0 { 3000 } else { 100 });
        let unchanged = self.device == Some(stat.st_dev)
            && self.parent_synced.duration_since(metadata::change_time(&stat)) > margin
            && old.meta == Metadata { extended_attributes: old.meta.extended_attributes.clone(), ..metadata::from_stat(&stat) }
            && old.content.iter().flatten().all(|id| self.packer.index.can_reuse(BlobType::Data, **id));
        if !unchanged {
            return Ok(None);
        }
        self.observe(&stat, path)?;
        self.packer.index.store.objects.progress.advance(old.meta.size)?;
        Ok(Some(Box::new(old.clone())))
    }

    fn read(&mut self, fd: &OwnedFd, name: &OsStr, path: &Path) -> Result<Option<Box<Node>>> {
        let stat = fs::fstat(fd).at("read", path)?;
        self.observe(&stat, path)?;
        let mut node = metadata::describe(fd, name, &stat).at("read", path)?;
        if let Some(node) = node.as_mut().filter(|node| node.is_file()) {
            // Without the limit, a growing file could keep the pass running forever.
            let mut file = source::open_pinned(fd).at("open", path)?.take(node.meta.size);
            self.packer.add_content(node, |buffer| file.by_ref().take(READ_SIZE).read_to_end(buffer).at("read", path))?;
        }
        Ok(node)
    }

    /// Finds a change before the visit of an entry. The final survey finds the later ones.
    fn observe(&mut self, stat: &Stat, path: &Path) -> Result<()> {
        let time = metadata::change_time(stat);
        if self.frozen && time > self.draft.time && time <= Timestamp::now() {
            return Err(changed(path));
        }
        self.seen.add(stat);
        self.packer.index.store.objects.progress.check()
    }
}
