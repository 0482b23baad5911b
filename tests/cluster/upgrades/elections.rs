//! Tests changes of the leader between control nodes of two releases.

use ring_testkit::work::{IN_TIME, new_key};
use ring_testkit::{Cluster, releases, wait};
use serde_json::json;

use super::{AcknowledgedWrites, upgrade_control, with_binary};

fn transfer(cluster: &Cluster, to: usize) {
    wait::eventually(IN_TIME, "the transfer", || {
        let status = cluster.status_of(to)?;
        let member = status["members"].as_array().unwrap().iter().find(|member| member["name"] == cluster.control(to).name());
        cluster.post(to, "/cluster/transfer-leader", &json!({ "to": member.unwrap()["id"] }), &new_key())?;
        Ok((cluster.leader()? == to).then_some(()))
    })
    .unwrap();
}

/// `votes` in the tests of the store proves that none of these elections waits for a lease.
#[test]
fn a_candidate_of_each_release_gets_the_votes_of_the_other() {
    let Some(old) = releases::previous() else { return };
    let cluster = Cluster::loopback_with(3, 0, &with_binary(&old)).unwrap();
    let mut written = Vec::new();
    let mut write = |control| {
        let name = format!("n{}", written.len());
        let reply = cluster.post(control, "/namespaces", &json!({ "name": name }), &new_key()).unwrap();
        assert_eq!(reply.status, 200, "{}", reply.body);
        written.push(name);
    };
    // The first node is the only new one, and then the last node is the only old one.
    for (upgraded, single) in [(0, 0), (1, 2)] {
        upgrade_control(&cluster, &AcknowledgedWrites::default(), upgraded, None);
        for leader in [1, single, 1] {
            transfer(&cluster, leader);
            write(single);
        }
        // One node of each release remains, so neither wins without the other.
        cluster.control(1).kill9().unwrap();
        write(cluster.leader_after(1).unwrap());
        cluster.control(1).start().unwrap();
        cluster.control(1).wait_ready().unwrap();
        cluster.wait_same_state().unwrap();
    }
    let stored = cluster.get_any("/namespaces").unwrap();
    for name in written {
        assert!(stored.as_array().unwrap().iter().any(|one| one["name"] == name), "{name} is not in {stored}");
    }
}
