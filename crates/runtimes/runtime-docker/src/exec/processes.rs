//! Finds and kills the processes of a command in a container, through `/proc` of the host.
//!
//! A process whose parent has ended becomes a child of the first process of the container. Most programs never wait for such
//! children, so they stay as zombies. Probes repeat without end, so their processes are killed before their parents.
//! PostgreSQL takes such a child for a crashed backend: it ends all sessions and empties its unlogged tables.

use std::collections::BTreeSet;
use std::fs;
use std::thread::sleep;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

/// Time for a parent to reap its killed children.
const ROUND: Duration = Duration::from_millis(20);

/// After this number of rounds, the rest of a probe is killed at once.
const MAX_ROUNDS: u32 = 50;

/// All rounds together wait at most this many times for busy processes.
const MAX_PAUSES: u32 = 150;

/// One of this many rounds interrupts shells that keep starting children.
const ROUNDS_PER_INTERRUPT: u32 = 10;

/// A started command.
#[derive(Clone)]
pub(super) struct Command {
    /// Process id of the command on the host. It is also the id of its session.
    pub(super) leader: i32,
    pub(super) container: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Process {
    pid: i32,
    parent: i32,
    session: i32,
    is_zombie: bool,
    is_busy: bool,
    catches_interrupt: bool,
    ignores_interrupt: bool,
    is_postgres: bool,
}

/// Which processes of a command end.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reach {
    Session,
    /// Spares the processes that the first process of the container has adopted.
    Descendants,
}

impl Command {
    /// Kills the session so that a script does not continue with its next line.
    pub(super) fn kill_session(&self) {
        if self.reach() == Reach::Session {
            for process in all_processes().filter(|process| self.has_in_session(process)) {
                signal(process.pid, Signal::KILL);
            }
            return;
        }
        // After Ctrl-C, a shell waits for its command and exits. It would not wait for one in the background, which ignores Ctrl-C.
        let processes = self.processes(Reach::Descendants);
        for parent in processes.iter().filter(|process| process.catches_interrupt) {
            let mut children = processes.iter().filter(|process| process.parent == parent.pid).peekable();
            if children.peek().is_some() && children.all(|child| !child.ignores_interrupt) {
                signal(parent.pid, Signal::INT);
            }
        }
        self.kill_children_first(Reach::Descendants);
    }

    /// Kills a probe with all its descendants, and leaves no zombies.
    pub(super) fn kill_probe(&self) {
        // The trap of the probe's shell makes it exit after its current command: see `super::probe_script`.
        if self.is_in_container(self.leader) {
            signal(self.leader, Signal::URG);
        }
        self.kill_children_first(self.reach());
    }

    fn reach(&self) -> Reach {
        let has_postgres = all_processes().any(|process| process.is_postgres && self.is_in_container(process.pid));
        if has_postgres { Reach::Descendants } else { Reach::Session }
    }

    /// Blocks for a few seconds at most.
    fn kill_children_first(&self, reach: Reach) {
        let mut pauses = MAX_PAUSES;
        for round in 1..=MAX_ROUNDS {
            let processes = self.at_rest(reach, &mut pauses);
            if processes.iter().all(|process| process.is_zombie) {
                return;
            }
            let parents: BTreeSet<_> = processes.iter().map(|process| process.parent).collect();
            let (inner, leaves): (Vec<Process>, Vec<Process>) = processes.iter().partition(|one| parents.contains(&one.pid));
            // A nested script with a loop always has a child. After Ctrl-C, a shell waits for this child and exits.
            let interrupts = round % ROUNDS_PER_INTERRUPT == 0;
            for process in inner.iter().filter(|process| interrupts && process.catches_interrupt) {
                signal(process.pid, Signal::INT);
            }
            for process in leaves {
                signal(process.pid, if interrupts { Signal::INT } else { Signal::KILL });
            }
            sleep(ROUND);
        }
        for process in self.processes(reach) {
            signal(process.pid, Signal::KILL);
        }
    }

    /// Lists the processes when all of them wait. A running shell may be about to start a child, which its end would leave behind.
    fn at_rest(&self, reach: Reach, pauses: &mut u32) -> Vec<Process> {
        // A process that computes never rests, so one round must not use all pauses.
        let keep = *pauses / 2;
        let mut processes = self.processes(reach);
        loop {
            // Reading `/proc` takes time, so only two equal lists describe one moment.
            let again = self.processes(reach);
            if *pauses == keep || (again == processes && !again.iter().any(|process| process.is_busy)) {
                return again;
            }
            *pauses -= 1;
            processes = again;
            sleep(ROUND);
        }
    }

    /// Includes zombies, because their parents have to live until they have reaped them.
    fn processes(&self, reach: Reach) -> Vec<Process> {
        let is_root = |process: &Process| (reach == Reach::Session || process.pid == self.leader) && self.has_in_session(process);
        let (mut found, mut others): (Vec<_>, Vec<_>) = all_processes().partition(is_root);
        let mut next = 0;
        while let Some(parent) = found.get(next).map(|process| process.pid) {
            found.extend(others.extract_if(.., |process| process.parent == parent));
            next += 1;
        }
        found
    }

    /// Process ids are reused, so the session alone is not sufficient. A zombie has left its control group.
    fn has_in_session(&self, process: &Process) -> bool {
        process.session == self.leader && !process.is_zombie && self.is_in_container(process.pid)
    }

    fn is_in_container(&self, pid: i32) -> bool {
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        !self.container.is_empty() && groups.contains(&self.container)
    }
}

fn signal(pid: i32, signal: Signal) {
    // The process may have exited, or belong to a user that the agent may not signal.
    let _ = Pid::from_raw(pid).map(|pid| kill_process(pid, signal));
}

fn all_processes() -> impl Iterator<Item = Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter_map(|pid| parse(pid, &fs::read_to_string(format!("/proc/{pid}/stat")).ok()?))
}

/// Parses `/proc/PID/stat`, as described in `proc_pid_stat(5)`. The name before the fields can contain any character.
fn parse(pid: i32, stat: &str) -> Option<Process> {
    let (name, fields) = stat.rsplit_once(')')?;
    let fields: Vec<_> = fields.split_ascii_whitespace().collect();
    let has_interrupt = |field: usize| Some(fields.get(field)?.parse::<u64>().ok()? & (1 << (Signal::INT.as_raw() - 1)) != 0);
    Some(Process {
        pid,
        parent: fields.get(1)?.parse().ok()?,
        session: fields.get(3)?.parse().ok()?,
        is_zombie: fields.first() == Some(&"Z"),
        is_busy: matches!(fields.first(), Some(&("R" | "D"))),
        catches_interrupt: has_interrupt(31)?,
        ignores_interrupt: has_interrupt(30)?,
        is_postgres: name.ends_with("(postgres") || name.ends_with("(postmaster"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_follow_the_last_parenthesis() {
        let stat = "7 (a) Z 9 (b) S 4 6 5 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 1 0 99 2654208 2 1 1 1 1 0 0 0 0 4 65538 1 0 0 17";
        let expected = Process {
            pid: 7,
            parent: 4,
            session: 5,
            is_zombie: false,
            is_busy: false,
            catches_interrupt: true,
            ignores_interrupt: false,
            is_postgres: false,
        };
        assert_eq!(parse(7, stat), Some(expected));
        assert_eq!(parse(7, "7 (a) S 4"), None);
    }
}
