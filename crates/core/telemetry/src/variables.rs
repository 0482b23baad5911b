//! The standard `OTEL_*` variables that have no key in the configuration.
//!
//! Other programs of a host read the same environment. So ring ignores an unsupported variable or value with a warning, and
//! exports anyway. No warning contains a value.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use percent_encoding::percent_decode_str;

use crate::context::Sampler;
use crate::signal::Signal;

const SAMPLERS: &str = "always_on, always_off or traceidratio, each also with the prefix parentbased_";

/// Without the prefix `OTEL_`.
const UNSUPPORTED: [&str; 23] = [
    "CONFIG_FILE",
    "EXPERIMENTAL_CONFIG_FILE",
    "ENTITIES",
    "LOG_LEVEL",
    "BSP_SCHEDULE_DELAY",
    "BSP_EXPORT_TIMEOUT",
    "BSP_MAX_QUEUE_SIZE",
    "BSP_MAX_EXPORT_BATCH_SIZE",
    "BLRP_SCHEDULE_DELAY",
    "BLRP_EXPORT_TIMEOUT",
    "BLRP_MAX_QUEUE_SIZE",
    "BLRP_MAX_EXPORT_BATCH_SIZE",
    "ATTRIBUTE_VALUE_LENGTH_LIMIT",
    "ATTRIBUTE_COUNT_LIMIT",
    "SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT",
    "SPAN_ATTRIBUTE_COUNT_LIMIT",
    "SPAN_EVENT_COUNT_LIMIT",
    "SPAN_LINK_COUNT_LIMIT",
    "EVENT_ATTRIBUTE_COUNT_LIMIT",
    "LINK_ATTRIBUTE_COUNT_LIMIT",
    "LOGRECORD_ATTRIBUTE_VALUE_LENGTH_LIMIT",
    "LOGRECORD_ATTRIBUTE_COUNT_LIMIT",
    "METRIC_EXPORT_TIMEOUT",
];

/// Variables that select a behaviour, and the only one that ring has.
const FIXED: [(&str, &str); 4] = [
    ("OTEL_PROPAGATORS", "tracecontext"),
    ("OTEL_METRICS_EXEMPLAR_FILTER", "always_off"),
    ("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE", "cumulative"),
    ("OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION", "explicit_bucket_histogram"),
];

/// Reads variables for one signal.
pub(crate) struct Variables<'a> {
    pub(crate) signal: Signal,
    pub(crate) lookup: &'a dyn Fn(&str) -> Option<String>,
    /// A set, because all signals read the common variables.
    pub(crate) warnings: &'a mut BTreeSet<String>,
}

impl Variables<'_> {
    pub(crate) fn is_disabled(&mut self) -> bool {
        let exporter = format!("OTEL_{}_EXPORTER", self.signal.otlp_name().to_uppercase());
        let is_none =
            |text: &str| if text.eq_ignore_ascii_case("none") { Some(true) } else { lists(text, "otlp").then_some(false) };
        self.parse("OTEL_SDK_DISABLED", "true or false", boolean) == Some(true)
            || self.parse(&exporter, "otlp or none", is_none) == Some(true)
    }

    pub(crate) fn warn_about_unsupported(&mut self) {
        let keys = ["CLIENT_KEY", "CLIENT_CERTIFICATE"].into_iter().flat_map(|suffix| self.signal.exporter_variables(suffix));
        let names: Vec<String> = UNSUPPORTED.iter().map(|name| format!("OTEL_{name}")).chain(keys).collect();
        for name in names.iter().filter(|name| (self.lookup)(name).is_some()) {
            self.warnings
                .insert(format!("{name} is ignored: ring does not support it; remove it from the environment of the node"));
        }
        for (name, only) in FIXED {
            self.parse(name, only, |text| lists(text, only).then_some(()));
        }
    }

    pub(crate) fn resource_attributes(&mut self) -> BTreeMap<String, String> {
        let decode = |text: &str| Some(percent_decode_str(text.trim()).decode_utf8().ok()?.into_owned());
        let pair = |text: &str| {
            let (key, value) = text.split_once('=')?;
            decode(key).filter(|key| !key.is_empty()).zip(decode(value))
        };
        let pairs = |text: &str| text.split(',').filter(|text| !text.trim().is_empty()).map(pair).collect();
        self.parse("OTEL_RESOURCE_ATTRIBUTES", "KEY=VALUE pairs, separated by commas", pairs).unwrap_or_default()
    }

    pub(crate) fn sampler(&mut self) -> Option<Sampler> {
        let known = |text: &str| {
            let text = text.to_ascii_lowercase();
            let root = text.strip_prefix("parentbased_");
            let ratio = match root.unwrap_or(&text) {
                "always_on" => Some(1.0),
                "always_off" => Some(0.0),
                "traceidratio" => None,
                _ => return None,
            };
            Some((root.is_some(), ratio))
        };
        let (follows_parent, ratio) = self.parse("OTEL_TRACES_SAMPLER", SAMPLERS, known)?;
        let share = |text: &str| text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
        let ratio = ratio.or_else(|| self.parse("OTEL_TRACES_SAMPLER_ARG", "a number from 0 to 1", share));
        Some(Sampler { follows_parent, ratio: ratio.unwrap_or(1.0) })
    }

    pub(crate) fn metric_interval(&mut self) -> Option<Duration> {
        self.parse("OTEL_METRIC_EXPORT_INTERVAL", "a number of milliseconds above 0", milliseconds)
    }

    pub(crate) fn timeout(&mut self) -> Option<Duration> {
        self.of_exporter("TIMEOUT", "a number of milliseconds above 0", milliseconds)
    }

    pub(crate) fn is_insecure(&mut self) -> bool {
        self.of_exporter("INSECURE", "true or false", boolean) == Some(true)
    }

    pub(crate) fn uses_gzip(&mut self) -> bool {
        let is_gzip = |text: &str| ["none", "gzip"].iter().position(|name| text.eq_ignore_ascii_case(name)).map(|at| at == 1);
        self.of_exporter("COMPRESSION", "gzip or none", is_gzip) == Some(true)
    }

    fn of_exporter<T>(&mut self, suffix: &str, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        self.signal.exporter_variables(suffix).iter().find_map(|name| self.parse(name, expected, &parse))
    }

    fn parse<T>(&mut self, name: &str, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Option<T> {
        let parsed = parse((self.lookup)(name)?.trim());
        if parsed.is_none() {
            self.warnings.insert(format!("{name} is ignored: use {expected}"));
        }
        parsed
    }
}

fn lists(list: &str, wanted: &str) -> bool {
    list.split(',').any(|entry| entry.trim().eq_ignore_ascii_case(wanted))
}

fn boolean(text: &str) -> Option<bool> {
    text.to_ascii_lowercase().parse().ok()
}

fn milliseconds(text: &str) -> Option<Duration> {
    text.parse::<u32>().ok().filter(|count| *count > 0).map(|count| Duration::from_millis(count.into()))
}
