//! Suspends trees of processes with signals.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use std::{fs, io};

use rustix::process::Signal;

use crate::proc::Stat;

/// Only a process that waits for a disk takes longer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Sends SIGSTOP until all threads of all `members` have stopped.
pub fn stop_all(members: impl Fn() -> Vec<Stat>) -> io::Result<()> {
    let mut stopped = None;
    wait_until(|| {
        let members = members();
        let pids: BTreeSet<i32> = members.iter().map(|stat| stat.id.pid).collect();
        let running: BTreeSet<i32> = pids.iter().copied().filter(|pid| !is_stopped(*pid)).collect();
        // Parents come first, because one in `vfork` cannot stop while its child is stopped.
        for stat in members.iter().filter(|stat| running.contains(&stat.id.pid) && !running.contains(&stat.parent)) {
            stat.id.signal(Signal::STOP);
        }
        // A process can fork between the list and its stop, so a second list must be equal.
        let earlier = std::mem::replace(&mut stopped, running.is_empty().then_some(pids));
        Ok(stopped.is_some() && stopped == earlier)
    })
}

/// Continues children before their parents, so that no shell sees a stopped job.
pub fn continue_all(mut members: Vec<Stat>) {
    members.sort_by_key(|stat| Reverse((stat.id.start, stat.id.pid)));
    for stat in members {
        stat.id.signal(Signal::CONT);
    }
}

/// Blocks until a freeze has taken effect.
pub fn wait_until(mut is_frozen: impl FnMut() -> io::Result<bool>) -> io::Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    while !is_frozen()? {
        if Instant::now() > deadline {
            return Err(io::Error::other(format!("a process did not stop within {} seconds", TIMEOUT.as_secs())));
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    Ok(())
}

fn is_stopped(pid: i32) -> bool {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let mut lines = threads.filter_map(|thread| fs::read(thread.path().join("stat")).ok());
    lines.all(|line| matches!(line.rsplit(|byte| *byte == b')').next(), Some([b' ', b'T' | b't' | b'Z' | b'X', ..])))
}
