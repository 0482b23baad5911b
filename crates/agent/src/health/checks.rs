//! Evaluation of the probes of one instance. Pure: all times are parameters, as ages of the instance.
//!
//! - A check *fails* after `threshold` consecutive failed probes that began after its `start_period`. One success ends the
//!   failure.
//! - A readiness check becomes *ready* when no probe has failed for `min_healthy_time` after a success. It stays ready until
//!   `threshold` consecutive probes fail, also within the `start_period`: that period only prevents a replacement.
//! - After a restart of the agent, each check keeps its last reported result until new probes change it.

use ring_types::{CheckSpec, FailingCheck, Health, Span};

/// Time since the start of the process.
pub(crate) type Age = Span;

/// Minimum interval of a check.
pub(crate) const MIN_INTERVAL: Span = Span(100);
/// Longest delay of the first probe.
const MAX_FIRST_DELAY: Span = Span::seconds(1);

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
}

#[derive(Debug)]
struct Check {
    spec: CheckSpec,
    /// Time of the next probe. None while a probe runs.
    next: Option<Age>,
    /// Consecutive failures: all, and those after the start period.
    failures: (u32, u32),
    /// Time of the first success after the last failure.
    healthy_since: Option<Age>,
    ready: bool,
    /// Message of the failure that reached the threshold. Later messages do not replace it, because only changes are reported.
    failing: Option<String>,
}

impl Checks {
    /// Creates checks that start now. `held` is the last reported health.
    pub(crate) fn new(specs: &[CheckSpec], now: Age, held: Option<&Health>) -> Self {
        let check = |(place, spec): (usize, &CheckSpec)| {
            let failing = held.into_iter().flat_map(|held| &held.failing).find(|known| known.check as usize == place);
            Check {
                spec: spec.clone(),
                next: Some(Span(now.0 + interval(spec).min(MAX_FIRST_DELAY).0)),
                failures: (0, 0),
                healthy_since: None,
                ready: !spec.readiness || held.is_some_and(|held| held.ready),
                failing: failing.map(|known| known.message.clone()),
            }
        };
        Self { checks: specs.iter().enumerate().map(check).collect() }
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
        self.checks.iter().flat_map(|check| [check.next, check.ready_at()]).flatten().min()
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
        if seen.healthy {
            check.record_success(now);
        } else {
            check.record_failure(started_at, &seen.message);
        }
    }

    /// Marks a check as failing, because the runtime that probes it reports so.
    pub(crate) fn mark_failing(&mut self, place: usize, message: &str) {
        let Some(check) = self.checks.get_mut(place) else { return };
        check.failures = (check.failures.0.max(check.spec.threshold), check.failures.1.max(check.spec.threshold));
        check.update_status(message);
    }

    /// Records the end of the probe that began at `started_at`, and schedules the next one.
    pub(crate) fn finish_probe(&mut self, place: usize, started_at: Age, now: Age) {
        if let Some(check) = self.checks.get_mut(place) {
            // The interval counts from the start of a probe, so that its duration does not delay all later ones.
            check.next = Some(Span((started_at.0 + interval(&check.spec).0).max(now.0)));
        }
    }

    /// The combined health of all checks.
    pub(crate) fn health(&mut self, now: Age) -> Health {
        for check in &mut self.checks {
            check.ready |= check.ready_at().is_some_and(|from| from <= now);
        }
        let failing = self.checks.iter().zip(0..).filter_map(|(check, place)| {
            let message = check.failing.clone()?;
            Some(FailingCheck { check: place, message })
        });
        Health { ready: self.checks.iter().all(|check| check.ready), failing: failing.collect() }
    }
}

impl Check {
    fn record_success(&mut self, now: Age) {
        self.failures = (0, 0);
        self.failing = None;
        self.healthy_since.get_or_insert(now);
    }

    fn record_failure(&mut self, started_at: Age, message: &str) {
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
    spec.interval.max(MIN_INTERVAL)
}

#[cfg(test)]
mod tests;
