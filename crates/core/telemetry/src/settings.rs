//! Reads the settings of a signal. Errors never contain a value, because endpoints and headers can contain passwords.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use reqwest::Url;
use rustls::pki_types::CertificateDer;

use crate::context::Sampler;
use crate::signal::Signal;
use crate::variables::Variables;

const SAMPLERS: &str = "always_on, always_off, parent_based_always_on, parent_based_always_off, or ratio:N with N from 0 to 1";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The sources of the settings. The environment has priority.
pub struct Sources<'a> {
    /// Returns the text of `server.telemetry.SIGNAL.KEY` for a signal and a key.
    pub configured: &'a dyn Fn(&str, &str) -> Option<String>,
    /// Returns a non-empty environment variable.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
    /// The process is a control node. An agent exports only its logs and the output of instances.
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
    /// Attributes of the resource, including `service.name`. They replace those that ring sets.
    pub(crate) attributes: BTreeMap<String, String>,
    pub(crate) timeout: Duration,
    pub(crate) uses_gzip: bool,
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
    /// Returns `None` for a disabled signal. Adds a warning for each ignored variable.
    pub(crate) fn read(&self, signal: Signal, warnings: &mut BTreeSet<String>) -> Result<Option<Settings>, String> {
        let enabled = (self.configured)(signal.name(), "enabled").is_some_and(|text| text == "true");
        let mut variables = Variables { signal, lookup: self.variable, warnings };
        let needs_control_node = matches!(signal, Signal::Traces | Signal::Metrics);
        if !enabled || (needs_control_node && !self.is_control_node) || variables.is_disabled() {
            return Ok(None);
        }
        variables.warn_about_unsupported();
        let protocol = |text: &str| matches!(text, "grpc" | "http/protobuf").then_some(text == "grpc");
        let is_grpc = self.given(signal, "protocol", "PROTOCOL").parse("grpc or http/protobuf", protocol)?.unwrap_or(true);
        let headers = self.given(signal, "headers", "HEADERS").parse("NAME=VALUE pairs, separated by commas", parse_headers)?;
        let read_pem = |path: &str| ring_api::tls::authorities(&std::fs::read(path).ok()?).ok();
        let authorities =
            self.given(signal, "ca_file", "CERTIFICATE").parse("a readable file with PEM certificates", read_pem)?;
        let seconds = self.key(signal, "interval_seconds").parse("a whole number", |text| text.parse::<u32>().ok())?;
        let interval = variables.metric_interval().unwrap_or(Duration::from_secs(seconds.unwrap_or(15).into()));
        let sampler = self.key(signal, "sampler").parse(SAMPLERS, Sampler::parse)?;
        Ok(Some(Settings {
            signal,
            is_grpc,
            url: self.url(&mut variables, is_grpc)?,
            headers: headers.unwrap_or_default(),
            authorities: authorities.unwrap_or_default(),
            attributes: self.attributes(&mut variables),
            timeout: variables.timeout().unwrap_or(DEFAULT_TIMEOUT),
            uses_gzip: variables.uses_gzip(),
            sampler: variables.sampler().or(sampler).unwrap_or(Sampler::DEFAULT),
            interval: interval.max(MIN_INTERVAL),
        }))
    }

    fn attributes(&self, variables: &mut Variables<'_>) -> BTreeMap<String, String> {
        let mut attributes = variables.resource_attributes();
        if variables.signal == Signal::WorkloadLogs {
            // The variables describe the service of the node, and each deployment is a service of its own.
            attributes.retain(|key, _| !key.starts_with("service."));
            attributes
                .extend((self.configured)(variables.signal.name(), "service_name").map(|name| ("service.name".to_owned(), name)));
            return attributes;
        }
        let name = (self.variable)("OTEL_SERVICE_NAME")
            .or_else(|| attributes.remove("service.name"))
            .or_else(|| (self.configured)(variables.signal.name(), "service_name"));
        let default = if self.is_control_node { "ring-server" } else { "ring-agent" };
        attributes.insert("service.name".to_owned(), name.unwrap_or_else(|| default.to_owned()));
        attributes
    }

    fn url(&self, variables: &mut Variables<'_>, is_grpc: bool) -> Result<Url, String> {
        let signal = variables.signal;
        let default = if is_grpc { "http://127.0.0.1:4317" } else { "http://127.0.0.1:4318" };
        let (source, mut text) =
            self.given(signal, "endpoint", "ENDPOINT").0.unwrap_or_else(|| (String::new(), default.to_owned()));
        if is_grpc && is_host_and_port(text.trim()) {
            // OpenTelemetry specifies TLS as the default, which also keeps the headers secret.
            text = format!("{}://{}", if variables.is_insecure() { "http" } else { "https" }, text.trim());
        }
        let url = Url::parse(&text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let other_form = if is_grpc { ", or HOST:PORT" } else { "" };
        let mut url =
            url.ok_or_else(|| format!("{source} is invalid: use a URL that starts with http:// or https://{other_form}"))?;
        let (base, suffix) = (url.path().trim_end_matches('/').to_owned(), format!("/v1/{}", signal.otlp_name()));
        if is_grpc {
            url.set_path(&format!("/opentelemetry.proto.collector.{}/Export", signal.grpc_service()));
        } else if source != signal.exporter_variables("ENDPOINT")[0] && !base.ends_with(&suffix) {
            url.set_path(&format!("{base}{suffix}"));
        }
        Ok(url)
    }

    /// Reads the variable of the signal, or else the common variable, or else the key.
    fn given(&self, signal: Signal, key: &str, suffix: &str) -> Given {
        let names = signal.exporter_variables(suffix);
        let found = names.into_iter().find_map(|name| (self.variable)(&name).map(|text| (name, text)));
        Given(found.or_else(|| self.key(signal, key).0))
    }

    fn key(&self, signal: Signal, key: &str) -> Given {
        Given((self.configured)(signal.name(), key).map(|text| (format!("server.telemetry.{}.{key}", signal.name()), text)))
    }
}

