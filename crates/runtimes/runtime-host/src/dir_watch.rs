//! Detects changes of files in directories.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;

use rustix::fs::inotify;
use rustix::io::Errno;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Polling interval when the kernel provides no notifications.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Watches directories.
pub struct DirWatch(Option<AsyncFd<OwnedFd>>);

impl DirWatch {
    /// Watches these directories for files that are created, written or moved into them. If no inotify watch is available, it
    /// polls.
    pub fn new<'a>(dirs: impl IntoIterator<Item = &'a Path>) -> Self {
        Self(watch(dirs).ok())
    }

    /// Polls, and so needs no inotify instance.
    pub(crate) const fn polling() -> Self {
        Self(None)
    }

    /// Waits for a possible change. It also returns regularly without a change.
    pub async fn changed(&self) {
        let Some(changes) = &self.0 else { return tokio::time::sleep(POLL_INTERVAL).await };
        // A removed directory causes no event, so the wait needs a timeout.
        if let Ok(Ok(mut guard)) = tokio::time::timeout(POLL_INTERVAL * 10, changes.readable()).await {
            drain(changes.get_ref());
            guard.clear_ready();
        }
    }
}

/// The kernel closes an inotify instance only after a grace period of several milliseconds, which must not block a task.
impl Drop for DirWatch {
    fn drop(&mut self) {
        if let Some((changes, runtime)) = self.0.take().zip(tokio::runtime::Handle::try_current().ok()) {
            let descriptor = changes.into_inner();
            runtime.spawn_blocking(move || drop(descriptor));
        }
    }
}

fn watch<'a>(dirs: impl IntoIterator<Item = &'a Path>) -> io::Result<AsyncFd<OwnedFd>> {
    let fd = inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC)?;
    let kinds = inotify::WatchFlags::MODIFY | inotify::WatchFlags::CREATE | inotify::WatchFlags::MOVED_TO;
    for dir in dirs {
        inotify::add_watch(&fd, dir, kinds)?;
    }
    watch_readable(fd)
}

/// Registers a descriptor, so that a task can wait until it is readable.
///
/// # Errors
/// When it is called outside an async runtime, or when the descriptor does not support waiting.
#[expect(deprecated, reason = "the replacement is unsafe and requires a guarantee that OwnedFd already gives")]
pub fn watch_readable(fd: OwnedFd) -> io::Result<AsyncFd<OwnedFd>> {
    AsyncFd::with_interest(fd, Interest::READABLE)
}

fn drain(fd: &OwnedFd) {
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut events = inotify::Reader::new(fd, &mut buffer);
    loop {
        match events.next() {
            Ok(_) | Err(Errno::INTR) => {}
            Err(_) => return,
        }
    }
}
