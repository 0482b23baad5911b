//! The symptoms of routes: failing or slow requests in the counts of the ingress nodes, and faults in the state.

use std::collections::BTreeMap;

use ring_state::{ListedRoute, Problem, State, Subject, Symptom};
use ring_types::ingress::{ClusterTraffic, RouteRates, SLOW_RESPONSE};
use ring_types::{Name, Probe, ProblemKind, Span, SubjectKind, Timestamp};

use super::Pace;

/// A route that is broken, and therefore fails, has one problem.
const PART: &str = "requests";
const MIN_ERROR_PERCENT: u64 = 5;
const MIN_ERRORS: f64 = 10.0;
const SLOW_MICROS: u64 = SLOW_RESPONSE.as_micros() as u64;
/// The ingress nodes report their counts with this delay.
const REPORT_DELAY: Span = Span::seconds(10);

/// The time in which a route has had too many errors.
#[derive(Debug)]
struct Streak {
    since: Timestamp,
    last_error: Timestamp,
    errors: f64,
    peak_percent: u64,
    /// Requests arrive, and none gets a response. Clients give up before the ingress counts an error.
    is_hanging: bool,
    /// The route has instances again. Only a later error shows that they fail too.
    is_suspended: bool,
    /// The symptom of an earlier leader, until this one has counts.
    inherited: Option<Symptom>,
}

/// Adds up errors over time, because a small site has fewer than ten requests in each window.
#[derive(Debug, Default)]
pub struct RouteWatch {
    streaks: BTreeMap<String, Streak>,
    observed_at: Option<Timestamp>,
    /// The last time at which each route had no ready instance, while the rates still contain those errors.
    down_at: BTreeMap<String, Timestamp>,
}

impl RouteWatch {
    /// Continues the problems that an earlier leader has found.
    pub fn resume(state: &State, now: Timestamp) -> Self {
        let open = state.problems().filter(|one| one.symptom.kind == ProblemKind::RouteErrors && one.ended_at.is_none());
        let streak = |one: &Problem| Streak {
            since: one.since,
            last_error: now,
            errors: MIN_ERRORS,
            peak_percent: 0,
            is_hanging: false,
            is_suspended: false,
            inherited: Some(one.symptom.clone()),
        };
        Self { streaks: open.map(|one| (one.symptom.subject.name.clone(), streak(one))).collect(), ..Self::default() }
    }

    /// Returns the symptoms of all routes. `down` has the workers without a ready instance, which explain their routes.
    pub fn observe(
        &mut self,
        state: &State,
        traffic: &ClusterTraffic,
        down: &[&Subject],
        now: Timestamp,
        pace: Pace,
    ) -> Vec<Symptom> {
        let elapsed = self.observed_at.replace(now).map_or(Span::ZERO, |at| now.since(at));
        for rates in traffic.routes.iter().filter(|rates| rates.forwarded_per_hour() > 0) {
            let is_hanging = rates.p50_micros.is_none() && !rates.is_tcp();
            let percent = if is_hanging { 100 } else { rates.errors_per_hour.saturating_mul(100) / rates.forwarded_per_hour() };
            if percent < MIN_ERROR_PERCENT {
                self.streaks.remove(&rates.route);
                continue;
            }
            let new = Streak {
                since: now,
                last_error: now,
                errors: 0.0,
                peak_percent: 0,
                is_hanging,
                is_suspended: false,
                inherited: None,
            };
            let streak = self.streaks.entry(rates.route.clone()).or_insert(new);
            (streak.last_error, streak.is_hanging, streak.inherited) = (now, is_hanging, None);
            streak.is_suspended &= self.down_at.contains_key(&rates.route);
            streak.peak_percent = streak.peak_percent.max(percent.min(100));
            let per_second = if is_hanging { rates.forwarded_per_hour() } else { rates.errors_per_hour } as f64 / 3600.0;
            // The rate itself stands for a whole window of errors.
            streak.errors = (streak.errors + per_second * elapsed.duration().as_secs_f64())
                .max(per_second * traffic.span.duration().as_secs_f64());
        }
        let slow: Vec<_> = traffic.routes.iter().filter(|rates| rates.p99_micros >= Some(SLOW_MICROS)).collect();
        if slow.is_empty() && self.streaks.is_empty() && down.is_empty() {
            return Vec::new();
        }
        let owners = owners(state);
        self.suspend_recovered(&owners, down, now, traffic);
        // Only a good request shows that a ready instance works again. A silent ingress node may still answer with errors.
        let is_recent = |streak: &Streak| now < streak.last_error + pace.minutes(5);
        self.streaks.retain(|name, streak| {
            let is_unrefuted = |route: &ListedRoute| route.ready > 0 && streak.errors >= MIN_ERRORS && !streak.is_suspended;
            owners.get(name).is_some_and(|route| is_recent(streak) || is_unrefuted(route) || !traffic.silent.is_empty())
        });
        let failing = self.streaks.iter().filter(|(_, streak)| streak.errors >= MIN_ERRORS && !streak.is_suspended).filter_map(
            |(name, streak)| {
                let route = owners.get(name)?;
                let is_stopped =
                    state.deployment(route.deployment_id).is_some_and(|one| one.stopped || one.desired_replicas() == 0);
                let is_down = down.contains(&&worker(route));
                let is_starting = route.ready == 0 && !is_down && !is_stopped && now < streak.since + pace.minutes(1);
                let found = streak.inherited.clone().unwrap_or_else(|| errors(state, route, streak, is_recent(streak), is_down));
                (!is_starting).then_some(Symptom { is_covered: is_down, ..found })
            },
        );
        // A request waits for an instance before it gets status 503.
        let slow = slow.into_iter().filter(|rates| !self.down_at.contains_key(&rates.route));
        failing.chain(slow.filter_map(|rates| Some(slowness(owners.get(&rates.route)?, rates)))).collect()
    }

