//! A value in memory with a copy in a JSON file of the agent.

use std::fs::{self};
use std::io::{self};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use ring_support::files;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) struct SavedValue<T> {
    path: PathBuf,
    value: Mutex<T>,
    /// The content of the file. The lock keeps the writes in order.
    saved: Arc<tokio::sync::Mutex<T>>,
}

impl<T: Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + 'static> SavedValue<T> {
    /// Reads the file. A missing or unreadable file gives the default value.
    pub(crate) fn open(path: PathBuf) -> Self {
        let read = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice::<T>(&bytes)?));
        let value = read.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(path = %path.display(), %error, "cannot read a file of the agent; starting without its content");
            }
            T::default()
        });
        Self { path, saved: Arc::new(value.clone().into()), value: Mutex::new(value) }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        ring_support::lock(&self.value)
    }

    /// Writes the value to disk if it has changed. Logs an error and returns false when that fails.
    pub(crate) async fn save(&self) -> bool {
        let mut saved = Arc::clone(&self.saved).lock_owned().await;
        let (path, value) = (self.path.clone(), self.lock().clone());
        if *saved == value {
            return true;
        }
        // The thread keeps the lock, because it continues when the caller is cancelled.
        let written = tokio::task::spawn_blocking(move || replace(&path, &value).map(|()| *saved = value)).await;
        let written = written.unwrap_or_else(|error| Err(io::Error::other(error)));
        written
            .inspect_err(|error| tracing::warn!(path = %self.path.display(), %error, "cannot write a file of the agent"))
            .is_ok()
    }
}

pub(crate) fn replace(path: &Path, value: &impl Serialize) -> io::Result<()> {
    files::replace(path, &serde_json::to_vec(value)?)
}
