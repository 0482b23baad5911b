//! Checks that ring accepts the same tokens and passwords as the earlier program.

use ring_testkit::{Outcome, RingCli};
use serde_json::Value;

use super::fixture::Fixture;

/// The exit code of a command without a valid login.
const DENIED: i32 = 2;

pub(super) fn assert_same_logins(fixture: &Fixture, ring: &RingCli) {
    for token in fixture.items("tokens") {
        let holder = ring.clone().env("RING_TOKEN", token["token"].as_str().unwrap());
        assert_same_answer(token, &holder.line("deployment list -n test").unwrap());
    }
    // A login stores its token, which must not reach the administrator.
    let guest = ring.clone().env("RING_CONFIG_DIR", fixture.path("guest").display().to_string());
    for login in fixture.items("passwords") {
        let user = login["user"].as_str().unwrap();
        let password = login["password"].as_str().unwrap();
        assert_same_answer(login, &guest.run(["login", "-u", user, "-p", password]).unwrap());
    }
}

fn assert_same_answer(credential: &Value, outcome: &Outcome) {
    let expected = if credential["is_accepted"].as_bool().unwrap() { 0 } else { DENIED };
    assert_eq!(outcome.code, Some(expected), "{credential}: {}", outcome.stderr);
}
