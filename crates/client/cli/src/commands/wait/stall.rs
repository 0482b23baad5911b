//! Detects that a wait without `--timeout` makes no progress.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_api::model::{Deployment, IndexCounts};
use ring_types::{DeploymentId, Kind};
use tokio::time::Instant;

use super::goal::is_active;

/// Maximum time without a running job, a queued job, a first start, an update before its deadline,
/// an observed canary, an ended index or a newly ready replica.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_mins(10);
/// Additional time for workers. The default deadline of an update equals [`STALL_TIMEOUT`], and only its failure has the cause.
const FAILURE_GRACE: Duration = Duration::from_mins(1);

/// The last progress of the deployments.
pub(crate) struct StallDetector {
    last: Instant,
    /// The highest number of ready replicas or ended indexes of each deployment.
    ready: BTreeMap<DeploymentId, u32>,
    /// The time after [`STALL_TIMEOUT`] in which the leader can still report a missed default deadline.
    grace: Duration,
}

impl StallDetector {
    pub(crate) fn start(now: Instant) -> Self {
        Self { last: now, ready: BTreeMap::new(), grace: Duration::ZERO }
    }

    /// Compares the open deployments with their previous state.
    pub(crate) fn record(&mut self, found: &[Deployment], now: Instant) {
        self.grace = found.iter().filter(|one| one.kind == Kind::Worker).map(grace_of).max().unwrap_or_default();
        for deployment in found {
            let limit = self.ready.entry(deployment.id).or_default();
            let ready = deployment.ready_replicas;
            let ready = deployment.indexes.map_or(ready, IndexCounts::ended);
            if is_active(deployment.verdict) || ready > *limit {
                self.last = now;
            }
            *limit = ready.max(*limit);
        }
    }

    /// Records progress that the deployments do not show.
    pub(crate) fn reset(&mut self, now: Instant) {
        self.last = now;
    }

    pub(crate) fn has_stalled(&self, now: Instant) -> bool {
        now.duration_since(self.last) >= STALL_TIMEOUT + self.grace
    }
}

/// The leader adds the longest `start_period` to the deadline.
fn grace_of(worker: &Deployment) -> Duration {
    FAILURE_GRACE + worker.health_checks.iter().map(|check| check.start_period.duration()).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use ring_api::model::{Cause, Phase, Verdict};
    use ring_types::DeploymentStatus;

    use super::*;
    use crate::commands::fixtures::{job, worker};

    fn with_cause(deployment: Deployment, cause: Cause) -> Deployment {
        Deployment { verdict: Verdict::new(Phase::Progressing, Some(cause)), ..deployment }
    }

    #[test]
    fn an_update_with_a_long_deadline_does_not_stall() {
        let mut worker = worker();
        worker.verdict.deadline = Some(ring_types::Timestamp(1));
        let start = Instant::now();
        let mut progress = StallDetector::start(start);
        for minutes in [0, 15, 30] {
            let now = start + Duration::from_mins(minutes);
            progress.record(std::slice::from_ref(&worker), now);
            assert!(!progress.has_stalled(now));
        }
    }

    #[test]
    fn a_job_may_run_for_hours_and_a_start_may_not_fail_for_long() {
        let runs = Deployment { status: DeploymentStatus::Running, replicas: 1, ..job() };
        let mut now = Instant::now();
        let mut progress = StallDetector::start(now);
        for _ in 0..10 {
            now += STALL_TIMEOUT;
            progress.record(&[with_cause(runs.clone(), Cause::Running)], now);
            assert!(!progress.has_stalled(now));
        }
        let pulls = Deployment { status: DeploymentStatus::ImagePullBackOff, replicas: 0, ready_replicas: 0, ..job() };
        now += STALL_TIMEOUT;
        progress.record(&[with_cause(pulls, Cause::StartFailed)], now);
        assert!(progress.has_stalled(now));
    }

    #[test]
    fn each_replica_that_gets_ready_counts_once() {
        let ready = |ready| Deployment { ready_replicas: ready, ..worker() };
        let start = Instant::now();
        let later = start + STALL_TIMEOUT + grace_of(&worker());
        let mut progress = StallDetector::start(start);
        progress.record(&[ready(1)], start);
        progress.record(&[ready(0)], later);
        progress.record(&[ready(1)], later);
        assert!(progress.has_stalled(later), "it was ready before");
        progress.record(&[ready(2)], later);
        assert!(!progress.has_stalled(later));
    }

    #[test]
    fn a_worker_misses_its_default_deadline_before_the_wait_ends() {
        let check = serde_json::json!({ "type": "http", "url": "http://localhost/", "interval": "1s", "timeout": "1s",
            "threshold": 3, "on_failure": "alert", "readiness": true, "min_healthy_time": "1s", "start_period": "5m" });
        for (health_checks, minutes) in [(Vec::new(), 10), (vec![serde_json::from_value(check).unwrap()], 15)] {
            let start = Instant::now();
            let mut progress = StallDetector::start(start);
            progress.record(&[Deployment { ready_replicas: 0, health_checks, ..worker() }], start);
            let deadline = start + Duration::from_mins(minutes);
            assert!(!progress.has_stalled(deadline + Duration::from_secs(30)));
            assert!(progress.has_stalled(deadline + FAILURE_GRACE));
        }
    }

    #[test]
    fn a_queue_and_ended_indexes_are_progress() {
        let queued = Deployment { status: DeploymentStatus::Pending, reason: Some(ring_types::Reason::Queued), ..job() };
        let parallel = |completed| Deployment {
            status: DeploymentStatus::Running,
            verdict: Verdict::new(Phase::Progressing, Some(Cause::NoCapacity)),
            indexes: Some(IndexCounts { completed, ..IndexCounts::default() }),
            ..job()
        };
        let mut now = Instant::now();
        let mut progress = StallDetector::start(now);
        for (found, stalled) in
            [(with_cause(queued, Cause::Queued), false), (parallel(1), false), (parallel(2), false), (parallel(2), true)]
        {
            now += STALL_TIMEOUT;
            progress.record(&[found], now);
            assert_eq!(progress.has_stalled(now), stalled);
        }
    }
}
