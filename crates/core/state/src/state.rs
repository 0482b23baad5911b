//! The state in memory. Its persistent maps share their structure, so a copy is a cheap view of one moment.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use ring_types::{
    ConfigId, Cpu, DeploymentId, InstanceId, InstanceState, JoinTokenId, MemberId, Memory, Name, NodeId, RequestId, Revision,
    SecretId, Timestamp, TokenId, UserId, VolumeId,
};

use crate::tables::Tables;
use crate::{
    Account, ApiToken, AuditEntry, ClusterMeta, Config, Deployment, Event, Instance, JoinToken, Member, Namespace, Node,
    PastRequest, Row, RowKey, Secret, Volume,
};

/// Resources that the instances of a node reserve.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub cpu: Cpu,
    pub memory: Memory,
    /// Number of GPUs.
    pub gpus: u32,
    /// Number of instances that reserve resources.
    pub instances: u32,
}

/// All objects of the cluster at one moment. `clone` creates a view that shares all rows.
#[derive(Clone, Debug, Default)]
pub struct State {
    tables: Arc<Tables>,
}

impl Deref for State {
    type Target = Tables;

    fn deref(&self) -> &Tables {
        &self.tables
    }
}

impl DerefMut for State {
    fn deref_mut(&mut self) -> &mut Tables {
        Arc::make_mut(&mut self.tables)
    }
}

/// Why stored rows do not form a state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// Two rows have the same key.
    #[error("the row {0} exists twice")]
    Duplicate(String),
}

impl State {
    /// Builds a state from stored rows.
    ///
    /// # Errors
    /// [`LoadError`] if the rows contradict each other.
    pub fn from_rows(revision: Revision, rows: impl IntoIterator<Item = Row>) -> Result<Self, LoadError> {
        let mut state = Self::default();
        // The order of the tables matters: the usage of a node counts an instance only if its deployment is already there.
        for row in rows {
            let key = row.key();
            if state.put(row) {
                return Err(LoadError::Duplicate(format!("{key:?}")));
            }
        }
        state.revision = revision;
        Ok(state)
    }

    /// Stores a row without a log entry and without any check. Only a migration may do this, because control nodes would differ.
    pub fn put_migrated(&mut self, row: Row) {
        self.put(row);
    }

    /// Deletes a row, in the way of [`Self::put_migrated`].
    pub fn delete_migrated(&mut self, key: &RowKey) {
        self.delete(key);
    }

    /// Index of the last log entry in this state.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Properties of the whole cluster. None before the first log entry.
    pub fn meta(&self) -> Option<&Arc<ClusterMeta>> {
        self.meta.as_ref()
    }

    /// The time at which the cluster was created or restored. The state knows nothing about other clusters before it.
    pub fn began_at(&self) -> Timestamp {
        let Some(meta) = self.meta() else { return self.clock() };
        let own = self.members().filter(|member| member.id >= meta.first_member);
        own.map(|member| member.joined_at).min().unwrap_or(meta.created_at)
    }

    /// Time of the latest log entry.
    pub fn clock(&self) -> Timestamp {
        self.clock.now
    }

    pub fn namespace(&self, name: &Name) -> Option<&Arc<Namespace>> {
        self.namespaces.get(name)
    }

    /// All namespaces by name.
    pub fn namespaces(&self) -> impl Iterator<Item = &Arc<Namespace>> {
        self.namespaces.values()
    }

    pub fn deployment(&self, id: DeploymentId) -> Option<&Arc<Deployment>> {
        self.deployments.get(&id)
    }

    /// All deployments by id.
    pub fn deployments(&self) -> impl Iterator<Item = &Arc<Deployment>> {
        self.deployments.values()
    }

    /// All deployments of a name, including those that are being deleted.
    pub fn deployments_named(&self, namespace: &Name, name: &Name) -> impl Iterator<Item = &Arc<Deployment>> {
        let id = |bytes| DeploymentId(uuid_from(bytes));
        let from = (namespace.clone(), name.clone(), id(0));
        let to = (namespace.clone(), name.clone(), id(u128::MAX));
        self.deployment_names.range(from..=to).filter_map(|(_, _, id)| self.deployments.get(id))
    }

