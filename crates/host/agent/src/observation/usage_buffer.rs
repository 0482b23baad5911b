//! The load of instances that waits for the next heartbeat.

use std::collections::BTreeMap;
use std::sync::Mutex;

use ring_proto::agent::v1::InstanceUsage;
use ring_support::lock;
use ring_types::InstanceId;

/// Measurements that were not sent yet: the newest one for each instance.
#[derive(Debug, Default)]
pub(crate) struct UsageBuffer(Mutex<BTreeMap<InstanceId, InstanceUsage>>);

impl UsageBuffer {
    /// Removes and returns all measurements.
    pub(crate) fn take(&self) -> Vec<InstanceUsage> {
        std::mem::take(&mut *lock(&self.0)).into_values().collect()
    }

    pub(super) fn put(&self, instance: InstanceId, usage: InstanceUsage) {
        lock(&self.0).insert(instance, usage);
    }
}
