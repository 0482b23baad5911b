//! Unpacks the layers of an untrusted image over each other.
//!
//! Unlike in a volume, a path may lead through symbolic links. They are resolved here, with the folder as their root, and
//! [`Destination`] follows none. Nothing else may use the folder meanwhile.

use std::collections::HashSet;
use std::io::{self, Read};
use std::path::Path;

use rustix::fs::{XattrFlags, setxattr};
use rustix::io::Errno;
use tar::EntryType;

use super::import::{Entry, normalise};
use super::input::Input;
use crate::attributes::{MODE_BITS, set_owner};
use crate::contents::BLOCK;
use crate::destination::Destination;
use crate::error::{Context, Error, Result, ensure};
use crate::inode::{Inode, Kind, Time};
use crate::tree::split;

/// The start of a name that deletes a path of the lower layers.
const WHITEOUT: &[u8] = b".wh.";
/// The name that deletes the earlier content of its folder.
const OPAQUE: &[u8] = b".wh..wh..opq";
/// The limit of Linux for the links in one path.
const MAX_LINKS: usize = 40;

/// The root file system of an image.
pub struct Layers {
    destination: Destination,
    /// Bytes that further files may have.
    remaining: u64,
    /// The paths of the current layer, with all their parents.
    added: HashSet<Vec<u8>>,
    buffer: Vec<u8>,
}

impl Layers {
    /// `dir` must exist and be empty. `largest` limits the total size of all files.
    pub fn new(dir: &Path, largest: u64) -> Result<Self, Error> {
        let destination = Destination::open(dir)?;
        Ok(Self { destination, remaining: largest, added: HashSet::new(), buffer: vec![0; BLOCK] })
    }

    /// Unpacks the next layer. Device nodes are skipped, because a guest creates its own.
    pub fn add(&mut self, archive: impl Read, is_cancelled: impl Fn() -> bool) -> Result<(), Error> {
        self.added.clear();
        let mut input = Input::of_layer(archive);
        while let Some(entry) = Entry::read(&mut input)? {
            ensure(!is_cancelled(), "the unpacking was cancelled")?;
            let name = entry.path.clone();
            self.apply(entry, &mut input).map_err(|error| error.at(&name))?;
        }
        Ok(())
    }

    fn apply(&mut self, mut entry: Entry, input: &mut Input<impl Read>) -> Result<()> {
        entry.path = self.resolve(&entry.path)?;
        let (parent, name) = entry.path.split_at(entry.path.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1));
        if let Some(hidden) = name.strip_prefix(WHITEOUT).filter(|hidden| !hidden.is_empty()) {
            input.skip(entry.header.entry_size().cannot("read the header")?)?;
            return if name == OPAQUE {
                self.remove_lower_files(&normalise(parent))
            } else {
                self.remove_lower(&[parent, hidden].concat())
            };
        }
        match entry.kind {
            EntryType::Char | EntryType::Block => return Ok(()),
            EntryType::Directory => {}
            _ if entry.path.is_empty() => return Err(Error::new("the root of the image is not a folder")),
            _ => self.empty_folder(&entry.path)?,
        }
        if entry.kind == EntryType::Link {
            entry.target = self.resolve(&normalise(&entry.target))?;
        }
        let admit = |size| {
            let too_large = || Error::new("the image is too large; increase images.max_size on the node");
            self.remaining.checked_sub(size).map(|rest| self.remaining = rest).ok_or_else(too_large)
        };
        entry.create(&mut self.destination, (input, &mut self.buffer), admit)?;
        if entry.kind != EntryType::Link {
            set_attributes(&self.destination.existing(&entry.path)?, &entry)?;
        }
        let parents = entry.path.iter().enumerate().filter(|(_, byte)| **byte == b'/').map(|(end, _)| entry.path[..end].to_vec());
        self.added.extend(parents.chain([entry.path.clone()]));
        Ok(())
    }

    /// Returns the same place without a link in its parents. The last name stays, because an entry replaces a link.
    fn resolve(&mut self, path: &[u8]) -> Result<Vec<u8>> {
        if self.destination.has_parent(path)? {
            return Ok(path.to_vec());
        }
        let mut open: Vec<Vec<u8>> = split(path).map(<[u8]>::to_vec).collect();
        open.reverse();
        let (mut real, mut links) = (Vec::new(), 0);
        while let Some(name) = open.pop() {
            match &name[..] {
                b"" | b"." => continue,
                b".." => drop(real.pop()),
                _ => real.push(name),
            }
            let found = if open.is_empty() { None } else { self.destination.find(&real.join(&b'/'))? };
            if let Some(Kind::Symlink(target)) = found.map(|inode| inode.kind()).transpose()?.flatten() {
                links += 1;
                ensure(links <= MAX_LINKS, "the path has a loop of symbolic links")?;
                real.truncate(if target.starts_with(b"/") { 0 } else { real.len() - 1 });
                open.extend(target.rsplit(|byte| *byte == b'/').map(<[u8]>::to_vec));
            }
        }
        Ok(real.join(&b'/'))
    }

    /// Deletes what earlier layers have at this path.
    fn remove_lower(&mut self, path: &[u8]) -> Result<()> {
        if self.added.contains(path) {
            return self.remove_lower_files(path);
        }
        self.empty_folder(path)?;
        self.destination.find(path)?.map_or(Ok(()), |_| self.destination.remove(path))
    }

    fn remove_lower_files(&mut self, path: &[u8]) -> Result<()> {
        let Some(folder) = self.destination.find(path)?.filter(|inode| inode.file_type().is_dir()) else { return Ok(()) };
        folder.names()?.iter().try_for_each(|name| self.remove_lower(&normalise(&[path, b"/", name].concat())))
    }

    /// Empties the folder at this path, if there is one, so that it can be removed or replaced.
    fn empty_folder(&mut self, path: &[u8]) -> Result<()> {
        let Some(folder) = self.destination.find(path)?.filter(|inode| inode.file_type().is_dir()) else { return Ok(()) };
        for name in folder.names()? {
            let child = [path, b"/", &name].concat();
            self.empty_folder(&child)?;
            self.destination.remove(&child)?;
        }
        Ok(())
    }
}

/// Sets what the agent can set and what a guest can use. An empty field of the header is zero, as for the engines.
fn set_attributes(inode: &Inode, Entry { path, header, records, .. }: &Entry) -> Result<()> {
    let (mode, is_root) = (header.mode().unwrap_or(0) & MODE_BITS, rustix::process::geteuid().is_root());
    if path.is_empty() {
        // The root keeps its owner, who needs access for the next files.
        return inode.set_mode(mode | 0o700);
    }
    if is_root {
        let id = |key, field: io::Result<u64>| {
            u32::try_from(records.number(key)?.or(field.ok()).unwrap_or(0)).map_err(|_| Error::new("the owner is invalid"))
        };
        set_owner(inode, id("uid", header.uid())?, id("gid", header.gid())?)?;
    }
    let is_valid = |name: &[u8]| name.starts_with(b"user.") || (is_root && name == b"security.capability");
    for (name, value) in records.attributes().filter(|(name, _)| inode.file_type().is_file() && is_valid(name)) {
        match setxattr(inode.proc_path(), &name[..], value, XattrFlags::empty()) {
            Err(Errno::NOTSUP) => {}
            result => result.cannot("set an extended attribute")?,
        }
    }
    if !inode.file_type().is_symlink() {
        inode.set_mode(mode)?;
    }
    inode.set_modified(Time { seconds: header.mtime().unwrap_or(0) as i64, nanoseconds: 0 })
}
