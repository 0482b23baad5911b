//! Rotation of the certificate authority. Hosts trust both authorities during the rotation.
//!
//! First all hosts learn the new authority. Then all hosts receive new certificates. Finally the old authority is removed.

use std::sync::Arc;

use ring_types::{MemberId, NodeId, Revision, Timestamp};

use crate::{ClusterMeta, MemberState, State};

/// Phase of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CaPhase {
    /// All hosts learn to trust the new authority. The old one still signs.
    Trust,
    /// All hosts receive a certificate from the new authority.
    Renew,
}

/// A running rotation. There is at most one.
#[derive(Clone, PartialEq, Eq)]
pub struct CaRotation {
    /// Index of the log entry that started the rotation.
    pub id: Revision,
    /// Certificate of the new authority, PEM.
    pub certificate: String,
    /// Key of the new authority, encrypted with the secret key of the cluster.
    pub key_sealed: Vec<u8>,
    /// Current phase.
    pub phase: CaPhase,
    /// Start time.
    pub started_at: Timestamp,
    /// Control nodes that have completed the phase, by id.
    pub members: Vec<MemberId>,
    /// Nodes that have completed the phase, by id. Nodes in the process of a control node count with that control node.
    pub nodes: Vec<NodeId>,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl std::fmt::Debug for CaRotation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CaRotation").field("id", &self.id).field("phase", &self.phase).finish_non_exhaustive()
    }
}

/// A new certificate authority.
#[derive(Clone, PartialEq, Eq)]
pub struct NewCa {
    /// Its certificate, PEM.
    pub certificate: String,
    /// Its key, encrypted with the secret key of the cluster.
    pub key_sealed: Vec<u8>,
}

impl std::fmt::Debug for NewCa {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NewCa(..)")
    }
}

/// A confirmation that hosts have completed a phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaConfirm {
    pub rotation: Revision,
    /// The completed phase.
    pub phase: CaPhase,
    /// Control nodes.
    pub members: Vec<MemberId>,
    pub nodes: Vec<NodeId>,
}

/// The end of a phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CaStep {
    pub rotation: Revision,
    /// The phase to end.
    pub phase: CaPhase,
    /// Ends the phase although hosts are missing. Those hosts must join again.
    pub force: bool,
}

impl State {
    /// The running rotation of the certificate authority.
    pub fn ca_rotation(&self) -> Option<&Arc<CaRotation>> {
        self.ca_rotation.as_ref()
    }

    /// Control nodes and nodes that have not completed the current phase.
    pub fn unconfirmed_hosts(&self) -> (Vec<MemberId>, Vec<NodeId>) {
        let Some(rotation) = &self.ca_rotation else { return (Vec::new(), Vec::new()) };
        let removed = |id: &MemberId| self.member(*id).is_none_or(|member| member.state == MemberState::Removed);
        let done = |id: &MemberId| rotation.members.contains(id) || removed(id);
        let members = self.members().map(|member| member.id).filter(|id| !done(id)).collect();
        let with_member = |node: &Arc<crate::Node>| node.member.is_some_and(|id| !removed(&id));
        let nodes = self.nodes().filter(|node| !with_member(node)).map(|node| node.id);
        (members, nodes.filter(|id| rotation.nodes.binary_search(id).is_err()).collect())
    }

    /// Certificates of all trusted authorities, PEM. The first one signs.
    pub fn authorities(&self) -> Vec<&str> {
        let current = self.meta().map(|meta: &Arc<ClusterMeta>| meta.ca_certificate.as_str());
        let rotation = self.ca_rotation.as_ref();
        let next = rotation.map(|rotation| rotation.certificate.as_str());
        let both = [current, next].into_iter().flatten();
        if rotation.is_some_and(|rotation| rotation.phase == CaPhase::Renew) { both.rev().collect() } else { both.collect() }
    }

    /// Certificate and encrypted key of the authority that signs.
    pub fn signing_authority(&self) -> Option<(&str, &[u8])> {
        let renewing = self.ca_rotation.as_ref().filter(|rotation| rotation.phase == CaPhase::Renew);
        let next = renewing.map(|rotation| (rotation.certificate.as_str(), rotation.key_sealed.as_slice()));
        next.or_else(|| self.meta().map(|meta| (meta.ca_certificate.as_str(), meta.ca_key_sealed.as_slice())))
    }
}
