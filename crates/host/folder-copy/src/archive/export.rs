//! Writes an archive in the pax format.

use std::collections::HashMap;
use std::io::{BufWriter, Write};
use std::ops::Range;
use std::path::Path;

use tar::{EntryType, Header};

use super::pax::Records;
use crate::attributes::Attributes;
use crate::contents::{BLOCK, BUFFER, Contents, SECTOR, blocks, total};
use crate::error::{Context, Error, Result};
use crate::inode::{Inode, Kind, Stamp};
use crate::tree::{Found, Tree};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Exported {
    /// All entries except folders.
    pub files: u64,
    /// Files that changed or vanished while they were read.
    pub changed: u64,
}

/// Writes no end marker after an error, so that an import rejects the incomplete archive.
pub fn export(dir: &Path, out: impl Write) -> Result<Exported, Error> {
    let out = BufWriter::with_capacity(BUFFER, out);
    let mut exporter = Exporter { out, buffer: vec![0; BLOCK], first_names: HashMap::new(), files: 0 };
    let mut changed = 0;
    let vanished = Tree::open(dir)?.walk(|found| exporter.pack(found).map(|is_exact| changed += u64::from(!is_exact)))?;
    write_padded(&mut exporter.out, &[0; 2 * SECTOR as usize])?;
    exporter.out.flush().cannot("write the archive")?;
    Ok(Exported { files: exporter.files, changed: changed + vanished })
}

struct Exporter<W: Write> {
    out: BufWriter<W>,
    buffer: Vec<u8>,
    /// Only for inodes with several hard links.
    first_names: HashMap<(u64, u64), (Stamp, Vec<u8>)>,
    files: u64,
}

impl<W: Write> Exporter<W> {
    /// Returns `false` if the file changed or vanished.
    fn pack(&mut self, found: &Found) -> Result<bool> {
        let Some(inode) = found.open()? else { return Ok(false) };
        let Some(kind) = inode.kind()? else { return Ok(false) };
        let is_folder = kind == Kind::Folder;
        let name = [&b"./"[..], found.path, if is_folder && !found.path.is_empty() { b"/" } else { b"" }].concat();
        let (mut header, mut records) = describe(&inode, &kind)?;
        let mut is_exact = inode.file_type() == found.file_type();
        self.files += u64::from(!is_folder);
        if !is_folder && inode.stat.st_nlink > 1 {
            let stamp = Stamp::of(&inode.stat);
            let (first_stamp, first_name) = self.first_names.entry(stamp.id()).or_insert_with(|| (stamp, name.clone()));
            // With another stamp, the inode number can belong to a new file, which needs its own contents.
            is_exact &= *first_stamp == stamp;
            if is_exact && *first_name != name {
                header.set_entry_type(EntryType::Link);
                set_text(&mut header.as_old_mut().linkname, &mut records, "linkpath", first_name);
            }
        }
        if header.entry_type().is_file() {
            let mut contents = Contents::open(&inode)?;
            self.write_file(&name, header, records, &mut contents)?;
            is_exact &= !contents.has_shrunk && inode.is_unchanged()?;
        } else {
            self.write_header(&name, header, records)?;
        }
        Ok(is_exact)
    }

    fn write_file(&mut self, mut name: &[u8], mut header: Header, mut records: Records, contents: &mut Contents) -> Result<()> {
        let extents = contents.extents()?;
        let (stored, mut map) = (total(&extents), Vec::new());
        if stored < contents.size {
            map = sparse_map(&extents, contents.size);
            records.set("GNU.sparse.major", "1");
            records.set("GNU.sparse.minor", "0");
            records.set("GNU.sparse.name", name);
            records.set("GNU.sparse.realsize", contents.size.to_string());
            // A program that does not know the format must not store the map under the real name.
            name = b"./GNUSparseFile.0/data";
        }
        header.set_size((map.len() as u64).next_multiple_of(SECTOR) + stored);
        self.write_header(name, header, records)?;
        write_padded(&mut self.out, &map)?;
        // Extents consist of whole sectors, so only the last block gets padding.
        extents
            .into_iter()
            .flat_map(blocks)
            .try_for_each(|block| write_padded(&mut self.out, contents.read(&block, &mut self.buffer)?))
    }

    fn write_header(&mut self, name: &[u8], mut header: Header, mut records: Records) -> Result<()> {
        set_text(&mut header.as_old_mut().name, &mut records, "path", name);
        header.set_cksum();
        let text = records.encode();
        let mut extension = header.clone();
        set_text(&mut extension.as_old_mut().name, &mut records, "path", b"./PaxHeader");
        extension.set_entry_type(EntryType::XHeader);
        extension.set_size(text.len() as u64);
        extension.set_cksum();
        [extension.as_bytes(), &text[..], header.as_bytes()].into_iter().try_for_each(|part| write_padded(&mut self.out, part))
    }
}

fn write_padded(out: &mut impl Write, data: &[u8]) -> Result<()> {
    let padding = &[0; SECTOR as usize][..data.len().next_multiple_of(SECTOR as usize) - data.len()];
    out.write_all(data).and_then(|()| out.write_all(padding)).cannot("write the archive")
}

fn describe(inode: &Inode, kind: &Kind) -> Result<(Header, Records)> {
    let attributes = Attributes::read(inode)?;
    let (mut header, mut records) = (Header::new_ustar(), Records::default());
    header.set_size(0);
    header.set_mode(attributes.mode);
    header.set_uid(attributes.uid.into());
    header.set_gid(attributes.gid.into());
    header.set_mtime(attributes.modified.seconds.max(0) as u64);
    header.set_device_major(rustix::fs::major(inode.stat.st_rdev)).cannot("write the header")?;
    header.set_device_minor(rustix::fs::minor(inode.stat.st_rdev)).cannot("write the header")?;
    header.set_entry_type(match kind {
        Kind::File => EntryType::Regular,
        Kind::Folder => EntryType::Directory,
        Kind::Symlink(_) => EntryType::Symlink,
        Kind::Fifo => EntryType::Fifo,
        Kind::CharacterDevice(_) => EntryType::Char,
        Kind::BlockDevice(_) => EntryType::Block,
    });
    if let Kind::Symlink(target) = kind {
        set_text(&mut header.as_old_mut().linkname, &mut records, "linkpath", target);
    }
    records.set_modified(attributes.modified);
    records.set_extended(attributes.extended);
    Ok((header, records))
}

/// Uses a record if the text does not fit, or if a record with an earlier text would override the field.
fn set_text(field: &mut [u8], records: &mut Records, key: &str, text: &[u8]) {
    let length = text.len().min(field.len());
    field.fill(0);
    field[..length].copy_from_slice(&text[..length]);
    if length < text.len() || records.get(key).is_some() {
        records.set(key, text);
    }
}

fn sparse_map(extents: &[Range<u64>], size: u64) -> Vec<u8> {
    let mut map = format!("{}\n", extents.len() + 1).into_bytes();
    // GNU tar restores a hole at the end only if an empty extent follows it.
    for extent in extents.iter().chain([&(size..size)]) {
        map.extend(format!("{}\n{}\n", extent.start, extent.end - extent.start).bytes());
    }
    map
}
