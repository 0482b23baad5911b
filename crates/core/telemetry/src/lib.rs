//! Exports traces, metrics, logs and the output of instances with OTLP: see docs/design/observation.md#export.
//!
//! A process has at most one [`Telemetry`], as it has one log subscriber. Producers only append to bounded queues.

mod context;
mod export;
mod logs;
mod metrics;
mod queue;
mod request;
mod response;
mod settings;
mod signal;
mod starts;
mod telemetry;
mod tracer;
mod transport;
mod values;
mod variables;

pub use export::OutputSender;
pub use logs::LogLayer;
/// The OTLP messages, for receivers in tests.
pub use opentelemetry_proto::tonic as otlp;
pub use request::RequestTrace;
pub use settings::Sources;
pub use starts::StateChange;
pub use telemetry::{ExportGuard, Telemetry};
pub use tracer::Tracer;
