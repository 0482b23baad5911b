//! Tests concurrent changes of a password while the cluster still has the version of the previous release.

use std::thread;

use ring_testkit::http::Response;
use ring_testkit::work::new_key;
use ring_testkit::{Cluster, releases};
use serde_json::json;

use super::{AcknowledgedWrites, CURRENT, cluster_version, upgrade_control, with_binary};

fn log_in(cluster: &Cluster, password: &str) -> String {
    let login = json!({ "username": "ann", "password": password });
    let reply = cluster.control(0).http("POST", "/login").json(&login).send().unwrap();
    assert_eq!(reply.status, 200, "'{password}' must be valid: {}", reply.body);
    // A node that has to read the session first would lose each race.
    cluster.wait_same_state().unwrap();
    reply.json().unwrap()["token"].as_str().unwrap().to_owned()
}

fn change(cluster: &Cluster, control: usize, token: &str, (old, new): (&str, &str)) -> Response {
    let body = json!({ "current_password": old, "new_password": new });
    cluster.control(control).http("POST", "/users/me/password").bearer(token).json(&body).send().unwrap()
}

#[test]
fn a_password_that_was_accepted_beside_another_one_is_valid() {
    let Some(old) = releases::previous() else { return };
    let cluster = Cluster::loopback_with(3, 0, &with_binary(&old)).unwrap();
    (0..2).for_each(|control| upgrade_control(&cluster, &AcknowledgedWrites::default(), control, None));
    assert!(cluster_version(&cluster, 0).0 < CURRENT);
    let mut password = "the first password".to_owned();
    let user = cluster.post(0, "/users", &json!({ "username": "ann", "password": password }), &new_key()).unwrap();
    let path = format!("/users/{}", user.json().unwrap()["id"].as_str().unwrap());
    let reset = |password: &str| {
        let request = cluster.control(1).http("PUT", &path).bearer(cluster.token()).header("Idempotency-Key", password);
        request.json(&json!({ "password": password })).send().unwrap()
    };
    for round in 0..3 {
        let (token, new) = (log_in(&cluster, &password), [format!("left password {round}"), format!("right password {round}")]);
        let statuses = thread::scope(|scope| {
            let left = scope.spawn(|| change(&cluster, 0, &token, (&password, &new[0])).status);
            let right = change(&cluster, 1, &token, (&password, &new[1])).status;
            [left.join().unwrap(), right]
        });
        let accepted: Vec<_> = new.iter().zip(statuses).filter(|(_, status)| *status == 200).collect();
        assert_eq!(accepted.len(), 1, "{statuses:?}");

        // The change computes two hashes and the reset one, so the change usually arrives after the reset.
        let token = log_in(&cluster, accepted[0].0);
        password = format!("reset password {round}");
        let status = thread::scope(|scope| {
            scope.spawn(|| change(&cluster, 0, &token, (accepted[0].0, "a stolen account")));
            reset(&password).status
        });
        assert_eq!(status, 200);
        // The repeated request must not block the change in the next round.
        assert_eq!(reset(&password).status, 200);
    }
    log_in(&cluster, &password);
    cluster.wait_same_state().unwrap();
}
