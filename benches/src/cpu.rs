//! Measures processor time: of the measured processes, and of all other processes of the machine.
//!
//! Other processes influence the rates. Their share shows how reliable a result is.

use std::fs;

use anyhow::{Context, Result};

/// Ticks of `/proc` per second. The kernel interface fixes this value on all architectures that ring supports.
const TICKS: f64 = 100.0;

/// Counters at one point in time.
#[derive(Debug, Clone, Copy)]
pub struct Reading {
    /// Busy ticks of the whole machine.
    busy: u64,
    /// All ticks of the whole machine.
    total: u64,
    /// Ticks of the measured processes.
    servers: u64,
    /// Ticks of this process.
    own: u64,
}

/// Processor time between two readings.
#[derive(Debug, Clone, Copy)]
pub struct CpuUsage {
    /// Seconds of the measured processes.
    pub servers: f64,
    /// Seconds of this process, which generates the load.
    pub own: f64,
    /// Share of all other processes in the processor time of the machine, from 0 to 1.
    pub others: f64,
}

impl Reading {
    /// Reads all counters.
    pub fn now(servers: &[i32]) -> Result<Self> {
        let (busy, total) = machine()?;
        let servers = servers.iter().map(|pid| process(*pid)).sum::<Result<u64>>()?;
        Ok(Self { busy, total, servers, own: process(std::process::id() as i32)? })
    }

    /// Returns the busy seconds of the whole machine since an earlier reading.
    pub fn busy_since(&self, earlier: &Self) -> f64 {
        (self.busy - earlier.busy) as f64 / TICKS
    }

    /// Returns the processor time since an earlier reading of the same processes.
    pub fn since(&self, earlier: &Self) -> CpuUsage {
        let servers = self.servers - earlier.servers;
        let own = self.own - earlier.own;
        let busy = (self.busy - earlier.busy).saturating_sub(servers + own);
        let total = (self.total - earlier.total).max(1);
        CpuUsage { servers: servers as f64 / TICKS, own: own as f64 / TICKS, others: busy as f64 / total as f64 }
    }
}

/// Busy ticks and all ticks of the machine. Time that the hypervisor has taken counts as busy.
fn machine() -> Result<(u64, u64)> {
    let stat = fs::read_to_string("/proc/stat")?;
    let line = stat.lines().next().context("/proc/stat is empty")?;
    // Fields: user, nice, system, idle, iowait, irq, softirq, steal. The user time includes the guest time.
    let fields: Vec<u64> = line.split_whitespace().skip(1).take(8).map(str::parse).collect::<Result<_, _>>()?;
    let total = fields.iter().sum();
    let idle = fields.get(3..5).context("/proc/stat has too few fields")?.iter().sum::<u64>();
    Ok((total - idle, total))
}

/// Ticks of a process with all its threads, including ended ones.
fn process(pid: i32) -> Result<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).with_context(|| format!("process {pid} does not exist"))?;
    // The name of the command is in parentheses and can itself contain some. The state is field 3, utime is field 14.
    let (_, fields) = stat.rsplit_once(") ").context("the process has no name")?;
    fields.split(' ').skip(11).take(2).map(|field| Ok(field.parse::<u64>()?)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_cpu_time_is_not_counted_as_foreign_load() {
        let own = std::process::id() as i32;
        let before = Reading::now(&[own]).unwrap();
        // The readings themselves use the processor. On a busy machine, they need longer for the same amount.
        let start = std::time::Instant::now();
        let readings = std::iter::repeat_with(|| Reading::now(&[own]).unwrap().since(&before));
        let used = readings.take_while(|_| start.elapsed().as_secs() < 60).find(|used| used.own > 0.2).expect("own time");
        assert!((used.own - used.servers).abs() < 0.1, "both values are of the same process: {used:?}");
    }
}
