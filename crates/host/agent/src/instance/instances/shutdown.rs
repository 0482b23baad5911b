//! The stops of instances: a shutdown of the host, and the early end of shutdown delays.

use std::sync::Arc;
use std::time::Duration;

use ring_types::{Goal, InstanceId, Specification};

use super::Instances;
use crate::instance::desired::Desired;
use crate::instance::mailbox::Presence;
use crate::instance::step::Shutdown;

/// An instance whose process may run.
pub(crate) struct Running {
    pub(crate) instance: InstanceId,
    /// None without an assignment.
    pub(crate) spec: Option<Arc<Specification>>,
    pub(crate) goal: Goal,
    /// The longest time between its turn and its end.
    pub(crate) stop_time: Duration,
}

impl Instances {
    pub(crate) fn announce(&self, shutdown: Shutdown) {
        for known in self.state().entries.values() {
            known.mailbox.put(|update| update.shutdown = update.shutdown.max(shutdown));
        }
    }

    pub(crate) fn stop_for_shutdown(&self, instance: InstanceId) {
        if let Some(known) = self.state().entries.get(&instance) {
            known.mailbox.put(|update| (update.shutdown, update.recovered) = (Shutdown::Due, true));
        }
    }

    /// Lets stopping instances stop at once, because they have no clients.
    pub(crate) fn end_delays(&self, unused: impl Iterator<Item = InstanceId>) {
        let state = self.state();
        for known in unused.filter_map(|instance| state.entries.get(&instance)) {
            known.mailbox.put(|update| update.is_unused = true);
        }
    }

    pub(crate) fn running(&self) -> Vec<Running> {
        let state = self.state();
        let running = state.entries.iter().filter(|(_, known)| known.mailbox.presence() == Presence::MayRun);
        let describe = |(instance, known): (&InstanceId, &super::InstanceEntry)| match &known.desired {
            Desired::Assigned(one) => {
                let stop_time = one.shutdown_delay.duration() + one.spec.stop_grace.duration();
                Running { instance: *instance, spec: Some(Arc::clone(&one.spec)), goal: one.goal, stop_time }
            }
            _ => Running { instance: *instance, spec: None, goal: Goal::Remove, stop_time: known.recorded_grace.duration() },
        };
        running.map(describe).collect()
    }

    /// Whether the ledger has the exit of an instance, or the instance is gone.
    pub(crate) fn has_recorded_exit(&self, instance: InstanceId) -> bool {
        self.state().entries.get(&instance).is_none_or(|known| known.mailbox.has_exited())
    }
}
