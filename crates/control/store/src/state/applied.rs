//! The applied index of this member. Each waiting task is notified once, when its log entry is applied.

use std::collections::BTreeMap;

use tokio::sync::oneshot;

use crate::lock::Mutex;

/// The last applied index, with the tasks that wait for a later one.
#[derive(Debug)]
pub(crate) struct AppliedIndex(Mutex<Waiters>);

#[derive(Debug)]
struct Waiters {
    index: u64,
    waiting: BTreeMap<WaiterKey, oneshot::Sender<()>>,
    next: u64,
}

/// The awaited index and a unique number.
type WaiterKey = (u64, u64);

/// Removes a waiting task when it is cancelled.
struct Waiter<'a> {
    list: &'a AppliedIndex,
    place: WaiterKey,
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.list.0.lock().waiting.remove(&self.place);
    }
}

impl AppliedIndex {
    pub(crate) const fn new(index: u64) -> Self {
        Self(Mutex::new(Waiters { index, waiting: BTreeMap::new(), next: 0 }))
    }

    /// Records that all entries up to `index` are applied.
    pub(crate) fn advance(&self, index: u64) {
        let reached = {
            let mut inner = self.0.lock();
            inner.index = index;
            let later = inner.waiting.split_off(&(index + 1, 0));
            std::mem::replace(&mut inner.waiting, later)
        };
        for waiter in reached.into_values() {
            // The task may have been cancelled.
            let _ = waiter.send(());
        }
    }

    /// Waits until `index` is applied. The caller has to limit the time.
    pub(crate) async fn wait_for(&self, index: u64) {
        let (place, reached) = {
            let mut inner = self.0.lock();
            if inner.index >= index {
                return;
            }
            let (sender, reached) = oneshot::channel();
            let place = (index, inner.next);
            inner.next += 1;
            inner.waiting.insert(place, sender);
            (place, reached)
        };
        let _waiter = Waiter { list: self, place };
        // The sender is never dropped without sending.
        let _ = reached.await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn waiters_wake_when_their_entry_is_applied() {
        let applied = AppliedIndex::new(4);
        assert!(applied.wait_for(4).now_or_never().is_some(), "the entry is already applied");
        let mut waits = [5, 6, 6, 9].map(|index| Box::pin(applied.wait_for(index)));
        for wait in &mut waits {
            assert!(wait.now_or_never().is_none());
        }
        applied.advance(6);
        let done = waits.each_mut().map(|wait| wait.now_or_never().is_some());
        assert_eq!(done, [true, true, true, false]);
    }

    #[tokio::test]
    async fn cancelled_waiters_are_removed() {
        let applied = AppliedIndex::new(0);
        assert!(applied.wait_for(7).now_or_never().is_none(), "the task is cancelled while it waits");
        assert!(applied.0.lock().waiting.is_empty());
    }
}
