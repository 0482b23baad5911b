//! Code that exists only for clusters of released versions.

use ring_state::{Cause, Deployment, State};

/// Below cluster version 6, only the restarts show a fault.
pub(crate) fn cause(version: &Deployment) -> Option<Cause> {
    version.verdict().map_or_else(|| (version.restart_count > 0).then_some(Cause::Crashing), |verdict| verdict.cause)
}

/// The restart count of a slot. Before cluster version 4, all slots of a deployment share one count.
pub(crate) fn restarts(state: &State, deployment: &Deployment, own: u32) -> u32 {
    if state.supports_worker_recovery() { own } else { deployment.restart_count }
}
