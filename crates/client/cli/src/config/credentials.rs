//! Tokens that `ring login` stores, one for each context. Only their owner can read the file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::files::{lock_folder_of, rewrite};
use super::known_nodes::ControlNodes;
use crate::error::CliError;

/// All stored tokens.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credentials {
    #[serde(default)]
    contexts: BTreeMap<String, Credential>,
    /// By the keys of `contexts`. Earlier releases store none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    origins: BTreeMap<String, Origin>,
}

/// The context of a token. All configuration files share the tokens, and can use one name for different clusters.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) context: String,
    pub(crate) file: PathBuf,
    pub(crate) urls: Vec<String>,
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

    /// Replaces the newest token of a context, and writes the file with mode 0600.
    pub(crate) fn change(
        path: &Path,
        origin: Origin,
        change: impl FnOnce(Option<Credential>) -> Option<Credential>,
    ) -> Result<(), CliError> {
        let (_lock, mut all) = (lock_folder_of(path)?, Self::load(path)?);
        let key = all.key(&origin);
        all.origins.remove(&key);
        if let Some(credential) = change(all.contexts.remove(&key)) {
            all.origins.extend(origin.file.to_str().is_some().then(|| (key.clone(), origin)));
            all.contexts.insert(key, credential);
        }
        let text = toml::to_string(&all).map_err(|error| CliError::Format("TOML", error.to_string()))?;
        rewrite(path, &text, Some(0o600))
    }

    /// The token of a context.
    pub(crate) fn get(&self, origin: &Origin) -> Option<&Credential> {
        self.contexts.get(&self.key(origin))
    }

    /// The name of the context, unless another file already uses it for other hosts.
    fn key(&self, Origin { context, file, urls }: &Origin) -> String {
        let own = format!("{context} in {}", file.display());
        let is_foreign = |other: &Origin| other.file != *file && !other.urls.iter().any(|url| urls.contains(url));
        if self.contexts.contains_key(&own) || self.origins.get(context).is_some_and(is_foreign) { own } else { context.clone() }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn origin(context: &str, file: &str, host: &str) -> Origin {
        Origin { context: context.into(), file: file.into(), urls: vec![host.into()] }
    }

    fn store(path: &Path, origin: Origin, token: &str) {
        let credential = Credential { token: token.into(), username: "u".into(), control_nodes: None };
        Credentials::change(path, origin, |_| Some(credential)).unwrap();
    }

    #[test]
    fn a_context_of_another_file_and_cluster_neither_gets_nor_replaces_a_token() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("credentials.toml");
        let token = |file, host| Credentials::load(&path).unwrap().get(&origin("c", file, host)).map(|one| one.token.clone());
        std::fs::write(&path, "[contexts.c]\ntoken = 'released'").unwrap();
        assert_eq!(token("any", "h0").unwrap(), "released");
        store(&path, origin("c", "one", "h1"), "first");
        assert_eq!(token("two", "h2"), None);
        store(&path, origin("c", "two", "h2"), "second");
        let found =
            [("one", "h1"), ("one", "moved"), ("copy", "h1"), ("two", "h2")].map(|(file, host)| token(file, host).unwrap());
        assert_eq!(found, ["first", "first", "first", "second"]);
    }

    #[test]
    fn parallel_logins_keep_all_tokens_and_only_the_owner_reads_them() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("new/credentials.toml");
        let add = |writer| (0..10).for_each(|number| store(&path, origin(&format!("{writer}{number}"), "f", "h"), "t"));
        std::thread::scope(|scope| drop(["a", "b", "c", "d"].map(|writer| scope.spawn(move || add(writer)))));
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(Credentials::load(&path).unwrap().contexts.len(), 40);
    }
}
