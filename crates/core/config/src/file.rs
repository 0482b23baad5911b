//! Reads `config.toml`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use crate::check::{self, Findings, InvalidValue};
use crate::error::ConfigError;
use crate::sections::context::ContextSection;
use crate::sections::server::ServerSection;
use crate::sections::{find_key, is_section};

/// The configuration file. Missing keys have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigFile {
    /// The clusters that this user can select.
    pub contexts: BTreeMap<String, ContextSection>,
    /// Settings of the node and the control node on this host.
    pub server: ServerSection,
    #[serde(skip)]
    path: PathBuf,
    #[serde(skip)]
    findings: Findings,
}

impl ConfigFile {
    /// Reads the file. A missing file counts as empty.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let text = match ring_support::input::read_to_string(path) {
            Ok(text) => text,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
            Err(source) => return Err(ConfigError::Read { path: path.to_owned(), source }),
        };
        let file = Self::parse(&text).map_err(|message| ConfigError::Invalid { path: path.to_owned(), message })?;
        Ok(Self { path: path.to_owned(), ..file })
    }

    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        // Windows editors write a byte order mark at the beginning of a file.
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let table: Table = toml::from_str(text).map_err(|error| check::toml_message(text, &error))?;
        let read = |part: Table| Value::Table(part).try_into::<Self>().map(drop);
        let file: Self = toml::from_str(text)
            .map_err(|error| check::rejected_key(&table, read).unwrap_or_else(|| check::toml_message(text, &error)))?;
        let mut findings = check::findings(&table);
        findings.invalid_values.extend(file.conflicts());
        Ok(Self { findings, ..file })
    }

    /// Valid values that have no effect because of another key.
    fn conflicts(&self) -> impl Iterator<Item = InvalidValue> {
        let marked = self.contexts.iter().filter(|(_, context)| context.current).map(|(name, _)| name);
        let first = marked.clone().next().cloned().unwrap_or_default();
        let also_current = marked.skip(1).map(move |name| InvalidValue {
            key: format!("contexts.{name}.current"),
            message: format!("has no effect, because '{first}' is also current; select one with: ring context use NAME"),
        });
        let pinned = self.contexts.iter().filter(|(_, one)| one.api.ca_fingerprint.is_some() && one.api.ca_file.is_some());
        also_current.chain(pinned.map(|(name, _)| InvalidValue {
            key: format!("contexts.{name}.api.ca_file"),
            message: "has no effect, because ca_fingerprint has priority; remove one of them".to_owned(),
        }))
    }

    /// Values that are wrong, but do not prevent the use of the other keys.
    pub fn invalid_values(&self) -> &[InvalidValue] {
        &self.findings.invalid_values
    }

    /// One warning, with the path of the file, for each invalid value whose key starts with `prefix`.
    pub fn warnings(&self, prefix: &str) -> Vec<String> {
        let selected = self.invalid_values().iter().filter(|value| value.key.starts_with(prefix));
        selected.map(|value| format!("{}: {value}", self.path.display())).collect()
    }

    /// Adds the path of the file to a message that names a key or a section below `server`. Other messages stay unchanged.
    ///
    /// Drivers and the server check some values themselves, and do not know the file.
    pub fn locate(&self, message: &str) -> String {
        let mut subjects = message.split_whitespace().map(|word| word.trim_end_matches(':'));
        if subjects.any(|path| path.starts_with("server.") && (find_key(path).is_some() || is_section(path))) {
            return format!("{message} (in {})", self.path.display());
        }
        message.to_owned()
    }

    /// Keys that ring does not know and ignores, such as those of older releases.
    pub fn unknown_keys(&self) -> &[String] {
        &self.findings.unknown_keys
    }

    /// Port of the REST API in the current context. `None` without a context.
    pub fn api_port(&self) -> Option<u16> {
        self.context(None).map(|(_, context)| context.api.port)
    }

    /// The context with this name. Without a name: the current context, or the first one if none is marked.
    pub fn context(&self, name: Option<&str>) -> Option<(&str, &ContextSection)> {
        let found = match name {
            Some(name) => self.contexts.get_key_value(name),
            None => self.contexts.iter().find(|(_, c)| c.current).or_else(|| self.contexts.iter().next()),
        };
        found.map(|(name, context)| (name.as_str(), context))
    }
}

#[cfg(test)]
mod tests {
    use ring_types::{SecurityLevel, Span};

    use super::*;
    use crate::SecuritySection;

