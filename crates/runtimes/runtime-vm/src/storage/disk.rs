//! Copies disk images, because a VMM locks the image to which it writes.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use ring_runtime::RuntimeError;
use ring_support::files::NewFile;
use ring_types::StartFailure;
use rustix::fs::{SeekFrom, ioctl_ficlone, seek};

use crate::host::punch_hole;

/// Size of one copied block in bytes.
const COPY_SIZE: usize = 1 << 20;

/// Checks whether the path is a disk image that can be booted on this node.
pub(crate) fn check(image: &Path) -> Result<(), RuntimeError> {
    let refuse = |reason: &str| {
        let host = rustix::system::uname();
        let node = host.nodename().to_string_lossy().into_owned();
        let message = format!("image '{}' on node '{node}': {reason}", image.display());
        Err(RuntimeError::start(StartFailure::ImageNotFound, message))
    };
    match std::fs::metadata(image) {
        Ok(found) if found.is_file() && found.len() > 0 => Ok(()),
        Ok(_) => refuse("not a disk image; specify the path of a raw disk image, or an OCI image without a leading '/'"),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            refuse("file not found; copy the disk image to this path, or list the nodes that have it in placement.nodes")
        }
        Err(error) => refuse(&error.to_string()),
    }
}

/// Copies an image and keeps its holes. File systems with shared blocks need no space for the copy. The copy gets its final name
/// when it is complete.
pub(crate) fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let (source, copy) = (File::open(from)?, NewFile::create(to)?);
    if ioctl_ficlone(copy.file(), &source).is_err() {
        copy.file().set_len(source.metadata()?.len())?;
        copy_data(&source, copy.file())?;
    }
    copy.commit_volatile()
}

fn copy_data(mut from: &File, mut to: &File) -> io::Result<()> {
    let mut at = 0;
    loop {
        let Some(data) = punch_hole::next_data(from, at)? else { return Ok(()) };
        at = data;
        let mut left = seek(from, SeekFrom::Hole(at))? - at;
        seek(from, SeekFrom::Start(at))?;
        seek(to, SeekFrom::Start(at))?;
        at += left;
        let mut piece = vec![0; COPY_SIZE];
        while left > 0 {
            let length = usize::try_from(left).unwrap_or(COPY_SIZE).min(COPY_SIZE);
            let read = from.read(&mut piece[..length])?;
            if read == 0 {
                return Ok(());
            }
            to.write_all(&piece[..read])?;
            left -= read as u64;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{FileExt, MetadataExt};

    use super::*;

    #[test]
    fn a_copy_has_the_content_and_the_holes() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        let image = File::create(&from).unwrap();
        image.set_len(64 << 20).unwrap();
        image.write_all_at(b"begin", 0).unwrap();
        image.write_all_at(b"end", (64 << 20) - 3).unwrap();
        copy(&from, &to).unwrap();
        assert!(std::fs::read(&from).unwrap() == std::fs::read(&to).unwrap(), "the copy has different content");
        let blocks = std::fs::metadata(&to).unwrap().blocks();
        assert!(blocks * 512 < 8 << 20, "the copy uses {blocks} blocks, so its holes are missing");
        assert!(!dir.path().join("to.half").exists());
    }

    #[test]
    fn an_image_that_is_missing_is_named() {
        let refused = check(Path::new("/no/such/image.raw")).unwrap_err();
        assert!(refused.message.contains("/no/such/image.raw") && refused.message.contains("placement.nodes"), "{refused}");
        assert!(check(Path::new("/etc")).is_err());
    }
}
