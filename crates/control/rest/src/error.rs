//! Errors of the REST API as `application/problem+json`.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ring_api::errors::ErrorCode;
use ring_api::problem::{MEDIA_TYPE, Problem};
use ring_api::query::QueryError;
use ring_ca::pki::{IssueError, SealError};
use ring_state::{AuditRefusal, Explanation, Refusal, RefusalCode, RefusalReason};
use ring_store::{MemberError, MissingMember, ProposeError, ReadError};
use ring_types::{Consequence, Name, Rule, Violation};

use super::audit::RejectedRequest;
use crate::rejection_metrics::Limit;

/// Marks a reply whose rejection was committed in the log. Other rejections come from a possibly outdated copy of the state.
/// The second field is the owner that the rejection names.
#[derive(Clone, Debug)]
pub(super) struct RejectedByLog(pub(super) Box<Problem>, pub(super) Option<Box<str>>);

/// An error reply.
#[derive(Clone, Debug)]
pub(super) struct ApiError {
    problem: Box<Problem>,
    retry_after: Option<u64>,
    /// The namespace that the caller tried to access without permission.
    denied_namespace: Option<Name>,
    /// The existing user name of a failed login.
    login_user: Option<String>,
    /// The cause for the audit log, if the caller must not see it.
    hidden_reason: Option<String>,
    /// The limit that rejected the request.
    limit: Option<Limit>,
    /// The rejection was committed in the log.
    rejected_by_log: bool,
    /// See [`ring_state::Explanation::owner`].
    owner: Option<Box<str>>,
}

pub(super) type Result<T> = std::result::Result<T, ApiError>;

impl ApiError {
    pub(super) fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        let body = matches!(code, ErrorCode::RequestTooLarge | ErrorCode::RequestSlow);
        Self { limit: body.then_some(Limit::Body), ..Self::from_problem(Problem::new(code, detail)) }
    }

    pub(super) fn from_problem(problem: Problem) -> Self {
        Self {
            problem: Box::new(problem),
            retry_after: None,
            denied_namespace: None,
            login_user: None,
            hidden_reason: None,
            limit: None,
            rejected_by_log: false,
            owner: None,
        }
    }

    pub(super) fn unauthenticated(detail: impl Into<String>) -> Self {
        Self::new(ErrorCode::Unauthenticated, detail).hint("log in with `ring login`, or set RING_TOKEN")
    }

    pub(super) fn forbidden(detail: impl Into<String>) -> Self {
        Self::new(ErrorCode::Forbidden, detail)
    }

    pub(super) fn not_found(code: ErrorCode, id: impl std::fmt::Display) -> Self {
        Self::new(code, format!("{} '{id}' not found", code.subject()))
    }

    pub(super) fn too_many(limit: Limit, detail: impl Into<String>, after: u64) -> Self {
        Self { retry_after: Some(after), limit: Some(limit), ..Self::new(ErrorCode::RequestTooMany, detail) }
    }

    pub(super) fn overloaded(kind: &str) -> Self {
        let detail =
            format!("this control node gets more {kind} than it can finish, so it has not begun this request; try again in 1s");
        Self { retry_after: Some(1), limit: Some(Limit::Backlog), ..Self::new(ErrorCode::ServerBusy, detail) }
    }

    pub(super) fn invalid(violations: Vec<Violation>) -> Self {
        Self::from_problem(Problem::invalid(violations))
    }

    pub(super) fn harmful(refused: Vec<Consequence>) -> Self {
        Self::from_problem(Problem::harmful(refused))
    }

    /// Describes a refusal of the log by its losses, if there are any.
    pub(super) fn with_losses(self, refused: Vec<Consequence>) -> Self {
        if refused.is_empty() { self } else { Self { problem: Box::new(Problem::harmful(refused)), ..self } }
    }

    /// Replaces the hint of a refusal of losses, for a request that has an own parameter for them.
    pub(super) fn hint_for_losses(self, hint: &str) -> Self {
        if self.problem.consequences.is_empty() { self } else { self.hint(hint) }
    }

    /// One violation. `field` is the name of the field in error codes.
    pub(super) fn violation(path: &str, field: &str, rule: Rule, message: impl Into<String>) -> Self {
        Self::invalid(vec![Violation::new(path, field, rule, message)])
    }

    pub(super) fn internal(detail: impl std::fmt::Display) -> Self {
        tracing::error!("a request failed with an internal error: {detail}");
        Self::new(ErrorCode::ServerInternal, "internal error; the log of the control node contains the reason")
    }

    /// Adds the namespace that the caller may not access, for the audit log.
    pub(super) fn with_denied_namespace(mut self, namespace: &Name) -> Self {
        self.denied_namespace = Some(namespace.clone());
        self
    }

    /// Adds the user name of a failed login, for the audit log.
    pub(super) fn with_login_user(mut self, user: String) -> Self {
        self.login_user = Some(user);
        self
    }

    /// Records this text in the audit log, in place of the message for the caller.
    pub(super) fn with_hidden_reason(mut self, reason: String) -> Self {
        self.hidden_reason = Some(reason);
        self
    }

    pub(super) fn hint(mut self, hint: &str) -> Self {
        self.problem.hint = Some(hint.to_owned());
        self
    }

    /// The query parameter `grep` is no valid regular expression.
    pub(super) fn invalid_pattern(reason: String) -> Self {
        Self::from(QueryError { key: "grep".to_owned(), reason })
            .hint("write \\ before each of ( ) [ ] { } . * + ? that is plain text")
    }

    /// Adds the next step of the refusals for which that of their error code is too general.
    fn with_next_step(self, reason: &RefusalReason) -> Self {
        match reason {
            RefusalReason::SecretInUse { .. }
            | RefusalReason::SecretUsedByIngress { .. }
            | RefusalReason::ConfigInUse { .. }
            | RefusalReason::VolumeInUse { .. }
            | RefusalReason::VolumeInUseUntilStopped { .. } => self.hint("to delete it anyway, add --force to this command"),
            RefusalReason::ClusterHalted { .. } => self.hint("nothing was changed; `ring status` shows the details"),
            RefusalReason::RouteTaken { .. } => {
                self.hint("to move the route, change both workers in one manifest; to rename a worker of a release, add --prune")
            }
            RefusalReason::DeployNeedsUpgrade { .. }
            | RefusalReason::SecretNeedsUpgrade { .. }
            | RefusalReason::SettingNeedsUpgrade { .. } => self.hint("`ring status` names all nodes that need the upgrade"),
            _ => self,
        }
    }

    /// The state machine has refused the command.
    pub(super) const fn is_rejected_by_log(&self) -> bool {
        self.rejected_by_log
    }

    /// The body of the reply.
    pub(super) fn into_problem(self) -> Box<Problem> {
        self.problem
    }

    pub(super) fn unavailable(code: ErrorCode, detail: String, missing: &[MissingMember]) -> Self {
        let mut error = Self::new(code, detail);
        error.problem.missing = missing.iter().map(ToString::to_string).collect();
        error.retry_after = Some(1);
        error
    }

    fn no_quorum(detail: String, missing: &[MissingMember]) -> Self {
        let code = if missing.is_empty() { ErrorCode::NoLeader } else { ErrorCode::NoQuorum };
        Self::unavailable(code, detail, missing).hint("read the local copy of this control node with ?consistency=stale")
    }
}

