//! The login of people: the authorization code flow with PKCE (RFC 7636). The client keeps its state, so that any control node can
//! complete it.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::StatusCode;
use ring_api::is_loopback;
use ring_state::TrustRule;
use ring_types::Timestamp;
use sha2::{Digest as _, Sha256};
use url::form_urlencoded;

use crate::oidc::checks::authorize;
use crate::oidc::claims::Claims;
use crate::oidc::http::{self, is_same_issuer, secure_url};
use crate::oidc::issuers::Documents;
use crate::oidc::{Error, IdToken, Issuers, Verified, printable};

/// One login of a person.
pub(crate) struct CodeFlow<'a> {
    pub rule: &'a TrustRule,
    pub redirect_uri: &'a str,
    /// A random value that only the client knows.
    pub verifier: &'a str,
}

impl CodeFlow<'_> {
    /// The page of the issuer at which the person logs in.
    pub(crate) async fn start(&self, issuers: &Issuers, state: &str) -> Result<String, Error> {
        let documents = self.documents(issuers).await?;
        let endpoint = documents.discovery.authorization_endpoint.as_deref();
        let mut url = documents.http.endpoint("authorization_endpoint", endpoint).map_err(Error::Unavailable)?;
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", &self.rule.audience),
            ("redirect_uri", self.redirect_uri),
            ("scope", &self.scopes(&documents)),
            ("state", state),
            ("nonce", &self.nonce()),
            ("code_challenge", &URL_SAFE_NO_PAD.encode(Sha256::digest(self.verifier))),
            ("code_challenge_method", "S256"),
        ]);
        Ok(url.into())
    }

    /// Redeems the code of the redirect, whose parameter `iss` is `sender`.
    pub(crate) async fn complete(
        &self,
        issuers: &Issuers,
        (code, sender): (&str, Option<&str>),
        client_secret: Option<&str>,
        now: Timestamp,
    ) -> Result<Verified, Error> {
        let documents = self.documents(issuers).await?;
        // RFC 9207: the code of one issuer must not reach another one.
        let needs_sender = documents.discovery.authorization_response_iss_parameter_supported == Some(true);
        if sender.map_or(needs_sender, |sender| !is_same_issuer(sender, &self.rule.issuer.url)) {
            return Err(Error::Rejected("the parameter iss of the redirect does not name the issuer".to_owned()));
        }
        let reply = self.redeem(&documents, code, client_secret).await?;
        let text = reply.text("id_token").ok_or_else(|| Error::Rejected("the issuer has sent no ID token".to_owned()))?;
        let mut token = IdToken::parse(&text)?;
        issuers.authenticate(self.rule, &token, now).await?;
        if token.claims.text("nonce") != Some(self.nonce()) {
            return Err(Error::Rejected("nonce: the ID token belongs to another login".to_owned()));
        }
        // Many providers keep groups and addresses out of the ID token.
        let lacks_claims = self.rule.claims.iter().any(|one| token.claims.get(&one.name).is_none());
        if documents.discovery.userinfo_endpoint.is_some() && (lacks_claims || token.claims.get("email").is_none()) {
            match user_info(&documents, &reply, &token.claims).await {
                Ok(more) => token.claims.complete(more),
                Err(problem) if lacks_claims => {
                    return authorize(self.rule, &token).map_err(|error| Error::Rejected(format!("{error}; {problem}")));
                }
                Err(_) => {}
            }
        }
        authorize(self.rule, &token)
    }

    /// Checks the request before it contacts the issuer.
    async fn documents(&self, issuers: &Issuers) -> Result<std::sync::Arc<Documents>, Error> {
        let Some(browser) = &self.rule.browser else {
            return Err(Error::Rejected("the rule is for jobs, because it has no client id".to_owned()));
        };
        let is_local = secure_url(self.redirect_uri).is_some_and(|url| is_loopback(&url) && url.as_str() == self.redirect_uri);
        if !is_local && browser.dashboard_url.as_deref() != Some(self.redirect_uri) {
            let url = printable(self.redirect_uri, 200);
            return Err(Error::Rejected(format!(
                "redirect_uri: '{url}' is neither the dashboard URL of the rule nor a loopback URL"
            )));
        }
        issuers.documents(&self.rule.issuer).await
    }

    /// Ties the ID token to the verifier, so that a stolen code is also useless with an issuer that ignores PKCE.
    fn nonce(&self) -> String {
        URL_SAFE_NO_PAD.encode(Sha256::digest(format!("nonce {} {}", self.rule.name, self.verifier)))
    }

    fn scopes(&self, documents: &Documents) -> String {
        let mut scopes: Vec<&str> = self.rule.browser.iter().flat_map(|browser| &browser.scopes).map(String::as_str).collect();
        if scopes.is_empty() {
            // Some issuers send groups only with this scope, and others reject it.
            let is_listed = documents.discovery.scopes_supported.iter().flatten().any(|scope| scope == "groups");
            scopes.extend(["profile", "email"]);
            scopes.extend((is_listed && self.rule.claims.iter().any(|one| one.name == "groups")).then_some("groups"));
        }
        scopes.retain(|scope| *scope != "openid");
        scopes.insert(0, "openid");
        scopes.join(" ")
    }

    async fn redeem(&self, documents: &Documents, code: &str, secret: Option<&str>) -> Result<Claims, Error> {
        let Documents { http, discovery, .. } = documents;
        let url = http.endpoint("token_endpoint", discovery.token_endpoint.as_deref()).map_err(Error::Unavailable)?;
        let attempt = async |in_header: bool| {
            let mut fields = vec![("grant_type", "authorization_code"), ("code", code)];
            fields.extend([("redirect_uri", self.redirect_uri), ("code_verifier", self.verifier)]);
            let mut request = http.client.post(url.clone()).header("content-type", "application/x-www-form-urlencoded");
            if in_header {
                // RFC 6749, section 2.3.1, encodes both values before base64.
                let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                request = request.basic_auth(encode(&self.rule.audience), secret.map(encode));
            } else {
                fields.push(("client_id", &self.rule.audience));
                fields.extend(secret.map(|secret| ("client_secret", secret)));
            }
            let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
            let (status, body) = http::send(url.as_str(), request.body(form)).await.map_err(Error::Unavailable)?;
            Ok::<_, Error>((status, serde_json::from_slice::<Claims>(&body).unwrap_or_default()))
        };
        let methods = discovery.token_endpoint_auth_methods_supported.as_ref();
        let in_header = secret.is_some() && methods.is_none_or(|all| all.iter().any(|one| one == "client_secret_basic"));
        let (mut status, mut reply) = attempt(in_header).await?;
        // The document lists the methods of the issuer, but the client can be registered for only one of them.
        if in_header && (status == StatusCode::UNAUTHORIZED || reply.text("error").is_some_and(|code| code == "invalid_client")) {
            (status, reply) = attempt(false).await?;
        }
        if status == StatusCode::OK {
            return Ok(reply);
        }
        let mut reason = ["error", "error_description"].iter().filter_map(|name| reply.text(name)).collect::<Vec<_>>().join(": ");
        // An issuer can quote the request.
        for hidden in secret.into_iter().chain([code]).filter(|text| !text.is_empty()) {
            reason = reason.replace(hidden, "…");
        }
        let message = format!("{url} answers {status} to the code: {}", printable(&reason, 300));
        Err(if status.is_server_error() { Error::Unavailable(message) } else { Error::Rejected(message) })
    }
}

async fn user_info(documents: &Documents, reply: &Claims, known: &Claims) -> Result<Claims, String> {
    let url = documents.http.endpoint("userinfo_endpoint", documents.discovery.userinfo_endpoint.as_deref())?;
    let request = documents.http.client.get(url.clone()).bearer_auth(reply.text("access_token").unwrap_or_default());
    let (status, body) = http::send(url.as_str(), request).await?;
    let found = serde_json::from_slice::<Claims>(&body).ok();
    let found = found.filter(|found| status == StatusCode::OK && found.text("sub") == known.text("sub"));
    found.ok_or_else(|| format!("{url} answers {status} without the claims of this subject as JSON"))
}
