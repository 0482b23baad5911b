//! With `RING_TRUST`, each command exchanges the ID token of its job for a token, and renews it after its expiry or a rejection.

mod cache;
mod id_token;

use std::pin::Pin;
use std::sync::{Arc, Mutex};

use ring_api::client::{Client, ClientError, TokenSource};
use ring_api::errors::ErrorCode;
use ring_api::model::OidcLogin;
use ring_api::problem::Problem;
use ring_support::lock;
use ring_types::{Name, Timestamp};

use crate::env::env_var;
use crate::error::CliError;
use crate::time::now;
use cache::{Cache, Cached};
use id_token::IdTokenSource;

pub(crate) struct JobLogin {
    anonymous: Client,
    rule: Name,
    source: IdTokenSource,
    /// The token, with its expiry unless the clock of this host is too far ahead for it.
    token: Mutex<Option<(String, Option<Timestamp>)>>,
    renewing: tokio::sync::Mutex<()>,
}

impl std::fmt::Debug for JobLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JobLogin").field("rule", &self.rule).finish_non_exhaustive()
    }
}

impl JobLogin {
    /// None without `RING_TRUST`.
    pub(crate) fn from_env(anonymous: impl FnOnce() -> Result<Client, CliError>) -> Result<Option<Arc<Self>>, CliError> {
        let Some(rule) = env_var("RING_TRUST") else { return Ok(None) };
        if env_var("RING_TOKEN").is_some() {
            return Err(CliError::Usage("set either RING_TRUST or RING_TOKEN, not both".to_owned()));
        }
        let rule = Name::new(&rule).map_err(|_| CliError::Usage("set RING_TRUST to the name of a trust rule".to_owned()))?;
        let (source, anonymous) = (IdTokenSource::from_env()?, anonymous()?);
        Ok(Some(Arc::new(Self { anonymous, rule, source, token: Mutex::default(), renewing: Default::default() })))
    }

    pub(crate) async fn token(&self) -> Result<String, ClientError> {
        Ok(self.obtain(None).await?.token)
    }

    /// A new token, or that of an earlier command of the job.
    async fn obtain(&self, rejected: Option<&str>) -> Result<Cached, ClientError> {
        let cache = Cache::new(&[&self.source.job_secret()?, self.rule.as_str(), &self.anonymous.hosts().to_string()]);
        let mut cached = cache.read().filter(|cached| Some(cached.token.as_str()) != rejected && now() < cached.expires_at);
        if let Some(cached) = cached.take_if(|cached| now() < cached.renew_at) {
            return Ok(cached);
        }
        // The ID token of the job can expire before the token for which it was exchanged.
        self.exchange().await.inspect(|new| cache.write(new)).or_else(|error| cached.ok_or(error))
    }

    async fn exchange(&self) -> Result<Cached, ClientError> {
        let mut login = OidcLogin::default();
        (login.rule, login.id_token) = (self.rule.to_string(), Some(self.source.fetch().await?));
        let reply = self.anonymous.oidc_login(&login).await?;
        let expires_at = reply.expires_at.unwrap_or_else(now);
        Ok(Cached { token: reply.token, renew_at: Timestamp(now().0.midpoint(expires_at.0)), expires_at })
    }

    /// A request with an expired token would add a rejection to the audit log.
    fn is_usable(&self, rejected: Option<&str>) -> bool {
        lock(&self.token)
            .as_ref()
            .is_some_and(|(token, end)| Some(token.as_str()) != rejected && end.is_none_or(|end| now() < end))
    }

    async fn replace(self: Arc<Self>, rejected: Option<String>) -> Result<(), ClientError> {
        let _turn = self.renewing.lock().await;
        if !self.is_usable(rejected.as_deref()) {
            let old = self.current();
            let new =
                self.obtain(old.as_deref()).await.map_err(|error| if old.is_some() { explain_end(error) } else { error })?;
            *lock(&self.token) = Some((new.token, Some(new.expires_at).filter(|end| now() < *end)));
        }
        Ok(())
    }
}

impl TokenSource for JobLogin {
    fn current(&self) -> Option<String> {
        lock(&self.token).as_ref().map(|(token, _)| token.clone())
    }

    fn renew(self: Arc<Self>, rejected: Option<String>) -> Pin<Box<dyn Future<Output = Result<(), ClientError>> + Send>> {
        if self.is_usable(rejected.as_deref()) {
            return Box::pin(std::future::ready(Ok(())));
        }
        // A wait drops and pauses its requests. In its own task, the renewal cannot hold the lock for one of them.
        let task = tokio::spawn(self.replace(rejected));
        Box::pin(async { task.await.unwrap_or_else(|error| Err(ClientError::Setup(error.to_string()))) })
    }
}

/// A pipeline must not mistake the end of its access for the failure of its migration.
fn explain_end(error: ClientError) -> ClientError {
    let ClientError::Problem(cause) = &error else { return error };
    if error.retryable() {
        return error;
    }
    let hint = "started releases and jobs continue; check their result with `ring ps -a` before you repeat the command";
    let hint = cause.hint.as_ref().map_or_else(|| hint.to_owned(), |more| format!("{hint}; {more}"));
    let detail = format!("the token has ended, and its renewal failed: {error}");
    ClientError::Problem(Box::new(Problem::new(ErrorCode::WrongLogin, detail).with_hint(hint)))
}
