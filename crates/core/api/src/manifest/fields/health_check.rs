//! Health checks of a deployment.

use ring_types::{CheckAction, CheckSpec, Probe, Rule, Span};
use serde_json::Value as Json;

use super::command::read_command;
use super::process::Optional;
use crate::manifest::syntax::{Node, Value};
use crate::manifest::table::Shape::{Boolean, Either, Words};
use crate::manifest::table::shape::{DURATION, PORT_NUMBER, TEXT, URL, integer, list};
use crate::manifest::table::{FieldPath, Fields, FromNode, REQUIRED, Reader, Table, ToJson, table, unless_default};

/// The fields of a health check. Its type decides which of them are required.
pub(crate) struct CheckFields {
    kind: Option<CheckType>,
    port: Option<u16>,
    url: Option<String>,
    command: Option<Command>,
    readiness: Option<bool>,
    /// All other fields.
    check: CheckSpec,
}

table! {
    HEALTH_CHECK: CheckFields = CheckFields {
        kind, port, url, command, readiness,
        check: CheckSpec {
            kind: _, interval, timeout, threshold, on_failure, readiness: _, min_healthy_time, start_period, start_interval,
            implicit_readiness: _,
        },
    },
    "Health check",
    "Each type has its own field: `port`, `url` or `command`. The other two are not allowed. The type `image` uses \
     the `HEALTHCHECK` of the image, whose times and retries are its defaults.";
    "type": Words(&["tcp", "http", "command", "image"]), REQUIRED, "", kind;
    "port": PORT_NUMBER, "required by its type", "For `tcp`. A connection to this port has to succeed.", port;
    "url": URL, "required by its type",
        "For `http`. The reply needs a 2xx status; redirects are not followed. `localhost` means the instance.", url;
    "command": Either(&[TEXT, list(&[TEXT])]), "required by its type",
        "For `command`. It runs in the instance and has to return 0. A text needs `sh`, and a list runs without a shell.",
        command;
    "interval": DURATION, "`10s`", "Time between two probes.", interval, write unless_default;
    "timeout": DURATION, "`5s`", "Maximum time of a probe.", timeout, write unless_default;
    "threshold": integer(1, u32::MAX), "3", "Number of failures in a row after which the check has failed.",
        threshold, write unless_default;
    "on_failure": Words(CheckAction::WORDS), "`restart`", "Replace the instance, stop it, or only record an event.", on_failure;
    "readiness": Boolean, "none",
        "With `true`, only such checks decide whether an instance gets requests. Without any, each check holds them back until it \
         passes, unless it has `false`. `true` is not for jobs.", readiness;
    "min_healthy_time": DURATION, "`10s`", "Time for which the check has to pass before the instance is ready.", min_healthy_time;
    "start_period": DURATION, "`0s`", "Failures within this time after the start do not count.", start_period;
    "start_interval": DURATION, "none",
        "Time between probes within `start_period`, until one passes. It selects the \
         [timing of Compose](health-checks.md#timing-of-compose).",
        start_interval;
}

table! {
    input PRIMARY: CheckFields = CheckFields { kind, port, url, command, check: CheckSpec { interval, timeout, threshold, .. }, .. },
    "Primary",
    "A check that [selects one instance](primary.md) for the name, the routes and commands. It says nothing about health. Each \
     type has its own field, as in a [health check](#health-check).";
    "type": Words(&["tcp", "http", "command"]), REQUIRED, "", kind;
    "port": PORT_NUMBER, "required by its type", "For `tcp`.", port;
    "url": URL, "required by its type", "For `http`.", url;
    "command": Either(&[TEXT, list(&[TEXT])]), "required by its type", "For `command`.", command;
    "interval": DURATION, "`1s`", "Time between two probes.", interval;
    "timeout": DURATION, "`3s`", "Maximum time of a probe.", timeout;
    "threshold": integer(1, u32::MAX), "2", "Number of failures in a row after which the instance is no longer the primary.",
        threshold;
}

enum Command {
    Shell(String),
    Program(Vec<String>),
}

impl FromNode for Command {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        match node.value {
            Value::List(_) => read_command(reader, node, at).map(Self::Program),
            _ => reader.text(node, at).map(Self::Shell),
        }
    }
}

impl ToJson for Command {
    fn to_json(&self) -> Json {
        match self {
            Self::Shell(text) => text.to_json(),
            Self::Program(words) => words.to_json(),
        }
    }
}

