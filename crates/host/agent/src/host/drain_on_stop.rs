//! Drains the node before the agent stops, if the configuration requests it or the host shuts down.

use std::time::Duration;

use ring_proto::agent::v1::{LeaveReply, LeaveRequest};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout_at};

/// Time between two requests for the number of remaining instances.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The drain is abandoned when no control node answers for this time.
const REPLY_TIMEOUT: Duration = Duration::from_secs(20);
/// Extra time after the deadline in which the remaining instances stop.
const STOP_GRACE: Duration = Duration::from_secs(30);

/// The latest answer of a control node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum DrainReply {
    #[default]
    Pending,
    Rejected(String),
    Remaining {
        left: u32,
        moving: u32,
    },
}

/// Connects the shutdown of the agent with its session, which sends the drain requests.
#[derive(Debug)]
pub(crate) struct DrainOnStop {
    /// [`REPLY_TIMEOUT`] and [`STOP_GRACE`]. Tests shorten them.
    timeouts: (Duration, Duration),
    request: watch::Sender<Option<LeaveRequest>>,
    reply: watch::Sender<(DrainReply, u64)>,
}

impl Default for DrainOnStop {
    fn default() -> Self {
        Self { timeouts: (REPLY_TIMEOUT, STOP_GRACE), request: watch::Sender::default(), reply: watch::Sender::default() }
    }
}

impl DrainOnStop {
    /// The request to send. The receiver sees it as changed, so that a new session repeats it.
    pub(crate) fn requests(&self) -> watch::Receiver<Option<LeaveRequest>> {
        let mut requests = self.request.subscribe();
        requests.mark_changed();
        requests
    }

    /// Requests a drain whose remaining instances have to stop after `within`.
    pub(crate) fn request_for_shutdown(&self, within: Duration) {
        self.request.send_replace(Some(LeaveRequest { within_ms: within.as_millis() as u64, shutdown: true }));
    }

    /// Waits for at most `within` until no worker moves and `is_busy` is false. Returns false if the cluster does not drain.
    pub(crate) async fn wait_moved(&self, within: Duration, is_busy: impl Fn() -> bool) -> bool {
        let (deadline, mut replies) = (Instant::now() + within, self.reply.subscribe());
        loop {
            if !matches!(tokio::time::timeout(self.timeouts.0 / 2, replies.changed()).await, Ok(Ok(()))) {
                tracing::warn!("no control node answers; the instances stop without a drain");
                return false;
            }
            let DrainReply::Remaining { moving, .. } = replies.borrow_and_update().0 else { return false };
            if (moving == 0 && !is_busy()) || Instant::now() >= deadline {
                return true;
            }
        }
    }

    /// Processes the answer of a control node.
    pub(crate) fn handle_reply(&self, reply: LeaveReply) {
        if !reply.error.is_empty() {
            tracing::warn!(error = reply.error, "drain request not confirmed, retrying");
            return;
        }
        let drain_reply = if reply.refused.is_empty() {
            DrainReply::Remaining { left: reply.left, moving: reply.moving }
        } else {
            DrainReply::Rejected(reply.refused)
        };
        self.reply.send_modify(|(now, count)| (*now, *count) = (drain_reply, *count + 1));
    }

    /// Drains the node. Returns when it is empty, when the drain is rejected, or after `within` and the extra time.
    pub(crate) async fn drain(&self, within: Duration) {
        let (reply_timeout, grace) = self.timeouts;
        let deadline = Instant::now() + within + grace;
        self.request.send_replace(Some(LeaveRequest { within_ms: within.as_millis() as u64, shutdown: false }));
        let mut replies = self.reply.subscribe();
        let mut last_logged = None;
        loop {
            let reply_deadline = deadline.min(Instant::now() + reply_timeout);
            match timeout_at(reply_deadline, replies.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return,
                Err(_) if reply_deadline == deadline => {
                    tracing::warn!(?within, "drain timed out; the remaining instances keep running");
                    return;
                }
                Err(_) => {
                    tracing::warn!("drain abandoned: no control node answers; instances keep running");
                    return;
                }
            }
            let now = replies.borrow_and_update().0.clone();
            match now {
                DrainReply::Remaining { left: 0, .. } => {
                    tracing::info!("node drained");
                    return;
                }
                DrainReply::Rejected(reason) => {
                    tracing::warn!(why = reason, "drain rejected; instances keep running");
                    return;
                }
                DrainReply::Remaining { left, .. } if last_logged != Some(left) => {
                    tracing::info!(left, "draining the node");
                    last_logged = Some(left);
                }
                DrainReply::Remaining { .. } | DrainReply::Pending => {}
            }
        }
    }
}

/// Sleeps until `next`, or forever without it.
pub(crate) async fn sleep_until_poll(next: Option<Instant>) {
    match next {
        Some(at) => sleep_until(at).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    fn left(left: u32) -> LeaveReply {
        LeaveReply { left, ..LeaveReply::default() }
    }

    fn refused(why: &str) -> LeaveReply {
        LeaveReply { refused: why.to_owned(), ..LeaveReply::default() }
    }

    /// Number of replies after which the drain ended. None: it is still running.
    async fn taken(leave: &DrainOnStop, within: Duration, replies: &[LeaveReply]) -> Option<usize> {
        let mut waiting = std::pin::pin!(leave.drain(within));
        for (count, reply) in replies.iter().enumerate() {
            tokio::select! {
                biased;
                () = &mut waiting => return Some(count),
                () = std::future::ready(()) => {}
            }
            assert_eq!(*leave.requests().borrow(), Some(LeaveRequest { within_ms: within.as_millis() as u64, shutdown: false }));
            leave.handle_reply(reply.clone());
        }
        tokio::select! {
            biased;
            () = &mut waiting => Some(replies.len()),
            () = std::future::ready(()) => None,
        }
    }

    #[tokio::test]
    async fn the_drain_ends_when_it_is_complete_or_rejected() {
        let undecided = LeaveReply { error: "no quorum".to_owned(), ..LeaveReply::default() };
        let all = [left(2), undecided, left(2), left(1), left(0), left(0)];
        assert_eq!(taken(&DrainOnStop::default(), HOUR, &all).await, Some(5));
        assert_eq!(taken(&DrainOnStop::default(), HOUR, &all[..4]).await, None);
        assert_eq!(taken(&DrainOnStop::default(), HOUR, &[refused("level"), left(1)]).await, Some(1));
    }

    #[tokio::test]
    async fn the_drain_ends_without_replies_or_at_its_timeout() {
        let (short, long) = (Duration::from_millis(20), Duration::from_hours(1));
        let silent = DrainOnStop { timeouts: (short, long), ..DrainOnStop::default() };
        assert_eq!(taken(&silent, HOUR, &[left(1)]).await, None);
        silent.drain(HOUR).await;
        let over = DrainOnStop { timeouts: (long, short), ..DrainOnStop::default() };
        over.drain(short).await;
    }
}
