//! Stores root file systems by the digest of their image.
//!
//! ```text
//! <dir>/images/<digest>/root.ext4    file system that guests share
//!                       image.json   image configuration; its modification time is the last use
//! <dir>/names/<hash>.json            last known image of a name
//! <dir>/making/                      incomplete files; emptied when an agent starts
//! ```

use std::collections::HashSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use ring_support::files::{NewFile, sync_dir};
use ring_support::locks::Locks;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::sync::OwnedMutexGuard;

use super::layer::digest_of;
use crate::image::rootfs::RootImage;

const DISK: &str = "root.ext4";
const CONFIG: &str = "image.json";

pub(crate) struct Cache {
    dir: PathBuf,
    ready: tokio::sync::OnceCell<()>,
    locks: Locks<String>,
}

/// The last known image of a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NameRecord {
    /// Image name, for users.
    pub(super) name: String,
    /// Digest of the image configuration. It identifies the file system.
    pub(super) image: String,
    /// Digest that users see.
    pub(super) told: String,
}

impl Cache {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, ready: tokio::sync::OnceCell::new(), locks: Locks::default() }
    }

    /// Creates missing directories, and deletes incomplete files of an earlier agent. Runs only once.
    pub(super) async fn open(&self) -> io::Result<()> {
        let opened = self.ready.get_or_try_init(|| async {
            let _ = fs::remove_dir_all(self.temp_dir());
            for dir in [self.temp_dir(), self.images(), self.names()] {
                DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
            }
            Ok::<(), io::Error>(())
        });
        opened.await.copied()
    }

    fn images(&self) -> PathBuf {
        self.dir.join("images")
    }

    fn names(&self) -> PathBuf {
        self.dir.join("names")
    }

    fn temp_dir(&self) -> PathBuf {
        self.dir.join("making")
    }

    fn image_dir(&self, image: &str) -> PathBuf {
        self.images().join(image.replace(':', "-"))
    }

    fn name_path(&self, name: &str) -> PathBuf {
        self.names().join(format!("{}.json", digest_of(name.as_bytes()).replace(':', "-")))
    }

    /// Returns a complete file system, and updates the time of its last use.
    pub(super) fn find(&self, image: &str, digest: &str) -> Option<RootImage> {
        let dir = self.image_dir(image);
        let about = dir.join(CONFIG);
        let root: RootImage = read(&about)?;
        let disk = dir.join(DISK);
        disk.metadata().ok()?;
        // The file system is usable even if its time cannot be updated.
        let _ = File::options().append(true).open(about).and_then(|file| file.set_modified(SystemTime::now()));
        Some(RootImage { disk, digest: digest.to_owned(), from_registry: digest != image, ..root })
    }

    /// Returns the last known image of a name, if its file system still exists.
    pub(super) fn find_by_name(&self, name: &str) -> Option<RootImage> {
        let seen: NameRecord = read(&self.name_path(name))?;
        self.find(&seen.image, &seen.told)
    }

    pub(super) fn save_name(&self, name: &str, image: &str, digest: &str) -> io::Result<()> {
        let seen = NameRecord { name: name.to_owned(), image: image.to_owned(), told: digest.to_owned() };
        let path = self.name_path(name);
        if read::<NameRecord>(&path).as_ref() == Some(&seen) {
            return Ok(());
        }
        self.replace(&path, &seen)
    }

    /// Stores changed settings of a file system from [`Self::find`].
    pub(crate) fn update(&self, root: &RootImage) -> io::Result<()> {
        self.replace(&root.disk.with_file_name(CONFIG), root)
    }

    fn replace(&self, path: &Path, content: &impl Serialize) -> io::Result<()> {
        NewFile::unique_in(&self.temp_dir(), path)?.fill(&serde_json::to_vec(content)?)?.commit().map(drop)
    }

    /// Locks an image, so that only one task creates its file system.
    pub(super) async fn lock_image(&self, image: &str) -> OwnedMutexGuard<()> {
        self.locks.get(image.to_owned()).lock_owned().await
    }

    /// Creates a temporary directory. It is deleted with the returned value, or by the next agent.
    pub(super) fn create_work_dir(&self) -> io::Result<TempDir> {
        tempfile::Builder::new().prefix("image-").tempdir_in(self.temp_dir())
    }

    /// Returns the path for the new file system in a temporary directory.
    pub(super) fn disk_path(work_dir: &Path) -> io::Result<PathBuf> {
        let dir = work_dir.join("finished");
        fs::create_dir_all(&dir)?;
        Ok(dir.join(DISK))
    }

    /// Syncs a new file system to disk and moves it to its final path.
    pub(super) fn publish(&self, work_dir: &Path, image: &str, root: &RootImage) -> io::Result<()> {
        let dir = work_dir.join("finished");
        File::open(dir.join(DISK))?.sync_all()?;
        let mut about = File::create_new(dir.join(CONFIG))?;
        about.write_all(&serde_json::to_vec(root)?)?;
        about.sync_all()?;
        sync_dir(&dir)?;
        let place = self.image_dir(image);
        // An incomplete image would block the rename.
        let _ = fs::remove_dir_all(&place);
        fs::rename(&dir, &place)?;
        sync_dir(&self.images())
    }

    /// Deletes unused images that were not requested for this time, and names without an image. Returns the number of deleted
    /// images.
    pub(super) fn clean(&self, in_use: &HashSet<PathBuf>, unused: Duration) -> io::Result<usize> {
        let Ok(all) = fs::read_dir(self.images()) else { return Ok(0) };
        let mut removed = 0;
        for dir in all {
            let dir = dir?.path();
            let used = fs::metadata(dir.join(CONFIG)).and_then(|about| about.modified());
            let recently = used.is_ok_and(|used| used.elapsed().unwrap_or_default() < unused);
            if recently || in_use.contains(&dir.join(DISK)) {
                continue;
            }
            // The directory is renamed first, so that a partly deleted image is never found.
            let away = tempfile::Builder::new().prefix("gone-").tempdir_in(self.temp_dir())?;
            fs::rename(&dir, away.path().join("image"))?;
            removed += 1;
        }
        for name in fs::read_dir(self.names())? {
            let path = name?.path();
            if read::<NameRecord>(&path).is_none_or(|seen| !self.image_dir(&seen.image).exists()) {
                fs::remove_file(path)?;
            }
        }
        Ok(removed)
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn cache(dir: &Path) -> Cache {
        let cache = Cache::new(dir.to_owned());
        cache.open().await.unwrap();
        cache
    }

    fn make(cache: &Cache, image: &str) {
        let workshop = cache.create_work_dir().unwrap();
        fs::write(Cache::disk_path(workshop.path()).unwrap(), image).unwrap();
        cache.publish(workshop.path(), image, &RootImage { cmd: vec!["run".to_owned()], ..RootImage::default() }).unwrap();
    }

    #[tokio::test]
    async fn only_complete_images_are_found() {
        let temp = tempfile::tempdir().unwrap();
        let first = cache(temp.path()).await;
        assert_eq!(first.find("sha256:1", "x"), None);
        make(&first, "sha256:1");
        let root = first.find("sha256:1", "sha256:told").unwrap();
        assert_eq!((root.cmd, root.digest.as_str()), (vec!["run".to_owned()], "sha256:told"));
        assert_eq!(fs::read_to_string(root.disk).unwrap(), "sha256:1");
        // Simulates a crash during the creation of an image, and one with an incomplete image.
        let half = first.create_work_dir().unwrap().keep();
        fs::write(Cache::disk_path(&half).unwrap(), "half").unwrap();
        fs::create_dir(first.image_dir("sha256:2")).unwrap();
        fs::write(first.image_dir("sha256:2").join(DISK), "half").unwrap();
        let second = cache(temp.path()).await;
        assert!(!half.exists() && second.find("sha256:2", "x").is_none());
        assert!(second.find("sha256:1", "x").is_some());
        make(&second, "sha256:2");
        assert!(second.find("sha256:2", "x").is_some());
    }

    #[tokio::test]
    async fn a_name_resolves_to_its_latest_image() {
        let temp = tempfile::tempdir().unwrap();
        let cache = cache(temp.path()).await;
        make(&cache, "sha256:1");
        assert_eq!(cache.find_by_name("app:v1"), None);
        cache.save_name("app:v1", "sha256:2", "m2").unwrap();
        assert_eq!(cache.find_by_name("app:v1"), None, "the image does not exist");
        cache.save_name("app:v1", "sha256:1", "m1").unwrap();
        assert_eq!(cache.find_by_name("app:v1").map(|root| root.digest), Some("m1".to_owned()));
    }

    #[tokio::test]
    async fn used_and_recently_used_images_are_retained() {
        let temp = tempfile::tempdir().unwrap();
        let cache = cache(temp.path()).await;
        make(&cache, "sha256:1");
        make(&cache, "sha256:2");
        cache.save_name("one", "sha256:1", "m").unwrap();
        cache.save_name("two", "sha256:2", "m").unwrap();
        assert_eq!(cache.clean(&HashSet::new(), Duration::from_hours(1)).unwrap(), 0);
        let used = HashSet::from([cache.find("sha256:2", "m").unwrap().disk]);
        assert_eq!(cache.clean(&used, Duration::ZERO).unwrap(), 1);
        assert_eq!((cache.find_by_name("one"), cache.find_by_name("two").is_some()), (None, true));
        assert_eq!(fs::read_dir(cache.names()).unwrap().count(), 1);
        assert_eq!(fs::read_dir(cache.temp_dir()).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn one_caller_builds_and_others_wait() {
        let temp = tempfile::tempdir().unwrap();
        let cache = cache(temp.path()).await;
        let claim = cache.lock_image("a").await;
        let _other = cache.lock_image("b").await;
        let waiting = cache.lock_image("a");
        tokio::pin!(waiting);
        assert!(futures::poll!(waiting.as_mut()).is_pending());
        drop(claim);
        waiting.await;
    }
}
