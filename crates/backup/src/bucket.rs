//! Objects in an S3 bucket.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use reqwest::{Client, RequestBuilder};
use rustls_platform_verifier::BuilderVerifierExt;
use rusty_s3::actions::{ListObjectsV2, ListObjectsV2Response};
use rusty_s3::{Credentials, S3Action};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

use crate::control::{POLL, Progress};
use crate::error::{Error, Result, lower};
use crate::storage::{MAX_OBJECT, Storage};

const SIGNATURE_LIFE: Duration = Duration::from_hours(1);
/// In bytes per second. The reply to an upload starts only after its last byte, so the timeout grows with the size.
const SLOWEST_UPLOAD: u64 = 128 << 10;

type Failure = Box<dyn std::error::Error + Send + Sync>;

pub(crate) struct Bucket {
    bucket: rusty_s3::Bucket,
    credentials: Credentials,
    prefix: String,
    /// The time for all attempts of a request.
    patience: Duration,
    progress: Arc<Progress>,
    client: Client,
    runtime: Option<Runtime>,
}

impl Bucket {
    pub(crate) fn new(
        bucket: rusty_s3::Bucket,
        credentials: Credentials,
        prefix: String,
        patience: Duration,
        progress: Arc<Progress>,
    ) -> Result<Self> {
        let client = client(bucket.base_url().scheme(), patience / 2).map_err(|error| {
            Error::new(format!("cannot prepare the connection ({}): install the system's certificates", lower(error)))
        })?;
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("backup-s3").enable_all().build();
        Ok(Self { bucket, credentials, prefix, patience, progress, client, runtime: Some(runtime.map_err(Error::internal)?) })
    }

    fn send(&self, request: RequestBuilder) -> Result<Option<Bytes>> {
        self.runtime.as_ref().expect("only `drop` takes the runtime").block_on(async {
            let mut reply = std::pin::pin!(self.retry(request));
            loop {
                self.progress.check()?;
                if let Ok(reply) = timeout(POLL, &mut reply).await {
                    return reply;
                }
            }
        })
    }

    async fn retry(&self, request: RequestBuilder) -> Result<Option<Bytes>> {
        let (start, mut pause) = (Instant::now(), POLL);
        loop {
            let error = match self.attempt(&request).await {
                Ok((200..300, body)) => return Ok(Some(body)),
                Ok((status, body)) => match (status, error_code(&body).as_str()) {
                    (404, "nosuchkey") => return Ok(None),
                    (408 | 429 | 500 | 502..=504, code) | (_, code @ ("requesttimeout" | "operationaborted")) => {
                        self.refusal(status, code)
                    }
                    (_, code) => return Err(self.refusal(status, code)),
                },
                Err(failure) => self.unreachable(&*failure),
            };
            // One slow transfer can use up the time, so each request gets a second attempt.
            if pause > POLL && start.elapsed() + pause > self.patience {
                return Err(error);
            }
            sleep(pause).await;
            pause = (pause * 2).min(Duration::from_secs(3));
        }
    }

    async fn attempt(&self, request: &RequestBuilder) -> std::result::Result<(u16, Bytes), Failure> {
        // The URL contains the signature and the access key.
        let hide = reqwest::Error::without_url;
        let request = request.try_clone().ok_or("invalid request")?.build().map_err(hide)?;
        let size = request.body().and_then(reqwest::Body::as_bytes).map_or(0, <[u8]>::len) as u64;
        let silence = self.patience / 2;
        let reply = timeout(silence + Duration::from_secs(size / SLOWEST_UPLOAD), self.client.execute(request));
        let mut reply = reply.await.map_err(|_| "no reply")?.map_err(hide)?;
        let mut body = Vec::with_capacity(reply.content_length().unwrap_or(0).min(32 << 20) as usize);
        while let Some(chunk) = timeout(silence, reply.chunk()).await.map_err(|_| "incomplete reply")?.map_err(hide)? {
            if (body.len() + chunk.len()) as u64 > MAX_OBJECT {
                return Err("oversized reply".into());
            }
            body.extend_from_slice(&chunk);
        }
        Ok((reply.status().as_u16(), body.into()))
    }

    fn unreachable(&self, mut cause: &dyn std::error::Error) -> Error {
        while let Some(source) = cause.source() {
            cause = source;
        }
        let server = self.bucket.base_url().origin().ascii_serialization();
        Error::new(format!("cannot reach {server}: {}: check the endpoint and the network", lower(cause)))
    }

