//! Finds the passwords and the local ports that protect a program, and removes all values from a copy of its specification.

use crate::{EnvValue, Specification};

const WORDS: [&str; 10] = ["PASSWORD", "PASSPHRASE", "PASSWD", "PASS", "PWD", "SECRET", "TOKEN", "KEY", "APIKEY", "CREDENTIALS"];
/// The option of Redis and its relatives.
const REQUIRE_PASSWORD: &str = "--requirepass";

/// Whether the name of a variable marks its value as a password.
pub fn is_password_name(name: &str) -> bool {
    let name = name.to_ascii_uppercase();
    let has_word = name.ends_with("PASSWORD") || name.split(['_', '.', '-']).any(|part| WORDS.contains(&part));
    has_word && name != "PWD" && !name.ends_with("_FILE")
}

impl Specification {
    /// A setting with which the program demands a password of its own clients. Most passwords are logins elsewhere, and do not count.
    pub fn own_password(&self) -> Option<&str> {
        let is_own = |name: &str| {
            let upper = name.to_ascii_uppercase();
            let has_role = ["ADMIN", "ROOT", "MASTER"].iter().any(|role| upper.split(['_', '-']).any(|word| word == *role));
            let is_password = is_password_name(upper.trim_end_matches("_FILE"));
            upper.contains("BASIC_AUTH") || (is_password && (has_role || self.is_own_variable(name)))
        };
        let variables = self.environment.iter().filter(|(name, value)| match value {
            EnvValue::Plain(text) => !text.is_empty() && (is_own(name) || text.contains(REQUIRE_PASSWORD)),
            EnvValue::Secret(_) => is_own(name),
        });
        let options = self.options().into_iter().map(|(name, _)| name);
        let options = options.filter(|name| matches!(*name, REQUIRE_PASSWORD | "--auth") || is_own(name));
        options.chain(variables.map(|(name, _)| name.as_str())).next()
    }

    /// The ports of the program that are published, and only on a loopback address.
    pub fn local_ports(&self) -> impl Iterator<Item = u16> {
        let is_public = |target: u16| self.ports.iter().any(|port| port.target == target && port.is_public());
        self.ports.iter().map(|port| port.target).filter(move |target| !is_public(*target))
    }

    /// A copy with the mounts and the ways of access, but without values, because it outlives its deployment.
    pub fn outline(&self) -> Self {
        let hide = |text: &str| {
            let words =
                text.split_whitespace().map(|word| word.split('=').next().filter(|name| name.starts_with("--")).unwrap_or("-"));
            words.collect::<Vec<_>>().join(" ")
        };
        let environment = self.environment.iter().map(|(name, value)| match value {
            EnvValue::Plain(text) if text.is_empty() => (name.clone(), value.clone()),
            EnvValue::Plain(text) if text.contains(REQUIRE_PASSWORD) => (name.clone(), EnvValue::Plain(REQUIRE_PASSWORD.into())),
            _ => (name.clone(), EnvValue::Plain("-".into())),
        });
        let mut volumes = self.volumes.clone();
        for policy in volumes.iter_mut().filter_map(|mount| mount.backup.as_mut()) {
            policy.command = policy.command.iter().map(|argument| hide(argument)).collect();
        }
        Self {
            environment: environment.collect(),
            command: self.command.iter().map(|argument| hide(argument)).collect(),
            volumes,
            routes: self.routes.clone(),
            ports: self.ports.clone(),
            network: self.network,
            networks: self.networks.clone(),
            ..Self::new(self.namespace.clone(), self.name.clone(), self.kind, self.runtime, &self.image)
        }
    }
}
