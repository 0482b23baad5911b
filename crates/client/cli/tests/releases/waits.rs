//! `--wait` for releases and canaries.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use serde_json::{Value, json};

use super::{
    Cluster, MANIFEST, NEW, OLD, PLAIN, TIME, applied, canary, changes, document, ok, problem, release, run, updating, web, with,
};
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
    assert!(ran.code == 124 && ran.err.ends_with("keep waiting with: ring release wait ci/shop 2\n"), "{ran:?}");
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
    let message = "worker 'web' failed: exited with code 3";
    with(release(2, "failed", NEW), json!({ "on_failure": "rollback", "message": message, "failed_member": "web" }))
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

fn failed_update() -> Value {
    with(
        web(NEW),
        json!({ "status": "failed", "rollout": "failed", "parent_id": OLD, "replicas": 0, "message": "not ready in 10s" }),
    )
}

#[test]
fn a_release_prints_each_cause_once() {
    const API: &str = "1a2b0000-0000-7000-8000-000000000003";
    let manifest = format!("{MANIFEST}  api: {{namespace: ci, image: 'app:2'}}\n");
    let message = "worker 'web' failed: not ready in 10s";
    for (status, message, expected) in [
        ("failed", message, "failed: worker 'web' failed: not ready in 10s\n  last output of ci/web:\n    no such column\n"),
        ("aborted", "", "was aborted\n  deployment 'ci/web' failed: not ready in 10s\n"),
        ("succeeded", "", "failed: ci/web\n  deployment 'ci/web' failed: not ready in 10s\n  last output of ci/web:\n"),
    ] {
        let mut state = cluster(failed_update(), vec![release(2, "progressing", NEW)]);
        let api = json!({ "label": "api", "id": API, "namespace": "ci", "name": "api", "outcome": "updated" });
        state.reply["deployments"].as_array_mut().unwrap().push(api);
        state.releases[0]["members"].as_array_mut().unwrap().push(json!({ "name": "api", "kind": "worker", "id": API }));
        state.deployments.push(with(web(API), json!({ "name": "api" })));
        let output = json!([{ "instance": NEW, "node": "host-1", "stream": "stderr", "line": "no such column" }]);
        let (looks, has_read) = (AtomicUsize::new(0), [false; 2].map(AtomicBool::new));
        let stub = state.start_with(move |cluster, request| {
            // The release ends only when the client has read both members, and has then asked for it several times.
            for (read, name) in [(&has_read[0], "name=web"), (&has_read[1], "name=api")] {
                read.fetch_or(request.path.contains(name), Ordering::SeqCst);
            }
            let counts = has_read.iter().all(|read| read.load(Ordering::SeqCst)) && request.path.starts_with("/releases");
            if looks.fetch_add(usize::from(counts), Ordering::SeqCst) > 5 {
                cluster.releases[0]["status"] = json!(status);
                cluster.releases[0]["message"] = json!(message);
                cluster.releases[0]["failed_member"] = json!((status == "failed").then_some("web"));
            }
            request.path.starts_with(&format!("/deployments/{NEW}/logs")).then(|| ok(&output))
        });
        let ran = run(&stub, &manifest, WAIT);
        assert!(ran.code == 1 && ran.err.contains("deployment ci/web failed\n") && ran.err.contains(expected), "{ran:?}");
        assert_eq!(ran.err.matches("not ready in 10s").count(), 1, "{ran:?}");
    }
}

