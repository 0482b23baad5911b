//! Measures the CPU and memory usage of the host, and keeps the last hour in memory.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ring_proto::agent::v1::{HostSample, HostUsage};
use ring_runtime::now;
use ring_support::lock;
use ring_types::Timestamp;
use sysinfo::System;
use tokio::time::{Instant, MissedTickBehavior, interval_at};

const INTERVAL: Duration = Duration::from_secs(10);
/// The first CPU usage covers this time.
const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const MAX_SAMPLES: usize = 360;

#[derive(Default)]
pub(crate) struct HostHistory(Mutex<HostUsage>);

impl HostHistory {
    /// The size of the host and its newest `count` samples.
    pub(crate) fn last(&self, count: usize) -> HostUsage {
        let usage = lock(&self.0);
        let samples = usage.samples[usage.samples.len().saturating_sub(count)..].to_vec();
        HostUsage { cpus: usage.cpus, memory_total_bytes: usage.memory_total_bytes, samples }
    }

    fn record(&self, at: Timestamp, system: &System) {
        let mut usage = lock(&self.0);
        usage.cpus = system.cpus().len() as u32;
        usage.memory_total_bytes = system.total_memory();
        // The times stay ascending when the clock is set back.
        usage.samples.retain(|sample| sample.at_ms < at.0);
        if usage.samples.len() >= MAX_SAMPLES {
            usage.samples.remove(0);
        }
        let cpu_permille = ((system.global_cpu_usage() * 10.0).round() as u32).min(1000);
        usage.samples.push(HostSample { at_ms: at.0, cpu_permille, memory_bytes: system.used_memory() });
    }
}

/// Measures periodically. Returns only on a system that `sysinfo` does not support.
pub(crate) async fn measure_periodically(history: Arc<HostHistory>) -> String {
    let mut system = match System::new() {
        Ok(system) => system,
        Err(error) => return format!("cannot measure the usage of this host: {error}"),
    };
    system.refresh_cpu_usage();
    let mut ticks = interval_at(Instant::now() + FIRST_INTERVAL, INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        system.refresh_cpu_usage();
        system.refresh_memory();
        history.record(now(), &system);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_is_limited_and_ascending() {
        let (history, system) = (HostHistory::default(), System::new().unwrap());
        let times = |count| history.last(count).samples.iter().map(|sample| sample.at_ms).collect::<Vec<_>>();
        for at in 0..400 {
            history.record(Timestamp(at), &system);
        }
        assert_eq!(times(usize::MAX), (40..400).collect::<Vec<i64>>());
        history.record(Timestamp(100), &system);
        assert_eq!(times(2), [99, 100]);
    }
}