    fn refusal(&self, status: u16, code: &str) -> Error {
        let (name, detail) = (self.bucket.name(), format!("{status} {code}"));
        let (verb, step) = match (status, code) {
            (_, "nosuchbucket") => return Error::new(format!("bucket {name} does not exist: create it, or correct its name")),
            (401 | 403, _) | (_, "invalidaccesskeyid" | "signaturedoesnotmatch") => {
                ("rejects the credentials", "check both keys, their permissions and the clock")
            }
            (300..=399, _) => ("redirects the request", "use the endpoint of the bucket's region"),
            (408 | 429 | 500.., _) => ("fails the request", "check the server, and try again"),
            _ => ("rejects the request", "check the endpoint and the region"),
        };
        Error::new(format!("the server {verb} for bucket {name} ({}): {step}", detail.trim_end()))
    }

    fn list(&self, folder: &str, delimiter: Option<&str>) -> Result<Vec<ListObjectsV2Response>> {
        let invalid = || Error::new("the server sends an invalid list of objects: check the endpoint");
        let mut action = self.bucket.list_objects_v2(Some(&self.credentials));
        action.with_prefix(self.path(folder));
        if let Some(delimiter) = delimiter {
            action.with_delimiter(delimiter);
        }
        let mut pages: Vec<ListObjectsV2Response> = Vec::new();
        loop {
            let mut action = action.clone();
            let token = pages.last().and_then(|page| page.next_continuation_token.clone());
            if let Some(token) = token.clone() {
                action.with_continuation_token(token);
            }
            let body = self.send(self.client.get(action.sign(SIGNATURE_LIFE)))?.ok_or_else(invalid)?;
            let text = String::from_utf8_lossy(&body);
            let page = ListObjectsV2::parse_response(&text).map_err(|_| invalid())?;
            let next = page.next_continuation_token.clone().filter(|next| !next.is_empty());
            pages.push(page);
            // With a partial list of snapshots, a prune would delete needed data.
            if next.is_none() && !text.contains("<IsTruncated>true") {
                return Ok(pages);
            } else if next.is_none() || next == token {
                return Err(invalid());
            }
        }
    }

    fn path(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }
}

impl Storage for Bucket {
    fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>> {
        let mut request = self.client.get(self.bucket.get_object(Some(&self.credentials), &self.path(key)).sign(SIGNATURE_LIFE));
        if let Some(range) = range {
            request = request.header("range", format!("bytes={}-{}", range.start, range.end - 1));
        }
        self.send(request)
    }

    fn put(&self, key: &str, data: Bytes) -> Result<()> {
        let url = self.bucket.put_object(Some(&self.credentials), &self.path(key)).sign(SIGNATURE_LIFE);
        self.send(self.client.put(url).body(data))?.map(drop).ok_or_else(|| self.refusal(404, ""))
    }

    fn delete(&self, key: &str) -> Result<()> {
        let url = self.bucket.delete_object(Some(&self.credentials), &self.path(key)).sign(SIGNATURE_LIFE);
        self.send(self.client.delete(url)).map(drop)
    }

    fn files(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        let objects = self.list(folder, None)?.into_iter().flat_map(|page| page.contents);
        Ok(objects.map(|object| (base_name(&object.key), object.size.unwrap_or(0))).collect())
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>> {
        Ok(self
            .list(folder, Some("/"))?
            .iter()
            .flat_map(|page| &page.common_prefixes)
            .map(|one| base_name(&one.prefix))
            .collect())
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        // A plain drop waits for name lookups, and panics inside another runtime.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

fn client(scheme: &str, connect: Duration) -> std::result::Result<Client, Failure> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let tls = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    // Plain HTTP must work on a host without certificates.
    let tls = if scheme == "https" {
        tls.with_platform_verifier()?
    } else {
        tls.with_root_certificates(rustls::RootCertStore::empty())
    };
    let builder = Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none()).connect_timeout(connect);
    Ok(builder.tls_backend_preconfigured(tls.with_no_client_auth()).build()?)
}

fn base_name(key: &str) -> String {
    key.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned()
}

/// Drops the rest of the reply, because servers repeat the access key and the signature there.
fn error_code(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let rest = text.split_once("<Code>").unwrap_or_default().1;
    lower(rest.chars().take_while(char::is_ascii_alphanumeric).take(64).collect::<String>())
}
