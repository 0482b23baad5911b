//! Application of one log entry to the state. A rejected command changes only the clock, the stored reply and the audit log.

// All commands have the same return type, including those that cannot fail.
#![allow(clippy::unnecessary_wraps)]

mod access;
mod amend;
mod artifacts;
mod audit;
mod authority;
mod backups;
mod cluster;
mod deployments;
mod dns_zones;
mod empty_start;
mod every_node;
mod failed_starts;
mod finished_work;
mod host_names;
mod hosts;
mod images;
mod incarnation;
mod ingress;
mod ingress_events;
mod instances;
mod job_images;
mod keys;
mod left_volumes;
mod lineage;
mod migration;
mod mount_rules;
mod named_objects;
mod network;
mod one_off;
mod outages;
mod paused_nodes;
mod plain;
mod plan;
mod precedents;
mod problems;
mod rerun;
mod retention;
mod runs;
mod schedules;
mod secret_values;
mod single_slots;
mod slot_homes;
mod stop;
mod timeline;
mod transfers;
mod trust;
mod update;
mod user_actions;
mod verdicts;
mod volumes;
mod webhook_events;
mod webhooks;

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_types::{DeploymentId, InstanceId, NodeId, RequestId, Revision, Timestamp};

use self::rerun::Steps;
use crate::commands::properties::Rejection;
use crate::commands::refusal::reason;
use crate::consequences::check_consequences;
use crate::{
    AppliedEntry, AuditRecord, Clock, Command, Entry, Event, EventKind, EventLevel, Instance, PastRequest, PlainId, Refusal,
    RefusalReason, Reply, Row, RowKey, State, limits,
};

use deployments::ApplyOptions;

type CommandResult = Result<Reply, RefusalReason>;

impl State {
    /// Applies the entry at `index`. A repeated request changes nothing and returns the first reply.
    pub fn apply(&mut self, index: Revision, entry: &Entry) -> AppliedEntry {
        if entry.request != RequestId::NONE
            && let Some(past) = self.past_request(entry.request).cloned()
        {
            self.revision = index;
            return AppliedEntry { revision: past.revision, reply: past.reply.clone(), rows: Vec::new() };
        }
        let command = entry.command.without_audit();
        let properties = command.properties();
        // While this copy exists, each change copies the parts that it touches. So frequent commands do without it.
        let accepted = if let Command::Audited(audited) = &entry.command { audited.accepted.as_ref() } else { None };
        let before = (properties.rejection == Rejection::Anytime || accepted.is_some()).then(|| self.clone());
        let working_ingress = self.watched_ingress();
        let mut tx = Tx::begin(self, index, entry.at);
        let mut result = match tx.state.halt_for(command) {
            Some(halt) => Err(reason!(ClusterHalted, node = halt.node)),
            None => tx.run(command),
        };
        if let (Ok(_), Some(before)) = (&result, &before) {
            let is_harmless = || accepted.map_or(Ok(()), |accepted| check_consequences(before, tx.state, accepted));
            result = tx.check_paused_nodes(command, before).and_then(|()| is_harmless()).and(result);
        }
        let reply = match result {
            Ok(reply) => {
                if let Some(accepted) = accepted.filter(|accepted| !accepted.names.is_empty()) {
                    tx.accept_moved_data(accepted, &reply);
                }
                tx.assign_node_slots();
                tx.pin_stored_images();
                tx.trim_events();
                tx.emit_ingress_change(working_ingress);
                reply
            }
            Err(reason) => {
                debug_assert!(before.is_some() || tx.changed.iter().all(|key| *key == RowKey::Clock), "rejected after a change");
                if let Some(before) = &before {
                    *tx.state = before.clone();
                }
                // The rollback has also undone the clock, but time passes with a rejected entry too.
                tx.changed.clear();
                tx.advance_clock();
                Reply::Refused(Refusal::from(reason))
            }
        };
        if let Command::Audited(audited) = &entry.command {
            tx.audit_command(&audited.note, &properties.objects, before.as_ref(), &reply);
            tx.record_user_action(audited.author.as_ref().unwrap_or(&audited.note.user), command, &reply);
        }
        tx.store_reply(entry.request, &reply);
        let rows = tx.changed.into_iter().collect();
        self.revision = index;
        AppliedEntry { revision: index, reply, rows }
    }
}

/// A log entry that is being applied, with its changes so far.
pub(crate) struct Tx<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) revision: Revision,
    at: Timestamp,
    changed: BTreeSet<RowKey>,
}

impl<'a> Tx<'a> {
    fn begin(state: &'a mut State, revision: Revision, at: Timestamp) -> Self {
        // A new leader can have a slower clock, and the time of the state must never decrease.
        let at = at.max(state.clock.now);
        let mut tx = Self { state, revision, at, changed: BTreeSet::new() };
        tx.advance_clock();
        tx
    }

