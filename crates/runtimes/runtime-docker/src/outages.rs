//! Records the times at which the engine was unavailable.

use std::sync::Mutex;

use ring_support::lock;
use ring_types::{Span, Timestamp};

/// Tolerance at both ends of an outage. After a restart, the engine uses its own start time as exit time, which is before its
/// first answer. The driver also detects a failure slightly late.
const TOLERANCE: Span = Span(2000);

/// Number of remembered outages. A few are sufficient, because the agent inspects an exited container soon.
const MAX_OUTAGES: usize = 4;

/// The time between the last answer before an outage and the first one after it. `to` is None during the outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Outage {
    from: Timestamp,
    to: Option<Timestamp>,
}

/// The last outages of an engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outages([Option<Outage>; MAX_OUTAGES]);

impl Outages {
    #[cfg(test)]
    pub(crate) const NONE: Self = Self([None; MAX_OUTAGES]);

    /// Whether the engine was unavailable at this time.
    pub(crate) fn cover(&self, at: Timestamp) -> bool {
        let within = |outage: &Outage| outage.from - TOLERANCE <= at && outage.to.is_none_or(|to| at <= to + TOLERANCE);
        self.0.iter().flatten().any(within)
    }

    fn begin(&mut self, from: Timestamp) {
        if self.0[0].is_none_or(|last| last.to.is_some()) {
            self.0.rotate_right(1);
            self.0[0] = Some(Outage { from, to: None });
        }
    }

    fn end(&mut self, to: Timestamp) {
        if let Some(last) = self.0[0].as_mut().filter(|last| last.to.is_none()) {
            last.to = Some(to);
        }
    }
}

/// The outages of an engine, shared between the event reader and the inspections.
#[derive(Debug, Default)]
pub(crate) struct SharedOutages(Mutex<Outages>);

impl SharedOutages {
    pub(crate) fn snapshot(&self) -> Outages {
        *lock(&self.0)
    }

    /// Records that the engine is unavailable. Its last answer was at `from`.
    pub(crate) fn engine_failed(&self, from: Timestamp) {
        lock(&self.0).begin(from);
    }

    /// Records that the engine is available again.
    pub(crate) fn engine_recovered(&self, now: Timestamp) {
        lock(&self.0).end(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_within_an_outage_are_detected() {
        let watched = SharedOutages::default();
        watched.engine_recovered(Timestamp(1000));
        assert_eq!(watched.snapshot(), Outages::default(), "there was no outage to end");
        watched.engine_failed(Timestamp(100_000));
        watched.engine_failed(Timestamp(105_000));
        let cover = |at| watched.snapshot().cover(Timestamp(at));
        assert!(!cover(90_000) && cover(100_000) && cover(500_000), "the outage continues");
        watched.engine_recovered(Timestamp(110_000));
        let cover = |at| watched.snapshot().cover(Timestamp(at));
        assert!(cover(99_000) && cover(110_000) && !cover(113_000), "{:?}", watched.snapshot());
    }

    #[test]
    fn recent_outages_are_retained() {
        let watched = SharedOutages::default();
        for n in 1..=6 {
            watched.engine_failed(Timestamp(n * 100_000));
            watched.engine_recovered(Timestamp(n * 100_000 + 1000));
        }
        let covered: Vec<_> = (1..=6).filter(|n| watched.snapshot().cover(Timestamp(n * 100_000))).collect();
        assert_eq!(covered, [3, 4, 5, 6]);
    }
}
