//! Health checks of a deployment.

use ring_types::{CheckAction, CheckKind, HealthCheck, Rule, Span};
use serde_json::Value as Json;

use crate::manifest::syntax::Node;
use crate::manifest::table::Shape::{Boolean, Words};
use crate::manifest::table::shape::{DURATION, PORT_NUMBER, TEXT, URL, integer};
use crate::manifest::table::{FieldPath, Fields, FromNode, REQUIRED, Reader, ToJson, table};

/// The fields of a health check. Its type decides which of them are required.
pub(crate) struct CheckFields {
    kind: Option<CheckType>,
    port: Option<u16>,
    url: Option<String>,
    command: Option<String>,
    /// All other fields.
    check: HealthCheck,
}

table! {
    HEALTH_CHECK: CheckFields = CheckFields {
        kind, port, url, command,
        check: HealthCheck { kind: _, interval, timeout, threshold, on_failure, readiness, min_healthy_time, start_period },
    },
    "Health check",
    "Each type has its own field: `port`, `url` or `command`. The other two are not allowed.";
    "type": Words(&["tcp", "http", "command"]), REQUIRED, "", kind;
    "port": PORT_NUMBER, "required by its type", "For `tcp`. A connection to this port has to succeed.", port;
    "url": URL, "required by its type",
        "For `http`. The reply needs a 2xx status; redirects are not followed. `localhost` means the instance.", url;
    "command": TEXT, "required by its type", "For `command`. It runs in the instance and has to return 0.", command;
    "interval": DURATION, "`10s`", "Time between two probes.", interval;
    "timeout": DURATION, "`5s`", "Maximum time of a probe.", timeout;
    "threshold": integer(1, u32::MAX), "3", "Number of failures in a row after which the check has failed.", threshold;
    "on_failure": Words(CheckAction::WORDS), "`restart`", "Replace the instance, stop it, or only record an event.", on_failure;
    "readiness": Boolean, "`false`", "The check decides about the readiness of the instance. Not for jobs.", readiness;
    "min_healthy_time": DURATION, "`10s`", "Time for which the check has to pass before the instance is ready.", min_healthy_time;
    "start_period": DURATION, "`0s`", "Failures within this time after the start do not count.", start_period;
}

/// The types of health checks, each with its own field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CheckType {
    Tcp,
    Http,
    Command,
}

impl CheckType {
    const ALL: [Self; 3] = [Self::Tcp, Self::Http, Self::Command];

    const fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Http => "http",
            Self::Command => "command",
        }
    }

    const fn field(self) -> &'static str {
        match self {
            Self::Tcp => "port",
            Self::Http => "url",
            Self::Command => "command",
        }
    }
}

impl FromNode for CheckType {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let word = reader.text(node, at)?;
        let known = Self::ALL.into_iter().find(|kind| kind.name() == word);
        reader.ok_or_fail(known.ok_or_else(|| format!("'{word}' is not one of tcp, http, command")), node, at)
    }
}

impl ToJson for CheckType {
    fn to_json(&self) -> Json {
        self.name().into()
    }
}

impl ToJson for HealthCheck {
    fn to_json(&self) -> Json {
        let (kind, port, url, command) = match self.kind.clone() {
            CheckKind::Tcp { port } => (CheckType::Tcp, Some(port), None, None),
            CheckKind::Http { url } => (CheckType::Http, None, Some(url), None),
            CheckKind::Command { command } => (CheckType::Command, None, None, Some(command)),
        };
        CheckFields { kind: Some(kind), port, url, command, check: self.clone() }.to_json()
    }
}

impl FromNode for HealthCheck {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let check = Self {
            kind: CheckKind::Tcp { port: 1 },
            interval: Span::seconds(10),
            timeout: Span::seconds(5),
            threshold: 3,
            on_failure: CheckAction::default(),
            readiness: false,
            min_healthy_time: Span::seconds(10),
            start_period: Span::ZERO,
        };
        let mut read = CheckFields { kind: None, port: None, url: None, command: None, check };
        let fields = HEALTH_CHECK.read(reader, node, at, &mut read)?;
        let kind = read.kind?;
        check_fields_of_type(reader, kind, &fields);
        let kind = match kind {
            CheckType::Tcp => CheckKind::Tcp { port: read.port? },
            CheckType::Http => CheckKind::Http { url: read.url? },
            CheckType::Command => CheckKind::Command { command: read.command? },
        };
        Some(Self { kind, ..read.check })
    }
}

/// Reports a missing field of this type, and fields of the other types.
fn check_fields_of_type(reader: &mut Reader, kind: CheckType, fields: &Fields<'_>) {
    for other in CheckType::ALL {
        match fields.get(other.field()) {
            None if other == kind => reader.missing(fields, kind.field()),
            Some((node, at)) if other != kind => {
                let message = format!("a check of type {} does not support {}", kind.name(), other.field());
                reader.fail(&at, node.line, Rule::NotOfType, message);
            }
            _ => {}
        }
    }
}
