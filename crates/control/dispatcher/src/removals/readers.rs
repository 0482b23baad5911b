//! Remembers who has recently read the list of deployments. Such a program can be a proxy that ring does not control.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use ring_types::UpdatePolicy;

/// Further names count as a request for all deployments.
const MAX_NAMES: usize = 256;

/// The end of the last use, by the name that the request has selected. None stands for all names.
#[derive(Default)]
pub struct Readers(Mutex<BTreeMap<Option<String>, Instant>>);

impl Readers {
    /// Records a request that can wait for a change. Its answer counts as used for the default shutdown delay.
    pub fn record(&self, name: Option<&str>, wait: Duration) {
        self.record_at(name, wait, Instant::now());
    }

    pub(super) fn may_use(&self, name: &str) -> bool {
        self.may_use_at(name, Instant::now())
    }

    fn record_at(&self, name: Option<&str>, wait: Duration, now: Instant) {
        let mut all = ring_support::lock(&self.0);
        if all.len() >= MAX_NAMES {
            all.retain(|_, until| *until > now);
        }
        let name = name.filter(|_| all.len() < MAX_NAMES).map(str::to_owned);
        let until = all.entry(name).or_insert(now);
        *until = (*until).max(now + wait + UpdatePolicy::STOP_DELAY.duration());
    }

    fn may_use_at(&self, name: &str, now: Instant) -> bool {
        let all = ring_support::lock(&self.0);
        [None, Some(name.to_owned())].iter().any(|name| all.get(name).is_some_and(|until| *until > now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_counts_for_its_name_until_the_delay_after_its_longest_wait() {
        let (readers, start) = (Readers::default(), Instant::now());
        let used = |name, seconds| readers.may_use_at(name, start + Duration::from_secs(seconds));
        readers.record_at(Some("web"), Duration::from_secs(10), start);
        readers.record_at(Some("web"), Duration::ZERO, start);
        assert_eq!([used("web", 11), used("web", 12), used("api", 0)], [true, false, false]);
        for number in 0..MAX_NAMES {
            readers.record_at(Some(&number.to_string()), Duration::ZERO, start);
        }
        assert_eq!([used("api", 1), used("api", 2)], [true, false], "a full table must not forget a reader");
    }
}
