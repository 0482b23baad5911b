//! Compares a configuration file with the declared keys, and describes unknown keys and invalid values.

use std::fmt;

use toml::{Table, Value};

use crate::key::Key;
use crate::sections::{find_key, is_section};

/// A value that is wrong, but does not prevent the use of the other keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidValue {
    /// Path of the key in the file.
    pub key: String,
    /// The problem and the next step.
    pub message: String,
}

impl fmt::Display for InvalidValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.message)
    }
}

/// The mistakes in a file that ring accepts.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Findings {
    /// An unknown section counts as one key.
    pub(crate) unknown_keys: Vec<String>,
    pub(crate) invalid_values: Vec<InvalidValue>,
}

/// A value of the file that is not a known section.
struct Entry<'a> {
    /// The parts stay separate, because the name of a context can contain a dot.
    path: Vec<&'a str>,
    value: &'a Value,
}

impl Entry<'_> {
    /// The path as the declarations have it, where each context is called `NAME`.
    fn declared_path(&self) -> String {
        let mut path = self.path.clone();
        if let ["contexts", name, ..] = path.as_mut_slice() {
            *name = "NAME";
        }
        path.join(".")
    }

    fn key(&self) -> Option<&'static Key> {
        find_key(&self.declared_path())
    }

    /// A file with only this entry.
    fn alone(&self) -> Table {
        let wrap = |name: &str, value| Table::from_iter([(name.to_owned(), value)]);
        let inner = self.path[1..].iter().rfold(self.value.clone(), |value, name| Value::Table(wrap(name, value)));
        wrap(self.path[0], inner)
    }
}

