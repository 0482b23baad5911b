//! Changes of rows together with the indexes that are derived from them.

use std::sync::Arc;

use imbl::OrdMap;
use ring_types::{ClusterVersion, DeploymentId, InstanceId, WebhookId};

use crate::{Delivery, Deployment, IndexProgress, Instance, Node, Row, RowKey, SlotHome, SlotKey, State, may_start};

impl State {
    /// Writes a row and updates its indexes. Returns whether the key existed.
    pub(crate) fn put(&mut self, row: Row) -> bool {
        match row {
            Row::Meta(o) => self.meta.replace(o).is_some(),
            Row::Clock(o) => {
                self.clock = o;
                false
            }
            Row::Namespace(o) => self.namespaces.insert(o.name.clone(), o).is_some(),
            Row::Deployment(o) => self.put_deployment(o),
            Row::Instance(o) => self.put_instance(o),
            Row::Node(o) => self.put_node(o),
            Row::Secret(o) => {
                self.secret_names.insert((o.namespace.clone(), o.name.clone()), o.id);
                self.secrets.insert(o.id, o).is_some()
            }
            Row::Config(o) => {
                self.config_names.insert((o.namespace.clone(), o.name.clone()), o.id);
                self.configs.insert(o.id, o).is_some()
            }
            Row::Audit(o) => self.audit.insert((o.revision, o.part), o).is_some(),
            Row::CaRotation(o) => self.ca_rotation.replace(o).is_some(),
            Row::Level(o) => std::mem::replace(&mut self.level, o.level) != ClusterVersion::FIRST,
            Row::Certificate(o) => self.certificates.insert(o.host.clone(), o).is_some(),
            Row::SlotHome(o) => self.put_slot_home(o),
            Row::DataKey(o) => self.data_keys.insert(o.id, o).is_some(),
            Row::Volume(o) => {
                self.volume_names.insert((o.namespace.clone(), o.name.clone()), o.id);
                self.volumes.insert(o.id, o).is_some()
            }
            Row::User(o) => {
                if let Some(old) = self.users.get(&o.id)
                    && old.username != o.username
                {
                    let old = old.username.clone();
                    self.user_names.remove(&old);
                }
                self.user_names.insert(o.username.clone(), o.id);
                self.users.insert(o.id, o).is_some()
            }
            Row::Token(o) => {
                if let Some(old) = self.tokens.get(&o.id)
                    && old.hash != o.hash
                {
                    let old = old.hash;
                    self.token_hashes.remove(&old);
                }
                self.token_hashes.insert(o.hash, o.id);
                self.user_tokens.insert((o.user, o.id));
                self.tokens.insert(o.id, o).is_some()
            }
            Row::JoinToken(o) => self.join_tokens.insert(o.id, o).is_some(),
            Row::Member(o) => self.members.insert(o.id, o).is_some(),
            Row::Webhook(o) => self.webhooks.insert(o.id, o).is_some(),
            Row::Delivery(o) => self.put_delivery(o),
            Row::Leader(o) => self.leader.replace(o).is_some(),
            Row::Event(o) => self.events.insert((o.deployment, o.id), o).is_some(),
            Row::Request(o) => {
                self.request_ids.insert(o.id, o.revision);
                self.requests.insert(o.revision, o).is_some()
            }
        }
    }

