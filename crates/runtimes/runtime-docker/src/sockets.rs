//! Finds the socket of an engine that may start after the agent.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use tokio::net::UnixStream;

/// The sockets where an engine may listen. The first one that accepts a connection stays selected, because another engine would
/// not have the containers. Clones share the selection.
#[derive(Clone, Debug, Default)]
pub struct SocketSearch {
    candidates: Vec<PathBuf>,
    selected: Arc<OnceLock<PathBuf>>,
}

impl SocketSearch {
    /// Creates a search that prefers earlier candidates.
    pub fn new(candidates: Vec<PathBuf>) -> Self {
        Self { candidates, selected: Arc::default() }
    }

    /// The selected socket, else the first one that exists, else the first one. None without candidates.
    pub(crate) fn socket(&self) -> Option<&Path> {
        let existing = || self.candidates.iter().find(|path| path.exists());
        self.selected.get().or_else(existing).or(self.candidates.first()).map(PathBuf::as_path)
    }

    /// Whether an engine has accepted a connection.
    pub(crate) fn has_selected(&self) -> bool {
        self.selected.get().is_some()
    }

    /// Selects a socket, unless one is selected or none has a listener.
    pub(crate) async fn select(&self) {
        for path in &self.candidates {
            if self.has_selected() {
                return;
            }
            // The queue of a frozen engine fills up. A blocking connection attempt would then wait without an end.
            if UnixStream::connect(path).await.err().is_none_or(|error| error.kind() == ErrorKind::WouldBlock) {
                self.selected.get_or_init(|| path.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[tokio::test]
    async fn the_first_socket_with_a_listener_stays_selected() {
        let dir = tempfile::tempdir().unwrap();
        let (first, second) = (dir.path().join("first"), dir.path().join("second"));
        let search = SocketSearch::new(vec![first.clone(), second.clone()]);
        search.select().await;
        assert_eq!(search.socket(), Some(&*first));
        std::fs::write(&first, "").unwrap();
        search.select().await;
        let _second = UnixListener::bind(&second).unwrap();
        search.select().await;
        std::fs::remove_file(&first).unwrap();
        let _first = UnixListener::bind(&first).unwrap();
        search.select().await;
        assert_eq!(search.socket(), Some(&*second));
    }
}
