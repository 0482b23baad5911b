//! The heartbeats of one session: which ones are answered, and which ones the agent may omit.

use std::collections::VecDeque;
use std::time::Duration;

use ring_proto::agent::v1::{Heartbeat, HeartbeatReply};

use crate::session::last_heartbeat::{LastHeartbeat, SinceBoot, since_boot};

/// Number of unanswered heartbeats that closes the session.
pub(super) const MAX_MISSED_HEARTBEATS: usize = 3;

#[derive(Default)]
pub(super) struct Heartbeats {
    answered: u64,
    /// Send times of the unanswered heartbeats.
    open: VecDeque<SinceBoot>,
    /// The length of a pause in heartbeats, and the part of it that has passed.
    pub(super) may_skip: u32,
    skipped: u32,
    /// Longer ones include queues, so the shortest one shows the distance to the control node.
    round_trip: Option<Duration>,
}

impl Heartbeats {
    /// The first heartbeat is due at once. The pause of the previous session applies until its reply.
    pub(super) fn with_pause(may_skip: u32) -> Self {
        Self { may_skip, skipped: may_skip, ..Self::default() }
    }

    pub(super) fn unanswered(&self) -> usize {
        self.open.len()
    }

    pub(super) const fn has_answer(&self) -> bool {
        self.answered > 0
    }

    /// Returns true if the agent may omit the heartbeat that is due. This does not depend on the answers: more heartbeats
    /// and an earlier end of the session would add to the load of a slow control node.
    pub(super) fn skip(&mut self) -> bool {
        let skips = self.skipped < self.may_skip;
        self.skipped += u32::from(skips);
        skips
    }

    pub(super) fn send(&mut self, now: SinceBoot) -> Heartbeat {
        self.open.push_back(now);
        self.skipped = 0;
        let round_trip_ms = self.round_trip.unwrap_or_default().as_millis() as u32;
        Heartbeat { sequence: self.answered + self.open.len() as u64, round_trip_ms, ..Heartbeat::default() }
    }

    /// Records a contact with the cluster, unless the control node has no leader.
    pub(super) fn record_reply(&mut self, reply: &HeartbeatReply, last: &LastHeartbeat) {
        if let Some(sent) = self.receive(reply, since_boot())
            && !reply.no_leader
        {
            last.record_answer(sent);
        }
    }

    /// A reply also answers all earlier heartbeats. Returns the send time of the newest one that was still open.
    fn receive(&mut self, reply: &HeartbeatReply, now: SinceBoot) -> Option<SinceBoot> {
        let count = reply.sequence.saturating_sub(self.answered).min(self.open.len() as u64);
        let sent = self.open.drain(..count as usize).next_back()?;
        self.answered += count;
        self.may_skip = reply.may_skip;
        self.round_trip = self.round_trip.into_iter().chain([now.saturating_sub(sent)]).min();
        Some(sent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_answers_all_earlier_heartbeats_and_sets_the_pause() {
        let (mut heartbeats, at) = (Heartbeats::default(), Duration::from_millis);
        let reply = |sequence| HeartbeatReply { sequence, may_skip: 2, ..HeartbeatReply::default() };
        assert_eq!([0, 10, 20].map(|time| heartbeats.send(at(time)).sequence), [1, 2, 3]);
        assert_eq!(heartbeats.receive(&reply(2), at(30)), Some(at(10)));
        assert_eq!(heartbeats.receive(&reply(1), at(31)), None);
        assert_eq!(heartbeats.receive(&reply(9), at(90)), Some(at(20)));
        assert_eq!([(); 3].map(|()| heartbeats.skip()), [true, true, false]);
        let next = heartbeats.send(at(100));
        assert_eq!((next.sequence, next.round_trip_ms, heartbeats.unanswered()), (4, 20, 1));
    }

    #[test]
    fn a_slow_control_node_gets_no_more_heartbeats() {
        let mut heartbeats = Heartbeats::with_pause(3);
        let mut tick = || (!heartbeats.skip()).then(|| heartbeats.send(Duration::ZERO)).is_some();
        assert_eq!((0..9).filter(|_| tick()).collect::<Vec<_>>(), [0, 4, 8]);
    }
}
