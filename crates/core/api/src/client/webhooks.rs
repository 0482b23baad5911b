//! One function for each endpoint of webhooks.

use reqwest::Method;
use ring_types::{DeliveryId, WebhookId};

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{CreateWebhook, Delivery, DeliveryState, ObjectReply, Redelivered, RevisionReply, Webhook};

impl Client {
    /// Lists webhooks without their secrets.
    pub async fn webhooks(&self) -> Result<Vec<Webhook>, ClientError> {
        self.call(Request::new(Method::GET, "/webhooks")).await
    }

    /// Returns a webhook.
    pub async fn webhook(&self, id: WebhookId) -> Result<Webhook, ClientError> {
        self.call(Request::new(Method::GET, &format!("/webhooks/{id}"))).await
    }

    /// Creates a webhook.
    pub async fn create_webhook(&self, webhook: &CreateWebhook) -> Result<ObjectReply<Webhook>, ClientError> {
        self.call(Request::new(Method::POST, "/webhooks").json(webhook)?).await
    }

    /// Deletes a webhook and its deliveries.
    pub async fn delete_webhook(&self, id: WebhookId) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::DELETE, &format!("/webhooks/{id}"))).await
    }

    /// Sends a test event to a webhook.
    pub async fn test_webhook(&self, id: WebhookId) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::POST, &format!("/webhooks/{id}/test"))).await
    }

    /// The pending and failed deliveries of a webhook, oldest first. `state` filters them.
    pub async fn deliveries(&self, id: WebhookId, state: Option<DeliveryState>) -> Result<Vec<Delivery>, ClientError> {
        let query = state.map_or_default(|state| format!("?state={state}"));
        self.call(Request::new(Method::GET, &format!("/webhooks/{id}/deliveries{query}"))).await
    }

    /// Retries a dead letter.
    pub async fn redeliver(&self, id: WebhookId, delivery: DeliveryId) -> Result<Redelivered, ClientError> {
        self.call(Request::new(Method::POST, &format!("/webhooks/{id}/deliveries/{delivery}/redeliver"))).await
    }

    /// Retries all dead letters.
    pub async fn redeliver_all(&self, id: WebhookId) -> Result<Redelivered, ClientError> {
        self.call(Request::new(Method::POST, &format!("/webhooks/{id}/redeliver"))).await
    }
}
