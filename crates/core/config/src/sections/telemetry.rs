//! The section `[server.telemetry]`. A node checks the values at its start, and an invalid one only disables its signal.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};
use toml::Value;

use crate::key::{Kind, key};
use crate::section::{Flattened, Nested, section};

section! {
    /// `[server.telemetry]`
    pub struct TelemetrySection {
        traces: Traces => Nested;
        metrics: Metrics => Nested;
        logs: Signal => Nested;
        workload_logs: Signal => Nested;
    }
}

section! {
    /// `[server.telemetry.traces]`
    pub struct Traces {
        #[serde(flatten)]
        signal: Signal => Flattened;
        sampler: Option<Setting> =>
            key("[selection of traces](telemetry.md#traces)", r#""ratio:0.1""#).default("parent_based_always_on");
    }
}

section! {
    /// `[server.telemetry.metrics]`
    pub struct Metrics {
        #[serde(flatten)]
        signal: Signal => Flattened;
        interval_seconds: Option<Setting> => key("time between two exports", "60").kind("integer, 1 or more").default("15");
    }
}

section! {
    /// The keys that all signals have in common.
    pub struct Signal {
        enabled: bool =>
            key("[export this signal](telemetry.md); an agent exports only `logs` and `workload_logs`", "true")
                .default("false");
        endpoint: Option<Setting> =>
            key("address of the collector; with `http/protobuf`, the default has the port 4318", r#""https://otel.example.com""#)
                .kind("URL")
                .default("http://127.0.0.1:4317");
        protocol: Option<Setting> =>
            key("OTLP transport", r#""http/protobuf""#).kind("`grpc` or `http/protobuf`").default("grpc");
        headers: Option<Setting> => key("headers of each export, such as an API key", r#"{ api-key = "KEY" }"#).kind("table");
        ca_file: Option<Setting> => key("additional certificate authorities, PEM", r#""/etc/ring/ca.pem""#).kind("path");
        service_name: Option<Setting> =>
            key("value of `service.name`; an agent has `ring-agent` instead of `ring-server`", r#""shop""#)
                .default("ring-server")
                .default_in("workload_logs", "name of the deployment");
    }
}

/// A value of any type. It is never printed, because it can contain a password.
#[derive(Clone, PartialEq, Deserialize)]
#[serde(transparent)]
pub struct Setting(Value);

impl Kind for Setting {
    const KIND: &'static str = "string";
}

impl fmt::Debug for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

impl Serialize for Setting {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("(hidden)")
    }
}

impl TelemetrySection {
    /// The value of `server.telemetry.SIGNAL.KEY`, in the notation of the `OTEL_*` variables.
    pub fn text(&self, signal: &str, key: &str) -> Option<String> {
        let common = match signal {
            "traces" => &self.traces.signal,
            "metrics" => &self.metrics.signal,
            "logs" => &self.logs,
            "workload_logs" => &self.workload_logs,
            _ => return None,
        };
        let setting = match key {
            "enabled" => return Some(common.enabled.to_string()),
            "endpoint" => &common.endpoint,
            "protocol" => &common.protocol,
            "headers" => &common.headers,
            "ca_file" => &common.ca_file,
            "service_name" => &common.service_name,
            "sampler" if signal == "traces" => &self.traces.sampler,
            "interval_seconds" if signal == "metrics" => &self.metrics.interval_seconds,
            _ => return None,
        };
        setting.as_ref().map(|setting| text_of(&setting.0))
    }
}

fn text_of(value: &Value) -> String {
    let escaped = |value: &Value| text_of(value).replace('%', "%25").replace(',', "%2C");
    match value {
        Value::String(text) => text.clone(),
        Value::Table(pairs) => {
            pairs.iter().map(|(name, value)| format!("{name}={}", escaped(value))).collect::<Vec<_>>().join(",")
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use crate::ConfigFile;

    #[test]
    fn wrong_types_and_unknown_keys_do_not_prevent_a_start() {
        let file = ConfigFile::parse("[server.telemetry.traces]\nsampler = 0.5\nheaders = [1]\nother = 1\n").unwrap();
        assert_eq!(file.server.telemetry.text("traces", "sampler").unwrap(), "0.5");
        assert_eq!(file.unknown_keys(), ["server.telemetry.traces.other"]);
    }

    #[test]
    fn headers_are_read_and_never_printed() {
        let file = ConfigFile::parse("[server.telemetry.traces.headers]\nkey = 'sesame,%'\n").unwrap();
        assert_eq!(file.server.telemetry.text("traces", "headers").unwrap(), "key=sesame%2C%25");
        let error = ConfigFile::parse("[server.telemetry.traces.headers]\nkey = 'sesame\n").unwrap_err();
        assert!(error.starts_with("line 2: "), "{error}");
        assert!(!format!("{error} {file:?} {}", serde_json::to_string(&file).unwrap()).contains("sesame"));
    }
}
