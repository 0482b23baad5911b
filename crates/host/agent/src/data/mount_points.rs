//! Remembers the mount points of host folders. The content of a folder cannot prove its disk, because a bare mount point can have
//! old files, or those of another instance.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use ring_runtime::mounts;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use serde::{Deserialize, Serialize};

use super::file::SavedValue;
use crate::host::path_resolver::{PathResolver, TIMEOUT};

/// With this file in a mount point, a user says that its former disk will not return.
pub(super) const ACCEPTANCE: &str = ".ring-accept";
/// Further mount points are not remembered.
const MAX_POINTS: usize = 4096;
/// Further disks inside one folder are not remembered.
const MAX_INNER_DISKS: usize = 64;

pub(super) struct MountPoints {
    known: SavedValue<BTreeSet<PathBuf>>,
    locator: PathResolver<Location>,
    acceptances: PathResolver<()>,
}

#[derive(Clone, Debug, PartialEq)]
struct Location {
    /// Without links. It need not exist.
    path: PathBuf,
    mount_point: PathBuf,
    /// False for the root, a mounted file and a file system in memory.
    is_disk: bool,
}

/// The mounted file system of a folder.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Disk {
    pub(super) mount_point: PathBuf,
    /// The creation of its top folder. The id of some file systems, such as XFS, changes with the order of the devices.
    created: Option<SystemTime>,
    /// It replaces `created` for a file server, where only some versions of Linux read that time.
    #[serde(default)]
    share: Option<String>,
}

impl Disk {
    /// None for the root.
    pub(super) fn of(folder: &Path) -> Option<Self> {
        let mount_point = Some(locate(folder).ok()?.mount_point).filter(|point| point.parent().is_some() && point.is_dir())?;
        let mount = mounts::current().into_iter().rfind(|mount| mount.path == mount_point);
        let share = mount.as_ref().and_then(mounts::Mount::share).map(str::to_owned);
        let created = mount_point.metadata().ok()?.created().ok().filter(|_| share.is_none());
        Some(Self { mount_point, created, share })
    }

    /// The disks that are mounted inside a folder. Programs mount the root to watch the host, and need no data of it.
    pub(super) fn inside(folder: &Path) -> Vec<Self> {
        let Some(folder) = folder.canonicalize().ok().filter(|folder| folder.parent().is_some()) else { return Vec::new() };
        let disks = mounts::current().into_iter().filter(|mount| mount.is_disk() && mount.path.starts_with(&folder));
        let points: BTreeSet<_> = disks.map(|mount| mount.path).filter(|point| *point != folder).collect();
        // A later mount further up can hide a listed one.
        let visible = points.into_iter().filter_map(|point| Self::of(&point).filter(|disk| disk.mount_point == point));
        visible.take(MAX_INNER_DISKS).collect()
    }

    /// A mount point without a disk. Each later disk replaces it, because that one hides its files.
    pub(super) const fn absent(mount_point: PathBuf) -> Self {
        Self { mount_point, created: Some(SystemTime::UNIX_EPOCH), share: None }
    }

    pub(super) fn has_replaced(&self, former: &Self) -> bool {
        self.mount_point == former.mount_point && self != former
    }
}

impl MountPoints {
    pub(super) fn open(data_dir: &Path) -> Self {
        Self {
            known: SavedValue::open(data_dir.join("mount-points.json")),
            locator: PathResolver::new(locate, TIMEOUT),
            acceptances: PathResolver::new(take_acceptance, TIMEOUT),
        }
    }

    /// Uses up the file [`ACCEPTANCE`].
    pub(super) async fn is_accepted(&self, point: &Path) -> bool {
        self.acceptances.resolve(point).await.is_ok()
    }

    /// Whether the disk of a mount point is there. This starts an automatic mount.
    pub(super) async fn is_mounted(&self, point: &Path) -> bool {
        self.locator.resolve(point).await.is_ok_and(|location| location.mount_point == point)
    }

