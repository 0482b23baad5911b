//! The load of instances that waits for the next heartbeat.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use ring_proto::agent::v1::InstanceUsage;
use ring_types::InstanceId;

/// Measurements that were not sent yet: the newest one for each instance.
#[derive(Debug, Default)]
pub(crate) struct UsageBuffer(Mutex<BTreeMap<InstanceId, InstanceUsage>>);

impl UsageBuffer {
    /// Removes and returns all measurements.
    pub(crate) fn take(&self) -> Vec<InstanceUsage> {
        std::mem::take(&mut *self.lock()).into_values().collect()
    }

    pub(super) fn put(&self, instance: InstanceId, usage: InstanceUsage) {
        self.lock().insert(instance, usage);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<InstanceId, InstanceUsage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
