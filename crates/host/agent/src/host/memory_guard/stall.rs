//! Decides from the counters of the kernel whether the host stalls for lack of memory.

use std::collections::VecDeque;
use std::fs::read_to_string;
use std::time::{Duration, Instant};

/// A shorter stall is usual when a program starts on a full host.
const WINDOW: Duration = Duration::from_secs(5);
/// The part of the window in which programs wait for memory.
const STALLED_PERCENT: u32 = 40;
const SCARCE_PERCENT: u64 = 10;
/// With less available memory, the kernel evicts the code of the agent within seconds.
const EXHAUSTED_KIB: u64 = 32 << 10;
const EXHAUSTED_WINDOW: Duration = Duration::from_secs(2);

/// The counters of a host with little free memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shortage {
    pub(super) host_memory: u64,
    /// How long the stall has to last.
    window: Duration,
    /// The time since the boot in which some program waited for memory.
    waited: Duration,
    /// Grows when the kernel reclaims for the whole host. An instance at its own limit adds only to `waited`.
    reclaims: u64,
}

impl Shortage {
    /// None if the host has enough memory, or if its kernel does not measure the pressure.
    pub(super) fn read() -> Option<Self> {
        Self::parse(|file| read_to_string(format!("/proc/{file}")).ok())
    }

    fn parse(read: impl Fn(&str) -> Option<String>) -> Option<Self> {
        let memory = read("meminfo")?;
        let total_kib = sum(&memory, &["MemTotal:"]);
        // A host that swaps is slow, but its programs still finish.
        let available_kib = sum(&memory, &["MemAvailable:", "SwapFree:"]);
        if available_kib * 100 >= total_kib * SCARCE_PERCENT {
            return None;
        }
        let waited = Duration::from_micros(read("pressure/memory")?.lines().next()?.split_once("total=")?.1.parse().ok()?);
        let window = if available_kib < EXHAUSTED_KIB { EXHAUSTED_WINDOW } else { WINDOW };
        Some(Self {
            host_memory: total_kib << 10,
            window,
            waited,
            reclaims: sum(&read("vmstat")?, &["pgscan_kswapd", "allocstall"]),
        })
    }
}

/// Adds the values of the lines that begin with one of these names.
fn sum(table: &str, names: &[&str]) -> u64 {
    let lines = table.lines().filter(|line| names.iter().any(|name| line.starts_with(name)));
    lines.filter_map(|line| line.split_ascii_whitespace().nth(1)?.parse::<u64>().ok()).sum()
}

/// The samples of the last [`WINDOW`] of an uninterrupted shortage.
#[derive(Default)]
pub(super) struct StallDetector(VecDeque<(Instant, Shortage)>);

impl StallDetector {
    /// Adds a sample. After `true`, a new window begins, so that one stall costs one instance.
    pub(super) fn is_stalled(&mut self, now: Instant, shortage: Option<Shortage>) -> bool {
        let Some(last) = shortage else {
            self.0.clear();
            return false;
        };
        self.0.push_back((now, last));
        while self.0.get(1).is_some_and(|(at, _)| now - *at >= last.window) {
            self.0.pop_front();
        }
        let (start, first) = self.0[0];
        let has_waited = last.waited.saturating_sub(first.waited) * 100 >= (now - start) * STALLED_PERCENT;
        let is_stalled = now - start >= last.window && has_waited && last.reclaims > first.reclaims;
        if is_stalled {
            self.0.clear();
        }
        is_stalled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(available: u64, swap: u64, waited_ms: u64, reclaims: u64) -> Option<Shortage> {
        Shortage::parse(|file| {
            Some(match file {
                "meminfo" => format!("MemTotal:  10000000 kB\nMemAvailable:  {available}0000 kB\nSwapFree:  {swap}0000 kB\n"),
                "vmstat" => format!("allocstall_normal {reclaims}\npgscan_kswapd 7\npgscan_file {waited_ms}\n"),
                _ => format!("some avg10=0.00 total={}\nfull avg10=0.00 total=0\n", waited_ms * 1000),
            })
        })
    }

    fn stalled_seconds(sample: impl Fn(u64) -> Option<Shortage>) -> Vec<u64> {
        let (mut detector, start) = (StallDetector::default(), Instant::now());
        (0..15).filter(|second| detector.is_stalled(start + Duration::from_secs(*second), sample(*second))).collect()
    }

    #[test]
    fn only_a_lasting_stall_of_the_whole_host_counts() {
        assert_eq!(stalled_seconds(|at| host(20, 0, at * 900, at)), [5, 11]);
        assert_eq!(stalled_seconds(|at| host(1, 0, at * 900, at)), [2, 5, 8, 11, 14]);
        assert_eq!(stalled_seconds(|at| host(20, 0, at.saturating_sub(10) * 1000, at)), [12]);
        assert!(stalled_seconds(|at| host(20, 0, at * 100, at)).is_empty(), "a full host that works");
        assert!(stalled_seconds(|at| host(20, 0, at * 900, 1)).is_empty(), "an instance at its own limit");
        assert!(stalled_seconds(|at| host(20, 500, at * 900, at)).is_empty(), "a host that swaps");
        assert!(stalled_seconds(|at| host(10 + at % 4 * 40, 0, at * 900, at)).is_empty(), "short peaks");
    }
}
