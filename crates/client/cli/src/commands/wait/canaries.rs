//! The canaries of a wait. Their steps and counts are not a part of the deployments, so they need their own requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ring_api::client::Client;
use ring_api::model::{Canary, CanaryPhase, Cause, Deployment, RolloutPhase};
use ring_types::{Condition, DeploymentId, Timestamp};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::resolve::Named;
use crate::rows::canary_summary;

/// Pause between two requests.
const PAUSE: Duration = Duration::from_millis(500);
/// Time between two lines about the same step. CI systems end jobs that print nothing for some minutes.
const LINE_INTERVAL: Duration = Duration::from_secs(30);

/// Requests the canaries from the first update on, so other waits send no additional request.
#[derive(Default)]
pub(crate) struct CanaryWatcher {
    answers: Option<mpsc::Receiver<Vec<Canary>>>,
    /// The reader stops when this set is dropped.
    reader: JoinSet<()>,
}

impl CanaryWatcher {
    pub(crate) fn start_if_needed(&mut self, client: &Client, open: &[Deployment]) {
        let is_updated = |one: &Deployment| one.rollout == Some(RolloutPhase::Progressing);
        if self.answers.is_some() || !open.iter().any(is_updated) {
            return;
        }
        let only = open.first().map(|one| one.namespace.clone()).filter(|first| open.iter().all(|one| one.namespace == *first));
        let (sender, answers) = mpsc::channel(1);
        self.reader.spawn(read(client.clone(), only, sender));
        self.answers = Some(answers);
    }

    /// The next list. `None` if no list will arrive at present.
    pub(crate) async fn next(&mut self) -> Option<Vec<Canary>> {
        self.answers.as_mut()?.recv().await
    }
}

/// Errors are not reported, because the requests for the deployments have the same ones.
async fn read(client: Client, namespace: Option<String>, to: mpsc::Sender<Vec<Canary>>) {
    loop {
        if let Ok(found) = client.canaries(namespace.as_deref()).await
            && to.send(found).await.is_err()
        {
            return;
        }
        sleep(PAUSE).await;
    }
}

/// The last known canaries, by the id of their new version.
#[derive(Default)]
pub(crate) struct Canaries {
    known: BTreeMap<DeploymentId, Canary>,
    dependents: BTreeSet<DeploymentId>,
    /// The step of the last line of each canary, and its time.
    printed: BTreeMap<DeploymentId, (CanaryPhase, Instant)>,
}

impl Canaries {
    pub(crate) fn record(&mut self, found: Vec<Canary>) {
        self.known = found.into_iter().map(|one| (one.canary.id, one)).collect();
    }

    pub(crate) fn of(&self, deployment: &Deployment) -> Option<&Canary> {
        self.known.get(&deployment.id)
    }

    /// Whether ring lets time pass on purpose: for an observation, or for `keep_previous`. Both can take hours.
    pub(crate) fn lets_time_pass(&self, deployment: &Deployment, now: Timestamp) -> bool {
        self.of(deployment).is_some_and(|canary| match canary.phase {
            CanaryPhase::Observing => true,
            CanaryPhase::Promoted => canary.until.is_some_and(|until| until > now),
            _ => false,
        })
    }

    /// Records the deployments that wait for the promotion of a dependency.
    pub(crate) fn record_dependents(&mut self, found: &[Deployment]) {
        let waits =
            |one: &&Deployment| one.verdict.cause == Some(Cause::Promotion) && one.conditions.contains(&Condition::Waiting);
        self.dependents = found.iter().filter(waits).map(|one| one.id).collect();
    }

    /// Whether only a promotion can advance the open deployments.
    pub(crate) fn all_await_promotion(&self, open: &[Deployment]) -> bool {
        let awaits = |one: &Deployment| self.of(one).is_some_and(|canary| canary.phase == CanaryPhase::AwaitingPromotion);
        open.iter().any(awaits) && open.iter().all(|one| awaits(one) || self.dependents.contains(&one.id))
    }

    /// A line for each new step, and regular lines with the error rates.
    pub(crate) fn lines(&mut self, open: &[Deployment], now: Instant) -> Vec<String> {
        let mut lines = Vec::new();
        for deployment in open {
            let Some(canary) = self.known.get(&deployment.id) else { continue };
            let is_due = self.printed.get(&deployment.id).is_none_or(|(phase, at)| {
                *phase != canary.phase || (*phase != CanaryPhase::Starting && now.duration_since(*at) >= LINE_INTERVAL)
            });
            if is_due {
                self.printed.insert(deployment.id, (canary.phase, now));
                lines.push(format!("{}: canary {}", deployment.full_name(), canary_summary(canary)));
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::fixtures::{canary, job, worker};

    fn with(canary: Canary) -> Canaries {
        let mut canaries = Canaries::default();
        canaries.record(vec![canary]);
        canaries
    }

    #[test]
    fn an_observation_and_kept_instances_are_no_stall() {
        for (phase, until, expected) in [
            (CanaryPhase::Starting, None, false),
            (CanaryPhase::Observing, None, true),
            (CanaryPhase::AwaitingPromotion, None, false),
            (CanaryPhase::Promoted, Some(2000), true),
            (CanaryPhase::Promoted, Some(1000), false),
            (CanaryPhase::Promoted, None, false),
        ] {
            let mut canary = canary(phase);
            canary.until = until.map(Timestamp);
            assert_eq!(with(canary).lets_time_pass(&worker(), Timestamp(1000)), expected, "{phase} {until:?}");
        }
    }

    #[test]
    fn a_wait_pauses_only_if_nothing_else_can_advance() {
        let canaries = with(canary(CanaryPhase::AwaitingPromotion));
        assert!(canaries.all_await_promotion(&[worker()]));
        assert!(!canaries.all_await_promotion(&[job(), worker()]));
        assert!(!canaries.all_await_promotion(&[]));
        assert!(!with(canary(CanaryPhase::Observing)).all_await_promotion(&[worker()]));
    }

    #[test]
    fn a_step_has_a_line_at_its_start_and_then_regular_ones() {
        let (mut canaries, start) = (Canaries::default(), Instant::now());
        for (seconds, phase, expected) in [
            (0, CanaryPhase::Starting, 1),
            (40, CanaryPhase::Starting, 0),
            (41, CanaryPhase::Observing, 1),
            (70, CanaryPhase::Observing, 0),
            (71, CanaryPhase::Observing, 1),
            (72, CanaryPhase::Promoted, 1),
        ] {
            canaries.record(vec![canary(phase)]);
            assert_eq!(canaries.lines(&[worker(), job()], start + Duration::from_secs(seconds)).len(), expected, "{seconds}");
        }
    }
}
