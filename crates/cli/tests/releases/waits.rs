//! `--wait` for releases and canaries.

use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::{Cluster, MANIFEST, NEW, OLD, PLAIN, TIME, applied, canary, document, problem, release, run, updating, web, with};
use crate::support::{Answer, Cut};

const WAIT: &str = "apply shop.yaml --wait --timeout 60s";

fn cluster(deployment: Value, releases: Vec<Value>) -> Cluster {
    Cluster { deployments: vec![deployment], releases, reply: applied(), ..Cluster::default() }
}

#[test]
fn ready_members_are_no_success_without_the_status_of_the_release() {
    for (releases, code, expected) in [
        (vec![release(2, "succeeded", NEW)], 0, "release 2 of ci/shop succeeded\n"),
        (vec![release(2, "aborted", NEW)], 1, "error: release 2 of ci/shop was aborted\n"),
        (
            vec![release(3, "succeeded", NEW), release(2, "superseded", NEW)],
            1,
            "error: release 2 of ci/shop was superseded\n  the newest release is 3, with the status succeeded\n",
        ),
        (Vec::new(), 1, "error: the history of ci/shop no longer has release 2"),
    ] {
        let ran = run(&cluster(web(NEW), releases).start(), MANIFEST, WAIT);
        assert!(ran.code == code && ran.err.contains(expected), "{ran:?}");
    }
    let stub = cluster(web(NEW), vec![release(2, "progressing", NEW)]).start();
    let ran = run(&stub, MANIFEST, "apply shop.yaml --wait --timeout 300ms");
    assert!(ran.code == 124 && ran.err.contains("hint: ") && ran.err.contains("ring release inspect ci/shop"), "{ran:?}");
}

#[test]
fn an_old_success_does_not_hide_a_worker_that_has_failed_since() {
    let crashed = with(web(NEW), json!({ "status": "crash_loop_back_off", "replicas": 0 }));
    // With `OLD`, a restart after the release has created the failed version.
    for member in [NEW, OLD] {
        let ran = run(&cluster(crashed.clone(), vec![release(2, "succeeded", member)]).start(), MANIFEST, WAIT);
        assert!(ran.code == 1 && ran.err.contains("crash_loop_back_off"), "{ran:?}");
    }
}

#[test]
fn a_wait_follows_a_restarted_member() {
    // The version of the apply no longer exists.
    let restarted = cluster(web(OLD), vec![release(2, "succeeded", OLD)]);
    let ran = run(&restarted.start(), MANIFEST, WAIT);
    assert!(ran.code == 0 && ran.err.ends_with("release 2 of ci/shop succeeded\n"), "{ran:?}");
}

#[test]
fn a_wait_survives_an_election_and_ends_with_its_release() {
    let looks = AtomicUsize::new(0);
    let stub = cluster(updating(), vec![release(2, "progressing", NEW)]).start_with(move |cluster, request| {
        match request.path.starts_with("/releases").then(|| looks.fetch_add(1, Ordering::SeqCst))? {
            1 => return Some(problem(503, "cluster.no_leader", json!({}))),
            3 => cluster.releases[0]["status"] = json!("aborted"),
            _ => {}
        }
        None
    });
    let ran = run(&stub, MANIFEST, WAIT);
    assert!(ran.code == 1 && ran.err.contains("was aborted"), "{ran:?}");
}

#[test]
fn a_canary_prints_both_error_rates_until_its_promotion() {
    let looks = AtomicUsize::new(0);
    let observed = Cluster { canaries: vec![canary("observing")], ..cluster(updating(), vec![release(2, "progressing", NEW)]) };
    let stub = observed.start_with(move |state, request| {
        if request.path.starts_with("/canaries") && looks.fetch_add(1, Ordering::SeqCst) == 2 {
            *state = cluster(web(NEW), vec![release(2, "succeeded", NEW)]);
        }
        None
    });
    let ran = run(&stub, MANIFEST, WAIT);
    let line =
        "ci/web: canary is observed with 10% of the clients; errors: new 0.50% of 200 requests, old 0.10% of 2000 requests\n";
    assert_eq!((ran.code, ran.err.matches(line).count()), (0, 1), "{ran:?}");
}

#[test]
fn a_canary_that_needs_a_promotion_has_its_own_exit_code() {
    let canaries = vec![canary("awaiting_promotion")];
    let waiting = || Cluster { canaries: canaries.clone(), ..cluster(updating(), vec![release(2, "progressing", NEW)]) };
    let ran = run(&waiting().start(), MANIFEST, WAIT);
    assert!(ran.code == 7 && ran.err.contains("paused: the update of ci/web needs a promotion\n"), "{ran:?}");
    assert!(ran.err.contains("ring release promote ci/shop --if-release 2 --wait"), "{ran:?}");

    let stub = Cluster { reply: with(applied(), json!({ "release": null })), ..waiting() }.start();
    for line in [WAIT, "deployment wait web --timeout 60s"] {
        let ran = run(&stub, PLAIN, line);
        assert!(ran.code == 7 && ran.err.contains("ring deployment promote ci/web --wait"), "{ran:?}");
    }
}

/// Release 2, whose version the automatic rollback has already removed.
fn failed() -> Value {
    with(release(2, "failed", NEW), json!({ "on_failure": "rollback", "message": "worker 'web' failed: exited with code 3" }))
}

fn archive() -> Answer {
    let line = json!({ "instance": NEW, "node": "host-1", "stream": "stderr", "timestamp": TIME, "line": "no such column" });
    let events = [json!({ "deployment": "web", "line": line }), json!({ "end": { "instances": 1, "complete": true } })];
    Answer::Events(events.map(|event| format!("data: {event}\n\n")).concat(), Cut::Orderly)
}

#[test]
fn a_failure_stays_a_failure_after_an_automatic_rollback() {
    for (status, timeout, expected) in [
        ("succeeded", "60s", "succeeded as release 3\n"),
        ("failed", "60s", "did not succeed: release 3 of ci/shop failed\n"),
        ("progressing", "1s", "continues: "),
    ] {
        let rollback = with(release(3, status, OLD), json!({ "author": "", "rollback_to": 1 }));
        let stub = cluster(web(OLD), vec![rollback, failed(), release(1, "succeeded", OLD)])
            .start_with(|_, request| request.path.starts_with("/namespaces/ci/logs").then(archive));
        let ran = run(&stub, MANIFEST, &format!("apply shop.yaml --wait --timeout {timeout} -o json"));
        let expected = format!(
            "error: release 2 of ci/shop failed: worker 'web' failed: exited with code 3\n  last output of ci/web:\n    \
             no such column\n  the automatic rollback to release 1 {expected}"
        );
        assert!(ran.code == 1 && ran.err.contains(&expected), "{ran:?}");
        let result = &document(&ran)["release"];
        assert_eq!((&result["status"], &result["rollback"]["status"]), (&json!("failed"), &json!(status)));
    }
}

#[test]
fn a_first_release_has_no_rollback() {
    let ran = run(&cluster(web(OLD), vec![failed()]).start(), MANIFEST, WAIT);
    assert!(ran.code == 1 && ran.err.contains("ring has started no rollback"), "{ran:?}");
}
