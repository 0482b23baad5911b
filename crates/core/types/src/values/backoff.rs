//! The delays between attempts.

use std::time::Duration;

use crate::Span;

/// Delays that double from the first to the longest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    failures: u32,
}

impl Backoff {
    /// No delay exceeds `longest`, not even the first one.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, failures: 0 }
    }

    /// The same in milliseconds.
    pub const fn millis(first: u64, longest: u64) -> Self {
        Self::new(Duration::from_millis(first), Duration::from_millis(longest))
    }

    /// The delay after this number of consecutive failures, counted from 1.
    pub fn after(self, failures: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(failures.saturating_sub(1))).min(self.longest)
    }

    /// The same for times of the state.
    pub fn span_after(self, failures: u32) -> Span {
        Span(self.after(failures).as_millis() as u64)
    }

    /// Counts a failure, and returns the delay after it.
    pub fn next_delay(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.after(self.failures)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_longest_one_and_never_overflow() {
        let mut backoff = Backoff::millis(100, 500);
        assert_eq!([(); 5].map(|()| backoff.next_delay().as_millis()), [100, 200, 400, 500, 500]);
        assert_eq!([0, 33, u32::MAX].map(|failures| backoff.span_after(failures).0), [100, 500, 500]);
        assert_eq!(Backoff::millis(u64::MAX, u64::MAX).span_after(u32::MAX), Span(u64::MAX));
    }
}
