//! The resources of VMs that are not files of their instances: processes, devices, sockets and memory.

use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{RuntimeError, remove_all};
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
        let read = move || Ok((record::read::<VmmRecord>(&dir.vmm())?, dir.sockets().exists().then_some(dir)));
        let (vmm, with_sockets) = blocking(read).await?;
        self.end_vmm(instance, vmm.as_ref()).await?;
        // A VMM can exist whose record was not written. The search reads the arguments of all processes of the host.
        if let Some(dir) = with_sockets {
            for stray in blocking(move || Ok(vmm::find(&dir))).await? {
                vmm::kill_after(stray, Duration::ZERO).await;
            }
        }
        self.remove_devices(instance).await
    }

    /// Like [`Self::remove_vm`], for the machine that supervises the only VMM of the instance.
    pub(crate) async fn remove_known_vm(&self, instance: InstanceId, vmm: &VmmRecord) -> Result<(), RuntimeError> {
        self.end_vmm(instance, Some(vmm)).await?;
        self.remove_devices(instance).await
    }

    async fn end_vmm(&self, instance: InstanceId, vmm: Option<&VmmRecord>) -> Result<(), RuntimeError> {
        if let Some(vmm) = vmm.filter(|vmm| vmm.boot == proc::boot_id())
            && !vmm::terminate(vmm.process, &self.api(instance)).await
        {
            let message = format!("cannot end the VMM of instance {instance} (process {})", vmm.process.pid);
            return Err(RuntimeError::other(message));
        }
        Ok(())
    }

    async fn remove_devices(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let dir = self.instances.dir(instance);
        self.devices.detach(instance).await?;
        blocking(move || remove_all(dir.sockets())).await
    }
}
