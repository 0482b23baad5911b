//! Detects a host folder whose disk is not mounted, without writing to the folder.
//!
//! The agent remembers the identity of each data folder at each start. A mount point without its disk is empty and is another
//! directory. A folder that the program has emptied is the same directory, and a restored one is not empty. [`MountPoints`] also
//! finds a missing disk whose mount point has files.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};

use ring_runtime::{RuntimeError, Workload, now};
use ring_types::{DeploymentId, Kind, MountSpec, Permission, Specification, StartFailure, Timestamp};
use serde::{Deserialize, Serialize};

use super::file::SavedValue;
use super::mount_points::{ACCEPTANCE, Disk, MountPoints, is_in_memory};
use crate::host::path_resolver::{PathResolver, TIMEOUT};

/// Number of remembered folders. A new one replaces the one that was not used for the longest time.
const MAX_FOLDERS: usize = 4096;

/// The data folders of instances on this host.
pub(crate) struct Folders {
    /// A data folder by slot and path, because the first start of another slot must not accept a missing disk for this one. A
    /// read-only or shared folder by its path alone.
    known: SavedValue<BTreeMap<String, KnownFolder>>,
    reader: PathResolver<Folder>,
    mount_points: MountPoints,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct KnownFolder {
    identity: Identity,
    used_at: Timestamp,
    #[serde(default)]
    had_content: bool,
    #[serde(default)]
    disk: Option<Disk>,
    /// The disks that were mounted inside the folder.
    #[serde(default)]
    inner_disks: Vec<Disk>,
    /// The last version that has started or needed the data.
    #[serde(default)]
    deployment: Option<DeploymentId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Identity {
    /// Unlike the device number, this id stays the same after a boot on most file systems.
    file_system: u64,
    inode: u64,
    /// A new directory often gets the inode of a deleted one.
    created: Option<SystemTime>,
}

#[derive(Clone)]
struct Folder {
    identity: Identity,
    is_empty: bool,
    is_in_memory: bool,
    disk: Option<Disk>,
    inner_disks: Vec<Disk>,
}

impl Folders {
    pub(crate) fn open(data_dir: &Path) -> Self {
        Self {
            known: SavedValue::open(data_dir.join("folders.json")),
            reader: PathResolver::new(read, TIMEOUT),
            mount_points: MountPoints::open(data_dir),
        }
    }

    /// A folder that the agent cannot read can have any contents.
    pub(super) async fn has_contents(&self, path: &Path) -> bool {
        !self.reader.resolve(path).await.is_ok_and(|folder| folder.is_empty)
    }

    /// Fails if a folder is below the mount point of a missing disk. It precedes the creation of folders, which would fill that one.
    pub(crate) async fn check_disks(&self, workload: &Workload, slot: u32) -> Result<(), RuntimeError> {
        for volume in workload.spec.volumes.iter().filter(|volume| is_watched(volume)) {
            if workload.data.used.contains(&volume.destination) {
                self.note_successor(&key(&workload.spec, slot, volume), workload.deployment).await;
            }
            let Some(point) = self.mount_points.find_missing(&volume.source).await else { continue };
            let last = self.known.lock().get(&key(&workload.spec, slot, volume)).map(|known| known.identity);
            let is_used = volume.is_data_folder() && workload.data.used.contains(&volume.destination);
            let starts_empty = self.starts_empty(workload, volume, &key(&workload.spec, slot, volume));
            let now = self.reader.resolve(Path::new(&volume.source)).await.ok().map(|folder| folder.identity);
            // The starts after an empty one find the same directory.
            if !starts_empty && (last.is_none() || last != now) {
                return Err(missing_disk(workload, volume, &point, is_used));
            }
        }
        Ok(())
    }

    /// Checks that the used folders of a workload have their data, and remembers its folders for the next start.
    pub(crate) async fn check(&self, workload: &Workload, slot: u32) -> Result<(), RuntimeError> {
        let mut found = Vec::new();
        for volume in workload.spec.volumes.iter().filter(|volume| volume.is_data_folder()) {
            let is_used = workload.data.used.contains(&volume.destination);
            let key = key(&workload.spec, slot, volume);
            if !is_used && workload.spec.kind == Kind::Job {
                self.check_inner_disks(workload, volume, &key).await?;
                self.check_disks_of_source(workload, volume).await?;
                continue;
            }
            let expected = self.known.lock().get(&key).filter(|_| is_used).map(|known| known.identity);
            match self.reader.resolve(Path::new(&volume.source)).await {
                Ok(folder) if folder.is_empty && expected.is_some_and(|expected| expected != folder.identity) => {
                    return Err(
                        workload.missing_data(&describe(volume), "its disk is not mounted, because the folder is empty and new")
                    );
                }
                Ok(folder) => {
                    if let Some(disk) = folder.disk.as_ref().filter(|_| is_used) {
                        self.check_same_disk(&key, disk)
                            .await
                            .map_err(|cause| workload.missing_data(&describe(volume), &cause))?;
                    }
                    let absent = self.mount_points.find_missing(&volume.source).await.map(Disk::absent);
                    let inner_disks = self.check_inner_disks(workload, volume, &key).await?;
                    found.push((key, Folder { disk: absent.or(folder.disk), inner_disks, ..folder }));
                }
                Err(error) if expected.is_some() => return Err(unreadable(workload, volume, &error)),
                // An engine on another host, or outside of the agent's container, can have the folder. Its driver decides.
                Err(_) => {}
            }
        }
        for volume in workload.spec.volumes.iter().filter(|volume| is_input(volume)) {
            // The runtime reports a missing folder.
            let Ok(folder) = self.reader.resolve(Path::new(&volume.source)).await else { continue };
            let known = self.known.lock().get(&volume.source).cloned();
            if known.is_some_and(|known| lacks_disk(&known, &folder)) && !is_emptied_at_boot(volume, &folder) {
                return Err(replaced_input(workload, volume));
            }
            let inner_disks = self.check_inner_disks(workload, volume, &volume.source).await?;
            found.push((volume.source.clone(), Folder { inner_disks, ..folder }));
        }
        self.remember(found, Some(workload.deployment)).await;
        Ok(())
    }

    /// A version that needs the data continues the slot, even if it never starts.
    async fn note_successor(&self, key: &str, id: DeploymentId) {
        let is_new = self.known.lock().get_mut(key).is_some_and(|known| known.deployment.replace(id) != Some(id));
        if is_new {
            self.known.save().await;
        }
    }

    /// Whether a user has given up the data of a slot. Another version can also belong to a namespace that was created again.
    fn starts_empty(&self, workload: &Workload, volume: &MountSpec, key: &str) -> bool {
        let is_known =
            self.known.lock().get(key).is_some_and(|known| known.deployment.is_none_or(|id| id == workload.deployment));
        is_known
            && volume.is_data_folder()
            && workload.spec.kind == Kind::Worker
            && !workload.data.used.contains(&volume.destination)
    }

    /// A job with the data of a deployment needs the same disks as that one.
    async fn check_disks_of_source(&self, workload: &Workload, volume: &MountSpec) -> Result<(), RuntimeError> {
        let Some(one_off) = &workload.spec.one_off else { return Ok(()) };
        let source = Specification { name: one_off.source.clone(), ..Specification::clone(&workload.spec) };
        let Some(known) = self.known.lock().get(&key(&source, 0, volume)).cloned() else { return Ok(()) };
        let folder =
            self.reader.resolve(Path::new(&volume.source)).await.map_err(|error| unreadable(workload, volume, &error))?;
        for former in known.disk.iter().chain(&known.inner_disks) {
            if !folder.disk.iter().chain(&folder.inner_disks).any(|disk| disk.has_replaced(former)) {
                continue;
            }
            if !self.mount_points.is_accepted(&former.mount_point).await {
                return Err(RuntimeError::start(StartFailure::FileSystem, other_disk(&former.mount_point)));
            }
            self.forget_disk(former);
        }
        Ok(())
    }

    /// Two disks can swap their places at a boot, and only a user can tell that from a restored one.
    async fn check_same_disk(&self, key: &str, disk: &Disk) -> Result<(), String> {
        let former = self.known.lock().get(key).and_then(|known| known.disk.clone());
        let Some(former) = former.filter(|former| disk.has_replaced(former)) else { return Ok(()) };
        if !self.mount_points.is_accepted(&disk.mount_point).await {
            return Err(other_disk(&disk.mount_point));
        }
        self.forget_disk(&former);
        Ok(())
    }

    /// Fails if a disk inside the folder is missing or replaced. Returns the disks to remember.
    async fn check_inner_disks(&self, workload: &Workload, volume: &MountSpec, key: &str) -> Result<Vec<Disk>, RuntimeError> {
        let is_used = volume.is_data_folder() && workload.data.used.contains(&volume.destination);
        let own = self.known.lock().get(key).map(|known| known.inner_disks.clone());
        let starts_empty = self.starts_empty(workload, volume, key);
        let former = own.unwrap_or_else(|| self.inner_disks_of_others(&volume.source));
        let (mut absent, mut mounted) = (Vec::new(), Vec::new());
        for disk in former {
            let point = &disk.mount_point;
            let bare = Disk::absent(point.clone());
            if self.mount_points.is_mounted(point).await {
                mounted.push(disk);
            } else if disk == bare || starts_empty {
                // A user has chosen an empty start. The disk that returns would hide the files since then.
                absent.push(bare);
            } else if self.mount_points.is_accepted(point).await {
                self.forget_disk(&disk);
            } else {
                return Err(missing_disk(workload, volume, point, is_used));
            }
        }
        let current = match self.reader.resolve(Path::new(&volume.source)).await {
            Ok(folder) => folder.inner_disks,
            Err(_) if mounted.is_empty() => Vec::new(),
            Err(error) => return Err(unreadable(workload, volume, &error)),
        };
        for former in mounted.iter().filter(|former| is_used && current.iter().any(|disk| disk.has_replaced(former))) {
            if !self.mount_points.is_accepted(&former.mount_point).await {
                return Err(workload.missing_data(&describe(volume), &other_disk(&former.mount_point)));
            }
            self.forget_disk(former);
        }
        Ok([current, absent].concat())
    }

    /// What other slots know about a folder. A migration and a renamed worker need these disks too.
    fn inner_disks_of_others(&self, folder: &str) -> Vec<Disk> {
        let (known, end) = (self.known.lock(), format!(" {folder}"));
        let same = known.iter().filter(|(key, _)| *key == folder || key.ends_with(&end)).map(|(_, other)| other);
        same.max_by_key(|other| other.used_at).map_or_default(|other| other.inner_disks.clone())
    }

    /// One acceptance counts for all folders, because it uses up its file.
    fn forget_disk(&self, former: &Disk) {
        for known in self.known.lock().values_mut() {
            known.disk.take_if(|disk| disk == former);
            known.inner_disks.retain(|disk| disk != former);
        }
    }

    /// Remembers the unknown folders of an instance that runs already.
    pub(crate) async fn adopt(&self, spec: &Specification, slot: u32) {
        let mut found = Vec::new();
        for volume in spec.volumes.iter().filter(|volume| is_watched(volume)) {
            // The instance runs already, so only the mount point that this call remembers matters.
            self.mount_points.find_missing(&volume.source).await;
            let key = key(spec, slot, volume);
            let is_known = self.known.lock().contains_key(&key);
            if !is_known && let Ok(folder) = self.reader.resolve(Path::new(&volume.source)).await {
                found.push((key, folder));
            }
        }
        self.remember(found, None).await;
    }

    /// Replaces an error about the missing path of a used folder. Its advice to create the path would start the program empty.
    pub(crate) fn explain(workload: &Workload, error: RuntimeError) -> RuntimeError {
        let is_named = |volume: &&MountSpec| error.missing_path.as_ref() == Some(&volume.source);
        let mut used = workload.spec.volumes.iter().filter(|v| v.is_data_folder() && workload.data.used.contains(&v.destination));
        let named = used.find(is_named);
        named.map_or(error, |volume| missing(workload, volume))
    }

    async fn remember(&self, found: Vec<(String, Folder)>, deployment: Option<DeploymentId>) {
        if found.is_empty() {
            return;
        }
        for (key, Folder { identity, is_empty, disk, inner_disks, .. }) in found {
            let mut known = self.known.lock();
            known.insert(key, KnownFolder { identity, used_at: now(), had_content: !is_empty, disk, inner_disks, deployment });
            if known.len() > MAX_FOLDERS
                && let Some(oldest) = known.iter().min_by_key(|(_, folder)| folder.used_at).map(|(key, _)| key.clone())
            {
                known.remove(&oldest);
            }
        }
        self.known.save().await;
    }
}

/// Whether the agent checks the disk of a mount.
pub(crate) fn is_watched(volume: &MountSpec) -> bool {
    volume.is_data_folder()
        || volume.upload.is_none()
            && MountSpec { permission: Permission::ReadWrite, shared: false, ..volume.clone() }.is_data_folder()
}

/// A read-only or shared folder. It belongs to no slot, but the program still needs its content.
fn is_input(volume: &MountSpec) -> bool {
    is_watched(volume) && !volume.is_data_folder()
}

/// A folder that was empty too can simply have been created again, unless it is on another file system now.
fn lacks_disk(known: &KnownFolder, now: &Folder) -> bool {
    let has_moved = known.identity.file_system != now.identity.file_system;
    now.is_empty && known.identity != now.identity && (known.had_content || has_moved)
}

fn is_emptied_at_boot(volume: &MountSpec, folder: &Folder) -> bool {
    volume.create && (folder.is_in_memory || Path::new(&volume.source).starts_with("/tmp"))
}

fn missing_disk(workload: &Workload, volume: &MountSpec, point: &Path, is_used: bool) -> RuntimeError {
    let (what, file, point) = (describe(volume), point.join(ACCEPTANCE), point.display());
    let acceptance = format!("if that path is no mount point any more, create the file '{}'", file.display());
    if is_used {
        return workload.missing_data(&what, &format!("its disk is not mounted at '{point}' (mount it; {acceptance})"));
    }
    let node = &workload.data.node;
    let message = format!("the disk of {what} is not mounted at '{point}' on node '{node}': mount it; {acceptance}");
    RuntimeError::start(StartFailure::FileSystem, message)
}

fn other_disk(point: &Path) -> String {
    let file = point.join(ACCEPTANCE);
    format!("another disk is mounted at '{}' (if it has the data, create the file '{}')", point.display(), file.display())
}

fn replaced_input(workload: &Workload, volume: &MountSpec) -> RuntimeError {
    let message = format!(
        "{} is empty and new on node '{}': probably its disk is not mounted; mount it, or create a file in the folder to accept it",
        describe(volume),
        workload.data.node
    );
    RuntimeError::start(StartFailure::FileSystem, message)
}

fn key(spec: &Specification, slot: u32, volume: &MountSpec) -> String {
    if is_input(volume) { volume.source.clone() } else { format!("{}/{}/{slot} {}", spec.namespace, spec.name, volume.source) }
}

fn describe(volume: &MountSpec) -> String {
    format!("the folder '{}' at '{}'", volume.source, volume.destination)
}

fn missing(workload: &Workload, volume: &MountSpec) -> RuntimeError {
    workload.missing_data(&describe(volume), "its disk is not mounted, because the folder does not exist")
}

fn unreadable(workload: &Workload, volume: &MountSpec, error: &io::Error) -> RuntimeError {
    if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) {
        return missing(workload, volume);
    }
    let message =
        format!("cannot read {} on node '{}': {error}; check the mounts of the node", describe(volume), workload.data.node);
    RuntimeError::start(StartFailure::FileSystem, message)
}

fn read(path: &Path) -> io::Result<Folder> {
    let metadata = fs::metadata(path)?;
    let file_system = rustix::fs::statvfs(path)?.f_fsid;
    // A new ext4 file system contains `lost+found`. A file, and a folder that the agent may not list, count as not empty.
    let is_empty =
        fs::read_dir(path).is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(|e| e.file_name() == "lost+found")));
    let identity = Identity { file_system, inode: metadata.ino(), created: metadata.created().ok() };
    Ok(Folder { identity, is_empty, is_in_memory: is_in_memory(path), disk: Disk::of(path), inner_disks: Disk::inside(path) })
}