    /// All deployments of a namespace by name, including those that are being deleted.
    pub fn deployments_in(&self, namespace: &Name) -> impl Iterator<Item = &Arc<Deployment>> {
        let from = (namespace.clone(), Name::least(), DeploymentId(uuid_from(0)));
        let requested = namespace.clone();
        let entries = self.deployment_names.range(from..).take_while(move |(ns, ..)| *ns == requested);
        entries.filter_map(|(_, _, id)| self.deployments.get(id))
    }

    pub fn instance(&self, id: InstanceId) -> Option<&Arc<Instance>> {
        self.instances.get(&id)
    }

    /// All instances by id.
    pub fn instances(&self) -> impl Iterator<Item = &Arc<Instance>> {
        self.instances.values()
    }

    /// The number of instances in each state.
    pub fn instance_counts(&self) -> impl Iterator<Item = (InstanceState, usize)> {
        InstanceState::ALL.iter().copied().zip(self.instance_counts)
    }

    /// Instances of a deployment by id.
    pub fn instances_of(&self, deployment: DeploymentId) -> impl Iterator<Item = &Arc<Instance>> {
        let id = |bytes| InstanceId(uuid_from(bytes));
        let range = (deployment, id(0))..=(deployment, id(u128::MAX));
        self.deployment_instances.range(range).filter_map(|(_, id)| self.instances.get(id))
    }

    /// Instances of one slot of a deployment by id.
    pub fn instances_of_slot(&self, deployment: DeploymentId, slot: u32) -> impl Iterator<Item = &Arc<Instance>> {
        let id = |bytes| InstanceId(uuid_from(bytes));
        let range = (deployment, slot, id(0))..=(deployment, slot, id(u128::MAX));
        self.slot_instances.range(range).filter_map(|(_, _, id)| self.instances.get(id))
    }

    /// Number of instances of a deployment for which [`crate::may_start`] holds.
    pub fn startable_count(&self, deployment: DeploymentId) -> u32 {
        self.startable.get(&deployment).copied().unwrap_or_default() as u32
    }

    /// Instances of a node by id.
    pub fn instances_on(&self, node: NodeId) -> impl Iterator<Item = &Arc<Instance>> {
        let id = |bytes| InstanceId(uuid_from(bytes));
        let range = (node, id(0))..=(node, id(u128::MAX));
        self.node_instances.range(range).filter_map(|(_, id)| self.instances.get(id))
    }

    /// Instances that may run on a node and publish this port, by id. Protocol and address do not matter.
    pub fn instances_publishing(&self, node: NodeId, port: u16) -> impl Iterator<Item = &Arc<Instance>> {
        let id = |bytes| InstanceId(uuid_from(bytes));
        let range = (node, port, id(0))..=(node, port, id(u128::MAX));
        self.published.range(range).filter_map(|(_, _, id)| self.instances.get(id))
    }

    /// Resources that are reserved on a node.
    pub fn usage(&self, node: NodeId) -> Usage {
        self.usage.get(&node).copied().unwrap_or_default()
    }

    pub fn node(&self, id: NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(&id)
    }

