//! The properties of a file that a merge compares.

use std::collections::BTreeMap;
use std::io::Read as _;

use rustix::fs::{self, AtFlags, Gid, OFlags, Uid};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::attributes::MODE_BITS;
use crate::error::{Context, Result};
use crate::inode::{Inode, Kind};
use crate::tree::Tree;

/// By path, so each folder precedes its files.
pub(super) type Files = BTreeMap<Vec<u8>, Entry>;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) content: Content,
    pub(super) access: Access,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Content {
    Folder,
    File {
        size: u64,
        hash: [u8; 32],
    },
    Symlink(Vec<u8>),
    /// A file that was not read, because it is larger than all files that it could equal.
    Larger,
    /// A socket, FIFO or device.
    Special,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Access {
    pub(super) owner: (u32, u32),
    pub(super) mode: u32,
}

impl Entry {
    pub(super) fn read(inode: &Inode, max_size: u64) -> Result<Self> {
        let content = match inode.kind()? {
            Some(Kind::Folder) => Content::Folder,
            Some(Kind::Symlink(target)) => Content::Symlink(target),
            Some(Kind::File) if inode.stat.st_size as u64 > max_size => Content::Larger,
            Some(Kind::File) => {
                let mut hasher = blake3::Hasher::new();
                hasher.update_reader(inode.open(OFlags::RDONLY)?.take(max_size.saturating_add(1))).cannot("read the file")?;
                Content::File { size: hasher.count(), hash: hasher.finalize().into() }
            }
            _ => Content::Special,
        };
        let access = Access { owner: (inode.stat.st_uid, inode.stat.st_gid), mode: inode.stat.st_mode & MODE_BITS };
        Ok(Self { content, access })
    }

    /// Reads a file for a comparison with `others`. None if it is missing, or one of its parents is not a folder.
    pub(super) fn find(tree: &mut Tree, path: &[u8], others: [Option<&Self>; 2]) -> Result<Option<Self>> {
        let max_size = others.into_iter().flatten().map(Self::size).max().unwrap_or(0);
        tree.find(path)?.map(|inode| Self::read(&inode, max_size)).transpose()
    }

    pub(super) fn size(&self) -> u64 {
        if let Content::File { size, .. } = self.content { size } else { 0 }
    }

    pub(super) fn is_folder(&self) -> bool {
        self.content == Content::Folder
    }

    pub(super) fn has_type_of(&self, other: &Self) -> bool {
        use Content::{File, Folder, Larger, Symlink};
        matches!(
            (&self.content, &other.content),
            (Folder, Folder) | (Symlink(_), Symlink(_)) | (File { .. } | Larger, File { .. } | Larger)
        )
    }
}

pub(super) fn same_content(a: Option<&Entry>, b: Option<&Entry>) -> bool {
    a.map(|entry| &entry.content) == b.map(|entry| &entry.content)
}

impl Access {
    /// Gives no file the setuid or setgid bit, because users of the host could run it.
    pub(super) fn apply(self, inode: &Inode) -> Result<()> {
        let ((uid, gid), user) = (self.owner, rustix::process::geteuid());
        // Without root, the files belong to the user of the agent, which is root in the containers of a rootless engine.
        if user.is_root() && uid != u32::MAX && gid != u32::MAX {
            match fs::chownat(&inode.fd, "", Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)), AtFlags::EMPTY_PATH) {
                // The user namespace of the agent does not have this id.
                Err(Errno::INVAL) => {}
                result => result.cannot(format_args!("set the owner {uid}:{gid}"))?,
            }
        }
        match inode.file_type() {
            fs::FileType::RegularFile => inode.set_mode(self.mode & 0o777),
            fs::FileType::Directory if user.is_root() => inode.set_mode(self.mode & 0o3777),
            // The agent must still be able to change and delete the files of the folder.
            fs::FileType::Directory => inode.set_mode(self.mode & 0o3777 | 0o700),
            _ => Ok(()),
        }
    }
}
