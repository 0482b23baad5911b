//! Tests that a control node with an outdated copy of the state does not reject valid changes.

use ring_testkit::Cluster;
use ring_testkit::work::new_key;
use serde_json::json;

/// The number of repetitions. Each one is a race between the request and the update of the copy.
const ROUNDS: usize = 20;

#[test]
fn a_change_through_a_lagging_node_sees_acknowledged_writes() {
    let cluster = Cluster::loopback(3, 0).unwrap();
    let leader = cluster.leader().unwrap();
    let other = (leader + 1) % 3;
    for round in 0..ROUNDS {
        // The pause is too short for the control node to detect that its copy is outdated.
        cluster.control(other).pause().unwrap();
        let body = json!({ "namespace": "test", "name": format!("c{round}"), "data": { "v": "1" } });
        let made = cluster.post(leader, "/configs", &body, &new_key()).unwrap();
        assert_eq!(made.status, 200, "{}", made.body);
        let id = made.json().unwrap()["id"].as_str().unwrap().to_owned();
        let changed = std::thread::scope(|scope| {
            let request = cluster.control(other).http("PUT", &format!("/configs/{id}")).bearer(cluster.token()).json(&body);
            let waiting = scope.spawn(|| request.send());
            // The request arrives before or after the control node continues. Both cases are possible.
            std::thread::sleep(std::time::Duration::from_millis(30));
            cluster.control(other).resume().unwrap();
            waiting.join().unwrap().unwrap()
        });
        assert_eq!(changed.status, 200, "round {round}: {}", changed.body);
    }
}
