//! Objects as files below a folder.

use std::fs::{self, DirBuilder, DirEntry, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use ring_support::files::{NewFile, sync_dir};

use crate::control::Progress;
use crate::error::{Context, Result};
use crate::storage::{MAX_OBJECT, Storage};

pub(crate) struct Folder {
    pub(crate) root: PathBuf,
    pub(crate) progress: Arc<Progress>,
}

impl Folder {
    /// Uses another thread, because a network mount can hang.
    fn run<T: Send + 'static>(
        &self,
        verb: &'static str,
        key: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let (root, path) = (self.root.clone(), self.root.join(key));
        self.progress.detach(move || {
            fs::read_dir(&root).at("open the target folder", &root)?;
            work(&path).at(verb, &path)
        })
    }
}

impl Storage for Folder {
    fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>> {
        self.run("read", key, |path| {
            let Some(mut file) = found(File::open(path))? else { return Ok(None) };
            let range = range.unwrap_or(0..file.metadata()?.len());
            let length = range.end - range.start;
            if length > MAX_OBJECT {
                return Err(ErrorKind::FileTooLarge.into());
            }
            let mut data = Vec::with_capacity(length as usize);
            file.seek(SeekFrom::Start(range.start))?;
            file.take(length).read_to_end(&mut data)?;
            Ok(Some(data.into()))
        })
    }

    fn put(&self, key: &str, data: Bytes) -> Result<()> {
        let depth = key.split('/').count();
        self.run("write", key, move |path| {
            let folders: Vec<_> = path.ancestors().skip(1).take(depth).collect();
            // The root is never created, because it can be a missing mount.
            for folder in folders.iter().rev().skip(1).filter(|folder| !folder.is_dir()) {
                DirBuilder::new()
                    .mode(0o700)
                    .create(folder)
                    .or_else(|error| if folder.is_dir() { Ok(()) } else { Err(error) })?;
            }
            replace(path, &data)?;
            // Another writer can have created a parent without syncing it yet.
            folders.iter().skip(1).try_for_each(|folder| sync_dir(folder))
        })
    }

    fn delete(&self, key: &str) -> Result<()> {
        self.run("delete", key, |path| match (found(fs::remove_file(path))?, path.parent()) {
            // A snapshot that returns after a power failure would refer to pruned data.
            (Some(()), Some(folder)) => sync_dir(folder),
            _ => Ok(()),
        })
    }

    fn files(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        self.run("list", folder, |path| {
            let (mut pending, mut files) = (entries(path)?, Vec::new());
            while let Some(entry) = pending.pop() {
                match found(entry.metadata())? {
                    Some(metadata) if metadata.is_dir() => pending.extend(entries(&entry.path())?),
                    Some(metadata) => files.push((entry.file_name().to_string_lossy().into_owned(), metadata.len())),
                    None => {}
                }
            }
            Ok(files)
        })
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>> {
        self.run("list", folder, |path| {
            let folders = entries(path)?.into_iter().filter(|entry| entry.path().is_dir());
            Ok(folders.filter_map(|entry| entry.file_name().into_string().ok()).collect())
        })
    }

    fn with_progress(&self, progress: Arc<Progress>) -> Box<dyn Storage> {
        Box::new(Self { root: self.root.clone(), progress })
    }
}

/// Writes a file completely or not at all, and syncs it and its folder.
pub(crate) fn replace(path: &Path, data: &[u8]) -> io::Result<()> {
    NewFile::unique(path)?.fill(data)?.commit().map(drop)
}

fn entries(path: &Path) -> io::Result<Vec<DirEntry>> {
    found(fs::read_dir(path))?.into_iter().flatten().collect()
}

fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(None) } else { Err(error) })
}
