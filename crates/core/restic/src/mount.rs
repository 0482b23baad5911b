//! Notices a target folder whose disk is not mounted. A backup would otherwise succeed in the empty mount point.

use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};

use crate::control::Progress;
use crate::error::{Context as _, Error, Result};
use crate::folder::replace;
use crate::target::Target;

const MARK: &str = ".ring-target";
const MARK_TEXT: &str = "This folder is a backup target of ring.\n";
/// Precedes the highest mount depth of the hosts that have written to the folder.
const DEPTH_LABEL: &str = "Mount depth: ";
const REPOSITORIES: [&str; 2] = ["volumes", "cluster"];
/// Whether these have their own partition differs between installations, so it says nothing about another host.
const SYSTEM_FOLDERS: [&str; 5] = ["/home", "/opt", "/tmp", "/usr", "/var"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

/// What a host has seen of a folder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sight {
    /// The number of components of its mount point. A missing mount leaves the folder on a file system further up.
    depth: usize,
    has_mark: bool,
}

/// The last [`Sight`] of each target folder on this host.
#[derive(Clone, Debug)]
pub struct KnownFolders(PathBuf);

impl KnownFolders {
    pub fn in_data_dir(data_dir: &Path) -> Self {
        Self(data_dir.join("backup-folders"))
    }

    /// Fails if the folder of a target lacks its disk. The first write marks the folder.
    ///
    /// Returns the depth of the mount that other hosts should have too. `elsewhere` is the highest result of any host.
    pub fn check(&self, target: &Target, access: Access, elsewhere: u32, progress: &Progress) -> Result<u32> {
        let (Target::Folder(root), known) = (target.clone(), self.clone()) else { return Ok(0) };
        // A network mount can hang.
        progress.detach(move || known.check_folder(&root, access, elsewhere as usize))
    }

    fn check_folder(&self, root: &Path, access: Access, elsewhere: usize) -> Result<u32> {
        // This also starts an automatic mount.
        fs::read_dir(root).at("open the target folder", root)?;
        let key = u128::from_be_bytes(Md5::digest(root.components().collect::<PathBuf>().as_os_str().as_bytes()).into());
        let (mark, record) = (root.join(MARK), self.0.join(format!("{key:x}")));
        let real = root.canonicalize().at("open the target folder", root)?;
        let [wanted, depth] =
            ["/etc/fstab", "/proc/self/mounts"].map(|table| mount_depth(&real, &fs::read_to_string(table).unwrap_or_default()));
        let before: Sight = fs::read(&record).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
        let mut now = Sight { depth, has_mark: mark.try_exists().at("read", &mark)? };
        // Only a user leaves the mark empty. One with text can be from a backup into the bare mount point.
        let is_accepted = mark.metadata().is_ok_and(|file| file.len() == 0);
        let has_lost = now.depth < before.depth.max(wanted) || (before.has_mark && !now.has_mark);
        // The server of a shared folder needs no mount, but it sees the mark of its clients.
        let written = depth_of_writers(root);
        let never_had = written.is_some_and(|written| written.max(depth) < elsewhere);
        if !is_accepted && (has_lost || never_had) {
            let cause = if before.has_mark && depth > before.depth && depth >= wanted.max(elsewhere) {
                "hides earlier backups in its mount point: unmount it and move them to it, with their hidden files"
            } else if has_lost {
                "seems not to be mounted: mount it"
            } else {
                "seems not to be mounted, unlike on another host: mount it"
            };
            let (root, mark) = (root.display(), mark.display());
            return Err(Error::new(format!(
                "the disk of the target folder {root} {cause}, or accept the folder as it is with `truncate -s 0 {mark}` on the \
                 host that reports this"
            )));
        }
        if access == Access::Write && !is_accepted && (!now.has_mark || written.is_some_and(|written| written < depth)) {
            let text = written.map_or_else(|| MARK_TEXT.to_owned(), |_| format!("{MARK_TEXT}{DEPTH_LABEL}{depth}\n"));
            replace(&mark, text.as_bytes()).at("write", &mark)?;
            now.has_mark = true;
        }
        if now != before {
            // A host with a full disk needs its backup most.
            let _ = fs::create_dir(&self.0);
            let _ = replace(&record, &serde_json::to_vec(&now).unwrap_or_default());
        }
        let is_system = depth == 1 && SYSTEM_FOLDERS.iter().any(|folder| real.starts_with(folder));
        Ok(if is_system { 0 } else { depth as u32 })
    }
}

/// None for the backups of an earlier release, whose folder stays accepted.
fn depth_of_writers(root: &Path) -> Option<usize> {
    let text = fs::read_to_string(root.join(MARK)).unwrap_or_default();
    let depth = text.split_once(DEPTH_LABEL).and_then(|(_, depth)| depth.trim().parse().ok());
    depth.or_else(|| REPOSITORIES.iter().all(|name| !root.join(name).exists()).then_some(0))
}

/// Reads a table in the format of fstab. The root has the depth 0.
fn mount_depth(folder: &Path, table: &str) -> usize {
    let points =
        table.lines().filter(|line| !line.trim_start().starts_with('#')).filter_map(|line| line.split_whitespace().nth(1));
    let points = points.map(|point| PathBuf::from(point.replace("\\040", " ")));
    points.filter(|point| folder.starts_with(point)).map(|point| point.components().skip(1).count()).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_deepest_mount_point_has_the_folder() {
        let table = "UUID=1 / ext4\n#old /mnt/local ext4\nnas:/a /mnt/my\\040nas/ nfs nofail\n";
        assert_eq!(["/mnt/my nas/ring", "/mnt/local"].map(|folder| mount_depth(Path::new(folder), table)), [2, 0]);
    }

    #[test]
    fn the_backups_of_an_earlier_release_need_no_mount() {
        let dir = tempfile::tempdir().unwrap();
        let check = || KnownFolders::in_data_dir(dir.path()).check_folder(dir.path(), Access::Write, 99);
        assert!(check().unwrap_err().to_string().contains("unlike on another host"));
        fs::create_dir(dir.path().join("volumes")).unwrap();
        check().unwrap();
    }

    #[test]
    fn only_the_mark_of_a_host_with_the_mount_replaces_it() {
        let dir = tempfile::tempdir().unwrap();
        let check = |elsewhere| KnownFolders::in_data_dir(dir.path()).check_folder(dir.path(), Access::Write, elsewhere);
        check(0).unwrap();
        fs::create_dir(dir.path().join("volumes")).unwrap();
        assert!(check(99).unwrap_err().to_string().contains("unlike on another host"));
        fs::write(dir.path().join(MARK), format!("{MARK_TEXT}{DEPTH_LABEL}99\n")).unwrap();
        check(99).unwrap();
    }

    #[test]
    fn a_mark_in_the_bare_mount_point_does_not_replace_the_mount() {
        let dir = tempfile::tempdir().unwrap();
        let known = KnownFolders::in_data_dir(dir.path());
        known.check_folder(dir.path(), Access::Write, 0).unwrap();
        let record = fs::read_dir(&known.0).unwrap().next().unwrap().unwrap().path();
        fs::write(record, serde_json::to_vec(&Sight { depth: 99, has_mark: false }).unwrap()).unwrap();
        assert!(known.check_folder(dir.path(), Access::Write, 0).unwrap_err().to_string().contains("not to be mounted"));
        fs::write(dir.path().join(MARK), "").unwrap();
        known.check_folder(dir.path(), Access::Write, 0).unwrap();
    }
}
