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
    let mut importer = Importer { destination, input: Input::new(input)?, buffer: vec![0; BLOCK], finish };
    while let Some((header, records)) = importer.input.next_entry()? {
        let short_name = header.path_bytes();
        let name = records.get("GNU.sparse.name").or(records.get("path")).unwrap_or(&short_name);
        importer.unpack(name, &header, &records).map_err(|error| error.at(&normalise(name)))?;
    }
    Ok(())
}

struct Importer<'a, R> {
    destination: &'a mut Destination,
    input: Input<R>,
    buffer: Vec<u8>,
    finish: Finish,
}

impl<R: Read> Importer<'_, R> {
    fn unpack(&mut self, name: &[u8], header: &Header, records: &Records) -> Result<()> {
        let path = normalise(name);
        let short_target = header.link_name_bytes().unwrap_or_default();
        let target = records.get("linkpath").unwrap_or(&short_target);
        let kind = match header.entry_type() {
            EntryType::Link => return self.destination.link(&path, &normalise(target)),
            // The oldest format has no type for folders.
            EntryType::Regular if name.ends_with(b"/") => Kind::Folder,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => Kind::File,
            EntryType::Directory => Kind::Folder,
            EntryType::Symlink => Kind::Symlink(target.to_vec()),
            EntryType::Fifo => Kind::Fifo,
            // Overlay file systems mark a deleted file with this number, and no driver has it.
            EntryType::Char if matches!((header.device_major(), header.device_minor()), (Ok(Some(0)), Ok(Some(0)))) => {
                Kind::CharacterDevice(0)
            }
            EntryType::Char | EntryType::Block => return Err(Error::new("device nodes are not allowed in an archive")),
            other => return Err(Error::new(format!("the entry type {} is not supported", quoted(&[other.as_byte()])))),
        };
        self.destination.create(&path, &kind)?;
        if kind == Kind::File {
            let layout = Layout::read(&mut self.input, header, records)?;
            let file = self.destination.resize(&path, layout.size)?;
            for block in layout.extents.into_iter().flat_map(blocks) {
                let data = &mut self.buffer[..(block.end - block.start) as usize];
                self.input.read(data)?;
                file.write_all_at(data, block.start).cannot("write the file")?;
            }
        }
        (self.finish)(self.destination, &path, &attributes(header, records)?)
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
