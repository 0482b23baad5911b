//! Tokens that `ring login` stores, one for each context. Only their owner can read the file.

use std::collections::BTreeMap;
use std::path::Path;

use ring_config::write_private;
use serde::{Deserialize, Serialize};

use super::known_nodes::ControlNodes;
use crate::error::CliError;

/// All stored tokens.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credentials {
    #[serde(default)]
    contexts: BTreeMap<String, Credential>,
}

/// A stored token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credential {
    /// The bearer token.
    pub(crate) token: String,
    /// The user of the token.
    #[serde(default)]
    pub(crate) username: String,
    /// The control nodes of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) control_nodes: Option<ControlNodes>,
}

impl Credentials {
    /// Reads the file. A missing file counts as empty.
    pub(crate) fn load(path: &Path) -> Result<Self, CliError> {
        match std::fs::read_to_string(path) {
            Ok(text) => toml::from_str(&text)
                .map_err(|error| CliError::Config { path: path.to_owned(), message: error.message().to_owned() }),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Self::default()),
            Err(source) => Err(CliError::Read { path: path.to_owned(), source }),
        }
    }

    /// Writes the file with mode 0600.
    pub(crate) fn save(&self, path: &Path) -> Result<(), CliError> {
        let text =
            toml::to_string(self).map_err(|error| CliError::Config { path: path.to_owned(), message: error.to_string() })?;
        write_private(path, &text).map_err(|source| CliError::Write { path: path.to_owned(), source })
    }

    /// The token of a context.
    pub(crate) fn get(&self, context: &str) -> Option<&Credential> {
        self.contexts.get(context)
    }

    /// Stores a token.
    pub(crate) fn set(&mut self, context: &str, credential: Credential) {
        self.contexts.insert(context.to_owned(), credential);
    }

    /// Deletes a token. Returns whether it existed.
    pub(crate) fn remove(&mut self, context: &str) -> bool {
        self.contexts.remove(context).is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn tokens_are_readable_only_by_their_owner() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/credentials.toml");
        let mut all = Credentials::load(&path).unwrap();
        all.set("a", Credential { token: "t".into(), username: "u".into(), control_nodes: None });
        all.save(&path).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let mut all = Credentials::load(&path).unwrap();
        assert_eq!(all.get("a").unwrap().token, "t");
        assert!(all.remove("a"));
        assert!(!all.remove("a"));
    }
}
