//! Changes files that parallel commands read and write, and that belong to the user.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use ring_support::files::NewFile;

use crate::error::CliError;

/// Lets one command at a time read and replace a file, until the result is dropped. The lock is on the folder, because the file
/// changes its identity. A command must not wait for anything while it has the lock.
pub(crate) fn lock_folder_of(path: &Path) -> Result<File, CliError> {
    let open = || {
        let real = path.canonicalize().or_else(|_| std::path::absolute(path))?;
        let folder = real.parent().unwrap_or(&real);
        fs::create_dir_all(folder).and_then(|()| File::open(folder))
    };
    // A file system without locks must still work.
    open().inspect(|folder| drop(folder.lock())).map_err(|source| CliError::Write { path: path.to_owned(), source })
}

/// Replaces a file in one step, if it differs. Its owner and the symbolic links to it stay, and without `mode` its permissions.
pub(crate) fn rewrite(path: &Path, text: &str, mode: Option<u32>) -> Result<(), CliError> {
    let write = || {
        if fs::read(path).is_ok_and(|old| old == text.as_bytes()) {
            return Ok(());
        }
        let file = File::options().append(true).create(true).mode(mode.unwrap_or(0o666)).open(path)?;
        let old = file.metadata()?;
        let replace = || -> io::Result<File> {
            let new = NewFile::unique(&path.canonicalize()?)?.fill(text.as_bytes())?;
            fchown(new.file(), Some(old.uid()), Some(old.gid()))?;
            new.with_mode(mode.unwrap_or(old.mode()))?.commit()
        };
        match old.is_file().then(replace).transpose().map_err(|error| (error.kind(), error)) {
            Ok(None) => fs::write(path, text),
            // Mounted files, and those of other users or in their folders, can only be overwritten.
            Err((ErrorKind::ResourceBusy | ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem, _)) => {
                mode.map_or(Ok(()), |mode| file.set_permissions(fs::Permissions::from_mode(mode)))?;
                overwrite(path, text)
            }
            result => result.map(drop).map_err(|(_, error)| error),
        }
    };
    write().map_err(|source| CliError::Write { path: path.to_owned(), source })
}

/// Claims the space with empty lines first, so that a full disk leaves the old content valid.
fn overwrite(path: &Path, text: &str) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    let (old, new) = (file.metadata()?.len(), text.len() as u64);
    file.write_all_at(&vec![b'\n'; new.saturating_sub(old) as usize], old)?;
    file.write_all_at(text.as_bytes(), 0)?;
    file.set_len(new)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn an_overwritten_file_has_exactly_the_new_content() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in ["first", "a longer text", "short"] {
            overwrite(file.path(), text).unwrap();
            assert_eq!(fs::read_to_string(file.path()).unwrap(), text);
        }
    }

    #[test]
    fn a_rewrite_keeps_link_and_mode_and_never_changes_what_a_reader_has_opened() {
        let dir = tempfile::tempdir().unwrap();
        let (real, link) = (dir.path().join("real"), dir.path().join("link"));
        symlink(&real, &link).unwrap();
        rewrite(&link, "old", None).unwrap();
        fs::set_permissions(&real, fs::Permissions::from_mode(0o640)).unwrap();
        let reader = File::open(&link).unwrap();
        rewrite(&link, "new", None).unwrap();
        assert_eq!([io::read_to_string(reader).unwrap(), fs::read_to_string(&real).unwrap()], ["old", "new"]);
        assert_eq!((link.is_symlink(), real.metadata().unwrap().mode() & 0o777), (true, 0o640));
        let identity = real.metadata().unwrap().ino();
        rewrite(&link, "new", None).unwrap();
        assert_eq!(real.metadata().unwrap().ino(), identity, "equal content needs no write");
        rewrite(&link, "token", Some(0o600)).unwrap();
        assert_eq!((link.is_symlink(), real.metadata().unwrap().mode() & 0o777), (true, 0o600));
    }
}
