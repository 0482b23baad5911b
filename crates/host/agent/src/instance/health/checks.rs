//! Evaluation of the probes of one instance. Pure: all times are parameters, as ages of the instance.
//!
//! - A check *fails* after `threshold` consecutive failed probes that began after its `start_period`. One success ends the
//!   failure.
//! - A readiness check becomes *ready* when no probe has failed for `min_healthy_time` after a success. It stays ready until
//!   `threshold` consecutive probes fail, also within the `start_period`: that period only prevents a replacement.
//! - Any other check is *unproven* unless its last probe has passed. That ends when it has passed for `min_healthy_time`.
//! - The port of a route is unproven in the same way, and never fails. With a readiness check, one connection is enough.
//! - An image without a check is ready at once, but unproven for [`WINDOW`] unless the instance has another check.
//! - Until it first passes, a check gets *early* probes between its intervals. Their failures do not count.
//! - A readiness check with a script, or with the [timing of Compose](CheckSpec::has_compose_timing), gets them only after the
//!   ports of all routes have accepted a connection. With the timing of Compose, the first success ends the `start_period`.
//! - After a restart of the agent, each check keeps its last reported result until new probes change it.

use ring_runtime::ImageCheck;
use ring_types::{CheckAction, CheckSpec, FailingCheck, Health, Probe, Span};

/// Time since the start of the process.
pub(crate) type Age = Span;

/// Minimum interval of a check.
pub(crate) const MIN_INTERVAL: Span = Span(100);
/// Longest delay of the first probe.
const MAX_FIRST_DELAY: Span = Span::seconds(1);
/// Shortest time between early probes. Connections that decide about readiness are cheap, so they have [`MIN_INTERVAL`].
const EARLY_INTERVAL: Span = Span::seconds(1);
/// The time between early probes grows to this fraction of the age, so that a broken instance causes little load.
const EARLY_DIVISOR: u64 = 8;
/// From this age on, the health names the error of an unproven check. Earlier errors belong to a normal start, and each change
/// costs a log entry.
const EXPLAIN_FROM: Age = Span::seconds(3);
/// The time that stands in for a check. It equals the default window of the leader for workers without checks.
const WINDOW: Span = Span::seconds(10);
/// The time between two connections to the port of a route.
const ROUTE_INTERVAL: Span = Span::seconds(1);

/// Result of a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CheckResult {
    pub(crate) healthy: bool,
    /// Short description without output of the instance, because the cluster replicates it.
    pub(crate) message: String,
}

/// The checks of one instance.
#[derive(Debug)]
pub(crate) struct Checks {
    checks: Vec<Check>,
    /// Open ports of routes show that the program has started, and no proxy waits for the verdict of the engine.
    follows_routes: bool,
}

#[derive(Debug)]
struct Check {
    spec: CheckSpec,
    /// Time of the next probe. None while a probe runs, and if the image has no check.
    next: Option<Age>,
    /// Consecutive failures: all, and those after the start period.
    failures: (u32, u32),
    /// Time of the first success after the last failure.
    healthy_since: Option<Age>,
    ready: bool,
    /// Message of the failure that reached the threshold. Later messages do not replace it, because only changes are reported.
    failing: Option<String>,
    early: Option<EarlyProbes>,
    /// The time of the success that has ended the early probes.
    passed_early: Option<Age>,
    /// No further probe is needed as evidence for an update.
    proven: bool,
    /// The first error since [`EXPLAIN_FROM`].
    first_error: Option<String>,
    /// The check stands for the port of a route, and is not in the specification.
    of_route: bool,
    /// The check stands for an image without one, and [`WINDOW`] has not ended.
    awaits_window: bool,
}

#[derive(Clone, Copy, Debug)]
struct EarlyProbes {
    /// The time of the next regular probe. Earlier failures do not count.
    counts_from: Age,
    shortest_pause: Span,
    /// A second success must confirm the first one, because the images of databases run a temporary server first. It accepts no
    /// connections from outside.
    needs_two: bool,
    has_passed: bool,
}

impl EarlyProbes {
    const fn new(counts_from: Age, shortest_pause: Span) -> Self {
        Self { counts_from, shortest_pause, needs_two: false, has_passed: false }
    }
}

