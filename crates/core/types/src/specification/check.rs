//! The health checks of a specification. [`HealthCheck`] is their released shape.

use serde::{Deserialize, Serialize};

use crate::{CheckAction, CheckKind, HealthCheck, Span};

/// The method of a health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Probe {
    Tcp {
        port: u16,
    },
    /// The host `localhost` means the instance.
    Http {
        url: String,
    },
    /// A shell in the instance runs the command.
    Command {
        command: String,
    },
    /// A program with its arguments, without a shell.
    Exec {
        command: Vec<String>,
    },
    /// The `HEALTHCHECK` of the image. It always passes if the image has none.
    Image,
}

impl Probe {
    /// The name of the type in a manifest.
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Tcp { .. } => "tcp",
            Self::Http { .. } => "http",
            Self::Command { .. } | Self::Exec { .. } => "command",
            Self::Image => "image",
        }
    }
}

/// With [`Probe::Image`], a zero in `interval`, `timeout`, `threshold` or `start_period` means the value of the image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckSpec {
    #[serde(flatten)]
    pub kind: Probe,
    pub interval: Span,
    pub timeout: Span,
    /// Number of failures in a row after which the check has failed.
    pub threshold: u32,
    pub on_failure: CheckAction,
    pub readiness: bool,
    /// Time for which the check has to pass before the instance is ready.
    pub min_healthy_time: Span,
    /// Failures within this time after the start do not count.
    pub start_period: Span,
    /// Time between probes within `start_period`, until one has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_interval: Option<Span>,
    /// The manifest has no `readiness`. Unless another check has it, an instance gets requests only while this one passes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub implicit_readiness: bool,
}

impl CheckSpec {
    /// The default of Compose.
    const START_INTERVAL: Span = Span::seconds(5);

    /// The first probe follows a whole interval, and one success decides. Each check of a Compose file has this form, in which an
    /// earlier probe could take the temporary server of a database for the real one.
    pub const fn has_compose_timing(&self) -> bool {
        let only_gates = self.readiness && matches!(self.on_failure, CheckAction::Alert) && self.min_healthy_time.0 == 0;
        self.start_interval.is_some() || (only_gates && !matches!(self.kind, Probe::Tcp { .. } | Probe::Http { .. }))
    }

    /// The time between probes within `start_period`.
    pub fn interval_at_start(&self) -> Span {
        let default = if self.has_compose_timing() { self.interval.min(Self::START_INTERVAL) } else { self.interval };
        self.start_interval.unwrap_or(default)
    }
}

impl From<HealthCheck> for CheckSpec {
    fn from(check: HealthCheck) -> Self {
        let HealthCheck { kind, interval, timeout, threshold, on_failure, readiness, min_healthy_time, start_period } = check;
        let kind = match kind {
            CheckKind::Tcp { port } => Probe::Tcp { port },
            CheckKind::Http { url } => Probe::Http { url },
            CheckKind::Command { command } => Probe::Command { command },
        };
        Self {
            kind,
            interval,
            timeout,
            threshold,
            on_failure,
            readiness,
            min_healthy_time,
            start_period,
            start_interval: None,
            implicit_readiness: false,
        }
    }
}

/// Later methods become shell commands, because reports refer to a check by its position in the list.
impl From<CheckSpec> for HealthCheck {
    fn from(check: CheckSpec) -> Self {
        let CheckSpec { kind, interval, timeout, mut threshold, on_failure, readiness, min_healthy_time, start_period, .. } =
            check;
        let kind = match kind {
            Probe::Tcp { port } => CheckKind::Tcp { port },
            Probe::Http { url } => CheckKind::Http { url },
            Probe::Command { command } => CheckKind::Command { command },
            Probe::Exec { command } => {
                CheckKind::Command { command: command.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ") }
            }
            Probe::Image => {
                threshold = if threshold == 0 { 3 } else { threshold };
                CheckKind::Command { command: "# HEALTHCHECK of the image".to_owned() }
            }
        };
        Self { kind, interval, timeout, threshold, on_failure, readiness, min_healthy_time, start_period }
    }
}

fn quote(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:".contains(c));
    if is_plain { word.to_owned() } else { crate::shell_quote(word) }
}
