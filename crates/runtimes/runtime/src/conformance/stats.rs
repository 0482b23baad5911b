//! Conformance cases for the resource usage of an instance.

use std::sync::Arc;

use ring_types::{ExitOutcome, Memory, Span};

use super::{Make, launch, outcome, remove_completely, with_timeout};
use crate::{InstanceStats, Runtime, RuntimeErrorKind, Workload};

/// Runs all cases in order.
pub async fn check(runtime: &dyn Runtime, make: Make<'_>) {
    running_instance(runtime, make).await;
    stopped_instance(runtime, make).await;
}

/// Processor time grows with the work, in microseconds. Memory is that of the instance in bytes, not that of the host.
pub async fn running_instance(runtime: &dyn Runtime, make: Make<'_>) {
    let busy = make(&["sh", "-c", "while :; do :; done"]);
    launch(runtime, &busy).await;
    let first = measured(runtime, &busy).await;
    assert_eq!(first.memory_limit, busy.spec.resources.limits.memory);
    let growing = async {
        loop {
            let next = measured(runtime, &busy).await;
            assert!(next.at >= first.at && next.cpu_time_us >= first.cpu_time_us, "{next:?} comes after {first:?}");
            if next.cpu_time_us >= first.cpu_time_us + 200_000 {
                return next;
            }
        }
    };
    let next = with_timeout(growing).await;
    // One process uses at most one processor. The tolerance covers the delay between the time and the counter.
    let elapsed = u64::try_from(next.at.0 - first.at.0).unwrap_or_default() * 1000;
    let used = next.cpu_time_us - first.cpu_time_us;
    assert!(used <= elapsed * 2 + 500_000, "one process used {used} µs in {elapsed} µs");
    assert!((32 << 10..256 << 20).contains(&next.memory.0), "an idle shell uses {} bytes", next.memory.0);
    assert_eq!(next.processes, Some(1));
    runtime.stop(busy.instance, Span::ZERO).await.expect("stop");
    remove_completely(runtime, busy.instance).await;
}

/// Measuring fails for instances that are missing, created or exited.
pub async fn stopped_instance(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = make(&["true"]);
    let refused = async || runtime.stats(workload.instance).await.expect_err("only running instances can be measured").kind;
    assert_eq!(refused().await, RuntimeErrorKind::NotFound);
    runtime.prepare(&workload).await.expect("prepare");
    assert_eq!(refused().await, RuntimeErrorKind::NotFound);
    runtime.start(workload.instance).await.expect("start");
    assert_eq!(outcome(runtime, workload.instance).await, ExitOutcome::Code(0));
    assert_eq!(refused().await, RuntimeErrorKind::NotFound);
    remove_completely(runtime, workload.instance).await;
}

/// The memory limit is reported. Only for hosts that enforce limits.
pub async fn memory_limit(runtime: &dyn Runtime, make: Make<'_>) {
    let limit = Memory(128 << 20);
    let mut workload = make(&["sh", "-c", "while :; do sleep 0.05; done"]);
    Arc::make_mut(&mut workload.spec).resources.limits.memory = Some(limit);
    launch(runtime, &workload).await;
    let told = measured(runtime, &workload).await;
    assert_eq!(told.memory_limit, Some(limit));
    assert!(told.memory < limit, "{told:?}");
    runtime.stop(workload.instance, Span::ZERO).await.expect("stop");
    remove_completely(runtime, workload.instance).await;
}

async fn measured(runtime: &dyn Runtime, workload: &Workload) -> InstanceStats {
    with_timeout(runtime.stats(workload.instance)).await.expect("stats")
}
