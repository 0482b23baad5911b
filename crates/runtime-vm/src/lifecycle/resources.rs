//! The resources of VMs that are not files of their instances: processes, devices, sockets and memory.

use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{RuntimeError, RuntimeErrorKind, remove_all};
use ring_runtime_host::proc;
use ring_types::InstanceId;

use super::devices::DeviceManager;
use crate::config::Timeouts;
use crate::host::files::blocking;
use crate::host::memory_budget::MemoryBudget;
use crate::instance::Instances;
use crate::instance::record::{self, VmmRecord};
use crate::vmm;
use crate::vmm::api::VmmApi;

pub(crate) struct VmResources {
    instances: Arc<Instances>,
    timeouts: Timeouts,
    pub(crate) devices: DeviceManager,
    pub(crate) memory: MemoryBudget,
}

impl VmResources {
    pub(crate) fn new(instances: Arc<Instances>, timeouts: Timeouts, devices: DeviceManager) -> Self {
        Self { instances, timeouts, devices, memory: MemoryBudget::default() }
    }

    /// Returns a client for the VMM of an instance.
    pub(crate) fn api(&self, instance: InstanceId) -> VmmApi {
        VmmApi::new(&self.instances.dir(instance).api(), self.timeouts)
    }

    /// Ends the VMM of an instance, and removes its helpers, network and sockets. Succeeds if nothing exists. The memory stays
    /// reserved.
    pub(crate) async fn remove_vm(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let dir = self.instances.dir(instance);
        let (observed_dir, found) = (dir.clone(), dir.clone());
        let vmm = blocking(move || record::read::<VmmRecord>(&observed_dir.vmm())).await?;
        if let Some(vmm) = vmm.filter(|vmm| vmm.boot == proc::boot_id())
            && !vmm::terminate(vmm.process, &self.api(instance)).await
        {
            let message = format!("cannot end the VMM of instance {instance} (process {})", vmm.process.pid);
            return Err(RuntimeError::new(RuntimeErrorKind::Other, message));
        }
        // If sockets exist, a VMM can exist whose record was not written.
        let strays = blocking(move || Ok(if found.sockets().exists() { vmm::find(&found) } else { Vec::new() })).await?;
        for stray in strays {
            vmm::kill_after(stray, Duration::ZERO).await;
        }
        self.devices.detach(instance).await?;
        blocking(move || remove_all(dir.sockets())).await
    }
}
