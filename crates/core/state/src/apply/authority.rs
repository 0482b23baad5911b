//! Commands for the rotation of the certificate authority.

use std::sync::Arc;

use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{CaConfirm, CaPhase, CaRotation, CaStep, ClusterMeta, NewCa, Reply, Row, RowKey};

impl Tx<'_> {
    pub(super) fn rotate_ca(&mut self, request: &NewCa) -> CommandResult {
        if self.state.ca_rotation().is_some() {
            return Err(reason!(CaRotationRunning));
        }
        self.put(Row::CaRotation(Arc::new(CaRotation {
            id: self.revision,
            certificate: request.certificate.clone(),
            key_sealed: request.key_sealed.clone(),
            phase: CaPhase::Trust,
            started_at: self.at,
            members: Vec::new(),
            nodes: Vec::new(),
            version: self.revision,
        })));
        Ok(Reply::Done)
    }

    /// Skips confirmations of another phase, which come from hosts with outdated information.
    pub(super) fn confirm_ca(&mut self, request: &CaConfirm) -> CommandResult {
        let Some(current) = self.state.ca_rotation().filter(|r| r.id == request.rotation && r.phase == request.phase) else {
            return Ok(Reply::Planned { skipped: 1 });
        };
        let mut rotation = CaRotation::clone(current);
        rotation.members.extend(request.members.iter().filter(|id| self.state.member(**id).is_some()));
        rotation.nodes.extend(request.nodes.iter().filter(|id| self.state.node(**id).is_some()));
        rotation.members.sort_unstable();
        rotation.members.dedup();
        rotation.nodes.sort_unstable();
        rotation.nodes.dedup();
        if (&rotation.members, &rotation.nodes) != (&current.members, &current.nodes) {
            rotation.version = self.revision;
            self.put(Row::CaRotation(Arc::new(rotation)));
        }
        Ok(Reply::Planned { skipped: 0 })
    }

    pub(super) fn step_ca(&mut self, request: &CaStep) -> CommandResult {
        let Some(current) = self.state.ca_rotation().filter(|r| r.id == request.rotation && r.phase == request.phase).cloned()
        else {
            return Err(reason!(CaRotationAdvanced));
        };
        let (members, nodes) = self.state.unconfirmed_hosts();
        if !request.force && members.len() + nodes.len() > 0 {
            return Err(reason!(CaRotationUnconfirmed, count = members.len() + nodes.len()));
        }
        match current.phase {
            CaPhase::Trust => {
                let next = CaRotation {
                    phase: CaPhase::Renew,
                    members: Vec::new(),
                    nodes: Vec::new(),
                    version: self.revision,
                    ..CaRotation::clone(&current)
                };
                self.put(Row::CaRotation(Arc::new(next)));
            }
            CaPhase::Renew => {
                let Some(meta) = self.state.meta().cloned() else { return Ok(Reply::Done) };
                let (ca_certificate, ca_key_sealed) = (current.certificate.clone(), current.key_sealed.clone());
                self.put(Row::Meta(Arc::new(ClusterMeta { ca_certificate, ca_key_sealed, ..ClusterMeta::clone(&meta) })));
                self.delete(RowKey::CaRotation);
            }
        }
        Ok(Reply::Done)
    }
}
