//! Requests for trust rules, and tokens that a client renews by itself.

use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;

use reqwest::Method;
use ring_types::Name;

use super::send::Request;
use super::{Client, ClientError};
use crate::model::{
    CreateTrustRule, LoginReply, ObjectReply, OidcLogin, RevisionReply, StartOidcLogin, StartedOidcLogin, TestTrustRule,
    TrustCheck, TrustRule,
};

/// Provides short-lived tokens for the command line. It is not a stable interface.
pub trait TokenSource: Debug + Send + Sync {
    /// The newest token.
    fn current(&self) -> Option<String>;

    /// Obtains a token, unless another request has already replaced the `rejected` one.
    fn renew(self: Arc<Self>, rejected: Option<String>) -> Pin<Box<dyn Future<Output = Result<(), ClientError>> + Send>>;
}

impl Client {
    /// Takes the tokens from a source that renews them.
    #[must_use]
    pub fn with_token_source(self, source: Arc<dyn TokenSource>) -> Self {
        Self { token: None, source: Some(source), ..self }
    }

    /// Lists the trust rules.
    pub async fn trust_rules(&self) -> Result<Vec<TrustRule>, ClientError> {
        self.call(Request::new(Method::GET, "/trust-rules")).await
    }

    /// Creates or replaces a trust rule.
    pub async fn create_trust_rule(&self, rule: &CreateTrustRule) -> Result<ObjectReply<TrustRule>, ClientError> {
        self.call(Request::new(Method::POST, "/trust-rules").json(rule)?).await
    }

    /// Deletes a trust rule, and revokes its tokens.
    pub async fn delete_trust_rule(&self, name: &Name) -> Result<RevisionReply, ClientError> {
        self.call(Request::new(Method::DELETE, &format!("/trust-rules/{name}"))).await
    }

    /// Compares an ID token with a rule. Without a token, it tests the issuer.
    pub async fn test_trust_rule(&self, name: &Name, id_token: Option<String>) -> Result<Vec<TrustCheck>, ClientError> {
        self.call(Request::new(Method::POST, &format!("/trust-rules/{name}/test")).json(&TestTrustRule { id_token })?).await
    }

    /// Starts the login of a person, which continues in a browser.
    pub async fn start_oidc_login(&self, rule: &str, redirect_uri: &str) -> Result<StartedOidcLogin, ClientError> {
        let body = StartOidcLogin { rule: rule.to_owned(), redirect_uri: redirect_uri.to_owned() };
        self.call(Request::new(Method::POST, "/login/oidc/start").json(&body)?).await
    }

    /// Exchanges an ID token or a code for a token.
    pub async fn oidc_login(&self, login: &OidcLogin) -> Result<LoginReply, ClientError> {
        self.call(Request::new(Method::POST, "/login/oidc").json(login)?).await
    }
}
