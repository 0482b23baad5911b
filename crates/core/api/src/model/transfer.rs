//! Transfers of the data of volumes, and the status of a volume.

use ring_types::{BackupMode, Span, Timestamp, TransferId, TransferKind, TransferPhase};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::BackupStatus;

/// A move, import, backup or restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Transfer {
    /// Id.
    pub id: TransferId,
    /// Determines the meaning of `from` and `to`.
    pub kind: TransferKind,
    /// A transfer ends as `succeeded` or `failed`.
    pub phase: TransferPhase,
    /// Namespace of the volumes.
    pub namespace: String,
    /// A move includes all volumes that instances mount together.
    pub volumes: Vec<String>,
    /// Name of a node or a backup target. Empty for an import.
    pub from: String,
    /// Name of a node or a backup target.
    pub to: String,
    /// Copied so far. The later passes of a move can exceed `total_bytes`.
    pub bytes: u64,
    /// 0 while it is unknown.
    pub total_bytes: u64,
    /// The cause of a failure or of a wait.
    pub message: String,
    /// Id of the stored or restored backup. A restore without one adopts a copy that its node already has.
    pub backup: Option<String>,
    /// The volume that has the data from before a restore.
    pub kept_as: Option<String>,
    /// The node of `kept_as` is lost or removed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub kept_is_lost: bool,
    /// Doubts about the backup. Only the reply to the start of a restore has them.
    #[serde(flatten)]
    pub warnings: super::Warnings,
    /// The effects on data and availability. Only the reply to the start of a move or a restore has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<ring_types::Consequence>,
    /// Time of the request.
    pub created_at: Timestamp,
    /// The instances that mount the volumes were told to stop at this time.
    pub stopped_at: Option<Timestamp>,
    /// Absent while the transfer has no result.
    pub ended_at: Option<Timestamp>,
}

impl Transfer {
    /// A queued transfer without volumes.
    pub fn new(id: TransferId, kind: TransferKind, created_at: Timestamp) -> Self {
        Self {
            id,
            kind,
            phase: TransferPhase::Queued,
            namespace: String::new(),
            volumes: Vec::new(),
            from: String::new(),
            to: String::new(),
            bytes: 0,
            total_bytes: 0,
            message: String::new(),
            backup: None,
            warnings: super::Warnings::default(),
            consequences: Vec::new(),
            kept_as: None,
            kept_is_lost: false,
            created_at,
            stopped_at: None,
            ended_at: None,
        }
    }
}

/// The request of `POST /volumes/{id}/move`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct MoveVolume {
    /// Name or id of the destination. Without it, ring selects a node.
    pub node: Option<String>,
    /// The move fails if it keeps the instances stopped for longer. The default is 2 minutes.
    pub max_downtime: Option<Span>,
}

/// The size and the backups of a local volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct VolumeStatus {
    /// Namespace of the volume.
    pub namespace: String,
    /// Name of the volume.
    pub name: String,
    /// Allocated on the node, at its last measurement. Only with `sizes=true`, and if the node knows it.
    pub size_bytes: Option<u64>,
    /// The volume had data, and its node is lost or removed. With `sizes=true`, also if its node cannot find the data.
    pub lost: bool,
    /// The node should have data, but has not confirmed this. Nodes are asked only with `sizes=true`.
    #[serde(default)]
    pub unconfirmed: bool,
    /// The cluster was restored from a snapshot, after which another copy has replaced this one.
    #[serde(default)]
    pub outdated: bool,
    /// One sentence for people if the data is lost, missing or outdated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// An instance has mounted the volume, or an import or restore has filled it.
    #[serde(default)]
    pub used: bool,
    /// Absent without a policy and without an earlier backup.
    pub backup: Option<BackupStatus>,
    /// The mode in the field `backup` of a mount. Absent without a policy.
    pub backup_mode: Option<BackupMode>,
    /// The transfer in progress.
    pub transfer: Option<Transfer>,
}
