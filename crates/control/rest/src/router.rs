//! The steps that apply to every request.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use futures::FutureExt;
use ring_api::errors::ErrorCode;
use ring_types::DataFormat;
use tower::ServiceExt as _;

use super::auth::authorize;
use super::body_timeout::BodyTimeout;
use super::dashboard::Dashboard;
use super::error::ApiError;
use super::telemetry::with_traces;
use super::{App, format_check, limit, routes};

/// Longest time until the reply starts, without the time for the request body. Streams can continue after it.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(30);

/// The REST API of one control node. Clones share the same data.
///
/// The common steps are methods, not layers of the router. Each layer would need an allocation and a copy of the request.
#[derive(Clone)]
pub(crate) struct Api {
    app: App,
    router: Router,
    dashboard: Arc<Dashboard>,
    /// Name of the control node for the reply header.
    name: Option<HeaderValue>,
}

impl Api {
    /// Creates the API.
    pub(crate) fn new(app: App, dashboard: Dashboard) -> Self {
        Self {
            name: HeaderValue::from_str(&app.name).ok(),
            router: with_traces(router(app.clone())),
            dashboard: Arc::new(dashboard),
            app,
        }
    }

    /// Handles a request, and adds the name and the data format of this control node to the reply.
    pub(crate) async fn answer(&self, request: Request) -> Response {
        let mut response = match format_check::rejection(request.method(), request.uri().path(), request.headers()) {
            Some(problem) => ApiError::from_problem(problem).into_response(),
            None => self.handle_with_timeout(request).await,
        };
        response.headers_mut().insert(HeaderName::from_static(ring_api::FORMAT_HEADER), DataFormat::CURRENT.0.into());
        if let Some(name) = &self.name {
            response.headers_mut().insert(HeaderName::from_static(ring_api::SERVED_BY), name.clone());
        }
        response
    }

    /// Applies the timeout. A panic of a handler fails only its own request.
    async fn handle_with_timeout(&self, mut request: Request) -> Response {
        let body_timeout = BodyTimeout::new(self.app.limits);
        request.extensions_mut().insert(body_timeout.clone());
        let guarded = AssertUnwindSafe(self.handle_with_limits(request)).catch_unwind();
        tokio::select! {
        biased;
                    result = guarded => result.unwrap_or_else(|_| ApiError::internal("a handler panicked").into_response()),
                    () = body_timeout.wait_elapsed(HANDLER_TIMEOUT) => ApiError::new(ErrorCode::RequestTimeout, "no reply in time").into_response(),
                }
    }

    /// Applies the cookie of the dashboard and the rate limit, and counts rejections of all limits.
    async fn handle_with_limits(&self, mut request: Request) -> Response {
        let session_headers = self.dashboard.apply_cookie(&self.app, &mut request);
        let file = limit::check_rate(&self.app, &request).map(|()| self.dashboard.serve_file(&self.app, &request));
        let mut response = match file {
            Ok(Some(file)) => file,
            Ok(None) => {
                if request.uri().path() == "/session" {
                    request.extensions_mut().insert(self.dashboard.clone());
                }
                DefaultBodyLimit::max(ring_api::MAX_BODY).apply(&mut request);
                let Ok(response) = self.router.clone().oneshot(request).await;
                response
            }
            Err(error) => error.into_response(),
        };
        response.headers_mut().extend(session_headers);
        limit::record_limit(&self.app, &response);
        response
    }
}

fn router(app: App) -> Router {
    Router::from(routes::all())
        .method_not_allowed_fallback(no_such_method)
        .route_layer(from_fn_with_state(app.clone(), authorize))
        .fallback(no_such_route)
        .with_state(app)
}

async fn no_such_route(request: Request) -> ApiError {
    ApiError::new(ErrorCode::RouteNotFound, format!("no route matches {}", request.uri().path()))
}

async fn no_such_method(request: Request) -> ApiError {
    ApiError::new(ErrorCode::RouteClosed, format!("{} does not support the method {}", request.uri().path(), request.method()))
}
