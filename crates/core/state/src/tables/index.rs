//! Updates the indexes that are derived from rows. `tables.rs` names the methods for each table, and calls them after it has
//! changed the row.

use std::sync::Arc;

use imbl::OrdMap;
use ring_types::InstanceState;

use crate::{Account, ApiToken, Delivery, Deployment, IndexProgress, Instance, Node, PastRequest, SlotHome, State, may_start};

impl State {
    pub(crate) fn index_user(&mut self, old: Option<&Account>, new: &Account) {
        if let Some(old) = old {
            self.unindex_user(old);
        }
        self.user_names.insert(new.username.clone(), new.id);
    }

    pub(crate) fn unindex_user(&mut self, old: &Account) {
        self.user_names.remove(&old.username);
    }

    pub(crate) fn index_token(&mut self, old: Option<&ApiToken>, new: &ApiToken) {
        // After a rotation, the old value must no longer find the token.
        if let Some(old) = old.filter(|old| old.hash != new.hash) {
            self.token_hashes.remove(&old.hash);
        }
        self.token_hashes.insert(new.hash, new.id);
        self.user_tokens.insert((new.user, new.id));
    }

    pub(crate) fn unindex_token(&mut self, old: &ApiToken) {
        self.token_hashes.remove(&old.hash);
        self.user_tokens.remove(&(old.user, old.id));
    }

    pub(crate) fn index_request(&mut self, _old: Option<&PastRequest>, new: &PastRequest) {
        self.request_ids.insert(new.id, new.revision);
    }

    pub(crate) fn unindex_request(&mut self, old: &PastRequest) {
        self.request_ids.remove(&old.id);
    }

    pub(crate) fn index_node(&mut self, _old: Option<&Node>, new: &Node) {
        self.refresh_node(new);
    }

    pub(crate) fn unindex_node(&mut self, old: &Node) {
        self.refresh_node(old);
    }

    /// These indexes read the current row, so the same calls handle a new, a changed and a deleted node.
    fn refresh_node(&mut self, node: &Node) {
        self.index_peer(node.id);
        self.index_ingress_node(node.id);
        self.index_primaries_on(node.id);
    }

    pub(crate) fn index_slot_home(&mut self, old: Option<&SlotHome>, new: &SlotHome) {
        if let Some(old) = old {
            self.unindex_slot_home(old);
        }
        self.node_homes.insert((new.node, new.key()));
    }

    pub(crate) fn unindex_slot_home(&mut self, old: &SlotHome) {
        self.node_homes.remove(&(old.node, old.key()));
    }

    pub(crate) fn index_deployment(&mut self, old: Option<&Deployment>, new: &Deployment) {
        if old.is_none() {
            self.deployment_names.insert((new.spec.namespace.clone(), new.spec.name.clone(), new.id));
        }
        self.every_node.extend(new.spec.every_node.then_some(new.id));
        for dependency in &new.spec.depends_on {
            self.dependents.insert((new.spec.namespace.clone(), dependency.deployment.clone(), new.id));
        }
        // These keys change in place, so the old ones would stay behind.
        if let Some(old) = old {
            self.remove_changing_keys(old);
        }
        self.index_service(new);
        self.index_routes(new);
        self.index_canary(new);
        self.index_primary(new);
        self.index_unplaced(new, true);
        self.runs.extend(new.run_key());
        self.rollback_dependents.extend(new.rollback_dependency_keys());
        self.queues.extend(new.queue_key());
        // `completed_before` is set in the log entry that creates the job, so no instance exists yet.
        let is_new = old.is_none_or(|old| old.completed_before != new.completed_before);
        if let Some(options) = new.spec.parallel.filter(|_| is_new && !new.spec.is_template()) {
            self.index_progress.insert(new.id, Arc::new(IndexProgress::new(options, &new.completed_before)));
        } else if let Some(options) = new.spec.parallel
            && let Some(progress) = self.index_progress.get_mut(&new.id)
            && progress.parallelism() != options.parallelism
        {
            Arc::make_mut(progress).set_parallelism(options.parallelism);
        }
    }

