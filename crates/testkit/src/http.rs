//! An HTTP client for tests. It uses `curl`, so a request can start on any host of the lab.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::command::run_within;
use crate::place::Place;

#[derive(Debug, Clone)]
pub struct Request {
    place: Place,
    method: String,
    url: String,
    headers: Vec<String>,
    body: Option<String>,
    timeout: Duration,
    authority: Option<PathBuf>,
    address: Option<Ipv4Addr>,
}

#[derive(Debug, Clone)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, with names in lower case.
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
        self.headers.push(format!("{name}: {value}"));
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
        let mut curl = self.place.command("curl");
        curl.args(["--silent", "--show-error", "--noproxy", "*", "--request", &self.method]);
        curl.args(["--max-time", &self.timeout.as_secs_f64().to_string()]);
        // The status and the headers go to stderr, so stdout contains only the body.
        curl.args(["--write-out", "%{stderr}%{http_code}\n%{header_json}"]);
        if let Some(file) = &self.authority {
            curl.arg("--cacert").arg(file);
        }
        if let Some(address) = self.address {
            curl.arg("--connect-to").arg(format!("::{address}:"));
        }
        for header in &self.headers {
            curl.args(["--header", header]);
        }
        // The body is in a file, because an argument has at most 128 KiB.
        let mut body_file = tempfile::NamedTempFile::new()?;
        if let Some(body) = &self.body {
            body_file.write_all(body.as_bytes())?;
            curl.arg("--data-binary").arg(format!("@{}", body_file.path().display()));
        }
        curl.arg(&self.url);
        let outcome = run_within(curl, self.timeout + Duration::from_secs(5))?;
        if !outcome.success() {
            bail!("{} {}: no response: {}", self.method, self.url, outcome.stderr.lines().next().unwrap_or_default());
        }
        let (status, headers) = outcome.stderr.split_once('\n').context("curl reported no status")?;
        Ok(Response { status: status.trim().parse()?, headers: parse_headers(headers)?, body: outcome.stdout })
    }
}

/// curl returns a list of values for each header. Tests use the first one.
fn parse_headers(json: &str) -> Result<BTreeMap<String, String>> {
    let lists: BTreeMap<String, Vec<String>> = serde_json::from_str(json)?;
    Ok(lists.into_iter().filter_map(|(name, values)| Some((name, values.into_iter().next()?))).collect())
}
