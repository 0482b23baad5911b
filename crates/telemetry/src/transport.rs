//! Sends one batch with gRPC or HTTP.

use std::sync::Arc;
use std::time::Duration;

use http::header::{CONTENT_TYPE, TE};
use http_body_util::{BodyExt, Limited};
use prost::Message;
use reqwest::Client;
use ring_api::tls::{System, Verifier};

use crate::otlp::common::v1::InstrumentationScope;
use crate::otlp::resource::v1::Resource;
use crate::settings::Settings;
use crate::values::text;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Largest response body, in bytes.
const MAX_BODY: usize = 64 << 10;
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The export requests of all signals have this structure. It embeds items that are already encoded.
#[derive(Message)]
struct ExportRequest {
    #[prost(message, optional, tag = "1")]
    content: Option<ResourceItems>,
}

#[derive(Message)]
struct ResourceItems {
    #[prost(message, optional, tag = "1")]
    resource: Option<Resource>,
    #[prost(message, optional, tag = "2")]
    content: Option<ScopeItems>,
}

#[derive(Message)]
struct ScopeItems {
    #[prost(message, optional, tag = "1")]
    scope: Option<InstrumentationScope>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    items: Vec<Vec<u8>>,
}

/// A failed export. It contains no text of the collector, which could repeat a header.
pub(crate) struct Failure {
    pub(crate) reason: String,
    /// The collector may accept the same batch later.
    pub(crate) is_temporary: bool,
}

impl Failure {
    /// Uses only the root cause, because the outer error contains the URL.
    fn of_connection(mut error: &dyn std::error::Error) -> Self {
        while let Some(source) = error.source() {
            error = source;
        }
        Self { reason: error.to_string(), is_temporary: true }
    }
}

/// The connection to the collector of one signal.
pub(crate) struct Transport {
    client: Client,
    pub(crate) settings: Settings,
}

impl Transport {
    pub(crate) fn new(settings: Settings) -> Result<Self, String> {
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let verifier = Verifier::new(System::new(&settings.authorities, &provider), &provider);
        let mut tls = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        let mut builder = Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .timeout(REQUEST_TIMEOUT)
            .user_agent(format!("ring/{VERSION}"))
            .default_headers(settings.headers.clone());
        if settings.is_grpc {
            tls.alpn_protocols = vec![b"h2".to_vec()];
            // Without pings, all retries would use a dead connection.
            builder = builder.http2_prior_knowledge().http2_keep_alive_interval(REQUEST_TIMEOUT * 3);
        }
        let client = builder.tls_backend_preconfigured(tls).build().map_err(|error| error.to_string())?;
        Ok(Self { client, settings })
    }

    pub(crate) async fn send(&self, node: Option<&str>, items: Vec<Vec<u8>>) -> Result<(), Failure> {
        let message = self.encode(node, items);
        let request = self.client.post(self.settings.url.clone());
        let request = if self.settings.is_grpc {
            // A gRPC message starts with a compression flag and its length.
            let mut framed = vec![0_u8];
            framed.extend((message.len() as u32).to_be_bytes());
            framed.extend(message);
            request.header(CONTENT_TYPE, "application/grpc").header(TE, "trailers").body(framed)
        } else {
            request.header(CONTENT_TYPE, "application/x-protobuf").body(message)
        };
        let response = request.send().await.map_err(|error| Failure::of_connection(&error.without_url()))?;
        let (head, body) = http::Response::<reqwest::Body>::from(response).into_parts();
        if !head.status.is_success() {
            let is_temporary = matches!(head.status.as_u16(), 429 | 502..=504);
            return Err(Failure { reason: format!("HTTP status {}", head.status), is_temporary });
        }
        let body = Limited::new(body, MAX_BODY).collect().await;
        if !self.settings.is_grpc {
            return Ok(());
        }
        let body = body.map_err(|error| Failure::of_connection(&*error))?;
        let status = body.trailers().unwrap_or(&head.headers).get("grpc-status");
        match status.and_then(|status| status.to_str().ok()?.parse::<u8>().ok()) {
            Some(0) => Ok(()),
            // OTLP allows a retry after CANCELLED, DEADLINE_EXCEEDED, ABORTED, OUT_OF_RANGE, UNAVAILABLE and DATA_LOSS.
            Some(code) => {
                Err(Failure { reason: format!("gRPC status {code}"), is_temporary: matches!(code, 1 | 4 | 10 | 11 | 14 | 15) })
            }
            None => Err(Failure { reason: "the response has no gRPC status".to_owned(), is_temporary: false }),
        }
    }

    fn encode(&self, node: Option<&str>, items: Vec<Vec<u8>>) -> Vec<u8> {
        let mut attributes = vec![text("service.name", &self.settings.service_name), text("service.version", VERSION)];
        attributes.extend(node.map(|name| text("service.instance.id", name)));
        let resource = Some(Resource { attributes, ..Resource::default() });
        let scope = Some(InstrumentationScope { name: "ring".to_owned(), ..InstrumentationScope::default() });
        ExportRequest { content: Some(ResourceItems { resource, content: Some(ScopeItems { scope, items }) }) }.encode_to_vec()
    }
}
