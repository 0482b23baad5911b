//! Sends one batch with gRPC or HTTP.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::{Duration, SystemTime};

use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{CONTENT_TYPE, TE};
use http_body_util::{BodyExt, Collected, Limited};
use prost::Message;
use reqwest::Client;
use ring_api::client::{Route, http_client};
use ring_api::tls::{System, client_config};

use crate::otlp::common::v1::InstrumentationScope;
use crate::otlp::resource::v1::Resource;
use crate::response::{self, Accepted, Failure, MAX_BODY};
use crate::settings::Settings;
use crate::values::text;

const PING_INTERVAL: Duration = Duration::from_secs(30);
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

/// Names the sender in the attributes of the resource.
pub(crate) struct Identity {
    pub(crate) cluster: String,
    pub(crate) node: String,
}

/// The connection to the collector of one signal.
pub(crate) struct Transport {
    client: Client,
    pub(crate) settings: Settings,
}

impl Transport {
    pub(crate) fn new(settings: Settings) -> Result<Self, String> {
        let mut tls = client_config(|provider| System::new(&settings.authorities, provider));
        let mut builder = http_client(Route::Direct).timeout(settings.timeout).default_headers(settings.headers.clone());
        if settings.is_grpc {
            tls.alpn_protocols = vec![b"h2".to_vec()];
            // Without pings, all retries would use a dead connection.
            builder = builder.http2_prior_knowledge().http2_keep_alive_interval(PING_INTERVAL);
        }
        let client = builder.tls_backend_preconfigured(tls).build().map_err(|error| error.to_string())?;
        Ok(Self { client, settings })
    }

    pub(crate) async fn send(&self, identity: Option<&Identity>, items: Vec<Vec<u8>>) -> Result<Accepted, Failure> {
        self.post(self.encode(identity, items)).await
    }

    /// Sends an encoded export request.
    pub(crate) async fn post(&self, mut message: Vec<u8>) -> Result<Accepted, Failure> {
        let mut request = self.client.post(self.settings.url.clone());
        if self.settings.uses_gzip {
            message = compress(&message).map_err(|error| Failure::of_connection(&error))?;
            request = request.header(if self.settings.is_grpc { "grpc-encoding" } else { "content-encoding" }, "gzip");
        }
        let request = if self.settings.is_grpc {
            // A gRPC message starts with a compression flag and its length.
            let mut framed = vec![u8::from(self.settings.uses_gzip)];
            framed.extend((message.len() as u32).to_be_bytes());
            framed.extend(message);
            request.header(CONTENT_TYPE, "application/grpc").header(TE, "trailers").body(framed)
        } else {
            request.header(CONTENT_TYPE, "application/x-protobuf").body(message)
        };
        let response = request.send().await.map_err(|error| Failure::of_connection(&error.without_url()))?;
        let (head, body) = http::Response::<reqwest::Body>::from(response).into_parts();
        if !head.status.is_success() {
            return Err(Failure::of_http(head.status, &head.headers, SystemTime::now()));
        }
        let body = Limited::new(body, MAX_BODY).collect().await;
        if !self.settings.is_grpc {
            // The status has confirmed the batch, so an unreadable body must not cause a retry.
            return Ok(response::accepted(&body.map_or_default(Collected::to_bytes)));
        }
        let body = body.map_err(|error| Failure::of_connection(&*error))?;
        // A response without a message has its status in the headers.
        let trailers = body.trailers().cloned().unwrap_or(head.headers);
        response::of_grpc(&trailers, &body.to_bytes())
    }

    fn encode(&self, identity: Option<&Identity>, items: Vec<Vec<u8>>) -> Vec<u8> {
        let mut attributes = BTreeMap::from([("service.version", VERSION)]);
        if let Some(Identity { cluster, node }) = identity {
            attributes.extend([("ring.cluster.id", cluster.as_str()), ("service.instance.id", node.as_str())]);
        }
        attributes.extend(self.settings.attributes.iter().map(|(key, value)| (key.as_str(), value.as_str())));
        let attributes = attributes.into_iter().map(|(key, value)| text(key, value)).collect();
        let resource = Some(Resource { attributes, ..Resource::default() });
        let scope = Some(InstrumentationScope { name: "ring".to_owned(), ..InstrumentationScope::default() });
        ExportRequest { content: Some(ResourceItems { resource, content: Some(ScopeItems { scope, items }) }) }.encode_to_vec()
    }
}

pub(crate) fn compress(message: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(message)?;
    encoder.finish()
}
