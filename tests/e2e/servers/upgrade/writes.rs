//! A client that writes during an upgrade, and measures the pause of the API.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ring_testkit::RingCli;
use serde_json::Value;

const PAUSE_BETWEEN_WRITES: Duration = Duration::from_millis(100);

/// Calls `upgrade` while two users create namespaces, one with each program. Afterwards, each acknowledged one must exist.
///
/// The users do not wait for each other, because a command of the previous program retries for some time after the switch.
pub(super) fn under_writes(previous: &RingCli, current: &RingCli, upgrade: impl FnOnce()) {
    let stop = AtomicBool::new(false);
    let write = |user: &str, ring: &RingCli| {
        let mut acknowledged = Vec::new();
        for number in (0..20_000).take_while(|_| !stop.load(Ordering::Relaxed)) {
            let name = format!("{user}-{number}");
            if ring.run(["namespace", "create", &name]).is_ok_and(|outcome| outcome.success()) {
                acknowledged.push((name, Instant::now()));
            }
            std::thread::sleep(PAUSE_BETWEEN_WRITES);
        }
        acknowledged
    };
    let mut acknowledged = std::thread::scope(|scope| {
        let writers = [scope.spawn(|| write("previous", previous)), scope.spawn(|| write("current", current))];
        let upgraded = catch_unwind(AssertUnwindSafe(upgrade));
        stop.store(true, Ordering::Relaxed);
        upgraded.unwrap_or_else(|panic| resume_unwind(panic));
        writers.map(|writer| writer.join().unwrap()).concat()
    });
    acknowledged.sort_by_key(|(_, time)| *time);
    let stored: Value = current.json(["namespace", "list", "-o", "json"]).unwrap();
    let is_stored = |name: &str| stored.as_array().unwrap().iter().any(|one| one["name"] == name);
    let lost: Vec<_> = acknowledged.iter().map(|(name, _)| name).filter(|name| !is_stored(name)).collect();
    assert!(acknowledged.len() > 5 && lost.is_empty(), "{lost:?} of {} acknowledged writes are lost", acknowledged.len());
    let pause = acknowledged.windows(2).map(|pair| pair[1].1 - pair[0].1).max().unwrap();
    ring_testkit::report::line(&format!("0 of {} writes are lost, and the longest pause took {pause:.1?}", acknowledged.len()));
}