    /// Deletes a row and updates its indexes.
    pub(crate) fn delete(&mut self, key: &RowKey) {
        match key {
            RowKey::Meta => self.meta = None,
            RowKey::Clock => self.clock = crate::Clock::default(),
            RowKey::Namespace(name) => drop(self.namespaces.remove(name)),
            RowKey::Deployment(id) => self.delete_deployment(*id),
            RowKey::Instance(id) => self.delete_instance(*id),
            RowKey::Node(id) => {
                self.nodes.remove(id);
                self.index_peer(*id);
                self.index_ingress_node(*id);
            }
            RowKey::Secret(id) => {
                if let Some(o) = self.secrets.remove(id) {
                    self.secret_names.remove(&(o.namespace.clone(), o.name.clone()));
                }
            }
            RowKey::Config(id) => {
                if let Some(o) = self.configs.remove(id) {
                    self.config_names.remove(&(o.namespace.clone(), o.name.clone()));
                }
            }
            RowKey::Audit(revision, part) => {
                self.audit.remove(&(*revision, *part));
            }
            RowKey::CaRotation => self.ca_rotation = None,
            RowKey::Level => self.level = ClusterVersion::FIRST,
            RowKey::Certificate(host) => drop(self.certificates.remove(host)),
            RowKey::SlotHome(key) => drop(self.delete_slot_home(key)),
            RowKey::DataKey(id) => drop(self.data_keys.remove(id)),
            RowKey::Volume(id) => {
                if let Some(o) = self.volumes.remove(id) {
                    self.volume_names.remove(&(o.namespace.clone(), o.name.clone()));
                }
            }
            RowKey::User(id) => {
                if let Some(o) = self.users.remove(id) {
                    self.user_names.remove(&o.username);
                }
            }
            RowKey::Token(id) => {
                if let Some(o) = self.tokens.remove(id) {
                    self.token_hashes.remove(&o.hash);
                    self.user_tokens.remove(&(o.user, o.id));
                }
            }
            RowKey::JoinToken(id) => drop(self.join_tokens.remove(id)),
            RowKey::Member(id) => drop(self.members.remove(id)),
            RowKey::Webhook(id) => drop(self.webhooks.remove(id)),
            RowKey::Delivery(webhook, number) => self.delete_delivery(*webhook, *number),
            RowKey::Leader => self.leader = None,
            RowKey::Event(deployment, id) => drop(self.events.remove(&(*deployment, *id))),
            RowKey::Request(revision) => {
                if let Some(o) = self.requests.remove(revision) {
                    self.request_ids.remove(&o.id);
                }
            }
        }
    }

    fn put_node(&mut self, new: Arc<Node>) -> bool {
        let id = new.id;
        let existed = self.nodes.insert(id, new).is_some();
        self.index_peer(id);
        self.index_ingress_node(id);
        existed
    }

    fn put_slot_home(&mut self, new: Arc<SlotHome>) -> bool {
        let key = new.key();
        let existed = self.delete_slot_home(&key).is_some();
        self.node_homes.insert((new.node, key.clone()));
        self.slot_homes.insert(key, new);
        existed
    }

    fn delete_slot_home(&mut self, key: &SlotKey) -> Option<Arc<SlotHome>> {
        let old = self.slot_homes.remove(key)?;
        self.node_homes.remove(&(old.node, key.clone()));
        Some(old)
    }

    fn put_deployment(&mut self, new: Arc<Deployment>) -> bool {
        let old = self.deployments.insert(new.id, new.clone());
        self.deployment_names.insert((new.spec.namespace.clone(), new.spec.name.clone(), new.id));
        self.replacements.extend(new.replaces.map(|replaced| (replaced, new.id)));
        for dependency in &new.spec.depends_on {
            self.dependents.insert((new.spec.namespace.clone(), dependency.deployment.clone(), new.id));
        }
        if let Some(old) = &old {
            self.remove_job_keys(old);
        }
        self.index_service(&new);
        self.index_routes(&new);
        self.runs.extend(new.run_key());
        self.queues.extend(new.queue_key());
        // `completed_before` is set in the log entry that creates the job, so no instance exists yet.
        let is_new = old.as_ref().is_none_or(|old| old.completed_before != new.completed_before);
        if let Some(options) = new.spec.parallel.filter(|_| is_new && new.schedule.is_none()) {
            self.index_progress.insert(new.id, Arc::new(IndexProgress::new(options, &new.completed_before)));
        }
        old.is_some()
    }

    fn delete_deployment(&mut self, id: DeploymentId) {
        let Some(old) = self.deployments.remove(&id) else { return };
        self.deployment_names.remove(&(old.spec.namespace.clone(), old.spec.name.clone(), id));
        if let Some(replaced) = old.replaces {
            self.replacements.remove(&(replaced, id));
        }
        for dependency in &old.spec.depends_on {
            self.dependents.remove(&(old.spec.namespace.clone(), dependency.deployment.clone(), id));
        }
        self.remove_job_keys(&old);
        self.index_service(&old);
        self.index_routes(&old);
        self.index_progress.remove(&id);
    }

