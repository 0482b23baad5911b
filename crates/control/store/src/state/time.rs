//! The cluster time: the clock of the leader, but never before the latest log entry.

use std::time::Instant;

use ring_types::Timestamp;

use crate::lock::Mutex;

/// While the log is ahead of the clock, the cluster time loses one part in this many.
const SLOWDOWN: u32 = 8;

/// The time for log entries and decisions of a leader.
///
/// A leader with a fast clock leaves log entries with future times. If the next leader stopped its time until then, all timers
/// would stop, such as backoffs and time limits. So the time continues from the latest entry, one eighth slower than real time.
/// This ends when the clock of the host has caught up. The time never runs faster, so that no timeout expires early.
#[derive(Default)]
pub(crate) struct ClusterTime(Mutex<ClockState>);

#[derive(Default)]
struct ClockState {
    /// The latest returned time. The next one is never before it, even if no log entry uses it.
    last: Timestamp,
    ahead: Option<ClockLag>,
}

/// The log was ahead of the clock.
#[derive(Clone, Copy, Debug)]
struct ClockLag {
    /// When this was observed.
    seen: Instant,
    /// Time of the latest log entry at that moment.
    latest: Timestamp,
}

impl ClockLag {
    fn at(self, now: Instant) -> Timestamp {
        let passed = now.saturating_duration_since(self.seen);
        self.latest + (passed / SLOWDOWN * (SLOWDOWN - 1)).into()
    }
}

impl ClusterTime {
    /// The current cluster time. `latest` is the time of the latest known log entry.
    pub(crate) fn now(&self, latest: Timestamp) -> Timestamp {
        self.at(ring_support::now(), Instant::now(), latest)
    }

    fn at(&self, wall: Timestamp, steady: Instant, latest: Timestamp) -> Timestamp {
        let mut inner = self.0.lock();
        let latest = latest.max(inner.last);
        // Another leader with a faster clock may have added entries.
        let from = inner.ahead.filter(|ahead| ahead.at(steady) >= latest).unwrap_or(ClockLag { seen: steady, latest });
        let slow = from.at(steady);
        inner.ahead = (wall < slow).then_some(from);
        inner.last = wall.max(slow);
        inner.last
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const LATEST: Timestamp = Timestamp(1_000_000);

    #[test]
    fn time_follows_the_host_clock_while_it_is_ahead_of_the_log() {
        let (time, begun) = (ClusterTime::default(), Instant::now());
        assert_eq!(time.at(Timestamp(1_000_500), begun, LATEST), Timestamp(1_000_500));
        assert_eq!(time.at(LATEST, begun, LATEST), Timestamp(1_000_500), "the time never goes back");
        assert_eq!(ClusterTime::default().at(LATEST, begun, LATEST), LATEST);
    }

    #[test]
    fn time_slows_until_the_host_clock_reaches_the_log() {
        let (time, begun) = (ClusterTime::default(), Instant::now());
        // The clock is five minutes behind. Each step takes one second, and the latest entry has the previous time.
        let mut latest = LATEST;
        let mut caught_up = None;
        for second in 0..3600_u64 {
            let wall = Timestamp(LATEST.0 - 300_000 + 1000 * second as i64);
            let now = time.at(wall, begun + Duration::from_secs(second), latest);
            assert!(now >= latest, "the time went back from {latest} to {now}");
            if now == wall && caught_up.is_none() {
                caught_up = Some(second);
            } else if caught_up.is_none() {
                assert_eq!(now, Timestamp(LATEST.0 + 875 * second as i64));
            }
            latest = now;
        }
        assert_eq!(caught_up, Some(8 * 300), "the clock catches up by one eighth");
    }

    #[test]
    fn entries_of_a_faster_leader_are_followed() {
        let (time, begun) = (ClusterTime::default(), Instant::now());
        let wall = Timestamp(0);
        assert_eq!(time.at(wall, begun, LATEST), LATEST);
        let later = begun + Duration::from_secs(8);
        assert_eq!(time.at(wall, later, Timestamp(1_100_000)), Timestamp(1_100_000));
        assert_eq!(time.at(wall, later + Duration::from_secs(8), LATEST), Timestamp(1_107_000));
    }

    #[test]
    fn a_clock_correction_does_not_reverse_time() {
        let (time, begun) = (ClusterTime::default(), Instant::now());
        assert_eq!(time.at(Timestamp(0), begun, LATEST), LATEST);
        let later = begun + Duration::from_secs(80);
        assert_eq!(time.at(Timestamp(0), later, LATEST), Timestamp(1_070_000));
        // This is after the latest entry, but before the last returned time.
        assert_eq!(time.at(Timestamp(1_050_000), later, LATEST), Timestamp(1_070_000));
        assert_eq!(time.at(Timestamp(1_080_000), later, LATEST), Timestamp(1_080_000));
    }
}