impl Checks {
    /// Creates checks that start now. `held` is the last reported health.
    pub(crate) fn new(specs: &[CheckSpec], now: Age, held: Option<&Health>) -> Self {
        let check = |(place, spec): (usize, &CheckSpec)| {
            let failing = held.into_iter().flat_map(|held| &held.failing).find(|known| known.check as usize == place);
            let mut check = Check {
                spec: spec.clone(),
                next: Some(Span(now.0 + interval(spec).min(MAX_FIRST_DELAY).0)),
                failures: (0, 0),
                healthy_since: None,
                ready: !spec.readiness || held.is_some_and(|held| held.ready),
                failing: failing.map(|known| known.message.clone()),
                early: None,
                passed_early: None,
                proven: spec.readiness || held.is_some_and(|held| held.unproven.is_none()),
                first_error: None,
                of_route: false,
                awaits_window: false,
            };
            check.begin(now);
            check
        };
        Self { checks: specs.iter().enumerate().map(check).collect(), follows_routes: false }
    }

    /// Adds the ports of routes. Their places follow those of the specification.
    pub(crate) fn with_routes(mut self, ports: &[u16], now: Age, held: Option<&Health>) -> Self {
        let is_gated = self.checks.iter().any(|check| check.spec.readiness && check.spec.kind != Probe::Image);
        let check = |port: &u16| CheckSpec {
            kind: Probe::Tcp { port: *port },
            interval: ROUTE_INTERVAL,
            timeout: ROUTE_INTERVAL,
            threshold: u32::MAX,
            on_failure: CheckAction::Alert,
            readiness: false,
            min_healthy_time: if is_gated { Span::ZERO } else { WINDOW },
            start_period: Span::ZERO,
            start_interval: None,
            implicit_readiness: false,
        };
        let added = Self::new(&ports.iter().map(check).collect::<Vec<_>>(), now, held).checks.into_iter();
        let early = Some(EarlyProbes::new(now, MIN_INTERVAL));
        self.checks.extend(added.filter(|check| !check.proven).map(|check| Check { of_route: true, early, ..check }));
        self
    }

    /// Lets open ports of the routes start the probes of readiness checks.
    pub(crate) fn following_routes(self, follows_routes: bool) -> Self {
        Self { follows_routes, ..self }
    }

    /// Whether the agent should run an early probe itself, although the engine runs this check.
    pub(crate) fn is_early(&self, place: usize) -> bool {
        self.checks[place].early.is_some()
    }

    fn start_early_probes(&mut self, now: Age) {
        let mut routes = self.checks.iter().filter(|check| check.of_route).peekable();
        if !self.follows_routes || routes.peek().is_none() || routes.any(|route| route.healthy_since.is_none()) {
            return;
        }
        let is_command = |check: &Check| matches!(check.spec.kind, Probe::Command { .. } | Probe::Exec { .. });
        for check in self.checks.iter_mut().filter(|check| !check.ready && check.healthy_since.is_none() && is_command(check)) {
            let regular = check.early.map(|early| early.counts_from).or(check.next).unwrap_or(now);
            check.early = Some(EarlyProbes::new(regular, EARLY_INTERVAL));
            check.next = check.next.map(|next| next.min(now));
        }
    }

    /// The current settings of a check that [`Self::due`] has returned.
    pub(crate) fn spec(&self, place: usize) -> CheckSpec {
        self.checks[place].spec.clone()
    }

    /// Replaces a check of the type `image` with the check of the image. Without one, it passes and needs no probes.
    pub(crate) fn use_image_check(&mut self, place: usize, image: Option<&ImageCheck>, now: Age) {
        let is_only = self.checks.iter().filter(|check| !check.of_route).count() == 1;
        let Some(check) = self.checks.get_mut(place) else { return };
        if let Some(spec) = image.and_then(|image| image.complete(&check.spec)) {
            (check.spec, check.next) = (spec, Some(now));
            check.begin(now);
            // This is a real readiness check, so one connection is enough for a route.
            let is_gate = check.spec.readiness;
            for route in self.checks.iter_mut().filter(|other| other.of_route && is_gate) {
                (route.spec.min_healthy_time, route.proven) = (Span::ZERO, route.proven || route.healthy_since.is_some());
            }
            self.start_early_probes(now);
        } else {
            (check.ready, check.proven, check.failing) = (true, true, None);
            // Without `readiness`, the leader waits for `min_healthy_time`.
            check.awaits_window = is_only && check.spec.readiness;
        }
    }

