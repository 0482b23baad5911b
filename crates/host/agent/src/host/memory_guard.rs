//! Kills the instance that makes its host stall for lack of memory.
//!
//! The kernel kills only when it can reclaim nothing. Until then it evicts and reloads the code of all programs, often for minutes.

mod stall;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use ring_runtime::{MemoryUser, Runtime};
use ring_types::{InstanceId, Resources};

use self::stall::{Shortage, StallDetector};
use crate::instance::instances::Instances;
use crate::short_id::short_id;

const INTERVAL: Duration = Duration::from_secs(1);
/// A usage below this share of the host's memory is not the cause of a stall.
const SIGNIFICANT_PERCENT: u64 = 10;

/// Watches the host until the result is dropped. It has its own thread, because those of the agent wait for page faults in a stall.
pub(crate) fn start(runtimes: Vec<Arc<dyn Runtime>>, instances: &Arc<Instances>) -> mpsc::Sender<()> {
    let ((handle, dropped), instances) = (mpsc::channel(), Arc::downgrade(instances));
    let watch = move || {
        let mut detector = StallDetector::default();
        while dropped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            if detector.is_stalled(Instant::now(), Shortage::read())
                && let Some(instances) = instances.upgrade()
            {
                relieve(&runtimes, &instances);
            }
        }
    };
    if let Err(error) = std::thread::Builder::new().name("memory-guard".to_owned()).spawn(watch) {
        tracing::warn!(%error, "cannot watch the memory of this host");
    }
    handle
}

fn relieve(runtimes: &[Arc<dyn Runtime>], instances: &Instances) {
    let running = instances.running().into_iter();
    let requests: BTreeMap<_, _> =
        running.filter_map(|one| Some((one.instance, exceedable_request(&one.spec?.resources)?))).collect();
    let ids: Vec<_> = requests.keys().copied().collect();
    let users = runtimes.iter().flat_map(|runtime| runtime.memory_users(&ids)).collect();
    // The measurement can take seconds, in which the kernel may have killed the cause.
    let Some(shortage) = Shortage::read() else { return };
    let Some(MemoryUser { instance, bytes, kill }) = choose(users, &requests, shortage.host_memory) else {
        tracing::warn!(
            "this host stalls for lack of memory, but no instance is the cause: check other programs, `df -t tmpfs` and the requests"
        );
        return;
    };
    // The task of the instance can see the exit before the call returns.
    instances.set_killed_for_memory(instance, true);
    if kill() {
        tracing::warn!(instance = short_id(instance), bytes, "killed an instance, because this host stalls for lack of memory");
    } else {
        instances.set_killed_for_memory(instance, false);
        tracing::warn!(
            instance = short_id(instance),
            bytes,
            "cannot kill the instance that makes this host stall for lack of memory"
        );
    }
}

/// The requested bytes. None if a limit keeps the instance within them.
fn exceedable_request(resources: &Resources) -> Option<u64> {
    let (_, request) = resources.reserved();
    resources.limits.memory.is_none_or(|limit| limit > request).then_some(request.0)
}

/// A large instance without a request goes first, and then the largest excess over a request.
fn choose(users: Vec<MemoryUser>, requests: &BTreeMap<InstanceId, u64>, host_memory: u64) -> Option<MemoryUser> {
    let significant = host_memory / 100 * SIGNIFICANT_PERCENT;
    let excess = |user: &MemoryUser| requests.get(&user.instance).map_or(0, |request| user.bytes.saturating_sub(*request));
    if users.iter().map(excess).sum::<u64>() < significant {
        return None;
    }
    users.into_iter().max_by_key(|user| (excess(user) == user.bytes && user.bytes >= significant, excess(user)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the usage and the request of each instance on a host with 1000 bytes. Returns the usage of the victim.
    fn victim(instances: &[(u64, u64)]) -> Option<u64> {
        let id = |number: usize| format!("00000000-0000-0000-0000-{number:012}").parse().unwrap();
        let all = instances.iter().enumerate();
        let users = all.clone().map(|(at, one)| MemoryUser { instance: id(at), bytes: one.0, kill: Box::new(|| true) }).collect();
        choose(users, &all.map(|(at, one)| (id(at), one.1)).collect(), 1000).map(|user| user.bytes)
    }

    #[test]
    fn the_victim_is_the_cause_of_the_stall() {
        assert_eq!(victim(&[(600, 200), (300, 0), (10, 0)]), Some(300));
        assert_eq!(victim(&[(500, 450), (400, 100), (10, 0)]), Some(400), "a small instance would free nothing");
        assert_eq!(victim(&[(700, 700), (50, 0), (60, 0), (40, 0)]), Some(60));
        assert_eq!(victim(&[(500, 600), (10, 0)]), None, "another program has the memory");
    }
}
