//! Delays between attempts.

use std::time::Duration;

use rand::RngExt as _;

/// Delay before attempt `failures` + 1. It doubles from `first` to `longest`. A random part of up to one half is subtracted, so
/// that nodes that failed together do not retry together.
pub(crate) fn backoff(failures: u32, (first, longest): (Duration, Duration)) -> Duration {
    let doubled = first.saturating_mul(1_u32 << failures.saturating_sub(1).min(20)).min(longest);
    doubled.mul_f64(rand::rng().random_range(0.5..=1.0))
}
