//! Control groups (v1 or v2), which enforce the limits of instances if the host has writable hierarchies.
//!
//! The groups are created below `ring/` at the top of each hierarchy, as container engines do. Only instances with limits or
//! requests get one. An instance in the cluster network always has a leaf group of cgroup v2 below the group of its address. A process has
//! only one group in each hierarchy, so the leaf also holds the limits of cgroup v2.

use std::path::{Path, PathBuf};
use std::{fs, io};

use ring_runtime::priority::{DEFAULT_CPU_WEIGHT, Priority, host_memory};
use ring_types::InstanceId;

use crate::layout::InstanceDir;
use crate::record::{self, Limits, Record};

/// The group that contains all groups of ring in a hierarchy.
const TOP: &str = "ring";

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
pub(crate) struct Cgroup {
    limited: Vec<(Controller, PathBuf)>,
    /// The group below the group of the address.
    leaf: Option<PathBuf>,
}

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
        let usable = hierarchies(&mounts).into_iter().map(|(control, top)| (control, top.join(TOP)));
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
    pub(crate) fn of(&self, instance: InstanceId, record: &Record) -> Cgroup {
        let name = instance.to_string();
        let leaf = record.network.as_ref().map(|network| network.cgroup.join(&name));
        // With its controllers, a leaf also measures an instance without limits.
        let is_used = |control| record.is_controlled() || (control == Controller::Unified && leaf.is_some());
        let limited = self.0.iter().filter(|(control, _)| is_used(*control)).map(|(control, dir)| match (control, &leaf) {
            (Controller::Unified, Some(leaf)) => (*control, leaf.clone()),
            _ => (*control, dir.join(&name)),
        });
        Cgroup { limited: limited.collect(), leaf }
    }

    /// The groups of a stored instance. None without a readable record.
    pub(crate) fn of_stored(&self, dir: &InstanceDir) -> Option<Cgroup> {
        Some(self.of(dir.instance()?, &record::read::<Record>(&dir.record()).ok()??))
    }
}

impl Cgroup {
    /// The groups for a shim. None if the instance needs none.
    pub(crate) fn detect(dir: &InstanceDir, record: &Record) -> Option<Self> {
        let instance = dir.instance().filter(|_| record.is_controlled() || record.network.is_some())?;
        Some(Cgroups::detect().of(instance, record))
    }

    /// Creates the leaf. The group of the address must exist, because the packet filter would not know a new one.
    pub(crate) fn make_leaf(&self) -> io::Result<()> {
        self.with_leaf(make_dir)
    }

    /// Moves the calling process into the leaf.
    pub(crate) fn enter_leaf(&self) -> io::Result<()> {
        self.with_leaf(|leaf| fs::write(leaf.join("cgroup.procs"), "0"))
    }

    fn with_leaf(&self, action: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        let Some(leaf) = self.leaf.as_deref() else { return Ok(()) };
        action(leaf).map_err(|error| {
            io::Error::other(format!("cannot use control group '{}': {error}; run `ring doctor`", leaf.display()))
        })
    }

    pub(crate) fn dirs(&self) -> impl Iterator<Item = &PathBuf> {
        self.leaf.iter().chain(self.limited.iter().map(|(_, dir)| dir))
    }

    /// Creates the groups and sets the limits.
    pub(crate) fn make(&self, limits: Limits) -> io::Result<()> {
        self.limited.iter().try_for_each(|(control, dir)| {
            if self.leaf.as_ref() == Some(dir) {
                enable_controllers(dir)?;
            }
            make_dir(dir)?;
            set_limits(*control, dir, limits)
        })
    }

    /// Applies the requests. Not every kernel has these files, and the instance also runs without them.
    pub(crate) fn set_priority(&self, priority: Priority) {
        for (control, dir) in self.limited.iter().filter(|(_, dir)| self.leaf.as_ref() != Some(dir)) {
            set_priority(*control, dir, priority);
        }
        // Weights count among siblings, which are the groups of the addresses. The next instance there overwrites the values.
        for dir in self.leaf.iter().flat_map(|leaf| leaf.ancestors().take(2)) {
            set_priority(Controller::Unified, dir, priority);
        }
        // A group has no more protection than its parents.
        let parents = self.dirs().flat_map(|dir| dir.ancestors().skip(if self.leaf.as_ref() == Some(dir) { 2 } else { 1 }));
        for parent in parents.filter(|parent| priority.protected_memory.is_some() && parent.iter().any(|part| part == TOP)) {
            write_existing(&parent.join("memory.low"), host_memory() / 2);
        }
    }

    /// Moves the calling process into the groups. Its new child processes start there.
    pub(crate) fn enter(&self) -> io::Result<()> {
        self.limited.iter().try_for_each(|(_, dir)| fs::write(dir.join("cgroup.procs"), "0"))
    }

