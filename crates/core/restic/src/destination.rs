//! Creates the entries of a restore. Each creation fails if its name exists, so no snapshot can write through a link.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use rustic_core::DataId;
use rustic_core::repofile::{Node, NodeType};
use rustix::fs::{self, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

use crate::control::Progress;
use crate::error::{Context, Error, Result};
use crate::restore::Sink;
use crate::{metadata, source};

const BLOCK: usize = 4096;

/// Includes type and content, because another file can get the same inode number during a live pass.
type Inode = (u64, u64, NodeType, Option<Vec<DataId>>);

pub(crate) fn is_plain_name(name: &OsStr) -> bool {
    !matches!(name.as_bytes(), b"" | b"." | b"..") && !name.as_bytes().iter().any(|byte| matches!(byte, b'/' | 0))
}

pub(crate) struct Destination {
    root: OwnedFd,
    /// The innermost open entry, relative to the root.
    path: PathBuf,
    /// `None` for an entry without own content and metadata, such as a further hard link.
    open: Vec<Option<(File, Node)>>,
    position: u64,
    ends_with_hole: bool,
    links: BTreeMap<Inode, PathBuf>,
}

impl Destination {
    pub(crate) fn new(dir: &Path) -> Result<Self> {
        let root = source::open_folder(fs::CWD, dir).at("open", dir)?;
        if !source::names(&root).at("list", dir)?.is_empty() {
            return Err(Error::new(format!("{} is not empty: restore into an empty folder", dir.display())));
        }
        // An inherited ACL would spread to all restored files.
        for name in ["system.posix_acl_default", "system.posix_acl_access"] {
            match fs::fremovexattr(&root, name) {
                Err(Errno::NODATA | Errno::NOTSUP) => {}
                result => result.at("prepare", dir)?,
            }
        }
        // Other users must not replace entries during the restore.
        fs::fchmod(&root, Mode::RWXU).at("prepare", dir)?;
        Ok(Self { root, path: PathBuf::new(), open: Vec::new(), position: 0, ends_with_hole: false, links: BTreeMap::new() })
    }

    pub(crate) fn finish(self, data: &Node, dir: PathBuf, progress: &Progress) -> Result<()> {
        metadata::apply(&self.root, data).at("set the owner and attributes of", &dir)?;
        // The call reports each write error since the descriptor was opened.
        progress.detach(move || fs::syncfs(self.root).at("sync", &dir))
    }

    fn create(&mut self, name: &OsStr, node: &Node) -> io::Result<Option<OwnedFd>> {
        let parent = self.open.last().and_then(Option::as_ref).map_or(self.root.as_fd(), |(folder, _)| folder.as_fd());
        if node.meta.links > 1 && !matches!(node.node_type, NodeType::Dir | NodeType::Socket) {
            let inode = (node.meta.device_id, node.meta.inode, node.node_type.clone(), node.content.clone());
            if let Some(first) = self.links.get(&inode) {
                // The whole path can be longer than the kernel accepts.
                let mut parts = first.iter();
                let last = parts.next_back().unwrap_or_default();
                let folder = parts.try_fold(self.root.try_clone()?, source::pin)?;
                fs::linkat(folder, last, parent, name, AtFlags::empty())?;
                return Ok(None);
            }
            self.links.insert(inode, self.path.clone());
        }
        let private = Mode::RUSR | Mode::WUSR;
        match node.node_type {
            NodeType::File => {
                let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
                return Ok(Some(fs::openat(parent, name, flags, private)?));
            }
            NodeType::Dir => fs::mkdirat(parent, name, Mode::RWXU)?,
            NodeType::Symlink { .. } => fs::symlinkat(node.node_type.to_link(), parent, name)?,
            NodeType::Fifo => fs::mknodat(parent, name, FileType::Fifo, private, 0)?,
            NodeType::Dev { device } => fs::mknodat(parent, name, FileType::BlockDevice, private, device)?,
            NodeType::Chardev { device } => fs::mknodat(parent, name, FileType::CharacterDevice, private, device)?,
            NodeType::Socket => return Ok(None),
        }
        Ok(Some(source::pin(parent, name)?))
    }
}

impl Sink for Destination {
    fn open(&mut self, node: Node) -> Result<()> {
        let name = node.name();
        if !is_plain_name(&name) {
            return Err(Error::damaged(format!("the backup contains the invalid name `{}`", node.name)));
        }
        self.path.push(&name);
        let fd = self.create(&name, &node).at("create", &self.path)?;
        self.open.push(fd.map(|fd| (fd.into(), node)));
        self.position = 0;
        Ok(())
    }

    /// The format does not record holes, so each block of zeros becomes one.
    fn write(&mut self, data: &[u8]) -> Result<()> {
        let Some(Some((file, _))) = self.open.last() else { return Ok(()) };
        let write =
            |from: usize, to: usize| file.write_all_at(&data[from..to], self.position + from as u64).at("write", &self.path);
        let (mut unwritten, mut start) = (0, 0);
        while start < data.len() {
            let end = data.len().min(start + BLOCK - (self.position as usize + start) % BLOCK);
            self.ends_with_hole = data[start..end] == [0; BLOCK][..end - start];
            if self.ends_with_hole {
                write(unwritten, start)?;
                unwritten = end;
            }
            start = end;
        }
        write(unwritten, data.len())?;
        self.position += data.len() as u64;
        Ok(())
    }

    fn close(&mut self) -> Result<()> {
        if let Some((file, node)) = self.open.pop().flatten() {
            if std::mem::take(&mut self.ends_with_hole) {
                file.set_len(self.position).at("write", &self.path)?;
            }
            metadata::apply(&file, &node).at("set the owner and attributes of", &self.path)?;
        }
        self.path.pop();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_entry_leaves_the_folder() {
        let (dir, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let node = |name: &str, kind| Node::new_node(name.as_ref(), kind, Default::default());
        let (mut sink, file) = (Destination::new(dir.path()).unwrap(), outside.path().join("file"));
        for name in ["", ".", "..", "a/b", file.to_str().unwrap()] {
            assert!(sink.open(node(name, NodeType::File)).unwrap_err().is_damage());
        }
        for (name, target, kind) in [("a", outside.path(), NodeType::Dir), ("b", &file, NodeType::File)] {
            sink.open(node(name, NodeType::from_link(target))).unwrap();
            sink.close().unwrap();
            sink.open(node(name, kind)).unwrap_err();
        }
        assert!(!file.exists());
        assert_ne!(fs::stat(outside.path()).unwrap().st_mtime, 0);
    }
}
