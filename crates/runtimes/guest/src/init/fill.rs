//! Gives an empty volume the files, the owner and the mode of the directory that it covers, as container engines do.
//!
//! The files go to a hidden directory first, and move up when they are complete and on disk. So the next guest repeats or ends
//! the work after a crash. Guests have no common lock, so each one copies for itself, and the first complete copy wins.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::copy_tree::{copy_tree, sync};

/// The name of the complete copy, and the start of the names of the others.
const COPY: &str = ".ring-fill";

pub(super) fn fill_empty(volume: &Path, image: &Path) -> io::Result<()> {
    let complete = volume.join(COPY);
    let needs_copy = || Ok::<_, io::Error>(is_empty(volume)? && !complete.try_exists()?);
    if image.is_dir() && needs_copy()? {
        let own = volume.join(format!("{COPY}-{}", fs::read_to_string("/proc/sys/kernel/random/uuid")?.trim()));
        let copied = copy_tree(&image.canonicalize()?, &own);
        if needs_copy()? {
            // The rename also fails if another guest has just won.
            copied.and_then(|()| fs::rename(&own, &complete)).or_else(|error| if needs_copy()? { Err(error) } else { Ok(()) })?;
        }
    }
    match move_up(&complete, volume) {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let copies = copies_in(volume)?;
    for copy in &copies {
        // Another guest may still write to its copy, and then removes it.
        let _ = fs::remove_dir_all(copy);
    }
    if copies.is_empty() { Ok(()) } else { sync(volume) }
}

fn is_copy(entry: &fs::DirEntry) -> bool {
    entry.file_name().as_encoded_bytes().starts_with(COPY.as_bytes())
}

/// Stops at the first file, because a volume can have millions.
fn is_empty(volume: &Path) -> io::Result<bool> {
    fs::read_dir(volume)?.find(|entry| !entry.as_ref().is_ok_and(is_copy)).transpose().map(|other| other.is_none())
}

/// A volume with a copy has only the entries of one directory of an image.
fn copies_in(volume: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(fs::read_dir(volume)?.take(10_000).flatten().filter(is_copy).map(|entry| entry.path()).collect())
}

fn move_up(copy: &Path, volume: &Path) -> io::Result<()> {
    let (source, present) = (fs::metadata(copy)?, fs::metadata(volume)?);
    // Otherwise, the host has given the volume to the user of the workload.
    if (present.uid(), present.gid()) == (0, 0) {
        fs::set_permissions(volume, source.permissions())?;
        chown(volume, Some(source.uid()), Some(source.gid()))?;
    }
    for entry in fs::read_dir(copy)?.collect::<io::Result<Vec<_>>>()? {
        match renameat_with(CWD, entry.path(), CWD, volume.join(entry.file_name()), RenameFlags::NOREPLACE) {
            Ok(()) | Err(Errno::EXIST | Errno::NOENT) => {}
            Err(error) => return Err(error.into()),
        }
    }
    sync(volume)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(files: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for file in files {
            fs::create_dir_all(dir.path().join(file).parent().unwrap()).unwrap();
            fs::write(dir.path().join(file), file).unwrap();
        }
        dir
    }

    fn contents(dir: &Path) -> Vec<String> {
        let mut all: Vec<_> =
            fs::read_dir(dir).unwrap().map(|entry| fs::read_to_string(entry.unwrap().path()).unwrap()).collect();
        all.sort();
        all
    }

    #[test]
    fn a_volume_has_all_files_after_a_crash_at_each_step_and_data_stays() {
        let image = tree(&["a", "b"]);
        let cases: [(&[&str], &[&str]); 5] = [
            (&[], &["a", "b"]),
            (&[".ring-fill-1/a"], &["a", "b"]),
            (&[".ring-fill/a", ".ring-fill/b"], &[".ring-fill/a", ".ring-fill/b"]),
            (&["a", ".ring-fill/b"], &[".ring-fill/b", "a"]),
            (&["own"], &["own"]),
        ];
        for (before, expected) in cases {
            let volume = tree(before);
            fill_empty(volume.path(), image.path()).unwrap();
            assert_eq!(contents(volume.path()), expected, "{before:?}");
        }
    }

    #[test]
    fn guests_that_start_together_all_see_the_files() {
        let image = tree(&["a", "b", "c"]);
        for _ in 0..20 {
            let volume = tree(&[]);
            std::thread::scope(|scope| {
                for _ in 0..4 {
                    scope.spawn(|| {
                        fill_empty(volume.path(), image.path()).unwrap();
                        assert!(["a", "b", "c"].iter().all(|name| volume.path().join(name).exists()));
                    });
                }
            });
            assert_eq!(contents(volume.path()), ["a", "b", "c"]);
        }
    }
}
