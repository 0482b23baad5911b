//! The spans of a REST request and of its log entries.

use std::sync::OnceLock;
use std::time::SystemTime;

use ring_state::{DeploymentChange, Reply};
use ring_types::{RequestId, Revision};

use crate::context::SpanContext;
use crate::otlp::trace::v1::span::SpanKind;
use crate::starts::Cause;
use crate::tracer::{Finished, Tracer};
use crate::values::{nanos, now, number, text};

/// Other methods are arbitrary texts of the client.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// A sampled request. Dropping it records its span, so that a cancelled request has one too.
pub struct RequestTrace {
    tracer: &'static Tracer,
    method: &'static str,
    route: String,
    start: u64,
    caller: Option<SpanContext>,
    /// The parent and the span of the request. The first commit sets them, because it has the request id.
    ids: OnceLock<(SpanContext, SpanContext)>,
    status: OnceLock<u16>,
}

impl RequestTrace {
    /// Starts the span for a route template. Returns `None` if the request is not sampled.
    pub fn start(tracer: &'static Tracer, method: &str, route: &str, traceparent: Option<&str>) -> Option<Self> {
        let caller = traceparent.and_then(SpanContext::parse);
        tracer.sampler.selects(caller).then(|| Self {
            tracer,
            method: METHODS.into_iter().find(|known| *known == method).unwrap_or("_OTHER"),
            route: route.to_owned(),
            start: now(),
            caller,
            ids: OnceLock::new(),
            status: OnceLock::new(),
        })
    }

    /// Sets the HTTP status of the reply.
    pub fn set_status(&self, status: u16) {
        let _ = self.status.set(status);
    }

    /// Records a proposal, and follows the deployments that it has changed. `entry` is `None` if the proposal failed.
    pub fn record_commit(&self, request: RequestId, start: SystemTime, entry: Option<(Revision, &Reply)>) {
        let (_, own) = self.ids(request.0.as_u128());
        let mut attributes = vec![text("ring.request.id", &request.to_string())];
        attributes.extend(entry.map(|(revision, _)| number("ring.log.index", revision.0 as i64)));
        let error = match entry {
            None => Some("unconfirmed"),
            Some((_, Reply::Refused(_))) => Some("rejected"),
            Some(_) => None,
        };
        let span = Finished { name: "commit", kind: SpanKind::Internal, start: nanos(start), end: now(), attributes, error };
        let parent = self.tracer.record_child(own, span);
        let Some((revision, Reply::Deployments(outcomes))) = entry else { return };
        for changed in outcomes.iter().filter(|one| one.outcome != DeploymentChange::Unchanged) {
            // Above the limit, the trace ends with the commit.
            let _ = self.tracer.causes.try_send(Cause { deployment: changed.id, revision, parent });
        }
    }

    fn ids(&self, trace: u128) -> (SpanContext, SpanContext) {
        *self.ids.get_or_init(|| {
            let parent = self.caller.unwrap_or(SpanContext { trace, span: 0, sampled: true });
            (parent, parent.child())
        })
    }
}

impl Drop for RequestTrace {
    fn drop(&mut self) {
        let (parent, own) = self.ids(rand::random());
        let status = self.status.get().copied();
        let mut attributes = vec![text("http.request.method", self.method), text("http.route", &self.route)];
        attributes.extend(status.map(|status| number("http.response.status_code", status.into())));
        let error = status.map_or(Some("cancelled"), |status| (status >= 500).then_some("server_error"));
        let name = format!("{} {}", self.method, self.route);
        let span = Finished { name: &name, kind: SpanKind::Server, start: self.start, end: now(), attributes, error };
        self.tracer.record(parent, own, span);
    }
}
