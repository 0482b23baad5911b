//! The REST API of a control node, and its HTTP server.
//!
//! The table in `auth` defines the permission for each route. Each change is one command in one log entry.

// The futures of agent sessions have deeply nested types.
#![recursion_limit = "256"]

mod app;
mod audit;
mod auth;
mod body;
mod body_timeout;
mod client_subnet;
mod clock;
mod commit;
mod conditional;
mod dashboard;
mod error;
mod format_check;
mod http_server;
mod ingress_reports;
mod limit;
mod metrics;
mod oidc;
mod openapi;
mod problems;
mod rate_limit;
mod rejection_metrics;
mod router;
mod routes;
mod state_view;
mod telemetry;
mod view;

pub use app::{App, AppParts};
pub use audit::AuditRecorder;
pub use auth::{LastUsedRecorder, hash_password};
pub use dashboard::{DashboardFile, DashboardSettings};
pub use http_server::{ApiListener, ApiNotice, ApiSettings, ApiTlsMode, ConnectionLimits, HttpServer};
pub use limit::CallerLimits;
pub use metrics::collect_metrics;
pub use openapi::rest_reference;
pub use problems::watch_problems;
pub use telemetry::export_telemetry;
