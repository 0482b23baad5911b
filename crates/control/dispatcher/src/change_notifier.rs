//! Notifies agent sessions and API streams about changes of the rows that they follow.
//!
//! One task reads the changes of the state and finds the subscribers of each row. The cost of a change does not grow with the
//! number of connected agents and clients.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use ring_state::{RowKey, State};
use ring_store::{Change, Store, Update, Watch};
use ring_types::{DeploymentId, InstanceId, Name, NodeId, TokenId, UserId};
use tokio::sync::Notify;

use ring_ca::pki::affects_trust;
use ring_support::lock;

#[cfg(test)]
mod tests;

/// A change with this many new instances comes from a plan that probably reached a limit. The lowest one is that of 512 jobs.
const FULL_PLAN: usize = 400;

/// The rows that a subscriber follows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Topic {
    /// Control nodes, certificate authorities, and deletions of namespaces.
    Cluster,
    /// The views of the cluster network. Each change is reported as the row of the cluster.
    Network,
    /// The ingress view of a node. A possible change of certificates is reported as a certificate without a host. Other changes
    /// are reported as the row of the cluster.
    Ingress(NodeId),
    /// A node and its instances, and the images that these instances wait for.
    Node(NodeId),
    /// A deployment, its instances and its events.
    Deployment(DeploymentId),
    /// New deployments with this namespace and name.
    Name(Name, Name),
    /// All deployments of a namespace, as [`Self::Deployment`].
    Namespace(Name),
    AllDeployments,
    Instance(InstanceId),
    /// An API token or login session.
    Token(TokenId),
    User(UserId),
}

impl Topic {
    const fn is_list(&self) -> bool {
        matches!(self, Self::Namespace(_) | Self::AllDeployments)
    }
}

/// The changes since the last call of a subscriber.
#[derive(Debug, PartialEq, Eq)]
pub enum ChangeSet {
    /// These rows have changed. A changed event or instance of a followed deployment is reported as the deployment.
    Rows(BTreeSet<RowKey>),
    /// All rows may have changed.
    All,
}

/// The subscriptions of this control node. Clones share them.
#[derive(Clone, Default)]
pub struct ChangeNotifier {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    next: u64,
    subscribers: HashMap<Topic, HashMap<u64, Arc<Mailbox>>>,
    /// The number of subscriptions to lists of deployments.
    lists: usize,
    last_full_plan: Option<Instant>,
    has_ended: bool,
}

#[derive(Default)]
struct Mailbox {
    pending: Mutex<Pending>,
    wake: Notify,
}

#[derive(Default)]
struct Pending {
    rows: BTreeSet<RowKey>,
    all: bool,
    has_ended: bool,
}

impl Mailbox {
    fn put(&self, change: impl FnOnce(&mut Pending)) {
        change(&mut lock(&self.pending));
        self.wake.notify_one();
    }
}

impl ChangeNotifier {
    /// Reports the changes of a store until the store is shut down.
    pub fn start(store: &Store) -> Self {
        let dispatcher = Self::default();
        let (running, watch) = (dispatcher.clone(), store.watch());
        tokio::spawn(async move { running.run(watch).await });
        dispatcher
    }

    async fn run(&self, Watch { mut state, mut changes }: Watch) {
        while let Some(update) = changes.next().await {
            match &update {
                Update::Change(change) => self.notify_change(&state, change),
                Update::Lagged { .. } => self.notify_all(|pending| pending.all = true),
            }
            state = update.state().clone();
        }
        lock(&self.inner).has_ended = true;
        self.notify_all(|pending| pending.has_ended = true);
    }

    /// Subscribes to topics. The caller must read the state after this call, or it can miss a change.
    pub fn subscribe(&self, topics: impl IntoIterator<Item = Topic>) -> Subscription {
        let mut inner = lock(&self.inner);
        let number = inner.next;
        inner.next += 1;
        drop(inner);
        let mut subscription = Subscription { notifier: self.clone(), number, topics: Vec::new(), mailbox: Arc::default() };
        for topic in topics {
            subscription.follow(topic);
        }
        subscription
    }

