//! Stores data of instances that must not reach a disk: their environment, configs and secrets.
//!
//! The data is in memory and in files on tmpfs. After a restart, the agent can therefore start prepared instances and run
//! commands in running ones. Without a tmpfs, it cannot do that after a restart.

use std::collections::HashMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring_runtime::private_tmpfs;
use ring_support::lock;
use ring_types::InstanceId;
use rustix::fs::OFlags;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Bytes of a file, encoded as base64.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Content(pub Vec<u8>);

impl From<Content> for String {
    fn from(content: Content) -> Self {
        STANDARD.encode(content.0)
    }
}

impl TryFrom<String> for Content {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        STANDARD.decode(text).map(Self)
    }
}

/// The secret data of all instances.
pub struct SecretFiles<Kept> {
    memory: Mutex<HashMap<InstanceId, Kept>>,
    /// Private directory on tmpfs. None when there is no tmpfs.
    dir: Option<PathBuf>,
}

impl<Kept: Clone + Serialize + DeserializeOwned> SecretFiles<Kept> {
    /// Opens the store of a driver. Each driver uses its own name.
    pub fn open(name: &str) -> Self {
        let dir = private_tmpfs(name);
        if dir.is_none() {
            tracing::warn!("no tmpfs for secret files: after a restart, the agent cannot start prepared instances");
        }
        Self { memory: Mutex::default(), dir }
    }

    /// Stores the data of an instance.
    pub fn store(&self, instance: InstanceId, contents: Kept) {
        if let Some(path) = self.path(instance)
            && let Err(error) = write(&path, &contents)
        {
            tracing::warn!(%instance, %error, "cannot write the environment to tmpfs, keeping it in memory only");
        }
        lock(&self.memory).insert(instance, contents);
    }

    /// The data of an instance, also from an earlier run of the agent.
    pub fn get(&self, instance: InstanceId) -> Option<Kept> {
        let contents = lock(&self.memory).get(&instance).cloned();
        contents.or_else(|| serde_json::from_slice(&fs::read(self.path(instance)?).ok()?).ok())
    }

    /// Deletes the data of an instance.
    pub fn forget(&self, instance: InstanceId) {
        lock(&self.memory).remove(&instance);
        // The file usually does not exist.
        let _ = self.path(instance).map(fs::remove_file);
    }

    fn path(&self, instance: InstanceId) -> Option<PathBuf> {
        Some(self.dir.as_ref()?.join(instance.to_string()))
    }
}

fn write(path: &Path, contents: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_vec(contents)?;
    let no_follow = i32::try_from(OFlags::NOFOLLOW.bits()).unwrap_or_default();
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600).custom_flags(no_follow);
    options.open(path)?.write_all(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_contents_survive_a_restart_and_are_removed_everywhere() {
        let open = || SecretFiles::<Vec<Content>>::open("ring-vault-test");
        let first = open();
        if first.dir.is_none() {
            ring_guard::skip("this host has no tmpfs");
            return;
        }
        let instance: InstanceId = format!("{:032x}", u128::from(std::process::id()) << 64).parse().unwrap();
        let kept = vec![Content(vec![0, 255, 10])];
        first.store(instance, kept.clone());
        assert_eq!(open().get(instance), Some(kept));
        first.forget(instance);
        assert_eq!(first.get(instance), None);
        assert_eq!(open().get(instance), None);
    }
}
