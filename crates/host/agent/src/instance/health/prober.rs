//! Runs the health checks of one instance. Each check runs independently, so that a hanging probe delays no other check.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use ring_runtime::{ImageCheck, now};
use ring_state::routed_ports;
use ring_types::{CheckSpec, Health, Probe, Span, Specification, Timestamp};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::checks::{Age, Checks};
use super::history::{History, ProbeResult};
use super::probe::{NativeResults, ProbeOutcome, ProbeTarget, probe};
use super::role::RoleWatch;
use crate::instance::mailbox::Mailbox;
use crate::short_id::short_id;

/// Delay before a prober restarts after an internal error.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Minimum time between two reported changes. It limits the load of an unstable check on the cluster.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Background task that probes one instance. Dropping it stops the probes.
pub(crate) struct Prober {
    probe_now: Arc<Notify>,
    _task: AbortOnDropHandle<()>,
}

impl Prober {
    /// Starts the probes. `held` is the last reported health. Changes go to `mailbox`.
    pub(crate) fn start(subject: ProbeTarget, held: Option<Health>, history: Arc<History>, mailbox: Arc<Mailbox>) -> Self {
        let probe_now = Arc::<Notify>::default();
        let probing = ProbeLoop { subject: Arc::new(subject), history, mailbox, probe_now: Arc::clone(&probe_now) };
        let task = tokio::spawn(async move {
            let mut held = held;
            while AssertUnwindSafe(probing.run(&mut held)).catch_unwind().await.is_err() {
                tracing::error!(
                    instance = short_id(probing.subject.instance),
                    "internal error in health checks, restarting them"
                );
                tokio::time::sleep(RESTART_DELAY).await;
            }
        });
        Self { probe_now, _task: AbortOnDropHandle::new(task) }
    }

    /// Requests new results, because the runtime has some.
    pub(crate) fn probe_now(&self) {
        self.probe_now.notify_one();
    }
}

struct ProbeLoop {
    subject: Arc<ProbeTarget>,
    history: Arc<History>,
    mailbox: Arc<Mailbox>,
    probe_now: Arc<Notify>,
}

/// The result of one run of a check.
struct CheckRun {
    place: usize,
    started_at: Timestamp,
    found: CheckRunResult,
}

enum CheckRunResult {
    Probed(Span, ProbeOutcome),
    /// With an early probe of the agent and its duration.
    Native(NativeResults, Option<(Span, ProbeOutcome)>),
    Image(Option<ImageCheck>),
    Frozen,
}

impl ProbeLoop {
    /// Probes until the task is dropped. Never returns.
    async fn run(&self, published: &mut Option<Health>) {
        let specs = &self.subject.spec.health_checks;
        let clock = AgeClock::of(&self.subject);
        let checks = Checks::new(specs, clock.age(), published.as_ref());
        let checks = checks.with_routes(&routed_ports(&self.subject.spec), clock.age(), published.as_ref());
        let mut checks = checks.following_routes(has_only_own_routes(&self.subject.spec));
        let (mut last_probe_at, mut quiet) = (None, Quiet { until: Instant::now(), was_proven: false });
        let mut runs: FuturesUnordered<BoxFuture<'_, CheckRun>> = FuturesUnordered::new();
        let native = self.subject.spec.native_check().map(|(place, _)| place);
        if published.is_none() {
            // The default of an instance without reported health.
            *published = Some(checks.health(clock.age()));
        }
        let mut is_primary = published.as_ref().is_some_and(|held| held.is_primary);
        let mut roles = RoleWatch::new(&self.subject, &self.history, &self.mailbox, is_primary).roles().boxed().fuse();
        loop {
            for place in checks.due(clock.age()) {
                runs.push(self.run_check(place, checks.spec(place), last_probe_at, checks.is_early(place)).boxed());
            }
            let later = self.publish_change(Health { is_primary, ..checks.health(clock.age()) }, published, &mut quiet);
            let wake = checks.next_wakeup().map(|age| clock.at(age)).into_iter().chain(later).min();
            tokio::select! {
                Some(turn) = runs.next() => {
                    last_probe_at = self.apply_run(&mut checks, turn, clock.age()).or(last_probe_at);
                }
                Some(role) = roles.next() => is_primary = role,
                () = sleep_until(wake.unwrap_or_else(Instant::now)), if wake.is_some() => {}
                () = self.probe_now.notified() => if let Some(place) = native {
                    checks.probe_now(place, clock.age());
                },
            }
        }
    }

    async fn run_check(&self, place: usize, check: CheckSpec, last_probe_at: Option<Timestamp>, is_early: bool) -> CheckRun {
        let (started_at, from) = (now(), Instant::now());
        if self.mailbox.freeze.is_frozen() {
            return CheckRun { place, started_at, found: CheckRunResult::Frozen };
        }
        if check.kind == Probe::Image {
            let found = match self.subject.runtime.image_check(self.subject.instance).await {
                Ok(image) => CheckRunResult::Image(image),
                Err(error) => CheckRunResult::Probed(Span::ZERO, ProbeOutcome::inconclusive(error.message)),
            };
            return CheckRun { place, started_at, found };
        }
        if self.subject.spec.native_check().is_some_and(|(native, _)| native == place)
            && let Some(mut native) = self.native(&check, last_probe_at).await
        {
            if let CheckRunResult::Native(results, own) = &mut native
                && is_early
                && results.probes.is_empty()
                && results.unhealthy.is_none()
            {
                let found = probe(&self.subject, &check).await;
                *own = Some((from.elapsed().into(), found));
            }
            return CheckRun { place, started_at, found: native };
        }
        let found = probe(&self.subject, &check).await;
        let took = Span(from.elapsed().as_millis() as u64);
        CheckRun { place, started_at, found: CheckRunResult::Probed(took, found) }
    }

