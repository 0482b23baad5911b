//! Remembers when the name server has last given out each address.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use ring_types::UpdatePolicy;

use crate::lock;

/// The TTL is 0, but proxies keep an answer for a second or two. So it counts for the default shutdown delay.
const VALID: Duration = Duration::from_millis(UpdatePolicy::STOP_DELAY.0);

pub(crate) struct GivenAddresses {
    /// The answers of an earlier process are not known.
    since: Instant,
    last: Mutex<HashMap<Ipv4Addr, Instant>>,
}

impl Default for GivenAddresses {
    fn default() -> Self {
        Self { since: Instant::now(), last: Mutex::default() }
    }
}

impl GivenAddresses {
    pub(super) fn record(&self, addresses: impl Iterator<Item = Ipv4Addr>, now: Instant) {
        lock(&self.last).extend(addresses.map(|address| (address, now)));
    }

    pub(super) fn forget_expired(&self, now: Instant) {
        lock(&self.last).retain(|_, at| now < *at + VALID);
    }

    /// The end of the last answer with one of the addresses.
    pub(crate) fn valid_until(&self, addresses: &[Ipv4Addr]) -> Instant {
        let last = lock(&self.last);
        addresses.iter().filter_map(|address| last.get(address).copied()).fold(self.since, Instant::max) + VALID
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_counts_from_its_last_answer_or_from_the_start() {
        let (given, [asked, other]) = (GivenAddresses::default(), [1, 2].map(Ipv4Addr::from_bits));
        let later = given.since + 10 * VALID;
        given.record([asked].into_iter(), later);
        given.forget_expired(later + VALID / 2);
        assert_eq!([given.valid_until(&[other, asked]), given.valid_until(&[other])], [later + VALID, given.since + VALID]);
        given.forget_expired(later + VALID);
        assert!(lock(&given.last).is_empty());
    }
}
