//! The counts of the routes of releases: from before their start, and since their success.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ring_planner::watched_routes;
use ring_state::{HistoryKey, State};
use ring_types::Timestamp;
use ring_types::ingress::RoutePeriod;
use ring_types::traffic::{Comparison, Counts};

/// The counts from before a release cover one to two such spans with requests.
const SPAN: Duration = Duration::from_mins(5);

pub(crate) type RouteComparisons = BTreeMap<String, Comparison>;

#[derive(Debug, Default)]
pub(crate) struct ReleaseTraffic {
    /// The counts of all routes in the present span, and in the one before.
    present: BTreeMap<String, Counts>,
    former: BTreeMap<String, Counts>,
    span_began: Option<Instant>,
    watches: BTreeMap<HistoryKey, Watch>,
}

#[derive(Debug)]
struct Watch {
    /// When this leader has seen the success.
    since: Option<Instant>,
    routes: RouteComparisons,
}

impl ReleaseTraffic {
    pub(super) fn add(&mut self, period: &RoutePeriod, now: Instant) {
        if period.routes.is_empty() {
            return;
        }
        if now.duration_since(*self.span_began.get_or_insert(now)) >= SPAN {
            self.former = std::mem::take(&mut self.present);
            self.span_began = Some(now);
        }
        // A period that began earlier can have the errors of the update itself.
        let is_after = |watch: &&mut Watch| watch.since.is_some_and(|since| now.duration_since(since) >= period.span.duration());
        for route in &period.routes {
            // A client that gives up is no error, as for canaries.
            let counts = Counts { requests: route.requests, errors: route.failed().saturating_sub(route.abandoned) };
            *self.present.entry(route.route.clone()).or_default() += counts;
            for compared in self.watches.values_mut().filter(is_after).filter_map(|watch| watch.routes.get_mut(&route.route)) {
                compared.canary += counts;
            }
        }
    }

    /// Follows the releases of the state, and returns the counts of the watched ones. A watch appears once more after its end.
    pub(crate) fn follow(&mut self, state: &State, time: Timestamp, now: Instant) -> Vec<(HistoryKey, RouteComparisons)> {
        let (mut earlier, mut watched) = (std::mem::take(&mut self.watches), Vec::new());
        for release in state.releases().filter(|one| one.is_progressing() || one.watched_until().is_some()) {
            let is_open = release.watched_until().is_none_or(|until| time < until);
            let mut watch = match earlier.remove(&release.key()) {
                Some(watch) => watch,
                None if is_open => {
                    let routes =
                        watched_routes(state, release).into_iter().map(|(route, _)| (route.clone(), self.before(&route)));
                    Watch { since: None, routes: routes.collect() }
                }
                None => continue,
            };
            if !release.is_progressing() {
                watch.since.get_or_insert(now);
                watched.push((release.key(), watch.routes.clone()));
            }
            if is_open {
                self.watches.insert(release.key(), watch);
            }
        }
        watched
    }

    fn before(&self, route: &str) -> Comparison {
        let mut previous = self.former.get(route).copied().unwrap_or_default();
        previous += self.present.get(route).copied().unwrap_or_default();
        Comparison { previous, ..Comparison::default() }
    }
}