    /// Returns the mount point above a folder whose disk is missing. Otherwise it remembers the current one.
    pub(super) async fn find_missing(&self, folder: &str) -> Option<PathBuf> {
        // The later checks of the folder report a file system that hangs.
        let location = self.locator.resolve(Path::new(folder)).await.ok()?;
        let missing: Vec<_> = self.known.lock().iter().filter(|point| location.lacks(point)).cloned().collect();
        for point in missing {
            if !self.is_accepted(&point).await {
                return Some(point);
            }
            self.known.lock().remove(&point);
            self.known.save().await;
        }
        let has_room = self.known.lock().len() < MAX_POINTS;
        if location.is_disk && has_room {
            self.known.lock().insert(location.mount_point);
            self.known.save().await;
        }
        None
    }
}

impl Location {
    fn lacks(&self, point: &Path) -> bool {
        self.path.starts_with(point) && !self.mount_point.starts_with(point)
    }
}

/// Deletes the file if the agent may, so that it neither disturbs `initdb` nor accepts the loss of a later disk.
fn take_acceptance(point: &Path) -> io::Result<()> {
    let file = point.join(ACCEPTANCE);
    std::fs::remove_file(&file).or_else(|_| file.metadata().map(drop))
}

fn locate(folder: &Path) -> io::Result<Location> {
    let mut parents =
        folder.ancestors().filter_map(|parent| Some((parent.canonicalize().ok()?, folder.strip_prefix(parent).ok()?)));
    let (existing, rest) = parents.next().ok_or(io::ErrorKind::NotFound)?;
    let own = mount_of(&existing)?;
    let on_same_mount = existing.ancestors().take_while(|parent| mount_of(parent).is_ok_and(|mount| mount == own));
    let mount_point = on_same_mount.last().unwrap_or(&existing).to_owned();
    let is_disk = mount_point.parent().is_some() && mount_point.is_dir() && !is_in_memory(&mount_point);
    Ok(Location { path: existing.join(rest), mount_point, is_disk })
}

/// Unlike `stat`, this call also starts an automatic mount. Linux before 5.8 has only the device, which a bind mount can share.
fn mount_of(path: &Path) -> io::Result<u64> {
    let found = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID)?;
    let has_id = found.stx_mask & StatxFlags::MNT_ID.bits() != 0;
    Ok(if has_id { found.stx_mnt_id } else { rustix::fs::makedev(found.stx_dev_major, found.stx_dev_minor) })
}

pub(super) fn is_in_memory(path: &Path) -> bool {
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    rustix::fs::statfs(path).is_ok_and(|found| found.f_type == TMPFS_MAGIC)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn no_content_replaces_a_disk_until_a_user_says_so() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let (points, disk) = (MountPoints::open(&root), root.join("disk"));
        fs::create_dir_all(disk.join("old")).unwrap();
        std::os::unix::fs::symlink("disk", root.join("link")).unwrap();
        points.known.lock().insert(disk.clone());
        let missing = async |folder: &str| points.find_missing(root.join(folder).to_str().unwrap()).await;
        for folder in ["disk", "disk/old", "disk/new/folder", "link/new"] {
            assert_eq!(missing(folder).await.as_ref(), Some(&disk), "{folder}");
        }
        assert_eq!((missing("disk-2").await, missing("").await), (None, None));
        fs::write(disk.join(ACCEPTANCE), "").unwrap();
        assert_eq!((missing("disk/old").await, missing("disk").await), (None, None));
        assert!(!disk.join(ACCEPTANCE).exists() && !MountPoints::open(&root).known.lock().contains(&disk));
    }

    #[test]
    fn a_missing_folder_has_the_mount_of_its_parent() {
        let found = locate(Path::new("/proc/self/missing/folder")).unwrap();
        assert_eq!(found.mount_point, Path::new("/proc"));
        assert!(found.path.ends_with("missing/folder") && !found.lacks(Path::new("/proc")), "{found:?}");
    }
}
