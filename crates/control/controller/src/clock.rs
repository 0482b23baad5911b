//! Detects pauses of this process and changes of the system clock.

use std::time::{Duration, Instant};

use ring_types::Timestamp;

pub(crate) use ring_store::wall_clock;

/// The monotonic and the system clock of this host, read at the same time.
pub(crate) struct ClockSample {
    monotonic: Instant,
    pub(crate) wall: Timestamp,
}

/// An event that makes earlier heartbeat times unreliable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockJump {
    /// This process did not run for this time.
    ProcessPaused(Duration),
    /// The system clock was changed by this number of milliseconds. Heartbeat times use this clock.
    ClockAdjusted { millis: i64 },
}

impl ClockSample {
    pub(crate) fn now() -> Self {
        Self { monotonic: Instant::now(), wall: wall_clock() }
    }

    /// Returns the clock jump between this sample and `next`. A jump of at most `bound` does not count.
    pub(crate) fn detect_jump(&self, next: &Self, bound: Duration) -> Option<ClockJump> {
        let passed = next.monotonic.duration_since(self.monotonic);
        let millis = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX);
        let set = next.wall.0.saturating_sub(self.wall.0).saturating_sub(millis(passed));
        if set.saturating_abs() > millis(bound) {
            return Some(ClockJump::ClockAdjusted { millis: set });
        }
        (passed > bound).then_some(ClockJump::ProcessPaused(passed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_adjustment_is_distinguished_from_a_process_pause() {
        let begun = ClockSample { monotonic: Instant::now(), wall: Timestamp(1_000_000) };
        let later = |steady: u64, wall: i64| {
            let next =
                ClockSample { monotonic: begun.monotonic + Duration::from_millis(steady), wall: Timestamp(1_000_000 + wall) };
            begun.detect_jump(&next, Duration::from_secs(3))
        };
        assert_eq!(later(500, 500), None);
        assert_eq!(later(500, 3400), None, "the difference is below the limit");
        assert_eq!(later(500, 300_500), Some(ClockJump::ClockAdjusted { millis: 300_000 }));
        assert_eq!(later(500, -299_500), Some(ClockJump::ClockAdjusted { millis: -300_000 }));
        assert_eq!(later(4000, 4000), Some(ClockJump::ProcessPaused(Duration::from_secs(4))));
    }
}
