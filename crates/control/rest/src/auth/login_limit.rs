//! The rate limit of failed logins, for each user and for each client subnet.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::client_subnet::ClientSubnet;
use crate::rate_limit::{RateLimiter, retry_after_seconds};

/// Failed logins that are allowed without a delay.
const BURST: u32 = 10;
/// Time after which one failed login is forgotten.
const REFILL: Duration = Duration::from_secs(6);

/// Counts failed logins in this process.
pub(crate) struct LoginLimiter {
    limiter: RateLimiter<Key>,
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
        Self { limiter: RateLimiter::with_refill(REFILL, BURST) }
    }
}

impl LoginLimiter {
    /// Counts an attempt. An error contains the seconds to wait.
    pub(crate) fn attempt(&self, account: &str, address: IpAddr) -> Result<(), u64> {
        self.attempt_at(account, address, Instant::now())
    }

    fn attempt_at(&self, account: &str, address: IpAddr, now: Instant) -> Result<(), u64> {
        self.limiter.check_at(keys(account, address), now).map_err(retry_after_seconds)
    }

    /// Removes the attempt from the count, because it succeeded.
    pub(crate) fn succeeded(&self, account: &str, address: IpAddr) {
        self.limiter.refund(keys(account, address));
    }

    /// Counts a code that the control node sends to an issuer. A limit for each rule would let strangers block it.
    pub(crate) fn attempt_code(&self, address: IpAddr) -> Result<(), u64> {
        self.limiter.check_at([Key::Codes(ClientSubnet::from_ip(address))], Instant::now()).map_err(retry_after_seconds)
    }

    pub(crate) fn code_succeeded(&self, address: IpAddr) {
        self.limiter.refund([Key::Codes(ClientSubnet::from_ip(address))]);
    }
}

fn keys(account: &str, address: IpAddr) -> [Key; 2] {
    let end = account.char_indices().nth(100).map_or(account.len(), |(i, _)| i);
    [Key::Account(account[..end].to_owned()), Key::Subnet(ClientSubnet::from_ip(address))]
}

#[cfg(test)]
mod tests {
    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[test]
    fn failures_are_limited_and_expire() {
        let (limit, now) = (LoginLimiter::default(), Instant::now());
        for _ in 0..BURST {
            assert_eq!(limit.attempt_at("admin", HERE, now), Ok(()));
        }
        assert!(limit.attempt_at("admin", HERE, now).is_err());
        assert!(limit.attempt_at("other", HERE, now).is_err(), "the limit must also apply to the address");
        assert_eq!(limit.attempt_at("admin", HERE, now + REFILL), Ok(()));
        assert!(limit.attempt_at("admin", HERE, now + REFILL).is_err());
    }

    #[test]
    fn the_addresses_of_an_ipv6_subnet_share_one_limit() {
        let (limit, now) = (LoginLimiter::default(), Instant::now());
        let address = |text: &str| text.parse::<IpAddr>().unwrap();
        for user in 0..BURST {
            let from = address(&format!("2001:db8::{user}"));
            assert_eq!(limit.attempt_at(&user.to_string(), from, now), Ok(()));
        }
        assert!(limit.attempt_at("other", address("2001:db8::ffff:1"), now).is_err());
        assert_eq!(limit.attempt_at("other", address("2001:db8:0:1::1"), now), Ok(()));
    }

    #[test]
    fn successful_logins_do_not_count() {
        let (limit, now) = (LoginLimiter::default(), Instant::now());
        for _ in 0..BURST * 5 {
            assert_eq!(limit.attempt_at("admin", HERE, now), Ok(()));
            limit.succeeded("admin", HERE);
        }
    }
}
