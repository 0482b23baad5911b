//! Sends a request to a webhook in its format.

use std::sync::Arc;

use async_trait::async_trait;
use reqwest::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder};
use ring_api::client::{Route, http_client};
use ring_api::tls::{self, System, TlsFailure, client_config};
use ring_ca::pki::SecretKey;
use ring_ca::webhook_secrets::open;
use ring_controller::{Deliverer, DeliveryAttempt, DeliveryError};
use ring_state::{State, Webhook};
use ring_types::{WebhookFormat, root_cause};
use rustls::crypto::CryptoProvider;
use serde_json::Value;
use url::Url;

use super::answer::judge;
use super::payload::payload;
use super::resolver::{self, GuardedResolver, Resolver};
use super::signature::signature;
use super::url_check::check_url;
use super::{WebhookOptions, chat};

/// Highest number of bytes that are read from a response, so that the connection can be reused.
const MAX_ANSWER: usize = 4 << 10;

/// Longest stored error message of an attempt, in characters.
const MAX_ERROR: usize = 300;

/// The names of two parameters of ntfy.
const NTFY_TITLE: [&str; 3] = ["x-title", "title", "t"];
const NTFY_PRIORITY: [&str; 4] = ["x-priority", "priority", "prio", "p"];

/// Sends deliveries over HTTP.
pub struct HttpDeliverer {
    client: Result<Client, String>,
    secret: SecretKey,
    options: WebhookOptions,
}

impl HttpDeliverer {
    /// Creates a deliverer. `secret` decrypts the secrets of webhooks.
    pub fn new(secret: SecretKey, options: WebhookOptions) -> Self {
        Self::with_resolver(Arc::new(resolver::SystemResolver), secret, options)
    }

    pub(super) fn with_resolver(names: Arc<dyn Resolver>, secret: SecretKey, options: WebhookOptions) -> Self {
        let guarded = Arc::new(GuardedResolver { resolver: names, allow_local: options.allow_local });
        // A proxy would connect in place of this process, without the check of the address.
        let client = http_client(Route::Direct)
            .dns_resolver(guarded)
            .tls_backend_preconfigured(client_config(|provider| trusted(&options, provider)))
            .timeout(options.timeout)
            .pool_max_idle_per_host(1)
            .build();
        Self { client: client.map_err(|error| root_cause(&error)), secret, options }
    }

    /// Tells an outside monitor that the cluster works.
    ///
    /// # Errors
    /// [`DeliveryError`] when the monitor did not accept the request.
    pub async fn heartbeat(&self, state: &State, webhook: &Webhook) -> Result<(), DeliveryError> {
        let request = self.sealed_url(state, webhook).and_then(|url| Ok(self.client()?.get(url)));
        self.send(request, WebhookFormat::Heartbeat).await
    }

    fn client(&self) -> Result<&Client, String> {
        self.client.as_ref().map_err(|reason| format!("this control node cannot send: {reason}"))
    }

    fn sealed_url(&self, state: &State, webhook: &Webhook) -> Result<Url, String> {
        let address = open(&self.secret, state, webhook).map_err(|error| format!("webhook address: {error}"))?;
        check_url(&String::from_utf8_lossy(&address), self.options.allow_local)
    }

