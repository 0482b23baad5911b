//! Owner, mode, modification time and extended attributes.

use std::collections::BTreeMap;

use rustix::buffer::spare_capacity;
use rustix::fs::{self, AtFlags, Gid, Uid, XattrFlags};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::error::{Context, Result, ensure, quoted};
use crate::inode::{Inode, Stamp, Time};

/// The limit of Linux for one value and for the list of names, in bytes.
const MAX_VALUE: usize = 64 << 10;
/// Bytes in all values of one file. They must fit into an extension header and into a message.
const MAX_VALUES: usize = 1 << 20;
pub(crate) const MODE_BITS: u32 = 0o7777;
pub(crate) const OWNER_WRITES: u32 = 0o200;

#[derive(Serialize, Deserialize)]
pub(crate) struct Attributes {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) mode: u32,
    pub(crate) modified: Time,
    pub(crate) extended: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Attributes {
    pub(crate) fn read(inode: &Inode) -> Result<Self> {
        let (path, stat) = (inode.proc_path(), &inode.stat);
        let (mut extended, mut total) = (BTreeMap::new(), 0);
        for name in extended_names(&path)? {
            let mut value = Vec::with_capacity(MAX_VALUE);
            total += match fs::getxattr(&path, &name[..], spare_capacity(&mut value)) {
                // The removal has changed the stamp, so the caller notices it.
                Err(Errno::NODATA) => continue,
                result => result.cannot(format_args!("read the extended attribute {}", quoted(&name)))?,
            };
            ensure(total <= MAX_VALUES, format_args!("the extended attributes have more than {MAX_VALUES} bytes"))?;
            value.shrink_to_fit();
            extended.insert(name, value);
        }
        Ok(Self {
            uid: stat.st_uid,
            gid: stat.st_gid,
            mode: stat.st_mode & MODE_BITS,
            modified: Stamp::of(stat).modified,
            extended,
        })
    }

    /// Must follow the last write, because a write clears capabilities and the setuid bit. A new owner clears them too.
    pub(crate) fn apply(&self, inode: &Inode) -> Result<()> {
        set_owner(inode, self.uid, self.gid)?;
        self.set_extended(inode)?;
        if !inode.file_type().is_symlink() {
            inode.set_mode(self.mode)?;
            // The kernel drops the setgid bit without an error if the user is not in the group.
            let mode = inode.current_stat()?.st_mode & MODE_BITS;
            ensure(mode == self.mode, format_args!("cannot set the mode {:o}: the file system stored {mode:o}", self.mode))?;
        }
        inode.set_modified(self.modified)
    }

    fn set_extended(&self, inode: &Inode) -> Result<()> {
        let path = inode.proc_path();
        if inode.stat.st_mode & OWNER_WRITES == 0 {
            inode.set_mode(inode.stat.st_mode | OWNER_WRITES)?;
        }
        // Even a new file can have attributes, because it inherits the default ACL of its folder.
        for name in extended_names(&path)?.iter().filter(|name| !self.extended.contains_key(*name)) {
            fs::removexattr(&path, &name[..]).cannot(format_args!("remove the extended attribute {}", quoted(name)))?;
        }
        // In reverse order, `user.*` precedes the ACL, which can remove the write permission that `user.*` needs.
        for (name, value) in self.extended.iter().rev() {
            fs::setxattr(&path, &name[..], value, XattrFlags::empty())
                .cannot(format_args!("set the extended attribute {}", quoted(name)))?;
        }
        Ok(())
    }
}

pub(crate) fn set_owner(inode: &Inode, uid: u32, gid: u32) -> Result<()> {
    if (uid, gid) == (inode.stat.st_uid, inode.stat.st_gid) {
        return Ok(());
    }
    // `chown` would keep the old owner for this value.
    ensure(uid != u32::MAX && gid != u32::MAX, format_args!("the owner {uid}:{gid} is invalid"))?;
    let hint = if rustix::process::geteuid().is_root() { "" } else { ", because the agent does not run as root" };
    fs::chownat(&inode.fd, "", Some(Uid::from_raw(uid)), Some(Gid::from_raw(gid)), AtFlags::EMPTY_PATH)
        .cannot(format_args!("set the owner {uid}:{gid}{hint}"))
}

/// An SELinux label belongs to one host. Other namespaces, such as `com.apple` and `btrfs`, belong to one file system.
pub(crate) fn is_portable(name: &[u8]) -> bool {
    // XFS lists each ACL a second time, in its own format.
    !name.starts_with(b"trusted.SGI_ACL_")
        && name != b"security.selinux"
        && ["user.", "trusted.", "security.", "system."].iter().any(|start| name.starts_with(start.as_bytes()))
}

fn extended_names(path: &str) -> Result<Vec<Vec<u8>>> {
    let mut list = Vec::with_capacity(MAX_VALUE);
    match fs::listxattr(path, spare_capacity(&mut list)) {
        Err(Errno::NOTSUP) => return Ok(Vec::new()),
        result => result.cannot("list the extended attributes")?,
    };
    Ok(list.split(|&byte| byte == 0).filter(|name| is_portable(name)).map(<[u8]>::to_vec).collect())
}