    /// All nodes by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.values()
    }

    /// Number of nodes.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// All nodes by id, starting at `id` and continuing from the beginning. The planner uses it to sample nodes.
    pub fn nodes_from(&self, id: NodeId) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.range(id..).chain(self.nodes.range(..id)).map(|(_, node)| node)
    }

    pub fn secret(&self, id: SecretId) -> Option<&Arc<Secret>> {
        self.secrets.get(&id)
    }

    /// A secret by name.
    pub fn secret_named(&self, namespace: &Name, name: &Name) -> Option<&Arc<Secret>> {
        self.secrets.named(namespace, name)
    }

    /// All secrets by id.
    pub fn secrets(&self) -> impl Iterator<Item = &Arc<Secret>> {
        self.secrets.values()
    }

    pub fn config(&self, id: ConfigId) -> Option<&Arc<Config>> {
        self.configs.get(&id)
    }

    /// A config by name.
    pub fn config_named(&self, namespace: &Name, name: &Name) -> Option<&Arc<Config>> {
        self.configs.named(namespace, name)
    }

    /// All configs by id.
    pub fn configs(&self) -> impl Iterator<Item = &Arc<Config>> {
        self.configs.values()
    }

    pub fn volume(&self, id: VolumeId) -> Option<&Arc<Volume>> {
        self.volumes.get(&id)
    }

    /// A volume by name.
    pub fn volume_named(&self, namespace: &Name, name: &Name) -> Option<&Arc<Volume>> {
        self.volumes.named(namespace, name)
    }

    /// Volumes of a namespace by name.
    pub fn volumes_in(&self, namespace: &Name) -> impl Iterator<Item = &Arc<Volume>> {
        self.volumes.in_namespace(namespace)
    }

    /// All volumes by id.
    pub fn volumes(&self) -> impl Iterator<Item = &Arc<Volume>> {
        self.volumes.values()
    }

    pub fn user(&self, id: UserId) -> Option<&Arc<Account>> {
        self.users.get(&id)
    }

    /// A user by login name.
    pub fn user_named(&self, name: &Name) -> Option<&Arc<Account>> {
        self.user_names.get(name).and_then(|id| self.users.get(id))
    }

    /// All users by id.
    pub fn users(&self) -> impl Iterator<Item = &Arc<Account>> {
        self.users.values()
    }

    pub fn token(&self, id: TokenId) -> Option<&Arc<ApiToken>> {
        self.tokens.get(&id)
    }

    /// The token with this hash. The caller has to check its expiry.
    pub fn token_by_hash(&self, hash: &[u8; 32]) -> Option<&Arc<ApiToken>> {
        self.token_hashes.get(hash).and_then(|id| self.tokens.get(id))
    }

    /// Tokens of a user by id.
    pub fn tokens_of(&self, user: UserId) -> impl Iterator<Item = &Arc<ApiToken>> {
        let id = |bytes| TokenId(uuid_from(bytes));
        let range = (user, id(0))..=(user, id(u128::MAX));
        self.user_tokens.range(range).filter_map(|(_, id)| self.tokens.get(id))
    }

    /// All tokens by id.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<ApiToken>> {
        self.tokens.values()
    }

    pub fn join_token(&self, id: JoinTokenId) -> Option<&Arc<JoinToken>> {
        self.join_tokens.get(&id)
    }

    /// All join tokens by id.
    pub fn join_tokens(&self) -> impl Iterator<Item = &Arc<JoinToken>> {
        self.join_tokens.values()
    }

    /// A control node.
    pub fn member(&self, id: MemberId) -> Option<&Arc<Member>> {
        self.members.get(&id)
    }

    /// All control nodes by id, including removed ones.
    pub fn members(&self) -> impl Iterator<Item = &Arc<Member>> {
        self.members.values()
    }

    /// Events of a deployment, oldest first.
    pub fn events(&self, deployment: DeploymentId) -> impl DoubleEndedIterator<Item = &Arc<Event>> {
        self.events.range((deployment, 0)..=(deployment, u64::MAX)).map(|(_, event)| event)
    }

    /// The audit log, oldest line first.
    pub fn audit(&self) -> impl DoubleEndedIterator<Item = &Arc<AuditEntry>> {
        self.audit.values()
    }

    /// Lines of the audit log after a log entry, oldest first.
    pub fn audit_after(&self, revision: Revision) -> impl Iterator<Item = &Arc<AuditEntry>> {
        self.audit.range((Revision(revision.0.saturating_add(1)), 0)..).map(|(_, entry)| entry)
    }

    /// The stored reply to a request.
    pub fn past_request(&self, id: RequestId) -> Option<&Arc<PastRequest>> {
        self.request_ids.get(&id).and_then(|revision| self.requests.get(revision))
    }
}

pub(crate) fn uuid_from(bytes: u128) -> uuid::Uuid {
    uuid::Uuid::from_u128(bytes)
}
