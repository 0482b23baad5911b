//! A separate thread pool for API connections above a small number.
//!
//! The main runtime serves the first connections, which is fastest for a single client. Many clients would delay its other tasks:
//! log replication, heartbeats and agent sessions. So a separate runtime serves all further connections.

use std::future::Future;
use std::sync::OnceLock;

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::task::TaskTracker;

/// Number of connections that the main runtime serves.
const MAIN_RUNTIME_CONNECTIONS: usize = 16;

/// The separate runtime, with as many threads as the main runtime. The first connection above the number starts it.
#[derive(Default)]
pub(super) struct ApiRuntime {
    runtime: OnceLock<Option<Runtime>>,
}

impl ApiRuntime {
    /// Serves a connection and adds it to the `open` connections.
    pub(super) fn spawn<F, S>(&self, tcp: TcpStream, open: &TaskTracker, serve: S)
    where
        S: FnOnce(TcpStream) -> F,
        F: Future<Output = ()> + Send + 'static,
    {
        let Some(threads) = (open.len() >= MAIN_RUNTIME_CONNECTIONS).then(|| self.threads()).flatten() else {
            open.spawn(serve(tcp));
            return;
        };
        // A socket belongs to the runtime that registered it. So it is registered again in the new runtime.
        let _context = threads.enter();
        match tcp.into_std().and_then(TcpStream::from_std) {
            Ok(tcp) => drop(open.spawn_on(serve(tcp), threads)),
            Err(error) => tracing::warn!("failed to move a connection to the API runtime: {error}"),
        }
    }

    /// Returns `None` if the threads cannot be created.
    fn threads(&self) -> Option<&Handle> {
        let runtime = self.runtime.get_or_init(|| {
            let threads = Handle::current().metrics().num_workers();
            let built =
                ring_support::threads::runtime(Builder::new_multi_thread().worker_threads(threads).thread_name("ring-api"));
            built.inspect_err(|error| tracing::warn!("failed to start the API runtime: {error}")).ok()
        });
        runtime.as_ref().map(Runtime::handle)
    }
}

impl Drop for ApiRuntime {
    /// Does not wait for tasks, because the caller is asynchronous.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take().flatten() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::sync::mpsc;

    use super::*;

    /// Serves a connection next to `others` open connections, and returns the name of its thread.
    async fn serving_thread(runtime: &ApiRuntime, others: usize) -> String {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        let (sender, mut names) = mpsc::unbounded_channel();
        let open = TaskTracker::new();
        let _others: Vec<_> = (0..others).map(|_| open.token()).collect();
        runtime.spawn(server, &open, |mut tcp| async move {
            // A received byte shows that the socket is registered in the runtime that serves it.
            let mut byte = [0];
            tcp.read_exact(&mut byte).await.unwrap();
            tcp.write_all(&byte).await.unwrap();
            sender.send(std::thread::current().name().unwrap_or_default().to_owned()).unwrap();
        });
        client.write_all(b"x").await.unwrap();
        assert_eq!(client.read_u8().await.unwrap(), b'x');
        names.recv().await.unwrap()
    }

    #[tokio::test]
    async fn connections_above_the_threshold_use_a_separate_runtime() {
        let runtime = ApiRuntime::default();
        let own = std::thread::current().name().unwrap_or_default().to_owned();
        assert_eq!(serving_thread(&runtime, 0).await, own);
        assert_eq!(serving_thread(&runtime, MAIN_RUNTIME_CONNECTIONS - 1).await, own);
        assert_eq!(serving_thread(&runtime, MAIN_RUNTIME_CONNECTIONS).await, "ring-api");
    }

    #[tokio::test]
    async fn connections_end_with_the_runtime() {
        let (runtime, open) = (ApiRuntime::default(), TaskTracker::new());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        let others: Vec<_> = (0..MAIN_RUNTIME_CONNECTIONS).map(|_| open.token()).collect();
        runtime.spawn(server, &open, |tcp| async move {
            let _held = tcp;
            std::future::pending::<()>().await;
        });
        drop((runtime, others));
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0, "the connection must be closed");
        open.close();
        open.wait().await;
    }
}
