//! Passes the ingress view to the ingress of this host, and reads its status and its counts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_proto::Wire as _;
use ring_proto::agent::v1::{FoundRequests, RequestSearch, UsagePoint};
use ring_runtime::Ingress;
use ring_support::lock;
use ring_types::ingress::{IngressEntry, IngressKey, IngressStatus, IngressUpdate, RouteMetrics, RoutePeriod, TrafficReport};
use tokio::time::{MissedTickBehavior, interval};

use crate::observation::history::{SeriesKey, UsageHistory, requests};

/// Highest size of the route metrics in one status. A message above 4 MiB would end the session.
const MAX_METRICS_BYTES: usize = 3 << 20;
/// Highest number of problems in one status.
const MAX_PROBLEMS: usize = 100;
/// Interval between two readings of the counts. It adds to the time in which a bad canary gets requests.
const TRAFFIC_INTERVAL: Duration = Duration::from_millis(500);
/// Highest number of canaries in one report. They need at most 500 KiB.
const MAX_CANARIES: usize = 5000;
/// Highest size of the routes in one report.
const MAX_PERIOD_BYTES: usize = 256 << 10;

/// The ingress of this host, for all sessions.
pub(crate) struct HostIngress {
    ingress: Option<Arc<dyn Ingress>>,
    /// The newest counts that no heartbeat has carried yet.
    traffic: Mutex<Option<TrafficReport>>,
    /// The deployment of each route, by the text of its key.
    owners: Mutex<BTreeMap<String, SeriesKey>>,
}

impl HostIngress {
    pub(crate) fn new(ingress: Option<Arc<dyn Ingress>>) -> Self {
        Self { ingress, traffic: Mutex::default(), owners: Mutex::default() }
    }

    /// Passes an update on.
    pub(crate) fn update(&self, update: IngressUpdate) {
        if let Some(ingress) = &self.ingress {
            self.remember_owners(&update);
            ingress.update(update);
        }
    }

    fn remember_owners(&self, update: &IngressUpdate) {
        let mut owners = lock(&self.owners);
        if update.complete {
            owners.clear();
        }
        for key in &update.removed {
            if let IngressKey::Route(key) = key {
                owners.remove(&key.to_string());
            }
        }
        for entry in &update.entries {
            if let IngressEntry::Route(served) = entry {
                owners.insert(served.route.key().to_string(), (served.namespace.to_string(), served.deployment.to_string()));
            }
        }
    }

    fn record(&self, period: &RoutePeriod, history: &UsageHistory) {
        let (owners, at_ms) = (lock(&self.owners), ring_runtime::now().0);
        for (owner, counts) in period.routes.iter().filter_map(|counts| Some((owners.get(&counts.route)?, counts))) {
            let (requests, errors, latency) = (counts.forwarded(), counts.failed(), counts.forwarded_latency());
            history.add(owner.clone(), &UsagePoint { at_ms, requests, errors, latency, ..UsagePoint::default() });
        }
    }

    pub(crate) async fn search_requests(&self, search: RequestSearch) -> Result<FoundRequests, String> {
        let paths = self.ingress.as_ref().map_or_default(|ingress| ingress.access_logs());
        let (found, status) = tokio::join!(tokio::task::spawn_blocking(move || requests::search(&paths, &search)), self.status());
        let mut found = found.map_err(|error| error.to_string())??;
        // The log is complete only from its last gap on.
        found.kept_since_ms = found.kept_since_ms.max(status.ok().and_then(|status| status.log_dropped_at).map(|at| at.0));
        Ok(found)
    }

    pub(crate) async fn wait_unused(&self, instances: &[ring_types::InstanceId]) -> Result<(), String> {
        let Some(ingress) = &self.ingress else { return Ok(()) };
        ingress.wait_unused(instances).await
    }

    /// Removes the role, the routes and the private keys.
    pub(crate) fn switch_off(&self) {
        self.update(IngressUpdate { complete: true, ..IngressUpdate::default() });
    }

    /// Returns the status, limited to the size of one message.
    pub(crate) async fn status(&self) -> Result<IngressStatus, String> {
        let ingress = self.ingress.as_ref().ok_or("this agent cannot run an ingress: give the role to another node")?;
        ingress.status().await.map(shorten)
    }

    /// Reads the counts periodically, so that a slow process delays no heartbeat. Never returns.
    pub(crate) async fn read_traffic(&self, history: &UsageHistory) -> String {
        let Some(ingress) = &self.ingress else { return std::future::pending().await };
        let mut ticks = interval(TRAFFIC_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let report = ingress.traffic().await;
            if let Some(period) = report.as_ref().and_then(|report| report.period.as_ref()) {
                self.record(period, history);
            }
            let report = report.and_then(limit_report);
            let mut unsent = lock(&self.traffic);
            // After a failure, an older report must not show the leader a working process.
            *unsent = report.map(|report| report.replacing(unsent.take()));
        }
    }

    /// Removes and returns the counts for the next heartbeat.
    pub(crate) fn take_traffic(&self) -> Option<ring_proto::state::v1::TrafficReport> {
        lock(&self.traffic).take().map(|report| report.to_wire())
    }
}

/// None if the canaries do not fit. The node then counts as silent, because an omitted canary would seem to have no errors.
fn limit_report(mut report: TrafficReport) -> Option<TrafficReport> {
    if let Some(period) = &mut report.period {
        keep_within(&mut period.routes, MAX_PERIOD_BYTES);
    }
    (report.canaries.len() <= MAX_CANARIES).then_some(report)
}

fn keep_within(routes: &mut Vec<RouteMetrics>, limit: usize) {
    let mut bytes = 0;
    routes.retain(|route| {
        // The tag and the length of a list element need at most 4 bytes.
        bytes += route.encode().len() + 4;
        bytes <= limit
    });
}

fn shorten(mut status: IngressStatus) -> IngressStatus {
    status.problems.truncate(MAX_PROBLEMS);
    let all = status.routes.len();
    keep_within(&mut status.routes, MAX_METRICS_BYTES);
    let omitted = all - status.routes.len();
    if omitted > 0 {
        status.problems.push(format!(
            "the metrics of {} exceed the size limit: use fewer or shorter routes",
            ring_types::counted(omitted, "route")
        ));
    }
    status
}

#[cfg(test)]
mod tests {
    use ring_types::Span;
    use ring_types::ingress::RoutePeriod;

    use super::*;

    #[test]
    fn only_a_status_above_the_message_limit_is_shortened() {
        let with_names_of = |length| {
            let (responses, latency) = (vec![1 << 30; 5], vec![1 << 30; 13]);
            let route = RouteMetrics { route: "x".repeat(length), responses, latency, ..RouteMetrics::default() };
            shorten(IngressStatus { routes: vec![route; 10_000], ..IngressStatus::default() })
        };
        assert_eq!(with_names_of(150).routes.len(), 10_000);
        let large = with_names_of(1000);
        assert!(large.encode().len() < 4 << 20);
        assert!(large.problems[0].contains("size limit"));
    }

    #[test]
    fn a_report_keeps_its_first_routes_within_the_size_limit() {
        let route = |requests| RouteMetrics { route: "x".repeat(1000), requests, ..RouteMetrics::default() };
        let period = RoutePeriod { span: Span::seconds(3), routes: (1..=1000).rev().map(route).collect() };
        let period = limit_report(TrafficReport { canaries: Vec::new(), period: Some(period) }).unwrap().period.unwrap();
        assert!(period.encode().len() <= MAX_PERIOD_BYTES);
        assert_eq!(period.routes[0].requests, 1000);
    }
}
