//! Creates and removes the files of a new copy.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{self, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

use crate::attributes::{Attributes, OWNER_WRITES};
use crate::error::{Context, Error, Result, ensure, quoted};
use crate::inode::{Inode, Kind, Stamp};
use crate::tree::Tree;

pub(crate) struct Destination {
    tree: Tree,
}

impl Destination {
    pub(crate) fn open(dir: &Path) -> Result<Self> {
        let tree = Tree::open(dir)?;
        ensure(tree.root.names()?.is_empty(), "the folder of the volume is not empty")?;
        Ok(Self { tree })
    }

    /// Replaces an existing file, but keeps a folder that stays a folder. The file is private until it gets its attributes.
    pub(crate) fn create(&mut self, path: &[u8], kind: &Kind) -> Result<()> {
        let (parent, name) = self.parent(path)?;
        if *kind == Kind::Folder && parent.child(name)?.is_some_and(|old| old.file_type().is_dir()) {
            return Ok(());
        }
        let node = |file_type, device| fs::mknodat(&parent.fd, name, file_type, Mode::RUSR | Mode::WUSR, device);
        replace(&parent, name, || match kind {
            Kind::File => node(FileType::RegularFile, 0),
            Kind::Folder => fs::mkdirat(&parent.fd, name, Mode::RWXU),
            Kind::Symlink(target) => fs::symlinkat(&target[..], &parent.fd, name),
            Kind::Fifo => node(FileType::Fifo, 0),
            Kind::CharacterDevice(device) => node(FileType::CharacterDevice, *device),
            Kind::BlockDevice(device) => node(FileType::BlockDevice, *device),
        })
    }

    pub(crate) fn link(&mut self, path: &[u8], target: &[u8]) -> Result<()> {
        let (old_parent, old_name) = self.parent(target)?;
        ensure(old_parent.child(old_name)?.is_some(), format_args!("the target {} of the hard link is missing", quoted(target)))?;
        // GNU tar stores a repeated argument as a link to itself.
        if path == target {
            return Ok(());
        }
        let (parent, name) = self.parent(path)?;
        replace(&parent, name, || fs::linkat(&old_parent.fd, old_name, &parent.fd, name, AtFlags::empty()))
    }

    /// A folder must be empty.
    pub(crate) fn remove(&mut self, path: &[u8]) -> Result<()> {
        let (parent, name) = self.parent(path)?;
        edit(&parent, || unlink(&parent, name))
    }

    /// The caller must set the attributes after its last write.
    pub(crate) fn resize(&mut self, path: &[u8], size: u64) -> Result<File> {
        let inode = self.existing(path)?;
        ensure(inode.file_type().is_file(), "the path is not a regular file")?;
        if inode.stat.st_mode & OWNER_WRITES == 0 {
            inode.set_mode(0o600)?;
        }
        let file = inode.open(OFlags::WRONLY)?;
        file.set_len(size).cannot("set the size")?;
        Ok(file)
    }

    pub(crate) fn set_attributes(&mut self, path: &[u8], attributes: &Attributes) -> Result<()> {
        attributes.apply(&self.existing(path)?)
    }

    pub(crate) fn sync(&self) -> Result<()> {
        self.tree.sync()
    }

    /// Whether all parents of a path are folders.
    pub(crate) fn has_parent(&mut self, path: &[u8]) -> Result<bool> {
        Ok(self.tree.parent(path, Inode::child)?.is_some())
    }

    pub(crate) fn find(&mut self, path: &[u8]) -> Result<Option<Inode>> {
        self.tree.find(path)
    }

    pub(crate) fn existing(&mut self, path: &[u8]) -> Result<Inode> {
        self.find(path)?.ok_or_else(|| Error::new("the file is missing in the copy"))
    }

    fn parent<'a>(&mut self, path: &'a [u8]) -> Result<(Arc<Inode>, &'a [u8])> {
        self.tree.parent(path, open_or_create)?.ok_or_else(|| Error::new("the path leads through a link or a file"))
    }
}

/// An archive need not list the parents of its files.
fn open_or_create(parent: &Inode, name: &[u8]) -> Result<Option<Inode>> {
    if let Some(inode) = parent.child(name)? {
        return Ok(Some(inode));
    }
    edit(parent, || fs::mkdirat(&parent.fd, name, Mode::RWXU).cannot("create the parent folder"))?;
    let Some(folder) = parent.child(name)?.filter(|inode| inode.file_type().is_dir()) else { return Ok(None) };
    // The umask of the agent must not hide the folder from the workload.
    folder.set_mode(0o755)?;
    Ok(Some(folder))
}

fn replace(parent: &Inode, name: &[u8], create: impl Fn() -> rustix::io::Result<()>) -> Result<()> {
    edit(parent, || {
        let mut result = create();
        if result == Err(Errno::EXIST) {
            unlink(parent, name)?;
            result = create();
        }
        result.cannot("create the file")
    })
}

fn unlink(parent: &Inode, name: &[u8]) -> Result<()> {
    match fs::unlinkat(&parent.fd, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => fs::unlinkat(&parent.fd, name, AtFlags::REMOVEDIR).cannot("remove the folder"),
        result => result.cannot("remove the file"),
    }
}

/// Keeps the mode and the time of the folder. So a folder can get its attributes before its files, and they need no memory.
fn edit(folder: &Inode, change: impl FnOnce() -> Result<()>) -> Result<()> {
    let before = folder.current_stat()?;
    let is_read_only = before.st_mode & OWNER_WRITES == 0;
    if is_read_only {
        folder.set_mode(before.st_mode | OWNER_WRITES)?;
    }
    change()?;
    if is_read_only {
        folder.set_mode(before.st_mode)?;
    }
    folder.set_modified(Stamp::of(&before).modified)
}
