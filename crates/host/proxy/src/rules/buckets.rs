//! A token bucket for each route and client, shared by all threads.
//!
//! An entry is one number: the time at which its bucket is full again. This is the generic cell rate algorithm.

use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use lru::LruCache;
use ring_support::lock;

use crate::admission::client_of;
use crate::limits::MAX_BUCKETS;

/// Threads rarely need the same part at the same time.
const PARTS: usize = 16;

#[derive(Clone, Copy)]
pub(super) struct Rate {
    /// The time in which a bucket gains one token.
    interval: Duration,
    /// The time in which an empty bucket becomes full.
    refill: Duration,
}

impl Rate {
    pub(super) fn new(interval: Duration, burst: u32) -> Self {
        Self { interval, refill: interval.saturating_mul(burst) }
    }

    /// The new value of an entry after one request, or the time until its next token.
    fn next(self, full_at: Duration, now: Duration) -> Result<Duration, Duration> {
        let next = full_at.max(now).saturating_add(self.interval);
        next.checked_sub(now.saturating_add(self.refill)).filter(|wait| !wait.is_zero()).map_or(Ok(next), Err)
    }
}

/// Has at most [`MAX_BUCKETS`] entries, and drops the least recently used.
pub(crate) struct Buckets([Mutex<LruCache<Key, Duration>>; PARTS]);

#[derive(PartialEq, Eq, Hash)]
struct Key {
    /// Depends on the route and its rate, because an entry has no meaning for another rate.
    owner: u64,
    client: u128,
}

impl Default for Buckets {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Mutex::new(LruCache::unbounded())))
    }
}

impl Buckets {
    fn find(&self, route: u64, client: IpAddr, rate: Rate) -> (&Mutex<LruCache<Key, Duration>>, Key) {
        let client = match client_of(client.to_canonical()) {
            IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
            IpAddr::V6(address) => address.to_bits(),
        };
        let owner = route ^ (rate.interval.as_nanos() as u64) ^ (rate.refill.as_nanos() as u64).rotate_left(32);
        // The multiplication with an odd constant mixes all bits into the highest ones.
        let mixed = (client as u64 ^ (client >> 64) as u64 ^ owner).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        (&self.0[(mixed >> 60) as usize % PARTS], Key { owner, client })
    }

    /// Takes a token, or returns the time until the next one.
    pub(super) fn take(&self, route: u64, client: IpAddr, rate: Rate, now: Duration) -> Result<(), Duration> {
        let (part, key) = self.find(route, client, rate);
        let mut part = lock(part);
        let full_at = part.get_or_insert_mut(key, Duration::default);
        *full_at = rate.next(*full_at, now)?;
        if part.len() > MAX_BUCKETS / PARTS {
            part.pop_lru();
        }
        Ok(())
    }

    /// As [`Self::take`], but leaves the token in the bucket.
    pub(super) fn check(&self, route: u64, client: IpAddr, rate: Rate, now: Duration) -> Result<(), Duration> {
        let (part, key) = self.find(route, client, rate);
        lock(part).get(&key).map_or(Ok(()), |full_at| rate.next(*full_at, now).map(drop))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_bucket_gives_its_burst_and_then_one_token_for_each_interval() {
        let (buckets, rate, client) = (Buckets::default(), Rate::new(SECOND, 3), IpAddr::from([192, 0, 2, 1]));
        let granted = |now| (0..10).filter(|_| buckets.take(1, client, rate, now).is_ok()).count();
        assert_eq!([granted(SECOND * 9), granted(SECOND * 9), granted(SECOND * 11), granted(SECOND * 100)], [3, 0, 2, 3]);
        assert_eq!(buckets.check(1, client, rate, SECOND * 100 + SECOND / 4), Err(SECOND * 3 / 4));
        assert_eq!(buckets.check(2, client, rate, SECOND * 100), Ok(()), "another route");
        assert_eq!(buckets.check(1, client, Rate::new(SECOND / 10, 3), SECOND * 100), Ok(()), "a changed limit");
    }

    #[test]
    fn an_ipv6_network_is_one_client_and_a_mapped_address_is_ipv4() {
        let (buckets, rate) = (Buckets::default(), Rate::new(SECOND, 1));
        let clients = ["2001:db8::1", "2001:db8::2", "2001:db8:0:1::1", "192.0.2.1", "::ffff:192.0.2.1", "::ffff:192.0.2.2"];
        let granted = clients.map(|client| buckets.take(1, client.parse().unwrap(), rate, SECOND).is_ok());
        assert_eq!(granted, [true, false, true, true, false, true]);
    }

    #[test]
    fn many_clients_displace_neither_an_active_one_nor_the_limit_of_the_table() {
        let (buckets, rate, active) = (Buckets::default(), Rate::new(SECOND, 1), IpAddr::from([192, 0, 2, 1]));
        for number in 0..2 * MAX_BUCKETS as u32 {
            assert!(buckets.take(1, Ipv4Addr::from_bits(number).into(), rate, SECOND).is_ok());
            if number % 1000 == 0 {
                assert_eq!(buckets.take(1, active, rate, SECOND).is_ok(), number == 0);
            }
        }
        assert_eq!(buckets.0.iter().map(|part| lock(part).len()).sum::<usize>(), MAX_BUCKETS);
    }
}
