//! Finds files below a folder without following links. Paths are relative, and the empty path is the folder itself.

use std::path::Path;
use std::sync::Arc;

use rustix::fs::{self, AtFlags, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;

use crate::error::{Context, Result, ensure};
use crate::inode::Inode;

/// Names in one path. A walk needs a descriptor and a stack frame for each of them.
const MAX_DEPTH: usize = 256;

pub(crate) struct Tree {
    pub(crate) root: Arc<Inode>,
    /// Consecutive paths usually have the same parent.
    last_parent: (Vec<u8>, Arc<Inode>),
}

pub(crate) struct Found<'a> {
    pub(crate) path: &'a [u8],
    pub(crate) stat: Stat,
    parent: &'a Inode,
    name: &'a [u8],
}

impl Found<'_> {
    /// The name can already belong to another inode than `stat` describes.
    pub(crate) fn open(&self) -> Result<Option<Inode>> {
        self.parent.child(self.name)
    }

    pub(crate) fn file_type(&self) -> FileType {
        FileType::from_raw_mode(self.stat.st_mode)
    }
}

impl Tree {
    pub(crate) fn open(dir: &Path) -> Result<Self> {
        let fd = fs::open(dir, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty()).cannot("open the folder of the volume")?;
        let root = Arc::new(Inode::new(fd)?);
        fs::stat(root.proc_path()).cannot("use /proc")?;
        Ok(Self { last_parent: (Vec::new(), root.clone()), root })
    }

    /// Returns the folder that contains `path` and the last name, or `None` if `step` finds no folder for one of the names.
    pub(crate) fn parent<'a>(
        &mut self,
        path: &'a [u8],
        step: fn(&Inode, &[u8]) -> Result<Option<Inode>>,
    ) -> Result<Option<(Arc<Inode>, &'a [u8])>> {
        if path.is_empty() {
            return Ok(Some((self.root.clone(), b".")));
        }
        check_depth(split(path).count())?;
        ensure(
            split(path).all(|name| !matches!(name, b"" | b"." | b"..")),
            "the path must be relative and must not contain \"..\"",
        )?;
        let (parent, name) = path.split_at(path.iter().rposition(|&byte| byte == b'/').map_or(0, |slash| slash + 1));
        if self.last_parent.0 != parent {
            let mut folder = self.root.clone();
            for name in split(parent).filter(|name| !name.is_empty()) {
                let Some(next) = step(&folder, name)?.filter(|next| next.file_type().is_dir()) else { return Ok(None) };
                folder = Arc::new(next);
            }
            self.last_parent = (parent.to_vec(), folder);
        }
        Ok(Some((self.last_parent.1.clone(), name)))
    }

    pub(crate) fn find(&mut self, path: &[u8]) -> Result<Option<Inode>> {
        self.parent(path, Inode::child)?.map_or(Ok(None), |(parent, name)| parent.child(name))
    }

    /// Visits each folder before its files, and omits sockets. Returns the number of names that vanished.
    pub(crate) fn walk(&self, mut visit: impl FnMut(&Found) -> Result<()>) -> Result<u64> {
        let mut path = Vec::new();
        let vanished = descend(&self.root, b".", &mut path, 0, &mut visit).map_err(|error| error.at(&path))?;
        ensure(self.root.current_stat()?.st_nlink > 0, "the folder of the volume was deleted")?;
        Ok(vanished)
    }

    pub(crate) fn sync(&self) -> Result<()> {
        fs::syncfs(&self.root.fd).cannot("sync the disk")
    }
}

/// After an error, `path` names the file that caused it.
fn descend(
    parent: &Inode,
    name: &[u8],
    path: &mut Vec<u8>,
    depth: usize,
    visit: &mut dyn FnMut(&Found) -> Result<()>,
) -> Result<u64> {
    check_depth(depth)?;
    let stat = match fs::statat(&parent.fd, name, AtFlags::SYMLINK_NOFOLLOW) {
        Err(Errno::NOENT) => return Ok(1),
        result => result.cannot("read the status")?,
    };
    let found = Found { path, stat, parent, name };
    match found.file_type() {
        FileType::Socket => return Ok(0),
        FileType::Directory => {}
        _ => return visit(&found).map(|()| 0),
    }
    let Some(folder) = found.open()?.filter(|inode| inode.file_type().is_dir()) else { return Ok(1) };
    // The visitor gets the open folder, so that it never sees another type for the parent of the next files.
    visit(&Found { path, stat: folder.stat, parent: &folder, name: b"." })?;
    let (length, mut vanished) = (path.len(), 0);
    for name in folder.names()? {
        path.extend((length > 0).then_some(b'/'));
        path.extend(&name);
        vanished += descend(&folder, &name, path, depth + 1, visit)?;
        path.truncate(length);
    }
    Ok(vanished)
}

fn check_depth(depth: usize) -> Result<()> {
    ensure(depth <= MAX_DEPTH, format_args!("the path has more than {MAX_DEPTH} levels"))
}

pub(crate) fn split(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|&byte| byte == b'/')
}
