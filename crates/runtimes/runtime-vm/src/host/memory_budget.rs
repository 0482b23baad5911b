//! Limits the memory of all micro-VMs to the memory of the host.
//!
//! A VMM can promise its guest more memory than the host has. So a guest that would exceed the memory of the host is rejected.

use std::collections::HashMap;
use std::sync::Mutex;

use ring_runtime::RuntimeError;
use ring_support::lock;
use ring_types::{Cpu, InstanceId, Memory, Resources, StartFailure};

use crate::config::{DEFAULT_CPUS, DEFAULT_MEMORY, HostResources, MIN_MEMORY};

/// Memory sizes are multiples of this number of bytes.
const MEMORY_STEP: u64 = 2 << 20;

/// Returns the virtual processors and the memory of an instance: its limits, else its requests, else the defaults. Both are
/// rounded up, to whole processors and steps of 2 MiB. A limit never gives more processors than the host has.
pub(crate) fn allocation(resources: &Resources, host: HostResources) -> (u32, Memory) {
    let (limits, requests) = (resources.limits, resources.requests);
    let whole = |cpu: Cpu| (cpu > Cpu(0)).then(|| u32::try_from(cpu.0.div_ceil(1000)).unwrap_or(u32::MAX));
    let limit = limits.cpu.and_then(whole).map(|cpus| cpus.min(host.cpus));
    let cpus = limit.or_else(|| requests.cpu.and_then(whole)).unwrap_or(DEFAULT_CPUS);
    let memory = limits.memory.or(requests.memory).filter(|memory| *memory > Memory(0));
    let memory = memory.unwrap_or(DEFAULT_MEMORY).max(MIN_MEMORY);
    (cpus, Memory(memory.0.div_ceil(MEMORY_STEP).saturating_mul(MEMORY_STEP)))
}

/// Checks whether the host can provide these resources if no other guest is running.
pub(crate) fn check_capacity(host: HostResources, (cpus, memory): (u32, Memory)) -> Result<(), RuntimeError> {
    if cpus > host.cpus {
        let message = format!("resources: {cpus} processors requested, but the host has only {}", host.cpus);
        return Err(refuse(message));
    }
    if memory > host.memory {
        return Err(refuse(format!("resources: {memory} of memory requested, but the host has only {}", host.memory)));
    }
    Ok(())
}

fn refuse(message: String) -> RuntimeError {
    RuntimeError::start(StartFailure::Create, message)
}

/// Memory of the guests on this host.
#[derive(Default)]
pub(crate) struct MemoryBudget(Mutex<HashMap<InstanceId, Memory>>);

impl MemoryBudget {
    /// Reserves memory for an instance. Fails if all guests together would exceed the memory of the host.
    pub(crate) fn reserve(&self, host: HostResources, instance: InstanceId, memory: Memory) -> Result<(), RuntimeError> {
        let mut all = lock(&self.0);
        let others = all.iter().filter(|(id, _)| **id != instance).map(|(_, memory)| memory.0).sum::<u64>();
        if others.saturating_add(memory.0) > host.memory.0 {
            let message = format!(
                "resources: {memory} of memory requested, but the host has only {}, and other micro-VMs use {}",
                host.memory,
                Memory(others)
            );
            return Err(refuse(message));
        }
        all.insert(instance, memory);
        Ok(())
    }

    /// Adds an instance that is already running.
    pub(crate) fn adopt(&self, instance: InstanceId, memory: Memory) {
        lock(&self.0).insert(instance, memory);
    }

    pub(crate) fn release(&self, instance: InstanceId) {
        lock(&self.0).remove(&instance);
    }
}

#[cfg(test)]
mod tests {
    use ring_types::ResourceAmounts;

    use super::*;

    const GIB: u64 = 1 << 30;

    fn id(n: u128) -> InstanceId {
        format!("{n:032x}").parse().unwrap()
    }

    #[test]
    fn limits_come_before_requests_and_both_are_rounded_up() {
        let mut resources = Resources::default();
        let allocation = |resources: &Resources| allocation(resources, HostResources { cpus: 4, memory: Memory(4 * GIB) });
        assert_eq!(allocation(&resources), (DEFAULT_CPUS, DEFAULT_MEMORY));
        resources.requests = ResourceAmounts { cpu: Some(Cpu(250)), memory: Some(Memory(100_000_000)) };
        assert_eq!(allocation(&resources), (1, Memory(48 * MEMORY_STEP)));
        resources.limits = ResourceAmounts { cpu: Some(Cpu(1001)), memory: Some(Memory(1)) };
        assert_eq!(allocation(&resources), (2, MIN_MEMORY));
        resources.limits.cpu = Some(Cpu(64_000));
        assert_eq!(allocation(&resources).0, 4, "the VMM rejects more processors than the host has");
    }

    #[test]
    fn total_guest_memory_is_limited_to_host_memory() {
        let host = HostResources { cpus: 2, memory: Memory(4 * GIB) };
        let ledger = MemoryBudget::default();
        ledger.reserve(host, id(1), Memory(3 * GIB)).unwrap();
        ledger.reserve(host, id(1), Memory(3 * GIB)).unwrap();
        let refused = ledger.reserve(host, id(2), Memory(2 * GIB)).unwrap_err();
        assert!(refused.message.contains("2Gi") && refused.message.contains("use 3Gi"), "{refused}");
        ledger.release(id(1));
        ledger.reserve(host, id(2), Memory(2 * GIB)).unwrap();
        assert!(check_capacity(host, (3, Memory(GIB))).unwrap_err().message.contains("3 processors"));
        assert!(check_capacity(host, (2, Memory(5 * GIB))).unwrap_err().message.contains("5Gi"));
    }
}
