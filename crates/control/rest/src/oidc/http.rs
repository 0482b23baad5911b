//! Requests to an issuer: with TLS, limits and no redirects.

use std::time::Duration;

use reqwest::{Client, RequestBuilder, StatusCode};
use ring_api::client::{Route, http_client};
use ring_api::is_loopback;
use ring_api::tls::{self, System, TlsFailure, authorities, client_config};
use ring_state::TrustedIssuer;
use ring_types::{causes, root_cause, without_error_number};
use serde::Deserialize;
use url::Url;

use crate::oidc::printable;

/// A login needs up to three requests in a row, and its client waits for 15 seconds.
const TIMEOUT: Duration = Duration::from_secs(4);
const MAX_BODY: usize = 1 << 20;

/// The discovery document of an issuer.
#[derive(Deserialize)]
pub(crate) struct Discovery {
    issuer: String,
    pub(crate) jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) userinfo_endpoint: Option<String>,
    pub(crate) scopes_supported: Option<Vec<String>>,
    pub(crate) token_endpoint_auth_methods_supported: Option<Vec<String>>,
    pub(crate) authorization_response_iss_parameter_supported: Option<bool>,
}

/// None unless the traffic to the URL is encrypted or stays on its host.
pub(crate) fn secure_url(text: &str) -> Option<Url> {
    Url::parse(text).ok().filter(|url| url.scheme() == "https" || (url.scheme() == "http" && is_loopback(url)))
}

pub(crate) struct Http {
    pub(crate) client: Client,
    is_local: bool,
}

impl Http {
    /// The client obeys `HTTPS_PROXY` and `NO_PROXY`, except for an issuer on this host.
    pub(crate) fn new(issuer: &TrustedIssuer) -> Result<Self, String> {
        let roots = issuer.ca.as_ref().map(|pem| authorities(pem.as_bytes())).transpose().map_err(|error| error.to_string())?;
        let is_local = Url::parse(&issuer.url).is_ok_and(|url| is_loopback(&url));
        let builder = http_client(if is_local { Route::Direct } else { Route::Environment })
            .tls_backend_preconfigured(client_config(|provider| System::new(&roots.unwrap_or_default(), provider)))
            .timeout(TIMEOUT)
            // Requests are rare, and a code is lost on a connection that the issuer has just closed.
            .pool_max_idle_per_host(0);
        let client = builder.build().map_err(|error| error.to_string())?;
        Ok(Self { client, is_local })
    }

    /// Checks an address from the discovery document. A remote issuer cannot direct requests to plain ports of this host.
    pub(crate) fn endpoint(&self, name: &str, text: Option<&str>) -> Result<Url, String> {
        let url = text.and_then(secure_url).filter(|url| url.scheme() == "https" || self.is_local);
        url.ok_or_else(|| format!("the discovery document has no {name} with https"))
    }

    pub(crate) async fn discover(&self, issuer: &str) -> Result<Discovery, String> {
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let found: Discovery =
            serde_json::from_slice(&self.get(&url).await?).map_err(|_| format!("{url} is no discovery document"))?;
        if !is_same_issuer(&found.issuer, issuer) {
            return Err(format!("{url} names the issuer '{}'; use that URL in the rule", printable(&found.issuer, 200)));
        }
        Ok(found)
    }

    pub(crate) async fn get(&self, url: &str) -> Result<Vec<u8>, String> {
        match send(url, self.client.get(url)).await? {
            (StatusCode::OK, body) => Ok(body),
            (status, _) => Err(format!("{url} answers {status}")),
        }
    }
}

/// A final slash does not count, because both forms have the same discovery document.
pub(crate) fn is_same_issuer(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

pub(crate) async fn send(url: &str, request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), String> {
    let failed = |error: reqwest::Error| format!("cannot reach {url}: {}", cause(&error));
    let mut response = request.header(reqwest::header::ACCEPT, "application/json").send().await.map_err(failed)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() > MAX_BODY {
            return Err(format!("{url} sends more than {} MiB", MAX_BODY >> 20));
        }
    }
    Ok((response.status(), body))
}

fn cause(error: &reqwest::Error) -> String {
    match tls::failure(error) {
        Some(TlsFailure::Unknown(_)) => "its certificate authority is unknown; add it to the rule with --ca-file".to_owned(),
        Some(failure) => failure.to_string(),
        None if error.is_timeout() => "no answer in time".to_owned(),
        None => {
            // reqwest reveals the failure of a proxy only in this text.
            let is_proxy = causes(error).any(|cause| cause.to_string().starts_with("tunnel error"));
            let last = without_error_number(&root_cause(error)).to_owned();
            if is_proxy {
                format!("the proxy in HTTPS_PROXY gives no connection ({last}); NO_PROXY lists the exceptions")
            } else {
                last
            }
        }
    }
}
