//! Turns the counters of the ingress processes of one node into their growth.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ring_types::DeploymentId;
use ring_types::ingress::{CanaryCounts, Outcomes};
use ring_types::traffic::Comparison;

/// A series that has left the reports is kept for this time. It can return, because a report can arrive late through another
/// control node, and would then count twice.
const KEEP_ENDED: Duration = Duration::from_mins(10);
/// With more series of one node, the ended ones are removed at once.
const MAX_SERIES: usize = 20_000;

#[derive(Debug)]
struct Reading {
    at: Instant,
    stable: Outcomes,
    canary: Outcomes,
}

/// The highest values of each series.
#[derive(Debug, Default)]
pub(super) struct Readings(BTreeMap<(DeploymentId, u64), Reading>);

impl Readings {
    /// Returns the growth of each series. An unknown series has started at zero, and an outdated value is ignored.
    pub(super) fn advance(&mut self, report: &[CanaryCounts], now: Instant) -> Vec<(DeploymentId, Comparison)> {
        let mut growth = Vec::new();
        for counts in report {
            let zero = Reading { at: now, stable: Outcomes::default(), canary: Outcomes::default() };
            let last = self.0.entry((counts.deployment, counts.series)).or_insert(zero);
            last.at = now;
            if let Some((stable, canary)) = counts.stable.since(last.stable).zip(counts.canary.since(last.canary)) {
                (last.stable, last.canary) = (counts.stable, counts.canary);
                growth.push((counts.deployment, Comparison { canary: canary.counts(), previous: stable.counts() }));
            }
        }
        let keep = if self.0.len() > MAX_SERIES { Duration::ZERO } else { KEEP_ENDED };
        self.0.retain(|_, reading| now.duration_since(reading.at) <= keep);
        growth
    }
}