    /// Returns the indices of the checks to probe now. Their probes run until [`Checks::finish_probe`].
    pub(crate) fn due(&mut self, now: Age) -> Vec<usize> {
        let due = self.checks.iter_mut().enumerate().filter(|(_, check)| check.next.is_some_and(|next| next <= now));
        due.map(|(place, check)| {
            check.next = None;
            place
        })
        .collect()
    }

    /// Time of the next probe, or the time when a check becomes ready without a further probe.
    pub(crate) fn next_wakeup(&self) -> Option<Age> {
        self.checks.iter().flat_map(|check| [check.next, check.ready_at(), check.awaits_window.then_some(WINDOW)]).flatten().min()
    }

    /// Makes the next probe of a check due now, unless one is running.
    pub(crate) fn probe_now(&mut self, place: usize, now: Age) {
        if let Some(check) = self.checks.get_mut(place) {
            check.next = check.next.map(|next| next.min(now));
        }
    }

    /// Records the result of a probe that ran from `started_at` to `now`.
    pub(crate) fn record_probe(&mut self, place: usize, (started_at, now): (Age, Age), seen: &CheckResult) {
        let Some(check) = self.checks.get_mut(place) else { return };
        if !seen.healthy {
            return check.record_failure(started_at, &seen.message);
        }
        let (is_first, of_route) = (check.healthy_since.is_none(), check.of_route);
        check.record_success(now);
        if is_first && of_route {
            self.start_early_probes(now);
        }
        // The program has started, so its routes need not wait for their next turn.
        for route in self.checks.iter_mut().filter(|other| other.of_route && is_first) {
            route.next = route.next.map(|next| next.min(now));
        }
    }

    /// Marks a check as failing, because the runtime that probes it reports so.
    pub(crate) fn mark_failing(&mut self, place: usize, message: &str) {
        // Until its next probe, the runtime does not know of an early success.
        let is_current = |check: &&mut Check| check.passed_early.is_none() || check.failures.0 > 0;
        let Some(check) = self.checks.get_mut(place).filter(is_current) else { return };
        check.failures = (check.failures.0.max(check.spec.threshold), check.failures.1.max(check.spec.threshold));
        check.update_status(message);
    }

    /// Records the end of the probe that began at `started_at`, and schedules the next one.
    pub(crate) fn finish_probe(&mut self, place: usize, started_at: Age, now: Age) {
        if let Some(check) = self.checks.get_mut(place).filter(|check| !(check.of_route && check.proven)) {
            // The interval counts from the start of a probe, so that its duration does not delay all later ones.
            check.next = Some(Span((started_at.0 + check.delay(started_at).0).max(now.0)));
        }
    }

    /// The combined health of all checks.
    pub(crate) fn health(&mut self, now: Age) -> Health {
        for check in &mut self.checks {
            check.ready |= check.ready_at().is_some_and(|from| from <= now);
            check.awaits_window &= now < WINDOW;
        }
        let failing = self.checks.iter().zip(0..).filter_map(|(check, place)| {
            let message = check.failing.clone()?;
            Some(FailingCheck { check: place, message })
        });
        let missing = self.checks.iter().enumerate().filter_map(|(place, check)| check.missing_evidence(place));
        let unproven = missing.min_by_key(String::is_empty);
        let is_gated = self.checks.iter().any(|check| check.spec.readiness);
        let ready = if is_gated {
            self.checks.iter().all(|check| check.ready)
        } else if self.checks.iter().any(|check| check.spec.implicit_readiness) {
            // The first success is enough, because a longer wait would add to each outage.
            let passes = |check: &Check| check.failing.is_none() && (check.proven || check.healthy_since.is_some());
            self.checks.iter().filter(|check| check.spec.implicit_readiness || check.of_route).all(passes)
        } else {
            unproven.is_none()
        };
        Health { ready, failing: failing.collect(), unproven, is_primary: false }
    }
}

