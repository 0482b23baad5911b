//! The words and messages of transfers, which copy the data of volumes.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::{ClusterId, Name, RuntimeKind, StoredBackup, Timestamp, VolumeId};

/// The source and the destination of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferKind {
    /// From one node to another one.
    Move,
    /// From a client to a node.
    Import,
    /// From a node to a backup target.
    Backup,
    /// From a backup target to a node.
    Restore,
}

words!(TransferKind { Move = "move", Import = "import", Backup = "backup", Restore = "restore" });

/// The phase of a transfer. It only moves forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferPhase {
    /// Other transfers of the same node come first.
    Queued,
    /// The instances that mount the volumes still run.
    Copying,
    /// These instances stop, and no other one starts.
    Stopping,
    /// No instance can write, so the last changes are copied.
    Final,
    /// The copy is complete and in use.
    Succeeded,
    /// The volumes are unchanged.
    Failed,
}

words!(TransferPhase {
    Queued = "queued",
    Copying = "copying",
    Stopping = "stopping",
    Final = "final",
    Succeeded = "succeeded",
    Failed = "failed",
});

impl TransferPhase {
    /// The transfer has no result yet.
    pub fn is_open(self) -> bool {
        self < Self::Succeeded
    }
}

/// A message of an agent about a volume stream. Each one is the JSON content of one message on the channel for standard error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeNote {
    /// Precedes the data of an export or a move. `bytes` counts contents, and `disk` allocated blocks.
    Size { runtime: RuntimeKind, bytes: u64, disk: u64 },
    /// Of a backup or restore, each second. `total` is 0 while it is unknown.
    Progress { bytes: u64, total: u64 },
    /// The cause of a wait for the target has changed. It is empty when the work continues.
    Waiting { cause: String },
    /// One pass of a move is on the disk of the destination.
    Applied,
    /// Follows the archive. `changed` files were written or deleted while the node read them.
    Exported { changed: u64 },
    /// A new or listed backup.
    Backup(StoredBackup),
    /// Precedes an error that a damaged repository has caused.
    Damage,
    /// The folder of the target is on a mount that the cluster does not know yet. `depth` counts the components of its path.
    Mount { depth: u32 },
}

/// The input of the source of a move that requests a pass while instances still write.
pub const LIVE_PASS: u8 = b'l';
/// The input that requests the last pass.
pub const FINAL_PASS: u8 = b'f';

/// Part of the name under which a restore keeps the former volume.
pub const REPLACED_VOLUME_MARK: &str = ".before-";

/// The file beside the data of a volume. It outlives the state, so an old snapshot cannot start a copy that was replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyMark {
    pub cluster: ClusterId,
    pub id: VolumeId,
    pub namespace: Name,
    /// The name that the copy has, or had until it was replaced.
    pub name: Name,
    /// The identity of the data, which a move continues.
    pub content: Option<VolumeId>,
    /// The time at which the copy got its name.
    pub since: Option<Timestamp>,
    /// Identifies the replacement that has taken the name, or was about to.
    pub replaced_by: Option<VolumeId>,
}

impl CopyMark {
    /// The successor of the copy, unless the state knows what became of it.
    pub fn unknown_successor(&self, known: &[VolumeId]) -> Option<VolumeId> {
        self.replaced_by.filter(|id| !known.contains(id))
    }
}