    pub(crate) fn time_since_full_plan(&self) -> Option<Duration> {
        lock(&self.inner).last_full_plan.map(|at| at.elapsed())
    }

    fn notify_change(&self, before: &State, change: &Change) {
        let mut inner = lock(&self.inner);
        let is_new = |key: &&RowKey| matches!(key, RowKey::Instance(id) if before.instance(*id).is_none());
        if change.keys.len() >= FULL_PLAN && change.keys.iter().filter(is_new).count() >= FULL_PLAN {
            inner.last_full_plan = Some(Instant::now());
        }
        if inner.subscribers.is_empty() {
            return;
        }
        if change.state.network_changed_since(before) {
            inner.notify(Topic::Network, &RowKey::Meta);
        }
        inner.notify_ingress(before, change);
        for key in change.keys.iter() {
            inner.notify_row(before, &change.state, key);
        }
    }

    fn notify_all(&self, change: impl Fn(&mut Pending)) {
        let inner = lock(&self.inner);
        for mailbox in inner.subscribers.values().flat_map(HashMap::values) {
            mailbox.put(&change);
        }
    }
}

impl Inner {
    /// Notifies the nodes that have the ingress role or have just lost it.
    fn notify_ingress(&self, before: &State, change: &Change) {
        let after = &change.state;
        let key = if after.certificates_changed_since(before) || change.keys.iter().any(|key| matches!(key, RowKey::Secret(_))) {
            RowKey::Certificate(String::new())
        } else if after.ingress_changed_since(before) {
            RowKey::Meta
        } else {
            return;
        };
        for node in before.ingress_nodes().chain(after.ingress_nodes()) {
            self.notify(Topic::Ingress(node.id), &key);
        }
    }

    fn notify_row(&self, before: &State, after: &State, key: &RowKey) {
        match key {
            RowKey::Instance(id) => {
                // A deleted instance exists only in the previous state.
                let Some(instance) = after.instance(*id).or_else(|| before.instance(*id)) else { return };
                self.notify(Topic::Node(instance.node), key);
                self.notify(Topic::Instance(*id), key);
                self.notify_deployment(before, after, instance.deployment);
                self.notify_file_holders(after, instance.deployment);
            }
            RowKey::Deployment(id) => {
                self.notify_deployment(before, after, *id);
                self.notify_file_holders(after, *id);
                if before.deployment(*id).is_none()
                    && let Some(new) = after.deployment(*id)
                {
                    self.notify(Topic::Name(new.spec.namespace.clone(), new.spec.name.clone()), key);
                }
                if before.pinned_image_digest(*id) != after.pinned_image_digest(*id) {
                    let nodes: BTreeSet<NodeId> = after.instances_of(*id).map(|instance| instance.node).collect();
                    for node in nodes {
                        self.notify(Topic::Node(node), key);
                    }
                }
            }
            RowKey::Event(deployment, _) => self.notify_deployment(before, after, *deployment),
            RowKey::Node(id) => {
                self.notify(Topic::Node(*id), key);
                // All agents get a new roster when a host loses its place.
                let host_key = |state: &State| state.node(*id).map(|node| node.host.key);
                if host_key(before).is_some() && host_key(before) != host_key(after) {
                    self.notify(Topic::Cluster, key);
                }
            }
            RowKey::SlotHome(slot) => {
                for home in [before, after].into_iter().filter_map(|state| state.slot_home(slot)) {
                    self.notify(Topic::Node(home.node), key);
                }
            }
            RowKey::Namespace(name) => {
                let created = |state: &State| state.namespace(name).map(|namespace| namespace.created_at);
                if created(before).is_some() && created(before) != created(after) {
                    self.notify(Topic::Cluster, key);
                }
            }
            RowKey::Token(id) => self.notify(Topic::Token(*id), key),
            RowKey::User(id) => self.notify(Topic::User(*id), key),
            RowKey::Member(_) => self.notify(Topic::Cluster, key),
            key if affects_trust(key) => self.notify(Topic::Cluster, key),
            _ => {}
        }
    }

