//! The first log entry of a new incarnation, and the halt that can precede it.

use std::sync::Arc;

use ring_types::{Epoch, ExitOutcome, ExitStatus, Generation, InstanceState, Kind, MemberId, NodeStatus, UnknownExit};

use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::reason;
use crate::{
    ClusterMeta, Deployment, Drill, EventKind, EventLevel, Halt, Instance, LostChange, Member, MemberState, NewIncarnation, Node,
    NodeHost, RefusalReason, Reply, Roster, Row, Standing,
};

/// Added to epochs and generations for each incarnation, so that they exceed all values of the previous incarnation. No instance changes that often,
/// and no node registers that often.
const INCARNATION_GAP: u64 = 1_000_000;

impl Tx<'_> {
    pub(super) fn begin_incarnation(&mut self, request: &NewIncarnation) -> CommandResult {
        let meta = self.meta()?;
        if request.generation.number() <= meta.generation.number() {
            return Err(reason!(GenerationNotNewer, generation = meta.generation));
        }
        let first = self.state.next_incarnation_member();
        let known = self.state.member(request.member).cloned();
        if known.is_none() && request.member < first {
            return Err(reason!(MemberIdReused, id = request.member));
        }
        let next = if known.is_some() { first } else { request.member.next() };
        let drill = || Drill { vacant: self.state.nodes().map(|node| node.id).collect(), released: Vec::new() };
        self.put(Row::Meta(Arc::new(ClusterMeta {
            generation: request.generation,
            first_member: first,
            next_member: next,
            drill: request.drill.then(drill).or_else(|| meta.drill.clone()),
            halt: None,
            ..ClusterMeta::clone(&meta)
        })));
        if !request.keeps_members {
            self.reset_members(request);
        } else if let Some(halt) = &meta.halt {
            // The halt itself removes none, because it needs their quorum.
            let was_removed = |id: &MemberId| *id != request.member && !halt.keeps_member(*id);
            for id in self.state.members().map(|member| member.id).filter(was_removed).collect::<Vec<_>>() {
                self.remove_member(id)?;
            }
        }
        if request.revokes_access {
            self.revoke_all_access()?;
        }
        self.doubt_nodes(request)?;
        // A copy that is restored a second time skips the incarnation of its first restore, which agents have seen.
        self.supersede_assignments(INCARNATION_GAP * (request.generation.number() - meta.generation.number()));
        self.skip_restored_times();
        self.abandon_transfers();
        if request.hosts_lost || request.drill {
            self.lose_all_nodes(request.drill);
        }
        if !request.hosts_lost || request.drill {
            self.suspend_targets();
        }
        Ok(Reply::Done)
    }

    /// The remaining control nodes have the whole state, so a doubt would protect nothing from their agents.
    fn doubt_nodes(&mut self, request: &NewIncarnation) -> Result<(), RefusalReason> {
        for node in self.state.nodes().cloned().collect::<Vec<_>>() {
            let is_control_node = node.member.is_some_and(|member| !self.state.is_removed_member(member));
            let is_in_doubt = request.revokes_access && !is_control_node;
            let standing = if is_in_doubt { Standing::Unconfirmed } else { Standing::Confirmed };
            self.edit_node(node.id, |node| node.host.standing = Some(standing))?;
        }
        Ok(())
    }

    pub(super) fn repeat_lost_changes(&mut self, roster: &Roster) -> CommandResult {
        for change in self.state.lost_changes(roster) {
            match change {
                LostChange::Removed(id) => self.remove_node(id).map(drop)?,
                LostChange::Replaced(id, key) => {
                    // A later roster can still show a further change.
                    let standing = self.node(id)?.host.standing;
                    self.change_host(
                        id,
                        NodeHost { key: Some(key), replaced_at: Some(roster.at), standing, ..NodeHost::default() },
                    )?;
                }
            }
        }
        Ok(Reply::Done)
    }

    /// Keeps the latest evidence.
    pub(super) fn halt(&mut self, halt: &Halt) -> CommandResult {
        let meta = self.meta()?;
        if meta.halt.as_ref().is_none_or(|known| halt.is_later_than(known)) {
            self.put(Row::Meta(Arc::new(ClusterMeta { halt: Some(halt.clone()), ..ClusterMeta::clone(&meta) })));
        }
        Ok(Reply::Done)
    }

    fn lose_all_nodes(&mut self, is_drill: bool) {
        for node in self.state.nodes().cloned().collect::<Vec<_>>() {
            self.put_node(Node { held: false, ..Node::clone(&node) }, NodeStatus::Lost);
        }
        // The new host of a node would start the instances that are still assigned to it.
        for instance in self.state.instances().filter(|i| is_drill && i.state.is_live()).cloned().collect::<Vec<_>>() {
            self.mark_lost(&instance, UnknownExit::ClusterRestored);
        }
    }

    /// Returns false if the deployment was not on hold.
    pub(super) fn release_from_drill(&mut self, deployment: &Deployment) -> bool {
        let was_held = self.state.is_held_for_drill(deployment);
        if was_held {
            self.edit_drill(|drill| drill.released.push(deployment.name_in_drill()));
            self.reopen_verdict(deployment.id);
        }
        was_held
    }

    pub(super) fn edit_drill(&mut self, edit: impl FnOnce(&mut Drill)) {
        if let Some(meta) = self.state.meta().filter(|meta| meta.drill.is_some()) {
            let mut meta = ClusterMeta::clone(meta);
            meta.drill.as_mut().map(edit);
            self.put(Row::Meta(Arc::new(meta)));
        }
    }

    /// Stores the only control node and marks all others as removed.
    fn reset_members(&mut self, request: &NewIncarnation) {
        let others: Vec<_> = self.state.members().filter(|m| m.id != request.member).cloned().collect();
        for other in others.iter().filter(|m| m.state != MemberState::Removed) {
            let removed = Member { state: MemberState::Removed, version: self.revision, ..Member::clone(other) };
            self.put(Row::Member(Arc::new(removed)));
        }
        let joined_at = self.state.member(request.member).map_or(self.at, |known| known.joined_at);
        self.put(Row::Member(Arc::new(Member {
            id: request.member,
            name: request.name.clone(),
            address: request.address.clone(),
            api_address: request.api_address.clone(),
            state: MemberState::Active,
            joined_at,
            version: self.revision,
        })));
    }

    /// Raises epochs and generations, so that agents accept the new assignments. Jobs that may already have started are not
    /// started again.
    fn supersede_assignments(&mut self, gap: u64) {
        let nodes: Vec<_> = self.state.nodes().cloned().collect();
        for node in nodes {
            let epoch = Epoch(node.epoch.0 + gap);
            self.put(Row::Node(Arc::new(Node { epoch, version: self.revision, ..Node::clone(&node) })));
        }
        let live: Vec<_> = self.state.instances().filter(|i| i.state.is_live()).cloned().collect();
        for instance in live {
            let job = self.state.deployment(instance.deployment).is_some_and(|d| d.spec.kind == Kind::Job);
            let mut after = Instance::clone(&instance);
            after.generation = Generation(after.generation.0 + gap);
            if instance.state == InstanceState::Assigned {
                // The node may have claimed the instance after the snapshot. Then its report counts.
                after.claim = self.state.node(after.node).map(|node| node.epoch);
            }
            if job && instance.state == InstanceState::Assigned {
                let outcome = ExitOutcome::Unknown(UnknownExit::ClusterRestored);
                after.state = InstanceState::Lost;
                after.exit = Some(Box::new(ExitStatus { outcome, started_at: None, finished_at: self.at, node: after.node }));
                let message = "the cluster was restored, and this attempt may have started before".to_owned();
                self.event(after.deployment, EventLevel::Error, EventKind::InstanceLost, EventSubject::instance(&after), message);
            }
            self.put_instance(after);
        }
    }
}
