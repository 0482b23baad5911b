//! Replaces files in one step, so that a reader finds the old content or the new one, also after a crash.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// Replaces a private file that has one writer. The content is on the disk afterwards.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    NewFile::create(path)?.fill(content)?.commit().map(drop)
}

/// The next content of a file. Only its owner can read it, and a drop deletes it.
pub struct NewFile {
    file: File,
    temporary: Temporary,
    target: PathBuf,
}

/// `tempfile` would make a relative path absolute, which needs access to all parents of the working directory.
struct Temporary(Option<PathBuf>);

impl Drop for Temporary {
    fn drop(&mut self) {
        // The caller has the error that prevented the commit.
        let _ = self.0.take().map(fs::remove_file);
    }
}

impl NewFile {
    /// For a target with one writer. The temporary file has the extension `new`, so the next write replaces the rest of a crash.
    pub fn create(target: &Path) -> io::Result<Self> {
        Self::open(private().create(true).truncate(true), target.with_extension("new"), target)
    }

    /// For a target with several writers, or in a folder of the user. The temporary file is hidden, and has a random name.
    pub fn unique(target: &Path) -> io::Result<Self> {
        Self::unique_in(parent(target), target)
    }

    /// `folder` must be on the file system of the target.
    pub fn unique_in(folder: &Path, target: &Path) -> io::Result<Self> {
        let mut name = OsString::from(".");
        name.extend([target.file_name().ok_or_else(no_name)?, format!(".{:x}.part", rand::random::<u64>()).as_ref()]);
        Self::open(private().create_new(true), folder.join(name), target)
    }

    fn open(options: &OpenOptions, path: PathBuf, target: &Path) -> io::Result<Self> {
        Ok(Self { file: options.open(&path)?, temporary: Temporary(Some(path)), target: target.to_owned() })
    }

    /// The file, open for reading and writing.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Appends to the file.
    pub fn fill(self, content: &[u8]) -> io::Result<Self> {
        self.file().write_all(content).map(|()| self)
    }

    /// Sets the permissions, whatever the umask is.
    pub fn with_mode(self, mode: u32) -> io::Result<Self> {
        self.file().set_permissions(Permissions::from_mode(mode)).map(|()| self)
    }

    /// Replaces the target. The content precedes its name on the disk, because a power cut could otherwise leave an empty file.
    pub fn commit(mut self) -> io::Result<File> {
        self.file.sync_all()?;
        self.rename()?;
        sync_parent(&self.target).map(|()| self.file)
    }

    /// Like [`Self::commit`], but fails with `AlreadyExists` if the target exists, even if another process has just created it.
    pub fn commit_new(self) -> io::Result<()> {
        self.file.sync_all()?;
        // Unlike a rename, a link never replaces a file.
        self.temporary.0.iter().try_for_each(|path| fs::hard_link(path, &self.target))?;
        drop(self.temporary);
        sync_parent(&self.target)
    }

    /// Replaces the target without waiting for the disk. Its readers must accept a damaged file after a power cut.
    pub fn commit_volatile(mut self) -> io::Result<()> {
        self.rename()
    }

    fn rename(&mut self) -> io::Result<()> {
        self.temporary.0.iter().try_for_each(|path| fs::rename(path, &self.target))?;
        self.temporary.0 = None;
        Ok(())
    }
}

/// Makes the entries of a directory survive a power cut.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    match File::open(path)?.sync_all() {
        // Some network file systems cannot sync a directory, and store its entries at once.
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        result => result,
    }
}

/// Makes the creation or the removal of `path` survive a power cut.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    sync_dir(parent(path))
}

/// Makes the removal of something that does not exist a success, so that a clean-up can be repeated.
pub fn missing_ok(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Adds the path to the message of an error.
pub fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn private() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(0o600);
    options
}

fn no_name() -> io::Error {
    io::Error::other("the path has no file name")
}

#[cfg(test)]
mod tests;
