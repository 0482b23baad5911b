//! The kinds of telemetry, and their names in OTLP.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    Traces,
    Metrics,
    Logs,
    /// The output of instances.
    WorkloadLogs,
}

impl Signal {
    /// The name of the section in the configuration.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Traces => "traces",
            Self::Metrics => "metrics",
            Self::Logs => "logs",
            Self::WorkloadLogs => "workload_logs",
        }
    }

    /// The name in paths and standard variables.
    pub(crate) fn otlp_name(self) -> &'static str {
        if self == Self::WorkloadLogs { Self::Logs.name() } else { self.name() }
    }

    /// The variable for this signal, and the one for all signals. The first has priority.
    pub(crate) fn exporter_variables(self, suffix: &str) -> [String; 2] {
        [format!("OTEL_EXPORTER_OTLP_{}_{suffix}", self.otlp_name().to_uppercase()), format!("OTEL_EXPORTER_OTLP_{suffix}")]
    }

    pub(crate) fn grpc_service(self) -> &'static str {
        match self {
            Self::Traces => "trace.v1.TraceService",
            Self::Metrics => "metrics.v1.MetricsService",
            Self::Logs | Self::WorkloadLogs => "logs.v1.LogsService",
        }
    }
}
