//! Reads information about processes from `/proc`.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, test_kill_process};
use serde::{Deserialize, Serialize};

use crate::dir_watch::watch_readable;

/// Polling interval on kernels without pidfd support (before Linux 5.3).
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Unique identity of a process. The start time is needed because process ids are reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessId {
    /// Process id.
    pub pid: i32,
    /// Start time in clock ticks after boot.
    pub start: u64,
}

/// The used fields of `/proc/<pid>/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    /// Identity of the process.
    pub id: ProcessId,
    /// Process id of the parent.
    pub parent: i32,
    /// Session id.
    pub session: i32,
    /// The process has exited but was not reaped.
    pub zombie: bool,
    /// Processor time in clock ticks.
    pub own_ticks: u64,
    /// Processor time of reaped children in clock ticks.
    pub collected_ticks: u64,
    /// Number of threads.
    pub threads: u64,
}

impl ProcessId {
    /// The process that currently has this id.
    pub fn from_pid(pid: i32) -> Option<Self> {
        stat(pid).map(|stat| stat.id)
    }

    /// Whether the process exists and has not exited.
    pub fn alive(self) -> bool {
        stat(self.pid).is_some_and(|stat| stat.id == self && !stat.zombie)
    }

    /// Whether the process has certainly exited. Unlike the opposite of [`Self::alive`], it is false when `/proc` is unreadable.
    pub fn has_ended(self) -> bool {
        match stat(self.pid) {
            // A process whose first thread has ended looks like a zombie while its other threads run.
            Some(stat) => stat.id != self || (stat.zombie && stat.threads <= 1),
            None => self.raw().is_some_and(|pid| test_kill_process(pid) == Err(Errno::SRCH)),
        }
    }

    /// Sends a signal if the process is alive.
    pub fn signal(self, signal: Signal) {
        if self.alive()
            && let Some(pid) = self.raw()
        {
            // The process may exit at any time.
            let _ = kill_process(pid, signal);
        }
    }

    /// The process id for system calls.
    pub fn raw(self) -> Option<Pid> {
        Pid::from_raw(self.pid)
    }
}

/// Waits until the process has exited.
pub async fn wait_exit(process: ProcessId) {
    let Some(pid) = process.raw() else { return };
    match pidfd_open(pid, PidfdFlags::empty()) {
        // Checked after opening, so that the descriptor cannot refer to another process.
        Ok(fd) if process.alive() => {
            if let Ok(fd) = watch_readable(fd) {
                let _ = fd.readable().await;
                return;
            }
        }
        Ok(_) | Err(Errno::SRCH) => return,
        Err(_) => {}
    }
    while process.alive() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Id of the current boot. A different id means that all earlier processes are gone.
pub fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").map_or_default(|id| id.trim().to_owned())
}

/// All visible processes.
pub fn all() -> impl Iterator<Item = Stat> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter_map(stat)
}

/// The living processes in the session of `leader`, without the leader.
pub fn session_of(leader: ProcessId) -> Vec<ProcessId> {
    let member = |stat: &Stat| stat.session == leader.pid && stat.id.start >= leader.start && !stat.zombie;
    all().filter(member).map(|stat| stat.id).filter(|id| *id != leader).collect()
}

/// The descendants of a shim, and the processes in its session, which remain after the shim was killed.
pub fn descendants(all: &[Stat], supervisor: i32) -> Vec<Stat> {
    let mut members = BTreeSet::from([supervisor]);
    loop {
        let known = members.len();
        let related = |stat: &&Stat| members.contains(&stat.parent) || stat.session == supervisor;
        let found: Vec<i32> = all.iter().filter(related).map(|stat| stat.id.pid).collect();
        members.extend(found);
        if members.len() == known {
            break;
        }
    }
    members.remove(&supervisor);
    all.iter().filter(|stat| members.contains(&stat.id.pid) && !stat.zombie).copied().collect()
}

/// The living processes with this command-line argument.
pub fn with_argument(argument: &OsStr) -> Vec<ProcessId> {
    let given = |pid: i32| {
        let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        line.split(|byte| *byte == 0).any(|word| word == argument.as_bytes())
    };
    all().filter(|stat| !stat.zombie && given(stat.id.pid)).map(|stat| stat.id).collect()
}

/// Memory in bytes: anonymous and shared pages, without files.
pub fn memory(pid: i32) -> u64 {
    let (private, shared) = private_and_shared_memory(pid);
    private + shared
}

pub(crate) fn private_and_shared_memory(pid: i32) -> (u64, u64) {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let of = |name: &str| -> Option<u64> {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.trim().strip_suffix(" kB")?.trim().parse().ok()
    };
    (of("RssAnon:").unwrap_or_default() << 10, of("RssShmem:").unwrap_or_default() << 10)
}

/// One line for each control group of a process. Empty if it has ended.
pub fn cgroups(pid: i32) -> String {
    fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default()
}

/// The status of the process that currently has this id.
pub fn stat(pid: i32) -> Option<Stat> {
    parse(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Parses the fields after the program name, because the name can contain spaces and parentheses.
fn parse(line: &str) -> Option<Stat> {
    let pid = line.split(' ').next()?.parse().ok()?;
    let (_, rest) = line.rsplit_once(')')?;
    let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
    let start = fields.get(19)?.parse().ok()?;
    let number = |at: usize| fields.get(at).and_then(|field| field.parse::<u64>().ok());
    Some(Stat {
        id: ProcessId { pid, start },
        parent: fields.get(1)?.parse().ok()?,
        session: fields.get(3)?.parse().ok()?,
        zombie: matches!(*fields.first()?, "Z" | "X" | "x"),
        own_ticks: number(11)? + number(12)?,
        collected_ticks: number(13)? + number(14)?,
        threads: number(17)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stat_line_is_read_whatever_the_program_is_called() {
        let line = "42 (a) (b c) Z 7 42 41 0 -1 4194560 1 2 3 4 5 6 7 8 20 0 1 0 98765 1000 1 18446744073709551615";
        let expected = Stat {
            id: ProcessId { pid: 42, start: 98765 },
            parent: 7,
            session: 41,
            zombie: true,
            own_ticks: 11,
            collected_ticks: 15,
            threads: 1,
        };
        assert_eq!(parse(line), Some(expected));
        assert_eq!(parse("42 (cut"), None);
    }

    #[test]
    fn this_process_is_alive_and_another_start_is_not_it() {
        let me = ProcessId::from_pid(i32::try_from(std::process::id()).unwrap()).unwrap();
        assert!(me.alive());
        assert!(!ProcessId { start: me.start + 1, ..me }.alive());
        assert!(!me.has_ended() && ProcessId { start: me.start + 1, ..me }.has_ended());
        assert!(!boot_id().is_empty());
    }
}
