//! The rate limit that applies before a request is handled.

use std::net::SocketAddr;

use axum::extract::{ConnectInfo, Request};
use axum::response::Response;
use ring_types::TokenId;

use crate::auth::{Caller, bearer, hash_of};
use crate::client_subnet::ClientSubnet;
use crate::error::{ApiError, Result};
use crate::rate_limit::retry_after_seconds;
use crate::rejection_metrics::Limit;
use crate::{App, clock};

/// Counts a request.
///
/// # Errors
/// If the token, or the address of a caller without a token, has reached its limit.
pub(crate) fn check_rate(app: &App, request: &Request) -> Result<()> {
    let limit = app.caller_limiter();
    if let Some(token) = token_of(app, request) {
        return limit.tokens.check(token).map_err(|wait| too_many(Limit::Requests, "this token", retry_after_seconds(wait)));
    }
    // Requests of tests can have no address.
    let Some(ConnectInfo(from)) = request.extensions().get::<ConnectInfo<SocketAddr>>() else { return Ok(()) };
    let wait = limit.anonymous.check(ClientSubnet::from_ip(from.ip()));
    wait.map_err(|wait| too_many(Limit::Anonymous, "this address, without a known token,", retry_after_seconds(wait)))
}

/// Counts a reply if a limit rejected the request.
pub(crate) fn record_limit(app: &App, response: &Response) {
    if let Some(limit) = response.extensions().get::<Limit>() {
        app.rejections().count(*limit);
    }
}

/// The token of a request, according to the local copy. A current read would cost more than the limit saves.
pub(crate) fn token_of(app: &App, request: &Request) -> Option<TokenId> {
    let hash = hash_of(bearer(request.headers()).ok()?);
    Caller::from_token_hash(&app.store.local_state(), &hash, clock::now()).map(|caller| caller.token.id)
}

fn too_many(limit: Limit, subject: &str, after: u64) -> ApiError {
    ApiError::too_many(limit, format!("{subject} sends too many requests; try again in {after}s"), after)
}
