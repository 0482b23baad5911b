//! Creates a read-only ext4 file system from a directory.

use std::collections::HashSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ring_host_network::program::find_program;
use tokio::process::Command;

/// Block size in bytes.
const BLOCK: u64 = 4096;

/// Inode size in bytes.
const INODE: u64 = 256;

/// Space for the metadata of the file system in bytes.
const METADATA_SIZE: u64 = 16 << 20;

/// Features that all kernels with ext4 support. The file system is read-only, so it has no journal.
const FEATURES: &str = "none,extent,filetype,dir_index,ext_attr,sparse_super,large_file,huge_file,dir_nlink,extra_isize,64bit";

/// Program that creates the file system.
const PROGRAM: &str = "mke2fs";

/// Space that a directory needs.
#[derive(Debug, Default, PartialEq, Eq)]
struct Size {
    blocks: u64,
    inodes: u64,
}

/// Creates `disk` with the content of `dir`. Dropping the future ends the program.
pub(crate) async fn create_ext4(dir: PathBuf, disk: &Path) -> io::Result<()> {
    let size = tokio::task::spawn_blocking(move || measure(&dir).map(|size| (dir, size))).await.map_err(io::Error::other)??;
    let (dir, size) = size;
    let missing = || io::Error::new(io::ErrorKind::NotFound, format!("{PROGRAM} not found on this host; install e2fsprogs"));
    let mke2fs = find_program(PROGRAM).ok_or_else(missing)?;
    let output = Command::new(mke2fs)
        .args(["-q", "-F", "-t", "ext4", "-b", "4096", "-I", "256", "-m", "0", "-O", FEATURES, "-L", "ring-root"])
        .args([
            "-U",
            "00000000-0000-0000-0000-000000000001",
            "-E",
            "root_owner=0:0,nodiscard,hash_seed=00000000-0000-0000-0000-000000000002",
        ])
        .args(["-N", &(size.inodes + 64).to_string()])
        .arg("-d")
        .arg(dir)
        .arg(disk)
        .arg(format!("{}k", bytes(&size).div_ceil(1024)))
        // Without this variable, the file system would contain the time of its creation.
        .env("E2FSPROGS_FAKE_TIME", "1")
        .kill_on_drop(true)
        .output()
        .await?;
    if output.status.success() {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "{PROGRAM} cannot create {}: {}",
        disk.display(),
        String::from_utf8_lossy(&output.stderr).trim()
    )))
}

/// Returns a generous size. Unused space costs nothing, because the file is sparse.
fn bytes(size: &Size) -> u64 {
    let content = size.blocks * BLOCK + (size.inodes + 64) * INODE;
    (content + content / 16 + METADATA_SIZE).next_multiple_of(BLOCK)
}

fn measure(dir: &Path) -> io::Result<Size> {
    let (mut size, mut counted, mut open) = (Size { blocks: 1, inodes: 1 }, HashSet::new(), vec![dir.to_owned()]);
    while let Some(dir) = open.pop() {
        // The names in a directory also need space.
        let mut names = 0;
        for entry in fs::read_dir(&dir)? {
            let entry = entry?;
            names += entry.file_name().len() as u64 + 12;
            let found = entry.metadata()?;
            if found.is_dir() {
                open.push(entry.path());
            } else if found.nlink() > 1 && !counted.insert(found.ino()) {
                continue;
            }
            size.inodes += 1;
            // Large files need extent blocks, and attributes need one block.
            size.blocks += if found.is_file() { found.len().div_ceil(BLOCK) + found.len() / (BLOCK * 1024) + 1 } else { 1 };
        }
        size.blocks += names.div_ceil(BLOCK / 2);
    }
    Ok(size)
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;

    /// Reads the file system with debugfs, which needs no root rights.
    fn debugfs(disk: &Path, request: &str) -> String {
        let output =
            std::process::Command::new("/sbin/debugfs").args(["-R", request]).arg(disk).stderr(Stdio::null()).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    #[tokio::test]
    async fn a_directory_becomes_a_file_system() {
        if !ring_guard::has(&[ring_guard::Need::Program("/sbin/debugfs")]) {
            return;
        }
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("tree");
        fs::create_dir_all(dir.join("a/b")).unwrap();
        fs::write(dir.join("a/large"), vec![7; 40 << 20]).unwrap();
        fs::hard_link(dir.join("a/large"), dir.join("a/same")).unwrap();
        for number in 0..5000 {
            fs::write(dir.join(format!("a/b/a-name-that-is-not-so-short-{number}")), "x").unwrap();
        }
        let disk = temp.path().join("disk");
        create_ext4(dir.clone(), &disk).await.unwrap();
        assert!(debugfs(&disk, "ls -l /a/b").lines().count() >= 5000);
        assert!(debugfs(&disk, "stat /a/large").contains("Size: 41943040"));
        assert!(!debugfs(&disk, "features").contains("has_journal"));
        let again = temp.path().join("again");
        create_ext4(dir, &again).await.unwrap();
        let length = |path: &Path| fs::metadata(path).unwrap().len();
        assert_eq!(length(&disk), length(&again));
        println!("the file uses {} of {} bytes", fs::metadata(&disk).unwrap().blocks() * 512, length(&disk));
    }

    #[tokio::test]
    async fn failures_have_a_reason() {
        if !ring_guard::has(&[ring_guard::Need::Program("/sbin/debugfs")]) {
            return;
        }
        let temp = tempfile::tempdir().unwrap();
        let failed = create_ext4(temp.path().to_owned(), Path::new("/no/such/dir/disk")).await.unwrap_err().to_string();
        assert!(failed.contains("mke2fs") && failed.contains("/no/such/dir/disk"), "{failed}");
    }
}
