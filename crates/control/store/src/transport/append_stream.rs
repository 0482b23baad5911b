//! The stream of append requests to a follower.
//!
//! It limits the pending requests, so that each one carries many entries. If possible, it sends a new commit index together with
//! the next entries.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::raft::types::Types;

/// Maximum number of pending requests. New entries go into the next request. So on a busy cluster, a follower syncs and responds
/// once for many entries.
const WINDOW: usize = 2;
/// Longest delay of a commit index that has no new entries to go with.
const COMMIT_DELAY: Duration = Duration::from_millis(2);
/// Entries with a shorter distance are probably followed by more, so the commit index waits for them. After a single entry it is
/// sent immediately, which keeps single writes fast.
const BURST_GAP: Duration = Duration::from_millis(4);
/// After a caller has waited at a follower, commits are urgent for this time, because more callers are likely.
const URGENT_TIME: Duration = Duration::from_millis(100);

type Rpc = AppendEntriesRequest<Types>;

/// Limits the pending requests of a stream.
pub(crate) struct Window {
    slots: Semaphore,
    sent: AtomicU64,
    closed: CancellationToken,
}

impl Window {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { slots: Semaphore::new(WINDOW), sent: AtomicU64::new(0), closed: CancellationToken::new() })
    }

    /// A guard for the reader of the replies. Dropping it ends the requests.
    ///
    /// Dropping only the replies does not end the call while requests continue. With a full window, openraft would keep a log
    /// reader, and so the database, open until the connection breaks.
    pub(crate) fn close_guard(&self) -> DropGuard {
        self.closed.clone().drop_guard()
    }

    /// Number of sent requests.
    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Records a reply, which allows another request.
    pub(crate) fn answered(&self) {
        self.slots.add_permits(1);
    }
}

/// Whether callers wait at a follower: for a forwarded write, or for a read that needs an applied entry.
#[derive(Debug)]
pub(crate) struct CommitUrgency {
    waits: Notify,
    since: Instant,
    /// Time of the last waiting caller, in milliseconds after `since` plus one. 0 if there was none.
    last: AtomicU64,
}

impl CommitUrgency {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { waits: Notify::new(), since: Instant::now(), last: AtomicU64::new(0) })
    }

    /// Records a waiting caller, so that commits are sent immediately.
    pub(crate) fn flush_now(&self) {
        self.last.store(self.now(), Ordering::Relaxed);
        self.waits.notify_waiters();
    }

    fn is_urgent(&self) -> bool {
        let last = self.last.load(Ordering::Relaxed);
        last > 0 && u128::from(self.now() - last) < URGENT_TIME.as_millis()
    }

    fn now(&self) -> u64 {
        u64::try_from(self.since.elapsed().as_millis()).unwrap_or(u64::MAX - 1) + 1
    }
}

/// The requests of `input` in the order and at the time in which they are sent.
pub(crate) fn append_requests<S>(input: S, window: Arc<Window>, urgency: Arc<CommitUrgency>) -> impl Stream<Item = Rpc> + Send
where
    S: Stream<Item = Rpc> + Unpin + Send,
{
    AppendStream { input: Some(input), read_pending: false, window, urgency, pace: EntryPace::default() }.requests()
}

struct AppendStream<S> {
    /// None after the end of the stream.
    input: Option<S>,
    /// A read of the next request has started but not finished. It must continue, because it can hold the lock of the log
    /// reader, for which the next stream to this member and each purge wait.
    read_pending: bool,
    window: Arc<Window>,
    urgency: Arc<CommitUrgency>,
    pace: EntryPace,
}

/// The times of requests with entries.
#[derive(Default)]
struct EntryPace {
    last: Option<Instant>,
    is_burst: bool,
}

impl EntryPace {
    fn record_entries(&mut self, now: Instant) {
        self.is_burst = self.last.is_some_and(|last| now - last < BURST_GAP);
        self.last = Some(now);
    }
}

