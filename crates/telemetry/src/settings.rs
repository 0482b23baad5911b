//! Reads the settings of a signal. Errors never contain a value, because endpoints and headers can contain passwords.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use reqwest::Url;
use rustls::pki_types::CertificateDer;

use crate::context::Sampler;

const SAMPLERS: &str = "always_on, always_off, parent_based_always_on, parent_based_always_off, or ratio:N with N from 0 to 1";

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

    fn grpc_service(self) -> &'static str {
        match self {
            Self::Traces => "trace.v1.TraceService",
            Self::Metrics => "metrics.v1.MetricsService",
            Self::Logs => "logs.v1.LogsService",
        }
    }
}

/// The sources of the settings. The environment has priority.
pub struct Sources<'a> {
    /// Returns the text of `server.telemetry.SIGNAL.KEY` for a signal and a key.
    pub configured: &'a dyn Fn(&str, &str) -> Option<String>,
    /// Returns a non-empty environment variable.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
    /// The process is a control node. An agent exports only logs.
    pub is_control_node: bool,
}

/// The settings of an enabled signal.
pub(crate) struct Settings {
    pub(crate) signal: Signal,
    pub(crate) is_grpc: bool,
    /// The complete URL of the export requests.
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    pub(crate) authorities: Vec<CertificateDer<'static>>,
    pub(crate) service_name: String,
    pub(crate) sampler: Sampler,
    pub(crate) interval: Duration,
}

/// The name of the source of a setting, and its text.
struct Given(Option<(String, String)>);

impl Given {
    fn parse<T>(self, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>, String> {
        self.0.map(|(source, text)| parse(text.trim()).ok_or_else(|| format!("{source} is invalid: use {expected}"))).transpose()
    }
}

impl Sources<'_> {
    /// Returns `None` for a disabled signal.
    pub(crate) fn read(&self, signal: Signal) -> Result<Option<Settings>, String> {
        let enabled = (self.configured)(signal.name(), "enabled").is_some_and(|text| text == "true");
        if !enabled || (!self.is_control_node && signal != Signal::Logs) {
            return Ok(None);
        }
        let protocol = |text: &str| matches!(text, "grpc" | "http/protobuf").then_some(text == "grpc");
        let is_grpc = self.given(signal, "protocol", "PROTOCOL").parse("grpc or http/protobuf", protocol)?.unwrap_or(true);
        let headers = self.given(signal, "headers", "HEADERS").parse("NAME=VALUE pairs, separated by commas", parse_headers)?;
        let read_pem = |path: &str| ring_api::tls::authorities(&std::fs::read(path).ok()?).ok();
        let authorities =
            self.given(signal, "ca_file", "CERTIFICATE").parse("a readable file with PEM certificates", read_pem)?;
        let seconds = self.key(signal, "interval_seconds").parse("a whole number", |text| text.parse::<u32>().ok())?;
        let name = (self.variable)("OTEL_SERVICE_NAME").or_else(|| (self.configured)(signal.name(), "service_name"));
        let default_name = if self.is_control_node { "ring-server" } else { "ring-agent" };
        Ok(Some(Settings {
            signal,
            is_grpc,
            url: self.url(signal, is_grpc)?,
            headers: headers.unwrap_or_default(),
            authorities: authorities.unwrap_or_default(),
            service_name: name.unwrap_or_else(|| default_name.to_owned()),
            sampler: self.key(signal, "sampler").parse(SAMPLERS, Sampler::parse)?.unwrap_or(Sampler::DEFAULT),
            interval: Duration::from_secs(u64::from(seconds.unwrap_or(15).max(1))),
        }))
    }