    #[test]
    fn an_older_file_is_read_and_unknown_keys_are_reported() {
        let text = r#"
[contexts.default]
current = true
host = "127.0.0.1"
api.scheme = "http"
api.port = 3030
user.salt = "x"

[server.scheduler]
interval = 10

[server.runtime.docker]
enabled = true
host = "unix:///var/run/docker.sock"

[misc]
a = 1
"#;
        let file = ConfigFile::parse(text).unwrap();
        assert_eq!(file.context(None).unwrap().1.host, "127.0.0.1");
        assert_eq!(file.server.scheduler.interval, Some(Span::seconds(10)));
        assert_eq!(file.server.runtime.docker.enabled, Some(true));
        assert_eq!(file.unknown_keys(), ["contexts.default.user", "misc"]);
    }

    #[test]
    fn micro_vm_settings_are_read_and_invalid_ones_are_reported() {
        let section = "[server.runtime.cloud_hypervisor]\n";
        let of = |text: &str| ConfigFile::parse(&format!("{section}{text}"));
        let written = of("seccomp = false\nkernel_modules = [\"/m/a.ko\"]\nnetwork = { enabled = false }\n").unwrap();
        let read = written.server.runtime.cloud_hypervisor;
        assert_eq!((read.seccomp.as_deref(), read.network.enabled), (Some("false"), Some(false)));
        assert_eq!(read.kernel_modules, [PathBuf::from("/m/a.ko")]);
        assert_eq!(of("seccomp = \"log\"").unwrap().server.runtime.cloud_hypervisor.seccomp.as_deref(), Some("log"));
        assert!(of("network.adress_range = \"10.0.0.0/8\"").unwrap_err().contains("adress_range"));
        assert!(of("images.engines = \"none\"").unwrap_err().contains("engines"));
    }

    #[test]
    fn a_port_may_be_quoted() {
        let port = |written: &str| ConfigFile::parse(&format!("\u{feff}[contexts.a]\nhost='x'\napi.port = {written}\n"));
        for written in ["3031", "\"3031\"", "' 3031 '"] {
            assert_eq!(port(written).unwrap().api_port(), Some(3031), "{written}");
        }
        for written in ["0", "70000", "\"x\"", "-1"] {
            let message = port(written).unwrap_err();
            assert!(message.contains("is not a port") && message.contains(written.trim_matches('"')), "{message}");
        }
    }

    #[test]
    fn access_to_hosts_is_read_and_a_mistake_is_no_silent_default() {
        let security = |text: &str| ConfigFile::parse(text).map(|file| file.server.security);
        let read = security("[server.security]\ndefault_level = \"baseline\"\nallowed_host_paths = [\"/srv\"]\n").unwrap();
        assert_eq!(read.default_level, Some(SecurityLevel::Baseline));
        assert_eq!(read.allowed_host_paths, Some(vec!["/srv".to_owned()]));
        assert_eq!(security("").unwrap(), SecuritySection::default());
        for wrong in ["default_level = \"strict\"", "default_levl = \"baseline\"", "allowed_host_paths = \"/srv\""] {
            assert!(security(&format!("[server.security]\n{wrong}\n")).is_err(), "{wrong}");
        }
        assert!(ConfigFile::parse("[server.runtime.process]\nenable = false\n").is_err());
    }

    #[test]
    fn the_current_context_is_the_one_marked() {
        let file = ConfigFile::parse("[contexts.a]\nhost='x'\n[contexts.b]\nhost='y'\ncurrent=true\n").unwrap();
        assert_eq!(file.context(None).unwrap().0, "b");
        assert_eq!(file.context(Some("a")).unwrap().0, "a");
        assert!(file.context(Some("c")).is_none());
    }

    #[test]
    fn keys_that_another_key_overrides_are_reported() {
        let pins = format!("api = {{ ca_fingerprint = '{}', ca_file = '/ca.pem' }}", "ab".repeat(32));
        let file = ConfigFile::parse(&format!("[contexts.a]\ncurrent = true\n[contexts.b]\ncurrent = true\n{pins}\n")).unwrap();
        let keys: Vec<_> = file.invalid_values().iter().map(|value| value.key.as_str()).collect();
        assert_eq!(keys, ["contexts.b.current", "contexts.b.api.ca_file"]);
        assert_eq!(file.context(None).unwrap().0, "a");
    }

    #[test]
    fn messages_about_keys_name_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("config.toml");
        std::fs::write(&path, "contexts.a.api.scheme = 'https.'\nserver.scheduler.interval = 0\n").unwrap();
        let file = ConfigFile::load(&path).unwrap();
        let path = path.display();
        let expected = format!("{path}: contexts.a.api.scheme: \"https.\" is invalid: write auto, http or https");
        assert_eq!(file.warnings("contexts."), [expected]);
        assert_eq!(file.warnings("").len(), 2);
        for message in ["server.network.mtu: '1' is invalid", "cannot start: server.tls: the key needs a certificate"] {
            assert_eq!(file.locate(message), format!("{message} (in {path})"));
        }
        for message in ["RING_NETWORK_MTU: '1' is invalid", "server.example.com: no route", "server: stopped"] {
            assert_eq!(file.locate(message), message);
        }
    }
}
