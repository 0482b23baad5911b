//! Decides from the runs of a DNS hook, and from the answers of name servers, whether an order continues. All functions are pure.

use ring_state::{Deployment, DnsChallenge, State, limits};
use ring_types::{DeploymentStatus, Span, Timestamp};

use crate::acme::dns::Spread;
use crate::acme::failure::{Failure, Kind};

/// The time that a run gets in addition to its `timeout`, for earlier runs, its placement and its image.
const START_TIME: Span = Span::seconds(300);
/// The time for the record to reach all name servers, after the end of its run.
pub(crate) const SPREAD_TIME: Span = Span::seconds(600);
/// No order starts while a hook has this number of unfinished runs, so that waiting runs do not exceed their time.
const MAX_QUEUED: usize = 8;
const MIN_POLL: Span = Span(500);
const MAX_POLL: Span = Span::seconds(15);
pub(crate) const QUEUE_POLL: Span = Span::seconds(5);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Progress<T> {
    Ready(T),
    /// The time until the next look.
    Wait(Span),
}

/// Looks more rarely at a step that already takes long.
fn wait<T>(since: Timestamp, now: Timestamp) -> Progress<T> {
    Progress::Wait(Span(now.since(since).0 / 10).clamp(MIN_POLL, MAX_POLL))
}

/// Whether a hook can take another order. Runs of an earlier version do not count, because a new run replaces those that cannot
/// start.
pub(crate) fn has_room(state: &State, hook: &Deployment, now: Timestamp) -> Result<bool, Failure> {
    let runs = state.runs_of(&hook.spec.namespace, &hook.spec.name);
    let queued: Vec<_> = runs.filter(|run| run.created_at >= hook.created_at && state.is_unfinished(run)).collect();
    match queued.first().filter(|_| queued.len() >= MAX_QUEUED) {
        None => Ok(true),
        Some(first) => overdue(first, now).map_or(Ok(false), |failure| Err(Failure { kind: Kind::NameCheck, ..failure })),
    }
}

/// The time at which the run `present` has completed.
pub(crate) fn presented(state: &State, challenge: &DnsChallenge, now: Timestamp) -> Result<Progress<Timestamp>, Failure> {
    let Some(run) = state.deployment(challenge.present).filter(|run| !run.deleting) else {
        let message = format!("the run of the DNS hook '{}' was deleted during the order", challenge.hook);
        return Err(Failure::new(Kind::Rejected, message, "wait for the next attempt, or run `ring certificate renew HOST`"));
    };
    if run.status == DeploymentStatus::Completed {
        return Ok(Progress::Ready(run.updated_at));
    }
    if run.is_finished_job() {
        let name = full_name(run);
        let next_step = format!("read `ring logs {name}`, correct the hook, then run `ring certificate renew HOST`");
        return Err(Failure::new(
            Kind::Rejected,
            format!("the run '{name}' of the DNS hook has failed{}", reason(run)),
            next_step,
        ));
    }
    overdue(run, now).map_or_else(|| Ok(wait(run.created_at, now)), Err)
}

fn overdue(run: &Deployment, now: Timestamp) -> Option<Failure> {
    let limit = Span(run.spec.timeout.unwrap_or(limits::DNS_HOOK_TIMEOUT).0.saturating_add(START_TIME.0));
    let name = full_name(run);
    (now.since(run.created_at) >= limit).then(|| {
        let message = format!("the run '{name}' of the DNS hook has not ended after {limit}{}", reason(run));
        let next_step = format!("find the cause with `ring status {name}`, remove it, then run `ring certificate renew HOST`");
        Failure::new(Kind::Rejected, message, next_step)
    })
}

/// Whether the ACME service can validate a record that was created at `since`.
pub(crate) fn spread(
    challenge: &DnsChallenge,
    servers: Result<Spread, Failure>,
    since: Timestamp,
    now: Timestamp,
) -> Result<Progress<()>, Failure> {
    let is_late = now.since(since) >= SPREAD_TIME;
    match servers {
        // A service skips a server that is down, so such a server delays a renewal but does not prevent it.
        Ok(Spread { complete, behind, silent })
            if !complete.is_empty() && behind.is_empty() && (silent.is_empty() || is_late) =>
        {
            Ok(Progress::Ready(()))
        }
        _ if !is_late => Ok(wait(since, now)),
        Err(failure) => Err(Failure { kind: Kind::Rejected, ..failure }),
        Ok(Spread { behind, silent, .. }) => {
            let silent = silent.into_iter().map(|server| format!("{server} (no answer)"));
            let (DnsChallenge { name, hook, .. }, servers) = (challenge, behind.into_iter().chain(silent).collect::<Vec<_>>());
            let message = format!("after {SPREAD_TIME}, the value of the TXT record {name} is missing at {}", servers.join(", "));
            let next_step = format!(
                "check that the hook '{hook}' adds its value to this name and keeps the others, and that secondary name servers \
                 receive changes; then run `ring certificate renew HOST`"
            );
            Err(Failure::new(Kind::Rejected, message, next_step))
        }
    }
}

fn full_name(run: &Deployment) -> String {
    format!("{}/{}", run.spec.namespace, run.spec.name)
}

/// Only one word, because users of other namespaces read the failure, and the message of a run can name its secrets.
fn reason(run: &Deployment) -> String {
    run.reason.map_or_default(|reason| format!(" ({reason})"))
}