    fn advance_clock(&mut self) {
        let clock = Clock { now: self.at, ..self.state.clock };
        self.put(Row::Clock(clock));
    }

    fn run(&mut self, command: &Command) -> CommandResult {
        match command {
            Command::Bootstrap(bootstrap) => self.bootstrap(bootstrap),
            Command::Apply { .. } | Command::PutSecret { .. } | Command::PutConfig { .. } => self.store_objects(command),
            Command::Release(command) => self.apply_release_command(command),
            Command::RestartDeployment(_) | Command::RestartAfterJobs(_) | Command::RollbackDeployment(_) => self.renew(command),
            Command::ScaleDeployment { id, replicas } => self.scale_deployment(*id, *replicas),
            Command::PromoteDeployment { id } => self.promote_deployment(*id),
            Command::StopDeployment { id } => self.stop_deployment(*id),
            Command::StopSlot { id, slot } => self.stop_slot(*id, *slot),
            Command::StartDeployment { id, empty, slot, missing, intact } => self.start(*id, *empty, (*slot, missing, intact)),
            Command::RerunFailed(_) | Command::RestartSlot { .. } => self.renew(command),
            Command::RunSchedule(request) => self.run_schedule(request),
            Command::SuspendSchedule { id, suspended } => self.suspend_schedule(*id, *suspended),
            Command::DeleteDeployments { ids } => self.delete_deployments(ids),
            Command::DeleteAnonymousVolumes { namespace, name } => self.delete_anonymous_volumes(namespace, name),
            Command::Prune { namespace, all } => self.prune(namespace, *all),
            Command::CreateNamespace { name } => self.create_namespace(name),
            Command::DeleteNamespace { name } => self.delete_namespace_with_images(name),
            Command::SetNamespaceSecurity { name, security } => self.set_namespace_security(name, *security),
            Command::SetNamespaceNetwork { name, enabled } => self.set_namespace_network(name, *enabled),
            Command::SetJobRetention { name, retention } => self.set_job_retention(name, *retention),
            Command::ConfigureNetwork { enabled, plan } => self.configure_network(*enabled, *plan),
            Command::DeleteSecret { id, force } => self.delete_secret(*id, *force),
            Command::DeleteConfig { id, force } => self.delete_plain(PlainId::Config(*id), *force),
            Command::Plain(command) => self.apply_plain_command(command),
            Command::CreateVolume(request) => self.create_or_continue_volume(request),
            Command::DeleteVolume { id, force } => self.delete_volume_record(*id, *force),
            Command::CreateUser(user) => self.create_user(user.clone()),
            Command::UpdateUser(update) => self.update_user(update),
            Command::DeleteUser { id } => self.delete_user(*id),
            Command::CreateToken(token) => self.create_token(token),
            Command::RevokeTokens { ids } => self.revoke_tokens(ids),
            Command::RotateToken(rotation) => self.rotate_token(*rotation),
            Command::NoteTokenUse { uses } => self.note_token_use(uses),
            Command::CreateJoinToken(token) => self.create_join_token(token),
            Command::RevokeJoinToken { id } => self.revoke_join_token(*id),
            Command::EnrolNode(enrol) => self.enrol_node(enrol),
            Command::EnrolMember(enrol) => self.enrol_member(enrol),
            Command::UpdateMember { id, address, api_address } => self.update_member(*id, address, api_address),
            Command::ActivateMember { id } => self.activate_member(*id),
            Command::RemoveMember { id } => self.remove_member(*id),
            Command::RegisterNode { node, boot, info } => self.register_unchecked(*node, *boot, info),
            Command::Transfer(command) => self.apply_transfer_command(command),
            Command::Backup(command) => self.apply_backup_command(command),
            Command::Trust(command) => self.apply_trust_command(command),
            Command::Image(command) => self.apply_image_command(command),
            Command::Host(command) => self.apply_host_command(command),
            Command::SetNodeStatus { changes } => self.set_node_status(changes),
            Command::LoseRuntime(request) => self.lose_runtime(request),
            Command::UpdateNode(update) => self.update_node(update),
            Command::Rebalance(request) => self.rebalance(request),
            Command::RemoveNode { node } => self.remove_node(*node),
            Command::Claim { node, epoch, instances } => self.claim_unless_started(*node, *epoch, instances),
            Command::Report { node, epoch, reports } => self.report(*node, *epoch, reports),
            Command::Audited(audited) => self.run(&audited.command),
            Command::RecordAudit { records } => self.record_audit(records),
            Command::RotateDataKey(request) => self.rotate_data_key(request),
            Command::Reseal(request) => self.rekey(request),
            Command::SettleDataKey { key } => self.settle_data_key(*key),
            Command::RotateCa(request) => self.rotate_ca(request),
            Command::ConfirmCa(request) => self.confirm_ca(request),
            Command::StepCa(request) => self.step_ca(request),
            Command::BeginGeneration(request) => self.begin_incarnation(request),
            Command::Ingress(command) => self.apply_ingress_command(command),
            Command::Hook(command) => self.apply_webhook_command(command),
            Command::Problems(command) => self.apply_problem_command(command),
            Command::Plan { actions } => self.plan(actions),
        }
    }