    /// The rates contain the errors of a route without instances for one window after their return. They are no second problem,
    /// unless the reports since then have no good request either.
    fn suspend_recovered(
        &mut self,
        owners: &BTreeMap<String, ListedRoute>,
        down: &[&Subject],
        now: Timestamp,
        traffic: &ClusterTraffic,
    ) {
        let is_down = |route: &&ListedRoute| route.ready == 0 || (!down.is_empty() && down.contains(&&worker(route)));
        let is_forwarded = |route: &&ListedRoute| route.route.as_ref().is_some_and(|one| one.redirect.is_none());
        self.down_at.extend(owners.values().filter(is_forwarded).filter(is_down).map(|route| (route.name.clone(), now)));
        for (route, streak) in &mut self.streaks {
            let Some(at) = self.down_at.get(route).copied() else { continue };
            let only_fails =
                |rates: &RouteRates| rates.route == *route && rates.errors_per_hour >= rates.forwarded_per_hour().max(1);
            // The route has had instances in between, so this is another outage.
            if streak.is_suspended && now == at {
                streak.since = now;
            }
            streak.is_suspended = match now {
                _ if now == at => false,
                _ if now < at + REPORT_DELAY + REPORT_DELAY => true,
                _ if now < at + traffic.span + REPORT_DELAY => !traffic.routes.iter().any(only_fails),
                _ => streak.last_error != now,
            };
        }
        self.down_at.retain(|_, at| now < *at + traffic.span + REPORT_DELAY);
    }
}

/// The routes that cannot be served as their manifests say, whether they have requests or not.
pub fn broken_routes(state: &State) -> Vec<Symptom> {
    let has_ingress = state.ingress_nodes().next().is_some();
    let symptom = |route: ListedRoute| {
        let is_wanted = state.deployment(route.deployment_id).is_some_and(|one| !one.stopped && one.desired_replicas() > 0);
        // Labels can be meant for a proxy of the user.
        let (kind, summary) = if !has_ingress && is_wanted && !route.from_labels {
            (ProblemKind::IngressDown, "serves no requests")
        } else {
            (ProblemKind::RouteBroken, "is not served as its manifest says")
        };
        let (subject, next) = (subject(&route), format!("ring route list -n {}", route.namespace));
        Some(Symptom { part: PART.to_owned(), ..Symptom::new(kind, subject, summary, route.problem?, next) })
    };
    state.route_list().into_iter().filter_map(symptom).collect()
}

