//! Readiness in the rolling update or the move of a worker without checks. The old instances show whether the worker is a server, so
//! a slow start causes no outage although its specification names no port.

use ring_types::Listener;

use crate::{Deployment, State, Strategy};

impl State {
    /// The first [`crate::Instance::listener`] of a new instance.
    pub(crate) fn expected_listener(&self, worker: &Deployment) -> Option<Listener> {
        let replaced = self.replaced_beside(worker).filter(|_| worker.spec.is_judged_by_sockets())?;
        let mut serving = self.live_instances_of(replaced.id).filter(|old| old.serves(&replaced.spec)).peekable();
        // If only some listen, they may have elected a leader. A new instance would then listen only after their end.
        (serving.peek().is_some() && serving.all(|old| old.listener == Some(Listener::Seen))).then_some(Listener::Awaited)
    }

    /// The version that serves until the next instance of `worker` takes over. Only a move exceeds the replicas outside an update.
    fn replaced_beside<'s>(&'s self, worker: &'s Deployment) -> Option<&'s Deployment> {
        if worker.is_rolling_out() {
            return self.parent_of(worker).filter(|_| !worker.has_strategy(Strategy::AtOnce)).map(AsRef::as_ref);
        }
        let (replicas, is_fixed) = (worker.desired_replicas(), !worker.spec.every_node);
        // The first count is stored, and spares the second one to each ordinary start.
        (is_fixed && self.startable_count(worker.id) >= replicas && self.serving_count(worker) >= replicas).then_some(worker)
    }
}
