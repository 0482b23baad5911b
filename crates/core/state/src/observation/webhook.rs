//! Webhooks, their events, and deliveries that are pending or have failed.
//!
//! The log entry that causes an event also stores one delivery for each subscribed webhook. So a new leader loses no event, and
//! events need no log entries of their own.

use std::sync::Arc;

use ring_types::{
    ClusterId, DeliveryId, DeploymentId, EventFilter, HookKind, InstanceId, KeyId, MemberId, Name, NodeId, Revision, Timestamp,
    WebhookFormat, WebhookId,
};

use crate::State;

/// An HTTP address that receives events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Webhook {
    /// Webhook id. The encryption of the signing secret authenticates it.
    pub id: WebhookId,
    /// Target address. It is checked at creation and before each delivery.
    pub url: String,
    /// Event filters, sorted.
    pub events: Vec<EventFilter>,
    pub channel: Channel,
    /// The encrypted secret that signs deliveries: nonce and ciphertext.
    pub sealed: Vec<u8>,
    /// The data key that encrypted the secret. Rows from before data keys have 0, which stands for the secret key of the cluster.
    pub key: KeyId,
    /// Name of the user who created the webhook, at that time.
    pub created_by: String,
    /// Creation time.
    pub created_at: Timestamp,
    /// Number of successful deliveries.
    pub delivered: u64,
    /// Time of the last successful delivery.
    pub delivered_at: Option<Timestamp>,
    /// Number of events that were dropped because too many were pending.
    pub dropped: u64,
    /// Time of the last dropped event.
    pub dropped_at: Option<Timestamp>,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// The form and the scope of the requests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Channel {
    /// None for JSON. The address of another format is a password: it is sealed in place of the secret, and `url` is its origin.
    pub format: Option<WebhookFormat>,
    /// Empty for all. Events without a namespace always pass.
    pub namespaces: Vec<Name>,
}

impl Channel {
    pub(crate) fn covers(&self, object: &HookObject) -> bool {
        let namespace = match object {
            HookObject::Deployment { namespace, .. }
            | HookObject::Release { namespace, .. }
            | HookObject::Volume { namespace, .. } => Some(namespace),
            HookObject::Problem { subject, .. } => subject.namespace.as_ref(),
            HookObject::Node { .. } | HookObject::Cluster { .. } | HookObject::Webhook { .. } => None,
        };
        self.namespaces.is_empty() || namespace.is_none_or(|namespace| self.namespaces.contains(namespace))
    }
}

impl Webhook {
    /// The webhook receives events of this kind.
    pub fn subscribes_to(&self, kind: HookKind) -> bool {
        self.events.iter().any(|filter| filter.takes(kind))
    }
}

/// The object of an event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HookObject {
    Deployment {
        id: DeploymentId,
        namespace: Name,
        name: Name,
    },
    Node {
        id: NodeId,
        name: Name,
    },
    Cluster {
        id: ClusterId,
    },
    Release {
        namespace: Name,
        name: Name,
        number: u64,
    },
    Volume {
        id: ring_types::VolumeId,
        namespace: Name,
        name: Name,
    },
    Problem {
        subject: crate::Subject,
        key: String,
    },
    /// The webhook that a test event checks.
    Webhook {
        id: WebhookId,
    },
}

/// An event, as webhooks receive it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookEvent {
    /// The kind of the event.
    pub kind: HookKind,
    /// Time of the event.
    pub at: Timestamp,
    /// The affected object.
    pub object: HookObject,
    /// The old value: a status, a number of replicas or the name of a control node. None if there was no old value.
    pub before: Option<String>,
    /// The new value.
    pub after: Option<String>,
    /// One word for the cause. It can be empty.
    pub reason: String,
    /// Explanation for users. It can be empty.
    pub message: String,
    /// The affected instance.
    pub instance: Option<InstanceId>,
    /// The affected node.
    pub node: Option<NodeId>,
}

/// An event that is pending for a webhook, or a dead letter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    pub webhook: WebhookId,
    /// Event number. It grows across the whole cluster.
    pub number: u64,
    pub event: Arc<HookEvent>,
    /// Number of failed attempts.
    pub attempts: u32,
    /// Time of the next attempt. None for a dead letter.
    pub due: Option<Timestamp>,
    /// Time of the last failed attempt.
    pub failed_at: Option<Timestamp>,
    /// Error of the last failed attempt.
    pub error: String,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

impl Delivery {
    /// The id that receivers see. It stays the same for all attempts.
    pub fn id(&self) -> DeliveryId {
        DeliveryId::of(self.webhook, self.number)
    }
}

/// The last known leader. It prevents duplicate events about a leader change. There is one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The leader.
    pub member: MemberId,
    /// The first term in which it was the leader.
    pub term: u64,
    /// Time of the change.
    pub since: Timestamp,
    /// Index of the log entry that last changed the object.
    pub version: Revision,
}

