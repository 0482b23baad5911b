//! Commands for hosts: join tokens, control nodes and nodes.

use std::sync::Arc;

use ring_types::ingress::IngressSettings;
use ring_types::{
    ClusterIncarnation, DataFormat, Epoch, JoinTokenId, MemberId, Name, NodeId, NodeInfo, NodeStatus, RequestId, SubjectKind,
    TimelineKind, Timestamp,
};

use super::timeline::Happening;
use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::{
    Bootstrap, ClusterMeta, Drain, EnrolMember, EnrolNode, EventLevel, FormatRow, JoinRole, JoinToken, Member, MemberState,
    NewUser, Node, NodeChange, NodeHost, NodeUpdate, RefusalReason, Remains, Reply, Role, Row, RowKey, Subject, Table,
};

impl Tx<'_> {
    pub(super) fn bootstrap(&mut self, request: &Bootstrap) -> CommandResult {
        if self.state.meta().is_some() {
            return Err(reason!(AlreadyInitialised));
        }
        let meta = ClusterMeta {
            cluster: request.cluster,
            created_at: self.at,
            next_member: MemberId(2),
            ca_certificate: request.ca_certificate.clone(),
            ca_key_sealed: request.ca_key_sealed.clone(),
            generation: ClusterIncarnation::FIRST,
            first_member: MemberId(0),
            network_enabled: true,
            address_plan: None,
            ingress: IngressSettings::default(),
            acme_account: None,
            remains: Remains::default(),
            dns_zones: Vec::new(),
            drill: None,
            halt: None,
        };
        self.put(Row::Meta(Arc::new(meta)));
        if !request.data_key_sealed.is_empty() {
            self.first_data_key(&request.data_key_sealed);
        }
        let member = Member {
            id: MemberId(1),
            name: request.member_name.clone(),
            address: request.address.clone(),
            api_address: request.api_address.clone(),
            state: MemberState::Active,
            joined_at: self.at,
            version: self.revision,
        };
        self.put(Row::Member(Arc::new(member)));
        self.put(Row::Level(FormatRow { format: DataFormat::CURRENT }));
        if let Ok(name) = Name::new("admin") {
            let (id, password_hash) = (request.admin, request.admin_password_hash.clone());
            self.create_user(NewUser { id, username: name, password_hash, role: Role::Admin, namespaces: Vec::new() })?;
        }
        Ok(Reply::Done)
    }

    pub(super) fn create_join_token(&mut self, token: &JoinToken) -> CommandResult {
        let is_expired = |t: &&Arc<JoinToken>| t.expires_at + ring_types::Span::seconds(7 * 86_400) < self.at;
        let old: Vec<_> = self.state.join_tokens().filter(is_expired).map(|t| t.id).collect();
        for id in old {
            self.delete(RowKey::JoinToken(id));
        }
        let token = JoinToken { created_at: self.at, revoked: false, version: self.revision, ..token.clone() };
        self.put(Row::JoinToken(Arc::new(token)));
        Ok(Reply::Done)
    }

    pub(super) fn revoke_join_token(&mut self, id: JoinTokenId) -> CommandResult {
        let token = self.state.join_token(id).ok_or_else(|| RefusalReason::not_found(Table::JoinToken, id))?;
        let token = JoinToken { revoked: true, version: self.revision, ..JoinToken::clone(token) };
        self.put(Row::JoinToken(Arc::new(token)));
        Ok(Reply::Done)
    }

    /// Uses a join token once.
    pub(super) fn use_join_token(&mut self, id: JoinTokenId, role: JoinRole) -> Result<(), RefusalReason> {
        let token = self.state.join_token(id).ok_or(reason!(JoinTokenUnknown))?;
        match token.role {
            _ if token.revoked => return Err(reason!(JoinTokenRevoked)),
            _ if token.expires_at <= self.at => return Err(reason!(JoinTokenExpired, at = token.expires_at)),
            _ if token.uses_left == 0 => return Err(reason!(JoinTokenUsedUp)),
            admitted if admitted == role => {}
            JoinRole::Agent => return Err(reason!(JoinTokenForAgents)),
            JoinRole::Control => return Err(reason!(JoinTokenForControlNodes)),
        }
        let spent = JoinToken { uses_left: token.uses_left - 1, version: self.revision, ..JoinToken::clone(token) };
        self.put(Row::JoinToken(Arc::new(spent)));
        Ok(())
    }

    pub(super) fn enrol_node(&mut self, request: &EnrolNode) -> CommandResult {
        if let Some(known) = self.state.node(request.node) {
            // The agent in the process of a control node joins again after each restart.
            return match request.token {
                None => Ok(Reply::Node(known.id, known.name.clone())),
                Some(_) => Err(reason!(IdTaken, kind = Table::Node.object_name(), id = request.node)),
            };
        }
        if let Some(token) = request.token {
            self.use_join_token(token, JoinRole::Agent)?;
        }
        let name = free_name(&request.name, |name| {
            self.state.nodes().any(|n| n.name == *name) || self.is_other_member_name(name, request.member)
        });
        let node = Node {
            id: request.node,
            name: name.clone(),
            info: NodeInfo::default(),
            labels: request.labels.clone(),
            status: NodeStatus::Joining,
            schedulable: true,
            drain: None,
            held: false,
            epoch: Epoch(0),
            boot: RequestId::NONE,
            member: request.member,
            joined_at: self.at,
            status_since: self.at,
            silent_since: None,
            block: None,
            ingress: false,
            outages: Vec::new(),
            failed_starts: None,
            host: NodeHost::default(),
            version: self.revision,
        };
        self.emit_node_status(&node, None, Some(node.status));
        self.put(Row::Node(Arc::new(node)));
        Ok(Reply::Node(request.node, name))
    }

    pub(super) fn enrol_member(&mut self, request: &EnrolMember) -> CommandResult {
        self.use_join_token(request.token, JoinRole::Control)?;
        let meta = self.meta()?;
        let id = meta.next_member;
        self.put(Row::Meta(Arc::new(ClusterMeta { next_member: id.next(), ..ClusterMeta::clone(&meta) })));
        let replaced = self.state.join_token(request.token).and_then(|token| token.replaces);
        let name = free_name(&request.name, |name| {
            let member = self.state.members().any(|m| m.name == *name && m.state != MemberState::Removed);
            member || self.is_other_node_name(name, replaced)
        });
        let member = Member {
            id,
            name: name.clone(),
            address: request.address.clone(),
            api_address: request.api_address.clone(),
            state: MemberState::Joining,
            joined_at: self.at,
            version: self.revision,
        };
        self.put(Row::Member(Arc::new(member)));
        Ok(Reply::Member(id, name))
    }

    /// Whether a control node other than `own` has this name.
    fn is_other_member_name(&self, name: &Name, own: Option<MemberId>) -> bool {
        let other = |m: &Arc<Member>| m.name == *name && m.state != MemberState::Removed && Some(m.id) != own;
        self.state.members().any(other)
    }

    /// Whether a node other than `own` has this name. The node of a removed control node does not count, because that host may
    /// join again.
    fn is_other_node_name(&self, name: &Name, own: Option<NodeId>) -> bool {
        let was_removed = |id| self.state.member(id).is_none_or(|m| m.state == MemberState::Removed);
        let other = |n: &Arc<Node>| n.name == *name && Some(n.id) != own && !n.member.is_some_and(was_removed);
        self.state.nodes().any(other)
    }

    pub(super) fn meta(&self) -> Result<Arc<ClusterMeta>, RefusalReason> {
        self.state.meta().cloned().ok_or(reason!(NotInitialised))
    }

    pub(super) fn update_member(&mut self, id: MemberId, address: &str, api_address: &str) -> CommandResult {
        self.edit_member(id, |m| {
            address.clone_into(&mut m.address);
            api_address.clone_into(&mut m.api_address);
        })
    }

    pub(super) fn activate_member(&mut self, id: MemberId) -> CommandResult {
        self.edit_member(id, |m| m.state = m.state.max(MemberState::Active))
    }

    pub(super) fn remove_member(&mut self, id: MemberId) -> CommandResult {
        self.edit_member(id, |m| m.state = MemberState::Removed)
    }

    fn edit_member(&mut self, id: MemberId, edit: impl FnOnce(&mut Member)) -> CommandResult {
        let current = self.state.member(id).ok_or_else(|| reason!(MemberNotFound, id))?;
        let mut changed = Member::clone(current);
        edit(&mut changed);
        changed.version = self.revision;
        self.put(Row::Member(Arc::new(changed)));
        Ok(Reply::Done)
    }

    pub(super) fn register_node(&mut self, id: NodeId, boot: RequestId, info: &NodeInfo) -> CommandResult {
        let node = self.node(id)?;
        // A reconnect of the same run keeps its epoch, so that its claims stay valid.
        let same_run = node.boot == boot && !matches!(node.status, NodeStatus::Lost | NodeStatus::Joining);
        let epoch = if same_run { node.epoch } else { node.epoch.next() };
        let info = self.without_foreign_key(&node, info.clone());
        let outages = self.outages_after(&node, &info);
        self.deliver_stops(&node);
        let mut changed = Node { info, outages, boot, epoch, held: false, silent_since: Some(self.at), ..Node::clone(&node) };
        if let Some(drain) = changed.drain.filter(|drain| drain.until_return && node.boot != boot) {
            (changed.drain, changed.schedulable) = (None, !drain.keeps_cordon);
        }
        // A node that was not seen as down leaves no other trace of its restart, as with a single host.
        if node.status == NodeStatus::Ready && node.boot != boot {
            let (subject, message) = (Subject::global(SubjectKind::Node, &node.name), "its agent has started again".to_owned());
            self.record(Happening::new(subject, TimelineKind::Cluster, EventLevel::Info, message).repeatable());
        }
        self.put_node(changed, NodeStatus::Ready);
        self.admit_to_network(&*self.node(id)?)?;
        Ok(Reply::Epoch(epoch))
    }

    pub(super) fn set_node_status(&mut self, changes: &[NodeChange]) -> CommandResult {
        for change in changes {
            let Some(node) = self.state.node(change.node).cloned() else { continue };
            let same = (node.status, node.held) == (change.status, change.held);
            // A lost node returns only with a new registration. Changes for an older epoch are outdated.
            if node.epoch != change.epoch || node.status == NodeStatus::Lost || same {
                continue;
            }
            let epoch = if change.status == NodeStatus::Lost { node.epoch.next() } else { node.epoch };
            let unreachable_since = self.silent_since(&node, change);
            self.put_node(
                Node { epoch, held: change.held, silent_since: unreachable_since, ..Node::clone(&node) },
                change.status,
            );
        }
        Ok(Reply::Done)
    }

    /// Time of the last contact with an unreachable node.
    ///
    /// The change can be outdated, for example if it comes from a previous leader. So the time is never before the latest
    /// recorded contact.
    fn silent_since(&self, node: &Node, change: &NodeChange) -> Option<Timestamp> {
        if change.status == NodeStatus::Ready { Some(self.at) } else { change.silent_since.max(node.silent_since) }
    }

    pub(super) fn put_node(&mut self, mut node: Node, status: NodeStatus) {
        if node.status != status {
            self.emit_node_status(&node, Some(node.status), Some(status));
            node.status = status;
            node.status_since = self.at;
        }
        node.version = self.revision;
        self.put(Row::Node(Arc::new(node)));
    }

    pub(super) fn update_node(&mut self, update: &NodeUpdate) -> CommandResult {
        let mut node = Node::clone(&*self.node(update.node)?);
        if update.drain.is_some() && update.schedulable == Some(true) {
            return Err(reason!(DrainedAndSchedulable, node = node.name));
        }
        node.labels = update.labels.clone().unwrap_or(node.labels);
        node.schedulable = update.schedulable.unwrap_or(node.schedulable);
        if let Some(within) = update.drain {
            let since = node.drain.map_or(self.at, |drain| drain.since);
            // A drain by an operator stays after the agent restarts.
            let by_agent = node.drain.map_or(node.schedulable || update.shutdown, |drain| drain.until_return);
            let was_cordoned = node.drain.map_or(!node.schedulable, |drain| drain.keeps_cordon);
            node.schedulable = false;
            let until_return = update.until_return && by_agent;
            let shutdown = update.shutdown && until_return;
            node.drain =
                Some(Drain { since, deadline: self.at + within, until_return, shutdown, keeps_cordon: shutdown && was_cordoned });
        } else if node.schedulable {
            node.drain = None;
        } else if let Some(drain) = node.drain.as_mut().filter(|drain| drain.shutdown) {
            drain.keeps_cordon |= update.schedulable == Some(false);
        }
        if update.admit {
            node.end_wait_for_admission(self.at);
        }
        let mut status = node.status;
        if update.lost && status == NodeStatus::Ready && !node.outages.is_empty() {
            node.outages.iter_mut().for_each(|outage| outage.lost = true);
        } else if update.lost && status != NodeStatus::Lost {
            if status != NodeStatus::Unreachable {
                return Err(reason!(NodeNotUnreachable, node = node.name));
            }
            status = NodeStatus::Lost;
            (node.epoch, node.held) = (node.epoch.next(), false);
        }
        self.put_node(node, status);
        Ok(Reply::Done)
    }

    pub(super) fn remove_node(&mut self, id: NodeId) -> CommandResult {
        let node = self.node(id)?;
        let live: Vec<_> = self.state.instances_on(id).filter(|i| i.state.is_live()).cloned().collect();
        for instance in live {
            self.mark_lost(&instance, ring_types::UnknownExit::NodeRemoved);
        }
        self.emit_node_status(&node, Some(node.status), None);
        self.forget_homes_on(id);
        self.remember_node(&node);
        self.delete(RowKey::Node(id));
        Ok(Reply::Done)
    }

    pub(super) fn node(&self, id: NodeId) -> Result<Arc<Node>, RefusalReason> {
        self.state.node(id).cloned().ok_or_else(|| RefusalReason::not_found(Table::Node, id))
    }
}

/// Returns `requested`, or the first free name of `requested-2`, `requested-3` and so on.
fn free_name(requested: &Name, is_used: impl Fn(&Name) -> bool) -> Name {
    let numbered = (2..).filter_map(|n: u32| {
        let text = format!("{requested}-{n}");
        Name::new(&text).or_else(|_| Name::new(&format!("node-{n}"))).ok()
    });
    std::iter::once(requested.clone()).chain(numbered).find(|name| !is_used(name)).unwrap_or_else(|| requested.clone())
}
