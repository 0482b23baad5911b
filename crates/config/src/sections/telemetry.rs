//! The section `[server.telemetry]`. A node checks the values at its start, and an invalid one only disables its signal.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};
use toml::Value;

use super::reference::{Key, key};

/// `[server.telemetry]`
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TelemetrySection {
    traces: Traces,
    metrics: Metrics,
    logs: Signal,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Traces {
    #[serde(flatten)]
    signal: Signal,
    sampler: Option<Setting>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Metrics {
    #[serde(flatten)]
    signal: Signal,
    interval_seconds: Option<Setting>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Signal {
    enabled: bool,
    endpoint: Option<Setting>,
    protocol: Option<Setting>,
    headers: Option<Setting>,
    ca_file: Option<Setting>,
    service_name: Option<Setting>,
}

/// A value of any type. It is never printed, because it can contain a password.
#[derive(Clone, PartialEq, Deserialize)]
#[serde(transparent)]
struct Setting(Value);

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

/// Describes a TOML error. In a file with headers, the message does not quote the line.
pub(super) fn error_message(file: &str, error: &toml::de::Error) -> String {
    match error.span().and_then(|span| file.get(..span.start)) {
        Some(before) if file.contains("headers") => format!("line {}: {}", before.split('\n').count(), error.message()),
        _ => error.to_string().trim().to_owned(),
    }
}

/// The keys that all signals have, followed by those of this signal.
macro_rules! signal_keys {
    ($section:literal, $enabled:literal $(, $own:expr)?) => {
        &[
            key(concat!($section, ".enabled"), "boolean", "false", $enabled, "true"),
            key(concat!($section, ".endpoint"), "URL", "http://127.0.0.1:4317", ENDPOINT, "'https://otel.test'"),
            key(concat!($section, ".protocol"), "`grpc` or `http/protobuf`", "grpc", "OTLP transport", "'grpc'"),
            key(concat!($section, ".headers"), "table", "", "headers of each export, such as an API key", "{ a = 'b' }"),
            key(concat!($section, ".ca_file"), "path", "", "additional certificate authorities, PEM", "'/ca.pem'"),
            key(concat!($section, ".service_name"), "string", "ring-server", SERVICE_NAME, "'shop'"),
            $($own)?
        ]
    };
}

const ENDPOINT: &str = "address of the collector; with `http/protobuf`, the default has the port 4318";
const SERVICE_NAME: &str = "value of `service.name`; the default of an agent is `ring-agent`";

/// The rows of the configuration reference.
pub(super) const KEYS: [&[Key]; 3] = [
    signal_keys!(
        "server.telemetry.traces",
        "whether a control node [exports traces](../how-to/telemetry.md)",
        key(
            "server.telemetry.traces.sampler",
            "string",
            "parent_based_always_on",
            "[selection of traces](../how-to/telemetry.md#sampling)",
            "'ratio:0.1'"
        )
    ),
    signal_keys!(
        "server.telemetry.metrics",
        "whether a control node exports metrics",
        key("server.telemetry.metrics.interval_seconds", "integer", "15", "time between two exports, at least 1", "60")
    ),
    signal_keys!("server.telemetry.logs", "whether a control node or an agent exports its log"),
];

#[cfg(test)]
mod tests {
    use crate::config::ConfigFile;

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