    fn url(&self, signal: Signal, is_grpc: bool) -> Result<Url, String> {
        let default = if is_grpc { "http://127.0.0.1:4317" } else { "http://127.0.0.1:4318" };
        let (source, text) = self.given(signal, "endpoint", "ENDPOINT").0.unwrap_or_else(|| (String::new(), default.to_owned()));
        let url = Url::parse(&text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let mut url = url.ok_or_else(|| format!("{source} is invalid: use a URL that starts with http:// or https://"))?;
        let (base, suffix) = (url.path().trim_end_matches('/').to_owned(), format!("/v1/{}", signal.name()));
        if is_grpc {
            url.set_path(&format!("/opentelemetry.proto.collector.{}/Export", signal.grpc_service()));
        } else if source != signal_variable(signal, "ENDPOINT") && !base.ends_with(&suffix) {
            url.set_path(&format!("{base}{suffix}"));
        }
        Ok(url)
    }

    /// Reads the variable of the signal, or else the common variable, or else the key.
    fn given(&self, signal: Signal, key: &str, suffix: &str) -> Given {
        let names = [signal_variable(signal, suffix), format!("OTEL_EXPORTER_OTLP_{suffix}")];
        let found = names.into_iter().find_map(|name| (self.variable)(&name).map(|text| (name, text)));
        Given(found.or_else(|| self.key(signal, key).0))
    }

    fn key(&self, signal: Signal, key: &str) -> Given {
        Given((self.configured)(signal.name(), key).map(|text| (format!("server.telemetry.{}.{key}", signal.name()), text)))
    }
}

fn signal_variable(signal: Signal, suffix: &str) -> String {
    format!("OTEL_EXPORTER_OTLP_{}_{suffix}", signal.name().to_uppercase())
}

fn parse_headers(text: &str) -> Option<HeaderMap> {
    let mut headers = HeaderMap::new();
    for pair in text.split(',').filter(|pair| !pair.trim().is_empty()) {
        let (name, value) = pair.split_once('=')?;
        let mut value = HeaderValue::from_bytes(&percent_decode_str(value.trim()).collect::<Vec<u8>>()).ok()?;
        value.set_sensitive(true);
        headers.insert(name.trim().parse::<HeaderName>().ok()?, value);
    }
    Some(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(values: &[(&str, &str)]) -> Result<Settings, String> {
        let variable = |name: &str| values.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        let configured = |_: &str, key: &str| if key == "enabled" { Some("true".to_owned()) } else { variable(key) };
        Sources { configured: &configured, variable: &variable, is_control_node: true }.read(Signal::Logs).map(Option::unwrap)
    }

    #[test]
    fn the_most_specific_endpoint_has_priority() {
        let values = [
            ("protocol", "http/protobuf"),
            ("endpoint", "http://a.test/v1/logs"),
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "https://b.test/otlp/"),
            ("OTEL_EXPORTER_OTLP_LOGS_ENDPOINT", "http://c.test/in"),
        ];
        let expected = [
            "http://127.0.0.1:4317/opentelemetry.proto.collector.logs.v1.LogsService/Export",
            "http://127.0.0.1:4318/v1/logs",
            "http://a.test/v1/logs",
            "https://b.test/otlp/v1/logs",
            "http://c.test/in",
        ];
        for (count, url) in expected.into_iter().enumerate() {
            assert_eq!(read(&values[..count]).unwrap().url.as_str(), url);
        }
    }

    #[test]
    fn headers_are_decoded_and_hidden() {
        let headers = read(&[("OTEL_EXPORTER_OTLP_HEADERS", "Authorization=Basic%20hidden==, a=b")]).unwrap().headers;
        assert_eq!(headers["authorization"], "Basic hidden==");
        assert!(!format!("{headers:?}").contains("hidden"));
    }

    #[test]
    fn an_error_names_the_key_without_its_value() {
        for key in ["endpoint", "protocol", "headers", "ca_file", "sampler", "interval_seconds"] {
            let error = read(&[(key, "hidden")]).err().unwrap();
            assert!(error.starts_with(&format!("server.telemetry.logs.{key} ")) && !error.contains("hidden"), "{error}");
        }
    }
}