fn is_host_and_port(text: &str) -> bool {
    !text.contains('/') && text.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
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

    fn read_with_warnings(values: &[(&str, &str)]) -> (Result<Option<Settings>, String>, Vec<String>) {
        let variable = |name: &str| values.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        let configured = |_: &str, key: &str| if key == "enabled" { Some("true".to_owned()) } else { variable(key) };
        let mut warnings = BTreeSet::new();
        let read =
            Sources { configured: &configured, variable: &variable, is_control_node: true }.read(Signal::Logs, &mut warnings);
        (read, warnings.into_iter().collect())
    }

    fn read(values: &[(&str, &str)]) -> Result<Settings, String> {
        let (read, warnings) = read_with_warnings(values);
        assert!(warnings.is_empty(), "{warnings:?}");
        read.map(Option::unwrap)
    }

    #[test]
    fn variables_disable_a_signal() {
        let cases = [
            ("OTEL_SDK_DISABLED", "TRUE", false),
            ("OTEL_SDK_DISABLED", "false", true),
            ("OTEL_LOGS_EXPORTER", "none", false),
            ("OTEL_LOGS_EXPORTER", "console,otlp", true),
            ("OTEL_TRACES_EXPORTER", "none", true),
        ];
        for (name, value, exports) in cases {
            let (read, warnings) = read_with_warnings(&[(name, value)]);
            assert_eq!((read.unwrap().is_some(), warnings.len()), (exports, 0), "{name}={value}");
        }
    }

    #[test]
    fn a_grpc_endpoint_without_a_scheme_uses_tls_unless_it_is_insecure() {
        let origin = |values: &[(&str, &str)]| read(values).map(|settings| settings.url.origin().ascii_serialization());
        let insecure = ("OTEL_EXPORTER_OTLP_INSECURE", "true");
        assert_eq!(origin(&[("endpoint", "a.test:4317")]).unwrap(), "https://a.test:4317");
        assert_eq!(origin(&[("OTEL_EXPORTER_OTLP_ENDPOINT", "[::1]:4317"), insecure]).unwrap(), "http://[::1]:4317");
        assert_eq!(origin(&[("endpoint", "https://a.test:4317"), insecure]).unwrap(), "https://a.test:4317");
        assert!(origin(&[("endpoint", "a.test:4318"), ("protocol", "http/protobuf")]).is_err());
    }

    #[test]
    fn the_sampler_of_the_environment_has_priority() {
        let cases = [
            ("always_on", false, 1.0),
            ("parentbased_always_off", true, 0.0),
            ("traceidratio", false, 0.25),
            ("ParentBased_TraceIdRatio", true, 0.25),
        ];
        for (name, follows_parent, ratio) in cases {
            let values = [("sampler", "ratio:0.5"), ("OTEL_TRACES_SAMPLER", name), ("OTEL_TRACES_SAMPLER_ARG", "0.25")];
            assert_eq!(read(&values).unwrap().sampler, Sampler { follows_parent, ratio }, "{name}");
        }
    }

    #[test]
    fn the_most_specific_service_name_and_times_have_priority() {
        let names = [("service_name", "a"), ("OTEL_RESOURCE_ATTRIBUTES", "service.name=b"), ("OTEL_SERVICE_NAME", "c")];
        for (count, name) in ["ring-server", "a", "b", "c"].into_iter().enumerate() {
            assert_eq!(read(&names[..count]).unwrap().attributes["service.name"], name);
        }
        let times = [
            ("interval_seconds", "5"),
            ("OTEL_METRIC_EXPORT_INTERVAL", "2500"),
            ("OTEL_EXPORTER_OTLP_TIMEOUT", "100"),
            ("OTEL_EXPORTER_OTLP_LOGS_TIMEOUT", "200"),
        ];
        let settings = read(&times).unwrap();
        assert_eq!((settings.interval.as_millis(), settings.timeout.as_millis()), (2500, 200));
    }

    #[test]
    fn an_unsupported_variable_or_value_causes_a_warning_and_the_export_continues() {
        let names = [
            "OTEL_SDK_DISABLED",
            "OTEL_LOGS_EXPORTER",
            "OTEL_RESOURCE_ATTRIBUTES",
            "OTEL_TRACES_SAMPLER",
            "OTEL_METRIC_EXPORT_INTERVAL",
            "OTEL_PROPAGATORS",
            "OTEL_BSP_MAX_QUEUE_SIZE",
            "OTEL_EXPORTER_OTLP_TIMEOUT",
            "OTEL_EXPORTER_OTLP_COMPRESSION",
            "OTEL_EXPORTER_OTLP_LOGS_CLIENT_KEY",
        ];
        for name in names {
            let (read, warnings) = read_with_warnings(&[(name, "hidden")]);
            assert!(read.unwrap().is_some(), "{name}");
            let [warning] = &warnings[..] else { panic!("{name}: {warnings:?}") };
            assert!(warning.starts_with(&format!("{name} is ignored: ")) && !warning.contains("hidden"), "{warning}");
        }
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
