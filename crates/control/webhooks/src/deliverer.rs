//! Sends a request to a webhook in its format.

use std::sync::Arc;
use std::time::SystemTime;

use async_trait::async_trait;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Client, RequestBuilder, Response, StatusCode};
use ring_api::client::{Route, http_client};
use ring_api::tls::{self, System, TlsFailure, client_config};
use ring_ca::pki::SecretKey;
use ring_ca::webhook_secrets::open;
use ring_controller::{Deliverer, DeliveryAttempt, DeliveryError};
use ring_state::{State, Webhook};
use ring_types::{Span, WebhookFormat, root_cause};
use rustls::crypto::CryptoProvider;
use serde_json::Value;
use url::Url;

use super::payload::payload;
use super::resolver::{self, GuardedResolver, Resolver};
use super::signature::signature;
use super::url_check::check_url;
use super::{WebhookOptions, chat};

/// Highest number of bytes that are read from a response, so that the connection can be reused. The content is dropped.
const MAX_ANSWER: usize = 4 << 10;

/// Longest stored error message of an attempt, in characters.
const MAX_ERROR: usize = 300;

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
        self.send(request).await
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
                let request = client.post(url()?).header(CONTENT_TYPE, "text/plain; charset=utf-8").header("X-Title", "ring");
                request
                    .header("X-Priority", if chat::is_urgent(&events) { "high" } else { "default" })
                    .body(chat::message(&events))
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

    async fn send(&self, request: Result<RequestBuilder, String>) -> Result<(), DeliveryError> {
        // The address can be a password, and errors are stored.
        let sent = async { request?.send().await.map_err(|error| self.explain_error(&error.without_url())) }.await;
        let mut response = sent.map_err(|reason| reason.chars().take(MAX_ERROR).collect::<String>())?;
        let status = response.status();
        let mut read = 0;
        while read < MAX_ANSWER {
            match response.chunk().await {
                Ok(Some(chunk)) => read += chunk.len(),
                Ok(None) | Err(_) => break,
            }
        }
        match status {
            _ if status.is_success() => Ok(()),
            _ if status.is_redirection() => Err(format!("answered {status}: redirects are not followed").into()),
            _ => Err(DeliveryError { reason: format!("answered {status}"), retry_after: requested_pause(&response) }),
        }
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
        self.send(self.request(&attempt)).await
    }
}

/// Returns the pause that an overloaded receiver asks for. The header contains seconds or a date.
fn requested_pause(response: &Response) -> Option<Span> {
    if !matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
        return None;
    }
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    retry_after(text, SystemTime::now())
}

fn retry_after(text: &str, now: SystemTime) -> Option<Span> {
    if let Ok(seconds) = text.parse::<u64>() {
        return Some(Span(seconds.saturating_mul(1000)));
    }
    let until = httpdate::parse_http_date(text).ok()?;
    let left = until.duration_since(now).unwrap_or_default();
    Some(Span(u64::try_from(left.as_millis()).unwrap_or(u64::MAX)))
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(784_111_777);
        for (text, wanted) in [
            ("0", Some(0)),
            ("120", Some(120_000)),
            ("18446744073709551615", Some(u64::MAX)),
            ("Sun, 06 Nov 1994 08:50:37 GMT", Some(60_000)),
            ("Sun, 06 Nov 1994 08:48:37 GMT", Some(0)),
            ("-1", None),
            ("1.5", None),
            ("soon", None),
            ("", None),
        ] {
            assert_eq!(retry_after(text, now), wanted.map(Span), "{text}");
        }
    }
}
