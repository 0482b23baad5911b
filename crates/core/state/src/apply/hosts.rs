//! Commands for the host of a node: registrations, replacements and rejected copies.

use std::sync::Arc;

use ring_types::{
    Epoch, ExitOutcome, Generation, Goal, InstanceId, InstanceState, NodeId, NodeInfo, RequestId, UnknownExit, VolumeId,
};

use super::{CommandResult, Tx};
use crate::cluster::host::LedgerState;
use crate::commands::refusal::reason;
use crate::{
    ClusterMeta, CreateVolume, DeletedVolume, EnrolNode, HostCommand, Instance, JoinRole, Node, NodeHost, RefusalReason,
    Registration, RejectedCopy, Remains, RemovedNode, ReplaceNode, Reply, Row, Volume, limits,
};

impl Tx<'_> {
    pub(super) fn apply_host_command(&mut self, command: &HostCommand) -> CommandResult {
        match command {
            HostCommand::Register(request) => self.register_host(request),
            HostCommand::Replace(request) => self.replace_node(request),
            HostCommand::NoteCopy { node, address } => {
                let copy = RejectedCopy { address: address.clone(), at: self.at };
                self.edit_node(*node, |node| node.host.copy = Some(copy))
            }
            HostCommand::DeleteEmptyVolume { id, force } => self.delete_volume(*id, *force),
            HostCommand::NoteMark { id, version, is_outdated } => Ok(self.note_mark(*id, *version, *is_outdated)),
            HostCommand::AcceptCopy { id, successor } => self.accept_copy(*id, *successor),
            HostCommand::Halt(halt) => self.halt(halt),
            HostCommand::RepeatLostChanges(roster) => self.repeat_lost_changes(roster),
        }
    }

    /// Changes the node information of the registered run. The command proves nothing about a host, so it admits another run only
    /// while the state knows no host.
    pub(super) fn register_unchecked(&mut self, id: NodeId, run: RequestId, info: &NodeInfo) -> CommandResult {
        let node = self.node(id)?;
        if node.boot != run && (node.host.key.is_some() || node.host.fingerprint.is_some()) {
            return Err(reason!(RegistrationWithoutHost, node = node.name));
        }
        self.register_node(id, run, info)
    }

    fn register_host(&mut self, request: &Registration) -> CommandResult {
        let node = self.node(request.node)?;
        if self.state.drill().is_some_and(|drill| drill.vacant.contains(&node.id)) {
            return Err(reason!(NodeOfRealCluster, node = node.name));
        }
        if node.admit(request)? == LedgerState::Uncertain {
            self.distrust_ledger(node.id)?;
        }
        let machines = node.host.fingerprint.zip(request.fingerprint);
        let has_moved = machines.is_some_and(|(before, now)| before.machine != now.machine);
        self.edit_node(node.id, |node| {
            node.host.fingerprint = request.fingerprint;
            // This host was reported as a copy while it waited.
            node.host.copy.take_if(|_| has_moved);
        })?;
        self.register_node(node.id, request.run, &request.info)
    }

    fn replace_node(&mut self, request: &ReplaceNode) -> CommandResult {
        let id = request.node;
        self.state.check_replacement(id, request.member)?;
        if let Some(token) = request.token {
            self.use_join_token(token, JoinRole::Agent)?;
            if self.state.join_token(token).is_none_or(|token| token.replaces != Some(id)) {
                return Err(reason!(JoinTokenForOtherNode, node = id));
            }
        }
        if self.state.node(id).is_none() {
            self.recreate_node(request)?;
        }
        self.edit_node(id, |node| {
            node.member = request.member;
            node.labels.extend(request.labels.clone());
        })?;
        self.change_host(id, NodeHost { key: Some(request.key), replaced_at: Some(self.at), ..NodeHost::default() })?;
        self.edit_drill(|drill| drill.vacant.retain(|vacant| *vacant != id));
        Ok(Reply::Node(id, self.node(id)?.name.clone()))
    }

    /// The new epoch ends the session of the former host, and the key prevents its next one.
    pub(super) fn change_host(&mut self, id: NodeId, host: NodeHost) -> Result<(), RefusalReason> {
        self.edit_node(id, |node| {
            node.epoch = node.epoch.next();
            node.boot = RequestId::NONE;
            node.host = host;
        })?;
        self.distrust_ledger(id)
    }

    /// Creates a removed node again. Its instances ended with the removal, but their processes may still run on the host.
    fn recreate_node(&mut self, request: &ReplaceNode) -> Result<(), RefusalReason> {
        let id = request.node;
        let removed = self.state.removed_nodes().iter().find(|node| node.id == id).cloned();
        let (name, labels) =
            removed.map_or_else(|| (request.name.clone(), request.labels.clone()), |node| (node.name, node.labels));
        self.enrol_node(&EnrolNode { token: None, node: id, name, member: request.member, labels })?;
        self.edit_remains(|remains| remains.nodes.retain(|node| node.id != id));
        let instances: Vec<_> = self.state.instances_on(id).cloned().collect();
        // Epochs of the node must not start again below the claims of its instances.
        let epoch = instances.iter().filter_map(|instance| instance.claim).max().unwrap_or(Epoch(0));
        self.edit_node(id, |node| node.epoch = epoch)?;
        for instance in instances.iter().filter(|instance| instance.goal == Goal::Run) {
            // A stop would discard the result, and the worker would run again.
            if self.state.deployment(instance.deployment).is_some_and(|worker| instance.finishes_slot(&worker.spec)) {
                continue;
            }
            let generation = Generation(instance.generation.0 + 1);
            self.put_instance(Instance { goal: Goal::Stop, generation, ..Instance::clone(instance) });
        }
        Ok(())
    }

    /// Records that the next run of the agent may not know which of the claimed instances have started.
    ///
    /// An agent does not believe its ledger for an instance in the state `Starting`. It adopts the process or the exit status
    /// that its runtime has, and otherwise reports an unknown exit status.
    fn distrust_ledger(&mut self, id: NodeId) -> Result<(), RefusalReason> {
        self.edit_node(id, |node| node.host.ledger_since = node.epoch.next())?;
        let is_claimed = |instance: &&Arc<Instance>| matches!(instance.state, InstanceState::Claimed | InstanceState::Preparing);
        let claimed = self.state.instances_on(id).filter(is_claimed).filter(|instance| self.may_have_started(instance));
        for instance in claimed.cloned().collect::<Vec<_>>() {
            self.put_instance(Instance { state: InstanceState::Starting, ..Instance::clone(&instance) });
        }
        Ok(())
    }

    /// Whether a run of the agent with another ledger has claimed the instance. An instance on hold never started.
    fn may_have_started(&self, instance: &Instance) -> bool {
        let since = self.state.node(instance.node).map_or(Epoch(0), |node| node.host.ledger_since);
        instance.claim.is_some_and(|claim| claim < since) && !instance.hold
    }

    /// Claims instances, except those that may have started. The agent asks only for instances of which it finds no process
    /// and no exit status, so these end here.
    pub(super) fn claim_unless_started(&mut self, node: NodeId, epoch: Epoch, instances: &[InstanceId]) -> CommandResult {
        let is_current = self.state.node(node).is_some_and(|node| node.epoch == epoch);
        let requested = instances.iter().filter_map(|id| self.state.instance(*id));
        let waiting =
            requested.filter(|instance| is_current && instance.node == node && instance.state == InstanceState::Starting);
        for instance in waiting.filter(|instance| self.may_have_started(instance)).cloned().collect::<Vec<_>>() {
            // The new generation sends the end to the agent.
            let changed = Instance { generation: Generation(instance.generation.0 + 1), ..Instance::clone(&instance) };
            self.mark_lost(&Arc::new(changed), UnknownExit::LedgerLost);
        }
        self.claim(node, epoch, instances)
    }

    /// The outcome that counts. "Not started" from an uncertain ledger would let the planner run a job again, or move a
    /// worker away from the data that it has written.
    pub(super) fn credible_outcome(&self, instance: &Instance, reported: &ExitOutcome) -> ExitOutcome {
        match reported {
            ExitOutcome::NotStarted { .. } if self.may_have_started(instance) => ExitOutcome::Unknown(UnknownExit::LedgerLost),
            other => other.clone(),
        }
    }

    pub(super) fn remember_node(&mut self, node: &Node) {
        let removed = RemovedNode { id: node.id, name: node.name.clone(), labels: node.labels.clone() };
        self.edit_remains(|remains| push_bounded(&mut remains.nodes, removed));
    }

    /// Deletes the record of a volume, and remembers the id under which its data stays.
    pub(super) fn delete_volume_record(&mut self, id: VolumeId, force: bool) -> CommandResult {
        let volume = self.state.volume(id).filter(|volume| volume.stored_by_id && volume.used).cloned();
        let reply = self.delete_volume(id, force)?;
        if let Some(volume) = volume
            && let Some(node) = volume.node
        {
            let deleted = DeletedVolume { id, namespace: volume.namespace.clone(), name: volume.name.clone(), node };
            self.edit_remains(|remains| push_bounded(&mut remains.volumes, deleted));
        }
        Ok(reply)
    }

    /// Creates a volume. A request with a node asks for existing data, so it continues a deleted volume of the same name.
    pub(super) fn create_or_continue_volume(&mut self, request: &CreateVolume) -> CommandResult {
        let deleted = request.node.and_then(|node| self.state.deleted_volume_on(node, &request.namespace, &request.name));
        let Some(id) = deleted.map(|volume| volume.id) else {
            return self.create_volume(request).inspect(|_| self.take_over_kept_data(request.id));
        };
        let reply = self.create_volume(&CreateVolume { id, ..request.clone() })?;
        if let Some(created) = self.state.volume(id).cloned() {
            // If the data is gone after all, `used` blocks the start.
            self.put_volume(Volume { stored_by_id: true, used: true, ..Volume::clone(&created) });
        }
        self.edit_remains(|remains| remains.volumes.retain(|volume| volume.id != id));
        Ok(reply)
    }

    fn edit_remains(&mut self, edit: impl FnOnce(&mut Remains)) {
        if let Some(meta) = self.state.meta() {
            let mut meta = ClusterMeta::clone(meta);
            edit(&mut meta.remains);
            self.put(Row::Meta(Arc::new(meta)));
        }
    }

    pub(super) fn edit_node(&mut self, id: NodeId, edit: impl FnOnce(&mut Node)) -> CommandResult {
        let mut node = Node { version: self.revision, ..Node::clone(&*self.node(id)?) };
        edit(&mut node);
        self.put(Row::Node(Arc::new(node)));
        Ok(Reply::Done)
    }
}

fn push_bounded<T>(list: &mut Vec<T>, item: T) {
    list.push(item);
    list.drain(..list.len().saturating_sub(limits::REMAINS));
}