    /// The part of [`Self::run`] for the commands that carry the contents of objects.
    fn store_objects(&mut self, command: &Command) -> CommandResult {
        match command {
            Command::Apply { namespaces, configs, secrets, deployments, force, rollout_deadline } => {
                let options = ApplyOptions::new(*force, *rollout_deadline);
                self.with_route_check(None, |tx| tx.apply_manifest(namespaces, (configs, secrets), deployments, options))
            }
            Command::PutSecret { id, namespace, name, sealed, key, create } => {
                self.check_route_secret(namespace, name)?;
                self.put_secret(*id, (namespace, name), (sealed, *key), *create)
            }
            Command::PutConfig { id, namespace, name, data, binary, labels, create } => {
                self.put_config(*id, (namespace, name), (data, binary), labels, *create)
            }
            other => self.run(other),
        }
    }

    /// The part of [`Self::run`] for the commands that run a stored version again.
    fn renew(&mut self, command: &Command) -> CommandResult {
        match command {
            Command::RestartDeployment(replacement) | Command::RestartAfterJobs(replacement) if self.is_in_chain(replacement) => {
                self.rerun_steps(replacement, Steps::FromNamed)
            }
            Command::RerunFailed(replacement) if self.is_in_chain(replacement) => self.rerun_steps(replacement, Steps::Failed),
            Command::RestartDeployment(replacement) => self.restart_with_dependents(replacement),
            Command::RestartAfterJobs(replacement) => self.restart_after_jobs(replacement),
            Command::RollbackDeployment(replacement) => self.rollback_member(replacement),
            Command::RerunFailed(replacement) => self.restart_member(replacement, Self::rerun_failed),
            Command::RestartSlot { id, slot } => self.restart_slot(*id, *slot),
            other => self.run(other),
        }
    }

    fn record_audit(&mut self, records: &[AuditRecord]) -> CommandResult {
        self.audit(records.to_vec());
        Ok(Reply::Done)
    }

    pub(crate) fn put(&mut self, row: Row) {
        self.changed.insert(row.key());
        self.state.put(row);
    }

    fn delete(&mut self, key: RowKey) {
        self.state.delete(&key);
        self.changed.insert(key);
    }

    fn put_instance(&mut self, mut instance: Instance) {
        instance.version = self.revision;
        self.put(Row::Instance(Arc::new(instance)));
    }

    /// Records an event.
    fn event(&mut self, deployment: DeploymentId, level: EventLevel, kind: EventKind, at: EventSubject, message: String) {
        self.record_event(deployment, (level, kind), at.1, &message);
        let id = self.state.clock.next_event;
        self.put(Row::Clock(Clock { next_event: id + 1, ..self.state.clock }));
        let event = Event { id, deployment, at: self.at, level, kind, message, instance: at.0, node: at.1 };
        self.put(Row::Event(Arc::new(event)));
    }

    /// Deletes the oldest events of each changed deployment above the limit. This runs once for each log entry, not for each
    /// event.
    fn trim_events(&mut self) {
        let of = |key: &RowKey| if let RowKey::Event(deployment, _) = key { Some(*deployment) } else { None };
        let noted: BTreeSet<DeploymentId> = self.changed.iter().filter_map(of).collect();
        for deployment in noted {
            let newest_first = self.state.events(deployment).rev();
            let surplus: Vec<u64> = newest_first.skip(limits::EVENTS_PER_DEPLOYMENT).map(|e| e.id).collect();
            for id in surplus {
                self.delete(RowKey::Event(deployment, id));
            }
        }
    }

    fn store_reply(&mut self, request: RequestId, reply: &Reply) {
        if request == RequestId::NONE {
            return;
        }
        let past = PastRequest { id: request, revision: self.revision, reply: reply.clone() };
        self.put(Row::Request(Arc::new(past)));
        while self.state.requests.len() > limits::PAST_REQUESTS {
            let Some((oldest, _)) = self.state.requests.get_min().cloned() else { break };
            self.delete(RowKey::Request(oldest));
        }
    }
}

/// The instance and the node of an event.
struct EventSubject(Option<InstanceId>, Option<NodeId>);

impl EventSubject {
    const NONE: Self = Self(None, None);

    fn instance(instance: &Instance) -> Self {
        Self(Some(instance.id), Some(instance.node))
    }
}
