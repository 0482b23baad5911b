//! Turns a stored backup target into the keys and the password that open one of its repositories.

use ring_backup::Target;
use ring_ca::pki::{SealError, SecretKey};
use ring_proto::Wire as _;
use ring_proto::agent::v1::volume_stream::Work;
use ring_proto::agent::v1::{BackupRepository, VolumeData};
use ring_state::BackupTarget;
use ring_types::{BackupLocation, Name, NodeId, StoredBackup, VolumeNote};

use crate::cluster::{Cluster, Result};
use crate::stream::Stream;

/// The login of a bucket. Both keys are empty for a folder.
#[derive(Clone, Default)]
pub struct BucketKeys {
    pub access_key: String,
    pub secret_key: String,
}

impl BucketKeys {
    /// Encrypts the keys for one target.
    pub fn seal(&self, secret: &SecretKey, target: &Name) -> std::result::Result<Vec<u8>, SealError> {
        let clear = serde_json::to_vec(&(&self.access_key, &self.secret_key)).map_err(|_| SealError::Seal)?;
        secret.seal(&context(target), &clear)
    }

    pub(crate) fn open(secret: &SecretKey, target: &BackupTarget) -> Result<Self> {
        let clear = secret.open(&context(&target.name), &target.sealed).ok();
        let (access_key, secret_key) = clear.and_then(|clear| serde_json::from_slice(&clear).ok()).ok_or_else(|| {
            format!("cannot decrypt the keys of backup target '{}'; create it again with --replace", target.name)
        })?;
        Ok(Self { access_key, secret_key })
    }

    pub(crate) fn for_location(self, location: BackupLocation) -> Target {
        let Self { access_key, secret_key } = self;
        match location {
            BackupLocation::Folder { path } => Target::Folder(path.into()),
            BackupLocation::Bucket { endpoint, bucket, prefix, region } => Target::Bucket {
                endpoint,
                bucket,
                prefix,
                region,
                access_key,
                secret_key,
                session_token: None,
                authority: None,
                virtual_hosts: false,
            },
        }
    }
}

fn context(target: &Name) -> String {
    format!("backup-target/{target}")
}

/// Writes, reads and deletes a small object from this host.
pub async fn verify_target(location: BackupLocation, keys: BucketKeys) -> Result<()> {
    let verified = tokio::task::spawn_blocking(move || keys.for_location(location).verify()).await;
    verified.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

impl Cluster {
    pub(crate) fn repository(&self, target: &str, namespace: &Name, name: &Name) -> Result<BackupRepository> {
        let state = self.store.local_state();
        let target = state.existing_target(target).map_err(|reason| reason.to_string())?;
        let BucketKeys { access_key, secret_key } = BucketKeys::open(&self.secret, target)?;
        let path = BackupLocation::volume_repository(namespace, name);
        let password = self.secret.backup_password(&path);
        Ok(BackupRepository { location: Some(target.location.to_wire()), path, password, access_key, secret_key })
    }

    /// The backups of a volume, the oldest first. A node reads them, because a folder need not exist on control nodes.
    pub async fn list_backups(&self, node: NodeId, target: &str, namespace: &Name, name: &Name) -> Result<Vec<StoredBackup>> {
        let volume = VolumeData { volume_id: String::new(), namespace: namespace.to_string(), name: name.to_string() };
        let mut stream = Stream::open(self, node, volume, Work::List(self.repository(target, namespace, name)?)).await?;
        let mut backups = Vec::new();
        while let Some(note) = stream.note().await? {
            if let VolumeNote::Backup(backup) = note {
                backups.push(backup);
            }
        }
        Ok(backups)
    }
}
