//! Keeps the last measurement of each instance for the following scrapes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use ring_proto::agent::v1::{self as wire};
use ring_runtime::{InstanceStats, Runtime};
use ring_types::InstanceId;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::observation::stats::{self, Usage};

/// Longest time for one answer.
pub(super) const DEADLINE: Duration = Duration::from_secs(2);
/// All control nodes share a measurement for this time.
const CACHE_TIME: Duration = Duration::from_secs(5);
/// An older measurement is not reported.
const MAX_AGE: Duration = Duration::from_mins(3);
/// Maximum number of concurrent measurements.
const MAX_CONCURRENT: usize = 16;

pub(super) type Targets = BTreeMap<InstanceId, Arc<dyn Runtime>>;

/// The last measurement of each instance. The lock allows one refresh at a time.
#[derive(Default)]
pub(crate) struct StatsCache(Mutex<BTreeMap<InstanceId, Entry>>);

#[derive(Default)]
pub(super) struct Entry {
    tried: Option<Instant>,
    measured: Option<(Instant, InstanceStats)>,
}

impl StatsCache {
    /// Measures until the deadline. The oldest attempts come first, so that a slow runtime still covers all instances.
    pub(super) async fn read(&self, targets: &Targets, deadline: Instant) -> BTreeMap<String, wire::InstanceStats> {
        let mut entries = self.0.lock().await;
        entries.retain(|id, _| targets.contains_key(id));
        let mut due: Vec<_> = targets.keys().map(|id| (entries.get(id).and_then(|entry| entry.tried), *id)).collect();
        due.retain(|(tried, _)| tried.is_none_or(|at| at.elapsed() >= CACHE_TIME));
        due.sort_unstable();
        let (mut due, mut running) = (due.into_iter(), FuturesUnordered::new());
        // An attempt just before the deadline would lose its turn without a result.
        let last_start = deadline - DEADLINE / 2;
        loop {
            while running.len() < MAX_CONCURRENT && Instant::now() < last_start {
                let Some((_, id)) = due.next() else { break };
                entries.entry(id).or_default().tried = Some(Instant::now());
                running.push(measure(id, Arc::clone(&targets[&id])));
            }
            let Ok(Some((id, stats))) = timeout_at(deadline, running.next()).await else { break };
            entries.entry(id).or_default().measured = stats.map(|stats| (Instant::now(), stats));
        }
        let recent = |(id, entry): (&InstanceId, &Entry)| {
            let (_, stats) = entry.measured.filter(|(at, _)| at.elapsed() <= MAX_AGE)?;
            Some((id.to_string(), stats::to_wire(Usage { stats, cpu_millis: 0 })))
        };
        entries.iter().filter_map(recent).collect()
    }
}

async fn measure(id: InstanceId, runtime: Arc<dyn Runtime>) -> (InstanceId, Option<InstanceStats>) {
    (id, runtime.stats(id).await.ok())
}
