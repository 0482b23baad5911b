//! Code that exists only for clusters of released versions.

pub(crate) mod config_restarts;

use ring_types::{RestartPolicy, Specification};

/// Restores the old default of the restart limit. Below cluster version 4, a changed limit replaces the instances. So an
/// unchanged manifest must keep its old default.
pub(crate) const fn restore_old_restart_limit(spec: &mut Specification) {
    const DEFAULT_BEFORE: u32 = 5;
    if spec.restart.max == RestartPolicy::UNLIMITED {
        spec.restart.max = DEFAULT_BEFORE;
    }
}
