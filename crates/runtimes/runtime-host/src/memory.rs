//! Measures and kills the processes of an instance through files of the kernel, because no engine answers on a host that stalls.

use std::fs;
use std::path::{Path, PathBuf};

use ring_runtime::MemoryUser;
use ring_types::InstanceId;
use rustix::process::{Signal, kill_process};

use crate::proc::{self, ProcessId};

const UNIFIED_FIELDS: [&str; 2] = ["anon", "shmem"];
/// The bytes that are free before the other processes of an instance get their signal.
const FIRST_FREED: u64 = 16 << 20;

/// Describes an instance by its group of cgroup v2. None without the memory controller, and before Linux 5.14.
///
/// Prefer it to [`user`]: the kernel allocates for each opened file, so a search through all processes takes long in a stall.
pub fn group_user(instance: InstanceId, dir: &Path) -> Option<MemoryUser> {
    let (bytes, dir) = (read_stat(dir, UNIFIED_FIELDS)?, dir.to_owned());
    dir.join("cgroup.kill").exists().then(|| MemoryUser { instance, bytes, kill: Box::new(move || kill_group(&dir, bytes)) })
}

/// A lower limit makes the kernel kill the first process itself. It kills nothing else until its own victim has freed its memory.
/// After an ordinary signal, it overlooks the dying process, and takes the next largest one, such as a database.
fn kill_group(dir: &Path, bytes: u64) -> bool {
    let write = |file: &str, text: &str| fs::write(dir.join(file), text).is_ok();
    // A frozen main process cannot see the end of a child, and exit with 0.
    let is_limited = write("cgroup.freeze", "1") && write("memory.max", &bytes.saturating_sub(FIRST_FREED).to_string());
    // The group disappears with its last process.
    let is_killed = write("cgroup.kill", "1") || (is_limited && !dir.exists());
    // An engine does not delete a paused container.
    write("cgroup.freeze", "0");
    is_killed
}

/// Describes an instance with these processes. Its own control group, if it has one, has `group` in its name.
pub fn user(instance: InstanceId, group: &str, mut processes: Vec<ProcessId>) -> Option<MemoryUser> {
    // The main process dies first. It could otherwise see the end of its children, and exit with 0.
    processes.sort_unstable_by_key(|process| (process.start, process.pid));
    let main = *processes.first()?;
    let bytes = group_memory(main, group).unwrap_or_else(|| process_memory(&processes));
    let kill = move || {
        let is_killed = main.alive() && main.raw().is_some_and(|pid| kill_process(pid, Signal::KILL).is_ok());
        if is_killed {
            for process in processes {
                process.signal(Signal::KILL);
            }
        }
        is_killed
    };
    Some(MemoryUser { instance, bytes, kill: Box::new(kill) })
}

fn group_memory(process: ProcessId, group: &str) -> Option<u64> {
    let (dir, fields) = memory_group(&proc::cgroups(process.pid), group)?;
    read_stat(&dir, fields)
}

fn read_stat(dir: &Path, fields: [&str; 2]) -> Option<u64> {
    let stat = fs::read_to_string(dir.join("memory.stat")).ok()?;
    let value = |field: &str| stat.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(' ')?.parse::<u64>().ok());
    fields.into_iter().map(value).sum()
}

/// The folder of the group in `/proc/PID/cgroup`, and the fields of its `memory.stat` that the kernel cannot reclaim.
fn memory_group(groups: &str, name: &str) -> Option<(PathBuf, [&'static str; 2])> {
    let hierarchies =
        [("memory:", "/sys/fs/cgroup/memory", ["total_rss", "total_shmem"]), (":", "/sys/fs/cgroup", UNIFIED_FIELDS)];
    hierarchies.into_iter().find_map(|(controller, top, fields)| {
        let path = groups.lines().find_map(|line| line.split_once(':')?.1.strip_prefix(controller))?;
        // An init system in a container moves itself into a group further down.
        let full = PathBuf::from(format!("{top}{path}"));
        let own = full.ancestors().filter(|dir| dir.to_string_lossy().contains(name)).last()?;
        Some((own.to_owned(), fields))
    })
}

/// Shared memory counts once, because each process of a database maps the same buffers.
fn process_memory(processes: &[ProcessId]) -> u64 {
    let (private, shared): (Vec<_>, Vec<_>) =
        processes.iter().map(|process| proc::private_and_shared_memory(process.pid)).unzip();
    private.into_iter().sum::<u64>() + shared.into_iter().max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_group_of_an_instance_is_measured() {
        let dir = |groups| memory_group(groups, "abc").map(|(dir, [field, _])| format!("{} {field}", dir.display()));
        assert_eq!(dir("0::/a.slice/docker-abc.scope/init.scope\n").unwrap(), "/sys/fs/cgroup/a.slice/docker-abc.scope anon");
        assert_eq!(dir("4:memory:/docker/abc\n0::/docker/abc\n").unwrap(), "/sys/fs/cgroup/memory/docker/abc total_rss");
        assert_eq!(dir("3:cpu:/ring/abc\n0::/ring/supervisors\n"), None);
    }
}
