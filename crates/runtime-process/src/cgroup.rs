//! Control groups (v1 or v2), which enforce the limits of instances if the host has writable hierarchies.
//!
//! The groups are created below `ring/` at the top of each hierarchy, as container engines do. Only instances with limits get
//! one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use ring_types::InstanceId;

use crate::record::Limits;

/// Period for the measurement of processor time in microseconds: the default of the kernel.
const PERIOD_US: u64 = 100_000;

/// Minimum memory limit in bytes. A process cannot execute a program with less. Docker has the same limit.
const MIN_MEMORY: u64 = 6 << 20;

/// Maximum processor limit in thousandths of a processor. The kernel rejects much larger values.
const MAX_CPU: u64 = 1_000_000_000;

/// The resource that a hierarchy controls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Controller {
    /// Memory in cgroup v1.
    Memory,
    /// Processor in cgroup v1.
    Cpu,
    /// Both in cgroup v2.
    Unified,
}

/// The usable hierarchies of this host.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cgroups(Vec<(Controller, PathBuf)>);

/// The control groups of one instance.
#[derive(Clone, Debug)]
pub(crate) struct Cgroup(Vec<(Controller, PathBuf)>);

/// Measured usage of an instance. None for values that the groups do not measure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) cpu_time_us: Option<u64>,
    /// Memory without the reclaimable page cache.
    pub(crate) memory: Option<u64>,
}

impl Cgroups {
    /// Finds hierarchies in which groups can be created.
    pub(crate) fn detect() -> Self {
        let mounts = fs::read_to_string("/proc/mounts").unwrap_or_default();
        let usable = hierarchies(&mounts).into_iter().map(|(control, top)| (control, top.join("ring")));
        Self(usable.filter(|(control, dir)| open_hierarchy(*control, dir)).collect())
    }

    /// Description of the enforced limits, for users.
    pub(crate) fn describe(&self) -> &'static str {
        let has = |requested| self.0.iter().any(|(control, _)| *control == requested);
        match (has(Controller::Unified), has(Controller::Memory), has(Controller::Cpu)) {
            (true, ..) => "cpu and memory limits by cgroup v2",
            (false, true, true) => "cpu and memory limits by cgroup v1",
            (false, true, false) => "memory limits by cgroup v1, no cpu limits",
            (false, false, true) => "cpu limits by cgroup v1, no memory limits",
            (false, false, false) => "no cpu or memory limits",
        }
    }

    /// Whether these limits are enforced on this host.
    pub(crate) fn enforces(&self, limits: Limits) -> bool {
        let has = |requested| self.0.iter().any(|(control, _)| *control == Controller::Unified || *control == requested);
        (limits.memory.is_none() || has(Controller::Memory)) && (limits.cpu_milli.is_none() || has(Controller::Cpu))
    }

    /// The groups of an instance. They do not have to exist.
    pub(crate) fn of(&self, instance: InstanceId) -> Cgroup {
        Cgroup(self.0.iter().map(|(control, dir)| (*control, dir.join(instance.to_string()))).collect())
    }
}

impl Cgroup {
    /// Creates the groups and sets the limits.
    pub(crate) fn make(&self, limits: Limits) -> io::Result<()> {
        self.0.iter().try_for_each(|(control, dir)| {
            make_dir(dir)?;
            set_limits(*control, dir, limits)
        })
    }

    /// Moves the calling process into the groups. Its new child processes start there.
    pub(crate) fn enter(&self) -> io::Result<()> {
        self.0.iter().try_for_each(|(_, dir)| fs::write(dir.join("cgroup.procs"), "0"))
    }

    /// Moves the calling process to the groups of the shims, which have no limits.
    pub(crate) fn move_to_shims(&self) -> io::Result<()> {
        self.0.iter().try_for_each(|(_, dir)| {
            let shims_dir = dir.with_file_name("supervisors");
            make_dir(&shims_dir)?;
            fs::write(shims_dir.join("cgroup.procs"), "0")
        })
    }

    /// Whether the kernel has killed one of the processes because of the memory limit.
    pub(crate) fn oom_killed(&self) -> bool {
        self.0.iter().any(|(control, dir)| match control {
            Controller::Memory => counter(&dir.join("memory.oom_control"), "oom_kill") > 0,
            Controller::Unified => counter(&dir.join("memory.events"), "oom_kill") > 0,
            Controller::Cpu => false,
        })
    }

