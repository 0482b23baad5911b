//! Converts log lines to OTLP records.

use std::fmt::Debug;
use std::sync::Arc;

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

use crate::export::is_export_thread;
use crate::otlp::logs::v1::{LogRecord, SeverityNumber};
use crate::queue::Queue;
use crate::values::{now, number, text, text_value};

/// Exports log lines if logs are enabled. It also hides the lines of libraries about the export from all other layers.
pub struct LogLayer(pub(crate) Option<Arc<Queue>>);

impl<S: Subscriber> Layer<S> for LogLayer {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        !is_export_thread() || is_own(event)
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let Some(queue) = &self.0 else { return };
        let level = *event.metadata().level();
        // Debug lines of libraries can contain parts of requests.
        if is_export_thread() || (level > Level::INFO && !is_own(event)) {
            return;
        }
        let severity = match level {
            Level::ERROR => SeverityNumber::Error,
            Level::WARN => SeverityNumber::Warn,
            Level::INFO => SeverityNumber::Info,
            Level::DEBUG => SeverityNumber::Debug,
            _ => SeverityNumber::Trace,
        };
        let time = now();
        let mut fields = Fields(LogRecord {
            time_unix_nano: time,
            observed_time_unix_nano: time,
            severity_number: severity as i32,
            severity_text: level.as_str().to_owned(),
            attributes: vec![text("ring.target", event.metadata().target())],
            ..LogRecord::default()
        });
        event.record(&mut fields);
        queue.push(&fields.0);
    }
}

fn is_own(event: &Event<'_>) -> bool {
    event.metadata().target().starts_with("ring")
}

struct Fields(LogRecord);

impl Visit for Fields {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "message" && self.0.body.is_none() {
            self.0.body = Some(text_value(value));
        } else {
            self.0.attributes.push(text(field.name(), value));
        }
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.0.attributes.push(number(field.name(), value));
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        match i64::try_from(value) {
            Ok(value) => self.record_i64(field, value),
            Err(_) => self.record_debug(field, &value),
        }
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}
