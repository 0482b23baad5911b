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
        let mut key = all.key(&origin);
        let old = all.contexts.get(&key);
        let (new, is_shared) = (change(old.cloned()), all.origins.get(&key).is_some_and(|other| other.file != origin.file));
        if is_shared && new.as_ref().zip(old).is_some_and(|(new, old)| new.username != old.username) {
            key = origin.own_key();
        }
        // An origin stays after a logout, so that its file does not fall back to the token of another user.
        if origin.file.to_str().is_some() && !(is_shared && key == origin.context) {
            all.origins.insert(key.clone(), origin);
        }
        all.contexts.remove(&key);
        all.contexts.extend(new.map(|credential| (key, credential)));
        let text = toml::to_string(&all).map_err(|error| CliError::Format("TOML", error.to_string()))?;
        rewrite(path, &text, Some(0o600))
    }

    /// The token of a context.
    pub(crate) fn get(&self, origin: &Origin) -> Option<&Credential> {
        self.contexts.get(&self.key(origin))
    }

    /// The name of the context, unless another file uses it for other hosts or another user.
    fn key(&self, origin: &Origin) -> String {
        let is_foreign = |other: &Origin| other.file != origin.file && !other.urls.iter().any(|url| origin.urls.contains(url));
        let is_own = self.origins.contains_key(&origin.own_key()) || self.origins.get(&origin.context).is_some_and(is_foreign);
        if is_own { origin.own_key() } else { origin.context.clone() }
    }
}

impl Origin {
    fn own_key(&self) -> String {
        format!("{} in {}", self.context, self.file.display())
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
    fn files_share_a_token_only_for_the_same_cluster_and_user() {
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

        let viewer = Credential { token: "third".into(), username: "viewer".into(), control_nodes: None };
        Credentials::change(&path, origin("c", "copy", "h1"), |_| Some(viewer)).unwrap();
        assert_eq!([token("one", "h1").unwrap(), token("copy", "h1").unwrap()], ["first", "third"]);
        Credentials::change(&path, origin("c", "copy", "h1"), |_| None).unwrap();
        assert_eq!([token("one", "h1"), token("copy", "h1")], [Some("first".to_owned()), None]);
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
