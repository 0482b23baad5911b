//! The order in which an update stops old instances and starts new ones.

use crate::Deployment;

/// An apply selects it once for each update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strategy {
    /// An old instance stops when a new one is ready. Only this strategy can begin with a canary.
    StartFirst,
    /// The old instance of a slot stops before the new one starts, because of its data or `update.order`.
    BySlot,
    /// All old instances stop when all new ones are prepared.
    AtOnce,
}

impl Deployment {
    /// The update that has created this deployment has this strategy. This stays true after its end.
    pub fn has_strategy(&self, strategy: Strategy) -> bool {
        self.rollout.is_some_and(|rollout| rollout.strategy == strategy)
    }
}
