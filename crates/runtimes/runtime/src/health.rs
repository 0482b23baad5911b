//! The health check of an image, and results of health checks that a runtime runs by itself.

use ring_types::{CheckSpec, Probe, Span, Timestamp};
use serde::{Deserialize, Serialize};

/// Docker's default for the interval and the timeout.
const DEFAULT_TIME: Span = Span::seconds(30);
/// Docker's default for the threshold.
const DEFAULT_RETRIES: u32 = 3;

/// The health check in the configuration of an image. Times are in nanoseconds, and zero selects the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ImageCheck {
    /// `CMD` and the arguments, or `CMD-SHELL` and a script. Any other value disables the check.
    pub test: Vec<String>,
    /// The `SHELL` of the image.
    pub shell: Vec<String>,
    pub interval: u64,
    pub timeout: u64,
    pub start_period: u64,
    pub start_interval: u64,
    pub retries: u32,
}

impl ImageCheck {
    /// Reads the fields `Healthcheck` and `Shell` of an object.
    pub fn from_config(config: &serde_json::Value) -> Self {
        let check = &config["Healthcheck"];
        let words = |list| Vec::deserialize(list).unwrap_or_default();
        let number = |name: &str| check[name].as_u64().unwrap_or(0);
        Self {
            test: words(&check["Test"]),
            shell: words(&config["Shell"]),
            interval: number("Interval"),
            timeout: number("Timeout"),
            start_period: number("StartPeriod"),
            start_interval: number("StartInterval"),
            retries: number("Retries").try_into().unwrap_or(u32::MAX),
        }
    }

    /// Converts a check of the type `image` to a command. The values of `own` have priority. None when the image has no check.
    pub fn complete(&self, own: &CheckSpec) -> Option<CheckSpec> {
        let (form, words) = self.test.split_first().filter(|(_, words)| !words.is_empty())?;
        let mut command = match form.as_str() {
            "CMD" => Vec::new(),
            "CMD-SHELL" if self.shell.is_empty() => vec!["/bin/sh".to_owned(), "-c".to_owned()],
            "CMD-SHELL" => self.shell.clone(),
            _ => return None,
        };
        command.extend_from_slice(words);
        let time = |own: Span, nanos: u64| [own, Span(nanos.div_ceil(1_000_000))].into_iter().find(|span| span.0 > 0);
        Some(CheckSpec {
            kind: Probe::Exec { command },
            interval: time(own.interval, self.interval).unwrap_or(DEFAULT_TIME),
            timeout: time(own.timeout, self.timeout).unwrap_or(DEFAULT_TIME),
            start_period: time(own.start_period, self.start_period).unwrap_or(Span::ZERO),
            start_interval: time(own.start_interval.unwrap_or(Span::ZERO), self.start_interval)
                .filter(|_| own.has_compose_timing()),
            threshold: [own.threshold, self.retries].into_iter().find(|count| *count > 0).unwrap_or(DEFAULT_RETRIES),
            ..own.clone()
        })
    }
}

/// Health of an instance, as the runtime reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeHealth {
    /// Current verdict.
    pub verdict: NativeVerdict,
    /// Stored probes, oldest first. The runtime limits their number.
    pub probes: Vec<NativeProbe>,
}

/// The runtime's verdict on the health of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NativeVerdict {
    /// There is no result yet.
    Starting,
    /// The last probe succeeded, or fewer probes failed than the threshold.
    Healthy,
    /// The number of consecutive failures has reached the threshold.
    Unhealthy,
}

/// One probe of the runtime.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NativeProbe {
    /// Start time.
    pub started_at: Timestamp,
    /// End time.
    pub finished_at: Timestamp,
    /// Exit code of the command.
    pub code: i32,
    /// Output of the command.
    pub output: String,
}
