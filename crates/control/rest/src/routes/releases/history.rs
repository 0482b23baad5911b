//! The history that the path of a request names, and the reply to a change of it.

use axum::extract::{FromRequestParts, Path};
use axum::http::request::Parts;
use ring_api::errors::ErrorCode;
use ring_api::model::ReleaseReply;
use ring_state::{Release, ReleaseTarget, Reply, State};
use ring_store::Committed;
use ring_types::Name;
use serde::Deserialize;

use crate::auth::Caller;
use crate::error::{ApiError, Result};
use crate::routes::restart_rollback::applied;
use crate::{App, view};

/// A release name in a namespace that the caller may access. It need not exist.
pub(super) struct History {
    pub(super) namespace: Name,
    pub(super) name: Name,
}

#[derive(Deserialize)]
struct Segments {
    namespace: String,
    name: String,
    #[serde(default)]
    number: String,
}

impl Segments {
    async fn read(parts: &mut Parts, app: &App) -> Result<Self> {
        let path = Path::<Self>::from_request_parts(parts, app).await;
        path.map(|Path(segments)| segments).map_err(|error| ApiError::new(ErrorCode::RequestPath, error.body_text()))
    }
}

/// The `{number}` of a path.
pub(super) struct Number(pub(super) u64);

impl FromRequestParts<App> for Number {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self> {
        let text = Segments::read(parts, app).await?.number;
        let detail = || format!("'{text}' is not the number of a release; see `ring release list`");
        text.parse().map(Self).map_err(|_| ApiError::new(ErrorCode::ObjectNotFound, detail()))
    }
}

impl FromRequestParts<App> for History {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self> {
        let path = Segments::read(parts, app).await?;
        let parse = |text: &str| Name::new(text).map_err(|_| not_found(&path.namespace, &path.name));
        let namespace = parse(&path.namespace)?;
        Caller::from_request_parts(parts, app).await?.require_namespace(&namespace)?;
        Ok(Self { namespace, name: parse(&path.name)? })
    }
}

fn not_found(namespace: &str, name: &str) -> ApiError {
    ApiError::new(ErrorCode::ObjectNotFound, format!("release '{namespace}/{name}' not found; see `ring release list`"))
}

impl History {
    pub(super) fn newest<'a>(&self, state: &'a State) -> Result<&'a Release> {
        let newest = state.newest_release(&self.namespace, &self.name).map(AsRef::as_ref);
        newest.ok_or_else(|| not_found(self.namespace.as_str(), self.name.as_str()))
    }

    pub(super) fn numbered<'a>(&self, state: &'a State, number: u64) -> Result<&'a Release> {
        self.newest(state)?;
        state.release(&self.namespace, &self.name, number).map(AsRef::as_ref).ok_or_else(|| {
            let name = format!("{}/{}", self.namespace, self.name);
            let detail =
                format!("release '{name}' has no number {number}, or no longer keeps it; see `ring release list {name}`");
            ApiError::new(ErrorCode::ObjectNotFound, detail)
        })
    }

    pub(super) fn target(&self, if_release: Option<u64>) -> ReleaseTarget {
        ReleaseTarget { namespace: self.namespace.clone(), name: self.name.clone(), if_release }
    }

    /// The reply to a committed request, without its `changes`.
    pub(super) async fn reply(&self, app: &App, before: &State, done: Committed) -> Result<ReleaseReply> {
        let after = app.wait_applied(&done).await?;
        let outcome = match done.reply {
            Reply::Release(outcome) => outcome,
            Reply::Refused(refusal) => return Err(refusal.into()),
            other => return Err(ApiError::internal(format!("unexpected reply to a release command: {other:?}"))),
        };
        let release = after.release(&self.namespace, &self.name, outcome.number);
        let mut reply = ReleaseReply::default();
        reply.from = outcome.number - u64::from(outcome.created);
        reply.to = release.filter(|_| outcome.created).and_then(|release| release.rollback_to);
        reply.release = release.map(|release| view::release(release));
        reply.deployments = applied(before, &after, &outcome.deployments);
        reply.revision = done.revision.0;
        Ok(reply)
    }
}