    pub(crate) fn usage(&self) -> Usage {
        self.0.iter().fold(Usage::default(), |sum, (control, dir)| {
            let found = usage(*control, dir);
            Usage { cpu_time_us: sum.cpu_time_us.or(found.cpu_time_us), memory: sum.memory.or(found.memory) }
        })
    }

    /// Ids of the processes in the groups.
    pub(crate) fn processes(&self) -> Vec<i32> {
        let listed = self.0.iter().filter_map(|(_, dir)| fs::read_to_string(dir.join("cgroup.procs")).ok());
        let mut pids: Vec<i32> =
            listed.flat_map(|text| text.lines().filter_map(|l| l.parse().ok()).collect::<Vec<_>>()).collect();
        pids.sort_unstable();
        pids.dedup();
        pids
    }

    /// Removes the groups. They must be empty.
    pub(crate) fn remove(&self) {
        for (_, dir) in &self.0 {
            // A busy group stays. The next removal of the instance tries again.
            let _ = fs::remove_dir(dir);
        }
    }
}

/// The hierarchies in a mount table that control memory or processor time.
fn hierarchies(mounts: &str) -> Vec<(Controller, PathBuf)> {
    let mut found = Vec::new();
    for line in mounts.lines() {
        let fields: Vec<&str> = line.split(' ').collect();
        let [_, dir, kind, options, ..] = fields.as_slice() else { continue };
        let has = |name: &str| options.split(',').any(|option| option == name);
        match *kind {
            "cgroup" if has("memory") => found.push((Controller::Memory, PathBuf::from(dir))),
            "cgroup" if has("cpu") => found.push((Controller::Cpu, PathBuf::from(dir))),
            // On hosts with cgroup v1, cgroup v2 is mounted without controllers.
            "cgroup2" if Path::new(dir).join("cgroup.controllers").is_file() => {
                found.push((Controller::Unified, PathBuf::from(dir)));
            }
            _ => {}
        }
    }
    found
}

/// Creates the `ring` group in a hierarchy. Returns false when that is not possible.
fn open_hierarchy(control: Controller, dir: &Path) -> bool {
    if control == Controller::Unified {
        let controllers =
            dir.parent().and_then(|top| fs::read_to_string(top.join("cgroup.controllers")).ok()).unwrap_or_default();
        let has = |name: &str| controllers.split_ascii_whitespace().any(|c| c == name);
        if !has("memory") || !has("cpu") {
            return false;
        }
        let enable = |dir: &Path| fs::write(dir.join("cgroup.subtree_control"), "+cpu +memory").is_ok();
        return dir.parent().is_some_and(enable) && make_dir(dir).is_ok() && enable(dir);
    }
    make_dir(dir).is_ok()
}

fn make_dir(dir: &Path) -> io::Result<()> {
    match fs::create_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        other => other,
    }
}

/// Sets the limits. Values that would prevent the start of any process are raised to the minimum.
fn set_limits(control: Controller, dir: &Path, limits: Limits) -> io::Result<()> {
    let set = |file: &str, value: String| fs::write(dir.join(file), value);
    if let Some(bytes) = limits.memory.map(|bytes| bytes.max(MIN_MEMORY)) {
        match control {
            Controller::Memory => {
                set("memory.limit_in_bytes", bytes.to_string())?;
                // This file exists only with swap accounting. Without it, the memory limit still applies.
                let _ = set("memory.memsw.limit_in_bytes", bytes.to_string());
            }
            Controller::Unified => {
                set("memory.max", bytes.to_string())?;
                let _ = set("memory.swap.max", "0".to_owned());
            }
            Controller::Cpu => {}
        }
    }
    if let Some(milli) = limits.cpu_milli {
        let quota = (milli.min(MAX_CPU) * PERIOD_US / 1000).max(1000);
        match control {
            Controller::Cpu => {
                set("cpu.cfs_period_us", PERIOD_US.to_string())?;
                set("cpu.cfs_quota_us", quota.to_string())?;
            }
            Controller::Unified => set("cpu.max", format!("{quota} {PERIOD_US}"))?,
            Controller::Memory => {}
        }
    }
    Ok(())
}

