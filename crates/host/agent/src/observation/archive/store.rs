//! The files of the archive, their index in memory, and their limits. All functions block.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use ring_proto::agent::v1::Namespaces;
use ring_types::{InstanceId, Memory, Name, Span, Timestamp};

use super::Origin;
use super::deletions::Cause;
use super::file::{self, Header};
use crate::short_id::short_id;

const MAX_FILES: u64 = 50_000;
/// The usual block size of a file system.
const DISK_BLOCK: u64 = 4096;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) age: Span,
    pub(crate) bytes: u64,
    pub(crate) files: u64,
}

impl Limits {
    pub(crate) const fn new(age: Span, size: Memory) -> Self {
        Self { age, bytes: if age.0 == 0 { 0 } else { size.0 }, files: MAX_FILES }
    }
}

/// The archived output of one instance.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) header: Header,
    /// Size of the file. 0 when not even the header could be written.
    pub(crate) size: u64,
}

impl Entry {
    pub(super) fn disk_size(&self) -> u64 {
        self.size.max(1).next_multiple_of(DISK_BLOCK)
    }
}

pub(super) struct Store {
    dir: PathBuf,
    entries: BTreeMap<InstanceId, Arc<Entry>>,
    /// The files with [`Header::held`]. The limits see only `entries`.
    held: BTreeMap<InstanceId, Arc<Entry>>,
    is_loaded: bool,
    /// The files that a limit has deleted since [`Self::take_deleted`].
    deleted: Vec<(Arc<Entry>, Cause)>,
}

