//! Decides the next step for each host, and its time. All functions are pure.

use ring_state::{Certificate, CertificateFailure, IssuedCertificate};
use ring_types::{Backoff, Name, Span, Timestamp};
use sha2::{Digest, Sha256};

/// Concurrent attempts. Hosts with and without a stored failure each have this number, so neither group blocks the other.
pub(crate) const MAX_ATTEMPTS: usize = 16;
/// A new route needs time to reach the ingress nodes. Failed name checks are not stored during this time.
const GRACE: Span = Span::seconds(10);
const GRACE_RETRY: Span = Span(500);
const RETRY: Backoff = Backoff::millis(5_000, 300_000);
/// The time between two requests for the renewal window: without `Retry-After`, and its limits.
const WINDOW_INTERVAL: Span = Span::seconds(6 * 3600);
const MIN_WINDOW_INTERVAL: Span = Span::seconds(60);
const MAX_WINDOW_INTERVAL: Span = Span::seconds(86_400);
/// Minutes after each failed order. Let's Encrypt allows five failed validations for a name in one hour.
const ORDER_DELAYS: [u64; 6] = [1, 5, 15, 45, 120, 360];
/// Shortest time until a renewal that the service requests. A service that always requests one causes no tight loop.
const URGENT_RENEWAL: Span = Span::seconds(600);
/// A stored failure stays this long if only its details change. Some names have other addresses in each lookup.
const MESSAGE_LIFETIME: Span = Span::seconds(3600);
const AT_ONCE: Timestamp = Timestamp(0);

/// Earlier variants start first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    Create,
    /// Starts the run that deletes a TXT record.
    CleanUp,
    Delete,
    Order,
    ReadWindow,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The state determines the next step.
    Done,
    /// The service can name the time until the next request.
    WindowRead(Option<Span>),
    /// The order waits this long for a hook or a name server.
    Wait(Span),
    /// The name check failed during the grace time.
    NotYet,
    Retry,
}

/// The delays of one host that are only in the memory of the leader.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Pace {
    first_miss: Option<Timestamp>,
    pub(crate) retries: u32,
    not_before: Timestamp,
}

impl Pace {
    pub(crate) fn in_grace(&self, now: Timestamp) -> bool {
        self.retries == 0 && self.first_miss.is_none_or(|first| now < first + GRACE)
    }

    pub(crate) fn after(self, outcome: Outcome, now: Timestamp) -> Self {
        match outcome {
            Outcome::Done => Self::default(),
            Outcome::WindowRead(requested) => {
                let delay = requested.unwrap_or(WINDOW_INTERVAL).clamp(MIN_WINDOW_INTERVAL, MAX_WINDOW_INTERVAL);
                Self { not_before: now + delay, ..Self::default() }
            }
            Outcome::Wait(delay) => Self { not_before: now + delay, ..self },
            Outcome::NotYet => Self { first_miss: self.first_miss.or(Some(now)), not_before: now + GRACE_RETRY, ..self },
            Outcome::Retry => {
                let retries = self.retries.saturating_add(1);
                Self { retries, not_before: now + RETRY.span_after(retries), ..self }
            }
        }
    }

    /// The earliest start of the step.
    pub(crate) fn start(&self, plan: Plan) -> Timestamp {
        plan.at.max(self.not_before)
    }
}

/// The step that the state demands. A different plan ends the attempt and the delays of the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    pub(crate) step: Step,
    pub(crate) at: Timestamp,
    /// The stored time. `ring certificate renew` changes it.
    pub(crate) due: Timestamp,
}

impl Plan {
    /// Whether the attempt and the delays of `previous` stay. A renewal window changes the stored time, and its `Retry-After`
    /// must outlast this change.
    pub(crate) fn continues(self, previous: Self) -> bool {
        self == previous || (self.step == Step::ReadWindow && previous.step == Step::ReadWindow)
    }
}

