//! Webhooks and their deliveries.

use ring_types::{ClusterId, DeliveryId, InstanceId, NodeId, Timestamp, WebhookId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::words;

/// A webhook: an HTTP address that receives events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Webhook {
    /// Id.
    pub id: WebhookId,
    /// Address that receives the events.
    pub url: String,
    /// Selected events: a kind such as `deployment.scaled`, a family such as `node.*`, or `*` for all.
    pub events: Vec<String>,
    /// The secret that signs deliveries. Only in the reply that creates the webhook, and only if ring generated the secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// Name of the user who created the webhook.
    #[serde(default)]
    pub created_by: String,
    /// Creation time.
    #[serde(default)]
    pub created_at: Option<Timestamp>,
    /// Number of successful deliveries.
    #[serde(default)]
    pub delivered: u64,
    /// Time of the last successful delivery.
    #[serde(default)]
    pub delivered_at: Option<Timestamp>,
    /// Number of pending deliveries.
    #[serde(default)]
    pub pending: u64,
    /// Number of dead letters: failed deliveries without further retries.
    #[serde(default)]
    pub dead: u64,
    /// Number of events that were dropped because too many deliveries were pending.
    #[serde(default)]
    pub dropped: u64,
    /// Time of the last dropped event.
    #[serde(default)]
    pub dropped_at: Option<Timestamp>,
    /// Revision of the last change.
    #[serde(default)]
    pub version: u64,
    /// `slack`, `discord`, `ntfy` or `heartbeat`. Absent for `json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
    /// The namespaces whose events it receives. Absent for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
}

/// Body of `POST /webhooks`, with the fields that [`CreateWebhook`] lacks.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateWebhook {
    /// Address that receives the events, `http` or `https`.
    pub url: String,
    /// Selected events. The default is all events for `json`, and `problem.*` for a chat.
    #[serde(default)]
    pub events: Vec<String>,
    /// Secret that signs the deliveries of the format `json`. Without it, ring generates a secret and returns it once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// `json`, `slack`, `discord`, `ntfy` or `heartbeat`. The default is `json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
    /// Only events of these namespaces, and those without a namespace. The default is all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub namespaces: Vec<String>,
}

impl std::fmt::Debug for CreateWebhook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CreateWebhook").field("format", &self.format).field("events", &self.events).finish_non_exhaustive()
    }
}

/// The object of an event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HookObject {
    /// `deployment`, `node`, `cluster`, `webhook`, or another kind of the subject of a problem.
    #[serde(rename = "type")]
    pub kind: String,
    /// Id.
    pub id: String,
    /// Namespace of a deployment.
    #[serde(default)]
    pub namespace: Option<String>,
    /// Name of a deployment or node.
    #[serde(default)]
    pub name: Option<String>,
}

impl HookObject {
    /// The name for people: `namespace/name`, the name, or the type.
    pub fn full_name(&self) -> String {
        match (&self.namespace, &self.name) {
            (Some(namespace), Some(name)) => format!("{namespace}/{name}"),
            (None, Some(name)) => name.clone(),
            _ => self.kind.clone(),
        }
    }
}

/// Body of a delivery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HookPayload {
    /// Id of the delivery. All retries have the same id, so that the receiver can detect duplicates.
    pub delivery: DeliveryId,
    /// Number of the event. It increases over the whole cluster and shows the order.
    pub number: u64,
    /// Kind of the event, such as `deployment.status_changed`.
    pub kind: String,
    /// Time of the event.
    pub at: Timestamp,
    /// Id of the cluster.
    pub cluster: ClusterId,
    /// Object of the event.
    pub object: HookObject,
    /// Previous value, such as a status, a number of replicas or the name of a control node. Null if there was none.
    #[serde(default)]
    pub before: Option<String>,
    /// New value.
    #[serde(default)]
    pub after: Option<String>,
    /// Short code for the reason. Can be empty.
    #[serde(default)]
    pub reason: String,
    /// Description for people. Can be empty.
    #[serde(default)]
    pub message: String,
    /// Id of the instance, if the event concerns one.
    #[serde(default)]
    pub instance: Option<InstanceId>,
    /// Id of the node, if the event concerns one.
    #[serde(default)]
    pub node: Option<NodeId>,
}

/// The state of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryState {
    /// The delivery is pending.
    Pending,
    /// The delivery failed too often. There are no further retries.
    Dead,
}

words!(DeliveryState { Pending = "pending", Dead = "dead" });

/// A pending or failed delivery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Delivery {
    /// Id, as the receiver sees it.
    pub id: DeliveryId,
    /// Number of the event.
    pub number: u64,
    /// State.
    pub state: DeliveryState,
    /// Kind of the event.
    pub kind: String,
    /// Time of the event.
    pub at: Timestamp,
    /// Object of the event.
    pub object: HookObject,
    /// Number of failed attempts.
    pub attempts: u32,
    /// Time of the last failed attempt.
    #[serde(default)]
    pub failed_at: Option<Timestamp>,
    /// Reason of the last failure. Empty before the first attempt.
    #[serde(default)]
    pub error: String,
    /// Time of the next attempt. Null for a dead letter.
    #[serde(default)]
    pub next_at: Option<Timestamp>,
}

/// Reply to `POST /webhooks/{id}/redeliver`, and to the same request for one delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Redelivered {
    /// Number of dead letters that are delivered again.
    pub redelivered: u64,
    /// Log index of the change.
    pub revision: u64,
}
