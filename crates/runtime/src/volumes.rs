//! Directories with the data of named volumes.

use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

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

impl StoredVolume {
    /// The directory of this volume. `volumes` is the directory for all volumes of a runtime.
    pub fn dir(&self, volumes: &Path) -> PathBuf {
        match self.id {
            Some(id) => volumes.join(BY_ID).join(id.to_string()),
            None => volumes.join(self.namespace.as_str()).join(self.name.as_str()),
        }
    }

    /// Deletes the directory of this volume with its content. Succeeds when it does not exist.
    ///
    /// # Errors
    /// File system errors. Another call can delete the rest.
    pub fn delete_dir(&self, volumes: &Path) -> io::Result<()> {
        match fs::remove_dir_all(self.dir(volumes)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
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
