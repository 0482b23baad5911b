//! Anonymous volumes that outlive their instance.
//!
//! An anonymous volume begins as the directory `volumes/NUMBER` of its instance. [`Storage::keep`] moves it to
//! `.volumes/INSTANCE-NUMBER` next to the instances, and leaves a link. Mounts follow the directory, so the instance may be
//! running. Later instances of the slot get the same link.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

use ring_runtime::{RuntimeError, Workload};
use ring_types::{InstanceId, MountSpec, Permission, Specification, VolumeDriver, VolumeKind};

use ring_support::files::sync_dir;

/// Directory of the storage. It is on the file system of the instances, so that a move is a rename.
const DIR: &str = ".volumes";

/// The kept anonymous volumes of one runtime.
#[derive(Clone, Debug)]
pub struct Storage {
    instances: PathBuf,
}

/// The writable anonymous volumes of a specification, with the numbers of their mounts.
pub fn anonymous_mounts(spec: &Specification) -> impl Iterator<Item = (usize, &MountSpec)> {
    let wanted = (VolumeKind::Volume, VolumeDriver::Local, Permission::ReadWrite);
    spec.volumes.iter().enumerate().filter(move |(_, v)| (v.kind, v.driver, v.permission) == wanted && v.source.is_empty())
}

impl Storage {
    /// `instances` contains one directory for each instance, with the id as its name.
    pub fn new(instances: &Path) -> Self {
        Self { instances: instances.to_owned() }
    }

    /// Checks that all slot volumes of a workload exist.
    pub fn check(&self, workload: &Workload) -> Result<(), RuntimeError> {
        let exists = |name: &str| self.path(name).is_some_and(|path| path.is_dir());
        let Some((destination, name)) = workload.data.slot_volumes.iter().find(|(_, name)| !exists(name)) else { return Ok(()) };
        let cause = format!("its directory below {} was deleted, or its disk is not mounted", self.dir().display());
        Err(workload.missing_slot_volume(destination, name, &cause))
    }

    /// Links the slot volumes of a workload into the directory of its instance.
    pub fn link_slot_volumes(&self, workload: &Workload) -> io::Result<()> {
        anonymous_mounts(&workload.spec).try_for_each(|(number, volume)| {
            let name = workload.slot_volume(&volume.destination);
            name.map_or(Ok(()), |name| link(&self.volume(workload.instance, number), name))
        })
    }

    /// Returns the storage name of a mount, after it has moved the volume out of the instance. `create` makes a missing volume.
    pub fn keep(&self, instance: InstanceId, number: usize, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<String> {
        let volume = self.volume(instance, number);
        if let Some(name) = fs::read_link(&volume).ok().as_deref().and_then(Path::file_name) {
            return Ok(name.to_string_lossy().into_owned());
        }
        let name = format!("{instance}-{number}");
        let kept = self.dir().join(&name);
        // The storage exists if a crash interrupted an earlier call after the move.
        if !kept.is_dir() {
            create(&volume)?;
            DirBuilder::new().mode(0o711).recursive(true).create(self.dir())?;
            fs::rename(&volume, &kept)?;
            sync_dir(&self.dir())?;
            sync_dir(&self.instances)?;
        }
        link(&volume, &name).map(|()| name)
    }

    /// Deletes one volume. Succeeds when it does not exist.
    pub fn delete(&self, name: &str) -> io::Result<()> {
        self.path(name).map_or(Ok(()), |path| ring_runtime::remove_all(&path))
    }

    /// Deletes the volumes that began in this instance.
    pub fn delete_created_by(&self, instance: InstanceId) -> io::Result<()> {
        let names =
            fs::read_dir(self.dir()).into_iter().flatten().flatten().filter_map(|entry| entry.file_name().into_string().ok());
        names.filter(|name| creator(name) == Some(instance)).try_for_each(|name| self.delete(&name))
    }

    fn dir(&self) -> PathBuf {
        self.instances.join(DIR)
    }

    fn volume(&self, instance: InstanceId, number: usize) -> PathBuf {
        self.instances.join(instance.to_string()).join("volumes").join(number.to_string())
    }

    /// None for a name of another form. It could lead out of the directory.
    fn path(&self, name: &str) -> Option<PathBuf> {
        creator(name).map(|_| self.dir().join(name))
    }
}

fn creator(name: &str) -> Option<InstanceId> {
    let (instance, number) = name.rsplit_once('-')?;
    number.parse::<usize>().ok().and(instance.parse().ok())
}

fn link(volume: &Path, name: &str) -> io::Result<()> {
    let parent = volume.parent().ok_or(io::ErrorKind::InvalidInput)?;
    DirBuilder::new().mode(0o711).recursive(true).create(parent)?;
    match symlink(Path::new("../..").join(DIR).join(name), volume) {
        // An interrupted preparation has made this link.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && volume.is_symlink() => Ok(()),
        linked => linked.and_then(|()| sync_dir(parent)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_move_loses_no_data() {
        let root = tempfile::tempdir().unwrap();
        let (storage, instance) = (Storage::new(root.path()), "00000000-0000-0000-0000-000000000001".parse().unwrap());
        let (volume, create) = (storage.volume(instance, 2), |path: &Path| fs::create_dir_all(path));
        let name = storage.keep(instance, 2, create).unwrap();
        fs::write(volume.join("page"), "kept").unwrap();
        fs::remove_file(&volume).unwrap();
        assert_eq!(storage.keep(instance, 2, create).unwrap(), name);
        assert_eq!(fs::read_to_string(volume.join("page")).unwrap(), "kept");
    }

    #[test]
    fn a_name_cannot_lead_out_of_the_storage() {
        let root = tempfile::tempdir().unwrap();
        for dir in [DIR, "other-1"] {
            fs::create_dir(root.path().join(dir)).unwrap();
        }
        for name in ["../other-1", "..", ""] {
            Storage::new(root.path()).delete(name).unwrap();
        }
        assert!(root.path().join("other-1").exists() && root.path().join(DIR).exists());
    }
}