    /// Moves the calling process to the groups of the shims, which have no limits.
    pub(crate) fn move_to_shims(&self) -> io::Result<()> {
        self.dirs().try_for_each(|dir| {
            let top = dir.ancestors().find(|parent| parent.ends_with(TOP)).ok_or(io::ErrorKind::NotFound)?;
            let shims_dir = top.join("supervisors");
            make_dir(&shims_dir)?;
            fs::write(shims_dir.join("cgroup.procs"), "0")
        })
    }

    /// The number of processes that the kernel has killed for memory.
    pub(crate) fn memory_kills(&self) -> u32 {
        let count = |(control, dir): &(Controller, PathBuf)| match control {
            Controller::Memory => counter(&dir.join("memory.oom_control"), "oom_kill"),
            Controller::Unified => counter(&dir.join("memory.events"), "oom_kill"),
            Controller::Cpu => 0,
        };
        self.limited.iter().map(count).sum::<u64>().try_into().unwrap_or(u32::MAX)
    }

    /// Whether the group of cgroup v2 counts a kill, but has never reached its own limit.
    pub(crate) fn lacked_host_memory(&self) -> bool {
        let mut events = self.dirs().map(|dir| dir.join("memory.events"));
        events.any(|file| counter(&file, "oom_kill") > 0 && counter(&file, "oom") == 0)
    }

    pub(crate) fn usage(&self) -> Usage {
        self.limited.iter().fold(Usage::default(), |sum, (control, dir)| {
            let found = usage(*control, dir);
            Usage { cpu_time_us: sum.cpu_time_us.or(found.cpu_time_us), memory: sum.memory.or(found.memory) }
        })
    }

    /// Ids of the processes in the groups.
    pub(crate) fn processes(&self) -> Vec<i32> {
        let listed = self.dirs().filter_map(|dir| fs::read_to_string(dir.join("cgroup.procs")).ok());
        let mut pids: Vec<i32> =
            listed.flat_map(|text| text.lines().filter_map(|l| l.parse().ok()).collect::<Vec<_>>()).collect();
        pids.sort_unstable();
        pids.dedup();
        pids
    }

    /// The group of cgroup v2 that can freeze its processes.
    pub(crate) fn freezer(&self) -> Option<PathBuf> {
        self.dirs().find(|dir| dir.join("cgroup.freeze").exists()).cloned()
    }

    /// Removes the groups. They must be empty.
    pub(crate) fn remove(&self) {
        for dir in self.dirs() {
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
    // An existing group can belong to another user, or to a read-only mount.
    make_dir(dir).is_ok() && rustix::fs::access(dir, rustix::fs::Access::WRITE_OK).is_ok()
}

/// Passes the controllers from [`TOP`] down to a leaf.
fn enable_controllers(leaf: &Path) -> io::Result<()> {
    let parents: Vec<_> = leaf.ancestors().skip(1).take_while(|parent| !parent.ends_with(TOP)).collect();
    parents.iter().rev().try_for_each(|parent| fs::write(parent.join("cgroup.subtree_control"), "+cpu +memory"))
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

fn set_priority(control: Controller, dir: &Path, priority: Priority) {
    let set = |file: &str, value: u64| write_existing(&dir.join(file), value);
    match control {
        Controller::Unified => {
            set("cpu.weight", priority.cpu_weight.unwrap_or(DEFAULT_CPU_WEIGHT));
            set("memory.low", priority.protected_memory.unwrap_or(0));
        }
        Controller::Cpu => priority.cpu_shares().into_iter().for_each(|shares| set("cpu.shares", shares)),
        Controller::Memory => priority.protected_memory.into_iter().for_each(|bytes| set("memory.soft_limit_in_bytes", bytes)),
    }
}

fn write_existing(file: &Path, value: u64) {
    if file.exists() {
        let _ = fs::write(file, value.to_string());
    }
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
    fn the_leaf_holds_the_limits_of_version_2() {
        let temp = tempfile::tempdir().unwrap();
        let (top, id) = (temp.path().join(TOP), "00000000-0000-0000-0000-000000000001");
        let address = top.join("net-1/10.160.0.34");
        fs::create_dir_all(&address).unwrap();
        let record = Record {
            deployment: id.parse().unwrap(),
            generation: ring_types::Generation(1),
            command: Vec::new(),
            user: None,
            group: None,
            working_dir: None,
            stop_signal: None,
            file_modes: Vec::new(),
            limits: Limits { cpu_milli: None, memory: Some(64 << 20) },
            mounts: Vec::new(),
            network: Some(record::Network { cgroup: address.clone(), dns: [10, 160, 0, 1].into(), search: Vec::new() }),
            priority: ring_runtime::priority::Priority::default(),
        };
        Cgroups(vec![(Controller::Unified, top.clone())]).of(id.parse().unwrap(), &record).make(record.limits).unwrap();
        assert_eq!(fs::read_to_string(address.join(id).join("memory.max")).unwrap(), "67108864");
        for parent in [top.join("net-1"), address] {
            assert_eq!(fs::read_to_string(parent.join("cgroup.subtree_control")).unwrap(), "+cpu +memory");
        }
        assert!(!top.join(id).exists());
    }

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
