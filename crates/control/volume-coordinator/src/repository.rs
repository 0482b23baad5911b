//! Turns a stored backup target into the keys and the password that open one of its repositories.

use ring_ca::pki::{SealError, SecretKey};
use ring_proto::Wire as _;
use ring_proto::agent::v1::volume_stream::{Forget, Work};
use ring_proto::agent::v1::{BackupRepository, VolumeData};
use ring_restic::Target;
use ring_state::{BackupCommand, BackupTarget, Volume};
use ring_types::{BackupLocation, BucketOptions, Name, NodeId, StoredBackup, VolumeNote};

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

    pub(crate) fn for_location(self, location: BackupLocation, options: BucketOptions) -> Target {
        Target::at(location, options, self.access_key, self.secret_key)
    }
}

fn context(target: &Name) -> String {
    format!("backup-target/{target}")
}

/// Writes, reads and deletes a small object from this host.
pub async fn verify_target(location: BackupLocation, options: BucketOptions, keys: BucketKeys) -> Result<()> {
    let verified = tokio::task::spawn_blocking(move || keys.for_location(location, options).verify()).await;
    verified.map_err(|error| error.to_string())?.map_err(|error| error.to_string())
}

impl Cluster {
    pub(crate) fn repository(&self, target: &str, namespace: &Name, name: &Name) -> Result<BackupRepository> {
        let state = self.store.local_state();
        let target = state.existing_target(target).map_err(|reason| reason.to_string())?;
        let BucketKeys { access_key, secret_key } = BucketKeys::open(&self.secret, target)?;
        let path = BackupLocation::volume_repository(namespace, name);
        let password = self.secret.backup_password(&path);
        let (location, options) = (Some(target.location.to_wire()), Some(target.options.to_wire()));
        Ok(BackupRepository { location, options, path, password, access_key, secret_key, mount_depth: target.mount_depth })
    }

    /// The backups of a volume, the oldest first. A node reads them, because a folder need not exist on control nodes.
    pub async fn list_backups(&self, node: NodeId, target: &str, namespace: &Name, name: &Name) -> Result<Vec<StoredBackup>> {
        // A backup that ends during the list need not be in it, so the record is read first.
        let known = self.store.local_state().volume_named(namespace, name).cloned();
        let work = Work::List(self.repository(target, namespace, name)?);
        let mut stream = Stream::open(self, node, without_data(namespace, name), work).await?;
        let mut backups = Vec::new();
        while let Some(note) = stream.note().await? {
            if let VolumeNote::Backup(backup) = note {
                backups.push(backup);
            }
        }
        // Another node can have another folder.
        if let Some(volume) = known.filter(|volume| volume.node == Some(node)) {
            self.note_deletion(&volume, target, &backups).await;
        }
        Ok(backups)
    }

    /// Corrects the time of the last backup if the target no longer has it. The next list repeats a failed correction.
    async fn note_deletion(&self, volume: &Volume, target: &str, stored: &[StoredBackup]) {
        let newest = volume.backups.as_ref().filter(|record| record.target == target).and_then(|record| record.newest.clone());
        if let Some((backup, name)) = newest.filter(|id| stored.iter().all(|one| one.id != *id)).zip(Name::new(target).ok()) {
            let before = stored.iter().rfind(|one| one.content() == volume.lineage.content).map(|one| one.time);
            let _ = self.propose(BackupCommand::NoteDeleted { name, volume: volume.id, backup, before }).await;
        }
    }

    /// Deletes backups by their full ids.
    pub async fn delete_backups(
        &self,
        node: NodeId,
        target: &str,
        (namespace, name): (&Name, &Name),
        ids: Vec<String>,
    ) -> Result<()> {
        let work = Work::Forget(Forget { repository: Some(self.repository(target, namespace, name)?), backups: ids });
        Stream::open(self, node, without_data(namespace, name), work).await?.finish().await
    }
}

fn without_data(namespace: &Name, name: &Name) -> VolumeData {
    VolumeData { namespace: namespace.to_string(), name: name.to_string(), ..VolumeData::default() }
}
