//! A repository in a temporary folder, and comparisons of folders.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_guard::Need;
use ring_restic::{Backup, Error, Keep, Progress, Repository, Target};
use sha2::{Digest, Sha256};

pub(crate) const PASSWORD: &str = "0f3a9c";
pub(crate) const PATH: &str = "volumes/shop/db";

pub(crate) struct Fixture {
    pub(crate) dir: tempfile::TempDir,
    pub(crate) volume: PathBuf,
    pub(crate) stored: PathBuf,
    pub(crate) target: Target,
    pub(crate) progress: Arc<Progress>,
    pub(crate) repository: Repository,
}

impl Fixture {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (volume, stored) = (dir.path().join("volume"), dir.path().join(PATH));
        fs::create_dir(&volume).unwrap();
        let (target, progress) = (Target::Folder(dir.path().into()), Arc::<Progress>::default());
        let repository = Repository::open_or_create(&target, PATH, PASSWORD, progress.clone()).unwrap();
        Self { dir, volume, stored, target, progress, repository }
    }

    pub(crate) fn in_target(target: Target) -> Self {
        let mut test = Self::new();
        test.reopen(target);
        test
    }

    pub(crate) fn reopen(&mut self, target: Target) {
        (self.target, self.progress) = (target, Arc::default());
        self.repository = Repository::open_or_create(&self.target, PATH, PASSWORD, self.progress.clone()).unwrap();
    }

    /// Leaves one backup. The prune has to copy the part of a pack that this backup still uses.
    pub(crate) fn run_all_operations(&mut self) -> Backup {
        self.write("kept", noise(20_000));
        self.write("file", noise(100_000));
        self.back_up();
        self.write("file", noise(100_000));
        let backup = self.back_up();
        assert!(self.repository.forget(|all| Keep { last: 1, ..Keep::default() }.expired(all, |_| Some(()))).unwrap() > 0);
        self.assert_restores(&backup);
        self.repository.check(1, 1).unwrap();
        backup
    }

    pub(crate) fn write(&self, name: impl AsRef<Path>, data: impl AsRef<[u8]>) {
        fs::write(self.volume.join(name), data).unwrap();
    }

    pub(crate) fn empty_folder(&self) -> PathBuf {
        tempfile::tempdir_in(&self.dir).unwrap().keep()
    }

    pub(crate) fn back_up(&mut self) -> Backup {
        let draft = self.repository.store_folder(&self.volume, None).unwrap();
        self.repository.commit(draft, &[]).unwrap()
    }

    pub(crate) fn assert_restores(&self, backup: &Backup) -> PathBuf {
        let restored = self.empty_folder();
        self.repository.restore(&backup.id, &restored).unwrap();
        assert_eq!(describe(&restored), describe(&self.volume));
        restored
    }

    pub(crate) fn restic(&self, arguments: &[&str]) -> Option<String> {
        ring_guard::has(&[Need::Program("restic")]).then_some(())?;
        let mut command = Command::new("restic");
        command.env("RESTIC_PASSWORD", PASSWORD).args(["--no-cache", "--no-lock", "-r"]).arg(&self.stored).args(arguments);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        Some(String::from_utf8_lossy(&output.stdout).into())
    }
}

#[track_caller]
pub(crate) fn wait_until(event: &str, mut has_happened: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_mins(1);
    while !has_happened() {
        assert!(Instant::now() < deadline, "the deadline for {event} has passed");
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub(crate) fn noise(length: u32) -> Vec<u8> {
    let mut data = vec![0; length as usize];
    rand::fill(&mut data[..]);
    data
}

#[track_caller]
pub(crate) fn assert_fails<T>(result: Result<T, Error>, cause: &str) {
    let text = result.map(drop).unwrap_err().to_string();
    assert!(text.contains(cause) && !text.contains('\n') && !text.to_lowercase().contains("x-amz"), "{text}");
}

pub(crate) fn describe(root: &Path) -> BTreeMap<PathBuf, String> {
    let (mut pending, mut entries) = (vec![root.to_owned()], BTreeMap::new());
    while let Some(path) = pending.pop() {
        let meta = fs::symlink_metadata(&path).unwrap();
        if meta.is_dir() {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
        let content = meta.is_file().then(|| Sha256::digest(fs::read(&path).unwrap()));
        let names = ["user.note", "trusted.note", "security.capability", "system.posix_acl_access", "system.posix_acl_default"];
        let attributes = names.map(|name| {
            let mut value = [0_u8; 100];
            rustix::fs::lgetxattr(&path, name, &mut value).ok().map(|length| value[..length].to_vec())
        });
        let inode = (meta.mode(), meta.uid(), meta.gid(), meta.nlink(), meta.mtime(), meta.mtime_nsec());
        let text = format!("{:?}", (inode, content, fs::read_link(&path).ok(), attributes));
        entries.insert(path.strip_prefix(root).unwrap().to_owned(), text);
    }
    entries
}
