//! Reads the load of a control group.

use std::fs;
use std::path::Path;

use ring_runtime::Load;
use ring_types::Memory;

/// `group` is the path below the top of a hierarchy. The memory excludes inactive file caches, as in `docker stats`.
pub fn of_group(group: &str) -> Option<Load> {
    let top = Path::new("/sys/fs/cgroup");
    unified(&top.join(group)).or_else(|| separate(&top.join("memory").join(group), &top.join("cpuacct").join(group)))
}

fn unified(dir: &Path) -> Option<Load> {
    let memory = without_cache(number(dir, "memory.current")?, field(dir, "memory.stat", "inactive_file"));
    Some(Load { cpu_time_us: field(dir, "cpu.stat", "usage_usec")?, memory, memory_kills: kills(dir, "memory.events") })
}

fn separate(memory: &Path, cpu: &Path) -> Option<Load> {
    let memory_kills = kills(memory, "memory.oom_control");
    let memory = without_cache(number(memory, "memory.usage_in_bytes")?, field(memory, "memory.stat", "total_inactive_file"));
    Some(Load { cpu_time_us: number(cpu, "cpuacct.usage")? / 1000, memory, memory_kills })
}

fn kills(dir: &Path, file: &str) -> u32 {
    field(dir, file, "oom_kill").map_or(0, |count| count.try_into().unwrap_or(u32::MAX))
}

/// A cache that is larger than the usage belongs to another moment.
fn without_cache(usage: u64, cache: Option<u64>) -> Memory {
    Memory(usage.checked_sub(cache.unwrap_or_default()).unwrap_or(usage))
}

fn number(dir: &Path, file: &str) -> Option<u64> {
    fs::read_to_string(dir.join(file)).ok()?.trim().parse().ok()
}

fn field(dir: &Path, file: &str, name: &str) -> Option<u64> {
    fs::read_to_string(dir.join(file)).ok()?.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}
