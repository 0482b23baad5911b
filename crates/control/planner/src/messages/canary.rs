//! The messages about canaries.

use ring_state::Deployment;
use ring_types::traffic::Comparison;
use ring_types::{ErrorRate, Span, Timestamp};

/// A new version beside the old one lacks ready instances.
pub(crate) fn starting(ready: u32, of: u32) -> String {
    format!("{ready} of {of} ready; the old version keeps all its instances")
}

/// All instances of a canary are ready.
pub(crate) fn ready(canary: &Deployment) -> String {
    let (namespace, name) = (&canary.spec.namespace, &canary.spec.name);
    let share = if canary.has_routes() { format!(" and has {}% of the requests", canary.canary_weight()) } else { String::new() };
    match canary.canary_policy().and_then(|policy| policy.duration) {
        Some(duration) => format!("the canary is ready{share}; ring observes it for {duration} before its promotion"),
        None => format!(
            "the canary is ready{share}; continue with `ring deployment promote {namespace}/{name}`, or cancel with \
             `ring deployment rollback {namespace}/{name}`"
        ),
    }
}

pub(crate) fn interrupted(ready: u32, of: u32) -> String {
    format!("only {ready} of {of} instances of the canary are ready; the observation starts again when all are ready")
}

/// A promoted blue-green version.
pub(crate) fn keeps_previous(until: Timestamp) -> String {
    format!("this version has all requests; the old instances stay until {until}, so that a rollback needs no start")
}

/// The old version beside a new one.
pub(crate) fn beside(child: &Deployment) -> String {
    match child.keeps_parent_until() {
        Some(until) => {
            format!("stays until {until} for a rollback, and has requests only while the new version {} is down", child.id)
        }
        None => format!("the new version {} runs as a canary beside this one", child.id),
    }
}

fn counts(Comparison { canary, previous }: Comparison) -> String {
    format!(
        "{} of {} requests to the canary failed, and {} of {} to the old version",
        canary.errors, canary.requests, previous.errors, previous.requests
    )
}

pub(crate) fn too_many_errors(compared: Comparison, limit: ErrorRate) -> String {
    format!(
        "{}, which exceeds max_error_rate of {limit}; the old version keeps running: check the logs of this version, then apply a \
         corrected one",
        counts(compared)
    )
}

pub(crate) fn unobserved(nodes: &[String], deadline: Span) -> String {
    format!(
        "no counts of requests arrived from ingress node '{}' within {deadline} after the observation; the old version keeps \
         running: check `ring ingress status`, then apply this version again",
        nodes.join("', '")
    )
}

/// The cause of a promotion with enough requests.
pub(crate) fn passed(duration: Span, compared: Comparison) -> String {
    format!("it was ready for {duration}; {}", counts(compared))
}

/// The cause of a promotion without a comparison.
pub(crate) fn passed_on_health(duration: Span, compared: Comparison) -> String {
    format!("{}; these requests allow no comparison, so only its health decided", passed(duration, compared))
}
