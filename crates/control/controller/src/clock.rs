//! Measures the age of heartbeats, and detects pauses of this process and jumps of the cluster time.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use ring_types::{Span, Timestamp};

/// The time since the first call. The system clock can jump forward and back between two checks, and would leave times that it
/// reaches only much later.
pub(crate) fn steady_clock() -> Timestamp {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    Timestamp(0) + Span::from(START.elapsed())
}

/// The steady clock and the cluster time, read together. The cluster time keeps a jump, also if the system clock has returned.
#[derive(Clone, Copy)]
pub(crate) struct ClockSample {
    pub(crate) steady: Timestamp,
    pub(crate) cluster: Timestamp,
}

/// An event after which an expired timer proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockJump {
    /// This process did not run for this time.
    ProcessPaused(Span),
    /// The cluster time jumped forward by this time. It never goes back.
    ClockAdjusted(Span),
}

impl ClockSample {
    pub(crate) fn new(cluster: Timestamp) -> Self {
        Self { steady: steady_clock(), cluster }
    }

    /// Converts a time of the steady clock.
    pub(crate) fn to_cluster_time(self, steady: Timestamp) -> Timestamp {
        steady + self.cluster.since(self.steady)
    }

    /// Returns the jump between this sample and `next`. A jump of at most `bound` does not count.
    pub(crate) fn detect_jump(self, next: Self, bound: Duration) -> Option<ClockJump> {
        let (passed, jump) = (next.steady.since(self.steady), next.cluster.since(self.to_cluster_time(next.steady)));
        if jump.duration() > bound {
            return Some(ClockJump::ClockAdjusted(jump));
        }
        (passed.duration() > bound).then_some(ClockJump::ProcessPaused(passed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_adjustment_is_distinguished_from_a_process_pause() {
        let begun = ClockSample { steady: Timestamp(10), cluster: Timestamp(1_000_000) };
        let later = |steady, cluster| {
            let next = ClockSample { steady: begun.steady + Span(steady), cluster: begun.cluster + Span(cluster) };
            begun.detect_jump(next, Duration::from_secs(3))
        };
        assert_eq!(later(500, 500), None);
        assert_eq!(later(500, 3400), None, "the difference is below the limit");
        assert_eq!(later(800, 700), None, "the cluster time runs slower while it is ahead");
        assert_eq!(later(500, 300_500), Some(ClockJump::ClockAdjusted(Span(300_000))));
        assert_eq!(later(4000, 4000), Some(ClockJump::ProcessPaused(Span(4000))));
    }
}
