//! Errors when a host creates or joins a cluster, starts, or runs.

use std::net::SocketAddr;
use std::path::PathBuf;

use ring_ca::pki::{JoinTokenError, PkiError};
use ring_ca::tls::DialError;
use ring_store::StoreError;
use ring_types::MemberId;

use crate::services::EnrolError;

/// The reason why a host cannot create, join or run a part of a cluster.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The directory of stored images is unreadable.
    #[error(transparent)]
    Images(#[from] ring_image_store::Error),
    /// The threads of Raft and of the cluster port cannot start.
    #[error("cannot start the threads of the control node: {0}; check the limits for processes and open files")]
    Threads(std::io::Error),
    /// The data directory already belongs to a cluster.
    #[error("{} already belongs to a cluster (as '{name}'): start the host with `ring server start` or `ring agent start`, or use another --data-dir; a node that the cluster has removed joins with `--replace {name}`", dir.display())]
    AlreadyJoined {
        /// The data directory.
        dir: PathBuf,
        /// The name of the host in that cluster.
        name: String,
    },
    /// A replacement would overwrite the identity of another node.
    #[error("{} belongs to '{name}', not to '{wanted}': delete its folder `identity` to give up '{name}', or use another --data-dir", dir.display())]
    OtherNode {
        /// The data directory.
        dir: PathBuf,
        /// The name of the host in its cluster.
        name: String,
        /// The node to replace.
        wanted: String,
    },
    /// An agent or a control node uses the data directory.
    #[error("{} is in use: stop ring on this host first", .0.display())]
    InUse(PathBuf),
    /// The data directory is a copy of the one of a control node. A restart would not help.
    #[error("this data directory is a copy of control node '{name}', and does not start: {why}")]
    Copy {
        /// The name of the control node.
        name: String,
        /// The evidence.
        why: String,
    },
    /// The snapshot does not have the node to replace.
    #[error("--replace: the snapshot has no node '{name}'; its nodes are: {known}")]
    UnknownNode {
        /// The requested name or id.
        name: String,
        /// The names of all nodes.
        known: String,
    },
    /// The data directory belongs to no cluster.
    #[error("{} belongs to no cluster yet: join one with `ring cluster join ADDRESS --token TOKEN`", .0.display())]
    NotJoined(PathBuf),
    /// The data directory belongs to an agent.
    #[error("{} is the data directory of an agent: use the data directory of a control node", .0.display())]
    NotControl(PathBuf),
    /// No user has this name.
    #[error("user '{0}' not found")]
    UserNotFound(String),
    /// The host joined with another role.
    #[error("this host joined as {has}, not as {wanted}: use `{instead}`")]
    WrongRole {
        /// The current role.
        has: &'static str,
        /// The role that the command needs.
        wanted: &'static str,
        /// The command for the current role.
        instead: &'static str,
    },
    /// The creation of a cluster was interrupted.
    #[error("cluster creation in {} was interrupted: delete the directory and try again", .0.display())]
    IncompleteCluster(PathBuf),
    /// The join token is invalid.
    #[error(transparent)]
    Token(#[from] JoinTokenError),
    /// The configuration forbids a migration.
    #[error(
        "this program needs a new data format, and server.upgrade.hold forbids that: start the previous program, or save a snapshot \
         and remove the key; the data is unchanged"
    )]
    FormatHeld,
    /// The cluster rejected this host.
    #[error("the cluster rejected this host: {0}")]
    Rejected(String),
    /// No control node answered.
    #[error("no control node answered: {0}")]
    Unreachable(String),
    /// A connection to a control node failed.
    #[error(transparent)]
    Dial(#[from] DialError),
    /// The name of the host is invalid.
    #[error("the name '{name}' {why}: set another name with --name")]
    Name {
        name: String,
        /// The reason.
        why: ring_types::NameError,
    },
    /// The host cannot listen on an address.
    #[error("cannot listen on {address}")]
    Listen {
        address: SocketAddr,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The address of this host for other hosts is unknown or invalid.
    #[error("cannot determine the address of this host: {0}; set it with --advertise")]
    Advertise(String),
    /// The secret key is missing.
    #[error("the secret key is missing: set RING_SECRET_KEY, or restore the file {}", .0.display())]
    NoSecretKey(PathBuf),
    /// The secret key belongs to another cluster.
    #[error("the secret key of this host belongs to another cluster: set RING_SECRET_KEY to the right key, or restore the file {}", .0.display())]
    WrongSecretKey(PathBuf),
    /// A problem with certificates or keys.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// The node on this control node's host was not admitted.
    #[error(transparent)]
    Enrol(#[from] EnrolError),
    /// The store cannot be opened or has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The cluster has removed this control node. A restart would not help.
    #[error("control node {id} ('{name}') was removed from its cluster ({says}) and is shutting down; workloads keep running")]
    Removed {
        /// The id of the control node.
        id: MemberId,
        /// The name of the control node.
        name: String,
        /// The source of this information.
        says: String,
    },
    /// The snapshot cannot be restored.
    #[error(transparent)]
    Backup(#[from] ring_store::BackupError),
    /// The secret key does not decrypt the snapshot.
    #[error("the secret key belongs to another cluster than the snapshot; no data was written")]
    SnapshotKey,
    /// The control node cannot recover the cluster.
    #[error("control node {id} cannot recover its cluster: {why}")]
    CannotRecover {
        /// The id of the control node.
        id: MemberId,
        /// The reason.
        why: &'static str,
    },
    /// An internal task stopped unexpectedly.
    #[error("internal task stopped unexpectedly: {0}")]
    TaskStopped(&'static str),
    /// The cluster sent an invalid or unexpected reply.
    #[error("unexpected reply from the cluster: {0}")]
    UnexpectedReply(String),
    /// The certificate of the REST API is unusable.
    #[error("the certificate of the REST API cannot be used: check server.tls in the configuration")]
    ApiCertificate(#[source] PkiError),
    /// The password could not be hashed.
    #[error("cannot hash the password: {0}")]
    Password(String),
}