impl Store {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, entries: BTreeMap::new(), held: BTreeMap::new(), is_loaded: false, deleted: Vec::new() }
    }

    /// Builds the index from the headers. After an error, the next call tries again.
    pub(super) fn load(&mut self) {
        if self.is_loaded {
            return;
        }
        self.is_loaded = true;
        let files = match fs::read_dir(&self.dir) {
            Ok(files) => files,
            Err(error) => {
                self.is_loaded = error.kind() == io::ErrorKind::NotFound;
                return;
            }
        };
        for path in files.flatten().map(|found| found.path()) {
            match self.read_entry(&path) {
                Ok(entry) if entry.header.held => drop(self.held.insert(entry.header.instance, Arc::new(entry))),
                Ok(entry) => drop(self.entries.insert(entry.header.instance, Arc::new(entry))),
                Err(error) => {
                    tracing::warn!(path = %path.display(), %error, "cannot read a file of the log archive");
                    // No limit and no user could ever delete a file without a header.
                    if error.kind() == io::ErrorKind::InvalidData {
                        let _ = fs::remove_file(&path);
                    }
                }
            }
        }
    }

    fn read_entry(&self, path: &Path) -> io::Result<Entry> {
        let (opened, header) = file::open(path)?;
        if file::path(&self.dir, header.instance).as_path() != path {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "the copy was interrupted"));
        }
        Ok(Entry { header, size: opened.metadata()?.len() })
    }

    pub(super) fn get(&self, instance: InstanceId) -> Option<Arc<Entry>> {
        self.entries.get(&instance).or_else(|| self.held.get(&instance)).cloned()
    }

    pub(super) fn select(&self, wanted: impl Fn(&Entry) -> bool) -> Vec<Arc<Entry>> {
        self.entries.values().filter(|entry| wanted(entry)).cloned().collect()
    }

    /// Writes a file. If that fails, the entry keeps the reason, so that searches report the missing output.
    pub(super) fn add(&mut self, mut header: Header, blocks: &[Vec<u8>]) {
        let earlier_blocks = self.entries.get(&header.instance).map(|earlier| earlier.header.blocks);
        if header.problem.is_some() && earlier_blocks >= Some(header.blocks) {
            return;
        }
        let size = match file::write(&self.dir, &header, blocks) {
            Ok(size) => size,
            Err(error) => {
                tracing::warn!(instance = short_id(header.instance), %error, "cannot archive the output");
                if earlier_blocks.is_some() {
                    return;
                }
                let reason = ring_types::without_error_number(&error.to_string()).to_owned();
                (header.blocks, header.problem) = (0, Some(reason));
                file::write(&self.dir, &header, &[]).unwrap_or(0)
            }
        };
        self.entries.insert(header.instance, Arc::new(Entry { header, size }));
    }

    pub(super) fn held(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.held.values()
    }

    pub(super) fn hold(&mut self, header: Header, blocks: &[Vec<u8>]) -> io::Result<()> {
        let header = Header { held: true, ..header };
        let size = file::write(&self.dir, &header, blocks)?;
        self.entries.remove(&header.instance);
        self.held.insert(header.instance, Arc::new(Entry { header, size }));
        Ok(())
    }

    /// Makes a held file an ordinary one, whose age starts now.
    pub(super) fn release(&mut self, instance: InstanceId, now: Timestamp) {
        let Some(entry) = self.held.remove(&instance) else { return };
        if entry.header.blocks == 0 {
            return self.discard(&[entry]);
        }
        let header = Header { held: false, archived_at: now, ..entry.header.clone() };
        // After an error the limits still apply, and the next run of the agent releases the file again.
        let size = file::rewrite(&self.dir, &header).unwrap_or(entry.size);
        self.entries.insert(instance, Arc::new(Entry { header, size }));
    }

    /// Deletes as many of these files as possible, and returns the last error.
    pub(super) fn remove(&mut self, entries: &[Arc<Entry>]) -> io::Result<()> {
        let mut result = Ok(());
        for entry in entries {
            match fs::remove_file(file::path(&self.dir, entry.header.instance)) {
                Err(error) if entry.size > 0 && error.kind() != io::ErrorKind::NotFound => result = Err(error),
                _ => drop(self.entries.remove(&entry.header.instance)),
            }
        }
        result
    }

    /// The next sweep tries again after an error.
    fn discard(&mut self, entries: &[Arc<Entry>]) {
        if let Err(error) = self.remove(entries) {
            tracing::debug!(%error, "cannot delete a file of the log archive");
        }
    }

    fn expire(&mut self, entries: &[Arc<Entry>], cause: Cause) {
        self.discard(entries);
        let deleted = entries.iter().filter(|entry| !self.entries.contains_key(&entry.header.instance));
        self.deleted.extend(deleted.map(|entry| (Arc::clone(entry), cause)));
    }

    pub(super) fn take_deleted(&mut self) -> Vec<(Arc<Entry>, Cause)> {
        std::mem::take(&mut self.deleted)
    }

    /// Deletes the output that exceeds a limit or has no namespace. The keys of `namespaces` are sorted.
    pub(super) fn sweep(&mut self, limits: Limits, namespaces: &Namespaces, now: Timestamp) {
        self.discard(&self.select(|entry| is_in_deleted_namespace(&entry.header.origin, namespaces)));
        self.expire(&self.select(|entry| now.since(entry.header.archived_at) > limits.age), Cause::Age);
        self.shrink((self.entries.len() as u64).saturating_sub(limits.files), |_| 1, Cause::Size);
        let bytes: u64 = self.entries.values().map(|entry| entry.disk_size()).sum();
        self.shrink(bytes.saturating_sub(limits.bytes), Entry::disk_size, Cause::Size);
    }

    /// Deletes files until their measures add up to `excess`, and returns their number. The largest deployment loses its oldest
    /// file first, so that one crash loop cannot displace the others. All runs of a schedule count as one deployment.
    pub(super) fn shrink(&mut self, mut excess: u64, measure: fn(&Entry) -> u64, cause: Cause) -> usize {
        if excess == 0 {
            return 0;
        }
        let mut deployments: BTreeMap<(u64, &Name), Vec<&Arc<Entry>>> = BTreeMap::new();
        for entry in self.entries.values() {
            let origin = &entry.header.origin;
            deployments.entry((origin.namespace_key, origin.schedule.as_ref().unwrap_or(&origin.name))).or_default().push(entry);
        }
        let mut deployments: Vec<Vec<&Arc<Entry>>> = deployments.into_values().collect();
        let mut largest: BinaryHeap<(u64, Reverse<Timestamp>, usize)> = BinaryHeap::new();
        for (index, files) in deployments.iter_mut().enumerate() {
            files.sort_by_key(|entry| Reverse((entry.header.archived_at, entry.header.instance)));
            let total: u64 = files.iter().map(|entry| measure(entry)).sum();
            largest.extend(files.last().map(|oldest| (total, Reverse(oldest.header.archived_at), index)));
        }
        let mut unwanted = Vec::new();
        while excess > 0
            && let Some((total, _, index)) = largest.pop()
            && let Some(oldest) = deployments[index].pop()
        {
            let size = measure(oldest);
            excess = excess.saturating_sub(size);
            unwanted.push(Arc::clone(oldest));
            largest.extend(deployments[index].last().map(|next| (total - size, Reverse(next.header.archived_at), index)));
        }
        self.expire(&unwanted, cause);
        unwanted.len()
    }
}

/// The keys of `namespaces` are sorted. The list of a control node that lags behind lacks the newest namespaces.
pub(super) fn is_in_deleted_namespace(origin: &Origin, namespaces: &Namespaces) -> bool {
    origin.revision.0 <= namespaces.revision && namespaces.keys.binary_search(&origin.namespace_key).is_err()
}
