//! The number of attempts for a delivery, and the backoff between them.

use std::time::Duration;

use ring_types::{Backoff, Span};

/// Retry settings of deliveries.
#[derive(Clone, Debug)]
pub struct DeliveryOptions {
    /// Highest number of attempts, including the first. The delivery then becomes a dead letter.
    pub max_attempts: u32,
    /// Backoff after the first failed attempt. Each further failure doubles it.
    pub min_backoff: Span,
    /// Longest backoff.
    pub max_backoff: Span,
    /// Time during which results are collected before they are committed.
    pub batch_delay: Duration,
}

impl Default for DeliveryOptions {
    fn default() -> Self {
        Self {
            max_attempts: 20,
            min_backoff: Span::seconds(2),
            max_backoff: Span::seconds(3600),
            batch_delay: Duration::from_millis(100),
        }
    }
}

impl DeliveryOptions {
    /// The backoff after `failed` attempts. Half of it is random, so that deliveries that failed together are not repeated
    /// together.
    pub(super) fn backoff(&self, failed: u32) -> Span {
        let whole = self.full_backoff(failed).0;
        Span(whole / 2 + rand::random_range(0..=whole - whole / 2))
    }

    /// Limits the pause that a receiver asked for to the longest backoff.
    pub(super) fn limit_pause(&self, retry_after: Span) -> Span {
        retry_after.min(self.max_backoff)
    }

    fn full_backoff(&self, failed: u32) -> Span {
        Backoff::millis(self.min_backoff.0, self.max_backoff.0).span_after(failed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_the_maximum_with_jitter() {
        let options = DeliveryOptions::default();
        let seconds: Vec<_> = (1..20).map(|failed| options.full_backoff(failed).0 / 1000).collect();
        let mut wanted: Vec<u64> = (1..=11).map(|n| 1 << n).collect();
        wanted.extend([3600; 8]);
        assert_eq!(seconds, wanted);
        for failed in [1, 5, 19, 64, 65, u32::MAX] {
            let whole = options.full_backoff(failed).0;
            assert!((0..100).map(|_| options.backoff(failed).0).all(|pause| (whole / 2..=whole).contains(&pause)), "{failed}");
        }
        assert!((0..100).map(|_| options.backoff(19).0).collect::<std::collections::BTreeSet<_>>().len() > 1);
    }

    #[test]
    fn all_attempts_together_take_hours() {
        let options = DeliveryOptions::default();
        let whole: u64 = (1..options.max_attempts).map(|failed| options.full_backoff(failed).0).sum();
        assert_eq!(whole / 1000, 4094 + 8 * 3600);
    }
}
