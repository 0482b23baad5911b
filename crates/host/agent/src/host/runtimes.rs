//! Checks the runtimes while the agent runs. Each runtime has its own task, so that a hanging engine delays no other one.

use std::sync::Arc;
use std::time::Duration;

use ring_runtime::{Hint, Runtime};
use ring_types::{RuntimeKind, RuntimeReport};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::context::Context;
use crate::instance::instances::Instances;

/// Timeout of the probe of one runtime.
const PROBE_TIMEOUT: Duration = Duration::from_secs(6);
/// Time between two pings of an engine.
const PING_INTERVAL: Duration = Duration::from_secs(2);
/// An engine without a socket and without instances stays in the list of the node for this time. It may only be restarting.
const ABSENCE: Duration = Duration::from_mins(10);
/// Longest delay of the first session of a node with instances, whose heartbeats are more urgent than its first reports.
const URGENT_START: Duration = Duration::from_secs(2);
/// The problem of a runtime before the end of its first probe.
const NOT_PROBED: &str = "does not answer yet";

/// The latest report of each runtime that this host has.
#[derive(Clone)]
pub(crate) struct RuntimeReports(watch::Sender<Vec<RuntimeReport>>);

impl RuntimeReports {
    /// Lists the runtimes that the host has now, without their results.
    pub(crate) fn new(context: &Context, instances: &Instances) -> Self {
        let reports = Self(watch::Sender::default());
        for (kind, _) in context.runtimes.iter().filter(|(_, runtime)| is_wanted(&***runtime, instances)) {
            reports.publish(*kind, Some(unusable(*kind, NOT_PROBED.to_owned())));
        }
        reports
    }

    /// Waits a short time for the first probes, and returns a receiver of all changes.
    pub(crate) async fn first(&self, instances: &Instances) -> watch::Receiver<Vec<RuntimeReport>> {
        let mut receiver = self.0.subscribe();
        let probed = receiver.wait_for(|reports| reports.iter().all(|report| report.problem.as_deref() != Some(NOT_PROBED)));
        // After the timeout, the node starts with the problem, and the probe corrects it later.
        let _ = timeout(if instances.count() > 0 { URGENT_START } else { PROBE_TIMEOUT }, probed).await;
        receiver
    }

    /// Probes one runtime and publishes each change. Never returns.
    pub(crate) async fn watch(self, runtime: Arc<dyn Runtime>, context: Arc<Context>, instances: Arc<Instances>) -> String {
        let (kind, interval) = (runtime.kind(), context.timing.probe_interval);
        let (mut wanted_at, mut probed_at) = (None, None::<Instant>);
        let mut has_failed = false;
        loop {
            if is_wanted(&*runtime, &instances) {
                wanted_at = Some(Instant::now());
            }
            if wanted_at.is_none_or(|at| at.elapsed() > ABSENCE) {
                probed_at = None;
                self.publish(kind, None);
            } else if let Err(error) = runtime.ping().await {
                (probed_at, has_failed) = (None, true);
                self.publish(kind, Some(context.rules.apply_to_report(unusable(kind, error.message))));
            } else if probed_at.is_none_or(|at| at.elapsed() >= interval) {
                let report = timeout(PROBE_TIMEOUT, runtime.probe()).await;
                let report = report.unwrap_or_else(|_| unusable(kind, "does not answer".to_owned()));
                // A frozen engine keeps its event stream, so its driver may not notice that it is back.
                if std::mem::replace(&mut has_failed, report.problem.is_some()) && report.problem.is_none() {
                    instances.hint(kind, Hint::Everything);
                }
                probed_at = Some(Instant::now());
                self.publish(kind, Some(context.rules.apply_to_report(report)));
            }
            sleep(PING_INTERVAL.min(interval)).await;
        }
    }

    /// None removes the runtime from the list.
    fn publish(&self, kind: RuntimeKind, report: Option<RuntimeReport>) {
        self.0.send_if_modified(|reports| {
            if reports.iter().find(|known| known.kind == kind) == report.as_ref() {
                return false;
            }
            reports.retain(|known| known.kind != kind);
            reports.extend(report);
            reports.sort_by_key(|known| (known.kind != RuntimeKind::Process, known.kind));
            true
        });
    }
}

/// A stopped engine deletes its socket. Its instances show that the host should have it.
fn is_wanted(runtime: &dyn Runtime, instances: &Instances) -> bool {
    runtime.is_present() || instances.uses(runtime.kind())
}

fn unusable(kind: RuntimeKind, problem: String) -> RuntimeReport {
    RuntimeReport { kind, version: String::new(), problem: Some(problem) }
}