    fn remove_job_keys(&mut self, job: &Deployment) {
        if let Some(key) = job.run_key() {
            self.runs.remove(&key);
        }
        if let Some(key) = job.queue_key() {
            self.queues.remove(&key);
        }
    }

    fn put_instance(&mut self, new: Arc<Instance>) -> bool {
        let old = self.instances.insert(new.id, new.clone());
        if let Some(old) = old.as_ref().filter(|old| old.slot != new.slot) {
            self.slot_instances.remove(&(old.deployment, old.slot, old.id));
        }
        if old.as_ref().is_none_or(|old| old.slot != new.slot) {
            self.slot_instances.insert((new.deployment, new.slot, new.id));
        }
        if old.is_none() {
            self.deployment_instances.insert((new.deployment, new.id));
            self.node_instances.insert((new.node, new.id));
        }
        self.index_endpoint(old.as_deref(), Some(&new));
        self.index_target(new.deployment, new.id);
        // The resources of an instance never change. So the usage changes only when the instance starts or stops to count.
        let (existed, held) = (old.is_some(), old.as_ref().is_some_and(|old| old.uses_resources()));
        if held != new.uses_resources() {
            self.update_usage(&new, !held);
        }
        let could_start = old.as_ref().is_some_and(|old| may_start(old));
        if could_start != may_start(&new) {
            edit_value(&mut self.startable, new.deployment, |startable| count(startable, !could_start));
        }
        if new.moving.is_some() && new.state.is_live() {
            self.migrating.insert(new.id);
        } else if old.is_some_and(|old| old.moving.is_some()) {
            self.migrating.remove(&new.id);
        }
        self.update_index_progress(new.deployment, new.slot);
        existed
    }

    fn delete_instance(&mut self, id: InstanceId) {
        let Some(o) = self.instances.remove(&id) else { return };
        self.index_endpoint(Some(&o), None);
        self.index_target(o.deployment, id);
        self.deployment_instances.remove(&(o.deployment, o.id));
        self.slot_instances.remove(&(o.deployment, o.slot, o.id));
        if may_start(&o) {
            edit_value(&mut self.startable, o.deployment, |startable| count(startable, false));
        }
        self.node_instances.remove(&(o.node, o.id));
        if o.moving.is_some() {
            self.migrating.remove(&o.id);
        }
        if o.uses_resources() {
            self.update_usage(&o, false);
        }
        self.update_index_progress(o.deployment, o.slot);
    }

    fn put_delivery(&mut self, new: Arc<Delivery>) -> bool {
        let old = self.deliveries.insert((new.webhook, new.number), new.clone());
        if let Some(old) = &old {
            self.index_delivery(old, false);
        }
        self.index_delivery(&new, true);
        old.is_some()
    }

    fn delete_delivery(&mut self, webhook: WebhookId, number: u64) {
        if let Some(old) = self.deliveries.remove(&(webhook, number)) {
            self.index_delivery(&old, false);
        }
    }

    /// Adds a pending delivery or a dead letter to the indexes, or removes it.
    fn index_delivery(&mut self, delivery: &Delivery, add: bool) {
        let tables = &mut **self;
        let key = (delivery.webhook, delivery.number);
        match (delivery.due, add) {
            (Some(at), true) => {
                tables.pending.insert(key);
                tables.due.insert((key.0, at, key.1));
            }
            (Some(at), false) => {
                tables.pending.remove(&key);
                tables.due.remove(&(key.0, at, key.1));
            }
            (None, true) => drop(tables.dead.insert(key)),
            (None, false) => drop(tables.dead.remove(&key)),
        }
        edit_value(&mut tables.backlogs, delivery.webhook, |backlog| {
            count(if delivery.due.is_some() { &mut backlog.pending } else { &mut backlog.dead }, add);
        });
    }

