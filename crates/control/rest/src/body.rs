//! Extractors for request bodies and path ids, and the JSON reply.

use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use ring_api::errors::ErrorCode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::CallerLimits;
use super::body_timeout::BodyTimeout;
use super::error::{ApiError, Result};

/// The body of a request, stored for a second attempt. Clones share the same data.
#[derive(Clone, Default)]
pub(super) struct BufferedBody(Arc<Mutex<Bytes>>);

impl BufferedBody {
    /// Takes the body. Empty if no handler has read it.
    pub(super) fn take(&self) -> Bytes {
        std::mem::take(&mut *ring_support::lock(&self.0))
    }

    fn put(&self, bytes: &Bytes) {
        *ring_support::lock(&self.0) = bytes.clone();
    }
}

/// A JSON body. An empty body is read as `{}`.
pub(super) struct Body<T>(pub(super) T);

/// The bytes of a body, at most 4 MiB.
pub(super) struct Raw(pub(super) Bytes);

impl<S: Send + Sync> FromRequest<S> for Raw {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self> {
        let body_timeout =
            request.extensions().get::<BodyTimeout>().cloned().unwrap_or_else(|| BodyTimeout::new(CallerLimits::default()));
        let buffer = request.extensions().get::<BufferedBody>().cloned();
        let bytes = body_timeout.read(request, |request| Bytes::from_request(request, state)).await?.map_err(|rejection| {
            if rejection.status().as_u16() == 413 {
                let detail = format!("the request has more than {} bytes", ring_api::MAX_BODY);
                return ApiError::new(ErrorCode::RequestTooLarge, detail);
            }
            ApiError::new(ErrorCode::RequestBody, rejection.body_text())
        })?;
        if let Some(buffer) = buffer {
            buffer.put(&bytes);
        }
        Ok(Self(bytes))
    }
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Body<T> {
    type Rejection = ApiError;

    async fn from_request(request: Request, state: &S) -> Result<Self> {
        let Raw(bytes) = Raw::from_request(request, state).await?;
        let text: &[u8] = if bytes.is_empty() { b"{}" } else { &bytes };
        serde_json::from_slice(text)
            .map(Self)
            .map_err(|e| ApiError::new(ErrorCode::RequestBody, format!("the request body is invalid: {e}")))
    }
}

/// The `{id}` of a path.
pub(super) struct Id<T>(pub(super) T);

impl<T, S> FromRequestParts<S> for Id<T>
where
    T: std::str::FromStr,
    S: Send + Sync,
{
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self> {
        let Path(text) = Path::<String>::from_request_parts(parts, state)
            .await
            .map_err(|e| ApiError::new(ErrorCode::RequestPath, e.body_text()))?;
        let unknown = || ApiError::new(ErrorCode::ObjectNotFound, format!("'{text}' is not a valid id"));
        text.parse().map(Self).map_err(|_| unknown())
    }
}

/// A JSON reply.
pub(super) struct Json<T>(pub(super) T);

impl<T: Serialize> IntoResponse for Json<T> {
    fn into_response(self) -> Response {
        axum::Json(self.0).into_response()
    }
}