#[test]
fn a_late_wait_by_name_reports_the_failed_update() {
    let output = json!([{ "instance": NEW, "node": "host-1", "stream": "stderr", "line": "no such column" }]);
    let stub = Cluster { deployments: vec![web(OLD), failed_update()], ..Cluster::default() }
        .start_with(move |_, request| request.path.starts_with(&format!("/deployments/{NEW}/logs")).then(|| ok(&output)));
    for target in ["web", "ci/web", "web -n ci", "web --for running", NEW] {
        let ran = run(&stub, "", &format!("deployment wait {target} --timeout 60s"));
        assert!(ran.code == 1 && ran.err.contains("failed: not ready in 10s\n  no such column\n"), "{ran:?}");
    }
    assert_eq!(run(&stub, "", &format!("deployment wait {OLD}")).code, 0, "an id selects its own version");
    assert_eq!(run(&stub, "", "deployment wait web --for deleted --timeout 300ms").code, 124);

    let deleted = with(failed_update(), json!({ "status": "deleted" }));
    let stub = Cluster { deployments: vec![web(OLD), deleted], ..Cluster::default() }.start();
    assert_eq!(run(&stub, "", "deployment wait web --timeout 60s").code, 0);
}

fn automatic_rollback() -> Value {
    with(release(3, "succeeded", OLD), json!({ "author": "", "rollback_to": 1 }))
}

#[test]
fn a_late_wait_for_a_release_reports_its_own_result() {
    let stub = cluster(web(OLD), vec![automatic_rollback(), failed(), release(1, "succeeded", OLD)]).start();
    for (target, code, expected) in [
        ("ci/shop 2", 1, "error: release 2 of ci/shop failed: worker 'web' failed"),
        ("shop", 1, "the automatic rollback to release 1 succeeded as release 3\n"),
        ("shop 3", 0, "release 3 of ci/shop succeeded\n"),
        ("shop 1", 0, "the newest release is 3, with the status succeeded\n"),
        ("shop 4", 4, "not found"),
    ] {
        let ran = run(&stub, "", &format!("release wait {target} --timeout 60s"));
        assert!(ran.code == code && (ran.err.contains(expected) || ran.out.contains(expected)), "{ran:?}");
    }
    let stub = cluster(updating(), vec![release(2, "progressing", NEW)]).start();
    let ran = run(&stub, "", "release wait shop --timeout 300ms");
    assert!(ran.code == 124 && ran.err.ends_with("keep waiting with: ring release wait ci/shop 2\n"), "{ran:?}");
}

#[test]
fn an_automatic_rollback_names_the_workers_that_it_leaves() {
    const EXTRA: &str = "1a2b0000-0000-7000-8000-000000000003";
    let mut added = failed();
    added["members"].as_array_mut().unwrap().push(json!({ "name": "extra", "kind": "worker", "id": EXTRA }));
    let line = "the rollback does not stop ci/extra, which release 2 has added; remove with: ring deployment delete ci/extra\n";
    for (exists, has_later_release, expected) in [(true, false, true), (false, false, false), (true, true, false)] {
        let later = has_later_release.then(|| release(4, "succeeded", OLD));
        let mut state = cluster(web(OLD), later.into_iter().chain([automatic_rollback(), added.clone()]).collect());
        state.deployments.extend(exists.then(|| with(web(EXTRA), json!({ "name": "extra" }))));
        let ran = run(&state.start(), MANIFEST, WAIT);
        assert_eq!((ran.code, ran.err.contains(line)), (1, expected), "{ran:?}");
    }
}

#[test]
fn a_failed_release_suggests_only_a_rollback_with_changes() {
    let change = json!({ "object": "config", "name": "settings", "effect": "changed" });
    for has_changes in [true, false] {
        let reply = json!({ "from": 2, "to": 1, "changes": [change], "revision": 9 });
        let answer = move || if has_changes { ok(&reply) } else { problem(409, "object.state", json!({})) };
        let stub = cluster(failed_update(), vec![release(2, "failed", NEW), release(1, "succeeded", OLD)])
            .start_with(move |_, request| request.path.ends_with("/rollback").then(&answer));
        let ran = run(&stub, MANIFEST, WAIT);
        assert_eq!((ran.code, ran.err.contains("ring release rollback ci/shop")), (1, has_changes), "{ran:?}");
        let (_, body) = changes(&stub).pop().unwrap();
        assert_eq!((&body["dry_run"], &body["if_release"]), (&json!(true), &json!(2)));
    }
}
