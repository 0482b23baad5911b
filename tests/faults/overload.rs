//! Tests with control nodes that cannot keep up. Slow disks cause this without much load on the machine.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use ring_testkit::cluster::Options;
use ring_testkit::work::{IN_TIME, new_key};
use ring_testkit::{Cluster, wait};
use serde_json::json;

use crate::faults::disk_faults::{start, term, wait_write};

/// More than the requests that a control node always accepts.
const BURST: usize = 350;
/// Further requests arrive at a fixed rate. Clients that wait for their replies can all send at once, when no open request is late.
const FURTHER: usize = 500;
const PACE: Duration = Duration::from_millis(20);

fn count_sessions(cluster: &Cluster, control: usize) -> usize {
    cluster.control(control).log().unwrap().matches("the agent's session is open").count()
}

#[test]
fn a_session_stays_open_through_a_long_election() {
    let Some((lab, disks, mut cluster)) = start("long-election", &["a1"]) else { return };
    cluster.add_agents(&lab, &["a1"], &Options::default()).unwrap();
    // The registration makes the node ready, and the log line follows it.
    let find_holder = || Ok((0..3).find(|control| count_sessions(&cluster, *control) > 0));
    let holder = wait::eventually(IN_TIME, "a session", find_holder).unwrap();
    let (leader, third) = ((holder + 1) % 3, (holder + 2) % 3);
    wait::eventually(IN_TIME, "a leader without the session", || {
        cluster.post(holder, "/cluster/transfer-leader", &json!({ "to": leader + 1 }), &new_key())?;
        Ok((cluster.leader()? == leader).then_some(()))
    })
    .unwrap();
    let sessions = || [holder, third].map(|control| count_sessions(&cluster, control));
    let before = sessions();

    // The vote of this node is necessary, and it needs a sync.
    disks[third].slow_syncs(Duration::from_secs(8));
    cluster.control(leader).kill9().unwrap();
    wait::eventually(IN_TIME, "five seconds without a leader", || {
        let reply = cluster.get_from(holder, "/namespaces?consistency=stale")?;
        Ok((reply.headers["ring-stale-age"].parse::<u64>()? > 5_000).then_some(()))
    })
    .unwrap();
    disks[third].slow_syncs(Duration::ZERO);
    wait_write(&cluster, holder, "after");
    cluster.wait_agents().unwrap();
    assert_eq!(sessions(), before, "{}", cluster.log_tails());
}

#[test]
fn an_overloaded_control_node_refuses_changes_without_an_effect_or_an_election() {
    let Some((_lab, disks, cluster)) = start("overload", &[]) else { return };
    let (leader, before, has_refused) = (cluster.leader().unwrap(), term(&cluster), AtomicBool::new(false));
    let write = |name: String| {
        let reply = cluster.post(leader, "/namespaces", &json!({ "name": name }), &new_key()).ok()?;
        let is_refused = reply.status == 503 && reply.json().unwrap()["code"] == "server.busy";
        assert!(!is_refused || reply.headers["retry-after"] == "1");
        has_refused.fetch_or(is_refused, Ordering::Relaxed);
        (is_refused || reply.status < 300).then_some((name, is_refused))
    };
    let followers = [1, 2].map(|offset| &disks[(leader + offset) % 3]);
    for disk in followers {
        disk.slow_syncs(Duration::from_secs(2));
    }
    let results: Vec<_> = thread::scope(|scope| {
        let further = (BURST..BURST + FURTHER).inspect(|_| thread::sleep(PACE));
        let numbers = (0..BURST).chain(further).take_while(|_| !has_refused.load(Ordering::Relaxed));
        let clients: Vec<_> = numbers.map(|number| scope.spawn(move || write(format!("n{number}")))).collect();
        clients.into_iter().filter_map(|client| client.join().unwrap()).collect()
    });
    for disk in followers {
        disk.slow_syncs(Duration::ZERO);
    }
    assert!(has_refused.into_inner(), "{} writes were accepted", results.len());

    wait_write(&cluster, leader, "after");
    let names = cluster.get_from(leader, "/namespaces").unwrap().body;
    for (name, is_refused) in results {
        assert_eq!(names.contains(&format!("\"{name}\"")), !is_refused, "{name}");
    }
    assert_eq!(term(&cluster), before, "{}", cluster.log_tails());
}
