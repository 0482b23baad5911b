//! The instances of old versions of a worker. An update is completed before its last old instance has stopped, so a wait has to
//! watch them too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ring_api::model::{Deployment, Phase, RolloutPhase};
use ring_types::{Condition, DeploymentId, Kind, Span};
use tokio::time::Instant;

use crate::resolve::Named;
use crate::text::first_names;

/// Time that a stop may need in addition to `stop_grace`, for the shutdown delay and the report of the node.
const STOP_MARGIN: Duration = Duration::from_secs(20);

/// The old instances of each current worker that has some.
pub(crate) type OldByWorker = BTreeMap<DeploymentId, OldInstances>;

/// The live instances of the replaced, cancelled and failed versions of one worker.
#[derive(Clone, Debug, Default)]
pub(crate) struct OldInstances {
    /// The instances of the version that the worker replaces. Only these are steps of its update.
    pub(crate) count: u32,
    /// The instances of failed, cancelled and superseded updates, such as an earlier canary.
    pub(crate) abandoned: u32,
    pub(crate) nodes: BTreeSet<String>,
    /// The longest `stop_grace` of their versions.
    pub(crate) stop_grace: Duration,
    /// The last known condition. The planner does not update it for a deleted version.
    pub(crate) has_unreachable_node: bool,
}

impl OldInstances {
    /// `waits for the stop of 2 old instances on host-1, host-2`
    pub(crate) fn wait_text(&self) -> String {
        let noun = |count: u32| if count == 1 { "instance" } else { "instances" };
        let old = (self.count > 0).then(|| format!("{} old {}", self.count, noun(self.count)));
        let abandoned =
            (self.abandoned > 0).then(|| format!("{} {} of an abandoned update", self.abandoned, noun(self.abandoned)));
        let parts: Vec<_> = old.into_iter().chain(abandoned).collect();
        format!("waits for the stop of {} on {}", parts.join(" and "), first_names(self.nodes.iter().map(String::as_str)))
    }
}

/// Finds the old instances in a list that contains deleted deployments too.
pub(crate) fn find(all: &[Deployment]) -> OldByWorker {
    let mut by_name: BTreeMap<String, OldInstances> = BTreeMap::new();
    for version in all.iter().filter(|one| !one.stands()) {
        for instance in version.instances.iter().filter(|instance| instance.status.is_live()) {
            let old = by_name.entry(version.full_name()).or_default();
            // A cancelled or superseded update has this phase too.
            if version.rollout == Some(RolloutPhase::Failed) {
                old.abandoned += 1;
            } else {
                old.count += 1;
            }
            old.nodes.insert(instance.node.clone().unwrap_or_else(|| "a removed node".to_owned()));
            old.stop_grace = old.stop_grace.max(version.stop_grace.map_or(Duration::ZERO, Span::duration));
            old.has_unreachable_node |= version.conditions.contains(&Condition::NodeUnreachable);
        }
    }
    let workers = all.iter().filter(|one| one.kind == Kind::Worker && one.stands());
    workers.filter_map(|one| by_name.remove(&one.full_name()).map(|old| (one.id, old))).collect()
}

/// The old instances of a worker that is ready, and so waits only for them.
pub(crate) fn awaited<'a>(worker: &Deployment, old: &'a OldByWorker) -> Option<&'a OldInstances> {
    old.get(&worker.id).filter(|_| worker.verdict.phase == Phase::Done)
}

/// Detects old instances that do not stop. It measures the time, because the token of a pipeline may not read nodes.
#[derive(Default)]
pub(crate) struct StopTimer {
    /// The time since which each worker waits only for its old instances.
    since: BTreeMap<DeploymentId, Instant>,
    /// Nodes that a warning has named. One node can delay many workers.
    reported: BTreeSet<String>,
    is_in_time: bool,
}

impl StopTimer {
    /// Returns the new warnings.
    pub(crate) fn record(&mut self, open: &[Deployment], old: &OldByWorker, now: Instant) -> Vec<String> {
        let mut warnings = Vec::new();
        self.is_in_time = false;
        for worker in open {
            let Some(left) = awaited(worker, old) else { continue };
            let since = *self.since.entry(worker.id).or_insert(now);
            let is_late = now.duration_since(since) >= left.stop_grace.saturating_add(STOP_MARGIN);
            self.is_in_time |= !is_late;
            if (is_late || left.has_unreachable_node) && !left.nodes.is_subset(&self.reported) {
                self.reported.extend(left.nodes.iter().cloned());
                warnings.push(format!(
                    "{} {}, and a node may be unreachable; an instance counts as stopped when its node is lost\n\
                     hint: show the nodes with: ring node list",
                    worker.full_name(),
                    left.wait_text()
                ));
            }
        }
        warnings
    }

    /// Whether an old instance still has time to stop. This counts as progress, because `stop_grace` can be hours.
    pub(crate) fn is_in_time(&self) -> bool {
        self.is_in_time
    }
}

#[cfg(test)]
mod tests {
    use ring_api::model::Verdict;
    use ring_types::{DeploymentStatus, InstanceState};

    use super::*;
    use crate::commands::fixtures::{job, worker};

    fn ready() -> Deployment {
        Deployment { replicas: 3, verdict: Verdict::new(Phase::Done, None), ..worker() }
    }

    /// A deleted version with two running instances.
    fn replaced() -> Deployment {
        Deployment { id: job().id, status: DeploymentStatus::Deleted, stop_grace: Some(Span::seconds(100)), ..worker() }
    }

    #[test]
    fn live_instances_of_all_old_versions_count() {
        let mut failed = Deployment { status: DeploymentStatus::Failed, rollout: Some(RolloutPhase::Failed), ..replaced() };
        failed.instances[0].status = InstanceState::Exited;
        let elsewhere = Deployment { namespace: "other".into(), ..replaced() };
        let old = find(&[replaced(), failed, elsewhere, ready()]);
        let expected = "waits for the stop of 2 old instances and 1 instance of an abandoned update on host-1, host-2";
        assert_eq!(old[&ready().id].wait_text(), expected);

        let mut ended = replaced();
        ended.instances[0].status = InstanceState::Exited;
        ended.instances[1].status = InstanceState::Lost;
        assert!(find(&[ended, ready()]).is_empty());
    }

    #[test]
    fn a_superseded_canary_is_awaited_but_is_no_old_instance() {
        let canary = Deployment { rollout: Some(RolloutPhase::Failed), ..replaced() };
        let previous = Deployment { rollout: Some(RolloutPhase::Completed), ..replaced() };
        assert_eq!(find(&[canary.clone(), previous, ready()])[&ready().id].count, 2);

        let old = find(&[canary, ready()]);
        let left = awaited(&ready(), &old).unwrap();
        assert_eq!(left.count, 0);
        assert_eq!(left.wait_text(), "waits for the stop of 2 instances of an abandoned update on host-1, host-2");
    }

    #[test]
    fn a_late_stop_is_reported_once() {
        let (old, start) = (find(&[replaced(), ready()]), Instant::now());
        let mut timer = StopTimer::default();
        let mut after = |seconds: u64, worker: Deployment| {
            let warnings = timer.record(&[worker], &old, start + Duration::from_secs(seconds));
            (warnings.len(), timer.is_in_time())
        };
        assert_eq!(after(0, worker()), (0, false), "the old version serves until the new one is ready");
        assert_eq!(after(1000, ready()), (0, true));
        assert_eq!(after(1119, ready()), (0, true));
        assert_eq!(after(1120, ready()), (1, false));
        assert_eq!(after(1130, ready()), (0, false));
    }
}