fn entries<'a>(table: &'a Table, parents: &[&'a str]) -> Vec<Entry<'a>> {
    let of_value = |(name, value): (&'a String, &'a Value)| {
        let entry = Entry { path: [parents, &[name.as_str()]].concat(), value };
        match value {
            Value::Table(section) if is_section(&entry.declared_path()) => entries(section, &entry.path),
            _ => vec![entry],
        }
    };
    table.iter().flat_map(of_value).collect()
}

pub(crate) fn findings(file: &Table) -> Findings {
    let mut found = Findings::default();
    for entry in entries(file, &[]) {
        let path = entry.path.join(".");
        let Some(key) = entry.key() else {
            found.unknown_keys.push(path);
            continue;
        };
        let Some(rule) = key.rule else { continue };
        let values = entry.value.as_array().map_or(std::slice::from_ref(entry.value), Vec::as_slice);
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        if let Some(value) = values.iter().find(|value| !(rule.accepts)(&text(value))) {
            found.invalid_values.push(InvalidValue { key: path, message: format!("{value} is invalid: {}", rule.next_step) });
        }
    }
    found
}

/// Describes the first key that `read` rejects. Errors of serde do not contain the key, so `read` gets each entry alone.
pub(crate) fn rejected_key(file: &Table, read: impl Fn(Table) -> Result<(), toml::de::Error>) -> Option<String> {
    entries(file, &[]).iter().find_map(|entry| {
        let error = read(entry.alone()).err()?;
        Some(format!("{}: {}", entry.path.join("."), problem(entry, error.message().trim())))
    })
}

/// The beginnings of the messages of serde itself. They name Rust types, and no next step.
const GENERIC_MESSAGES: [&str; 4] = ["invalid type", "invalid value", "unknown variant", "data did not match"];

fn problem(entry: &Entry<'_>, message: &str) -> String {
    let Some(key) = entry.key() else {
        if is_section(&entry.declared_path()) {
            return format!("expected a section; write [{}] and its keys below", entry.path.join("."));
        }
        let known = message.split_once(", expected ").map(|(_, names)| format!(", or write {}", names.replace('`', "")));
        return format!("unknown key; remove it{}", known.unwrap_or_default());
    };
    let example = format!("for example: {} = {}", entry.path.last().unwrap_or(&""), key.example);
    if GENERIC_MESSAGES.iter().any(|start| message.starts_with(start)) {
        return format!("{} is invalid: expected {}; {example}", entry.value, key.kind.replace('`', ""));
    }
    format!("{message}; {example}")
}

/// Describes an error of the TOML parser. In a file with headers, it does not quote the line, which can contain an API key.
pub(crate) fn toml_message(file: &str, error: &toml::de::Error) -> String {
    match error.span().and_then(|span| file.get(..span.start)) {
        Some(before) if file.contains("headers") => format!("line {}: {}", before.split('\n').count(), error.message()),
        _ => error.to_string().trim().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigFile;
    use crate::sections::KEYS;

    /// A file with the keys of the single-host program kemeter/ring that this program does not have.
    const SINGLE_HOST: &str = r#"
[contexts.default]
current = true
host = "0.0.0.0"
api = { scheme = "http", port = 3030, cors_origins = [] }

[server.scheduler]
interval = 10

[server.dashboard]
enabled = true

[server.runtime.docker]
enabled = true
use_host_registry_auth = true

[server.runtime.firecracker]
enabled = true
boot_args = "quiet"
"#;

    #[test]
    fn unknown_keys_and_sections_are_named_once() {
        let unknown = findings(&toml::from_str(SINGLE_HOST).unwrap()).unknown_keys;
        let expected =
            ["contexts.default.api.cors_origins", "server.runtime.docker.use_host_registry_auth", "server.runtime.firecracker"];
        assert_eq!(unknown, expected);
    }

    #[test]
    fn a_misspelled_key_is_unknown() {
        let unknown = |text: &str| findings(&toml::from_str(text).unwrap()).unknown_keys;
        assert_eq!(unknown("[server.schedular]\ninterval = 1\n"), ["server.schedular"]);
        assert_eq!(unknown("[server.members]\nremove_dead = '1h'\n"), ["server.members.remove_dead"]);
        assert!(unknown("[server.members]\nremove_dead_after = '1h'\n[contexts.NAME]\n[contexts.'a.b']\n").is_empty());
    }

    #[test]
    fn a_wrong_value_is_accepted_with_its_key_and_the_next_step() {
        for (key, value, next_step) in [
            ("contexts.a.api.scheme", "'https.'", "write auto, http or https"),
            ("contexts.a.api.scheme", "''", "write auto, http or https"),
            ("contexts.a.host", "'a b'", "write HOST"),
            ("contexts.a.api.ca_fingerprint", "'ab12'", "copy the fingerprint"),
            ("server.scheduler.interval", "0", "write a longer time"),
            ("server.scheduler.interval", "'0s'", "write a longer time"),
            ("server.limits.connections", "0", "write a higher number"),
            ("server.limits.connections_per_address", "0", "write a higher number"),
            ("server.runtime.podman.host", "'/run/podman.sock'", "write unix://"),
            ("server.runtime.docker.log_max_files", "0", "write 1 or more"),
            ("server.tls.names", "['a.test', 'https://b.test']", "without scheme"),
        ] {
            let file = ConfigFile::parse(&format!("{key} = {value}")).unwrap();
            assert!(matches!(file.invalid_values(), [one] if one.key == key && one.message.contains(next_step)), "{file:?}");
        }
    }

    #[test]
    fn a_rejected_value_has_its_key_and_an_example() {
        for (text, expected) in [
            (
                "[server.network]\nport = 70000",
                "server.network.port: 70000 is invalid: expected integer from 1 to 65535; for example: port = 4000",
            ),
            (
                "[server.tls]\nmode = 'none'",
                r#"server.tls.mode: "none" is invalid: expected auto, cluster or plain; for example: mode = "cluster""#,
            ),
            (
                "[contexts.'a.b']\ncurrent = 'yes'",
                r#"contexts.a.b.current: "yes" is invalid: expected boolean; for example: current = true"#,
            ),
            ("[server.runtime.process]\nenable = 1", "server.runtime.process.enable: unknown key; remove it, or write enabled"),
            ("[server]\ntls = true", "server.tls: expected a section; write [server.tls] and its keys below"),
        ] {
            assert_eq!(ConfigFile::parse(text).unwrap_err(), expected);
        }
    }

    #[test]
    fn every_key_is_named_if_its_value_has_the_wrong_type() {
        // A node checks the other telemetry keys itself, so that they cannot prevent its start.
        for key in KEYS.iter().filter(|key| !key.path.contains("telemetry") || key.kind == "boolean") {
            let message = ConfigFile::parse(&format!("{} = [[1.5]]", key.path)).unwrap_err();
            assert!(message.starts_with(&format!("{}: ", key.path)) && message.ends_with(key.example), "{message}");
            assert!(!message.contains("Written") && !message.contains("sequence"), "{message}");
        }
    }
}
