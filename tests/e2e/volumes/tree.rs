//! Creates a folder with all kinds of files, and describes folders for comparisons.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use ring_testkit::command::{command, run};
use rustix::fs::{XattrFlags, lgetxattr, llistxattr, setxattr};
use sha2::{Digest, Sha256};

const FILES: &str = r#"
mkdir -p private/empty shared "$(printf 'folder-\377')"
echo original >text
: >empty
head -c 1500000 /dev/urandom >private/random
echo latin >"$(printf 'folder-\377/caf\351')"
echo escapes >"$(printf 'quote" back\\slash\nline')"
echo long >"shared/$(printf '%0200d' 1)"
echo program >setuid
truncate -s 4M sparse && echo middle >>sparse && truncate -s 8M sparse
ln private/random shared/hard-link
ln -s ../text shared/relative
ln -s /missing/file dangling
mkfifo pipe
chown -R 999:998 private && chown 3000000:3000001 setuid && chown -h 12:34 dangling && chown 70:71 .
chmod 700 private && chmod 3777 shared && chmod 4751 setuid && chmod 0 empty && chmod 750 .
touch -d '2001-02-03 04:05:06.123456789' text private
"#;

/// Runs a script in a folder, which it creates.
pub(super) fn shell(dir: &Path, script: &str) -> Result<()> {
    fs::create_dir_all(dir)?;
    let mut shell = command("sh", ["-ec", script]);
    shell.current_dir(dir);
    run(shell)?.ok().map(drop)
}

pub(super) fn create(dir: &Path) -> Result<()> {
    shell(dir, FILES)?;
    setxattr(dir.join("text"), "user.binary", b"\0\xff\n=", XattrFlags::empty())?;
    Ok(setxattr(dir.join("private"), "user.note", b"of a folder", XattrFlags::empty())?)
}

/// Compares the entries, the owner and the mode of the folder itself, and the holes.
pub(super) fn compare(original: &Path, copy: &Path) -> Result<()> {
    compare_entries(original, copy)?;
    let access = |dir: &Path| fs::metadata(dir).map(|meta| format!("{}:{} {:o}", meta.uid(), meta.gid(), meta.mode()));
    ensure!(access(original)? == access(copy)?);
    let allocated = fs::metadata(copy.join("sparse"))?.blocks() * 512;
    ensure!(allocated < 2 << 20, "the sparse file uses {allocated} bytes");
    Ok(())
}

pub(super) fn compare_entries(original: &Path, copy: &Path) -> Result<()> {
    let (expected, found) = (describe(original)?, describe(copy)?);
    ensure!(expected == found, "missing: {:#?}\nunexpected: {:#?}", &expected - &found, &found - &expected);
    Ok(())
}

fn describe(root: &Path) -> Result<BTreeSet<String>> {
    let (mut lines, mut folders) = (BTreeSet::new(), vec![PathBuf::from(root)]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            let meta = fs::symlink_metadata(&path)?;
            let content = if meta.is_file() { Some((meta.nlink(), hex::encode(Sha256::digest(fs::read(&path)?)))) } else { None };
            let inode = (meta.uid(), meta.gid(), format!("{:o}", meta.mode()), meta.mtime(), meta.mtime_nsec());
            lines.insert(format!("{:?}", (path.strip_prefix(root)?, inode, content, path.read_link().ok(), attributes(&path)?)));
            folders.extend(meta.is_dir().then_some(path));
        }
    }
    Ok(lines)
}

fn attributes(path: &Path) -> Result<BTreeSet<String>> {
    let (mut names, mut value) = ([0_u8; 1024], [0_u8; 1024]);
    let length = llistxattr(path, &mut names[..])?;
    let read = |name| {
        let length = lgetxattr(path, name, &mut value[..])?;
        Ok(format!("{name}={}", value[..length].escape_ascii()))
    };
    str::from_utf8(&names[..length])?.split('\0').filter(|name| name.starts_with("user.")).map(read).collect()
}
