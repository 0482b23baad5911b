//! Builds and compares folders.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use ring_folder_copy::{Error, Pass, Receiver, Sender, export, import};
use ring_guard::Need;
use rustix::fs::{Gid, Uid, XattrFlags};
use tempfile::TempDir;

pub(crate) const BLOCK: u64 = 64 << 10;

pub(crate) fn has_special_files() -> bool {
    ring_guard::has(&[Need::Owners, Need::SpecialFiles])
}

pub(crate) fn without_root(test: impl FnOnce() + Send + 'static) {
    let thread = std::thread::spawn(|| {
        if rustix::process::geteuid().is_root() {
            rustix::thread::set_thread_gid(Gid::from_raw(4711)).unwrap();
            rustix::thread::set_thread_uid(Uid::from_raw(4711)).unwrap();
        }
        test();
    });
    thread.join().unwrap();
}

pub(crate) struct Folder(pub(crate) TempDir);

impl Folder {
    /// Prefers tmpfs, because a sync of a disk waits for all other tests. Before Linux 6.6, it has no `user.*` attributes.
    pub(crate) fn new() -> Self {
        let is_usable = |dir: &TempDir| rustix::fs::removexattr(dir.path(), "user.a") == Err(rustix::io::Errno::NODATA);
        Self(tempfile::tempdir_in("/dev/shm").ok().filter(is_usable).unwrap_or_else(|| tempfile::tempdir().unwrap()))
    }

    pub(crate) fn with(script: &str) -> Self {
        let folder = Self::new();
        folder.run(script);
        folder
    }

    pub(crate) fn with_all_kinds() -> Self {
        let folder = Self::with_ordinary_kinds();
        if has_special_files() {
            // A new owner clears the set-id bits.
            folder.run("chown -h 3000000:70 . program link fifo; mknod whiteout c 0 0; chmod 6755 program");
            folder.set("link", "trusted.a", b"b");
            folder.set_capability();
        }
        folder
    }

    /// All kinds of files that need no root.
    pub(crate) fn with_ordinary_kinds() -> Self {
        let folder = Self::with(
            r#"long=$(printf %0200d 1); odd=$(printf '\377\n=')
            mkdir -p "$long/$long" shared locked; echo a > "$long/$long/$odd"; echo b > "$odd"; echo c > locked/file
            seq 50000 > program; ln program second; ln "$long/$long/$odd" third; ln -s "$long/$long" link; ln -s /missing broken
            mkfifo fifo; touch empty shared/plain; truncate -s 1M hole "$long/sparse"; truncate -s 100000 tail; echo d >> tail
            for i in $(seq 30); do echo $i | dd of="$long/sparse" bs=16K seek=$i conv=notrunc; done
            touch -d @-1000 empty; touch -hd @1234.000000789 link"#,
        );
        // Version 2, then tag and permissions with an id: owner, user 1234, group, mask and others.
        let acl = [2, 0x5_0001, !0, 0x4_0002, 1234, 0x5_0004, !0, 0x5_0010, !0, 0x20, !0].map(u32::to_le_bytes).concat();
        folder.set("locked/file", "user.a=%3D", b"\0\n\xff");
        folder.set("locked/file", "system.posix_acl_access", &acl);
        folder.set("shared", "system.posix_acl_default", &acl);
        folder.set(".", "user.empty", b"");
        folder.run("chmod 6755 program; chmod 3777 shared; chmod 555 locked; chmod 750 .");
        folder
    }

    pub(crate) fn imported(archive: &[u8]) -> Result<Self, Error> {
        let folder = Self::new();
        import(folder.path(), archive).map(|_| folder)
    }

    pub(crate) fn exported(&self) -> Vec<u8> {
        let mut archive = Vec::new();
        assert_eq!(export(self.path(), &mut archive).unwrap().changed, 0);
        archive
    }

    pub(crate) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn run(&self, script: &str) -> Vec<u8> {
        let output = Command::new("sh").args(["-ec", script]).current_dir(self.path()).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    pub(crate) fn set(&self, path: &str, name: &str, value: &[u8]) {
        rustix::fs::lsetxattr(self.path().join(path), name, value, XattrFlags::empty()).unwrap();
    }

    pub(crate) fn set_capability(&self) {
        self.set("program", "security.capability", &[0x200_0000, 1 << 10, 0, 0, 0].map(u32::to_le_bytes).concat());
    }

    /// The second text has the properties that only the pax format stores.
    pub(crate) fn describe(&self) -> BTreeMap<PathBuf, (String, String)> {
        let (mut result, mut first_names, mut pending) = (BTreeMap::new(), HashMap::new(), vec![self.path().to_owned()]);
        while let Some(path) = pending.pop() {
            let (meta, name) = (path.symlink_metadata().unwrap(), path.strip_prefix(self.path()).unwrap().to_owned());
            if meta.is_dir() {
                pending.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
                pending.sort();
            }
            let contents = meta.is_file().then(|| blake3::hash(&fs::read(&path).unwrap()));
            let first = first_names.entry(meta.ino()).or_insert(name.clone());
            let basic = (meta.mode(), meta.uid(), meta.gid(), meta.mtime(), meta.rdev(), path.read_link().ok(), contents, first);
            if !meta.file_type().is_socket() {
                result.insert(name, (format!("{basic:?}"), format!("{} {:?}", meta.mtime_nsec(), extended(&path))));
            }
        }
        result
    }

    #[track_caller]
    pub(crate) fn assert_equals(&self, expected: &Self) {
        let (actual, expected) = (self.describe(), expected.describe());
        for path in actual.keys().chain(expected.keys()) {
            assert_eq!(actual.get(path), expected.get(path), "{}", path.display());
        }
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Only root can delete the files in a read-only folder.
        let _ = Command::new("chmod").args(["-Rf", "u+rwx"]).arg(self.path()).status();
    }
}

fn extended(path: &Path) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let (mut list, mut value) = ([0; 1024], [0; 1024]);
    let length = rustix::fs::llistxattr(path, &mut list).unwrap();
    let names = list[..length].split(|&byte| byte == 0).filter(|name| !matches!(*name, b"" | b"security.selinux"));
    names
        .map(|name| (name.to_vec(), rustix::fs::lgetxattr(path, name, &mut value).map(|end| value[..end].to_vec()).unwrap()))
        .collect()
}

pub(crate) struct Move {
    pub(crate) source: Folder,
    pub(crate) copy: Folder,
    pub(crate) sender: Sender,
    pub(crate) receiver: Receiver,
}

impl Move {
    pub(crate) fn new(source: Folder) -> Self {
        let copy = Folder::new();
        Self { sender: Sender::new(source.path()).unwrap(), receiver: Receiver::new(copy.path()).unwrap(), source, copy }
    }

    #[track_caller]
    pub(crate) fn pass(&mut self, is_final: bool) -> Pass {
        let mut stream = Vec::new();
        let pass = self.sender.pass(&mut stream, is_final).unwrap();
        stream.push(7);
        let mut rest = &stream[..];
        assert_eq!(self.receiver.pass(&mut rest).unwrap(), is_final);
        assert_eq!(rest, [7]);
        self.copy.assert_equals(&self.source);
        pass
    }
}

#[track_caller]
pub(crate) fn assert_fails<T>(result: Result<T, Error>, expected: &str) {
    let text = result.err().expect(expected).to_string();
    assert!(text.contains(expected) && !text.contains('\n'), "{text}");
}
