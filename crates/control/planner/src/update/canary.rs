//! Decides a canary from the requests that the ingress nodes have counted.
//!
//! A canary fails if its share of errors exceeds that of the old version by more than `max_error_rate`, and chance is no likely
//! explanation. An outage of both versions raises both shares, so it fails no canary. A canary with few requests gets no
//! margin for chance in the last check if at least half of them have failed. docs/design/updates.md gives the reasons.

use ring_state::{Action, CanaryStep, Deployment, State};
use ring_types::traffic::{Comparison, Counts, Observation};
use ring_types::{ErrorRate, NodeId, Timestamp};

use crate::messages::canary as messages;

/// A canary with fewer requests fails only in the last check, because more requests can still change its share of errors.
pub const MIN_REQUESTS: u64 = 100;

/// A canary with fewer errors fails because of them only in the last check, and only if they are at least half of its requests.
pub const MIN_ERRORS: u64 = 5;

/// The margin for chance during the observation, in standard errors. It is wide, because each of the many checks is another
/// opportunity for a false alarm.
const MARGIN: f64 = 3.0;

/// The margin of the last check, which happens once. With a wide one, a canary with few requests and many errors would pass.
const FINAL_MARGIN: f64 = 2.0;

/// Returns the failure or the promotion of a canary, or None while it is undecided. A canary without `duration` is never promoted
/// here, but can fail for as long as it waits.
pub fn judge(state: &State, child: &Deployment, observation: &Observation, now: Timestamp) -> Option<Action> {
    let policy = child.canary_policy().filter(|_| child.is_canary())?;
    let parent = state.parent_of(child)?;
    let decide = |step, message| Some(Action::StepCanary { deployment: child.id, step, message });
    // A new leader has no earlier counts, so it observes for the whole duration.
    let start = child.canary()?.ready_at.map(|ready_at| ready_at.max(observation.since));
    let end = start.zip(policy.duration).map(|(start, duration)| start + duration).filter(|end| *end <= now);
    let silent: &[NodeId] = if child.has_routes() { &observation.silent } else { &[] };
    let is_last_check = end.is_some() && silent.is_empty();

    // An old version without a ready instance has no errors only because it has no requests.
    let can_compare = state.serving_count(parent) > 0;
    let during = [observation.recent, observation.total].into_iter().filter(|compared| compared.canary.requests >= MIN_REQUESTS);
    let mut checks = during.map(|compared| (compared, MARGIN)).chain(is_last_check.then_some((observation.total, FINAL_MARGIN)));
    let worse = checks.find(|(compared, margin)| is_worse(*compared, policy.max_error_rate, *margin));
    let fails_on_few = is_last_check && fails_half_of_few(observation.total, policy.max_error_rate);
    let failed = worse.map(|(compared, _)| compared).or(fails_on_few.then_some(observation.total));
    if let Some(compared) = failed.filter(|_| can_compare) {
        return decide(CanaryStep::FailErrors, messages::too_many_errors(compared, policy.max_error_rate));
    }
    let (end, duration) = end.zip(policy.duration)?;
    if !silent.is_empty() {
        let name = |id: &NodeId| state.node(*id).map_or_else(|| id.to_string(), |node| node.name.to_string());
        let (names, deadline): (Vec<_>, _) = (silent.iter().map(name).collect(), child.rollout_deadline());
        return decide(CanaryStep::FailUnobserved, messages::unobserved(&names, deadline)).filter(|_| end + deadline <= now);
    }
    let has_compared = can_compare && observation.total.canary.requests >= MIN_REQUESTS;
    let cause = if has_compared { messages::passed } else { messages::passed_on_health };
    decide(CanaryStep::Promote, cause(duration, observation.total))
        .filter(|_| state.serving_count(child) >= child.phase_replicas())
}

/// The same rule for the watch of a release. It has no least number of requests, because a small site does not reach that in a
/// minute. It needs several errors instead, because a rollback must not follow from one unlucky request.
pub(super) fn has_too_many_errors(compared: Comparison, limit: ErrorRate, is_last_check: bool) -> bool {
    const FEWEST_ERRORS: u64 = 3;
    if !is_last_check {
        return is_worse(compared, limit, MARGIN);
    }
    is_worse(compared, limit, FINAL_MARGIN) || (compared.canary.errors >= FEWEST_ERRORS && fails_half_of_few(compared, limit))
}

/// Returns true if the lower bound of the difference between both shares of errors is above the limit. The bound is that of the
/// Wald interval for two proportions.
fn is_worse(Comparison { canary, previous }: Comparison, limit: ErrorRate, margin: f64) -> bool {
    let variance = |counts: Counts| rate(counts) * (1.0 - rate(counts)) / counts.requests.max(1) as f64;
    let lower_bound = rate(canary) - rate(previous) - margin * (variance(canary) + variance(previous)).sqrt();
    canary.errors >= MIN_ERRORS && lower_bound > limit.fraction()
}

/// Returns true if at least half of the few requests of a canary have failed, and its share of errors exceeds that of the old
/// version by more than the limit. Few requests cannot rule out chance, but a wrong promotion costs more than a wrong failure.
fn fails_half_of_few(Comparison { canary, previous }: Comparison, limit: ErrorRate) -> bool {
    canary.requests < MIN_REQUESTS && rate(canary) >= 0.5 && rate(canary) - rate(previous) > limit.fraction()
}

/// Returns the share of errors. A version without requests counts as one without errors.
fn rate(counts: Counts) -> f64 {
    counts.error_rate().unwrap_or(0.0).min(1.0)
}
