//! Converts between inodes and the nodes of a restic tree.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStrExt;

use rustic_core::jiff::Timestamp;
use rustic_core::repofile::{Metadata, Node, NodeType};
use rustix::fs::{self, AtFlags, FileType, Mode, Stat, Timespec, Timestamps, XattrFlags};
use rustix::io::Errno;

/// Setuid, setgid and sticky in Linux and in Go's `FileMode`, which restic stores.
const SPECIAL_BITS: [(u32, u32); 3] = [(0o4000, 1 << 23), (0o2000, 1 << 22), (0o1000, 1 << 20)];
pub(crate) const GO_FOLDER: u32 = 1 << 31;
/// The label belongs to the policy of one host.
const SELINUX: &str = "security.selinux";
/// The limit of Linux for one value, and for the list of names.
const ATTRIBUTE_SIZE: usize = 64 << 10;

/// Names exactly the open inode, even a symbolic link. Most calls reject an `O_PATH` descriptor, but accept this path.
pub(crate) fn inode_path(fd: impl AsFd) -> String {
    format!("/proc/self/fd/{}", fd.as_fd().as_raw_fd())
}

/// Clamps to the years 1 to 9999, because restic cannot parse a tree with other dates.
fn timestamp(seconds: i64, nanoseconds: i32) -> Timestamp {
    Timestamp::new(seconds.clamp(-62_135_000_000, 253_402_000_000), nanoseconds).unwrap_or_default()
}

pub(crate) fn change_time(stat: &Stat) -> Timestamp {
    timestamp(stat.st_ctime, stat.st_ctime_nsec as i32)
}

#[allow(clippy::useless_conversion, reason = "the width of the link count depends on the processor")]
pub(crate) fn from_stat(stat: &Stat) -> Metadata {
    let kind = FileType::from_raw_mode(stat.st_mode);
    let type_bits = match kind {
        FileType::Directory => GO_FOLDER,
        FileType::Symlink => 1 << 27,
        FileType::BlockDevice => 1 << 26,
        FileType::CharacterDevice => 1 << 26 | 1 << 21,
        FileType::Fifo => 1 << 25,
        _ => 0,
    };
    let special: u32 = SPECIAL_BITS.iter().filter(|bits| stat.st_mode & bits.0 != 0).map(|bits| bits.1).sum();
    let links = if kind.is_dir() { 0 } else { stat.st_nlink.into() };
    let mtime = Some(timestamp(stat.st_mtime, stat.st_mtime_nsec as i32));
    Metadata {
        mode: Some(stat.st_mode & 0o777 | special | type_bits),
        mtime,
        // With the real access time, each read would change the tree.
        atime: mtime,
        ctime: Some(change_time(stat)),
        uid: Some(stat.st_uid),
        gid: Some(stat.st_gid),
        inode: stat.st_ino,
        // The number can change at a reboot, and only hard links need it.
        device_id: if links > 1 { stat.st_dev } else { 0 },
        size: if kind.is_file() { stat.st_size as u64 } else { 0 },
        links,
        ..Metadata::default()
    }
}

/// `None` for a socket, which is useless without its process.
pub(crate) fn describe(fd: impl AsFd, name: &OsStr, stat: &Stat) -> io::Result<Option<Box<Node>>> {
    let kind = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => NodeType::File,
        FileType::Directory => NodeType::Dir,
        FileType::Symlink => NodeType::from_link(OsStr::from_bytes(fs::readlinkat(&fd, "", Vec::new())?.as_bytes()).as_ref()),
        FileType::Fifo => NodeType::Fifo,
        FileType::BlockDevice => NodeType::Dev { device: stat.st_rdev },
        FileType::CharacterDevice => NodeType::Chardev { device: stat.st_rdev },
        FileType::Socket => return Ok(None),
        FileType::Unknown => return Err(io::Error::other("unknown file type")),
    };
    let mut meta = from_stat(stat);
    read_attributes(&inode_path(&fd), &mut meta)?;
    Ok(Some(Box::new(Node::new_node(name, kind, meta))))
}

fn read_attributes(path: &str, meta: &mut Metadata) -> io::Result<()> {
    if matches!(fs::listxattr_query(path), Ok(0) | Err(Errno::NOTSUP)) {
        return Ok(());
    }
    let (mut names, mut value) = (vec![0_u8; ATTRIBUTE_SIZE], vec![0_u8; ATTRIBUTE_SIZE]);
    let length = fs::listxattr(path, &mut names[..])?;
    let names = str::from_utf8(&names[..length]).map_err(|_| io::Error::other("an attribute name is not utf-8"))?;
    let attributes = &mut meta.extended_attributes;
    for name in names.split_terminator('\0').filter(|name| *name != SELINUX) {
        let length = match fs::getxattr(path, name, &mut value[..]) {
            Err(Errno::NODATA) => continue,
            result => result?,
        };
        // rustic does not export the type of an attribute.
        attributes.push_mut(serde_json::from_value(serde_json::json!({"name": name, "value": null}))?).value =
            Some(value[..length].to_vec());
    }
    attributes.sort();
    Ok(())
}

pub(crate) fn apply(fd: impl AsFd, node: &Node) -> io::Result<()> {
    let (path, meta) = (inode_path(&fd), &node.meta);
    // The owner comes first, because its change clears setuid bits and capabilities.
    match std::os::unix::fs::chown(&path, meta.uid, meta.gid) {
        // A stream has no inode and only a nominal owner, so an agent without root can restore it too.
        Err(error) if meta.inode == 0 && error.kind() == io::ErrorKind::PermissionDenied => {}
        result => result?,
    }
    // An ACL can remove the write permission that `user.` attributes need, and sorts before them.
    for attribute in meta.extended_attributes.iter().rev().filter(|attribute| attribute.name != SELINUX) {
        fs::setxattr(&path, &attribute.name, attribute.value.as_deref().unwrap_or_default(), XattrFlags::empty())?;
    }
    if !node.is_symlink() {
        let mode = meta.mode.unwrap_or(0);
        let special: u32 = SPECIAL_BITS.iter().filter(|bits| mode & bits.1 != 0).map(|bits| bits.0).sum();
        fs::chmod(&path, Mode::from_raw_mode(mode & 0o777 | special))?;
    }
    let times = Timestamps { last_access: timespec(meta.atime), last_modification: timespec(meta.mtime) };
    Ok(fs::utimensat(fs::CWD, &path, &times, AtFlags::empty())?)
}

fn timespec(time: Option<Timestamp>) -> Timespec {
    let total = time.unwrap_or_default().as_nanosecond();
    Timespec { tv_sec: total.div_euclid(1_000_000_000) as i64, tv_nsec: total.rem_euclid(1_000_000_000) as i64 }
}

#[cfg(test)]
mod tests {
    use rustix::thread::{CapabilitySet, capabilities, set_capabilities};

    use super::*;

    #[test]
    fn only_a_stream_is_restored_without_its_owner() {
        if !ring_guard::has(&[ring_guard::Need::Owners]) {
            return;
        }
        let mut sets = capabilities(None).unwrap();
        sets.effective.remove(CapabilitySet::CHOWN);
        set_capabilities(None, sets).unwrap();
        let restore = |inode| {
            let meta = Metadata { inode, uid: Some(4242), mode: Some(0o644), ..Metadata::default() };
            apply(tempfile::tempfile().unwrap(), &Node::new_node("dump".as_ref(), NodeType::File, meta))
        };
        restore(0).unwrap();
        assert_eq!(restore(7).unwrap_err().kind(), io::ErrorKind::PermissionDenied);
    }
}