/// `user` is the namespace of the route that needs an automatic certificate for the host. `has_hook` means that the hook of the
/// stored challenge can run.
pub(crate) fn plan(row: Option<&Certificate>, user: Option<&Name>, has_hook: bool, directory: &str, now: Timestamp) -> Plan {
    let Some(row) = row else { return Plan { step: Step::Create, at: AT_ONCE, due: AT_ONCE } };
    let is_current = row.order.is_none() && row.issued.as_ref().is_some_and(|issued| issued.directory == directory);
    let used = user.is_some_and(|namespace| row.serves(namespace));
    let (step, at) = if has_hook && row.open_challenge().is_some() && !(used && row.order.is_some()) {
        (Step::CleanUp, AT_ONCE)
    } else if user.is_some() && !used {
        // The host has moved to another namespace, which needs its own access to the zone and its own key.
        (Step::Delete, AT_ONCE)
    } else if !used {
        // An unused certificate stays until it expires, so that a route that returns needs no new order.
        (Step::Delete, row.issued.as_ref().map_or(AT_ONCE, |issued| issued.not_after))
    } else if row.failure.is_some() || row.due <= now {
        (Step::Order, row.due)
    } else if is_current {
        (Step::ReadWindow, AT_ONCE)
    } else {
        (Step::Order, AT_ONCE)
    };
    Plan { step, at, due: row.due }
}

/// A host whose step can start.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Candidate {
    pub(crate) step: Step,
    pub(crate) since: Timestamp,
    pub(crate) host: String,
    pub(crate) failing: bool,
}

/// Selects the candidates that start now. `running` counts the attempts without and with a stored failure.
pub(crate) fn select(mut candidates: Vec<Candidate>, mut running: [usize; 2]) -> Vec<Candidate> {
    candidates.sort();
    candidates.retain(|candidate| {
        let count = &mut running[usize::from(candidate.failing)];
        *count += 1;
        *count <= MAX_ATTEMPTS
    });
    candidates
}

pub(crate) fn order_delay(failed_orders: u32) -> Span {
    Span::seconds(60 * ORDER_DELAYS[(failed_orders as usize).clamp(1, ORDER_DELAYS.len()) - 1])
}

/// True if a failure needs no log entry, because the stored one describes it.
pub(crate) fn is_repeated(stored: &CertificateFailure, new: &CertificateFailure, retries: u32) -> bool {
    stored.next_step == new.next_step && (stored.message == new.message || (retries > 0 && new.at < stored.at + MESSAGE_LIFETIME))
}

/// A part of `span` that differs between certificates, but not between leaders.
fn jitter(issued: &IssuedCertificate, span: Span) -> Span {
    Span(span.0.saturating_mul(u64::from(Sha256::digest(&issued.chain)[0])) / 256)
}

/// Shortly before two thirds of the lifetime. The lifetime counts from the receipt, because services backdate certificates.
pub(crate) fn renewal_time(issued: &IssuedCertificate, received: Timestamp) -> Timestamp {
    let lifetime = issued.not_after.since(received).0;
    (received + Span(lifetime / 3 * 2) - jitter(issued, Span(lifetime / 30))).max(received + Span::seconds(1))
}

/// The last sixth of the lifetime has begun. An order that can fail is then better than none.
pub(crate) fn is_urgent(issued: &IssuedCertificate, now: Timestamp) -> bool {
    issued.not_after.since(now).0 <= issued.not_after.since(issued.not_before).0 / 6
}

/// The renewal time for a suggested window. A second call with the result as `due` returns the same time.
pub(crate) fn time_in_window(
    issued: &IssuedCertificate,
    (start, end): (Timestamp, Timestamp),
    due: Timestamp,
    now: Timestamp,
) -> Timestamp {
    let margin = Span(issued.not_after.since(issued.not_before).0 / 10);
    // The last tenth of the lifetime stays free for retries, even if the service suggests a later time.
    let wanted = (start + jitter(issued, end.since(start))).min(issued.not_after - margin);
    wanted.max(due.min(now + margin.min(URGENT_RENEWAL)))
}
