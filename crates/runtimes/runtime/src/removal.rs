//! Deletes directories in which instances have written.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Deletes a directory with its content, including read-only directories. Succeeds if it does not exist.
///
/// # Errors
/// File system errors. Another call can delete the rest.
pub fn remove_all(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        // Root needs no permissions, and must not change any through a path that another user can replace with a link.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && !rustix::process::geteuid().is_root() => {
            make_writable(path).map_err(|_| error)?;
            fs::remove_dir_all(path)
        }
        result => result,
    }
}

fn make_writable(root: &Path) -> io::Result<()> {
    let mut pending = vec![root.to_owned()];
    while let Some(path) = pending.pop() {
        if fs::symlink_metadata(&path)?.is_dir() {
            fs::set_permissions(&path, Permissions::from_mode(0o700))?;
            for entry in fs::read_dir(&path)? {
                pending.push(entry?.path());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ordinary_user_deletes_read_only_directories_and_follows_no_link() {
        // This changes only the thread of this test, and fails for a user who is ordinary already.
        let _ = rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65534));
        let temp = tempfile::tempdir_in("/tmp").unwrap();
        let [volume, cache, module, outside] = ["v", "v/cache", "v/cache/module", "outside"].map(|name| temp.path().join(name));
        fs::create_dir_all(&module).unwrap();
        fs::create_dir(&outside).unwrap();
        std::os::unix::fs::symlink(&outside, module.join("link")).unwrap();
        for (path, mode) in [(&module, 0), (&cache, 0o555), (&outside, 0o555)] {
            fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        }
        remove_all(&volume).unwrap();
        assert!(!volume.exists());
        assert_eq!(outside.metadata().unwrap().permissions().mode() & 0o777, 0o555);
    }
}
