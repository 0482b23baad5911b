//! The record that a data directory belongs to a cluster. It lies outside of that directory, whose disk can be missing.

use std::io;
use std::net::{IpAddr, UdpSocket};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use ring_types::ClusterId;
use serde::{Deserialize, Serialize};

use crate::paths::Paths;
use crate::private::write_private;

/// The identity that a data directory had at its last start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownNode {
    pub data_dir: String,
    pub cluster: ClusterId,
    pub name: String,
    /// The address of a control node, if the host has had it on an interface. Behind NAT, it has not.
    #[serde(default)]
    pub address: Option<IpAddr>,
    /// The file system and the inode of the directory that contains the data directory.
    #[serde(default)]
    parent: String,
}

impl KnownNode {
    /// The problem and the next step, if the data directory has the data of another cluster now.
    pub fn other_cluster(&self, paths: &Paths, found: ClusterId) -> Option<String> {
        (found != self.cluster).then(|| {
            format!(
                "{} has the data of cluster {found} instead of {}: mount the right disk, or delete {} to accept this data",
                paths.data_dir.display(),
                self.cluster,
                Self::file(paths).display()
            )
        })
    }

    /// The file for the data directory of these paths.
    pub fn file(paths: &Paths) -> PathBuf {
        // FNV-1a. The hash must stay the same in all releases.
        let path = normal(&paths.data_dir);
        let hash = path
            .as_os_str()
            .as_bytes()
            .iter()
            .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
        paths.nodes_dir().join(format!("{hash:016x}.toml"))
    }

    /// Reads the record. None if the data directory has never had an identity.
    ///
    /// # Errors
    /// The file exists, but is not readable.
    pub fn load(paths: &Paths) -> io::Result<Option<Self>> {
        Self::read(&Self::file(paths))
    }

    /// Describes a node of this host in another data directory, with the next step. The setting of the directory is then probably
    /// wrong.
    pub fn elsewhere(paths: &Paths) -> Option<String> {
        let mut files = std::fs::read_dir(paths.nodes_dir()).ok()?.flatten().map(|entry| entry.path());
        let (file, Self { name, data_dir, .. }) = files.find_map(|file| {
            let known = Self::read(&file).ok()??;
            (file != Self::file(paths) && !known.was_deleted(Path::new(&known.data_dir))).then_some((file, known))
        })?;
        Some(format!(
            "{} belongs to no cluster, but {data_dir} had the data of '{name}': correct RING_DATA_DIR or move the data, or delete {} to \
             start as a new host",
            paths.data_dir.display(),
            file.display()
        ))
    }

    fn read(file: &Path) -> io::Result<Option<Self>> {
        match std::fs::read_to_string(file) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
            text => toml::from_str(&text?).map(Some).map_err(|error| io::Error::other(error.message().to_owned())),
        }
    }

    /// Records the identity of the data directory. `address` is that of its control node.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn remember(paths: &Paths, cluster: ClusterId, name: &str, address: Option<IpAddr>) -> io::Result<()> {
        let before = Self::load(paths).ok().flatten();
        let address = address.filter(|now| is_local(*now) || before.as_ref().is_some_and(|before| before.address == Some(*now)));
        let dir = normal(&paths.data_dir);
        let now =
            Self { data_dir: dir.display().to_string(), cluster, name: name.to_owned(), address, parent: parent_identity(&dir) };
        if before.as_ref() == Some(&now) {
            return Ok(());
        }
        let text = toml::to_string(&now).map_err(io::Error::other)?;
        write_private(&Self::file(paths), &format!("# ring does not create a new cluster in this data directory.\n{text}"))
    }

    /// Whether a user has deleted the data directory of a cluster that no other host can reach. A missing disk leaves an empty
    /// mount point, or changes the directory above.
    pub fn was_deleted(&self, data_dir: &Path) -> bool {
        let is_gone = data_dir.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
        is_gone && self.address.is_some_and(|address| address.is_loopback()) && self.parent == parent_identity(&normal(data_dir))
    }

    /// Describes the loss of the address of a control node, with the next step.
    pub fn lost_address(&self) -> Option<String> {
        let address = self.address.filter(|address| !is_local(*address))?;
        Some(format!(
            "this host no longer has the address {address}, at which the cluster expects its control node; restore the address, or \
             stop ring and run once: ring server start --advertise NEW-IP"
        ))
    }
}

fn is_local(address: IpAddr) -> bool {
    !UdpSocket::bind((address, 0)).is_err_and(|error| error.kind() == io::ErrorKind::AddrNotAvailable)
}

/// Links stay, because the target of one can be on the missing disk.
fn normal(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).components().collect()
}

fn parent_identity(dir: &Path) -> String {
    let identity =
        |parent: &Path| Some(format!("{:x}:{}", rustix::fs::statvfs(parent).ok()?.f_fsid, parent.metadata().ok()?.ino()));
    dir.parent().and_then(identity).unwrap_or_default()
}
