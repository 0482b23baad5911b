//! The threads that keep Raft and the handshakes apart from sessions and requests. See docs/design/raft.md#overload.

use std::io;
use std::thread::JoinHandle;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

pub(super) struct Threads {
    pub(super) raft: AsyncThread,
    pub(super) handshakes: AsyncThread,
}

impl Threads {
    pub(super) fn start() -> io::Result<Self> {
        Ok(Self { raft: AsyncThread::start("ring-raft")?, handshakes: AsyncThread::start("ring-handshakes")? })
    }
}

/// A thread with its own runtime. Dropping it ends the tasks of this runtime, and waits until they have released their files.
pub(super) struct AsyncThread {
    pub(super) handle: Handle,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl AsyncThread {
    fn start(name: &str) -> io::Result<Self> {
        let runtime = ring_support::threads::runtime(Builder::new_current_thread().thread_name(format!("{name}-io")))?;
        let (handle, (stop, stopped)) = (runtime.handle().clone(), oneshot::channel());
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || drop(runtime.block_on(stopped)))?;
        Ok(Self { handle, running: Some((stop, thread)) })
    }

    /// Runs `work` on this thread. All tasks and sockets that it creates stay there.
    pub(super) async fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        // The runtime lives as long as `self`, so only a panic ends the task early.
        self.handle.spawn(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }
}

impl Drop for AsyncThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}
