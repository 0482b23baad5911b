//! The rate limit of failed logins, for each user and for each client subnet.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ring_support::locks::RwLocks;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};

use crate::client_subnet::ClientSubnet;
use crate::rate_limit::{RateLimiter, retry_after_seconds};

/// Failed logins that are allowed without a delay.
const BURST: u32 = 10;
/// Time after which one failed login is forgotten.
const REFILL: Duration = Duration::from_secs(6);

/// Counts failed logins in this process.
pub(crate) struct LoginLimiter {
    limiter: Arc<RateLimiter<Key>>,
    /// Each attempt in progress is a reader of its keys.
    in_progress: RwLocks<Key>,
}

/// An attempt in progress. It counts as failed from its start, so that parallel guesses cannot exceed the limit.
pub(crate) struct Attempt {
    limiter: Arc<RateLimiter<Key>>,
    keys: Vec<Key>,
    _readers: Vec<OwnedRwLockReadGuard<()>>,
}

impl Attempt {
    /// Removes the attempt from the count, because the login was correct.
    pub(crate) fn refund(self) {
        self.limiter.refund(self.keys);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Key {
    Account(String),
    Subnet(ClientSubnet),
    /// Codes have their own count, so that a broken issuer does not lock out the local administrator.
    Codes(ClientSubnet),
}

impl Default for LoginLimiter {
    fn default() -> Self {
        Self { limiter: Arc::new(RateLimiter::with_refill(REFILL, BURST)), in_progress: RwLocks::default() }
    }
}

impl LoginLimiter {
    /// Counts an attempt. An error contains the seconds to wait.
    pub(crate) async fn attempt(&self, account: &str, address: IpAddr) -> Result<Attempt, u64> {
        self.begin(keys(account, address), Instant::now).await
    }

    /// Counts a code that the control node sends to an issuer. A limit for each rule would let strangers block it.
    pub(crate) async fn attempt_code(&self, address: IpAddr) -> Result<Attempt, u64> {
        self.begin(vec![Key::Codes(ClientSubnet::from_ip(address))], Instant::now).await
    }

    /// All callers lock an account before a subnet, so none waits for another in a circle.
    async fn begin(&self, keys: Vec<Key>, now: impl Fn() -> Instant) -> Result<Attempt, u64> {
        let mut readers = Vec::new();
        for key in &keys {
            readers.push(self.in_progress.get(key.clone()).read_owned().await);
        }
        if self.limiter.check_at(keys.clone(), now()).is_err() {
            // The attempts in progress may be correct, so only the count after their end can refuse this one.
            readers.clear();
            let mut writers = Vec::new();
            for key in &keys {
                writers.push(self.in_progress.get(key.clone()).write_owned().await);
            }
            self.limiter.check_at(keys.clone(), now()).map_err(retry_after_seconds)?;
            readers.extend(writers.into_iter().map(OwnedRwLockWriteGuard::downgrade));
        }
        Ok(Attempt { limiter: Arc::clone(&self.limiter), keys, _readers: readers })
    }
}

fn keys(account: &str, address: IpAddr) -> Vec<Key> {
    let end = account.char_indices().nth(100).map_or(account.len(), |(i, _)| i);
    vec![Key::Account(account[..end].to_owned()), Key::Subnet(ClientSubnet::from_ip(address))]
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use futures::future::join_all;
    use tokio::task::yield_now;

    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    /// Whether the limit lets a wrong password be checked.
    fn guess(limit: &LoginLimiter, account: &str, address: IpAddr, now: Instant) -> bool {
        limit.begin(keys(account, address), || now).now_or_never().expect("no attempt is in progress").is_ok()
    }

    #[test]
    fn failures_are_limited_and_expire() {
        let (limit, now) = (LoginLimiter::default(), Instant::now());
        assert!((0..BURST).all(|_| guess(&limit, "admin", HERE, now)));
        assert!(!guess(&limit, "admin", HERE, now));
        assert!(!guess(&limit, "other", HERE, now), "the limit must also apply to the address");
        assert!(guess(&limit, "admin", HERE, now + REFILL));
        assert!(!guess(&limit, "admin", HERE, now + REFILL));
    }

    #[test]
    fn the_addresses_of_an_ipv6_subnet_share_one_limit() {
        let (limit, now) = (LoginLimiter::default(), Instant::now());
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        assert!((0..BURST).all(|user| guess(&limit, &user.to_string(), address(&format!("2001:db8::{user}")), now)));
        assert!(!guess(&limit, "other", address("2001:db8::ffff:1"), now));
        assert!(guess(&limit, "other", address("2001:db8:0:1::1"), now));
    }

    #[tokio::test]
    async fn of_parallel_logins_only_the_wrong_ones_count() {
        // One account on many hosts, many accounts on one host, and mixtures of both.
        for (accounts, hosts) in [(1, 1), (1, 60), (60, 1), (2, 3), (5, 2)] {
            let (limit, now) = (LoginLimiter::default(), Instant::now());
            let checked = async |is_correct: bool| {
                let logins = (0..60_u8).map(async |number| {
                    let keys = keys(&(number % accounts).to_string(), [10, 0, 0, number % hosts].into());
                    let Ok(attempt) = limit.begin(keys, || now).await else { return 0 };
                    yield_now().await;
                    if is_correct {
                        attempt.refund();
                    }
                    1
                });
                join_all(logins).await.into_iter().sum::<u32>()
            };
            assert_eq!(checked(true).await, 60, "{accounts} accounts, {hosts} hosts");
            assert_eq!(checked(false).await, BURST * u32::from(accounts.min(hosts)), "{accounts} accounts, {hosts} hosts");
        }
    }
}
