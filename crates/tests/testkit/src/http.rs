//! An HTTP client for tests. A request can start on any host of the lab.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use reqwest::redirect::Policy;
use reqwest::{Certificate, Client, Url};
use serde_json::Value;

use crate::place::Place;

#[derive(Debug, Clone)]
pub struct Request {
    place: Place,
    method: String,
    url: String,
    headers: Vec<(String, String)>,
    body: Option<String>,
    timeout: Duration,
    authority: Option<PathBuf>,
    address: Option<Ipv4Addr>,
}

#[derive(Debug, Clone)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The first value of each header, with names in lower case.
    pub headers: BTreeMap<String, String>,
    /// The body as text.
    pub body: String,
}

impl Response {
    /// Parses the body as JSON.
    pub fn json(&self) -> Result<Value> {
        serde_json::from_str(&self.body).with_context(|| format!("status {}, no JSON: {}", self.status, self.body))
    }
}

impl Request {
    /// Creates a request from this machine with a timeout of 10 seconds.
    pub fn new(method: &str, url: impl Into<String>) -> Self {
        Self {
            place: Place::Here,
            method: method.to_owned(),
            url: url.into(),
            headers: Vec::new(),
            body: None,
            timeout: Duration::from_secs(10),
            authority: None,
            address: None,
        }
    }

    /// Creates a GET request.
    pub fn get(url: impl Into<String>) -> Self {
        Self::new("GET", url)
    }

    /// Sends the request from another host.
    #[must_use]
    pub fn from(mut self, place: &Place) -> Self {
        self.place = place.clone();
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Adds a bearer token.
    #[must_use]
    pub fn bearer(self, token: &str) -> Self {
        self.header("Authorization", &format!("Bearer {token}"))
    }

    /// Sets a JSON body.
    #[must_use]
    pub fn json(self, body: &Value) -> Self {
        let mut request = self.header("Content-Type", "application/json");
        request.body = Some(body.to_string());
        request
    }

    /// Sets the body.
    #[must_use]
    pub fn body(mut self, body: impl Into<String>) -> Self {
        self.body = Some(body.into());
        self
    }

    /// Trusts only this certificate authority (PEM file).
    #[must_use]
    pub fn authority(mut self, file: &Path) -> Self {
        self.authority = Some(file.to_owned());
        self
    }

    /// Connects to this address instead of resolving the host of the URL.
    #[must_use]
    pub fn via(mut self, address: Ipv4Addr) -> Self {
        self.address = Some(address);
        self
    }

    /// Sets the timeout.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sends the request. An error means that there was no response, and every status code is a response.
    pub fn send(self) -> Result<Response> {
        let what = format!("{} {}: no response", self.method, self.url);
        // A thread cannot return from the network of another host, so each request has its own.
        let exchange = thread::spawn(move || {
            self.place.enter()?;
            tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(self.exchange())
        });
        exchange.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).context(what)
    }

    async fn exchange(self) -> Result<Response> {
        let url: Url = self.url.parse()?;
        let mut request = self.client(&url)?.request(self.method.parse()?, url);
        for (name, value) in self.headers {
            request = request.header(name, value);
        }
        if let Some(body) = self.body {
            request = request.body(body);
        }
        let reply = request.send().await?;
        let (status, mut headers) = (reply.status().as_u16(), BTreeMap::new());
        for (name, value) in reply.headers() {
            headers.entry(name.to_string()).or_insert_with(|| String::from_utf8_lossy(value.as_bytes()).into_owned());
        }
        Ok(Response { status, headers, body: String::from_utf8_lossy(&reply.bytes().await?).into_owned() })
    }

    /// A client for one request, so that no connection outlives a fault.
    fn client(&self, url: &Url) -> Result<Client> {
        // This fails if a provider is already installed, which is sufficient.
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let authorities = match &self.authority {
            Some(file) => Certificate::from_pem_bundle(&std::fs::read(file).with_context(|| file.display().to_string())?)?,
            None => Vec::new(),
        };
        let mut client = Client::builder().no_proxy().redirect(Policy::none()).timeout(self.timeout).tls_certs_only(authorities);
        if let Some(address) = self.address {
            client = client.resolve(url.domain().context("`via` needs a URL with a host name")?, (address, 0).into());
        }
        Ok(client.build()?)
    }
}
