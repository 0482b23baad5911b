//! Calculates the backoff before the next start and the healthy time that resets it.

use std::collections::BTreeMap;

use ring_state::{Deployment, EventKind, Instance, State};
use ring_types::{InstanceId, RestartPolicy, Span, Timestamp};

use crate::placement::mix_bits;

/// The shortest healthy time that resets restart counts.
const MIN_HEALTHY_TIME: Span = Span::seconds(10);

/// Returns how long an instance must be healthy until its restart count is reset.
pub(crate) fn healthy_time(deployment: &Deployment) -> Span {
    deployment.spec.restart.max_backoff.max(MIN_HEALTHY_TIME)
}

/// Returns the backoff before restart number `count`, shortened by up to 20 %. The difference depends on the id of the instance.
/// So instances that ended together do not all restart at the same moment.
pub(crate) fn with_jitter(policy: &RestartPolicy, count: u32, instance: InstanceId) -> Span {
    let pause = policy.pause(count);
    let (high, low) = instance.0.as_u64_pair();
    Span(pause.0 - mix_bits(high ^ low) % (pause.0 / 5 + 1))
}

/// The times of events by the clock of the leader. Clocks of nodes can be wrong, so times from nodes are used only if the event
/// is deleted.
pub(crate) struct EventTimes {
    ended: BTreeMap<InstanceId, Timestamp>,
    started: BTreeMap<InstanceId, Timestamp>,
    recovered: BTreeMap<InstanceId, Timestamp>,
    now: Timestamp,
}

impl EventTimes {
    /// Reads the events of a deployment.
    pub(crate) fn from_events(state: &State, deployment: &Deployment, now: Timestamp) -> Self {
        let mut times = Self { ended: BTreeMap::new(), started: BTreeMap::new(), recovered: BTreeMap::new(), now };
        for event in state.events(deployment.id) {
            let Some(instance) = event.instance else { continue };
            match event.kind {
                EventKind::InstanceExited | EventKind::InstanceLost | EventKind::ExitCorrected => {
                    times.ended.insert(instance, event.at);
                }
                EventKind::InstanceStarted => {
                    times.started.insert(instance, event.at);
                }
                EventKind::HealthCheckRecovered => {
                    times.recovered.insert(instance, event.at);
                }
                _ => {}
            }
        }
        times
    }

    /// Returns when an instance ended, or the current time if its end is not recorded yet.
    pub(crate) fn ended(&self, instance: &Instance) -> Timestamp {
        let reported = || {
            let Some(exit) = instance.exit.as_deref() else { return self.now };
            // The duration is correct even if the clock of the node is wrong.
            let ran = exit.started_at.map(|start| exit.finished_at.since(start));
            // A time in the future would restart the backoff with each plan.
            let finished_at = if exit.finished_at > self.now { instance.created_at } else { exit.finished_at };
            instance.running_since.zip(ran).map_or(finished_at, |(since, ran)| since + ran)
        };
        self.ended.get(&instance.id).copied().unwrap_or_else(reported).min(self.now)
    }

    /// Returns when the process of an instance was first reported as running.
    pub(crate) fn started(&self, instance: &Instance) -> Timestamp {
        let reported = || instance.running_since.or(instance.started_at).unwrap_or(self.now);
        self.started.get(&instance.id).copied().unwrap_or_else(reported).min(self.now)
    }

    /// Returns since when an instance has been ready and without a failing check.
    pub(crate) fn healthy_since(&self, instance: &Instance) -> Timestamp {
        let recovered = self.recovered.get(&instance.id).copied();
        let since = [Some(self.started(instance)), recovered, instance.ready_at].into_iter().flatten().max();
        since.unwrap_or(self.now).min(self.now)
    }
}
