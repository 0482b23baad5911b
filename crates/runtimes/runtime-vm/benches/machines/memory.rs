//! Measures the memory of a machine without the memory of its guest.

use std::fs;

use futures::future::join_all;

use crate::hand::{ConfigMethod, DirectVmm};
use crate::ours::RingRuntime;
use crate::stats::median;
use crate::table::Table;
use crate::{VmFiles, blocking};

/// Memory of a process in KiB.
#[derive(Clone, Copy, Debug, Default)]
struct ProcessMemory {
    /// Private memory and the proportional share of common memory, without the memory of the guest.
    overhead: u64,
    /// Memory that the guest has used.
    guest: u64,
}

fn used(pid: u32) -> ProcessMemory {
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap();
    let of = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name));
        line.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or_default()
    };
    ProcessMemory { overhead: of("Pss_Anon:") + of("Pss_File:"), guest: of("Pss_Shmem:") }
}

/// Returns the private memory of this process.
fn own() -> u64 {
    let text = fs::read_to_string("/proc/self/status").unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    line.and_then(|rest| rest.split_whitespace().next()?.parse().ok()).unwrap_or_default()
}

/// Measures the memory while this number of machines is running.
pub(crate) async fn measure(ours: &RingRuntime, booted: &VmFiles, machines: usize) -> Table {
    crate::out::progress(&format!("memory of {machines} machines"));
    let before = own();
    let jobs = join_all((0..machines).map(|_| ours.start())).await;
    let agent = own().saturating_sub(before) as f64 / machines as f64;
    let by_ring: Vec<ProcessMemory> = jobs.iter().map(|(_, job)| used(ours.pid(job))).collect();
    join_all(jobs.iter().map(|(_, job)| ours.stop(job))).await;
    let started = (0..machines).map(|_| {
        let booted = booted.clone();
        blocking(move || DirectVmm::start(&booted, ConfigMethod::Api).1)
    });
    let started = join_all(started).await;
    let by_hand: Vec<ProcessMemory> = started.iter().map(|machine| used(machine.pid())).collect();
    join_all(started.into_iter().map(|machine| blocking(move || machine.stop()))).await;

    let heading = format!("memory of each of {machines} machines, median");
    let mut table = Table::new(&[&heading, "ring", "VMM with API", "ring / API"]);
    let of = |all: &[ProcessMemory], what: fn(&ProcessMemory) -> u64| median(all.iter().map(|used| what(used) as f64));
    let (own, other) = (of(&by_ring, |used| used.overhead), of(&by_hand, |used| used.overhead));
    table.row(["VMM without the memory of its guest".to_owned(), mib(own), mib(other), format!("{:.2}", own / other)]);
    table.row(["growth of the agent".to_owned(), mib(agent), "none".to_owned(), String::new()]);
    let both = own + agent;
    table.row(["both".to_owned(), mib(both), mib(other), format!("{:.2}", both / other)]);
    let (own, other) = (of(&by_ring, |used| used.guest), of(&by_hand, |used| used.guest));
    table.row(["used memory of the guest".to_owned(), mib(own), mib(other), format!("{:.2}", own / other)]);
    table
}

fn mib(kib: f64) -> String {
    format!("{:.2} MiB", kib / 1024.0)
}