/// The reply to plain HTTP on a TLS port. The request is not executed, but its content was already sent unencrypted.
pub(crate) fn https_required(headers: &axum::http::HeaderMap) -> impl IntoResponse + use<> {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or("HOST:PORT");
    let short_host: String = host.chars().take(200).collect();
    let refused = ApiError::new(
        ErrorCode::RequestHttps,
        format!("this port requires HTTPS, but the request used plain HTTP; use https://{short_host}"),
    )
    .hint("use the fingerprint of the certificate authority: ring login --host https://HOST:PORT --ca-fingerprint SHA256");
    ([(header::CONNECTION, "close")], [(ring_api::FORMAT_HEADER, ring_types::DataFormat::CURRENT.to_string())], refused)
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_vec(&self.problem).unwrap_or_default();
        let mut response = (status, [(header::CONTENT_TYPE, MEDIA_TYPE)], body).into_response();
        if let Some(after) = self.retry_after {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(after));
        }
        if status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if self.rejected_by_log {
            response.extensions_mut().insert(RejectedByLog(self.problem.clone(), self.owner.clone()));
        }
        if let Some(limit) = self.limit {
            response.extensions_mut().insert(limit);
        }
        let is_denied = self.denied_namespace.is_some() || matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        if is_denied || self.hidden_reason.is_some() {
            let explanation = Explanation::Text(self.hidden_reason.unwrap_or(self.problem.detail));
            let refusal = AuditRefusal { code: self.problem.code, explanation };
            response.extensions_mut().insert(RejectedRequest {
                refusal,
                namespace: self.denied_namespace,
                login_user: self.login_user,
            });
        }
        response
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        Self::new(ErrorCode::RequestQuery, error.to_string())
    }
}

