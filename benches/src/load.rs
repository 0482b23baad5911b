//! Generates a closed-loop load: each client always has exactly one open request.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use tokio::task::JoinSet;

use crate::connection::Busy;
use crate::cpu::{CpuUsage, Reading};
use crate::stats::Times;

/// Size of every written value, on all systems.
pub const VALUE_BYTES: usize = 256;

/// A client of one of the measured systems.
pub trait Writer: Send + 'static {
    /// Writes `value` and waits for a successful reply.
    fn write(&mut self, value: &str) -> impl Future<Output = Result<()>> + Send;
}

/// The duration of a measurement.
#[derive(Debug, Clone, Copy)]
pub struct LoadDurations {
    /// Time before the measurement.
    pub warm_up: Duration,
    /// Time of the measurement.
    pub measured: Duration,
}

/// The result of a measurement.
#[derive(Debug)]
pub struct Load {
    /// Successful writes per second.
    pub rate: f64,
    /// Time from the start of a write to its reply.
    pub latency: Times,
    /// Number of failed writes.
    pub failed: usize,
    /// The part of them that ring has refused at once.
    pub refused: usize,
    /// The first error.
    pub failure: Option<String>,
    /// Processor time.
    pub cpu: CpuUsage,
}

impl Load {
    /// Processor time of the servers for each write, in microseconds.
    pub fn server_cpu_us(&self) -> f64 {
        self.cpu.servers * 1e6 / self.latency.count().max(1) as f64
    }
}

/// The time in which writes count.
#[derive(Debug, Clone, Copy)]
struct Window {
    from: Instant,
    to: Instant,
}

/// The result of one client.
#[derive(Debug, Default)]
struct ClientResult {
    times: Vec<Duration>,
    failed: usize,
    refused: usize,
    failure: Option<String>,
}

/// Runs all `writers` concurrently. Each starts its next write after a reply. `servers` are the processes whose processor time is
/// measured.
pub async fn run<W: Writer>(writers: Vec<W>, durations: LoadDurations, servers: &[i32]) -> Result<Load> {
    let from = Instant::now() + durations.warm_up;
    let window = Window { from, to: from + durations.measured };
    let mut clients = JoinSet::new();
    for (number, writer) in writers.into_iter().enumerate() {
        clients.spawn(client(writer, number, window));
    }
    tokio::time::sleep_until(window.from.into()).await;
    let before = Reading::now(servers)?;
    tokio::time::sleep_until(window.to.into()).await;
    let cpu = Reading::now(servers)?.since(&before);
    let mut all = ClientResult::default();
    while let Some(seen) = clients.join_next().await {
        let seen = seen.context("a client has panicked")?;
        all.times.extend(seen.times);
        all.failed += seen.failed;
        all.refused += seen.refused;
        all.failure = all.failure.or(seen.failure);
    }
    if all.times.is_empty() {
        bail!("no write was successful: {}", all.failure.unwrap_or_default());
    }
    let rate = all.times.len() as f64 / durations.measured.as_secs_f64();
    Ok(Load { rate, latency: Times::new(all.times), failed: all.failed, refused: all.refused, failure: all.failure, cpu })
}

/// Writes until the end of the window. A write counts if its reply arrives in the window.
async fn client(mut writer: impl Writer, number: usize, window: Window) -> ClientResult {
    let mut seen = ClientResult::default();
    for count in 0_u64.. {
        let start = Instant::now();
        if start >= window.to {
            break;
        }
        let result = writer.write(&value(number, count)).await;
        let end = Instant::now();
        match result {
            Ok(()) if end >= window.from && end < window.to => seen.times.push(end - start),
            Ok(()) => {}
            Err(error) => {
                seen.failed += 1;
                seen.refused += usize::from(error.is::<Busy>());
                seen.failure.get_or_insert_with(|| format!("{error:#}"));
            }
        }
    }
    seen
}

/// Returns a new value each time. With an unchanged value, a system could skip the write.
fn value(client: usize, count: u64) -> String {
    let start = format!("{client:06}-{count:012}-");
    let fill = "0123456789abcdefghijklmnopqrstuvwxyz".chars().cycle().skip(count as usize % 36);
    start.chars().chain(fill).take(VALUE_BYTES).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone)]
    struct Sleeper;

    impl Writer for Sleeper {
        async fn write(&mut self, _value: &str) -> Result<()> {
            tokio::time::sleep(Duration::from_millis(5)).await;
            Ok(())
        }
    }

    #[tokio::test]
    async fn the_rate_is_measured_within_the_window() {
        let spans = LoadDurations { warm_up: Duration::from_millis(50), measured: Duration::from_millis(400) };
        let load = run(vec![Sleeper; 4], spans, &[]).await.unwrap();
        assert!(load.rate > 100.0 && load.rate <= 820.0, "four clients with 5 ms per write are limited to 800/s: {}", load.rate);
        assert!(load.latency.median() >= Duration::from_millis(5));
        assert_eq!(load.failed, 0);
    }

    #[test]
    fn values_have_the_size_and_differ() {
        assert_eq!(value(3, 70_000).len(), VALUE_BYTES);
        assert_ne!(value(3, 36), value(3, 72));
        assert_ne!(value(3, 36), value(4, 36));
    }
}
