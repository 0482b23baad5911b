//! Resource usage of instances: the counters of the runtime, and the processor load computed from them.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use ring_proto::agent::v1 as wire;
use ring_runtime::{InstanceStats, Runtime, RuntimeError};
use ring_support::lock;
use ring_types::InstanceId;

/// Time between two measurements for a rate.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum age in milliseconds of an earlier measurement for a rate.
const MAX_SAMPLE_AGE_MS: u64 = 30_000;

/// A measurement and the average processor load before it, in thousandths of a processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) stats: InstanceStats,
    pub(crate) cpu_millis: u64,
}

/// Measures instances and remembers the last measurement of each, until [`Sampler::forget`].
#[derive(Debug, Default)]
pub(crate) struct Sampler {
    last: Mutex<BTreeMap<InstanceId, InstanceStats>>,
}

impl Sampler {
    /// Measures an instance. Without a measurement in the last 30 seconds, it measures twice, one second apart.
    pub(crate) async fn measure(&self, runtime: &dyn Runtime, instance: InstanceId) -> Result<Usage, RuntimeError> {
        let first = runtime.stats(instance).await?;
        let earlier = lock(&self.last).insert(instance, first);
        if let Some(cpu_millis) = earlier.and_then(|earlier| rate(&earlier, &first)) {
            return Ok(Usage { stats: first, cpu_millis });
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
        let second = runtime.stats(instance).await?;
        if let Some(last) = lock(&self.last).get_mut(&instance) {
            *last = second;
        }
        Ok(Usage { stats: second, cpu_millis: rate(&first, &second).unwrap_or_default() })
    }

    /// Drops the measurement of a removed instance.
    pub(crate) fn forget(&self, instance: InstanceId) {
        lock(&self.last).remove(&instance);
    }
}

/// Processor load between two measurements, in thousandths of a processor. None when the interval is too short or too long, or
/// when the process has changed.
fn rate(earlier: &InstanceStats, later: &InstanceStats) -> Option<u64> {
    let interval = later.at.since(earlier.at).0;
    let used = later.cpu_time_us.checked_sub(earlier.cpu_time_us)?;
    // CPU microseconds divided by elapsed milliseconds are thousandths of a processor.
    (SAMPLE_INTERVAL.as_millis() as u64 * 9 / 10..=MAX_SAMPLE_AGE_MS).contains(&interval).then(|| used / interval)
}

pub(crate) fn to_wire(usage: Usage) -> wire::InstanceStats {
    let Usage { stats, cpu_millis } = usage;
    wire::InstanceStats {
        at_ms: stats.at.0,
        cpu_time_us: stats.cpu_time_us,
        cpu_millis,
        memory_bytes: stats.memory.0,
        memory_limit_bytes: stats.memory_limit.map(|limit| limit.0),
        network_received: stats.network_received,
        network_sent: stats.network_sent,
        block_read: stats.block_read,
        block_written: stats.block_written,
        processes: stats.processes,
    }
}

#[cfg(test)]
mod tests {
    use ring_types::Timestamp;

    use super::*;

    #[test]
    fn a_rate_needs_two_recent_samples_of_one_process() {
        let measure = |at, cpu_time_us| InstanceStats { at: Timestamp(at), cpu_time_us, ..InstanceStats::default() };
        let first = measure(10_000, 5_000_000);
        for (at, cpu, expected) in [
            (12_000, 6_000_000, Some(500)),
            (11_000, 7_000_000, Some(2_000)),
            (20_000, 5_000_000, Some(0)),
            (10_100, 5_100_000, None),
            (41_000, 6_000_000, None),
            (12_000, 1_000_000, None),
            (9_000, 6_000_000, None),
        ] {
            assert_eq!(rate(&first, &measure(at, cpu)), expected, "at {at}, cpu {cpu}");
        }
    }
}