impl Check {
    /// Selects the time of the first probes.
    fn begin(&mut self, now: Age) {
        if self.spec.has_compose_timing() {
            self.next = self.next.max(Some(self.delay(Span::ZERO)));
            return;
        }
        // The first probe of a connection, or of a check without readiness, is a regular one. So early ones delay no failure.
        let early = match self.spec.kind {
            _ if !self.spec.readiness => (!self.proven).then_some(EarlyProbes::new(now, EARLY_INTERVAL)),
            _ if self.ready => None,
            Probe::Tcp { .. } | Probe::Http { .. } => Some(EarlyProbes::new(now, MIN_INTERVAL)),
            Probe::Exec { .. } => {
                Some(EarlyProbes { needs_two: true, ..EarlyProbes::new(Span(now.0 + self.spec.interval.0), EARLY_INTERVAL) })
            }
            Probe::Command { .. } | Probe::Image => None,
        };
        self.early = early.filter(|early| self.spec.interval > early.shortest_pause);
    }

    /// Says why this check is no evidence for a working instance yet. The text is empty during a normal start.
    fn missing_evidence(&self, place: usize) -> Option<String> {
        if self.proven || self.healthy_since.is_some() {
            return self.awaits_window.then(String::new);
        }
        let subject =
            if self.of_route { "its route cannot connect".to_owned() } else { format!("health check {place} has not passed") };
        Some(self.first_error.as_ref().map_or_default(|error| format!("{subject}: {error}")))
    }

    /// Time from the start of a probe to the next one.
    fn delay(&self, started_at: Age) -> Span {
        let is_starting = self.spec.has_compose_timing() && self.spec.kind != Probe::Image && started_at < self.spec.start_period;
        let regular = if is_starting { self.spec.interval_at_start().max(MIN_INTERVAL) } else { interval(&self.spec) };
        let Some(early) = self.early else { return regular };
        let grown = if early.has_passed { 0 } else { started_at.0 / EARLY_DIVISOR };
        let until_regular = early.counts_from.0.checked_sub(started_at.0).unwrap_or(regular.0);
        Span(grown.min(until_regular)).max(early.shortest_pause).min(regular)
    }

    fn record_success(&mut self, now: Age) {
        self.failures = (0, 0);
        self.failing = None;
        if self.spec.has_compose_timing() {
            self.spec.start_period = Span::ZERO;
        }
        match &mut self.early {
            Some(early) if early.needs_two && !early.has_passed => early.has_passed = true,
            _ => {
                if self.early.take().is_some() {
                    self.passed_early = Some(now);
                }
                let since = *self.healthy_since.get_or_insert(now);
                self.proven |= now.0.saturating_sub(since.0) >= self.spec.min_healthy_time.0;
            }
        }
    }

    fn record_failure(&mut self, started_at: Age, message: &str) {
        // A probe of the engine has run beside the early one.
        if self.passed_early.is_some_and(|passed| started_at < passed) {
            return;
        }
        if started_at >= EXPLAIN_FROM {
            self.first_error.get_or_insert_with(|| message.to_owned());
        }
        if let Some(early) = &mut self.early {
            early.has_passed = false;
            if started_at < early.counts_from {
                return;
            }
            early.counts_from = Span(started_at.0 + self.spec.interval.0);
        }
        self.healthy_since = None;
        self.failures.0 = self.failures.0.saturating_add(1);
        self.failures.1 = self.failures.1.saturating_add(u32::from(started_at >= self.spec.start_period));
        self.update_status(message);
    }

    fn update_status(&mut self, message: &str) {
        let (all, counted) = self.failures;
        if all >= self.spec.threshold {
            self.healthy_since = None;
            // A readiness check loses its readiness here. Other checks always count as ready.
            self.ready = !self.spec.readiness;
        }
        if counted >= self.spec.threshold {
            self.failing.get_or_insert_with(|| message.to_owned());
        }
    }

    /// Time when the check becomes ready if no probe fails until then.
    fn ready_at(&self) -> Option<Age> {
        let since = self.healthy_since.filter(|_| !self.ready)?;
        Some(Span(since.0 + self.spec.min_healthy_time.0))
    }
}

fn interval(spec: &CheckSpec) -> Span {
    // An image without a check also waits for the first delay, so that a process that exits at once is never ready.
    if spec.kind == Probe::Image { MAX_FIRST_DELAY } else { spec.interval.max(MIN_INTERVAL) }
}

#[cfg(test)]
mod tests;
