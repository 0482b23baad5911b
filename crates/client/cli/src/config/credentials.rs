//! Tokens that `ring login` stores, one for each context. Only their owner can read the file.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::files::{lock_folder_of, rewrite};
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

    /// Changes the newest content of the file, and writes it with mode 0600.
    pub(crate) fn change(path: &Path, change: impl FnOnce(&mut BTreeMap<String, Credential>)) -> Result<(), CliError> {
        let (_lock, mut all) = (lock_folder_of(path)?, Self::load(path)?);
        change(&mut all.contexts);
        let text = toml::to_string(&all).map_err(|error| CliError::Format("TOML", error.to_string()))?;
        rewrite(path, &text, Some(0o600))
    }

    /// The token of a context.
    pub(crate) fn get(&self, context: &str) -> Option<&Credential> {
        self.contexts.get(context)
    }

    /// Stores the token of a context.
    pub(crate) fn store(path: &Path, context: &str, credential: Credential) -> Result<(), CliError> {
        Self::change(path, |all| drop(all.insert(context.to_owned(), credential)))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn parallel_logins_keep_all_tokens_and_only_the_owner_reads_them() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/credentials.toml");
        let credential = || Credential { token: "t".into(), username: "u".into(), control_nodes: None };
        let add =
            |writer| (0..10).for_each(|number| Credentials::store(&path, &format!("{writer}{number}"), credential()).unwrap());
        std::thread::scope(|scope| drop(["a", "b", "c", "d"].map(|writer| scope.spawn(move || add(writer)))));
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let all = Credentials::load(&path).unwrap();
        assert_eq!((all.contexts.len(), all.get("a0").unwrap().token.as_str()), (40, "t"));
    }
}
