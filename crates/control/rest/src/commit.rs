//! Commits changes. Each request is one command in one log entry.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::Uri;
use axum::http::header::CONTENT_LENGTH;
use axum::http::request::Parts;
use axum::http::uri::PathAndQuery;
use ring_api::IDEMPOTENCY_KEY;
use ring_api::errors::ErrorCode;
use ring_ca::ids;
use ring_dispatcher::wait_applied;
use ring_state::{AuditContext, AuditRecord, AuditedCommand, Command, RefusalCode, Reply, State};
use ring_store::Committed;
use ring_types::{Name, RequestId, Rule};

use super::auth::Caller;
use super::error::{ApiError, Result};
use super::limit::Weight;
use super::{App, audit, telemetry};

/// Longest idempotency key in bytes.
const MAX_KEY: usize = 255;

/// The id, the audit note and the weight of a request. Requests of one caller with the same `Idempotency-Key` and route have the same id.
#[derive(Clone)]
pub(super) struct RequestContext(pub(super) RequestId, pub(super) Arc<AuditContext>, Weight);

impl RequestContext {
    pub(super) const fn new(id: RequestId, note: Arc<AuditContext>) -> Self {
        Self(id, note, Weight::ONE)
    }

    /// An id for a second command or an object of the same request.
    pub(super) fn derive_id(&self, what: &str) -> RequestId {
        RequestId(ids::derive(self.0, what))
    }
}

impl FromRequestParts<App> for RequestContext {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self> {
        let note = audit::request_note(parts, &app.name);
        let length = parts.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
        let weight = Weight::of_body(length.unwrap_or_default());
        let Some(key) = parts.headers.get(IDEMPOTENCY_KEY) else { return Ok(Self(ids::ordered_request_id(), note, weight)) };
        if key.is_empty() || key.len() > MAX_KEY {
            let detail = format!("Idempotency-Key must have 1 to {MAX_KEY} bytes");
            return Err(ApiError::new(ErrorCode::RequestIdempotencyKey, detail));
        }
        let user = parts.extensions.get::<Caller>().map(|caller| caller.user.id.0.into_bytes()).unwrap_or_default();
        let route = format!("{} {}", parts.method, route(&parts.uri));
        Ok(Self(ids::request_id(&[b"api", &user, route.as_bytes(), key.as_bytes()]), note, weight))
    }
}

/// The path and query. HTTP/2 and proxies also send the host, which differs between control nodes.
fn route(target: &Uri) -> &str {
    target.path_and_query().map_or("/", PathAndQuery::as_str)
}

impl App {
    async fn propose(&self, request: RequestId, weight: Weight, command: Command) -> Result<Committed> {
        let _waiting = self.writes().enter(weight);
        Ok(telemetry::propose(&self.store, request, command).await?)
    }

    /// Commits a command with its audit record. A rejection is an error.
    pub(super) async fn commit(
        &self,
        RequestContext(request, note, weight): &RequestContext,
        command: Command,
    ) -> Result<Committed> {
        let audited = AuditedCommand { note: AuditContext::clone(note), command: Box::new(command) };
        let done = self.propose(*request, *weight, Command::Audited(Box::new(audited))).await?;
        match done.reply {
            Reply::Refused(refusal) => Err(refusal.into()),
            _ => Ok(done),
        }
    }

    /// Commits a command, and returns the state with its result.
    pub(super) async fn commit_and_read(&self, request: &RequestContext, command: Command) -> Result<(Committed, State)> {
        let done = self.commit(request, command).await?;
        let state = self.wait_applied(&done).await?;
        Ok((done, state))
    }

    /// Waits until the local state contains the result of a command.
    pub(super) async fn wait_applied(&self, done: &Committed) -> Result<State> {
        let state = wait_applied(&self.store, done.revision).await;
        state.ok_or_else(|| ApiError::new(ErrorCode::ServerStopping, "this control node is stopping"))
    }

    /// Commits a command with encrypted values. If the data key was rotated at the same time, the values are encrypted again with
    /// the new key.
    pub(super) async fn commit_sealed(
        &self,
        request: &RequestContext,
        state: &State,
        build: impl Fn(&State) -> Result<Command>,
    ) -> Result<Committed> {
        let note = |command| AuditedCommand { note: AuditContext::clone(&request.1), command: Box::new(command) };
        let first = Command::Audited(Box::new(note(build(state)?)));
        let done = self.propose(request.0, request.2, first).await?;
        match done.reply {
            Reply::Refused(refusal) if refusal.code == RefusalCode::Stale => {
                let again = RequestContext(request.derive_id("sealed-again"), request.1.clone(), request.2);
                let state = self.store.read().await?;
                self.commit(&again, build(&state)?).await
            }
            Reply::Refused(refusal) => Err(refusal.into()),
            _ => Ok(done),
        }
    }

    /// Commits an audit record before an action that is no command. So an action that cannot be recorded does not happen.
    pub(super) async fn record_audit(&self, line: AuditRecord) -> Result<()> {
        self.store.propose(RequestId::NONE, Command::RecordAudit { records: vec![line] }).await?;
        Ok(())
    }
}

/// Parses a name in a request body.
pub(super) fn parse_name(field: &str, text: &str) -> Result<Name> {
    Name::new(text).map_err(|e| ApiError::violation(field, field, Rule::Invalid, format!("{field} {e}")))
}
