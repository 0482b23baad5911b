//! The rates of routes. Each node measures its own periods, so a lost report shortens the measured time and lowers no rate.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use ring_types::Span;
use ring_types::ingress::{LATENCY_BUCKETS, RouteMetrics, RoutePeriod, RouteRates, latency_quantile_micros};

/// The rates cover the periods that have ended in this time.
const WINDOW: Duration = Duration::from_secs(30);
/// Highest number of periods of one node. A further one replaces the oldest.
const MAX_PERIODS: usize = 16;

/// The last periods of one node, each with its end.
#[derive(Debug, Default)]
pub(super) struct Periods(VecDeque<(Instant, RoutePeriod)>);

impl Periods {
    pub(super) fn add(&mut self, period: RoutePeriod, now: Instant) {
        self.0.retain(|(end, _)| now.duration_since(*end) < WINDOW);
        if self.0.len() >= MAX_PERIODS {
            self.0.pop_front();
        }
        self.0.push_back((now, period));
    }

    fn current(&self, now: Instant) -> impl Iterator<Item = &RoutePeriod> {
        self.0
            .iter()
            .filter(move |(end, period)| now.duration_since(*end) < WINDOW && period.span > Span::ZERO)
            .map(|(_, period)| period)
    }
}

/// The counts of one route in each hour.
#[derive(Default)]
struct Hourly {
    requests: f64,
    errors: f64,
    local: f64,
    latency: [f64; LATENCY_BUCKETS.len() + 1],
}

impl Hourly {
    fn add(&mut self, counts: &RouteMetrics, factor: f64) {
        self.requests += counts.requests as f64 * factor;
        self.errors += counts.failed() as f64 * factor;
        self.local += counts.local as f64 * factor;
        for (sum, count) in self.latency.iter_mut().zip(counts.forwarded_latency()) {
            *sum += count as f64 * factor;
        }
    }
}

/// The longest measured time of a node, and the sums of the rates of all nodes.
pub(super) fn sum<'a>(nodes: impl Iterator<Item = &'a Periods>, now: Instant) -> (Span, Vec<RouteRates>) {
    let (mut longest, mut routes) = (0, BTreeMap::<&str, Hourly>::new());
    for periods in nodes {
        let millis = periods.current(now).fold(0_u64, |sum, period| sum.saturating_add(period.span.0));
        longest = longest.max(millis);
        for counts in periods.current(now).flat_map(|period| &period.routes) {
            routes.entry(&counts.route).or_default().add(counts, 3_600_000.0 / millis as f64);
        }
    }
    let rates = routes.into_iter().map(|(route, hourly)| RouteRates {
        route: route.to_owned(),
        requests_per_hour: hourly.requests.round() as u64,
        errors_per_hour: hourly.errors.round() as u64,
        local_per_hour: hourly.local.round() as u64,
        p50_micros: latency_quantile_micros(&hourly.latency, 0.5),
        p99_micros: latency_quantile_micros(&hourly.latency, 0.99),
    });
    (Span(longest), rates.collect())
}