    /// Results from the runtime. None when the runtime does not check this instance.
    async fn native(&self, check: &CheckSpec, last_probe_at: Option<Timestamp>) -> Option<CheckRunResult> {
        match timeout(check.timeout.duration(), NativeResults::fetch(&self.subject, last_probe_at)).await {
            Ok(Ok(native)) => native.map(|results| CheckRunResult::Native(results, None)),
            Ok(Err(error)) => Some(CheckRunResult::Probed(Span::ZERO, ProbeOutcome::runtime_error(error))),
            Err(_) => Some(CheckRunResult::Probed(check.timeout, ProbeOutcome::runtime_timeout(&self.subject, check.timeout))),
        }
    }

    /// Applies the results of one run. Returns the start time of the newest probe that the runtime reported.
    fn apply_run(&self, checks: &mut Checks, run: CheckRun, age: Age) -> Option<Timestamp> {
        let CheckRun { place, started_at, found } = run;
        let mut last_probe_at = None;
        let is_excused = |at, found: &ProbeOutcome| !found.result.healthy && self.mailbox.freeze.may_have_delayed(at);
        match found {
            CheckRunResult::Image(image) => checks.use_image_check(place, image.as_ref(), age),
            CheckRunResult::Frozen => checks.finish_probe(place, age, age),
            CheckRunResult::Probed(_, found) if is_excused(started_at, &found) => checks.finish_probe(place, age, age),
            CheckRunResult::Probed(took, found) => {
                let start_age = Span(age.0.saturating_sub(took.0));
                if found.conclusive {
                    checks.record_probe(place, (start_age, age), &found.result);
                }
                self.record(place, started_at, took, &found);
                checks.finish_probe(place, start_age, age);
            }
            CheckRunResult::Native(native, own) => {
                for (at, until, found) in native.probes.into_iter().filter(|(at, _, found)| !is_excused(*at, found)) {
                    checks.record_probe(place, (self.subject.age(at), self.subject.age(until)), &found.result);
                    self.record(place, at, until.since(at), &found);
                    last_probe_at = last_probe_at.max(Some(at));
                }
                // Only the failures of the engine count, so that its verdict and that of the agent agree.
                if let Some((took, found)) = own.filter(|(_, found)| found.result.healthy) {
                    checks.record_probe(place, (age, age), &found.result);
                    self.record(place, started_at, took, &found);
                }
                // The verdict of the runtime includes excused probes, so only the own count applies after a freeze.
                if let Some(message) = native.unhealthy.filter(|_| !self.mailbox.freeze.was_ever_frozen()) {
                    checks.mark_failing(place, &message);
                }
                checks.finish_probe(place, age, age);
            }
        }
        last_probe_at
    }

    fn record(&self, place: usize, at: Timestamp, took: Span, found: &ProbeOutcome) {
        // The history shows the checks of the specification, and not the ports of routes.
        if place >= self.subject.spec.health_checks.len() {
            return;
        }
        let (check, healthy) = (place as u32, found.result.healthy);
        let message = self.subject.spec.hide_in_output(&found.text());
        self.history.add(ProbeResult { at, check, healthy, duration: took, message, timed_out: found.timed_out });
    }

    /// Sends a change to the mailbox. Within the quiet time it sends nothing and returns the end of that time.
    fn publish_change(&self, health: Health, published: &mut Option<Health>, quiet: &mut Quiet) -> Option<Instant> {
        if published.as_ref() == Some(&health) {
            return None;
        }
        let now = Instant::now();
        // An update waits for the first complete evidence.
        let is_first_proof = !quiet.was_proven && health.ready && health.unproven.is_none();
        // Clients wait for a new primary.
        let is_promotion = health.is_primary && !published.as_ref().is_some_and(|old| old.is_primary);
        if quiet.until > now && !is_first_proof && !is_promotion {
            return Some(quiet.until);
        }
        *quiet = Quiet { until: now + REPORT_INTERVAL, was_proven: quiet.was_proven || is_first_proof };
        let failing: Vec<_> = health.failing.iter().map(|failing| failing.message.as_str()).collect();
        tracing::info!(instance = short_id(self.subject.instance), ready = health.ready, ?failing, "health changed");
        self.mailbox.put(|update| update.health = Some(health.clone()));
        *published = Some(health);
        None
    }
}

/// The time after a reported change.
struct Quiet {
    until: Instant,
    was_proven: bool,
}

/// Traefik reads the health from the engine. It would have no container if the old one stopped before the engine's first probe.
fn has_only_own_routes(spec: &Specification) -> bool {
    !spec.routes.is_empty() && !spec.labels.keys().any(|label| label.starts_with("traefik."))
}

/// Ages of the instance, by a clock that only moves forward.
struct AgeClock {
    started_at: Instant,
    age: Age,
}

impl AgeClock {
    fn of(subject: &ProbeTarget) -> Self {
        Self { started_at: Instant::now(), age: subject.age(now()) }
    }

    fn age(&self) -> Age {
        Span(self.age.0 + self.started_at.elapsed().as_millis() as u64)
    }

    fn at(&self, age: Age) -> Instant {
        self.started_at + Duration::from_millis(age.0.saturating_sub(self.age.0))
    }
}
