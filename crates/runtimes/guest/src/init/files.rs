//! Mounts configs and secrets as read-only files in memory.

use std::fs::{OpenOptions, Permissions, set_permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, chown};
use std::path::Path;

use ring_guest::SecretFile;
use rustix::mount::{MountFlags, mount};

use super::mounts::{bind_mount, with_hidden_dir};
use super::setup::check_destination;

pub(super) fn apply(files: &[SecretFile]) -> Result<(), String> {
    if files.is_empty() {
        return Ok(());
    }
    let mut named = Ok(());
    let all = with_hidden_dir(|hidden_dir| {
        let flags = MountFlags::NOSUID | MountFlags::NODEV;
        mount("ring-files", hidden_dir, "tmpfs", flags, Some(c"mode=0700"))?;
        named = files.iter().enumerate().try_for_each(|(number, file)| {
            let at = check_destination(&file.destination)?;
            write_file(&hidden_dir.join(number.to_string()), file, at)
                .map_err(|error| format!("cannot write file '{}': {error}", at.display()))
        });
        Ok(())
    });
    all.map_err(|error| format!("cannot create the tmpfs for configs and secrets: {error}"))?;
    named
}

fn write_file(path: &Path, file: &SecretFile, at: &Path) -> io::Result<()> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(&file.content)?;
    chown(path, Some(file.uid), Some(file.gid))?;
    set_permissions(path, Permissions::from_mode(file.mode & 0o7777))?;
    bind_mount(path, at, true)
}
