//! Describes canaries in sentences.

use ring_api::model::{Canary, CanaryPhase, CanaryVersion};

use crate::amounts::counted;
use crate::text::first_names;
use crate::time::format_time;

/// The step of a canary: `is observed until 2026-04-12 13:25:00 with 10% of the clients`.
pub(crate) fn canary_step(canary: &Canary) -> String {
    let clients = format!("with {}% of the clients", canary.weight);
    let until = canary.until.map_or_default(|time| format!(" until {}", format_time(time)));
    let step = match canary.phase {
        CanaryPhase::Starting => format!("starts, {} of {} ready", canary.canary.ready, canary.canary.replicas),
        CanaryPhase::Observing => format!("is observed{until} {clients}"),
        CanaryPhase::AwaitingPromotion => format!("waits for its promotion {clients}"),
        CanaryPhase::Promoted if canary.until.is_some() => format!("is promoted, and the old instances stay{until}"),
        phase => format!("is {phase}"),
    };
    if canary.silent_nodes.is_empty() {
        return step;
    }
    format!("{step}; the counts of {} are missing", first_names(canary.silent_nodes.iter().map(String::as_str)))
}

/// Both error rates: `errors: new 0.50% of 200 requests, old 0.00% of 1800 requests`. `None` outside the observation.
pub(crate) fn error_rates(canary: &Canary) -> Option<String> {
    let rate = |version: &CanaryVersion| {
        let known = |rate: f64| format!("{:.2}% of {}", rate * 100.0, counted(version.requests, "request"));
        version.error_rate().map_or_else(|| "without requests".to_owned(), known)
    };
    match (canary.phase, canary.observed_since) {
        (CanaryPhase::Starting | CanaryPhase::Promoted, _) => None,
        (_, None) => Some("errors: not known yet".to_owned()),
        (_, Some(_)) => Some(format!("errors: new {}, old {}", rate(&canary.canary), rate(&canary.previous))),
    }
}

/// The step and both error rates.
pub(crate) fn canary_summary(canary: &Canary) -> String {
    let step = canary_step(canary);
    error_rates(canary).map_or_else(|| step.clone(), |rates| format!("{step}; {rates}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::canary;

    #[test]
    fn missing_counts_are_not_shown_as_no_errors() {
        let mut canary = canary(CanaryPhase::AwaitingPromotion);
        let expected = "waits for its promotion with 10% of the clients; errors: new 0.50% of 200 requests, old without requests";
        assert_eq!(canary_summary(&canary), expected);
        (canary.observed_since, canary.silent_nodes) = (None, vec!["edge-1".to_owned()]);
        assert!(canary_summary(&canary).ends_with("; the counts of edge-1 are missing; errors: not known yet"));
    }
}