/// Whether a route of the worker has one of these symptoms.
pub(super) fn has_failing_route<'a>(state: &State, worker: &Subject, mut symptoms: impl Iterator<Item = &'a Symptom>) -> bool {
    let names = worker.namespace.as_ref().filter(|_| worker.kind == SubjectKind::Deployment).zip(Name::new(&worker.name).ok());
    let Some(found) = names.and_then(|(namespace, name)| state.deployment_named(namespace, &name)) else { return false };
    let is_own = |route: &Subject| {
        route.namespace == worker.namespace && found.spec.routes.iter().any(|own| own.key().to_string() == route.name)
    };
    symptoms.any(|one| one.kind.is_critical() && one.subject.kind == SubjectKind::Route && is_own(&one.subject))
}

/// Of two claims for a route, the loser has a problem and no instances.
fn owners(state: &State) -> BTreeMap<String, ListedRoute> {
    let mut all = state.route_list();
    all.sort_by_key(|listed| (listed.ready > 0, listed.problem.is_none()));
    all.into_iter().filter(|listed| listed.route.is_some()).map(|listed| (listed.name.clone(), listed)).collect()
}

fn errors(state: &State, route: &ListedRoute, streak: &Streak, is_recent: bool, is_down: bool) -> Symptom {
    let worker = worker(route);
    let answer = match route.ready {
        0 if state.deployment(route.deployment_id).is_some_and(|one| one.desired_replicas() == 0) => "is stopped or scaled to 0",
        0 => "has no ready instance",
        _ if is_down => "has no ready instance",
        _ if !is_recent => "is ready, but its last requests have failed, and none has followed",
        _ if streak.is_hanging => "is ready, but sends no response",
        _ => "is ready, but its requests fail",
    };
    let stopped = stopped_workers(state, &route.namespace);
    // The probe of a check can quote output, but that of a port cannot.
    let only_ports = state
        .deployment(route.deployment_id)
        .is_some_and(|one| one.spec.health_checks.iter().all(|check| matches!(check.kind, Probe::Tcp { .. })));
    let unproven = state.live_instances_of(route.deployment_id).find_map(|one| one.health.as_ref()?.unproven.clone());
    let unproven = unproven.filter(|text| !text.is_empty()).map(|text| format!("{worker} runs, but {text}"));
    let quotes_output = unproven.is_some() && !only_ports;
    let cause = route.problem.clone().or(unproven).unwrap_or_else(|| format!("{worker} {answer}{stopped}"));
    let next = if route.ready == 0 {
        format!("ring events {worker}")
    } else if quotes_output || is_down {
        // The alert omits that cause.
        format!("ring status {worker}")
    } else if !is_recent {
        format!("ring logs {worker} --requests --tail 20")
    } else {
        format!("ring logs {worker} --requests --status failed --since 10m")
    };
    let summary = format!("fails up to {} % of its requests", streak.peak_percent);
    let found = Symptom::new(ProblemKind::RouteErrors, subject(route), summary, cause, next);
    Symptom { part: PART.to_owned(), since: Some(streak.since), quotes_output, ..found }
}

/// A stopped database is no problem by itself, but the likely cause of errors beside it.
fn stopped_workers(state: &State, namespace: &Name) -> String {
    let stopped =
        state.deployments_in(namespace).filter(|one| one.stopped && !one.deleting && one.spec.kind == ring_types::Kind::Worker);
    let names: Vec<_> = stopped.take(5).map(|one| Subject::of(one).to_string()).collect();
    if names.is_empty() { String::new() } else { format!("; stopped: {}", names.join(", ")) }
}

fn slowness(route: &ListedRoute, rates: &RouteRates) -> Symptom {
    let cause = format!("one of 100 takes about {} s", rates.p99_micros.unwrap_or_default() / 1_000_000);
    let next = format!("ring logs {}/{} --requests --slower 1s --since 10m", route.namespace, route.deployment);
    Symptom::new(ProblemKind::RouteSlow, subject(route), "has slow requests", cause, next)
}

fn subject(route: &ListedRoute) -> Subject {
    Subject::namespaced(SubjectKind::Route, &route.namespace, &route.name)
}

fn worker(route: &ListedRoute) -> Subject {
    Subject::namespaced(SubjectKind::Deployment, &route.namespace, &route.deployment)
}
