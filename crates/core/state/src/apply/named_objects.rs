//! Commands for namespaces, secrets and configs.

use std::collections::BTreeMap;
use std::sync::Arc;

use ring_types::{ConfigId, KeyId, Name, SecretId, SecurityLevel};

use super::{CommandResult, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{
    ApplyConfig, ApplyDeployment, Config, Deployment, Namespace, RefusalReason, Reply, Row, RowKey, Secret, State, Table,
};

impl Tx<'_> {
    pub(super) fn ensure_namespace(&mut self, name: &Name) {
        if self.state.namespace(name).is_none() {
            let network = self.state.network_enabled();
            let namespace = Namespace {
                name: name.clone(),
                security: None,
                keeps_host_access: false,
                job_retention: None,
                network,
                created_at: self.at,
                version: self.revision,
            };
            self.put(Row::Namespace(Arc::new(namespace)));
        }
    }

    pub(super) fn create_namespace(&mut self, name: &Name) -> CommandResult {
        if self.state.namespace(name).is_some() {
            return Err(RefusalReason::exists(Table::Namespace, name));
        }
        self.ensure_namespace(name);
        Ok(Reply::Done)
    }

    pub(super) fn set_namespace_security(&mut self, name: &Name, security: Option<SecurityLevel>) -> CommandResult {
        let current = self.state.namespace(name).ok_or_else(|| RefusalReason::not_found(Table::Namespace, name))?;
        let changed = Namespace { security, keeps_host_access: false, version: self.revision, ..Namespace::clone(current) };
        self.put(Row::Namespace(Arc::new(changed)));
        Ok(Reply::Done)
    }

    pub(super) fn delete_namespace(&mut self, name: &Name) -> CommandResult {
        if self.state.namespace(name).is_none() {
            return Err(RefusalReason::not_found(Table::Namespace, name));
        }
        let deployments = (Table::Deployment, self.state.deployments_in(name).count());
        let left = std::iter::once(deployments).chain(self.state.named_counts(name));
        let left: Vec<_> =
            left.filter(|(_, count)| *count > 0).map(|(table, count)| format!("{}={count}", table.object_name())).collect();
        if !left.is_empty() {
            return Err(reason!(NamespaceNotEmpty, namespace = name, counts = left.join(",")));
        }
        self.forget_timeline_of(name);
        self.delete_left_volumes_in(name);
        self.delete_precedents_in(name);
        self.delete(RowKey::Namespace(name.clone()));
        Ok(Reply::Done)
    }

    pub(super) fn put_secret(
        &mut self,
        id: SecretId,
        (namespace, name): (&Name, &Name),
        (sealed, key): (&[u8], KeyId),
        create: bool,
    ) -> CommandResult {
        self.check_key(key)?;
        let current = self.state.secret_named(namespace, name).cloned();
        match &current {
            Some(_) if create => return Err(RefusalReason::exists(Table::Secret, full_name(namespace, name))),
            // The encryption authenticates the id. Under another id, the value could not be decrypted.
            Some(secret) if secret.id != id => {
                return Err(reason!(SecretReplaced, secret = full_name(namespace, name)));
            }
            _ => {}
        }
        self.ensure_namespace(namespace);
        let secret = Secret {
            id,
            namespace: namespace.clone(),
            name: name.clone(),
            sealed: sealed.to_vec(),
            key,
            history: self.history_after_put(current.as_deref()),
            created_at: current.map_or(self.at, |s| s.created_at),
            updated_at: self.at,
            version: self.revision,
        };
        self.put(Row::Secret(Arc::new(secret)));
        Ok(Reply::Done)
    }

    pub(super) fn delete_secret(&mut self, id: SecretId, force: bool) -> CommandResult {
        let secret = self.state.secret(id).cloned().ok_or_else(|| RefusalReason::not_found(Table::Secret, id))?;
        let uses = |d: &&Arc<Deployment>| !d.deleting && d.spec.uses_secret(secret.name.as_str());
        let user = self.state.deployments_in(&secret.namespace).find(uses).map(|d| d.spec.name.clone());
        if let Some(user) = user.filter(|_| !force) {
            return Err(reason!(SecretInUse, secret = full_name(&secret.namespace, &secret.name), user));
        }
        let name = full_name(&secret.namespace, &secret.name);
        if !force && self.state.meta().is_some_and(|meta| meta.ingress.acme_eab_secret.as_ref() == Some(&name)) {
            return Err(reason!(SecretUsedByIngress, secret = name));
        }
        self.delete(RowKey::Secret(id));
        Ok(Reply::Done)
    }

    pub(super) fn put_config(
        &mut self,
        id: ConfigId,
        (namespace, name): (&Name, &Name),
        (data, binary): (&BTreeMap<String, String>, &BTreeMap<String, Vec<u8>>),
        labels: &BTreeMap<String, String>,
        create: bool,
    ) -> CommandResult {
        // This command does not know the origin of a content, so a private key stays private.
        let mut private = self.state.config_named(namespace, name).map_or_default(|current| current.private.clone());
        private.retain(|key| data.contains_key(key) || binary.contains_key(key));
        self.put_plain(
            Config::draft(id, namespace.clone(), name.clone(), data.clone(), binary.clone(), labels.clone(), private),
            create,
        )
    }

    pub(super) fn apply_config(&mut self, request: &ApplyConfig, applied: &[ApplyDeployment]) {
        let ApplyConfig { id, namespace, name, data, binary, labels, private } = request.clone();
        self.store_plain(Config::draft(id, namespace, name, data, binary, labels, private), applied);
    }
}

impl State {
    pub(crate) fn check_config_unused(&self, config: &Config) -> Result<(), RefusalReason> {
        let mounts = |d: &&Arc<Deployment>| !d.deleting && d.spec.config_refs().contains(&config.name.as_str());
        match self.deployments_in(&config.namespace).find(mounts) {
            Some(user) => Err(reason!(ConfigInUse, config = full_name(&config.namespace, &config.name), user = user.spec.name)),
            None => Ok(()),
        }
    }
}
