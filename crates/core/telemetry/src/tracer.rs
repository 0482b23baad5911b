//! Records finished spans.

use std::sync::Arc;

use tokio::sync::{Mutex, mpsc};

use crate::context::{Sampler, SpanContext};
use crate::otlp::common::v1::KeyValue;
use crate::otlp::trace::v1::span::SpanKind;
use crate::otlp::trace::v1::status::StatusCode;
use crate::otlp::trace::v1::{Span, Status};
use crate::queue::Queue;
use crate::starts::{Cause, MAX_DEPLOYMENTS};
use crate::values::text;

/// Creates the spans of a control node.
pub struct Tracer {
    queue: Arc<Queue>,
    pub(crate) sampler: Sampler,
    pub(crate) causes: mpsc::Sender<Cause>,
    pub(crate) received_causes: Mutex<mpsc::Receiver<Cause>>,
}

/// A span. The times are nanoseconds since the Unix epoch.
pub(crate) struct Finished<'a> {
    pub(crate) name: &'a str,
    pub(crate) kind: SpanKind,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) attributes: Vec<KeyValue>,
    /// A fixed word. Error messages can contain values of the request.
    pub(crate) error: Option<&'static str>,
}

impl Tracer {
    pub(crate) fn new(queue: Arc<Queue>, sampler: Sampler) -> Self {
        let (causes, received) = mpsc::channel(MAX_DEPLOYMENTS);
        Self { queue, sampler, causes, received_causes: Mutex::new(received) }
    }

    /// Records a span with a new id, and returns the id.
    pub(crate) fn record_child(&self, parent: SpanContext, span: Finished<'_>) -> SpanContext {
        let id = parent.child();
        self.record(parent, id, span);
        id
    }

    pub(crate) fn record(&self, parent: SpanContext, id: SpanContext, mut span: Finished<'_>) {
        span.attributes.extend(span.error.map(|error| text("error.type", error)));
        self.queue.push(&Span {
            trace_id: id.trace.to_be_bytes().to_vec(),
            span_id: id.span.to_be_bytes().to_vec(),
            parent_span_id: if parent.span == 0 { Vec::new() } else { parent.span.to_be_bytes().to_vec() },
            name: span.name.to_owned(),
            kind: span.kind as i32,
            start_time_unix_nano: span.start,
            end_time_unix_nano: span.end.max(span.start),
            attributes: span.attributes,
            status: span.error.map(|error| Status { message: error.to_owned(), code: StatusCode::Error as i32 }),
            ..Span::default()
        });
    }
}
