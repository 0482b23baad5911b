//! Sends a view and its updates to a daemon.

use std::io;
use std::sync::Mutex;

use ring_support::lock;
use ring_types::ingress::{IngressUpdate, IngressView};
use ring_types::network::{NetworkUpdate, NetworkView};
use serde::Serialize;
use serde::de::IgnoredAny;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use crate::{Connection, Watchdog};

/// The complete view replaces a longer queue of updates.
const MAX_QUEUED: usize = 1024;

/// The data that a daemon needs.
pub trait View: Default {
    /// A complete view, or its changes.
    type Update: Clone;

    /// Applies an update.
    fn change(&mut self, update: Self::Update);

    /// The update that creates this view.
    fn complete(&self) -> Self::Update;
}

impl View for NetworkView {
    type Update = NetworkUpdate;

    fn change(&mut self, update: NetworkUpdate) {
        self.apply(update);
    }

    fn complete(&self) -> NetworkUpdate {
        self.to_update()
    }
}

impl View for IngressView {
    type Update = IngressUpdate;

    fn change(&mut self, update: IngressUpdate) {
        self.apply(update);
    }

    fn complete(&self) -> IngressUpdate {
        self.to_update()
    }
}

/// A view, and the updates that one daemon has not received.
pub struct Feed<V: View> {
    outbox: Mutex<Outbox<V>>,
    changed: Notify,
}

struct Outbox<V: View> {
    /// None before the first update. The daemon then keeps its own view.
    view: Option<V>,
    /// None if the daemon needs the complete view.
    queue: Option<Vec<V::Update>>,
}

impl<V: View> Default for Feed<V> {
    fn default() -> Self {
        Self { outbox: Mutex::new(Outbox { view: None, queue: None }), changed: Notify::new() }
    }
}

impl<V: View> Feed<V> {
    /// Adds an update without waiting.
    pub fn push(&self, update: V::Update) {
        let mut outbox = lock(&self.outbox);
        match &mut outbox.queue {
            Some(queue) if queue.len() < MAX_QUEUED => queue.push(update.clone()),
            queue => *queue = None,
        }
        outbox.view.get_or_insert_default().change(update);
        self.changed.notify_one();
    }

    /// Forgets the view and all updates.
    pub fn clear(&self) {
        *lock(&self.outbox) = Outbox { view: None, queue: None };
    }

    fn take(&self) -> Vec<V::Update> {
        let mut outbox = lock(&self.outbox);
        let queue = outbox.queue.replace(Vec::new());
        queue.unwrap_or_else(|| outbox.view.iter().map(V::complete).collect())
    }

    /// Sends the view and all updates until an error. The error is `TimedOut` if the daemon does not read, or does not answer `check`.
    pub async fn send<R: Serialize>(
        &self,
        connection: &mut Connection,
        request: fn(V::Update) -> R,
        check: R,
        watchdog: Watchdog,
    ) -> io::Error {
        lock(&self.outbox).queue = None;
        let mut due = Instant::now() + watchdog.period;
        loop {
            let round = async {
                for update in self.take() {
                    watchdog.limit(connection.send(&request(update))).await?;
                }
                tokio::select! {
                    () = self.changed.notified() => {}
                    ended = connection.receive::<()>() => ended?,
                    () = sleep_until(due) => {
                        watchdog.limit(connection.send(&check)).await?;
                        watchdog.limit(connection.receive::<IgnoredAny>()).await?;
                        due = Instant::now() + watchdog.period;
                    }
                }
                Ok::<(), io::Error>(())
            };
            if let Err(error) = round.await {
                return error;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn no_view_precedes_the_first_update_and_the_queue_is_bounded() {
        let feed = Feed::<IngressView>::default();
        assert!(feed.take().is_empty());
        for _ in 0..=MAX_QUEUED {
            feed.push(IngressUpdate::default());
        }
        assert_eq!(feed.take(), [IngressView::default().to_update()]);
    }

    #[tokio::test]
    async fn a_silent_daemon_is_detected() {
        let (ours, _theirs) = tokio::net::UnixStream::pair().unwrap();
        let watchdog = Watchdog { period: Duration::ZERO, seconds: 1 };
        let error = Feed::<IngressView>::default().send(&mut Connection::new(ours), Some, None, watchdog).await;
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
