//! The share of an instance on a host under pressure, and the place of ring's own processes.

use std::fs;
use std::path::Path;

use ring_types::Resources;
use serde::{Deserialize, Serialize};

/// The kernel kills the processes of ring after all instances, and before sshd and containerd.
pub const OWN_OOM_SCORE: i32 = -900;
/// The weight of cgroup v2 without a request.
pub const DEFAULT_CPU_WEIGHT: u64 = 100;
/// runc converts the shares of Docker to about 40 % of this weight, which must stay above the default.
const MIN_CPU_WEIGHT: u64 = 300;
const MAX_CPU_WEIGHT: u64 = 10_000;

/// The values for the kernel that follow from the requests and limits of an instance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Priority {
    /// The kernel adds this number of thousandths of the host's memory to each process when it selects a victim.
    pub oom_score: i32,
    pub cpu_weight: Option<u64>,
    /// The kernel reclaims these bytes only when no other memory is left.
    pub protected_memory: Option<u64>,
}

impl Priority {
    /// The priority on this host.
    pub fn of(resources: &Resources) -> Self {
        Self::on_host(resources, host_memory())
    }

    fn on_host(resources: &Resources, host_memory: u64) -> Self {
        let (cpu, memory) = resources.reserved();
        let oom_score = if memory.0 == 0 {
            1000
        } else if resources.limits.memory.is_some_and(|limit| limit <= memory) {
            0
        } else {
            // The request cancels the part of the usage that it covers, so the largest excess over a request goes first.
            500 - (memory.0.saturating_mul(1000) / host_memory.max(1)).min(500) as i32
        };
        let cpu_weight = (cpu.0 > 0).then(|| cpu.0.clamp(MIN_CPU_WEIGHT, MAX_CPU_WEIGHT));
        Self { oom_score, cpu_weight, protected_memory: (memory.0 > 0).then_some(memory.0) }
    }

    /// The CPU weight in the unit of cgroup v1 and Docker.
    pub fn cpu_shares(self) -> Option<u64> {
        self.cpu_weight.map(|weight| weight * 1024 / DEFAULT_CPU_WEIGHT)
    }
}

/// The memory of this host in bytes.
pub fn host_memory() -> u64 {
    let info = rustix::system::sysinfo();
    (info.totalram as u64).saturating_mul(info.mem_unit.into())
}

/// Sets the score of a process, or of this one. Only root may lower it, so a failure is normal and has no other effect.
pub fn set_oom_score(pid: Option<i32>, score: i32) {
    let process = pid.map_or_else(|| "self".to_owned(), |pid| pid.to_string());
    let _ = fs::write(format!("/proc/{process}/oom_score_adj"), score.to_string());
}

/// Moves a process that outlives the agent, or this one, into the control group `ring/<group>`. systemd would otherwise count it
/// to the service or the login session that has started it, and end it with a session. Does nothing without systemd or root.
pub fn leave_unit(pid: Option<i32>, group: &str) {
    if !rustix::process::geteuid().is_root() || !Path::new("/run/systemd/system").is_dir() {
        return;
    }
    for top in ["/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"].map(Path::new) {
        let dir = top.join("ring").join(group);
        if top.join("cgroup.procs").exists() && fs::create_dir_all(&dir).is_ok() {
            let _ = fs::write(dir.join("cgroup.procs"), pid.unwrap_or(0).to_string());
        }
    }
}

/// Whether the newest kill that the kernel has logged for an instance had another cause than its own limit. `id` is a part of the
/// name of its control group, and `pid` its main process. None if the log has no such entry or is not readable.
pub fn killed_for_host(id: &str, pid: Option<i32>) -> Option<bool> {
    use rustix::fs::{Mode, OFlags};
    let log = rustix::fs::open("/dev/kmsg", OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).ok()?;
    let (mut entry, mut found) = ([0; 8192], None);
    loop {
        match rustix::io::read(&log, &mut entry) {
            // The kernel has overwritten entries that were not read yet.
            Err(rustix::io::Errno::PIPE) => {}
            Ok(0) | Err(_) => return found,
            Ok(length) => found = parse_kill(&String::from_utf8_lossy(&entry[..length]), id, pid).or(found),
        }
    }
}

fn parse_kill(entry: &str, id: &str, pid: Option<i32>) -> Option<bool> {
    let fields = entry.split_once(";oom-kill:")?.1.lines().next()?;
    let field = |name: &str| fields.split(',').find_map(|field| field.strip_prefix(name));
    let is_victim = field("task_memcg=")?.contains(id) || (pid.is_some() && field("pid=")?.parse().ok() == pid);
    is_victim.then(|| !field("oom_memcg=").is_some_and(|full| full.contains(id)))
}

/// Gives the network and ingress processes a larger share of the processors than most instances, because all of those need them.
pub fn prefer_group(group: &str) {
    let weight = Path::new("/sys/fs/cgroup/ring").join(group).join("cpu.weight");
    if weight.exists() {
        let _ = fs::write(weight, "2000");
    }
}

#[cfg(test)]
mod tests {
    use ring_types::{Cpu, Memory};

    use super::*;

    fn priority(request: Option<u64>, limit: Option<u64>) -> Priority {
        let mut resources = Resources::default();
        (resources.requests.memory, resources.limits.memory) = (request.map(Memory), limit.map(Memory));
        resources.requests.cpu = request.map(Cpu);
        Priority::on_host(&resources, 10_000)
    }

    #[test]
    fn instances_without_a_reservation_go_first_and_ring_last() {
        let scores = [(None, None), (Some(100), None), (Some(2000), Some(4000)), (Some(9000), None), (None, Some(100))];
        assert_eq!(scores.map(|(request, limit)| priority(request, limit).oom_score), [1000, 490, 300, 0, 0]);
        assert_eq!(priority(None, None), Priority { oom_score: 1000, cpu_weight: None, protected_memory: None });
        assert_eq!((priority(Some(50), None).cpu_shares(), priority(Some(500), None).cpu_weight), (Some(3072), Some(500)));
        assert_eq!(priority(None, Some(100)).protected_memory, Some(100));
    }

    #[test]
    fn the_kernel_log_tells_a_full_host_from_an_exceeded_limit() {
        let entry = |cause: &str| {
            format!("6,9,1,-;oom-kill:constraint=X,mems_allowed=0,{cause},task_memcg=/docker/abc,task=sh,pid=7,uid=0\n")
        };
        assert_eq!(parse_kill(&entry("global_oom"), "abc", None), Some(true));
        assert_eq!(parse_kill(&entry("oom_memcg=/docker"), "abc", None), Some(true));
        assert_eq!(parse_kill(&entry("oom_memcg=/docker/abc"), "abc", None), Some(false));
        assert_eq!(parse_kill(&entry("global_oom"), "other", Some(7)), Some(true));
        assert_eq!(parse_kill(&entry("global_oom"), "other", Some(8)), None);
    }
}
