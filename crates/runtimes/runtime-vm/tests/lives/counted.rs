//! Counts the resources of a process, its network and its directories.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fmt, fs};

use crate::vm::world::World;

/// Longest wait for resources that are being removed.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of all resources that could leak.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ResourceCounts {
    /// Children of this process, including zombies, and all processes of the test hosts.
    processes: usize,
    taps: usize,
    /// Number of packet filter rules.
    rules: usize,
    /// Unix sockets of the network namespace, including those of VMMs and helpers.
    sockets: usize,
    /// Open files and sockets of this process.
    open: usize,
    /// Files, directories and sockets in the directories of the test hosts.
    files: usize,
}

impl ResourceCounts {
    /// Counts until the result has the wanted value, is stable, or until a timeout.
    pub(crate) async fn wait_stable(worlds: &[&World], wanted: Option<&Self>) -> Self {
        let begun = Instant::now();
        let mut last = Self::count(worlds);
        loop {
            // The task that reaps children runs on the same thread.
            tokio::time::sleep(Duration::from_millis(50)).await;
            let next = Self::count(worlds);
            let done = wanted.map_or(next == last, |wanted| *wanted == next);
            if done || begun.elapsed() > REMOVAL_TIMEOUT {
                return next;
            }
            last = next;
        }
    }

    fn count(worlds: &[&World]) -> Self {
        Self {
            processes: children() + worlds.iter().map(|world| world.processes().len()).sum::<usize>(),
            taps: crate::apart::taps(),
            rules: rules(),
            sockets: fs::read_to_string("/proc/thread-self/net/unix").unwrap().lines().count(),
            open: fs::read_dir("/proc/self/fd").unwrap().count(),
            files: worlds.iter().map(|world| below(world.dir.path())).sum(),
        }
    }
}

impl fmt::Display for ResourceCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { processes, taps, rules, sockets, open, files } = self;
        write!(f, "{processes} processes, {taps} taps, {rules} rules, {sockets} sockets, {open} open files, {files} files")
    }
}

fn children() -> usize {
    let own = std::process::id().to_string();
    let stats = fs::read_dir("/proc").unwrap().flatten().filter_map(|entry| fs::read_to_string(entry.path().join("stat")).ok());
    // The process name in parentheses can contain any characters. The second word after it is the parent.
    let parent = |stat: String| stat.rsplit_once(')').and_then(|(_, rest)| rest.split_whitespace().nth(1).map(ToOwned::to_owned));
    stats.filter_map(parent).filter(|parent| *parent == own).count()
}

fn rules() -> usize {
    let saved = Command::new("iptables-save").output().unwrap();
    let text = String::from_utf8_lossy(&saved.stdout).into_owned();
    text.lines().filter(|line| line.starts_with('-')).count()
}

fn below(dir: &Path) -> usize {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| 1 + if entry.file_type().is_ok_and(|kind| kind.is_dir()) { below(&entry.path()) } else { 0 }).sum()
}
