//! Resolves or examines host paths without blocking other work.
//!
//! A path on an unresponsive file system blocks its thread until the file system responds. An example is NFS without its server.
//! So each path has at most one thread, and later requests for this path wait for the same thread. These threads are not in the
//! pool of the async runtime, which also writes the ledger and would wait for them on shutdown.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::Shared;
use ring_support::threads;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Timeout of one path.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(10);

type Resolved<T> = Result<T, Arc<io::Error>>;

type Running<T> = Shared<oneshot::Receiver<Resolved<T>>>;

/// A blocking function of a path.
type Resolve<T> = dyn Fn(&Path) -> io::Result<T> + Send + Sync;

/// The default resolves all links of a path.
pub(crate) struct PathResolver<T = PathBuf> {
    resolve: Arc<Resolve<T>>,
    timeout: Duration,
    running: Arc<Mutex<HashMap<PathBuf, Running<T>>>>,
}

impl Default for PathResolver {
    fn default() -> Self {
        Self::new(std::path::Path::canonicalize, TIMEOUT)
    }
}

impl<T: Clone + Send + Sync + 'static> PathResolver<T> {
    pub(crate) fn new(resolve: impl Fn(&Path) -> io::Result<T> + Send + Sync + 'static, timeout: Duration) -> Self {
        Self { resolve: Arc::new(resolve), timeout, running: Arc::default() }
    }

    /// Calls the function for a path. Returns [`io::ErrorKind::TimedOut`] if the file system does not respond.
    pub(crate) async fn resolve(&self, path: &Path) -> Resolved<T> {
        let running = self.join_or_begin(path)?;
        let stopped = |_| Err(Arc::new(io::Error::other("the thread for this path has failed")));
        timeout(self.timeout, running).await.map_or_else(
            |_| {
                let message = format!("its file system does not respond for {} seconds", self.timeout.as_secs());
                Err(Arc::new(io::Error::new(io::ErrorKind::TimedOut, message)))
            },
            |resolved| resolved.unwrap_or_else(stopped),
        )
    }

    fn join_or_begin(&self, path: &Path) -> Result<Running<T>, Arc<io::Error>> {
        let mut all = ring_support::lock(&self.running);
        if let Some(running) = all.get(path) {
            return Ok(running.clone());
        }
        let (resolve, running, own) = (Arc::clone(&self.resolve), Arc::clone(&self.running), path.to_owned());
        let receiver = threads::start("host-path", move || {
            let resolved = resolve(&own).map_err(Arc::new);
            ring_support::lock(&running).remove(&own);
            resolved
        })?;
        let receiver = receiver.shared();
        all.insert(path.to_owned(), receiver.clone());
        Ok(receiver)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test]
    async fn a_hung_path_has_one_thread_and_does_not_delay_other_paths() {
        let threads = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&threads);
        let resolver = PathResolver::new(
            move |path| {
                counted.fetch_add(1, Ordering::SeqCst);
                while path == Path::new("/hung") {
                    std::thread::park();
                }
                Ok(path.to_owned())
            },
            Duration::from_millis(1),
        );
        for _ in 0..5 {
            assert_eq!(resolver.resolve(Path::new("/hung")).await.unwrap_err().kind(), io::ErrorKind::TimedOut);
        }
        let resolver = PathResolver { timeout: TIMEOUT, ..resolver };
        assert_eq!(resolver.resolve(Path::new("/other")).await.unwrap(), Path::new("/other"));
        assert_eq!(resolver.resolve(Path::new("/other")).await.unwrap(), Path::new("/other"));
        assert_eq!(threads.load(Ordering::SeqCst), 3, "one thread for the hung path, and one for each finished request");
    }
}
