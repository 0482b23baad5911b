//! Measures the resource usage of the guest.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use ring_guest::GuestStats;

use super::proc;

/// Microseconds in one clock tick. Linux reports processor time in ticks of 10 ms.
const TICK: u64 = 10_000;

/// Collects statistics.
pub(super) struct StatsCollector {
    /// If set, all used memory of the machine counts. Otherwise only the memory of the descendants counts.
    whole_machine: bool,
    started: Instant,
    /// Highest measured processor time. Reaping a process during a measurement can hide its time, but a counter must not
    /// decrease.
    cpu: AtomicU64,
}

impl StatsCollector {
    pub(super) fn new(whole_machine: bool) -> Self {
        Self { whole_machine, started: Instant::now(), cpu: AtomicU64::new(0) }
    }

    pub(super) fn measure(&self) -> GuestStats {
        let all = proc::descendants();
        let ticks = all.iter().chain(&proc::current_process()).map(|process| process.ticks).sum::<u64>();
        let cpu = self.cpu.fetch_max(ticks * TICK, Ordering::Relaxed).max(ticks * TICK);
        let memory = memory_info();
        GuestStats {
            uptime: self.started.elapsed().as_millis() as u64,
            memory: if self.whole_machine {
                memory.total.saturating_sub(memory.available)
            } else {
                all.iter().map(|process| anonymous_memory(process.pid)).sum()
            },
            memory_total: memory.total,
            cpu,
            threads: all.iter().filter(|process| !process.zombie).map(|process| process.threads).sum(),
        }
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Memory {
    total: u64,
    available: u64,
}

fn memory_info() -> Memory {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    Memory { total: kilobytes(&text, "MemTotal:"), available: kilobytes(&text, "MemAvailable:") }
}

/// Returns the anonymous memory of one process.
fn anonymous_memory(pid: i32) -> u64 {
    kilobytes(&fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default(), "RssAnon:")
}

/// Reads a value in kB and returns bytes, or 0 if the value is missing.
fn kilobytes(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.split_ascii_whitespace().next()?.parse::<u64>().ok()).unwrap_or(0) * 1024
}

/// Returns how many processes the kernel has killed because of missing memory.
pub(super) fn oom_kills() -> u64 {
    let text = fs::read_to_string("/proc/vmstat").unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("oom_kill "));
    line.and_then(|number| number.trim().parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stats_are_parsed_from_kernel_files() {
        let text = "MemTotal:       2048 kB\nMemAvailable:   1024 kB\n";
        assert_eq!(
            (kilobytes(text, "MemTotal:"), kilobytes(text, "MemAvailable:"), kilobytes(text, "X:")),
            (2 << 20, 1 << 20, 0)
        );
        assert!(memory_info().total > memory_info().available);
        assert!(anonymous_memory(std::process::id() as i32) > 0);
    }
}