    /// Adds the resources and ports of an instance to its node, or removes them.
    fn update_usage(&mut self, instance: &Instance, add: bool) {
        let tables = &mut **self;
        let Some(deployment) = tables.deployments.get(&instance.deployment) else { return };
        for port in &deployment.spec.ports {
            let held = (instance.node, port.published, instance.id);
            if add {
                tables.published.insert(held);
            } else {
                tables.published.remove(&held);
            }
        }
        let gpus = instance.gpus.len() as u32;
        if gpus > 0 && add {
            tables.gpu_users.insert((instance.node, instance.id));
        } else if gpus > 0 {
            tables.gpu_users.remove(&(instance.node, instance.id));
        }
        let (cpu, memory) = deployment.spec.resources.reserved();
        edit_value(&mut tables.usage, instance.node, |usage| {
            if add {
                usage.cpu.0 += cpu.0;
                usage.memory.0 += memory.0;
                usage.gpus += gpus;
                usage.instances += 1;
            } else {
                usage.cpu.0 = usage.cpu.0.saturating_sub(cpu.0);
                usage.memory.0 = usage.memory.0.saturating_sub(memory.0);
                usage.gpus = usage.gpus.saturating_sub(gpus);
                usage.instances = usage.instances.saturating_sub(1);
            }
        });
    }
}

/// Changes a value that an index derives from several rows. The index contains no default values.
fn edit_value<K: Ord + Clone, V: Copy + Default + PartialEq>(index: &mut OrdMap<K, V>, key: K, edit: impl FnOnce(&mut V)) {
    let mut value = index.get(&key).copied().unwrap_or_default();
    edit(&mut value);
    if value == V::default() {
        index.remove(&key);
    } else {
        index.insert(key, value);
    }
}

const fn count(counter: &mut usize, add: bool) {
    *counter = if add { *counter + 1 } else { counter.saturating_sub(1) };
}

impl State {
    /// The current row of a key.
    pub fn row(&self, key: &RowKey) -> Option<Row> {
        match key {
            RowKey::Meta => self.meta.clone().map(Row::Meta),
            RowKey::Clock => Some(Row::Clock(self.clock)),
            RowKey::Namespace(k) => self.namespaces.get(k).cloned().map(Row::Namespace),
            RowKey::Deployment(k) => self.deployments.get(k).cloned().map(Row::Deployment),
            RowKey::Instance(k) => self.instances.get(k).cloned().map(Row::Instance),
            RowKey::Node(k) => self.nodes.get(k).cloned().map(Row::Node),
            RowKey::Secret(k) => self.secrets.get(k).cloned().map(Row::Secret),
            RowKey::Config(k) => self.configs.get(k).cloned().map(Row::Config),
            RowKey::User(k) => self.users.get(k).cloned().map(Row::User),
            RowKey::Token(k) => self.tokens.get(k).cloned().map(Row::Token),
            RowKey::JoinToken(k) => self.join_tokens.get(k).cloned().map(Row::JoinToken),
            RowKey::Member(k) => self.members.get(k).cloned().map(Row::Member),
            RowKey::Event(deployment, id) => self.events.get(&(*deployment, *id)).cloned().map(Row::Event),
            RowKey::CaRotation => self.ca_rotation.clone().map(Row::CaRotation),
            RowKey::Level => self.cluster_version_row(),
            RowKey::Certificate(host) => self.certificates.get(host).cloned().map(Row::Certificate),
            RowKey::SlotHome(key) => self.slot_homes.get(&**key).cloned().map(Row::SlotHome),
            RowKey::DataKey(id) => self.data_keys.get(id).cloned().map(Row::DataKey),
            RowKey::Audit(revision, part) => self.audit.get(&(*revision, *part)).cloned().map(Row::Audit),
            RowKey::Volume(k) => self.volumes.get(k).cloned().map(Row::Volume),
            RowKey::Request(k) => self.requests.get(k).cloned().map(Row::Request),
            RowKey::Webhook(k) => self.webhooks.get(k).cloned().map(Row::Webhook),
            RowKey::Delivery(webhook, number) => self.deliveries.get(&(*webhook, *number)).cloned().map(Row::Delivery),
            RowKey::Leader => self.leader.clone().map(Row::Leader),
        }
    }
}
