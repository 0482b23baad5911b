//! Reads and kills processes through `/proc`.

use std::collections::HashMap;
use std::fs;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, getpid, kill_process};

/// Longest wait for killed processes. A process that hangs in the kernel is left.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between checks of killed processes.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) pid: i32,
    pub(super) parent: i32,
    pub(super) session: i32,
    pub(super) zombie: bool,
    /// Processor time of the process and its reaped children, in hundredths of a second.
    pub(super) ticks: u64,
    pub(super) threads: u64,
}

fn all_processes() -> Vec<Process> {
    let found = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = found.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter_map(|pid| parse(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)).collect()
}

/// The process name in parentheses can contain any characters.
fn parse(stat: &str) -> Option<Process> {
    let pid = stat.split_once(' ')?.0.parse().ok()?;
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_ascii_whitespace().collect();
    let number = |index: usize| fields.get(index)?.parse::<i64>().ok();
    let ticks = (11..15).map(|index| number(index).unwrap_or(0).unsigned_abs()).sum();
    Some(Process {
        pid,
        parent: number(1)? as i32,
        session: number(3)? as i32,
        zombie: fields.first() == Some(&"Z"),
        ticks,
        threads: number(17)?.unsigned_abs(),
    })
}

pub(super) fn current_process() -> Option<Process> {
    parse(&fs::read_to_string("/proc/self/stat").ok()?)
}

/// Returns whether a process has exited.
pub(super) fn has_exited(pid: i32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"));
    stat.ok().and_then(|stat| parse(&stat)).is_none_or(|process| process.zombie)
}

/// Returns all descendants of this process.
pub(super) fn descendants() -> Vec<Process> {
    let (own, all) = (getpid().as_raw_pid(), all_processes());
    let parents: HashMap<i32, i32> = all.iter().map(|process| (process.pid, process.parent)).collect();
    all.into_iter().filter(|process| descends(process.pid, own, &parents)).collect()
}

fn descends(pid: i32, from: i32, parents: &HashMap<i32, i32>) -> bool {
    let mut at = pid;
    // The process list changes while it is read, so it can contain a cycle.
    for _ in 0..parents.len() {
        match parents.get(&at) {
            Some(&parent) if parent == from => return true,
            Some(&parent) => at = parent,
            None => return false,
        }
    }
    false
}

/// Kills all descendants and waits for their end.
pub(super) fn kill_all_and_wait() {
    kill_and_wait(descendants);
}

/// Kills the session of a command with its descendants, and waits for their end.
pub(super) fn kill_session_and_wait(leader: i32) {
    kill_and_wait(|| session_members(leader));
}

/// Sends SIGKILL once to the session of a command.
pub(super) fn kill_session(leader: i32) {
    kill(&session_members(leader));
}

/// Sends SIGKILL once to all descendants.
pub(super) fn kill_all() {
    kill(&descendants());
}

fn session_members(leader: i32) -> Vec<Process> {
    let all = descendants();
    let parents: HashMap<i32, i32> = all.iter().map(|process| (process.pid, process.parent)).collect();
    let mut members = all;
    members.retain(|process| process.session == leader || process.pid == leader || descends(process.pid, leader, &parents));
    members
}

fn kill_and_wait(list: impl Fn() -> Vec<Process>) {
    let started_at = Instant::now();
    while started_at.elapsed() < KILL_TIMEOUT {
        let left = list();
        if left.iter().all(|process| process.zombie) {
            return;
        }
        kill(&left);
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn kill(processes: &[Process]) {
    for pid in processes.iter().filter(|process| !process.zombie).filter_map(|process| Pid::from_raw(process.pid)) {
        // The process may have exited.
        let _ = kill_process(pid, Signal::KILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_name_may_contain_any_character() {
        let stat = "7 (a) Z 9 (b) S 1 6 5 0 -1 4194560 1 2 3 4 10 20 30 40 20 0 3 0 100 0 0";
        let expected = Process { pid: 7, parent: 1, session: 5, zombie: false, ticks: 100, threads: 3 };
        assert_eq!(parse(stat), Some(expected));
        assert_eq!(parse("7 (a"), None);
        assert_eq!(current_process().map(|process| process.pid), Some(getpid().as_raw_pid()));
    }

    #[test]
    fn ancestor_search_terminates_on_cycles() {
        let parents = HashMap::from([(2, 1), (3, 2), (4, 5), (5, 4)]);
        assert!(descends(3, 1, &parents) && descends(2, 1, &parents));
        assert!(!descends(1, 3, &parents) && !descends(4, 1, &parents));
    }
}
