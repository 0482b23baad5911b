//! Ends streams whose caller loses its permission. While a stream runs, its token can be revoked or expire, its user can change,
//! and its deployment can be deleted.

use std::time::Duration;

use ring_api::errors::ErrorCode;
use ring_dispatcher::{Subscription, Topic};
use ring_state::State;
use ring_store::Store;
use ring_types::{DeploymentId, Timestamp};

use crate::auth::{Caller, Resource, Verb};
use crate::error::{ApiError, Result};
use crate::limit::StreamPermit;
use crate::{App, clock};

/// The authorization of a stream for deployments.
pub(super) struct StreamAuthorization {
    grant: StreamGrant,
    store: Store,
    changes: Subscription,
}

struct StreamGrant {
    caller: Caller,
    verb: Verb,
    deployment: Option<DeploymentId>,
    /// Counts for the stream limit of the token until it is dropped.
    _slot: StreamPermit,
}

impl StreamAuthorization {
    /// Authorizes a stream of the caller.
    ///
    /// # Errors
    /// If the token has reached its stream limit.
    pub(super) fn new(app: &App, caller: &Caller, verb: Verb) -> Result<Self> {
        Ok(Self::with_permit(app, caller, verb, app.caller_limiter().streams().acquire(caller.token.id)?))
    }

    /// Like [`Self::new`], for a stream that counts for another limit.
    pub(super) fn with_permit(app: &App, caller: &Caller, verb: Verb, slot: StreamPermit) -> Self {
        let grant = StreamGrant { caller: caller.clone(), verb, deployment: None, _slot: slot };
        let changes = app.notifier.subscribe([Topic::Token(caller.token.id), Topic::User(caller.user.id)]);
        Self { grant, store: app.store.clone(), changes }
    }

    /// Also requires that this deployment exists.
    pub(super) fn with_deployment(mut self, deployment: DeploymentId) -> Self {
        self.grant.deployment = Some(deployment);
        self.changes.follow(Topic::Deployment(deployment));
        self
    }

    /// Waits until the authorization ends, and returns the reason.
    pub(super) async fn wait_revoked(self) -> ApiError {
        let Self { grant, store, changes } = self;
        let expiry = grant.caller.token.expires_at;
        tokio::select! {
            error = grant.wait_denied(&store, changes) => error,
            () = wait_until(expiry) => ApiError::unauthenticated("the token has expired"),
        }
    }
}

impl StreamGrant {
    async fn wait_denied(&self, store: &Store, mut changes: Subscription) -> ApiError {
        loop {
            if let Err(error) = self.check(&store.local_state()) {
                return error;
            }
            if changes.next().await.is_none() {
                return ApiError::new(ErrorCode::ServerStopping, "this control node is stopping");
            }
        }
    }

    fn check(&self, state: &State) -> Result<()> {
        let known = Caller::from_token_hash(state, &self.caller.token.hash, clock::now());
        let caller = known.ok_or_else(|| ApiError::unauthenticated("the token was revoked or has expired"))?;
        caller.require(self.verb, Resource::Deployments)?;
        let Some(id) = self.deployment else { return Ok(()) };
        let not_found = || ApiError::new(ErrorCode::DeploymentNotFound, format!("deployment '{id}' was deleted"));
        state.deployment(id).filter(|found| !found.deleting).map(drop).ok_or_else(not_found)
    }
}

/// Waits until `time`. Without a time, it waits forever.
async fn wait_until(time: Option<Timestamp>) {
    let Some(time) = time else { return std::future::pending().await };
    loop {
        let left = time.0.saturating_sub(clock::now().0);
        let Ok(left @ 1..) = u64::try_from(left) else { return };
        // Checks the time each minute, because the clock can be adjusted.
        tokio::time::sleep(Duration::from_millis(left).min(Duration::from_mins(1))).await;
    }
}
