//! Directories with the data of named volumes.

use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use ring_support::files::sync_dir;
use ring_types::{Name, VolumeId};

use crate::Workload;

/// Directory of volumes that are stored by id. No namespace name can begin with a full stop.
const BY_ID: &str = ".by-id";

/// The data of one local volume on a host.
///
/// The data belongs to the volume's id, so that a later volume with the same namespace and name never sees it. Volumes without an
/// id store their data by namespace and name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredVolume {
    /// Id of the volume, if its data is stored by id.
    pub id: Option<VolumeId>,
    /// Namespace of the volume.
    pub namespace: Name,
    /// Name of the volume.
    pub name: Name,
}

/// The place of a volume's data on this host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeFolder {
    pub path: PathBuf,
    /// The configuration of the node names the storage, so the volume cannot move.
    pub is_external: bool,
}

/// The file with the [`ring_types::CopyMark`] of a volume. It is beside the folder, so that no instance and no copy sees it.
pub fn mark_file(folder: &Path) -> PathBuf {
    folder.with_file_name(format!(".{}.ring", folder.file_name().unwrap_or_default().display()))
}

/// The folders of all volumes below `volumes`.
pub fn volume_dirs(volumes: &Path) -> io::Result<Vec<PathBuf>> {
    let folders = |dir: &Path| match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(dir_error("read", dir, error)),
        Ok(entries) => Ok(entries.flatten().map(|entry| entry.path()).filter(|path| path.is_dir()).collect()),
    };
    Ok(folders(volumes)?.iter().map(|group| folders(group)).collect::<io::Result<Vec<_>>>()?.concat())
}

/// Makes a new directory and its new parents survive a loss of power.
pub fn sync_with_parents(dir: &Path) -> io::Result<()> {
    // All runtimes create at most two parents, and the third one contains their name.
    dir.ancestors().take(4).filter(|folder| !folder.as_os_str().is_empty()).try_for_each(sync_dir)
}

fn dir_error(verb: &str, dir: &Path, error: io::Error) -> io::Error {
    let cause = ring_types::without_error_number(&error.to_string()).to_lowercase();
    io::Error::new(error.kind(), format!("cannot {verb} {}: {cause}: check the folder and its disk", dir.display()))
}

impl StoredVolume {
    /// The directory of this volume. `volumes` is the directory for all volumes of a runtime.
    pub fn dir(&self, volumes: &Path) -> PathBuf {
        match self.id {
            Some(id) => volumes.join(BY_ID).join(id.to_string()),
            None => volumes.join(self.namespace.as_str()).join(self.name.as_str()),
        }
    }

    /// The directory of this volume, if it exists.
    pub fn find_dir(&self, volumes: &Path) -> io::Result<Option<VolumeFolder>> {
        let path = self.dir(volumes);
        let exists = path.try_exists().map_err(|error| dir_error("read", &path, error))?;
        Ok(exists.then_some(VolumeFolder { path, is_external: false }))
    }

    /// Creates the directory of this volume durably. Fails when it exists.
    pub fn create_dir(&self, volumes: &Path) -> io::Result<PathBuf> {
        let dir = self.dir(volumes);
        let create = || {
            fs::DirBuilder::new().mode(0o711).recursive(true).create(dir.parent().unwrap_or(volumes))?;
            fs::DirBuilder::new().mode(0o755).create(&dir)?;
            sync_with_parents(&dir)
        };
        create().map_err(|error| dir_error("create", &dir, error))?;
        Ok(dir)
    }

    /// Deletes the directory of this volume with its content. Succeeds when it does not exist.
    ///
    /// # Errors
    /// File system errors. Another call can delete the rest.
    pub fn delete_dir(&self, volumes: &Path) -> io::Result<()> {
        let dir = self.dir(volumes);
        crate::remove_all(&dir)?;
        fs::remove_file(mark_file(&dir))
            .or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }
}

impl fmt::Display for StoredVolume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl Workload {
    /// The stored data of the volume that this workload mounts by `name`.
    pub fn stored_volume(&self, name: Name) -> StoredVolume {
        StoredVolume { id: self.volume_ids.get(name.as_str()).copied(), namespace: self.spec.namespace.clone(), name }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn volume(id: Option<&str>) -> StoredVolume {
        let name = |text| Name::new(text).unwrap();
        StoredVolume { id: id.map(|id| id.parse().unwrap()), namespace: name("shop"), name: name("data") }
    }

    #[test]
    fn volumes_of_one_name_have_directories_of_their_own() {
        let root = Path::new("/v");
        let (one, two) = ("00000000-0000-0000-0000-000000000001", "00000000-0000-0000-0000-000000000002");
        assert_eq!(volume(Some(one)).dir(root), Path::new("/v/.by-id").join(one));
        assert_ne!(volume(Some(one)).dir(root), volume(Some(two)).dir(root));
        assert_eq!(volume(None).dir(root), Path::new("/v/shop/data"));
    }

    #[test]
    fn deletion_removes_the_data_of_one_volume() {
        let temp = tempfile::tempdir().unwrap();
        let (old, new) = (volume(None), volume(Some("00000000-0000-0000-0000-000000000001")));
        for one in [&old, &new] {
            fs::create_dir_all(one.dir(temp.path()).join("below")).unwrap();
        }
        new.delete_dir(temp.path()).unwrap();
        new.delete_dir(temp.path()).unwrap();
        assert!(!new.dir(temp.path()).exists() && old.dir(temp.path()).join("below").exists());
    }
}