    /// A start on another node, a deletion or a scaling can end the need for a container: see [`State::holds_files`].
    fn notify_file_holders(&self, state: &State, id: DeploymentId) {
        let Some(worker) = state.deployment(id).filter(|worker| worker.spec.keeps_files()) else { return };
        let records = state.deployments_named(&worker.spec.namespace, &worker.spec.name);
        for instance in
            records.flat_map(|record| state.instances_of(record.id)).filter(|one| one.goal == ring_types::Goal::Remove)
        {
            self.notify(Topic::Node(instance.node), &RowKey::Instance(instance.id));
        }
    }

    /// Notifies the subscribers of a deployment and of its lists.
    fn notify_deployment(&self, before: &State, after: &State, id: DeploymentId) {
        let key = RowKey::Deployment(id);
        self.notify(Topic::Deployment(id), &key);
        if self.lists == 0 {
            return;
        }
        self.notify(Topic::AllDeployments, &key);
        if let Some(deployment) = after.deployment(id).or_else(|| before.deployment(id)) {
            self.notify(Topic::Namespace(deployment.spec.namespace.clone()), &key);
        }
    }

    fn notify(&self, topic: Topic, key: &RowKey) {
        for mailbox in self.subscribers.get(&topic).into_iter().flat_map(HashMap::values) {
            mailbox.put(|pending| {
                pending.rows.insert(key.clone());
            });
        }
    }
}

/// The store was shut down.
struct StoreClosed;

/// The subscription of one client. Dropping it ends the subscription.
pub struct Subscription {
    notifier: ChangeNotifier,
    number: u64,
    topics: Vec<Topic>,
    mailbox: Arc<Mailbox>,
}

impl Subscription {
    /// Follows another topic. Returns true if the topic is new. A state that was read before can then lack its changes.
    pub fn follow(&mut self, topic: Topic) -> bool {
        if self.topics.contains(&topic) {
            return false;
        }
        let mut inner = lock(&self.notifier.inner);
        inner.lists += usize::from(topic.is_list());
        inner.subscribers.entry(topic.clone()).or_default().insert(self.number, Arc::clone(&self.mailbox));
        if inner.has_ended {
            self.mailbox.put(|pending| pending.has_ended = true);
        }
        drop(inner);
        self.topics.push(topic);
        true
    }

    /// Waits for changes since the last call. None means that the store was shut down. The local state already contains the
    /// reported changes. A cancelled call loses no changes.
    pub async fn next(&mut self) -> Option<ChangeSet> {
        loop {
            match self.take() {
                Err(StoreClosed) => return None,
                Ok(Some(change)) => return Some(change),
                Ok(None) => {}
            }
            self.mailbox.wake.notified().await;
        }
    }

    /// Takes the pending changes, if there are any.
    fn take(&self) -> Result<Option<ChangeSet>, StoreClosed> {
        let mut pending = lock(&self.mailbox.pending);
        if pending.has_ended {
            return Err(StoreClosed);
        }
        let rows = std::mem::take(&mut pending.rows);
        if std::mem::take(&mut pending.all) {
            return Ok(Some(ChangeSet::All));
        }
        Ok((!rows.is_empty()).then_some(ChangeSet::Rows(rows)))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut inner = lock(&self.notifier.inner);
        for topic in &self.topics {
            inner.lists -= usize::from(topic.is_list());
            if let Some(followers) = inner.subscribers.get_mut(topic) {
                followers.remove(&self.number);
                if followers.is_empty() {
                    inner.subscribers.remove(topic);
                }
            }
        }
    }
}
