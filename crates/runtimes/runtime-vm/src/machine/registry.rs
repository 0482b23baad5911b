//! The supervised machines of this host.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::stream::BoxStream;
use ring_runtime::{Hint, RuntimeError};
use ring_runtime_host::hints::Hints;
use ring_support::lock;
use ring_types::InstanceId;
use tokio_util::sync::CancellationToken;

use super::{Machine, MachineHandle};
use crate::instance::Instances;
use crate::instance::record::{InstanceRecord, StartRecord, StartedRecord, VmmRecord};
use crate::lifecycle::resources::VmResources;
use crate::logs::log_file::LogFile;

pub(crate) struct Machines {
    pub(super) instances: Arc<Instances>,
    pub(super) resources: Arc<VmResources>,
    /// Limit from the boot until the guest has started its workload.
    pub(super) guest_timeout: Duration,
    /// Ends the supervision. The VMs continue.
    shutdown: CancellationToken,
    handles: Mutex<HashMap<InstanceId, MachineHandle>>,
    hints: Hints,
}

impl Machines {
    pub(crate) fn new(
        instances: Arc<Instances>,
        resources: Arc<VmResources>,
        guest_timeout: Duration,
        shutdown: CancellationToken,
    ) -> Self {
        Self { instances, resources, guest_timeout, shutdown, handles: Mutex::default(), hints: Hints::default() }
    }

    /// Returns the supervised machine of an instance.
    pub(crate) fn get(&self, instance: InstanceId) -> Option<MachineHandle> {
        let handles = lock(&self.handles);
        handles.get(&instance).filter(|handle| !handle.requests.is_closed()).cloned()
    }

    /// Creates a machine for a running VMM. For an OCI image, it starts to listen for the guest.
    pub(crate) fn create(
        self: &Arc<Self>,
        instance: InstanceId,
        records: (InstanceRecord, VmmRecord),
        start_records: (Option<StartRecord>, Option<StartedRecord>),
        log_file: LogFile,
    ) -> Result<(Machine, MachineHandle), RuntimeError> {
        Machine::new(self, instance, records, start_records, log_file).map_err(|error| {
            let message = format!("cannot listen for the guest of instance {instance}: {error}");
            RuntimeError::other(message)
        })
    }

    /// Supervises a machine until it ends or the runtime is dropped.
    pub(crate) fn supervise(&self, instance: InstanceId, (machine, handle): (Machine, MachineHandle)) {
        lock(&self.handles).insert(instance, handle);
        let ended = self.shutdown.clone();
        tokio::spawn(async move { ended.run_until_cancelled(Box::pin(machine.run())).await });
        self.notify_changed(instance);
    }

    /// Removes a machine that has ended.
    pub(super) fn remove(&self, instance: InstanceId) {
        lock(&self.handles).remove(&instance);
    }

    /// Notifies all subscribers that an instance may have changed.
    pub(crate) fn notify_changed(&self, instance: InstanceId) {
        self.hints.changed(instance);
    }

    pub(crate) fn hints(&self) -> BoxStream<'static, Hint> {
        self.hints.stream()
    }
}
