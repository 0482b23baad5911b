//! Recent probe results of one instance. In memory only: a restart of the agent clears them.

use std::collections::VecDeque;
use std::sync::Mutex;

use ring_support::lock;
use ring_types::{Span, Timestamp};

/// Number of results for one instance, over all its checks. The oldest is dropped first.
pub(crate) const MAX_RESULTS: usize = 100;

/// One probe of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProbeResult {
    pub(crate) at: Timestamp,
    /// Index of the check in the specification.
    pub(crate) check: u32,
    pub(crate) healthy: bool,
    pub(crate) duration: Span,
    /// Description for users.
    pub(crate) message: String,
    /// The probe timed out.
    pub(crate) timed_out: bool,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    results: Mutex<VecDeque<ProbeResult>>,
}

impl History {
    pub(crate) fn add(&self, result: ProbeResult) {
        let mut results = lock(&self.results);
        if results.len() >= MAX_RESULTS {
            results.pop_front();
        }
        results.push_back(result);
    }

    pub(crate) fn has(&self, check: u32) -> bool {
        lock(&self.results).iter().any(|result| result.check == check)
    }

    /// The last `limit` results, oldest first. 0 returns all of them.
    pub(crate) fn last(&self, limit: usize) -> Vec<ProbeResult> {
        let results = lock(&self.results);
        let limit = if limit == 0 { MAX_RESULTS } else { limit };
        results.iter().skip(results.len().saturating_sub(limit)).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_retains_the_newest_results_in_order() {
        let history = History::default();
        for n in 0..MAX_RESULTS as u32 + 5 {
            let at = Timestamp(n.into());
            history.add(ProbeResult {
                at,
                check: n,
                healthy: true,
                duration: Span::ZERO,
                message: String::new(),
                timed_out: false,
            });
        }
        let checks = |limit| history.last(limit).into_iter().map(|result| result.check).collect::<Vec<_>>();
        assert_eq!(checks(0), (5..MAX_RESULTS as u32 + 5).collect::<Vec<_>>());
        assert_eq!(checks(2), [MAX_RESULTS as u32 + 3, MAX_RESULTS as u32 + 4]);
        assert_eq!(checks(1_000).len(), MAX_RESULTS);
    }
}
