//! Volumes and encrypted registry passwords.

use std::collections::BTreeMap;

use ring_types::{KeyId, Name, NodeId, Revision, Timestamp, VolumeDriver, VolumeId};

/// A named volume. The row contains the location of the data, which is on a node or a file server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    pub id: VolumeId,
    pub namespace: Name,
    pub name: Name,
    /// Type of the storage.
    pub driver: VolumeDriver,
    /// Location on a file server, `server:/path`.
    pub source: Option<String>,
    pub labels: BTreeMap<String, String>,
    /// The node with the data of a local volume. All instances that mount the volume run there. None until the first one is
    /// placed.
    pub node: Option<NodeId>,
    /// Hosts store the data under the volume id. False for data that they store under namespace and name.
    pub stored_by_id: bool,
    /// An instance may have run with the volume, so its node must not create it again.
    pub used: bool,
    pub backups: Option<crate::BackupRecord>,
    pub lineage: crate::Lineage,
    pub retention: Option<crate::AcceptedRetention>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// A registry password from a manifest. The encryption authenticates namespace and name of the deployment.
#[derive(Clone, PartialEq, Eq)]
pub struct RegistryPassword {
    /// Nonce and ciphertext.
    pub sealed: Vec<u8>,
    /// The data key that encrypted the password.
    pub key: KeyId,
    /// Identifies equal passwords without decryption, since each encryption gives different bytes. The digest is useless without
    /// the secret key of the cluster.
    pub digest: [u8; 32],
}

impl std::fmt::Debug for RegistryPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RegistryPassword(..)")
    }
}

/// Data for a new volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateVolume {
    pub id: VolumeId,
    /// Namespace. It is created if it does not exist.
    pub namespace: Name,
    pub name: Name,
    /// Type of the storage.
    pub driver: VolumeDriver,
    /// Location on a file server, `server:/path`.
    pub source: Option<String>,
    pub labels: BTreeMap<String, String>,
    /// The node that already has the data of a local volume.
    pub node: Option<NodeId>,
}
