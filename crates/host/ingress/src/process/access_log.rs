//! The files of the access log. During an upgrade, several processes write and rotate them.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;

use ring_daemon::Directory;

use crate::directory::{ACCESS_LOG as NAME, PREVIOUS_ACCESS_LOG as PREVIOUS};

const MAX_BYTES: u64 = 100 * 1024 * 1024;

pub(super) struct AccessLog(Directory);

impl AccessLog {
    pub(super) fn new(dir: Directory) -> Self {
        Self(dir)
    }

    /// Renames a full file, unless another process does or did this. The lock ends with the file.
    fn rotate(&self, file: File) -> io::Result<()> {
        let ours = file.metadata()?;
        let path = self.0.path(NAME);
        if ours.len() >= MAX_BYTES && file.try_lock().is_ok() && fs::metadata(&path).is_ok_and(|now| now.ino() == ours.ino()) {
            fs::rename(path, self.0.path(PREVIOUS))?;
        }
        Ok(())
    }
}

impl Write for AccessLog {
    /// Opens the file for each batch of lines, so the batch follows the rotations of other processes.
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let mut file = self.0.append(NAME)?;
        file.write_all(lines)?;
        self.rotate(file)?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_writers_rotate_a_full_file_once() {
        let root = tempfile::tempdir().unwrap();
        let open = || AccessLog::new(Directory::open(root.path()).unwrap());
        let (mut first, mut second) = (open(), open());
        let full = second.0.append(NAME).unwrap();
        full.set_len(MAX_BYTES).unwrap();
        first.write_all(b"a\n").unwrap();
        first.write_all(b"b\n").unwrap();
        second.rotate(full).unwrap();
        second.write_all(b"c\n").unwrap();
        assert_eq!(fs::read(root.path().join(NAME)).unwrap(), b"b\nc\n");
        assert_eq!(fs::metadata(root.path().join(PREVIOUS)).unwrap().len(), MAX_BYTES + 2);
    }
}