const fn error_code(code: RefusalCode) -> ErrorCode {
    match code {
        RefusalCode::NotFound => ErrorCode::ObjectNotFound,
        RefusalCode::Conflict | RefusalCode::Stale => ErrorCode::ObjectConflict,
        RefusalCode::Forbidden => ErrorCode::ObjectForbidden,
        RefusalCode::LimitReached => ErrorCode::LimitReached,
        RefusalCode::Invalid => ErrorCode::ObjectState,
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let error = Self {
            rejected_by_log: true,
            owner: refusal.explanation.owner().map(Into::into),
            ..Self::new(error_code(refusal.code), refusal.to_string())
        };
        // Other conflicts last until the caller changes an object. This one ends by itself.
        if refusal.code == RefusalCode::Stale {
            return error.hint("the request had no effect; try it again");
        }
        match &refusal.explanation {
            Explanation::Reason(reason) => error.with_next_step(reason),
            Explanation::Text(_) => error,
        }
    }
}

/// A rule of the state machine that a handler has checked in advance.
impl From<RefusalReason> for ApiError {
    fn from(reason: RefusalReason) -> Self {
        Self::new(error_code(reason.code()), reason.to_string()).with_next_step(&reason)
    }
}

impl From<ProposeError> for ApiError {
    fn from(error: ProposeError) -> Self {
        let detail = error.to_string();
        match error {
            ProposeError::NoQuorum { missing } => Self::no_quorum(detail, &missing),
            ProposeError::Unknown { missing } => {
                let error = Self::unavailable(ErrorCode::OutcomeUnknown, detail, &missing);
                error.hint("repeat the request with the same Idempotency-Key; ring executes it only once")
            }
            ProposeError::TooLarge { .. } => Self::new(ErrorCode::RequestTooLarge, detail),
            ProposeError::Shutdown => Self::unavailable(ErrorCode::ServerStopping, detail, &[]),
            ProposeError::Storage(_) => Self::unavailable(ErrorCode::ServerStorage, detail, &[]),
        }
    }
}

impl From<ring_image_store::Error> for ApiError {
    fn from(error: ring_image_store::Error) -> Self {
        use ring_image_store::Error;
        let detail = error.to_string();
        match error {
            Error::Invalid(_) => Self::new(ErrorCode::RequestBody, detail),
            Error::NoSpace(_) => Self::new(ErrorCode::LimitReached, detail),
            Error::Missing(_) | Error::TooFewCopies(_) => Self::new(ErrorCode::ObjectState, detail),
            Error::Unavailable(_) | Error::File { .. } => Self::unavailable(ErrorCode::ServerStorage, detail, &[]),
        }
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        let detail = error.to_string();
        match error {
            ReadError::NoQuorum { missing } => Self::no_quorum(detail, &missing),
            ReadError::Shutdown => Self::unavailable(ErrorCode::ServerStopping, detail, &[]),
            ReadError::Storage(_) => Self::unavailable(ErrorCode::ServerStorage, detail, &[]),
        }
    }
}

impl From<MemberError> for ApiError {
    fn from(error: MemberError) -> Self {
        let detail = error.to_string();
        match error {
            MemberError::NoQuorum { missing } => Self::no_quorum(detail, &missing),
            MemberError::Unknown => Self::unavailable(ErrorCode::OutcomeUnknown, detail, &[]),
            MemberError::Busy => Self::new(ErrorCode::MembersBusy, detail),
            MemberError::NotMember(_) => Self::new(ErrorCode::MemberNotFound, detail),
            MemberError::Behind { .. } => Self::new(ErrorCode::MemberBehind, detail),
            MemberError::LosesQuorum(_) => Self::new(ErrorCode::MemberLosesQuorum, detail),
            MemberError::Invalid(_) => Self::new(ErrorCode::MemberInvalid, detail),
            MemberError::Shutdown => Self::unavailable(ErrorCode::ServerStopping, detail, &[]),
            MemberError::Storage(_) => Self::unavailable(ErrorCode::ServerStorage, detail, &[]),
        }
    }
}

impl From<SealError> for ApiError {
    fn from(error: SealError) -> Self {
        Self::internal(error)
    }
}

impl From<IssueError> for ApiError {
    fn from(error: IssueError) -> Self {
        match error {
            IssueError::NotInitialized => Self::unavailable(ErrorCode::EnrolUnavailable, error.to_string(), &[]),
            IssueError::Pki(error) => Self::internal(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejection_has_the_code_of_its_audit_record() {
        use RefusalCode::{Conflict, Forbidden, Invalid, LimitReached, NotFound};
        for code in [NotFound, Conflict, Forbidden, LimitReached, Invalid] {
            assert_eq!(ApiError::from(Refusal::new(code, "why")).problem.code, code.as_str());
        }
    }
}