fn usage(control: Controller, dir: &Path) -> Usage {
    let file = |name: &str| fs::read_to_string(dir.join(name)).ok()?.trim().parse::<u64>().ok();
    let field = |name: &str, field: &str| dir.join(name).exists().then(|| counter(&dir.join(name), field));
    let without = |usage: u64, cache: Option<u64>| usage.checked_sub(cache.unwrap_or_default()).unwrap_or(usage);
    match control {
        Controller::Memory => {
            let cache = field("memory.stat", "total_inactive_file");
            Usage { cpu_time_us: None, memory: file("memory.usage_in_bytes").map(|usage| without(usage, cache)) }
        }
        // This file exists when the hierarchy also accounts for processor time, which is usual.
        Controller::Cpu => Usage { cpu_time_us: file("cpuacct.usage").map(|ns| ns / 1000), memory: None },
        Controller::Unified => {
            let cache = field("memory.stat", "inactive_file");
            let memory = file("memory.current").map(|usage| without(usage, cache));
            Usage { cpu_time_us: field("cpu.stat", "usage_usec"), memory }
        }
    }
}

fn counter(file: &Path, name: &str) -> u64 {
    let text = fs::read_to_string(file).unwrap_or_default();
    let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.trim().parse().ok();
    text.lines().find_map(value).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_hierarchies_are_found_in_the_mount_table() {
        let mounts = "proc /proc proc rw 0 0\n\
            cgroup /sys/fs/cgroup/cpu,cpuacct cgroup rw,nosuid,cpu,cpuacct 0 0\n\
            cgroup /sys/fs/cgroup/cpuset cgroup rw,cpuset 0 0\n\
            cgroup /sys/fs/cgroup/memory cgroup rw,relatime,memory 0 0\n";
        let expected = vec![
            (Controller::Cpu, PathBuf::from("/sys/fs/cgroup/cpu,cpuacct")),
            (Controller::Memory, PathBuf::from("/sys/fs/cgroup/memory")),
        ];
        assert_eq!(hierarchies(mounts), expected);
    }

    #[test]
    fn limits_are_converted_to_kernel_values() {
        let dir = tempfile::tempdir().unwrap();
        let limits = Limits { cpu_milli: Some(1500), memory: Some(64 << 20) };
        set_limits(Controller::Unified, dir.path(), limits).unwrap();
        let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
        assert_eq!(read("cpu.max"), "150000 100000");
        assert_eq!(read("memory.max"), "67108864");
        set_limits(Controller::Cpu, dir.path(), limits).unwrap();
        assert_eq!(read("cpu.cfs_quota_us"), "150000");
        set_limits(Controller::Memory, dir.path(), limits).unwrap();
        assert_eq!(read("memory.limit_in_bytes"), "67108864");
        set_limits(Controller::Unified, dir.path(), Limits { cpu_milli: Some(1), memory: Some(256) }).unwrap();
        assert_eq!((read("cpu.max"), read("memory.max")), ("1000 100000".to_owned(), "6291456".to_owned()));
        set_limits(Controller::Unified, dir.path(), Limits { cpu_milli: Some(u64::MAX), memory: None }).unwrap();
        assert_eq!(read("cpu.max"), "100000000000 100000");
    }

    #[test]
    fn use_is_read_from_both_versions() {
        let dir = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
        put("memory.usage_in_bytes", "9000\n");
        put("memory.stat", "inactive_file 1000\ntotal_inactive_file 2000\n");
        put("cpuacct.usage", "5000999\n");
        put("memory.current", "8000\n");
        put("cpu.stat", "usage_usec 77\nuser_usec 50\n");
        let of = |control| usage(control, dir.path());
        assert_eq!(of(Controller::Memory), Usage { cpu_time_us: None, memory: Some(7000) });
        assert_eq!(of(Controller::Cpu), Usage { cpu_time_us: Some(5000), memory: None });
        assert_eq!(of(Controller::Unified), Usage { cpu_time_us: Some(77), memory: Some(7000) });
    }

    #[test]
    fn the_oom_counter_is_not_mistaken_for_its_neighbours() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("memory.events");
        fs::write(&file, "low 0\nhigh 0\nmax 9\noom 3\noom_kill 2\noom_group_kill 7\n").unwrap();
        assert_eq!(counter(&file, "oom_kill"), 2);
        fs::write(&file, "oom_kill_disable 1\nunder_oom 0\n").unwrap();
        assert_eq!(counter(&file, "oom_kill"), 0);
    }
}
