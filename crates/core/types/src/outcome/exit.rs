//! Exit statuses of instances.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::outcome::status::words;
use crate::{NodeId, Timestamp};

/// The recorded end of one instance. ring never guesses it: without a reliable record, the outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExitStatus {
    /// How the instance ended.
    pub outcome: ExitOutcome,
    /// When the process started; `None` if it did not start.
    pub started_at: Option<Timestamp>,
    /// When the instance ended, as the runtime recorded it. For an unknown exit, when ring detected it.
    pub finished_at: Timestamp,
    /// The node that ran the instance.
    pub node: NodeId,
}

/// How an instance ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExitOutcome {
    /// The process returned this exit code.
    Code(i32),
    /// A signal ended the process.
    Signal {
        /// Signal number.
        signal: i32,
        /// The kernel ended the process for lack of memory.
        oom_killed: bool,
    },
    /// The process certainly never started.
    NotStarted {
        /// The step that failed.
        cause: StartFailure,
        /// The message of the runtime, for people.
        message: String,
    },
    /// The runtime could not execute the command. A retry does not help.
    CommandError {
        /// The exit code that a shell returns: 127 for a missing program, 126 for a file that is not executable.
        code: i32,
        /// The message of the runtime, for people.
        message: String,
    },
    /// The instance may have run. Its exit status cannot be determined.
    Unknown(UnknownExit),
}

/// Why a process never started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StartFailure {
    /// The image does not exist in the registry, or on the node with pull policy `Never`.
    ImageNotFound,
    /// The image could not be pulled. A retry can help.
    ImagePull,
    /// The runtime could not create or start the instance.
    Create,
    /// The network could not be created, or a port is in use.
    Network,
    /// A secret, config or credential is missing or unusable.
    Config,
    /// A mount or the disk failed.
    FileSystem,
    /// The instance was stopped before its process started.
    Cancelled,
    /// The node was lost or removed before its claim was granted.
    NodeGone,
    /// Any other failure.
    Other,
}

words!(StartFailure {
    ImageNotFound = "image_not_found",
    ImagePull = "image_pull",
    Create = "create",
    Network = "network",
    Config = "config",
    FileSystem = "file_system",
    Cancelled = "cancelled",
    NodeGone = "node_gone",
    Other = "other",
});

/// Why an exit status is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UnknownExit {
    /// The node did not return within its grace period.
    NodeLost,
    /// The node was removed from the cluster.
    NodeRemoved,
    /// The ledger of the agent is missing.
    LedgerLost,
    /// The runtime has no record of the instance or of its end. For example, its container was removed by hand, or the engine was
    /// killed before it stored the exit status.
    InstanceVanished,
    /// The virtual machine disappeared or restarted before it reported an exit status.
    VmLost,
    /// The host went down while the instance ran, and kept no record of the end.
    HostRestarted,
    /// The cluster was restored or recovered before the start of the instance was confirmed.
    ClusterRestored,
}

impl UnknownExit {
    /// The value of `reason` fields.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NodeLost => "node_lost",
            Self::NodeRemoved => "node_removed",
            Self::LedgerLost => "ledger_lost",
            Self::InstanceVanished => "instance_vanished",
            Self::VmLost => "vm_lost",
            Self::HostRestarted => "host_restarted",
            Self::ClusterRestored => "cluster_restored",
        }
    }
}

impl ExitStatus {
    /// True if the process ended with exit code 0.
    pub fn success(&self) -> bool {
        self.outcome == ExitOutcome::Code(0)
    }

    /// True if the node can still return and report the real end.
    pub const fn may_be_corrected(&self) -> bool {
        matches!(self.outcome, ExitOutcome::Unknown(UnknownExit::NodeLost | UnknownExit::ClusterRestored))
    }

    /// The exit code that a shell shows: the code itself, or 128 plus the signal. `None` if nothing ran or the status is unknown.
    pub fn code(&self) -> Option<i32> {
        match self.outcome {
            ExitOutcome::Code(code) | ExitOutcome::CommandError { code, .. } => Some(code),
            ExitOutcome::Signal { signal, .. } => Some(128 + signal),
            ExitOutcome::NotStarted { .. } | ExitOutcome::Unknown(_) => None,
        }
    }
}
