//! The three kinds of telemetry, and their names in OTLP.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    Traces,
    Metrics,
    Logs,
}

impl Signal {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
            Self::Logs => "logs",
        }
    }

    /// The variable for this signal, and the one for all signals. The first has priority.
    pub(crate) fn exporter_variables(self, suffix: &str) -> [String; 2] {
        [format!("OTEL_EXPORTER_OTLP_{}_{suffix}", self.name().to_uppercase()), format!("OTEL_EXPORTER_OTLP_{suffix}")]
    }

    pub(crate) fn grpc_service(self) -> &'static str {
        match self {
            Self::Traces => "trace.v1.TraceService",
            Self::Metrics => "metrics.v1.MetricsService",
            Self::Logs => "logs.v1.LogsService",
        }
    }
}
