//! Readiness in the rolling update of a worker without checks. The old version shows whether the worker is a server, so a slow start
//! causes no outage although its specification names no port.

use ring_types::Listener;

use crate::{Deployment, State, Strategy};

impl State {
    /// The first [`crate::Instance::listener`] of a new instance.
    pub(crate) fn expected_listener(&self, worker: &Deployment) -> Option<Listener> {
        let rolls = worker.is_rolling_out() && !worker.has_strategy(Strategy::AtOnce);
        let parent = self.parent_of(worker).filter(|_| rolls && worker.spec.is_judged_by_sockets())?;
        let mut serving = self.live_instances_of(parent.id).filter(|old| old.serves(&parent.spec)).peekable();
        // If only some listen, they may have elected a leader. A new instance would then listen only after their end.
        (serving.peek().is_some() && serving.all(|old| old.listener == Some(Listener::Seen))).then_some(Listener::Awaited)
    }
}
