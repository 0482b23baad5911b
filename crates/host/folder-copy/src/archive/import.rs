//! Unpacks an untrusted archive.

use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;

use tar::{EntryType, Header};

use super::input::Input;
use super::pax::Records;
use super::sparse::Layout;
use crate::attributes::{Attributes, MODE_BITS};
use crate::contents::{BLOCK, blocks};
use crate::destination::Destination;
use crate::error::{Context, Error, Result, quoted};
use crate::inode::{Kind, Time};
use crate::size::{Size, measure};
use crate::tree::split;

/// `dir` must exist and be empty. After `Ok`, the files are on the disk. After an error, the caller must delete them.
pub fn import(dir: &Path, input: impl Read) -> Result<Size, Error> {
    let mut destination = Destination::open(dir)?;
    unpack(&mut destination, input, Destination::set_attributes)?;
    destination.sync()?;
    measure(dir)
}

/// Gives a new file the attributes from its header, or rejects the file.
type Finish = fn(&mut Destination, &[u8], &Attributes) -> Result<()>;

pub(crate) fn unpack(destination: &mut Destination, input: impl Read, finish: Finish) -> Result<()> {
    let mut input = Input::new(input)?;
    let mut buffer = vec![0; BLOCK];
    while let Some(entry) = Entry::read(&mut input)? {
        let mut unpack = || {
            entry.create(destination, (&mut input, &mut buffer), |_| Ok(()))?;
            // A hard link has the attributes of its target.
            if entry.kind == EntryType::Link {
                Ok(())
            } else {
                finish(destination, &entry.path, &attributes(&entry.header, &entry.records)?)
            }
        };
        unpack().map_err(|error| error.at(&entry.path))?;
    }
    Ok(())
}

/// A file of an archive, before its contents are read.
pub(super) struct Entry {
    pub(super) path: Vec<u8>,
    /// The target of a link.
    pub(super) target: Vec<u8>,
    pub(super) kind: EntryType,
    pub(super) header: Header,
    pub(super) records: Records,
}

impl Entry {
    pub(super) fn read(input: &mut Input<impl Read>) -> Result<Option<Self>> {
        let Some((header, records)) = input.next_entry()? else { return Ok(None) };
        let (short_name, short_target) = (header.path_bytes(), header.link_name_bytes().unwrap_or_default());
        let name = records.get("GNU.sparse.name").or(records.get("path")).unwrap_or(&short_name);
        // The oldest format has no type for folders.
        let kind = if header.entry_type().is_file() && name.ends_with(b"/") { EntryType::Directory } else { header.entry_type() };
        let (path, target) = (normalise(name), records.get("linkpath").unwrap_or(&short_target).to_vec());
        Ok(Some(Self { path, target, kind, header, records }))
    }

    /// Sets no attributes. `admit` gets the size of a regular file.
    pub(super) fn create(
        &self,
        destination: &mut Destination,
        (input, buffer): (&mut Input<impl Read>, &mut [u8]),
        admit: impl FnOnce(u64) -> Result<()>,
    ) -> Result<()> {
        let Self { path, target, header, records, .. } = self;
        let kind = match self.kind {
            EntryType::Link => return destination.link(path, &normalise(target)),
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => Kind::File,
            EntryType::Directory => Kind::Folder,
            EntryType::Symlink => Kind::Symlink(target.clone()),
            EntryType::Fifo => Kind::Fifo,
            // Overlay file systems mark a deleted file with this number, and no driver has it.
            EntryType::Char if matches!((header.device_major(), header.device_minor()), (Ok(Some(0)), Ok(Some(0)))) => {
                Kind::CharacterDevice(0)
            }
            EntryType::Char | EntryType::Block => return Err(Error::new("device nodes are not allowed in an archive")),
            other => return Err(Error::new(format!("the entry type {} is not supported", quoted(&[other.as_byte()])))),
        };
        destination.create(path, &kind)?;
        if kind == Kind::File {
            let layout = Layout::read(input, header, records)?;
            admit(layout.size)?;
            let file = destination.resize(path, layout.size)?;
            for block in layout.extents.into_iter().flat_map(blocks) {
                let data = &mut buffer[..(block.end - block.start) as usize];
                input.read(data)?;
                file.write_all_at(data, block.start).cannot("write the file")?;
            }
        }
        Ok(())
    }
}

fn attributes(header: &Header, records: &Records) -> Result<Attributes> {
    let id = |key, field: std::io::Result<u64>| {
        let id = records.number(key)?.map_or_else(|| field.cannot("read the header"), Ok)?;
        u32::try_from(id).map_err(|_| Error::new(format!("the {key} {id} is invalid")))
    };
    let modified = match records.modified()? {
        Some(time) => time,
        // GNU tar stores a time before 1970 in two's complement.
        None => Time { seconds: header.mtime().cannot("read the header")? as i64, nanoseconds: 0 },
    };
    let mode = header.mode().cannot("read the header")? & MODE_BITS;
    Ok(Attributes { uid: id("uid", header.uid())?, gid: id("gid", header.gid())?, mode, modified, extended: records.extended()? })
}

/// An absolute path starts at the volume. `..` stays, so that the destination rejects it.
pub(crate) fn normalise(name: &[u8]) -> Vec<u8> {
    let mut path = Vec::new();
    for part in split(name).filter(|part| !matches!(*part, b"" | b".")) {
        path.extend((!path.is_empty()).then_some(b'/'));
        path.extend(part);
    }
    path
}
