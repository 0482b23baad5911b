//! The counts of all ingress nodes, in the memory of the leader. They are too frequent for the Raft log, so a new leader starts
//! without them.

mod rates;
mod releases;
mod series;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use ring_state::State;
use ring_types::ingress::{ClusterTraffic, ObservedCanary, TrafficReport};
use ring_types::traffic::{Comparison, Observation};
use ring_types::{DeploymentId, NodeId, Timestamp};

use rates::Periods;
use releases::ReleaseTraffic;
use series::Readings;

/// An ingress node without a report for this time is silent. It sends one with each heartbeat.
const SILENT_AFTER: Duration = Duration::from_secs(5);
/// The length of [`Observation::recent`].
const RECENT: Duration = Duration::from_mins(1);
/// The counts of this time share one entry.
const STEP: Duration = Duration::from_secs(1);

/// The reports of one ingress node.
#[derive(Debug)]
struct Reporter {
    last_report: Instant,
    readings: Readings,
    periods: Periods,
}

/// The counts of one canary on all nodes.
#[derive(Debug)]
struct Tally {
    since: Timestamp,
    /// The same time on the monotonic clock.
    started: Instant,
    total: Comparison,
    recent: VecDeque<(Instant, Comparison)>,
}

impl Tally {
    fn add_recent(&mut self, growth: Comparison, now: Instant) {
        self.recent.retain(|(at, _)| now.duration_since(*at) < RECENT);
        match self.recent.back_mut() {
            Some((at, step)) if now.duration_since(*at) < STEP => add(step, growth),
            _ => self.recent.push_back((now, growth)),
        }
    }

    fn observation(&self, silent: &[NodeId], now: Instant) -> Observation {
        let mut recent = Comparison::default();
        for (_, step) in self.recent.iter().filter(|(at, _)| now.duration_since(*at) < RECENT) {
            add(&mut recent, *step);
        }
        Observation { since: self.since, total: self.total, recent, silent: silent.to_vec() }
    }
}

fn add(sum: &mut Comparison, growth: Comparison) {
    sum.canary += growth.canary;
    sum.previous += growth.previous;
}

/// The counts of one term. All periods use the monotonic clock, so a change of the system clock does not affect them.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    nodes: BTreeMap<NodeId, Reporter>,
    canaries: BTreeMap<DeploymentId, Tally>,
    pub(crate) releases: ReleaseTraffic,
}

impl Traffic {
    /// Adds the growth of the counters since the previous report of the node.
    pub(crate) fn record(&mut self, node: NodeId, report: TrafficReport, now: Instant) {
        let pause = self.nodes.get(&node).map(|reporter| now.duration_since(reporter.last_report));
        let new = || Reporter { last_report: now, readings: Readings::default(), periods: Periods::default() };
        let reporter = self.nodes.entry(node).or_insert_with(new);
        reporter.last_report = now;
        if let Some(period) = report.period {
            self.releases.add(&period, now);
            reporter.periods.add(period, now);
        }
        for (canary, growth) in reporter.readings.advance(&report.canaries, now) {
            let Some(tally) = self.canaries.get_mut(&canary) else { continue };
            // The first report has counts from before the election, so it is only the base for later ones. That of a node that
            // was silent counts, because it has the errors for which the promotion has waited.
            if pause.is_some() || now.duration_since(tally.started) >= SILENT_AFTER {
                add(&mut tally.total, growth);
            }
            if pause.is_some_and(|pause| pause < RECENT) {
                tally.add_recent(growth, now);
            }
        }
    }

    /// Starts the counts of new canaries at `since`. Forgets all other canaries, and nodes without the ingress role.
    pub(crate) fn watch(&mut self, state: &State, canaries: &BTreeSet<DeploymentId>, since: Timestamp, now: Instant) {
        self.nodes.retain(|id, _| state.node(*id).is_some_and(|node| node.ingress));
        self.canaries.retain(|id, _| canaries.contains(id));
        for id in canaries {
            self.canaries.entry(*id).or_insert_with(|| Tally {
                since,
                started: now,
                total: Comparison::default(),
                recent: VecDeque::new(),
            });
        }
    }

    /// The observations of all watched canaries.
    pub(crate) fn observations(&self, state: &State, now: Instant) -> Vec<ObservedCanary> {
        let silent = self.silent(state, now);
        self.canaries
            .iter()
            .map(|(id, tally)| ObservedCanary { deployment: *id, observation: tally.observation(&silent, now) })
            .collect()
    }

    /// The observations, and the rates of all routes.
    pub(crate) fn summary(&self, state: &State, now: Instant) -> ClusterTraffic {
        let (span, routes) = rates::sum(self.nodes.values().map(|reporter| &reporter.periods), now);
        ClusterTraffic { canaries: self.observations(state, now), span, routes, silent: self.silent(state, now) }
    }

    /// A lost node is silent too, because its ingress process can serve without agent and control nodes.
    fn silent(&self, state: &State, now: Instant) -> Vec<NodeId> {
        let reports = |id| self.nodes.get(&id).is_some_and(|reporter| now.duration_since(reporter.last_report) < SILENT_AFTER);
        state.ingress_nodes().map(|node| node.id).filter(|id| !reports(*id)).collect()
    }
}