    pub(crate) fn unindex_deployment(&mut self, old: &Deployment) {
        let id = old.id;
        self.deployment_names.remove(&(old.spec.namespace.clone(), old.spec.name.clone(), id));
        for dependency in &old.spec.depends_on {
            self.dependents.remove(&(old.spec.namespace.clone(), dependency.deployment.clone(), id));
        }
        self.remove_changing_keys(old);
        self.index_service(old);
        self.index_routes(old);
        self.index_canary(old);
        self.index_primary(old);
        self.index_progress.remove(&id);
        self.every_node.remove(&id);
    }

    fn remove_changing_keys(&mut self, old: &Deployment) {
        self.index_unplaced(old, false);
        for key in old.rollback_dependency_keys() {
            self.rollback_dependents.remove(&key);
        }
        if let Some(key) = old.run_key() {
            self.runs.remove(&key);
        }
        if let Some(key) = old.queue_key() {
            self.queues.remove(&key);
        }
    }

    pub(crate) fn index_instance(&mut self, old: Option<&Instance>, new: &Instance) {
        if let Some(old) = old.filter(|old| old.slot != new.slot) {
            self.slot_instances.remove(&(old.deployment, old.slot, old.id));
        }
        if old.is_none_or(|old| old.slot != new.slot) {
            self.slot_instances.insert((new.deployment, new.slot, new.id));
        }
        if old.is_none() {
            self.deployment_instances.insert((new.deployment, new.id));
            self.node_instances.insert((new.node, new.id));
        }
        self.count_instance(old, Some(new));
        self.index_capacity(old, Some(new));
        self.index_endpoint(old, Some(new));
        self.index_fallback(old, Some(new));
        self.index_target(new.deployment, new.id);
        self.index_primary_after(new);
        // The resources of an instance never change. So the usage changes only when the instance starts or stops to count.
        let held = old.is_some_and(Instance::uses_resources);
        if held != new.uses_resources() {
            self.update_usage(new, !held);
        }
        let could_start = old.is_some_and(may_start);
        if could_start != may_start(new) {
            edit_value(&mut self.startable, new.deployment, |startable| count(startable, !could_start));
        }
        if new.moving.is_some() && new.state.is_live() {
            self.migrating.insert(new.id);
        } else if old.is_some_and(|old| old.moving.is_some()) {
            self.migrating.remove(&new.id);
        }
        self.update_index_progress(new.deployment, new.slot);
    }

    pub(crate) fn unindex_instance(&mut self, old: &Instance) {
        self.count_instance(Some(old), None);
        self.index_capacity(Some(old), None);
        self.index_endpoint(Some(old), None);
        self.index_fallback(Some(old), None);
        self.index_target(old.deployment, old.id);
        self.deployment_instances.remove(&(old.deployment, old.id));
        self.slot_instances.remove(&(old.deployment, old.slot, old.id));
        self.index_primary_after(old);
        if may_start(old) {
            edit_value(&mut self.startable, old.deployment, |startable| count(startable, false));
        }
        self.node_instances.remove(&(old.node, old.id));
        if old.moving.is_some() {
            self.migrating.remove(&old.id);
        }
        if old.uses_resources() {
            self.update_usage(old, false);
        }
        self.update_index_progress(old.deployment, old.slot);
    }

    fn count_instance(&mut self, old: Option<&Instance>, new: Option<&Instance>) {
        for (state, count) in InstanceState::ALL.iter().zip(&mut self.instance_counts) {
            let share = |instance: Option<&Instance>| usize::from(instance.is_some_and(|i| i.state == *state));
            *count = *count + share(new) - share(old);
        }
    }

    pub(crate) fn index_delivery(&mut self, old: Option<&Delivery>, new: &Delivery) {
        if let Some(old) = old {
            self.unindex_delivery(old);
        }
        self.update_backlog(new, true);
    }

    pub(crate) fn unindex_delivery(&mut self, old: &Delivery) {
        self.update_backlog(old, false);
    }

    /// Adds a pending delivery or a dead letter to the indexes, or removes it.
    fn update_backlog(&mut self, delivery: &Delivery, add: bool) {
        // One dereference, so that the borrows of several fields do not conflict.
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
pub(crate) fn edit_value<K: Ord + Clone, V: Copy + Default + PartialEq>(
    index: &mut OrdMap<K, V>,
    key: K,
    edit: impl FnOnce(&mut V),
) {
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
