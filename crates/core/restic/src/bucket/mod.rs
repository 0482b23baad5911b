//! Objects in an S3 bucket.

mod account;
mod connection;
mod page;
mod setback;
mod xml;

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Body;
use hyper::http::request;
use hyper::{Request, Response, header};
use md5::{Digest, Md5};
use rusty_s3::S3Action;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use url::Url;

pub(crate) use self::account::Account;
use self::connection::{Client, Failure};
use self::page::Page;
use self::setback::{Refusal, Setback};
use self::xml::Document;
use crate::control::{POLL, Progress};
use crate::error::{Error, Result};
use crate::storage::{MAX_OBJECT, Storage};
use ring_support::jitter;
use ring_types::Backoff;

const SIGNATURE_LIFE: Duration = Duration::from_hours(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

type Attempt<T> = std::result::Result<T, Setback>;

struct Shared {
    account: Account,
    prefix: String,
    tls: Option<TlsConnector>,
    /// An intact object had an ETag that is not its MD5, as with some kinds of encryption in the server.
    has_opaque_tags: AtomicBool,
    runtime: Option<Runtime>,
}

impl Drop for Shared {
    fn drop(&mut self) {
        // A plain drop waits for name lookups, and panics inside another runtime.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

pub(crate) struct Bucket {
    client: Client,
    progress: Arc<Progress>,
    shared: Arc<Shared>,
}

impl Bucket {
    pub(crate) fn new(account: Account, authority: Option<&str>, prefix: String, progress: Arc<Progress>) -> Result<Self> {
        let tls = (account.bucket.base_url().scheme() == "https").then(|| connection::tls(authority)).transpose()?;
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name("backup-s3").enable_all().build();
        let runtime = Some(runtime.map_err(Error::internal)?);
        Ok(Self::connect(Arc::new(Shared { account, prefix, tls, has_opaque_tags: AtomicBool::new(false), runtime }), progress))
    }

    fn connect(shared: Arc<Shared>, progress: Arc<Progress>) -> Self {
        Self { client: connection::client(shared.tls.clone(), progress.patience.silence), progress, shared }
    }

    fn run<T>(&self, attempt: impl AsyncFn() -> Attempt<T>) -> Result<T> {
        self.shared.runtime.as_ref().expect("only `drop` takes the runtime").block_on(async {
            let mut result = std::pin::pin!(self.retry(attempt));
            loop {
                self.progress.check()?;
                if let Ok(result) = timeout(POLL, &mut result).await {
                    return result;
                }
            }
        })
    }

    async fn retry<T>(&self, attempt: impl AsyncFn() -> Attempt<T>) -> Result<T> {
        let (patience, notice) = (self.progress.patience, self.progress.notice());
        let (start, mut failing_since) = (Instant::now(), None);
        let mut pauses = Backoff::new(POLL, LONGEST_PAUSE.min(patience.retries / 8));
        loop {
            let (cause, error) = match attempt().await {
                Ok(value) => return Ok(value),
                Err(Setback::Final(error)) => return Err(error),
                Err(Setback::Passing { cause, error }) => (cause, error),
            };
            // A first attempt can move bytes for any time. Only the silence at its end counts as a failure.
            let since = *failing_since.get_or_insert_with(|| start + start.elapsed().saturating_sub(patience.silence));
            let pause = pauses.next_delay();
            if since.elapsed() + pause > patience.retries {
                return Err(error);
            }
            notice.show(format!("{cause}; retrying"));
            sleep(jitter(pause)).await;
        }
    }

    async fn send(&self, request: request::Builder, data: Bytes) -> Attempt<Response<Bytes>> {
        self.exchange(request, data).await.map_err(|failure| self.shared.account.unreachable(&failure))
    }

    async fn exchange(&self, request: request::Builder, data: Bytes) -> std::result::Result<Response<Bytes>, Failure> {
        let request = request.header(header::USER_AGENT, concat!("ring/", env!("CARGO_PKG_VERSION"))).body(Full::new(data))?;
        let (head, mut frames) = self.client.request(request).await?.into_parts();
        let mut body = Vec::with_capacity(frames.size_hint().lower().min(32 << 20) as usize);
        while let Some(frame) = frames.frame().await {
            let chunk = frame?.into_data().unwrap_or_default();
            if (body.len() + chunk.len()) as u64 > MAX_OBJECT {
                return Err("oversized reply".into());
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Response::from_parts(head, body.into()))
    }

    /// `None` if the object is missing.
    async fn fetch(&self, request: request::Builder) -> Attempt<Option<Bytes>> {
        let reply = self.send(request, Bytes::new()).await?;
        if reply.status().is_success() {
            return Ok(Some(reply.into_body()));
        }
        let refusal = Refusal::read(&reply);
        if (refusal.status, &*refusal.code) == (404, "nosuchkey") { Ok(None) } else { Err(self.shared.account.refused(&refusal)) }
    }

    async fn download(&self, path: &str, range: Option<&Range<u64>>) -> Attempt<Option<Bytes>> {
        let Account { bucket, credentials, .. } = &self.shared.account;
        let mut request = Request::get(bucket.get_object(Some(credentials), path).sign(SIGNATURE_LIFE).as_str());
        if let Some(range) = range {
            request = request.header(header::RANGE, format!("bytes={}-{}", range.start, range.end - 1));
        }
        self.fetch(request).await
    }

    async fn upload(&self, path: &str, data: &Bytes, digest: [u8; 16]) -> Attempt<()> {
        let (account, checksum) = (&self.shared.account, BASE64_STANDARD.encode(digest));
        let mut action = account.bucket.put_object(Some(&account.credentials), path);
        action.headers_mut().insert("content-md5", &checksum);
        let request = Request::put(action.sign(SIGNATURE_LIFE).as_str()).header("content-md5", &checksum);
        let reply = self.send(request, data.clone()).await?;
        if !reply.status().is_success() || Document::parse(reply.body()).root == "Error" {
            return Err(account.refused(&Refusal::read(&reply)));
        }
        let tag = reply.headers().get(header::ETAG).and_then(|tag| tag.to_str().ok()).unwrap_or_default().trim_matches('"');
        let is_other = tag.len() == 32 && u128::from_str_radix(tag, 16).is_ok_and(|tag| tag != u128::from_be_bytes(digest));
        if is_other && !self.shared.has_opaque_tags.load(Relaxed) {
            // No header tells reliably whether an ETag is an MD5, so the stored bytes decide.
            if self.download(path, None).await?.as_ref() != Some(data) {
                return Err(Setback::passing(
                    "the target stores other bytes than it was sent",
                    "check the network and each proxy",
                ));
            }
            self.shared.has_opaque_tags.store(true, Relaxed);
        }
        Ok(())
    }

    async fn page(&self, url: Url, token: Option<&str>) -> Attempt<Page> {
        const INVALID: &str = "the server sends an invalid list of objects";
        let (account, reply) = (&self.shared.account, self.send(Request::get(url.as_str()), Bytes::new()).await?);
        let document = Document::parse(reply.body());
        if !reply.status().is_success() || document.root == "Error" {
            return Err(account.refused(&Refusal::read(&reply)));
        }
        match Page::read(&document) {
            Some(page) if page.next.is_none() || page.next.as_deref() != token => Ok(page),
            None if document.root == page::ROOT => Err(Setback::passing(INVALID, "check the server")),
            _ => Err(Setback::Final(Error::new(format!("{INVALID}: {}", account.endpoint_advice())))),
        }
    }

    fn list(&self, folder: &str, delimiter: Option<&str>) -> Result<Vec<Page>> {
        let Account { bucket, credentials, .. } = &self.shared.account;
        let (mut action, mut pages, mut token) = (bucket.list_objects_v2(Some(credentials)), Vec::new(), None::<String>);
        action.with_prefix(self.path(folder));
        if let Some(delimiter) = delimiter {
            action.with_delimiter(delimiter);
        }
        loop {
            let mut action = action.clone();
            if let Some(token) = token.clone() {
                action.with_continuation_token(token);
            }
            let mut page = self.run(async || self.page(action.sign(SIGNATURE_LIFE), token.as_deref()).await)?;
            token = page.next.take();
            pages.push(page);
            if token.is_none() {
                return Ok(pages);
            }
        }
    }

    fn path(&self, key: &str) -> String {
        format!("{}{key}", self.shared.prefix)
    }
}

impl Storage for Bucket {
    fn get(&self, key: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>> {
        self.run(async || self.download(&self.path(key), range.as_ref()).await)
    }

    fn put(&self, key: &str, data: Bytes) -> Result<()> {
        let digest = Md5::digest(&data).into();
        self.run(async || self.upload(&self.path(key), &data, digest).await)
    }

    fn delete(&self, key: &str) -> Result<()> {
        let (Account { bucket, credentials, .. }, path) = (&self.shared.account, self.path(key));
        let action = bucket.delete_object(Some(credentials), &path);
        self.run(async || self.fetch(Request::delete(action.sign(SIGNATURE_LIFE).as_str())).await).map(drop)
    }

    fn files(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        Ok(self.list(folder, None)?.into_iter().flat_map(|page| page.files).collect())
    }

    fn folders(&self, folder: &str) -> Result<Vec<String>> {
        Ok(self.list(folder, Some("/"))?.into_iter().flat_map(|page| page.folders).collect())
    }

    fn with_progress(&self, progress: Arc<Progress>) -> Box<dyn Storage> {
        Box::new(Self::connect(self.shared.clone(), progress))
    }
}
