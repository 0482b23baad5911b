//! Requests for backups and their targets. The paths contain only a [`Name`], which needs no encoding.

use reqwest::Method;
use ring_types::Name;

use super::send::Request;
use super::transfers::with_options;
use super::{Client, ClientError};
use crate::model::{
    AdoptCopy, Backup, BackupKey, BackupTarget, ClusterBackup, CreateBackup, CreateBackupTarget, DeleteBackups, RestoreVolume,
    RevisionReply, Transfer,
};

const TARGETS: &str = "/cluster/backup-targets";

impl Client {
    /// Lists the backups of a volume, oldest first. The volume need not exist. `node` reads the target.
    pub async fn backups(
        &self,
        namespace: &Name,
        name: &Name,
        target: Option<&str>,
        node: Option<&str>,
    ) -> Result<Vec<Backup>, ClientError> {
        let path = with_options(&format!("/backups/{namespace}/{name}"), &[("target", target), ("node", node)]);
        self.for_slow_route().call(Request::new(Method::GET, &path)).await
    }

    /// Starts a backup of a volume.
    pub async fn create_backup(&self, namespace: &Name, name: &Name, body: &CreateBackup) -> Result<Transfer, ClientError> {
        self.call(Request::new(Method::POST, &format!("/backups/{namespace}/{name}")).json(body)?).await
    }

    /// Starts a restore. The volume need not exist.
    pub async fn restore_volume(&self, namespace: &Name, name: &Name, body: &RestoreVolume) -> Result<Transfer, ClientError> {
        let path = format!("/backups/{namespace}/{name}/restore");
        self.for_slow_route().call(Request::new(Method::POST, &path).json(body)?).await
    }

    /// Deletes backups of a volume, and returns them.
    pub async fn delete_backups(&self, namespace: &Name, name: &Name, body: &DeleteBackups) -> Result<Vec<Backup>, ClientError> {
        let path = format!("/backups/{namespace}/{name}/delete");
        self.for_slow_route().call(Request::new(Method::POST, &path).json(body)?).await
    }

    /// Starts to give the name of a volume to a copy that a host already has. None if the volume keeps its own copy.
    pub async fn adopt_copy(&self, namespace: &Name, name: &Name, body: &AdoptCopy) -> Result<Option<Transfer>, ClientError> {
        let path = format!("/copies/{namespace}/{name}/adopt");
        self.for_slow_route().call(Request::new(Method::POST, &path).json(body)?).await
    }

    /// Returns the repository of a volume and its password.
    pub async fn backup_key(&self, namespace: &Name, name: &Name, target: Option<&str>) -> Result<BackupKey, ClientError> {
        let path = with_options(&format!("/backups/{namespace}/{name}/key"), &[("target", target)]);
        self.call(Request::new(Method::GET, &path)).await
    }

    /// Lists the targets, without their keys.
    pub async fn backup_targets(&self) -> Result<Vec<BackupTarget>, ClientError> {
        self.call(Request::new(Method::GET, TARGETS)).await
    }

    /// Creates or replaces a target.
    pub async fn create_backup_target(&self, body: &CreateBackupTarget) -> Result<BackupTarget, ClientError> {
        self.for_slow_route().call(Request::new(Method::POST, TARGETS).json(body)?).await
    }

    /// Deletes a target, but not its backups. With `force`, also if it is in use.
    pub async fn delete_backup_target(&self, name: &Name, force: bool) -> Result<RevisionReply, ClientError> {
        let path = with_options(&format!("{TARGETS}/{name}"), &[("force", force.then_some("true"))]);
        self.call(Request::new(Method::DELETE, &path)).await
    }

    /// Lets a restored cluster write to a target again.
    pub async fn resume_backup_target(&self, name: &Name) -> Result<BackupTarget, ClientError> {
        self.call(Request::new(Method::POST, &format!("{TARGETS}/{name}/resume"))).await
    }

    /// Requests a snapshot of the cluster in a target, or changes the schedule of the snapshots.
    pub async fn back_up_cluster(&self, target: &Name, body: &ClusterBackup) -> Result<BackupTarget, ClientError> {
        self.call(Request::new(Method::POST, &format!("{TARGETS}/{target}/snapshots")).json(body)?).await
    }
}
