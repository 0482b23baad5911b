//! Limits the number of agents that have received new instances and have not claimed them yet.
//!
//! Messages and log entries cost more than the instances in them. While an agent waits for a ticket, its new instances accumulate
//! and then share one message, one claim and one report. See docs/design/agents.md#claim-window.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, Semaphore, oneshot};

use crate::ChangeNotifier;

/// Number of tickets on each control node.
const TICKETS: usize = 16;
/// Number of tickets while the planner has a backlog. An agent that waits now receives more instances in its message.
const BACKLOG_TICKETS: usize = 2;
/// A distant agent uses a part of a ticket, because its messages spend most of the time in the network and cause no load there.
const PARTS: usize = 32;
/// Each multiple of this round trip lets one more agent share a ticket.
const NEAR_MS: usize = 4;
/// The planner counts as having a backlog for this time after a full plan.
const BACKLOG_TIME: Duration = Duration::from_millis(800);
/// A backlog delays a session at most this long.
const MAX_BACKLOG_WAIT: Duration = Duration::from_secs(2);
/// A ticket becomes free after this time, so that slow or disconnected agents cannot block the others.
const TICKET_TIMEOUT: Duration = Duration::from_millis(100);

/// The tickets of one control node. Sessions get them in the order of their requests.
#[derive(Clone)]
pub struct ClaimWindow {
    /// The first session of the queue holds the lock.
    permits: Arc<Mutex<Arc<Semaphore>>>,
    notifier: ChangeNotifier,
    timeout: Duration,
}

impl ClaimWindow {
    /// Creates a window whose size depends on the plans that `notifier` sees.
    pub fn new(notifier: ChangeNotifier) -> Self {
        Self { permits: Arc::new(Mutex::new(Arc::new(Semaphore::new(TICKETS * PARTS)))), notifier, timeout: TICKET_TIMEOUT }
    }
}

/// The permits for one ticket, after the given wait in the queue and time since the last full plan.
fn ticket_cost(waited: Duration, since_full_plan: Option<Duration>, round_trip_ms: u32) -> usize {
    let has_backlog = since_full_plan.is_some_and(|time| time < BACKLOG_TIME);
    let tickets = if has_backlog && waited < MAX_BACKLOG_WAIT { TICKETS / BACKLOG_TICKETS } else { 1 };
    tickets * PARTS / (round_trip_ms as usize / NEAR_MS).clamp(1, PARTS)
}

/// A ticket of the window. Dropping it frees the ticket.
pub(super) struct Ticket {
    _release: oneshot::Sender<()>,
}

/// The request of one session for a ticket.
#[derive(Default)]
pub(super) struct TicketRequest {
    waiting: Option<oneshot::Receiver<Ticket>>,
    pub(super) round_trip_ms: u32,
}

impl TicketRequest {
    /// Joins the queue of the window, unless this request already waits.
    pub(super) fn enqueue(&mut self, window: &ClaimWindow) {
        self.waiting.get_or_insert_with(|| {
            let (grant, granted) = oneshot::channel();
            // A separate task enforces the timeout even if the session is blocked.
            tokio::spawn(lend_ticket(window.clone(), self.round_trip_ms, grant));
            granted
        });
    }

    /// Waits for the ticket, or forever without a request. A cancelled call keeps its place in the queue.
    pub(super) async fn granted(&mut self) -> Option<Ticket> {
        let Some(granted) = &mut self.waiting else { return std::future::pending().await };
        let ticket = granted.await.ok();
        self.waiting = None;
        ticket
    }
}

async fn lend_ticket(window: ClaimWindow, round_trip_ms: u32, grant: oneshot::Sender<Ticket>) {
    let queued = Instant::now();
    let permits = window.permits.lock().await;
    let cost = ticket_cost(queued.elapsed(), window.notifier.time_since_full_plan(), round_trip_ms);
    let _permit = Arc::clone(&permits).acquire_many_owned(cost as u32).await;
    drop(permits);
    let (release, released) = oneshot::channel();
    if grant.send(Ticket { _release: release }).is_ok() {
        let _ = tokio::time::timeout(window.timeout, released).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn request(window: &ClaimWindow) -> TicketRequest {
        let mut request = TicketRequest::default();
        request.enqueue(window);
        request
    }

    async fn wait_for_ticket(mut request: TicketRequest) -> Option<Ticket> {
        tokio::time::timeout(Duration::from_mins(1), request.granted()).await.expect("no ticket became free")
    }

    async fn take_all_tickets(window: &ClaimWindow) -> Vec<Option<Ticket>> {
        futures::future::join_all((0..TICKETS).map(|_| wait_for_ticket(request(window)))).await
    }

    #[test]
    fn a_backlog_narrows_the_window_for_a_limited_time() {
        let tickets = |waited, since_full_plan| TICKETS * PARTS / ticket_cost(waited, since_full_plan, 0);
        assert_eq!(tickets(Duration::ZERO, None), TICKETS);
        assert_eq!(tickets(Duration::ZERO, Some(Duration::ZERO)), BACKLOG_TICKETS);
        assert_eq!(tickets(Duration::ZERO, Some(BACKLOG_TIME)), TICKETS);
        assert_eq!(tickets(MAX_BACKLOG_WAIT, Some(Duration::ZERO)), TICKETS);
    }

    #[test]
    fn distant_agents_share_a_ticket() {
        let costs =
            [0, NEAR_MS as u32, 8 * NEAR_MS as u32, u32::MAX].map(|round_trip| ticket_cost(Duration::ZERO, None, round_trip));
        assert_eq!(costs, [PARTS, PARTS, PARTS / 8, 1]);
    }

    #[tokio::test]
    async fn a_freed_ticket_goes_to_the_oldest_open_session() {
        let window = ClaimWindow { timeout: Duration::from_hours(1), ..ClaimWindow::new(ChangeNotifier::default()) };
        let mut tickets = take_all_tickets(&window).await;
        let [closed, mut first, mut second] = [(); 3].map(|()| request(&window));
        tokio::task::yield_now().await;
        assert!(first.granted().now_or_never().is_none(), "the window is full");
        first.enqueue(&window);
        drop((closed, tickets.pop()));
        let ticket = wait_for_ticket(first).await;
        assert!(ticket.is_some() && second.granted().now_or_never().is_none());
    }

    #[tokio::test]
    async fn agents_that_never_claim_lose_their_tickets() {
        let window = ClaimWindow::new(ChangeNotifier::default());
        let _tickets = take_all_tickets(&window).await;
        assert!(wait_for_ticket(request(&window)).await.is_some());
    }
}
