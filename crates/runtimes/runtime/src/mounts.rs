//! Reads the mount table of this process.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;

const DISK_TYPES: [&str; 14] =
    ["ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "nfs", "nfs4", "cifs", "ceph", "virtiofs", "fuseblk"];
/// Mounts of the system and of engines, which no instance uses as its disk.
const OTHER_MOUNTS: [&str; 8] =
    ["/boot", "/dev", "/etc", "/proc", "/run", "/sys", "/var/lib/containers/storage", "/var/lib/kubelet"];

pub struct Mount {
    pub path: PathBuf,
    pub file_system: String,
    /// The device, or the share of a file server.
    pub source: String,
}

impl Mount {
    /// Whether the mount can have the data of users. The root does not count, because it is never missing.
    pub fn is_disk(&self) -> bool {
        let is_other = self.path.parent().is_none() || OTHER_MOUNTS.iter().any(|other| self.path.starts_with(other));
        // Engines mount the layers and volumes of containers below their own directory.
        let is_in_engine = self.path.parent().is_some_and(|parent| parent.starts_with("/var/lib/docker"));
        !is_other && !is_in_engine && (DISK_TYPES.contains(&self.file_system.as_str()) || self.file_system.starts_with("fuse."))
    }

    /// Unlike the name of a device, that of a share stays the same after a boot.
    pub fn share(&self) -> Option<&str> {
        Some(self.source.as_str()).filter(|source| source.contains(":/") || source.starts_with("//"))
    }
}

/// A later entry hides an earlier one with the same path. Empty without `/proc`.
pub fn current() -> Vec<Mount> {
    parse(&std::fs::read("/proc/self/mountinfo").unwrap_or_default()).collect()
}

/// Parses the content of `/proc/self/mountinfo`.
pub fn parse(table: &[u8]) -> impl Iterator<Item = Mount> {
    table.split(|byte| *byte == b'\n').filter_map(|line| {
        let mut fields = line.split(|byte| *byte == b' ');
        let path = unescape(fields.nth(4)?);
        let mut rest = fields.skip_while(|field| *field != b"-").skip(1).map(|field| String::from_utf8_lossy(field).into_owned());
        Some(Mount { path, file_system: rest.next()?, source: rest.next()? })
    })
}

/// The kernel writes white space and backslashes as a backslash with three octal digits.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        bytes.extend(str::from_utf8(digits).ok().and_then(|digits| u8::from_str_radix(digits, 8).ok()));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_mount_point_can_contain_spaces() {
        let found: Vec<_> = super::parse(b"36 25 8:1 / /srv/my\\040disk rw shared:1 - ext4 /dev/sda1 rw\n").collect();
        assert_eq!((found[0].path.to_str(), found[0].file_system.as_str()), (Some("/srv/my disk"), "ext4"));
        assert!(found[0].is_disk() && found[0].share().is_none());
    }

    #[test]
    fn a_share_has_its_address() {
        let found: Vec<_> = super::parse(b"36 25 0:50 / /srv/nas rw - nfs4 nas:/export rw\n").collect();
        assert_eq!(found[0].share(), Some("nas:/export"));
    }
}
