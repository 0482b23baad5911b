//! Measures the load of instances with autoscaling and sends it with the heartbeats. Only the leader stores it.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use ring_proto::agent::v1::InstanceUsage;
use ring_runtime::Runtime;
use ring_types::InstanceId;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::context::Context;
use crate::instance::instances::Instances;

/// Timeout of one measurement.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum number of concurrent measurements.
const MAX_CONCURRENT: usize = 64;

/// Measures periodically. Never returns. Failed measurements are not sent, because the leader must not treat them as idle.
pub(crate) async fn measure_periodically(context: Arc<Context>, instances: Arc<Instances>) -> String {
    let mut ticks = interval(context.timing.usage_interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let autoscaled = stream::iter(instances.autoscaled());
        autoscaled.for_each_concurrent(MAX_CONCURRENT, |(instance, runtime)| measure(&context, instance, runtime)).await;
    }
}

async fn measure(context: &Context, instance: InstanceId, runtime: Arc<dyn Runtime>) {
    match timeout(MEASURE_TIMEOUT, context.stats.measure(&*runtime, instance)).await {
        Ok(Ok(usage)) => {
            let (cpu_millis, memory_bytes) = (usage.cpu_millis, usage.stats.memory.0);
            context.usage.put(instance, InstanceUsage { instance_id: instance.to_string(), cpu_millis, memory_bytes });
        }
        Ok(Err(error)) => tracing::debug!(%instance, %error, "cannot measure the load of the instance"),
        Err(_) => tracing::debug!(%instance, "timed out while measuring the load of the instance"),
    }
}