impl<S: Stream<Item = Rpc> + Unpin> AppendStream<S> {
    fn requests(self) -> impl Stream<Item = Rpc> {
        let left = self.window.closed.clone().cancelled_owned();
        let requests = stream::unfold(self, async |mut state| {
            let rpc = state.next().await?;
            Some((rpc, state))
        });
        requests.take_until(left)
    }

    async fn next(&mut self) -> Option<Rpc> {
        let mut rpc = self.next_in_window().await?;
        // The first request also checks whether the log of the follower matches, so it never waits.
        if rpc.entries.is_empty() && self.window.sent() > 0 && self.pace.is_burst && !self.urgency.is_urgent() {
            rpc = self.wait_for_entries(rpc).await;
        }
        if !rpc.entries.is_empty() {
            self.pace.record_entries(Instant::now());
        }
        self.window.sent.fetch_add(1, Ordering::Relaxed);
        Some(rpc)
    }

    /// Returns the next request when the window allows it. Entries that arrive until then are part of it.
    async fn next_in_window(&mut self) -> Option<Rpc> {
        // The end of the stream does not need a free slot.
        self.input.as_ref()?;
        let window = Arc::clone(&self.window);
        let (slot, started_read) = if self.read_pending {
            let (slot, rpc) = futures::join!(window.slots.acquire(), self.input());
            (slot, Some(rpc))
        } else {
            (window.slots.acquire().await, None)
        };
        slot.ok()?.forget();
        match started_read {
            Some(rpc) => rpc,
            None => self.input().await,
        }
    }

    async fn input(&mut self) -> Option<Rpc> {
        let input = self.input.as_mut()?;
        self.read_pending = true;
        let next = input.next().await;
        self.read_pending = false;
        if next.is_none() {
            self.input = None;
        }
        next
    }