/// The types of health checks, each with its own field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CheckType {
    Tcp,
    Http,
    Command,
    Image,
}

impl CheckType {
    const ALL: [Self; 4] = [Self::Tcp, Self::Http, Self::Command, Self::Image];

    const fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::Http => "http",
            Self::Command => "command",
            Self::Image => "image",
        }
    }
}

impl FromNode for CheckType {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let word = reader.text(node, at)?;
        let known = Self::ALL.into_iter().find(|kind| kind.name() == word);
        reader.ok_or_fail(known.ok_or_else(|| format!("'{word}' is not one of tcp, http, command, image")), node, at)
    }
}

impl ToJson for CheckType {
    fn to_json(&self) -> Json {
        self.name().into()
    }
}

impl ToJson for CheckSpec {
    fn to_json(&self) -> Json {
        let (kind, port, url, command) = match self.kind.clone() {
            Probe::Tcp { port } => (CheckType::Tcp, Some(port), None, None),
            Probe::Http { url } => (CheckType::Http, None, Some(url), None),
            Probe::Command { command } => (CheckType::Command, None, None, Some(Command::Shell(command))),
            Probe::Exec { command } => (CheckType::Command, None, None, Some(Command::Program(command))),
            Probe::Image => (CheckType::Image, None, None, None),
        };
        let readiness = (!self.implicit_readiness).then_some(self.readiness);
        CheckFields { kind: Some(kind), port, url, command, readiness, check: self.clone() }.to_json()
    }
}

fn default_check() -> CheckSpec {
    CheckSpec {
        kind: Probe::Tcp { port: 1 },
        interval: Span::seconds(10),
        timeout: Span::seconds(5),
        threshold: 3,
        on_failure: CheckAction::default(),
        readiness: false,
        min_healthy_time: Span::seconds(10),
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: true,
    }
}

impl FromNode for CheckSpec {
    fn from_node(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Self> {
        let check = default_check();
        let is_of_image = node.get("type").is_some_and(|kind| matches!(&kind.value, Value::Text(word) if word == "image"));
        let check = if is_of_image { Self { interval: Span::ZERO, timeout: Span::ZERO, threshold: 0, ..check } } else { check };
        read_check(&HEALTH_CHECK, check, reader, node, at)
    }
}

pub(super) fn read_primary(reader: &mut Reader, node: &Node, at: &FieldPath) -> Option<Optional<CheckSpec>> {
    let defaults = CheckSpec { interval: Span::seconds(1), timeout: Span::seconds(3), threshold: 2, ..default_check() };
    read_check(&PRIMARY, defaults, reader, node, at).map(Some)
}

/// Omits the fields that only a health check has.
pub(super) fn write_primary(check: &impl ToJson) -> Json {
    let mut written = check.to_json();
    if let Json::Object(fields) = &mut written {
        fields.retain(|name, _| PRIMARY.layout.section.fields.iter().any(|field| field.name == name));
    }
    written
}

fn read_check(
    table: &Table<CheckFields>,
    check: CheckSpec,
    reader: &mut Reader,
    node: &Node,
    at: &FieldPath,
) -> Option<CheckSpec> {
    let mut read = CheckFields { kind: None, port: None, url: None, command: None, readiness: None, check };
    let fields = table.read(reader, node, at, &mut read)?;
    let kind = read.kind?;
    check_fields_of_type(reader, kind, &fields);
    let kind = match kind {
        CheckType::Tcp => Probe::Tcp { port: read.port? },
        CheckType::Http => Probe::Http { url: read.url? },
        CheckType::Command => match read.command? {
            Command::Shell(command) => Probe::Command { command },
            Command::Program(command) => Probe::Exec { command },
        },
        CheckType::Image => Probe::Image,
    };
    Some(CheckSpec { kind, readiness: read.readiness == Some(true), implicit_readiness: read.readiness.is_none(), ..read.check })
}

/// Reports a missing field of this type, and fields of the other types.
fn check_fields_of_type(reader: &mut Reader, kind: CheckType, fields: &Fields<'_>) {
    for (other, field) in [(CheckType::Tcp, "port"), (CheckType::Http, "url"), (CheckType::Command, "command")] {
        match fields.get(field) {
            None if other == kind => reader.missing(fields, field),
            Some((node, at)) if other != kind => {
                let message = format!("a check of type {} does not support {field}", kind.name());
                reader.fail(&at, node.line, Rule::NotOfType, message);
            }
            _ => {}
        }
    }
}
