//! The host behind a node. A certificate names a node, but a copy of the data directory has the same certificate. So the state
//! also records which host runs the agent, and decides when another host may follow it.

use std::collections::BTreeMap;

use ring_types::{
    Epoch, JoinTokenId, MemberId, Name, NodeId, NodeInfo, NodeStatus, RequestId, Revision, Span, Timestamp, VolumeId,
};

use crate::commands::refusal::reason;
use crate::{Node, RefusalReason, Roster, Standing, State, Table};

/// A rejected copy counts as a problem of the node for this time. The copy stops, so no later event could end the problem.
const COPY_SHOWN_FOR: Span = Span::seconds(24 * 3600);

/// The SHA-256 of the public key in the certificate of a host.
pub type KeyDigest = [u8; 32];

/// Digests of properties that a copy of a data directory does not share with its original.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HostFingerprint {
    /// The machine and the file with the key of the host. A reboot keeps this value.
    pub machine: u64,
    /// The running kernel and its network namespace.
    pub boot: u64,
    /// The running kernel and the file with the key. Two runs with the same value use one directory, which has a lock.
    pub directory: u64,
}

/// What the cluster knows about the host of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHost {
    /// The only key that the node accepts. None accepts each certificate of the node, until a host replaces it.
    pub key: Option<KeyDigest>,
    /// The host of the current registration. None if its agent reports no fingerprint.
    pub fingerprint: Option<HostFingerprint>,
    /// The ledger of the agent may miss what happened to instances that were claimed before this epoch.
    pub ledger_since: Epoch,
    /// The latest rejected copy of the data directory.
    pub copy: Option<RejectedCopy>,
    /// When this host has taken the place of another one.
    pub replaced_at: Option<Timestamp>,
    /// None if the host has joined in this incarnation.
    pub standing: Option<Standing>,
}

/// A host that has presented the identity of a node without being its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedCopy {
    /// The IP address from which it connected.
    pub address: String,
    /// Time of the rejection.
    pub at: Timestamp,
}

/// A change of the host of a node, or of the data on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostCommand {
    /// Registers an agent if its host may run the node. The reply contains the epoch.
    Register(Box<Registration>),
    /// Gives an existing or removed node to a host.
    Replace(ReplaceNode),
    /// Records that a copy of the data directory was rejected.
    NoteCopy {
        node: NodeId,
        /// The IP address of the copy.
        address: String,
    },
    /// Deletes the record of a volume whose data its node has deleted. No later volume looks for this data.
    DeleteEmptyVolume {
        id: VolumeId,
        /// Deletes the record even if a deployment mounts the volume.
        force: bool,
    },
    /// The host has the mark of a volume in this version, or any host has one that proves the volume to be outdated.
    NoteMark { id: VolumeId, version: Revision, is_outdated: bool },
    /// Lets an outdated volume start. `successor` is the copy that its mark names.
    AcceptCopy { id: VolumeId, successor: Option<VolumeId> },
    /// Halts the cluster, because a host is ahead of it.
    Halt(crate::Halt),
    /// Removes and replaces nodes again, as the roster of an agent shows it.
    RepeatLostChanges(Roster),
}

/// The request of an agent to run a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub node: NodeId,
    /// Id of the agent run.
    pub run: RequestId,
    /// Resources, runtimes and labels of the node.
    pub info: NodeInfo,
    /// The key with which the agent has connected.
    pub key: KeyDigest,
    /// None if the agent has sent none.
    pub fingerprint: Option<HostFingerprint>,
    /// The earlier runs that the data directory records.
    pub earlier_runs: Vec<AgentRun>,
}

/// One run of an agent, from its start to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AgentRun {
    /// Id of the run.
    pub id: RequestId,
    /// The run has recorded its end, so the directory contains all its writes. A copy from a running agent lacks this mark.
    pub closed: bool,
}

/// A host continues as a node, with its name, data and instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaceNode {
    /// A join token for this node. None for the host of a control node, which has proved its right in another way.
    pub token: Option<JoinTokenId>,
    pub node: NodeId,
    /// The name for a removed node whose name the state no longer has.
    pub name: Name,
    /// The key of the host. Certificates with other keys become useless.
    pub key: KeyDigest,
    /// The control node on the same host.
    pub member: Option<MemberId>,
    /// Additional labels.
    pub labels: BTreeMap<String, String>,
}

/// Whether the ledger of an admitted agent contains all that earlier runs have done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LedgerState {
    Complete,
    Uncertain,
}

impl Node {
    /// Whether a certificate with this key belongs to the current host of the node.
    pub fn accepts_key(&self, key: &KeyDigest) -> bool {
        self.host.key.is_none_or(|own| own == *key)
    }

    /// The copy of the data directory that was rejected during the last day.
    pub fn recent_copy(&self, now: Timestamp) -> Option<&RejectedCopy> {
        self.host.copy.as_ref().filter(|copy| now < copy.at + COPY_SHOWN_FOR)
    }

    /// Decides whether the host of a registration may run this node now.
    pub(crate) fn admit(&self, request: &Registration) -> Result<LedgerState, RefusalReason> {
        if !self.accepts_key(&request.key) {
            return Err(reason!(NodeReplaced, node = self.name));
        }
        if self.awaits_admission() {
            return Err(reason!(NodeUnconfirmed, node = self.name));
        }
        let Some(known) = self.host.fingerprint.filter(|_| self.boot != request.run) else { return Ok(LedgerState::Complete) };
        let is_silent = self.status != NodeStatus::Ready;
        let Some(new) = request.fingerprint else {
            return if is_silent { Ok(LedgerState::Complete) } else { Err(reason!(WaitsUntilUnreachable, node = self.name)) };
        };
        let previous = request.earlier_runs.iter().find(|run| run.id == self.boot);
        let is_closed = previous.is_some_and(|run| run.closed);
        if new.directory == known.directory {
            return Ok(if previous.is_some() { LedgerState::Complete } else { LedgerState::Uncertain });
        }
        // A reboot, or a directory that was moved within its host. A cloned disk can look the same, so the previous run has to
        // be silent. After a crash, the directory cannot be told from a backup of the running host.
        if new.machine == known.machine || (is_closed && new.boot == known.boot) {
            let ledger = if is_closed { LedgerState::Complete } else { LedgerState::Uncertain };
            return if is_silent { Ok(ledger) } else { Err(reason!(WaitsUntilUnreachable, node = self.name)) };
        }
        if !is_closed {
            // Volumes that were copied with the directory may be old, so only an administrator can accept them.
            return Err(reason!(DataDirectoryCopied, node = self.name));
        }
        // The directory has moved to another machine. The instances on the former one may still run during the grace period.
        if self.status == NodeStatus::Lost || self.held {
            Ok(LedgerState::Uncertain)
        } else {
            Err(reason!(WaitsUntilLost, node = self.name))
        }
    }
}

impl State {
    /// Checks that a host may continue as a node. `member` is the control node on that host.
    ///
    /// # Errors
    /// [`RefusalReason`] if the cluster knows nothing about the node, or if its former host is still a control node.
    pub fn check_replacement(&self, id: NodeId, member: Option<MemberId>) -> Result<(), RefusalReason> {
        let Some(node) = self.node(id) else {
            return if self.was_node(id) { Ok(()) } else { Err(RefusalReason::not_found(Table::Node, id)) };
        };
        let other = node.member.filter(|id| Some(*id) != member && !self.is_removed_member(*id));
        other
            .and_then(|id| self.member(id))
            .map_or(Ok(()), |former| Err(reason!(HostIsControlNode, node = node.name, member = former.name)))
    }
}
