//! Measures the host and all instances for the history.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use ring_proto::agent::v1::UsagePoint;
use ring_runtime::{Load, Runtime, now};
use ring_types::{InstanceId, Timestamp};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use super::SeriesKey;
use crate::context::Context;
use crate::instance::instances::Instances;

const INTERVAL: Duration = Duration::from_secs(10);
const FIRST_DELAY: Duration = Duration::from_secs(2);
/// A request to an engine costs milliseconds. So instances without a readable control group take turns.
const REQUESTS_PER_ROUND: usize = 5;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);

struct Target {
    key: SeriesKey,
    runtime: Arc<dyn Runtime>,
    limit: Option<u64>,
}

#[derive(Default)]
struct Reading {
    tried: Option<Instant>,
    last: Option<(Instant, Load)>,
    cpu_millis: Option<u64>,
    /// The memory kills that the instance has survived since the last round, as a total since its start.
    new_kills: Option<u32>,
    survived_kills: u32,
}

impl Reading {
    fn update(&mut self, load: Option<Load>) {
        let at = Instant::now();
        // Microseconds of work in each millisecond are thousandths of a processor.
        self.cpu_millis = self.last.zip(load).and_then(|((before, earlier), load)| {
            load.cpu_time_us.checked_sub(earlier.cpu_time_us)?.checked_div(at.duration_since(before).as_millis() as u64)
        });
        // The kill of the main process also shows in one reading, and its exit reports it.
        let survived = self.last.zip(load).map_or(0, |((_, earlier), _)| earlier.memory_kills);
        if survived > self.survived_kills {
            (self.survived_kills, self.new_kills) = (survived, Some(survived));
        }
        (self.tried, self.last) = (Some(at), load.map(|load| (at, load)));
    }
}

/// Never returns.
pub(crate) async fn sample_periodically(context: Arc<Context>, instances: Arc<Instances>) -> String {
    let mut readings = BTreeMap::<InstanceId, Reading>::new();
    let mut ticks = interval_at(Instant::now() + FIRST_DELAY, INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let targets = Arc::new(targets(&context, &instances));
        readings.retain(|id, _| targets.contains_key(id));
        measure(&targets, &mut readings).await;
        for (id, count) in readings.iter_mut().filter_map(|(id, reading)| Some((*id, reading.new_kills.take()?))) {
            instances.report_memory_kills(id, count);
        }
        let at = now();
        for (key, point) in sums(&targets, &readings, at).into_iter().chain(host(&context, at)) {
            context.history.add(key, &point);
        }
        let history = Arc::clone(&context.history);
        let _ = spawn_blocking(move || history.save(Some(at))).await;
    }
}

/// A run counts for its schedule.
fn targets(context: &Context, instances: &Instances) -> BTreeMap<InstanceId, Target> {
    let target = |(id, spec): (InstanceId, Arc<ring_types::Specification>)| {
        let name = context.disks.archive.origin(id).and_then(|origin| origin.schedule).unwrap_or_else(|| spec.name.clone());
        let (key, limit) = ((spec.namespace.to_string(), name.to_string()), spec.resources.limits.memory.map(|limit| limit.0));
        Some((id, Target { key, runtime: context.runtime(spec.runtime)?, limit }))
    };
    instances.that_may_run().into_iter().filter_map(target).collect()
}

async fn measure(targets: &Arc<BTreeMap<InstanceId, Target>>, readings: &mut BTreeMap<InstanceId, Reading>) {
    let shared = Arc::clone(targets);
    let read = move || shared.iter().map(|(id, target)| (*id, target.runtime.load(*id))).collect::<Vec<_>>();
    let mut others = Vec::new();
    for (id, load) in spawn_blocking(read).await.unwrap_or_default() {
        let reading = readings.entry(id).or_default();
        if load.is_some() { reading.update(load) } else { others.push((reading.tried, id)) }
    }
    others.sort_unstable();
    let mut requests = Vec::new();
    for (_, id) in others.into_iter().take(REQUESTS_PER_ROUND) {
        requests
            .push(async move { (id, timeout(REQUEST_TIMEOUT, targets[&id].runtime.stats(id)).await.ok().and_then(Result::ok)) });
    }
    for (id, stats) in join_all(requests).await {
        readings.entry(id).or_default().update(stats.map(Load::from));
    }
}

fn sums(
    targets: &BTreeMap<InstanceId, Target>,
    readings: &BTreeMap<InstanceId, Reading>,
    at: Timestamp,
) -> BTreeMap<SeriesKey, UsagePoint> {
    let mut sums = BTreeMap::new();
    for (id, target) in targets {
        let Some(Reading { last: Some((_, load)), cpu_millis, .. }) = readings.get(id) else { continue };
        let own = UsagePoint { memory_peak: Some(load.memory.0), memory_limit: target.limit, ..sample(at, *cpu_millis) };
        sums.entry(target.key.clone()).or_insert_with(|| sample(at, None)).add_node(&own);
    }
    sums
}

fn host(context: &Context, at: Timestamp) -> Option<(SeriesKey, UsagePoint)> {
    let usage = context.host_usage.last(1);
    let last = usage.samples.last()?;
    let point = UsagePoint {
        memory_peak: Some(last.memory_bytes),
        memory_limit: Some(usage.memory_total_bytes),
        disk_free: context.disks.to_wire().iter().map(|disk| disk.free_bytes).min(),
        ..sample(at, Some(u64::from(last.cpu_permille) * u64::from(usage.cpus)))
    };
    Some((SeriesKey::default(), point))
}

fn sample(at: Timestamp, cpu_millis: Option<u64>) -> UsagePoint {
    let cpu = cpu_millis.unwrap_or_default();
    UsagePoint { at_ms: at.0, cpu_samples: cpu_millis.is_some().into(), cpu_sum: cpu, cpu_peak: cpu, ..UsagePoint::default() }
}
