//! Commits changes. Each request is one command in one log entry.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::Uri;
use axum::http::header::CONTENT_LENGTH;
use axum::http::request::Parts;
use axum::http::uri::PathAndQuery;
use ring_api::errors::ErrorCode;
use ring_api::{ACCEPT_HEADER, IDEMPOTENCY_KEY};
use ring_ca::ids;
use ring_dispatcher::wait_applied;
use ring_state::{
    AuditContext, AuditRecord, AuditedCommand, Command, Explanation, Refusal, RefusalCode, RefusalReason, Reply, State,
};
use ring_store::Committed;
use ring_types::{Accepted, Consequence, ConsequenceKind, Name, RequestId, Rule};

use super::auth::{Caller, check_command};
use super::error::{ApiError, Result};
use super::limit::Weight;
use super::{App, audit, telemetry};

/// Longest idempotency key in bytes.
const MAX_KEY: usize = 255;

/// The id, the audit note, the weight, the accepted losses and the caller of a request. Requests of one caller with the same
/// `Idempotency-Key`, route and losses have the same id.
#[derive(Clone)]
pub(super) struct RequestContext(pub(super) RequestId, pub(super) Arc<AuditContext>, Weight, Accepted, Option<Caller>);

impl RequestContext {
    pub(super) fn new(id: RequestId, note: Arc<AuditContext>) -> Self {
        Self(id, note, Weight::ONE, Accepted::default(), None)
    }

    /// For a route or a parameter whose purpose is this loss.
    pub(super) fn accepting(mut self, kind: ConsequenceKind) -> Self {
        self.3.add(kind);
        self
    }

    /// Fails if the request does not accept all harmful consequences. A repeated request gets its first reply from the commit.
    pub(super) fn check(&self, state: &State, consequences: &[Consequence]) -> Result<()> {
        let refused = self.3.refused(consequences);
        if refused.is_empty() || state.past_request(self.0).is_some_and(|past| !matches!(past.reply, Reply::Refused(_))) {
            return Ok(());
        }
        Err(ApiError::harmful(refused))
    }

    fn audited(&self, command: Command) -> Command {
        let (note, accepted) = (AuditContext::clone(&self.1), Some(self.3.clone()));
        let author = self.4.as_ref().map(Caller::actor).filter(|actor| *actor != note.user);
        Command::Audited(Box::new(AuditedCommand { note, command: Box::new(command), accepted, author }))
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
        let accepted = accepted_losses(parts)?;
        let caller = parts.extensions.get::<Caller>().cloned();
        let Some(key) = parts.headers.get(IDEMPOTENCY_KEY) else {
            return Ok(Self(ids::ordered_request_id(), note, weight, accepted, caller));
        };
        if key.is_empty() || key.len() > MAX_KEY {
            let detail = format!("Idempotency-Key must have 1 to {MAX_KEY} bytes");
            return Err(ApiError::new(ErrorCode::RequestIdempotencyKey, detail));
        }
        let user = caller.as_ref().map_or_default(|caller| caller.user.id.0.into_bytes());
        // The log remembers a refusal, so the repetition that accepts the losses has to be another request.
        let route = format!("{} {} {accepted}", parts.method, route(&parts.uri));
        Ok(Self(ids::request_id(&[b"api", &user, route.trim_end().as_bytes(), key.as_bytes()]), note, weight, accepted, caller))
    }
}

fn accepted_losses(parts: &Parts) -> Result<Accepted> {
    let values: Vec<_> =
        parts.headers.get_all(ACCEPT_HEADER).iter().map(|value| String::from_utf8_lossy(value.as_bytes())).collect();
    values.join(",").parse().map_err(|error| ApiError::new(ErrorCode::RequestQuery, format!("header Ring-Accept: {error}")))
}

/// The path and query. HTTP/2 and proxies also send the host, which differs between control nodes.
fn route(target: &Uri) -> &str {
    target.path_and_query().map_or("/", PathAndQuery::as_str)
}

impl App {
    async fn propose(&self, request: &RequestContext, command: Command) -> Result<Committed> {
        let _waiting = self.writes().enter(request.2);
        if let Some(caller) = &request.4 {
            Box::pin(check_command(self, caller, request.0, &command)).await?;
        }
        Ok(telemetry::propose(&self.store, request.0, request.audited(command)).await?)
    }

    /// Commits a command with its audit record. A rejection is an error.
    pub(super) async fn commit(&self, request: &RequestContext, command: Command) -> Result<Committed> {
        let done = self.propose(request, command.clone()).await?;
        match done.reply {
            Reply::Refused(refusal) => Err(self.explain(request, command, refusal).await),
            _ => Ok(done),
        }
    }

    /// The log stores only the names of refused losses, so their texts come from the current state.
    async fn explain(&self, request: &RequestContext, command: Command, refusal: Refusal) -> ApiError {
        let is_harmful =
            matches!(&refusal.explanation, Explanation::Reason(reason) if matches!(**reason, RefusalReason::Harmful { .. }));
        let state = if is_harmful { self.store.read().await.ok() } else { None };
        let refused = state.map(|state| request.3.refused(&state.consequences_of(command, self.store.now())));
        ApiError::from(refusal).with_losses(refused.unwrap_or_default())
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
        let done = self.propose(request, build(state)?).await?;
        match done.reply {
            Reply::Refused(refusal) if refusal.code == RefusalCode::Stale => {
                let again = RequestContext { 0: request.derive_id("sealed-again"), ..request.clone() };
                let state = self.store.read().await?;
                self.commit(&again, build(&state)?).await
            }
            Reply::Refused(refusal) => Err(self.explain(request, build(state)?, refusal).await),
            _ => Ok(done),
        }
    }

    /// Commits an audit record before an action that is no command. So an action that cannot be recorded does not happen.
    pub(super) async fn record_audit(&self, line: AuditRecord) -> Result<()> {
        check_not_halted(&self.store.local_state())?;
        self.store.propose(RequestId::NONE, Command::RecordAudit { records: vec![line] }).await?;
        Ok(())
    }
}

/// An old copy still has the tokens and users that were revoked since, so it hands out no keys, data or private values.
pub(super) fn check_not_halted(state: &State) -> Result<()> {
    state.halt().map_or(Ok(()), |halt| Err(RefusalReason::ClusterHalted { node: halt.node.clone() }.into()))
}

/// Parses a name in a request body.
pub(super) fn parse_name(field: &str, text: &str) -> Result<Name> {
    Name::new(text).map_err(|e| ApiError::violation(field, field, Rule::Invalid, format!("{field} {e}")))
}
