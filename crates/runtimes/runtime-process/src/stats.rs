//! Resource usage of an instance, from its control groups or from its processes.
//!
//! The usage of a reaped process counts for its parent. If a parent ignores the exit of its children, their usage is lost.
//! Without control groups, the sum can therefore be too small.

use std::sync::Arc;

use ring_runtime::{InstanceStats, MemoryUser, RuntimeError};
use ring_runtime_host::memory;
use ring_types::{InstanceId, Memory};

use crate::driver::Shared;
use crate::layout::InstanceDir;
use crate::record::{self, Record, Starting};
use ring_runtime_host::proc::{self, Stat, descendants};

/// Clock ticks per second in `/proc`: 100 on all Linux architectures.
const TICKS: u64 = 100;

impl Shared {
    pub(crate) fn memory_users(&self, instances: &[InstanceId]) -> Vec<MemoryUser> {
        let (all, boot) = (std::cell::LazyCell::new(|| proc::all().collect::<Vec<_>>()), proc::boot_id());
        let measure = |instance: &InstanceId| {
            let groups = self.cgroups.of_stored(&self.dir(*instance))?;
            if let Some(user) = groups.dirs().find_map(|dir| memory::group_user(*instance, dir)) {
                return Some(user);
            }
            let starting = record::read::<Starting>(&self.dir(*instance).starting()).ok()??;
            // The id of an ended shim can belong to any process.
            let shim = Some(starting.shim).filter(|shim| starting.boot == boot && shim.alive())?;
            memory::user(*instance, &instance.to_string(), descendants(&all, shim.pid).iter().map(|stat| stat.id).collect())
        };
        instances.iter().filter_map(measure).collect()
    }

    pub(crate) async fn stats(self: &Arc<Self>, instance: InstanceId) -> Result<InstanceStats, RuntimeError> {
        self.running(instance).await?;
        let dir = self.dir(instance);
        self.blocking(move |shared| {
            let limits = record::read::<Record>(&dir.record())?.map_or_default(|record| record.limits);
            let used = process_usage(&dir)?;
            let cgroup = shared.cgroups.of_stored(&dir);
            let (groups, memory_kills) = cgroup.map_or_default(|cgroup| (cgroup.usage(), cgroup.memory_kills()));
            let enforced = limits.memory.filter(|_| shared.cgroups.enforces(limits));
            Ok(InstanceStats {
                at: ring_runtime::now(),
                cpu_time_us: groups.cpu_time_us.unwrap_or(used.cpu_time_us),
                memory: Memory(groups.memory.unwrap_or(used.memory)),
                memory_limit: enforced.map(Memory),
                // Network and disk usage belong to the whole host.
                processes: Some(used.threads),
                memory_kills,
                ..InstanceStats::default()
            })
        })
        .await
    }
}

/// Sum over the processes of an instance.
struct ProcessUsage {
    cpu_time_us: u64,
    memory: u64,
    threads: u64,
}

fn process_usage(dir: &InstanceDir) -> std::io::Result<ProcessUsage> {
    let Some(starting) = record::read::<Starting>(&dir.starting())? else {
        return Ok(ProcessUsage { cpu_time_us: 0, memory: 0, threads: 0 });
    };
    let supervisor = starting.shim;
    let all: Vec<Stat> = proc::all().collect();
    let own = descendants(&all, supervisor.pid);
    // Processes that the shim has reaped count, but the usage of the shim itself does not.
    let collected = all.iter().find(|stat| stat.id == supervisor).map_or(0, |stat| stat.collected_ticks);
    let ticks: u64 = own.iter().map(|stat| stat.own_ticks + stat.collected_ticks).sum::<u64>() + collected;
    Ok(ProcessUsage {
        cpu_time_us: ticks * (1_000_000 / TICKS),
        memory: own.iter().map(|stat| proc::memory(stat.id.pid)).sum(),
        threads: own.iter().map(|stat| stat.threads).sum(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring_runtime_host::proc::ProcessId;

    #[test]
    fn related_processes_are_found_by_parent_and_session() {
        let stat = |pid, parent, session| Stat {
            id: ProcessId { pid, start: 1 },
            parent,
            session,
            zombie: false,
            own_ticks: 0,
            collected_ticks: 0,
            threads: 1,
        };
        // 10 is the shim, 12 left the session, 13 lost its parent, and 14 is a foreign process.
        let all = [stat(10, 1, 10), stat(11, 10, 10), stat(12, 11, 12), stat(13, 1, 10), stat(14, 1, 14)];
        let pids: Vec<i32> = descendants(&all, 10).iter().map(|stat| stat.id.pid).collect();
        assert_eq!(pids, [11, 12, 13]);
    }

    #[test]
    fn this_process_has_memory() {
        assert!(proc::memory(i32::try_from(std::process::id()).unwrap()) > 0);
    }
}
