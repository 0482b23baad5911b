//! The types of the fields of a specification.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::outcome::status::words;
use crate::{Backoff, Cpu, Memory, Span};

/// Value of an environment variable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum EnvValue {
    /// A plain value.
    Plain(String),
    /// The name of a secret in the same namespace.
    #[serde(with = "secret_ref")]
    Secret(String),
}

mod secret_ref {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct SecretRef {
        #[serde(rename = "secretRef")]
        name: String,
    }

    pub(crate) fn serialize<S: Serializer>(name: &str, serializer: S) -> Result<S::Ok, S::Error> {
        SecretRef { name: name.to_owned() }.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
        SecretRef::deserialize(deserializer).map(|r| r.name)
    }
}

/// Transport protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Protocol {
    /// TCP.
    #[default]
    Tcp,
    /// UDP.
    Udp,
}

words!(Protocol { Tcp = "tcp", Udp = "udp" });

/// A port of the host that is forwarded to the instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Port {
    /// Port on the host.
    #[schema(minimum = 1, maximum = 65535)]
    pub published: u16,
    /// Port in the instance.
    #[schema(minimum = 1, maximum = 65535)]
    pub target: u16,
    /// Address of the host on which the port is published.
    pub host_ip: String,
    /// TCP or UDP.
    pub protocol: Protocol,
}

/// Amounts of CPU and memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ResourceAmounts {
    /// CPU.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu: Option<Cpu>,
    /// Memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<Memory>,
}

/// Limits and requests of an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Resources {
    /// Maximum usage. The runtime enforces it.
    pub limits: ResourceAmounts,
    /// Amounts that the planner reserves on the node.
    pub requests: ResourceAmounts,
}

impl Resources {
    /// The amounts that the planner reserves: the request, or else the limit, or else 0.
    pub fn reserved(&self) -> (Cpu, Memory) {
        let cpu = self.requests.cpu.or(self.limits.cpu).unwrap_or_default();
        let memory = self.requests.memory.or(self.limits.memory).unwrap_or_default();
        (cpu, memory)
    }
}

/// The method of a health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum CheckKind {
    /// A TCP connection to a port has to succeed.
    Tcp {
        /// Port in the instance.
        #[schema(minimum = 1, maximum = 65535)]
        port: u16,
    },
    /// A GET request has to return a 2xx status.
    Http {
        /// URL. The host `localhost` means the instance.
        url: String,
    },
    /// A command in the instance has to return 0.
    Command {
        /// The command. A shell in the instance runs it.
        command: String,
    },
}

impl CheckKind {
    /// The name of the type in a manifest.
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Tcp { .. } => "tcp",
            Self::Http { .. } => "http",
            Self::Command { .. } => "command",
        }
    }
}

/// The reaction to a failed health check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckAction {
    /// ring replaces the instance.
    #[default]
    Restart,
    /// ring stops the instance.
    Stop,
    /// ring records an event.
    Alert,
}

words!(CheckAction { Restart = "restart", Stop = "stop", Alert = "alert" });

/// A health check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HealthCheck {
    /// Method.
    #[serde(flatten)]
    pub kind: CheckKind,
    /// Time between two probes.
    pub interval: Span,
    /// Maximum time of a probe.
    pub timeout: Span,
    /// Number of failures in a row after which the check has failed.
    #[schema(minimum = 1)]
    pub threshold: u32,
    /// The reaction to a failed check.
    pub on_failure: CheckAction,
    /// The check decides about readiness.
    pub readiness: bool,
    /// Time for which the check has to pass before the instance is ready.
    pub min_healthy_time: Span,
    /// Failures within this time after the start do not count.
    pub start_period: Span,
}

/// When the image is pulled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PullPolicy {
    /// Before the first start of a version. The tag is resolved once for all instances. A local image is used only if it was
    /// built on the node.
    #[default]
    Always,
    /// Only if the node does not have the image.
    IfNotPresent,
    /// Never. The image has to be on the node.
    Never,
}

words!(PullPolicy { Always = "Always", IfNotPresent = "IfNotPresent", Never = "Never" });

/// The user that runs the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UserConfig {
    /// User id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    /// Group id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<u32>,
    /// Access to all capabilities and devices of the host.
    pub privileged: bool,
}

