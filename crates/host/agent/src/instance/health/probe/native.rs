//! Results of health checks that the runtime runs by itself.

use ring_runtime::{NativeHealth, NativeProbe, NativeVerdict, RuntimeError};
use ring_types::Timestamp;

use super::{ProbeOutcome, ProbeTarget, single_line};
use crate::instance::health::checks::CheckResult;

/// New results since the last request.
pub(in crate::instance::health) struct NativeResults {
    pub(in crate::instance::health) probes: Vec<(Timestamp, Timestamp, ProbeOutcome)>,
    /// Last message, when the runtime reports the check as failing.
    pub(in crate::instance::health) unhealthy: Option<String>,
}

impl NativeResults {
    /// Requests the results from the runtime. None when the runtime does not check this instance.
    pub(in crate::instance::health) async fn fetch(
        subject: &ProbeTarget,
        after: Option<Timestamp>,
    ) -> Result<Option<Self>, RuntimeError> {
        let health = subject.runtime.health(subject.instance).await?;
        Ok(health.map(|health| Self::of(health, after)))
    }

    fn of(health: NativeHealth, after: Option<Timestamp>) -> Self {
        let last = health.probes.last().map(message);
        let unhealthy = (health.verdict == NativeVerdict::Unhealthy).then(|| last.unwrap_or_else(|| "unhealthy".to_owned()));
        let new = health.probes.into_iter().filter(|probe| after.is_none_or(|after| probe.started_at > after));
        Self { probes: new.map(outcome).collect(), unhealthy }
    }
}

/// A runtime reports a negative exit code when it ended the command after a timeout.
fn message(probe: &NativeProbe) -> String {
    if probe.code < 0 { "no answer in time".to_owned() } else { format!("exit code {}", probe.code) }
}

fn outcome(probe: NativeProbe) -> (Timestamp, Timestamp, ProbeOutcome) {
    let seen = CheckResult { healthy: probe.code == 0, message: message(&probe) };
    (
        probe.started_at,
        probe.finished_at,
        ProbeOutcome { result: seen, output: single_line(probe.output.as_bytes()), timed_out: probe.code < 0, conclusive: true },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_results_are_recorded_and_the_native_status_applies() {
        let probe = |at, code| NativeProbe {
            started_at: Timestamp(at),
            finished_at: Timestamp(at + 5),
            code,
            output: "some\nwords ".into(),
        };
        let health = |verdict| NativeHealth { verdict, probes: vec![probe(1, 0), probe(2, 0), probe(3, 7)] };
        let native = NativeResults::of(health(NativeVerdict::Healthy), Some(Timestamp(1)));
        let seen: Vec<_> = native.probes.iter().map(|(at, _, found)| (at.0, found.result.healthy, found.text())).collect();
        let text = |code| format!("exit code {code}: some words");
        assert_eq!(seen, [(2, true, text(0)), (3, false, text(7))]);
        assert_eq!(native.unhealthy, None);
        let native = NativeResults::of(health(NativeVerdict::Unhealthy), None);
        assert_eq!((native.probes.len(), native.unhealthy.as_deref()), (3, Some("exit code 7")));
        let nothing = NativeHealth { verdict: NativeVerdict::Starting, probes: Vec::new() };
        assert!(NativeResults::of(nothing, None).unhealthy.is_none());
    }
}
