//! Stops all instances in order when the host shuts down.
//!
//! 1. No instance starts any more, and the cluster drains the node. Workers that can move keep serving until their replacements do.
//! 2. The cluster takes the remaining instances out of routes and names.
//! 3. Each instance stops with its signal and grace period, after its dependents on this host.
//! 4. The agent reports the exits.
//!
//! Each wait for the cluster has a limit, because the other hosts may shut down too.

use std::collections::BTreeMap;
use std::time::Duration;

use ring_types::{Goal, InstanceId, Kind, Prerequisite, Specification};
use tokio::time::{Instant, sleep};

use crate::context::Context;
use crate::instance::instances::Instances;
use crate::instance::instances::shutdown::Running;
use crate::instance::step::Shutdown;

/// The time for moves without `drain_on_stop`.
const MOVE_TIME: Duration = Duration::from_secs(30);
/// The cluster stops the instances by itself this long after the time for moves, in case the host fails meanwhile.
const DEADLINE_MARGIN: Duration = Duration::from_mins(1);
/// The time for the stop requests to arrive, and for the last reports.
const CLUSTER_TIME: Duration = Duration::from_secs(5);
/// The time for the runtime, after the grace period of an instance.
const STOP_MARGIN: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The time for moves that `ring host reboot` has written.
pub(crate) fn planned_time(file: Option<std::path::PathBuf>) -> Option<Duration> {
    std::fs::read_to_string(file?).ok()?.trim().parse().ok().map(ring_types::Span::duration)
}

/// Returns when no instance runs any more. With `drain_on_stop`, jobs may end and workers may move for that time.
pub(crate) async fn run(context: &Context, instances: &Instances, drain_on_stop: Option<Duration>) {
    instances.announce(Shutdown::Begun);
    let within = drain_on_stop.unwrap_or(MOVE_TIME);
    let has_jobs = || instances.running().iter().any(|one| one.spec.as_ref().is_some_and(|spec| spec.kind == Kind::Job));
    context.drain_on_stop.request_for_shutdown(within + DEADLINE_MARGIN);
    let has_contact = context.drain_on_stop.wait_moved(within, || drain_on_stop.is_some() && has_jobs()).await;
    instances.announce(Shutdown::Waiting);
    context.drain_on_stop.request_for_shutdown(Duration::ZERO);
    if has_contact {
        wait_until(|| instances.running().iter().all(|one| one.goal > Goal::Run)).await;
    }
    let stopped = stop_in_order(instances).await;
    let is_reported = || context.outbox.is_empty() || context.connection.borrow().control_node.is_none();
    wait_until(|| stopped.iter().all(|instance| instances.has_recorded_exit(*instance)) && is_reported()).await;
}

/// Stops all instances without the cluster.
pub(crate) async fn stop_all(instances: &Instances) {
    instances.announce(Shutdown::Waiting);
    stop_in_order(instances).await;
}

async fn wait_until(is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + CLUSTER_TIME;
    loop {
        sleep(POLL_INTERVAL).await;
        if is_done() || Instant::now() >= deadline {
            return;
        }
    }
}

/// Returns the instances that were stopped.
async fn stop_in_order(instances: &Instances) -> Vec<InstanceId> {
    let mut deadlines: BTreeMap<InstanceId, Instant> = BTreeMap::new();
    loop {
        let mut running = instances.running();
        let count = running.len();
        // A runtime that does not answer must not hold up the other instances.
        running.retain(|one| deadlines.get(&one.instance).is_none_or(|deadline| Instant::now() < *deadline));
        if running.is_empty() {
            if count > 0 {
                tracing::warn!(count, "the runtime has not stopped all instances; the shutdown continues");
            }
            return deadlines.into_keys().collect();
        }
        for one in next_to_stop(&running) {
            deadlines.entry(one.instance).or_insert_with(|| {
                instances.stop_for_shutdown(one.instance);
                Instant::now() + one.stop_time + STOP_MARGIN
            });
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The instances that no other one needs. In a circle, which versions with different dependencies can form, these are all.
fn next_to_stop(running: &[Running]) -> Vec<&Running> {
    let mut specs: Vec<&Specification> = running.iter().filter_map(|one| one.spec.as_deref()).collect();
    specs.sort_by_key(|spec| (&spec.namespace, &spec.name, spec.depends_on.len()));
    specs.dedup_by_key(|spec| (&spec.namespace, &spec.name, &spec.depends_on));
    let is_free = |one: &&Running| one.spec.as_deref().is_none_or(|own| !specs.iter().any(|other| needs(other, own)));
    let free: Vec<_> = running.iter().filter(is_free).collect();
    if free.is_empty() { running.iter().collect() } else { free }
}

/// A worker on every node, such as a log collector, serves the others without a declared dependency.
fn needs(user: &Specification, used: &Specification) -> bool {
    let depends = |a: &Specification, b: &Specification| {
        a.namespace == b.namespace && a.depends_on.iter().any(|dependency| dependency.deployment == b.name.as_str())
    };
    // A migration that has ended no longer says which database it has needed.
    let follows_job = user.depends_on.iter().any(|dependency| dependency.condition == Prerequisite::Completed);
    let may_depend = follows_job && user.namespace == used.namespace && used.depends_on.is_empty();
    depends(user, used) || ((used.every_node || may_depend) && !user.every_node && !depends(used, user))
}

#[cfg(test)]
mod tests {
    use ring_types::{DependencySpec, Name, RuntimeKind};

    use super::*;

    #[test]
    fn a_database_outlasts_the_dependent_of_its_migration() {
        let worker = |namespace: &str, name: &str| {
            Specification::new(
                Name::new(namespace).unwrap(),
                Name::new(name).unwrap(),
                Kind::Worker,
                RuntimeKind::Docker,
                "image",
            )
        };
        let depends_on =
            vec![DependencySpec { deployment: "migrate".to_owned(), condition: Prerequisite::Completed, restart: false }];
        let (web, db) = (Specification { depends_on, ..worker("shop", "web") }, worker("shop", "db"));
        assert!(needs(&web, &db) && !needs(&db, &web));
        assert!(!needs(&web, &web) && !needs(&web, &worker("blog", "db")));
    }
}
