//! Finds the keys of a configuration file that ring does not know.

use toml::{Table, Value};

use super::reference::{is_key, is_section};

/// Returns the paths of all unknown keys. An unknown section counts as one key.
pub(super) fn unknown_keys(file: &Table) -> Vec<String> {
    let mut found = Vec::new();
    visit(file, "", "", &mut found);
    found
}

/// `display_path` is the path in the file, and `known` the same path in the reference, where each context is called `NAME`.
fn visit(table: &Table, display_path: &str, known: &str, found: &mut Vec<String>) {
    let join = |path: &str, key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
    for (key, value) in table {
        let (display_path, known) = (join(display_path, key), join(known, if known == "contexts" { "NAME" } else { key }));
        match value {
            _ if is_key(&known) => {}
            Value::Table(section) if is_section(&known) => visit(section, &display_path, &known, found),
            _ => found.push(display_path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let unknown = unknown_keys(&toml::from_str(SINGLE_HOST).unwrap());
        let expected =
            ["contexts.default.api.cors_origins", "server.runtime.docker.use_host_registry_auth", "server.runtime.firecracker"];
        assert_eq!(unknown, expected);
    }

    #[test]
    fn a_misspelled_key_is_unknown() {
        let unknown = |text: &str| unknown_keys(&toml::from_str(text).unwrap());
        assert_eq!(unknown("[server.schedular]\ninterval = 1\n"), ["server.schedular"]);
        assert_eq!(unknown("[server.members]\nremove_dead = '1h'\n"), ["server.members.remove_dead"]);
        assert!(unknown("[server.members]\nremove_dead_after = '1h'\n[contexts.NAME]\n[contexts.'a.b']\n").is_empty());
    }
}