/// Data for a new webhook.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewWebhook {
    pub id: WebhookId,
    /// Target address.
    pub url: String,
    pub events: Vec<EventFilter>,
    pub channel: Channel,
    /// The signing secret, encrypted for `id`.
    pub sealed: Vec<u8>,
    /// The data key that encrypted the secret.
    pub key: KeyId,
    /// Name of the user who creates the webhook.
    pub created_by: String,
}

/// The result of one delivery attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryResult {
    pub webhook: WebhookId,
    /// Event number.
    pub number: u64,
    /// Number of the attempt, from 1. A failure with another number is skipped, because the delivery was restarted.
    pub attempt: u32,
    /// The error. None if the receiver accepted the event.
    pub error: Option<String>,
    /// Time of the next attempt. None if there is no further attempt.
    pub retry_at: Option<Timestamp>,
}

/// Changes of webhooks and their deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HookCommand {
    Create(NewWebhook),
    /// Deletes a webhook with all its deliveries.
    Delete {
        webhook: WebhookId,
    },
    /// Sends a test event to a webhook.
    Test {
        webhook: WebhookId,
    },
    /// Sends dead letters again.
    Redeliver {
        webhook: WebhookId,
        /// Event number. None for all dead letters.
        number: Option<u64>,
    },
    /// Records the results of delivery attempts and deletes expired dead letters.
    Settle {
        /// Results in the order in which the attempts ended.
        results: Vec<DeliveryResult>,
    },
    /// Records the current leader.
    NoteLeader {
        /// The leader.
        member: MemberId,
        term: u64,
    },
}

/// Number of deliveries of a webhook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// Pending deliveries.
    pub pending: usize,
    /// Dead letters.
    pub dead: usize,
}

impl State {
    pub fn webhook(&self, id: WebhookId) -> Option<&Arc<Webhook>> {
        self.webhooks.get(&id)
    }

    /// All webhooks by id.
    pub fn webhooks(&self) -> impl Iterator<Item = &Arc<Webhook>> {
        self.webhooks.values()
    }

    /// A delivery of a webhook.
    pub fn delivery(&self, webhook: WebhookId, number: u64) -> Option<&Arc<Delivery>> {
        self.deliveries.get(&(webhook, number))
    }

    /// Deliveries and dead letters of a webhook, oldest first.
    pub fn deliveries_of(&self, webhook: WebhookId) -> impl Iterator<Item = &Arc<Delivery>> {
        self.deliveries.range((webhook, 0)..=(webhook, u64::MAX)).map(|(_, delivery)| delivery)
    }

    /// Number of deliveries of a webhook.
    pub fn backlog(&self, webhook: WebhookId) -> Backlog {
        self.backlogs.get(&webhook).copied().unwrap_or_default()
    }

    /// Pending deliveries of a webhook as due time and event number. The next due one comes first.
    pub fn due_deliveries(&self, webhook: WebhookId) -> impl Iterator<Item = (Timestamp, u64)> + '_ {
        let range = (webhook, Timestamp(i64::MIN), 0)..=(webhook, Timestamp(i64::MAX), u64::MAX);
        self.due.range(range).map(|(_, at, number)| (*at, *number))
    }

    /// Event numbers of the pending deliveries of a webhook, oldest first.
    pub(crate) fn pending_deliveries(&self, webhook: WebhookId) -> impl Iterator<Item = u64> + '_ {
        self.pending.range((webhook, 0)..=(webhook, u64::MAX)).map(|(_, number)| *number)
    }

    /// Event numbers of the dead letters of a webhook, oldest first.
    pub(crate) fn dead_letters(&self, webhook: WebhookId) -> impl Iterator<Item = u64> + '_ {
        self.dead.range((webhook, 0)..=(webhook, u64::MAX)).map(|(_, number)| *number)
    }

    /// Dead letters to delete: those that are too old, and the oldest ones of webhooks with too many.
    pub fn expired_dead_letters(&self, now: Timestamp) -> Vec<(WebhookId, u64)> {
        let mut found = Vec::new();
        for webhook in self.webhooks.keys() {
            let mut left = self.backlog(*webhook).dead;
            for number in self.dead_letters(*webhook) {
                let failed_at = self.delivery(*webhook, number).and_then(|d| d.failed_at);
                let old = failed_at.is_none_or(|at| at + crate::limits::DEAD_LETTER_AGE < now);
                if !old && left <= crate::limits::DEAD_LETTERS_PER_WEBHOOK {
                    break;
                }
                left -= 1;
                found.push((*webhook, number));
            }
        }
        found
    }

    /// The last known leader.
    pub fn leader(&self) -> Option<&Arc<Leader>> {
        self.leader.as_ref()
    }
}

/// The scheme, host and port of a URL. The rest may contain a secret of the receiver.
pub(crate) fn origin(url: &str) -> &str {
    let host = url.find("://").map_or(0, |at| at + 3);
    let end = url[host..].find(['/', '?', '#']).map_or(url.len(), |at| host + at);
    &url[..end]
}
