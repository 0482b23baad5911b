//! Mounts the volumes that an image declares, and fills a new one with the files of the image.
//!
//! The workload sees the directory [`DATA`] of the share. The copy gets this name only when it is complete and on disk, so a crash
//! never leaves half of it in the volume. A marker file would be visible, and `initdb` rejects a directory that is not empty.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};

use ring_guest::Mount;
use rustix::io::Errno;

use super::copy_tree::{copy_tree, sync};
use super::mounts::{bind_mount, mount_share, with_hidden_dir};
use super::root::InitContext;
use super::setup::check_destination;
use super::users::resolve;

const DATA: &str = "data";
const INCOMPLETE: &str = "incomplete";

/// The kernel follows at most this number of links in a path.
const MAX_LINKS: usize = 40;

/// Runs before all other mounts. So only files of the image are copied, and no volume of the image hides a mount of the user.
pub(super) fn apply(world: &InitContext, volumes: &[Mount], user: &str) -> Result<(), String> {
    let mut volumes: Vec<&Mount> = volumes.iter().collect();
    volumes.sort_by_key(|volume| Path::new(&volume.destination).components().count());
    volumes.into_iter().try_for_each(|volume| {
        let at = follow_links(check_destination(&volume.destination)?);
        let mounted = with_hidden_dir(|share| {
            mount_share(world, volume, share)?;
            if !share.join(DATA).try_exists()? {
                fill(share, &at, user)?;
            }
            bind_mount(&share.join(DATA), &at, false)
        });
        mounted.map_err(|error| {
            let lacks_driver = Errno::from_io_error(&error) == Some(Errno::NODEV);
            let advice = if lacks_driver { "; the kernel of the guest needs virtiofs: add it to kernel_modules" } else { "" };
            format!("cannot mount the VOLUME '{}' of the image: {error}{advice}", volume.destination)
        })
    })
}

/// Images contain links to directories that do not exist yet, and a mount point cannot be created through such a link.
fn follow_links(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let Ok(target) = fs::read_link(&path) else { break };
        path.pop();
        path.push(target);
    }
    path
}

fn fill(share: &Path, image: &Path, user: &str) -> io::Result<()> {
    let copy = share.join(INCOMPLETE);
    if copy.try_exists()? {
        fs::remove_dir_all(&copy)?;
    }
    match fs::metadata(image) {
        Ok(found) if found.is_dir() => copy_tree(image, &copy)?,
        Ok(_) => return Err(io::Error::new(io::ErrorKind::NotADirectory, "the path is a file in the image")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => create_empty(&copy, user)?,
        Err(error) => return Err(error),
    }
    fs::rename(&copy, share.join(DATA))?;
    sync(share)
}

/// The directory belongs to the user of the workload, who would otherwise have created it.
fn create_empty(dir: &Path, user: &str) -> io::Result<()> {
    fs::create_dir(dir)?;
    // An unknown user fails the start later, unless a mount provides `/etc/passwd`.
    let ids = resolve(user).map_or_default(|user| user.ids);
    chown(dir, Some(ids.uid), Some(ids.gid))?;
    fs::set_permissions(dir, Permissions::from_mode(0o755))?;
    sync(dir)
}
