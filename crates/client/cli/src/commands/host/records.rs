//! The files that this machine keeps about the cluster of a context.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ring_api::model::JoinRole;
use ring_config::write_private;
use ring_types::JoinTokenId;
use serde::{Deserialize, Serialize};

use crate::config::lock_folder_of;
use crate::context::Context;
use crate::error::CliError;
use crate::time::now;

/// The content of `hosts.toml`. The hosts and the cluster decide about each step, so its loss only needs the destinations again.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Remembered {
    /// The destination of the first host, from before its installation until the first login.
    pub(super) founder: Option<String>,
    /// The generation that a restore has created.
    pub(super) restored: Option<String>,
    /// Join tokens that are not revoked yet.
    pub(super) tokens: Vec<JoinTokenId>,
    /// Requests for join tokens whose replies have not arrived, by their idempotency keys.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) token_requests: BTreeMap<String, TokenRequest>,
    /// The targets of the silences of a running reboot.
    pub(super) silences: Vec<String>,
    /// By the name in the cluster.
    pub(super) destinations: BTreeMap<String, String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct TokenRequest {
    pub(super) role: JoinRole,
    /// The node that the host continues.
    pub(super) replace: Option<String>,
}

pub(super) struct Records {
    dir: PathBuf,
}

impl Records {
    pub(super) fn of(context: &Context, name: &str) -> Self {
        let folder: String = url::form_urlencoded::byte_serialize(name.as_bytes()).collect();
        Self { dir: context.paths.config_dir.join("clusters").join(folder.replace("..", "%2E%2E")) }
    }

    #[cfg(test)]
    pub(super) fn in_folder(dir: &Path) -> Self {
        Self { dir: dir.to_owned() }
    }

    pub(super) fn file(&self) -> PathBuf {
        self.dir.join("hosts.toml")
    }

    pub(super) fn password_file(&self) -> PathBuf {
        self.dir.join("admin-password")
    }

    pub(super) fn key_file(&self) -> PathBuf {
        self.dir.join("secret-key")
    }

    pub(super) fn new_snapshot_file(&self) -> Result<PathBuf, CliError> {
        std::fs::create_dir_all(&self.dir).map_err(|source| CliError::Write { path: self.dir.clone(), source })?;
        Ok(self.dir.join(format!("before-upgrade-{}.snapshot", time_for_names())))
    }

    /// Stores the SSH destination of a host.
    pub(super) fn remember(&self, name: &str, destination: &str) -> Result<(), CliError> {
        self.change(|all| {
            all.destinations.retain(|_, known| known != destination);
            all.destinations.insert(name.to_owned(), destination.to_owned());
        })
    }

    pub(super) fn load(&self) -> Result<Remembered, CliError> {
        toml::from_str(&read(&self.file())?.unwrap_or_default())
            .map_err(|error| CliError::Config { path: self.file(), message: error.message().to_owned() })
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut Remembered)) -> Result<(), CliError> {
        let (_lock, mut content) = (lock_folder_of(&self.file())?, self.load()?);
        change(&mut content);
        write(&self.file(), &toml::to_string(&content).map_err(|error| CliError::Format("TOML", error.to_string()))?)
    }

    /// The password of `admin`. It is stored before a host gets it, so that no interruption can lose it.
    pub(super) fn password_or_new(&self) -> Result<String, CliError> {
        let _lock = lock_folder_of(&self.password_file())?;
        if let Some(known) = read(&self.password_file())? {
            return Ok(known);
        }
        self.renew_password()
    }

    /// Replaces the stored password, which a user may have changed because it has leaked.
    pub(super) fn renew_password(&self) -> Result<String, CliError> {
        let password = hex::encode(rand::random::<[u8; 16]>());
        write(&self.password_file(), &password).map(|()| password)
    }

    /// Another key stays beside the new one, because it can be the last copy that opens some backups.
    pub(super) fn store_key(&self, key: &str) -> Result<(), CliError> {
        match read(&self.key_file())? {
            Some(old) if old == key => return Ok(()),
            Some(old) => write(&self.dir.join(format!("secret-key.until-{}", time_for_names())), &old)?,
            None => {}
        }
        write(&self.key_file(), key)
    }
}

fn time_for_names() -> String {
    now().whole_seconds().replace([':', '-'], "")
}

fn read(path: &Path) -> Result<Option<String>, CliError> {
    match std::fs::read_to_string(path) {
        Ok(text) => Ok(Some(text.trim().to_owned()).filter(|text| !text.is_empty())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(source) => Err(CliError::Read { path: path.to_owned(), source }),
    }
}

fn write(path: &Path, text: &str) -> Result<(), CliError> {
    write_private(path, &format!("{}\n", text.trim_end())).map_err(|source| CliError::Write { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_another_cluster_is_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let records = Records::in_folder(dir.path());
        for key in ["first", "first", "second"] {
            records.store_key(key).unwrap();
        }
        let mut kept: Vec<_> = dir.path().read_dir().unwrap().map(|file| read(&file.unwrap().path()).unwrap().unwrap()).collect();
        kept.sort();
        assert_eq!((kept, read(&records.key_file()).unwrap()), (vec!["first".into(), "second".into()], Some("second".into())));
    }
}