    fn request(&self, attempt: &DeliveryAttempt) -> Result<RequestBuilder, String> {
        let (client, url) = (self.client()?, || self.sealed_url(&attempt.state, &attempt.webhook));
        let events: Vec<_> = std::iter::once(&attempt.delivery).chain(&attempt.merged).map(|one| &*one.event).collect();
        let post = |url: Url, body: Value| client.post(url).header(CONTENT_TYPE, "application/json").body(body.to_string());
        Ok(match attempt.webhook.channel.format.unwrap_or_default() {
            WebhookFormat::Json => self.signed_request(attempt)?,
            WebhookFormat::Heartbeat => client.get(url()?),
            WebhookFormat::Slack => post(url()?, chat::slack(&chat::message(&events))),
            WebhookFormat::Discord => {
                // Without this parameter, Discord confirms a message before it has stored it.
                let mut url = url()?;
                url.query_pairs_mut().append_pair("wait", "true");
                post(url, chat::discord(&chat::message(&events)))
            }
            WebhookFormat::Ntfy => {
                let url = url()?;
                let mut request = client.post(url.clone()).header(CONTENT_TYPE, "text/plain; charset=utf-8");
                let priority = if chat::is_urgent(&events) { "high" } else { "default" };
                // A header would override the parameter of the address.
                for (header, value, parameters) in
                    [("X-Title", "ring", &NTFY_TITLE[..]), ("X-Priority", priority, &NTFY_PRIORITY)]
                {
                    if !url.query_pairs().any(|(name, _)| parameters.contains(&&*name)) {
                        request = request.header(header, value);
                    }
                }
                request.body(chat::message(&events))
            }
        })
    }

    fn signed_request(&self, attempt: &DeliveryAttempt) -> Result<RequestBuilder, String> {
        // The address was checked when the webhook was created, but perhaps with other settings.
        let url = check_url(&attempt.webhook.url, self.options.allow_local)?;
        let payload = payload(attempt);
        let body = serde_json::to_vec(&payload).map_err(|error| format!("cannot encode the event: {error}"))?;
        let secret = open(&self.secret, &attempt.state, &attempt.webhook).map_err(|error| format!("webhook secret: {error}"))?;
        Ok(self
            .client()?
            .post(url)
            .header(CONTENT_TYPE, "application/json")
            .header("X-Ring-Event", &payload.kind)
            .header("X-Ring-Delivery", payload.delivery.to_string())
            .header("X-Ring-Signature", signature(&secret, &body))
            .body(body))
    }

    async fn send(&self, request: Result<RequestBuilder, String>, format: WebhookFormat) -> Result<(), DeliveryError> {
        // The address can be a password, and errors are stored.
        let sent = async { request?.send().await.map_err(|error| self.explain_error(&error.without_url())) }.await;
        let mut response = sent.map_err(|reason| reason.chars().take(MAX_ERROR).collect::<String>())?;
        let mut body = Vec::new();
        while body.len() < MAX_ANSWER
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend_from_slice(&chunk);
        }
        judge(&response, &String::from_utf8_lossy(&body), format)
    }

    fn explain_error(&self, error: &reqwest::Error) -> String {
        match error {
            _ if let Some(failure) = tls::failure(error) => explain_untrusted(&failure),
            _ if error.is_timeout() => format!("no answer within {} s", self.options.timeout.as_secs_f32()),
            _ if error.is_connect() => format!("no connection: {}", root_cause(error)),
            _ => root_cause(error),
        }
    }
}

#[async_trait]
impl Deliverer for HttpDeliverer {
    async fn deliver(&self, attempt: DeliveryAttempt) -> Result<(), DeliveryError> {
        self.send(self.request(&attempt), attempt.webhook.channel.format.unwrap_or_default()).await
    }
}

/// The certificate authorities of this host and those in the configuration.
fn trusted(options: &WebhookOptions, provider: &Arc<CryptoProvider>) -> System {
    let system = System::new(&options.authorities, provider);
    if !system.believes_somebody() {
        tracing::warn!("this host trusts no certificate authority; deliveries to https addresses will fail");
    }
    system
}

/// Explains why the certificate of a receiver is not trusted.
fn explain_untrusted(failure: &TlsFailure) -> String {
    match failure {
        TlsFailure::Unknown(fingerprint) => format!(
            "the authority of its certificate is not trusted (fingerprint {fingerprint}); \
             add it with `[server.webhooks] ca_file`"
        ),
        TlsFailure::Expired => "its certificate has expired".to_owned(),
        TlsFailure::NotYet => "its certificate is not valid yet".to_owned(),
        other => other.to_string(),
    }
}