/// Image pull settings and the user of the process. A registry password is not included: it is stored encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImageConfig {
    /// When the image is pulled.
    pub image_pull_policy: PullPolicy,
    /// The registry for which the credentials are valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// User name at the registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// Use the registry credentials of the Docker client on the host.
    pub use_host_auth: bool,
    /// Name of the secret with the registry credentials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_pull_secret: Option<String>,
    /// User and group.
    pub user: UserConfig,
}

/// Autoscaling by processor load.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Autoscale {
    /// Minimum number of instances.
    #[schema(minimum = 1, maximum = 10000)]
    pub min: u32,
    /// Maximum number of instances.
    #[schema(minimum = 1, maximum = 10000)]
    pub max: u32,
    /// Target load, in percent of the requested CPU.
    #[schema(minimum = 1, maximum = 99)]
    pub target_cpu: u32,
}

impl Autoscale {
    /// `replicas`, limited to the range from `min` to `max`.
    pub fn within(&self, replicas: u32) -> u32 {
        replicas.min(self.max).max(self.min)
    }
}

/// A placement condition on a node label.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Constraint {
    /// Label key.
    pub label: String,
    /// Expected value.
    pub value: String,
    /// True for `==`, false for `!=`.
    pub equal: bool,
}

impl Constraint {
    /// True if the labels of a node satisfy the constraint. A missing label differs from every value.
    pub fn allows(&self, labels: &BTreeMap<String, String>) -> bool {
        (labels.get(&self.label).map(String::as_str) == Some(self.value.as_str())) == self.equal
    }
}

impl fmt::Display for Constraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.label, if self.equal { "==" } else { "!=" }, self.value)
    }
}

impl FromStr for Constraint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // The label contains neither `=` nor `!`, but the value may.
        let (label, rest) = text.split_at(text.find(['=', '!']).unwrap_or(text.len()));
        let equal = rest.strip_prefix("==").map(|value| (value, true));
        match equal.or_else(|| rest.strip_prefix("!=").map(|value| (value, false))) {
            Some((value, equal)) if !label.trim().is_empty() => {
                Ok(Self { label: label.trim().to_owned(), value: value.trim().to_owned(), equal })
            }
            _ => Err(format!("'{text}' is not a constraint: write \"label==value\" or \"label!=value\"")),
        }
    }
}

impl TryFrom<String> for Constraint {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Constraint> for String {
    fn from(constraint: Constraint) -> Self {
        constraint.to_string()
    }
}

/// How the planner distributes instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Spread {
    /// Evenly over nodes.
    #[default]
    Node,
    /// Evenly over the values of a node label.
    Label(String),
}

impl From<String> for Spread {
    fn from(text: String) -> Self {
        if text == "node" { Self::Node } else { Self::Label(text) }
    }
}

impl From<Spread> for String {
    fn from(spread: Spread) -> Self {
        match spread {
            Spread::Node => "node".to_owned(),
            Spread::Label(label) => label,
        }
    }
}

/// Which nodes may run instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Placement {
    /// Allowed nodes. Empty: all.
    pub nodes: Vec<String>,
    /// Constraints that a node has to satisfy.
    pub constraints: Vec<Constraint>,
    /// How instances are distributed.
    pub spread: Spread,
    /// Maximum number of instances on one node.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1)]
    pub max_per_node: Option<u32>,
}

/// Restart policy of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestartPolicy {
    /// Maximum number of restarts of a slot without a healthy period. The highest value disables the limit.
    pub max: u32,
    /// First delay. It doubles with each restart.
    pub backoff: Span,
    /// Maximum delay.
    pub max_backoff: Span,
}

impl Default for RestartPolicy {
    fn default() -> Self {
        Self { max: Self::UNLIMITED, backoff: Span::seconds(1), max_backoff: Span::seconds(60) }
    }
}

impl RestartPolicy {
    /// The value of `max` for no limit.
    pub const UNLIMITED: u32 = u32::MAX;

    /// The delay before restart `count`, counted from 1.
    pub fn pause(&self, count: u32) -> Span {
        Backoff::millis(self.backoff.0, self.max_backoff.0).span_after(count)
    }
}

/// The required state of a dependency.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DependencyCondition {
    /// The job has completed.
    #[default]
    Completed,
    /// The worker is running.
    Running,
}

words!(DependencyCondition { Completed = "completed", Running = "running" });

/// A deployment that has to complete or run first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Dependency {
    /// Name of a deployment in the same namespace.
    pub deployment: String,
    /// The required state.
    pub condition: DependencyCondition,
}
