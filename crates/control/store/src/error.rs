//! Errors of the store.

use std::fmt;
use std::path::PathBuf;

use ring_types::{ClusterId, ClusterIncarnation, DataFormat, MemberId};

/// The store cannot start, or it has stopped permanently.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process uses the directory.
    #[error("{path} is in use by another process: stop the other ring server, or give this one its own data directory")]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another cluster or member.
    #[error(
        "{path} belongs to member {found_member} of cluster {found_cluster}, not to member {member} of cluster {cluster}: \
         start with the data directory of this host, or with an empty one"
    )]
    WrongOwner {
        /// The directory.
        path: PathBuf,
        /// The cluster of the directory.
        found_cluster: ClusterId,
        /// The member of the directory.
        found_member: MemberId,
        /// The expected cluster.
        cluster: ClusterId,
        /// The expected member.
        member: MemberId,
    },
    /// A later release has written the directory.
    #[error(
        "{path} has data format {found}, but this program has format {}: start this control node with the release of the other \
         control nodes; the data is unchanged",
        DataFormat::CURRENT
    )]
    NewerFormat {
        /// The directory.
        path: PathBuf,
        /// The format of the directory.
        found: DataFormat,
    },
    /// The data has an older format, and cannot be converted.
    #[error(
        "cannot migrate {path} to data format {}: {cause}; the data is unchanged, so start the previous program",
        DataFormat::CURRENT
    )]
    Migration {
        /// The directory.
        path: PathBuf,
        /// The reason.
        cause: String,
    },
    /// The directory already contains a cluster.
    #[error("{path} already has a cluster: use an empty directory to create a new one")]
    NotEmpty {
        /// The directory.
        path: PathBuf,
    },
    /// The data is damaged.
    #[error(
        "the data in {path} is damaged: {cause}. Keep a copy, remove this control node from the cluster, and join it again. \
         To keep its node and volumes, use a token from `ring cluster token create --role control --replace NODE`"
    )]
    Damaged {
        /// The directory.
        path: PathBuf,
        /// The damage.
        cause: String,
    },
    /// The member has another history than the cluster, and needs [`crate::Store::set_aside`].
    #[error("this control node has another history than the cluster: {cause}")]
    Diverged {
        /// The evidence.
        cause: String,
    },
    /// A recovery has kept this member, which needs [`crate::Store::set_aside`].
    #[error("the cluster was recovered, and continues with generation {generation}")]
    Superseded {
        /// The new incarnation.
        generation: ClusterIncarnation,
    },
    /// A disk operation failed.
    #[error("cannot {action} {path}: {cause}")]
    Disk {
        /// The operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The system error.
        cause: String,
    },
    /// Replication stopped after a storage error or an internal error.
    #[error("replication has stopped: {cause}")]
    Raft {
        /// The reason.
        cause: String,
    },
    /// Another key has encrypted the data.
    #[error(
        "the secret key does not fit the data in {path}: set RING_SECRET_KEY to the key of this cluster, or restore the file secret-key"
    )]
    WrongKey {
        /// The data directory.
        path: PathBuf,
    },
    /// The configuration is invalid.
    #[error("invalid store configuration: {cause}")]
    Config {
        /// The reason.
        cause: String,
    },
    /// The first log entry of the cluster could not be written.
    #[error("the cluster could not be initialised: {cause}")]
    Bootstrap {
        /// The reason.
        cause: String,
    },
    /// The store was shut down.
    #[error("the store was shut down")]
    Shutdown,
}

/// A member that does not respond.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MissingMember {
    pub id: MemberId,
    /// Name of the member.
    pub name: String,
    /// Address of its cluster port.
    pub address: String,
}

impl fmt::Display for MissingMember {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name, self.address)
    }
}

fn listed(missing: &[MissingMember]) -> String {
    if missing.is_empty() {
        return "no leader was elected in time".to_owned();
    }
    let names: Vec<_> = missing.iter().map(ToString::to_string).collect();
    format!("no response from {}", names.join(", "))
}

/// A command was not committed, or its result is unknown.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ProposeError {
    /// Too few members respond. The command has no effect.
    #[error("the cluster has no quorum: {}", listed(missing))]
    NoQuorum {
        /// The members that do not respond.
        missing: Vec<MissingMember>,
    },
    /// The leader did not respond in time. The command may still be applied. A retry with the same request id returns its result.
    #[error("no response in time, and the change may still happen{}: check the result, or retry with the same Idempotency-Key",
        if missing.is_empty() { String::new() } else { format!(" ({})", listed(missing)) })]
    Unknown {
        /// The members that do not respond.
        missing: Vec<MissingMember>,
    },
    /// The command exceeds the size limit of log entries.
    #[error("the command has {size} bytes, but the limit is {limit}")]
    TooLarge {
        /// Size of the command.
        size: usize,
        limit: usize,
    },
    /// The store is shutting down.
    #[error("this control node is shutting down")]
    Shutdown,
    /// The store has failed, and the process has to exit.
    #[error(transparent)]
    Storage(#[from] StoreError),
}

/// A linearizable read failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReadError {
    /// Too few members respond.
    #[error("the cluster has no quorum: {}", listed(missing))]
    NoQuorum {
        /// The members that do not respond.
        missing: Vec<MissingMember>,
    },
    /// The store is shutting down.
    #[error("this control node is shutting down")]
    Shutdown,
    /// The store has failed, and the process has to exit.
    #[error(transparent)]
    Storage(#[from] StoreError),
}

/// The membership was not changed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum MemberError {
    /// Too few members respond.
    #[error("the cluster has no quorum: {}", listed(missing))]
    NoQuorum {
        /// The members that do not respond.
        missing: Vec<MissingMember>,
    },
    /// Another membership change is running.
    #[error("another membership change is running: try again when it has finished")]
    Busy,
    /// The control node is not a member.
    #[error("control node {0} is not a member")]
    NotMember(MemberId),
    /// The member has not received enough of the log yet.
    #[error("control node {id} is missing {}: promote it when it has caught up", ring_types::counted(.behind, "log entry"))]
    Behind {
        id: MemberId,
        /// Number of missing log entries.
        behind: u64,
    },
    /// Too few of the new voters respond. After the change, the cluster could write nothing.
    #[error("{0}")]
    LosesQuorum(String),
    /// The change is invalid, for example because it leaves no voter.
    #[error("{0}")]
    Invalid(String),
    /// No response arrived in time. The change may still happen.
    #[error("no response in time, and the change may still happen: check `ring cluster status`")]
    Unknown,
    /// The store is shutting down.
    #[error("this control node is shutting down")]
    Shutdown,
    /// The store has failed, and the process has to exit.
    #[error(transparent)]
    Storage(#[from] StoreError),
}
