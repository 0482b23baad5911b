//! Packs and unpacks the artifacts of a job: a plain tar archive that each user may read, and that no link leaves.

use std::ffi::OsStr;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use rustix::fs::OFlags;
use tar::{Builder, EntryType, Header};

use crate::archive::import;
use crate::attributes::Attributes;
use crate::contents::BUFFER;
use crate::destination::Destination;
use crate::error::{Context, Error, Result, ensure, quoted};
use crate::inode::{Inode, Kind};
use crate::tree::{Tree, split};

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub bytes: u64,
    pub files: u64,
}

/// Checks the limits without reading a file, so that a job above them fails at once.
pub fn check(dir: &Path, limits: Limits) -> Result<(), Error> {
    let (mut bytes, mut files) = (0_u64, 0);
    Tree::open(dir)?.walk(|found| {
        files += u64::from(!found.path.is_empty());
        bytes = bytes.saturating_add(if found.file_type().is_file() { found.stat.st_size as u64 } else { 0 });
        Ok(())
    })?;
    ensure(files <= limits.files, format_args!("{files} files exceed the limit of {}: pack them into one", limits.files))?;
    ensure(bytes <= limits.bytes, format_args!("{bytes} bytes exceed the limit of {}: use a volume", limits.bytes))
}

/// An unchanged folder gives the same bytes.
pub fn pack(dir: &Path, out: impl Write) -> Result<(), Error> {
    let mut builder = Builder::new(out);
    Tree::open(dir)?.walk(|found| {
        let inode = found.open()?.ok_or_else(|| Error::new("the file has vanished"))?;
        append(&mut builder, found.path, &inode)
    })?;
    builder.finish().cannot("write the archive")
}

fn append(builder: &mut Builder<impl Write>, path: &[u8], inode: &Inode) -> Result<()> {
    let name = Path::new(if path.is_empty() { OsStr::new(".") } else { OsStr::from_bytes(path) });
    let mut header = Header::new_gnu();
    header.set_mode(0o755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(0);
    header.set_mtime(inode.stat.st_mtime.max(0) as u64);
    let appended = match inode.kind()? {
        Some(Kind::Folder) => {
            header.set_entry_type(EntryType::Directory);
            builder.append_data(&mut header, name, io::empty())
        }
        Some(Kind::File) => {
            let size = inode.stat.st_size as u64;
            header.set_mode(if inode.stat.st_mode & 0o111 == 0 { 0o644 } else { 0o755 });
            header.set_size(size);
            let buffer = BUFFER.min(size as usize).max(1);
            builder.append_data(&mut header, name, BufReader::with_capacity(buffer, inode.open(OFlags::RDONLY)?.take(size)))
        }
        Some(Kind::Symlink(target)) => {
            check_link(path, &target)?;
            header.set_entry_type(EntryType::Symlink);
            builder.append_link(&mut header, name, OsStr::from_bytes(&target))
        }
        _ => return Err(Error::new("artifacts can be only files, folders and symbolic links: delete it before the job ends")),
    };
    appended.cannot("pack the file")
}

/// A `..` after a name could follow another link, so only the start of a target may have it.
fn check_link(path: &[u8], target: &[u8]) -> Result<()> {
    let names = || split(target).filter(|name| !matches!(*name, b"" | b"."));
    let up = names().take_while(|name| *name == b"..").count();
    let stays = !target.starts_with(b"/") && up < split(path).count() && names().skip(up).all(|name| name != b"..");
    ensure(
        stays,
        format_args!("the link to {} can leave the folder: copy the file, or use a plain relative path", quoted(target)),
    )
}

/// `dir` must exist and be empty. The files belong to the user of this process.
pub fn unpack(dir: &Path, input: impl Read) -> Result<(), Error> {
    let mut destination = Destination::open(dir)?;
    import::unpack(&mut destination, input, finish)?;
    // A restart of the host does not repeat the preparation of an instance.
    destination.sync()
}

fn finish(destination: &mut Destination, path: &[u8], attributes: &Attributes) -> Result<()> {
    let inode = destination.existing(path)?;
    match inode.kind()? {
        Some(Kind::Symlink(target)) => check_link(path, &target),
        Some(Kind::File | Kind::Folder) => inode.set_mode(attributes.mode & 0o755),
        _ => Err(Error::new("artifacts can be only files, folders and symbolic links")),
    }
}
