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
        for route in &period.routes {
            // An abandoned request counts, because the timeout of a route can be longer than the watch.
            let counts = Counts { requests: route.forwarded(), errors: route.failed() };
            *self.present.entry(route.route.clone()).or_default() += counts;
            for watch in self.watches.values_mut() {
                let Some((since, compared)) = watch.since.zip(watch.routes.get_mut(&route.route)) else { continue };
                // A period that began before the success can have the pause of the update, in which no instance has answered.
                let is_after = now.duration_since(since) >= period.span.duration();
                let excused = if is_after { 0 } else { route.errors + route.abandoned };
                compared.canary +=
                    Counts { requests: counts.requests.saturating_sub(excused), errors: counts.errors.saturating_sub(excused) };
                // A request can end in a later period than it began.
                compared.canary.requests = compared.canary.requests.max(compared.canary.errors);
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

#[cfg(test)]
mod tests {
    use ring_types::ingress::RouteMetrics;
    use ring_types::{Name, Span};

    use super::*;

    #[test]
    fn hanging_requests_count_and_the_pause_of_the_update_does_not() {
        let (name, start) = (Name::new("shop").unwrap(), Instant::now());
        let key = HistoryKey { namespace: name.clone(), name, number: 2 };
        let watch = Watch { since: Some(start), routes: [("a.test/".to_owned(), Comparison::default())].into() };
        let mut traffic = ReleaseTraffic { watches: [(key.clone(), watch)].into(), ..ReleaseTraffic::default() };
        let mut add = |second, route: RouteMetrics| {
            let routes = vec![RouteMetrics { route: "a.test/".to_owned(), ..route }];
            traffic.add(&RoutePeriod { span: Span::seconds(3), routes }, start + Duration::from_secs(second));
            traffic.watches[&key].routes["a.test/"].canary
        };
        let first = RouteMetrics { requests: 5, responses: vec![0, 0, 0, 0, 5], errors: 4, ..RouteMetrics::default() };
        assert_eq!(add(1, first), Counts { requests: 1, errors: 1 });
        let hanging = RouteMetrics { requests: 1, abandoned: 2, ..RouteMetrics::default() };
        assert_eq!(add(4, hanging), Counts { requests: 3, errors: 3 });
    }
}
