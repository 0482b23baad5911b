//! Rate limits: a burst of requests, then a fixed number for each second. Each key has its own limit.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Highest number of stored keys. Above it, the keys with the fewest recent requests are removed.
const MAX_KEYS: usize = 10_000;

/// The allowed number of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rate {
    /// Requests for each second. 0 disables the limit.
    pub(crate) per_second: u32,
    /// Requests that are accepted immediately after a pause.
    pub(crate) burst: u32,
}

/// Rate limits of this process, by key (GCRA).
pub(crate) struct RateLimiter<K> {
    /// Time after which one request is forgotten.
    refill: Duration,
    burst: u32,
    buckets: Mutex<HashMap<K, Bucket>>,
}

/// The time when all recent requests are forgotten. Each request moves it into the future.
#[derive(Clone, Copy)]
struct Bucket {
    empty_at: Instant,
}

impl<K: Eq + Hash> RateLimiter<K> {
    /// Creates a limiter for a rate per second.
    pub(crate) fn new(rate: Rate) -> Self {
        let refill = Duration::from_secs(1).checked_div(rate.per_second).unwrap_or_default();
        Self::with_refill(refill, rate.burst.max(1))
    }

    /// Creates a limiter that accepts `burst` requests, then one for each `refill`.
    pub(crate) fn with_refill(refill: Duration, burst: u32) -> Self {
        Self { refill, burst, buckets: Mutex::default() }
    }

    /// Counts one request. An error contains the time to wait.
    pub(crate) fn check(&self, key: K) -> Result<(), Duration> {
        self.check_at([key], Instant::now())
    }

    /// Counts one request for each key, or none if one key has reached its limit.
    pub(crate) fn check_at(&self, keys: impl AsRef<[K]> + IntoIterator<Item = K>, now: Instant) -> Result<(), Duration> {
        if self.refill.is_zero() {
            return Ok(());
        }
        let mut buckets = ring_support::lock(&self.buckets);
        let full = self.refill * self.burst;
        let wait = keys.as_ref().iter().filter_map(|key| {
            let level = buckets.get(key)?.empty_at.saturating_duration_since(now) + self.refill;
            level.checked_sub(full).filter(|excess| !excess.is_zero())
        });
        if let Some(wait) = wait.max() {
            return Err(wait);
        }
        if buckets.len() + keys.as_ref().len() > MAX_KEYS {
            evict_keys(&mut buckets, now);
        }
        for key in keys {
            let bucket = buckets.entry(key).or_insert(Bucket { empty_at: now });
            bucket.empty_at = bucket.empty_at.max(now) + self.refill;
        }
        Ok(())
    }

    /// Removes the last counted request of each key.
    pub(crate) fn refund(&self, keys: impl IntoIterator<Item = K>) {
        let mut buckets = ring_support::lock(&self.buckets);
        for key in keys {
            if let Some(bucket) = buckets.get_mut(&key) {
                bucket.empty_at = bucket.empty_at.checked_sub(self.refill).unwrap_or(bucket.empty_at);
            }
        }
    }
}

/// Rounds a waiting time up to whole seconds, as in `Retry-After`.
pub(crate) fn retry_after_seconds(wait: Duration) -> u64 {
    wait.as_millis().div_ceil(1000).max(1) as u64
}

fn evict_keys<K: Eq + Hash>(buckets: &mut HashMap<K, Bucket>, now: Instant) {
    buckets.retain(|_, bucket| bucket.empty_at > now);
    if buckets.len() < MAX_KEYS {
        return;
    }
    let mut levels: Vec<_> = buckets.values().map(|bucket| bucket.empty_at).collect();
    levels.sort_unstable();
    let middle = levels[levels.len() / 2];
    buckets.retain(|_, bucket| bucket.empty_at > middle);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(limiter: &RateLimiter<u32>, key: u32, now: Instant) -> Result<(), Duration> {
        limiter.check_at([key], now)
    }

    #[test]
    fn a_burst_is_let_through_then_the_rate() {
        let (limiter, now) = (RateLimiter::new(Rate { per_second: 100, burst: 5 }), Instant::now());
        for _ in 0..5 {
            assert_eq!(check(&limiter, 1, now), Ok(()));
        }
        assert_eq!(check(&limiter, 1, now), Err(Duration::from_millis(10)));
        assert_eq!(check(&limiter, 2, now), Ok(()), "each key must have its own limit");
        let later = now + Duration::from_millis(20);
        assert_eq!((check(&limiter, 1, later), check(&limiter, 1, later)), (Ok(()), Ok(())));
        assert!(check(&limiter, 1, later).is_err());
        limiter.refund([1]);
        assert_eq!(check(&limiter, 1, later), Ok(()));
    }

    #[test]
    fn a_zero_rate_disables_the_limit() {
        let (limiter, now) = (RateLimiter::new(Rate { per_second: 0, burst: 0 }), Instant::now());
        assert!((0..10_000).all(|_| check(&limiter, 1, now).is_ok()));
    }

    #[test]
    fn retry_delays_are_whole_seconds() {
        assert_eq!([0, 1, 1000, 1001].map(|ms| retry_after_seconds(Duration::from_millis(ms))), [1, 1, 1, 2]);
    }

    #[test]
    fn memory_is_bounded() {
        let (limiter, now) = (RateLimiter::new(Rate { per_second: 1, burst: 1 }), Instant::now());
        for key in 0..u32::try_from(MAX_KEYS).unwrap() * 2 {
            let _ = check(&limiter, key, now);
        }
        assert!(limiter.buckets.lock().unwrap().len() <= MAX_KEYS);
    }
}
