//! Passes requests, commits, state changes and metrics to the telemetry of the process.

use std::sync::Arc;
use std::time::SystemTime;

use axum::Router;
use axum::extract::{MatchedPath, Request};
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use futures::{FutureExt, StreamExt, stream};
use ring_state::Command;
use ring_store::{Committed, ProposeError, Store, Update};
use ring_telemetry::{RequestTrace, StateChange, Telemetry, Tracer};
use ring_types::RequestId;

use crate::{App, collect_metrics};

/// First path segments of the routes without spans.
const UNTRACED: [&str; 4] = ["healthz", "readyz", "metrics", "ui"];

tokio::task_local! {
    static TRACE: Arc<RequestTrace>;
}

fn tracer() -> Option<&'static Tracer> {
    Telemetry::current()?.tracer()
}

/// Adds spans to all routes, if traces are enabled.
pub(crate) fn with_traces(router: Router) -> Router {
    if tracer().is_some() { router.route_layer(from_fn(trace_request)) } else { router }
}

async fn trace_request(request: Request, next: Next) -> Response {
    let Some(trace) = start_trace(&request).map(Arc::new) else { return next.run(request).await };
    let response = TRACE.scope(trace.clone(), next.run(request)).await;
    trace.set_status(response.status().as_u16());
    response
}

fn start_trace(request: &Request) -> Option<RequestTrace> {
    let route = request.extensions().get::<MatchedPath>()?.as_str();
    if UNTRACED.contains(&route.split('/').nth(1)?) {
        return None;
    }
    let parent = request.headers().get("traceparent").and_then(|value| value.to_str().ok());
    RequestTrace::start(tracer()?, request.method().as_str(), route, parent)
}

/// Proposes a command, and adds a span to the trace of the current request.
pub(crate) async fn propose(store: &Store, request: RequestId, command: Command) -> Result<Committed, ProposeError> {
    let traced = TRACE.try_with(|trace| (trace.clone(), SystemTime::now())).ok();
    let result = store.propose(request, command).await;
    if let Some((trace, start)) = traced {
        trace.record_commit(request, start, result.as_ref().ok().map(|done| (done.revision, &done.reply)));
    }
    result
}

/// Exports the metrics of a control node, and traces the starts of instances. Returns at once if both are disabled.
pub async fn export_telemetry(app: App) {
    let Some(telemetry) = Telemetry::current() else { return };
    telemetry.set_identity(app.cluster, &app.name);
    let starts = follow_starts(app.store.clone());
    let metrics = telemetry.export_metrics(move || {
        let app = app.clone();
        async move { collect_metrics(&app).await }
    });
    futures::future::join(starts.boxed(), metrics.boxed()).await;
}

async fn follow_starts(store: Store) {
    let Some(tracer) = tracer() else { return };
    let watch = store.watch();
    let changes = stream::unfold(watch.changes, |mut changes| async move {
        let change = match changes.next().await? {
            Update::Change(change) => StateChange { state: change.state, keys: Some(change.keys) },
            Update::Lagged { state } => StateChange { state, keys: None },
        };
        Some((change, changes))
    });
    tracer.follow_starts(watch.state, changes.boxed()).await;
}
