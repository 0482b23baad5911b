//! Decides which files a pass must read.

use std::collections::HashMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use super::changes::{Changes, Copied};
use super::listing::{CHANGED, Entry, Listing, Name};
use super::wire::{Digest, ENDED, Writer};
use crate::error::{Context, Error, Result, ensure};
use crate::inode::{Stamp, Time};
use crate::tree::Tree;

/// Some file systems store whole seconds, and a write sets the times before it changes the data.
const TIME_MARGIN: Duration = Duration::from_secs(2);
/// The `statfs` types of ext4, XFS, Btrfs and F2FS. After a sync, they set the times at the next write to a mapped page.
const WITH_WRITEBACK: [u32; 4] = [0xef53, 0x5846_5342, 0x9123_683e, 0xf2f5_2010];

/// Bytes of contents.
#[derive(Clone, Copy, Debug)]
pub struct Pass {
    pub sent: u64,
    pub read: u64,
}

/// Keeps each path in memory, and 32 bytes for each block of 64 KiB.
pub struct Sender {
    dir: PathBuf,
    root: Stamp,
    names: Vec<Name>,
    files: HashMap<Digest, Box<Known>>,
    /// The checksum of the previous pass, or `None` if no pass can follow.
    previous: Option<Digest>,
}

#[derive(Default)]
struct Known {
    copied: Copied,
    /// The copy is exact while the source has this stamp.
    settled: Option<Stamp>,
}

impl Sender {
    pub fn new(dir: &Path) -> Result<Self, Error> {
        let root = Stamp::of(&Tree::open(dir)?.root.stat);
        Ok(Self { dir: dir.into(), root, names: Vec::new(), files: HashMap::new(), previous: Some(Digest::default()) })
    }

    /// Writes the changes since the previous pass, and flushes. `is_final` states that no writer runs any more, so a change
    /// during the pass is an error. No pass can follow an error, because the state of the copy is then unknown.
    pub fn pass(&mut self, mut out: impl Write, is_final: bool) -> Result<Pass, Error> {
        let mut writer = Writer::start(&mut out, self.previous.take().ok_or_else(|| Error::new(ENDED))?)?;
        let mut tree = Tree::open(&self.dir)?;
        // An unmounted disk leaves an empty folder, which must not empty the copy.
        ensure(Stamp::of(&tree.root.stat).id() == self.root.id(), "the folder of the volume was replaced")?;
        let settled_before = if is_final { None } else { settle(&tree)? };
        let listing = Listing::read(&tree, &mut writer)?;
        listing.send_names(&std::mem::take(&mut self.names), &mut writer)?;
        let mut pending = listing.keys();
        self.files.retain(|key, _| pending.contains(key));

        let mut changes = Changes::new(writer);
        for entry in listing.entries.iter().filter(|entry| pending.remove(&entry.name.key)) {
            self.update(&mut tree, entry, &mut changes, settled_before)
                .and_then(|is_exact| ensure(is_exact || !is_final, CHANGED))
                .map_err(|error| error.at(&entry.name.path))?;
            changes.writer.keep_alive()?;
        }
        if is_final {
            listing.verify(&tree, &mut changes.writer)?;
        }
        let checksum = changes.writer.finish(is_final)?;
        self.previous = (!is_final).then_some(checksum);
        self.names.extend(listing.entries.into_iter().map(|entry| entry.name));
        Ok(Pass { sent: changes.sent, read: changes.read })
    }

    /// Returns `false` if the file changed or vanished after the listing.
    fn update(&mut self, tree: &mut Tree, entry: &Entry, changes: &mut Changes, settled_before: Option<Time>) -> Result<bool> {
        let known = self.files.entry(entry.name.key).or_default();
        if known.settled == Some(entry.stamp) {
            return Ok(true);
        }
        known.settled = None;
        let Some(inode) = tree.find(&entry.name.path)? else { return Ok(false) };
        let stamp = Stamp::of(&inode.stat);
        if stamp.id() != entry.stamp.id() || inode.kind()?.as_ref() != Some(&entry.kind) {
            return Ok(false);
        }
        let is_exact = changes.send(&entry.name.path, &inode, &mut known.copied)? && stamp == entry.stamp;
        // The sync does not reach file systems that are mounted inside the volume.
        if is_exact && stamp.device == self.root.device && settled_before.is_some_and(|time| stamp.changed < time) {
            known.settled = Some(stamp);
        }
        Ok(is_exact)
    }
}

/// A file that last changed before the returned time gets a new stamp with its next change. Some file systems have no such time.
fn settle(tree: &Tree) -> Result<Option<Time>> {
    // The clock is read first, because a page can become dirty again during the sync.
    let time = UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(TIME_MARGIN);
    // A write through `mmap` to a page that is already dirty sets no time.
    tree.sync()?;
    let file_system = rustix::fs::fstatfs(&tree.root.fd).cannot("read the type of the file system")?.f_type as u32;
    Ok(WITH_WRITEBACK.contains(&file_system).then_some(Time { seconds: time.as_secs() as i64, nanoseconds: time.subsec_nanos() }))
}