    /// Returns the next request, which also contains the commit index. If none arrives in time, it returns `commit` alone.
    async fn wait_for_entries(&mut self, commit: Rpc) -> Rpc {
        let urgency = Arc::clone(&self.urgency);
        tokio::select! {
            biased;
            next = self.input() => next.unwrap_or(commit),
            () = urgency.waits.notified() => commit,
            () = sleep(COMMIT_DELAY) => commit,
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry;
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::UnboundedReceiverStream;

    use super::*;
    use crate::raft::types::{Entry, Vote, log_id};

    /// A request with the entry at `index`, or without entries.
    fn request(index: Option<u64>, committed: u64) -> Rpc {
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: None,
            entries: index.map(|index| Entry::new(log_id(1, index), EntryPayload::Blank)).into_iter().collect(),
            leader_commit: Some(log_id(1, committed)),
        }
    }

    struct Rig {
        input: mpsc::UnboundedSender<Rpc>,
        taken: Arc<AtomicU64>,
        window: Arc<Window>,
        urgency: Arc<CommitUrgency>,
        output: stream::BoxStream<'static, Rpc>,
    }

    impl Rig {
        /// A stream that has sent two requests in quick succession.
        fn busy() -> Self {
            // A time in the future makes the distance short, even if the test is slow.
            let last = Instant::now() + Duration::from_hours(1);
            Self::after(EntryPace { last: Some(last), is_burst: false })
        }

        /// A stream that has sent its first request.
        fn after_first() -> Self {
            Self::after(EntryPace::default())
        }

        fn after(pace: EntryPace) -> Self {
            let (input, requests) = mpsc::unbounded_channel();
            let (window, urgency) = (Window::new(), CommitUrgency::new());
            let taken = Arc::<AtomicU64>::default();
            let takes = Arc::clone(&taken);
            let requests = UnboundedReceiverStream::new(requests).inspect(move |_| {
                takes.fetch_add(1, Ordering::Relaxed);
            });
            let (requests, started_read) = (Some(requests), false);
            let outgoing = AppendStream {
                input: requests,
                read_pending: started_read,
                window: Arc::clone(&window),
                urgency: Arc::clone(&urgency),
                pace,
            };
            let output = outgoing.requests().boxed();
            let mut rig = Self { input, taken, window, urgency, output };
            rig.put(Some(1), 0);
            assert!(rig.ready().is_some());
            rig.window.answered();
            rig
        }

        fn put(&self, index: Option<u64>, committed: u64) {
            self.input.send(request(index, committed)).unwrap();
        }

        /// The request that is sent now, if there is one.
        fn ready(&mut self) -> Option<Rpc> {
            self.output.next().now_or_never().flatten()
        }
    }

    #[tokio::test]
    async fn requests_in_flight_are_limited_to_the_window() {
        let mut rig = Rig::after_first();
        (2..9).for_each(|index| rig.put(Some(index), 0));
        for _ in 0..WINDOW {
            assert!(rig.ready().is_some());
        }
        assert!(rig.ready().is_none());
        rig.window.answered();
        assert!(rig.ready().is_some());
        assert_eq!(rig.window.sent(), 2 + WINDOW as u64);
    }

    #[tokio::test]
    async fn a_commit_is_sent_with_the_next_entries() {
        let mut rig = Rig::busy();
        rig.put(None, 2);
        assert!(rig.ready().is_none());
        rig.put(Some(3), 2);
        assert_eq!(rig.ready().map(|sent| sent.entries.len()), Some(1));
        assert_eq!(rig.window.sent(), 2, "one message contains both");
    }

    #[tokio::test]
    async fn a_commit_is_sent_alone_without_further_entries() {
        let mut rig = Rig::busy();
        rig.put(None, 2);
        assert_eq!(rig.output.next().await.map(|sent| sent.entries.len()), Some(0));
        rig.put(None, 3);
        drop(rig.input);
        assert!(rig.output.next().await.is_some(), "the last request before the end");
        assert!(rig.output.next().await.is_none());
    }

    #[tokio::test]
    async fn the_commit_of_an_isolated_write_is_sent_immediately() {
        let mut rig = Rig::after_first();
        rig.put(None, 1);
        assert!(rig.ready().is_some());
    }

    #[test]
    fn entries_within_the_interval_count_as_a_burst() {
        let (mut pace, begin) = (EntryPace::default(), Instant::now());
        let close = [0, 3, 7, 30].map(|millis| {
            pace.record_entries(begin + Duration::from_millis(millis));
            pace.is_burst
        });
        assert_eq!(close, [false, true, false, false]);
    }

    #[tokio::test]
    async fn an_awaited_commit_is_sent_immediately() {
        let mut rig = Rig::busy();
        rig.urgency.flush_now();
        rig.put(None, 1);
        assert!(rig.ready().is_some());
    }

    #[tokio::test]
    async fn a_pending_request_is_read_while_the_window_is_full() {
        let mut rig = Rig::busy();
        rig.put(Some(2), 1);
        assert!(rig.ready().is_some());
        rig.put(None, 1);
        assert!(rig.ready().is_none(), "the commit waits for the next request");
        rig.urgency.flush_now();
        assert!(rig.ready().is_some());
        rig.put(Some(3), 1);
        assert!(rig.ready().is_none(), "the window is full");
        assert_eq!(rig.taken.load(Ordering::Relaxed), 4, "the stream has read the request");
        rig.window.answered();
        assert_eq!(rig.ready().map(|sent| sent.entries.len()), Some(1));
    }

    #[tokio::test]
    async fn requests_end_when_the_response_stream_is_dropped() {
        let mut rig = Rig::after_first();
        let reader = rig.window.close_guard();
        (2..9).for_each(|index| rig.put(Some(index), 0));
        while rig.ready().is_some() {}
        drop(reader);
        assert!(rig.output.next().await.is_none(), "the stream ends although the window is full");
        let mut rig = Rig::after_first();
        drop(rig.window.close_guard());
        assert!(rig.output.next().await.is_none(), "the stream ends while it waits for a request");
    }

    #[tokio::test]
    async fn a_new_waiter_flushes_a_commit() {
        let mut rig = Rig::busy();
        rig.put(None, 1);
        assert!(rig.ready().is_none());
        rig.urgency.flush_now();
        assert!(rig.ready().is_some());
    }
}
