//! `ring release`, and the commands for one deployment.

use serde_json::{Value, json};

use super::{Cluster, NEW, OLD, applied, canary, changes, document, ok, release, run, updating, web, with};
use crate::support::Home;

fn history() -> Vec<Value> {
    vec![release(2, "failed", NEW), with(release(1, "succeeded", OLD), json!({ "note": "first" }))]
}

fn differences() -> Value {
    json!([
        { "object": "deployment", "name": "web", "effect": "changed", "warnings": ["the tag is resolved again"],
          "fields": [{ "path": "image", "from": "app:2", "to": "app:1" }] },
        { "object": "deployment", "name": "migrate", "effect": "skipped" },
    ])
}

const DIFFERENCES: &str = "~ deployment ci/web changed\n  ~ image: app:2 -> app:1\n    warning: the tag is resolved again\n\
                           = deployment ci/migrate skipped: a rollback runs no job\n";

fn returned(release: Value) -> Value {
    json!({ "from": 2, "to": 1, "release": release, "changes": differences(), "revision": 9 })
}

#[test]
fn a_list_has_the_newest_releases_or_one_history() {
    let stub = Cluster { releases: history(), ..Cluster::default() }.start();
    let numbers =
        |line| document(&run(&stub, "", line)).as_array().unwrap().iter().map(|one| one["number"].clone()).collect::<Value>();
    assert_eq!(numbers("release list -o json"), json!([2]));
    assert_eq!(numbers("release list shop -o json"), json!([2, 1]));
    assert_eq!(run(&stub, "", "release list shop -q").out, "ci/shop\n");
    let ran = run(&stub, "", "release list shpo");
    assert!(ran.code == 4 && ran.err.contains("release 'shpo' not found; did you mean 'shop'?"), "{ran:?}");
}

#[test]
fn an_ambiguous_name_changes_nothing() {
    let releases = [history(), vec![with(release(9, "succeeded", OLD), json!({ "namespace": "shop" }))]].concat();
    let stub = Cluster { releases, reply: returned(Value::Null), ..Cluster::default() }.start();
    let ran = run(&stub, "", "release rollback shop");
    assert!(ran.code == 1 && ran.err.contains("'shop' matches 2 releases"), "{ran:?}");
    assert_eq!(run(&stub, "", "release rollback ci/shop -n shop").code, 1);
    assert_eq!(Home::new().run(&stub.address, &["release", "rollback", ""]).code, 4);
    assert!(changes(&stub).is_empty());
    assert_eq!(run(&stub, "", "release rollback shop -n ci --dry-run").code, 0);
    assert_eq!(changes(&stub)[0].0, "/releases/ci/shop/rollback");
}

#[test]
fn a_rollback_and_an_abort_show_source_target_and_changes() {
    let rollback = json!({ "to": 1, "note": "back", "prune": true, "if_release": 2, "dry_run": true });
    for (action, options, body) in
        [("rollback", " 1 --note back --prune", rollback), ("abort", "", json!({ "if_release": 2, "dry_run": true }))]
    {
        let stub = Cluster { releases: history(), reply: returned(Value::Null), ..Cluster::default() }.start();
        let ran = run(&stub, "", &format!("release {action} shop{options} --dry-run --if-release 2"));
        assert_eq!(changes(&stub), [(format!("/releases/ci/shop/{action}"), body)]);
        let lines: Vec<_> = ran.out.lines().collect();
        assert_eq!(lines[0], format!("{action} of ci/shop"));
        assert!(lines[1].starts_with("  from 2: failed, ") && lines[2].starts_with("  to   1: succeeded, "), "{ran:?}");
        assert!(lines[2].ends_with(" by alice: first") && ran.out.ends_with(DIFFERENCES), "{ran:?}");
        assert_eq!((ran.code, ran.err.as_str()), (0, "dry run: nothing was changed\n"));
    }
}

#[test]
fn a_wait_for_a_rollback_returns_its_final_status() {
    for (action, status, code) in [("rollback", "succeeded", 0), ("abort", "succeeded", 0), ("abort", "failed", 1)] {
        let reply = returned(release(3, "progressing", OLD));
        let cluster = Cluster { deployments: vec![web(OLD)], releases: history(), reply, ..Cluster::default() };
        let stub = cluster.start_with(move |cluster, request| {
            if request.method == "POST" {
                cluster.releases.insert(0, with(release(3, status, OLD), json!({ "rollback_to": 1 })));
            }
            None
        });
        let ran = run(&stub, "", &format!("release {action} shop --wait -o json"));
        assert_eq!((ran.code, &document(&ran)["release"]["status"]), (code, &json!(status)), "{ran:?}");
    }
}

#[test]
fn an_abort_without_a_target_has_done_its_work() {
    let reply = json!({ "from": 2, "release": release(2, "aborted", NEW), "revision": 9 });
    let stub = Cluster { releases: vec![release(2, "progressing", NEW)], reply, ..Cluster::default() }.start();
    let ran = run(&stub, "", "release abort shop --wait");
    assert!(ran.code == 0 && ran.out.contains("  to   no release, because none has succeeded"), "{ran:?}");
}

#[test]
fn diff_compares_two_releases() {
    let reply = json!({ "from": 2, "to": 1, "changes": differences() });
    let stub = Cluster { releases: history(), reply: reply.clone(), ..Cluster::default() }.start();
    assert_eq!(run(&stub, "", "release diff shop 2 1").out, format!("ci/shop: from release 2 to release 1\n{DIFFERENCES}"));
    assert!(stub.seen().iter().any(|request| request.path == "/releases/ci/shop/diff?from=2&to=1"));
    assert_eq!(document(&run(&stub, "", "release diff shop -o json"))["changes"][0]["fields"], reply["changes"][0]["fields"]);
}

#[test]
fn both_promotions_name_their_deployments() {
    let reply = with(applied(), json!({ "from": 2, "release": release(2, "progressing", NEW) }));
    let stub =
        Cluster { deployments: vec![updating()], releases: history(), reply, ..Cluster::default() }.start_with(|_, request| {
            let is_single = request.path == format!("/deployments/{NEW}/promote");
            is_single.then(|| ok(&with(applied(), json!({ "release": null }))))
        });
    for line in ["release promote shop", "deployment promote web"] {
        assert_eq!(run(&stub, "", line).out, format!("deployment ci/web promoted (id {NEW})\n"));
    }
    let paths: Vec<_> = changes(&stub).into_iter().map(|(path, _)| path).collect();
    assert_eq!(paths, ["/releases/ci/shop/promote", &format!("/deployments/{NEW}/promote")]);
}

#[test]
fn inspect_shows_the_release_the_canary_and_the_fields_of_the_manifest() {
    let mount =
        json!({ "type": "bind", "source": "/a", "destination": "/b", "driver": "local", "permission": "rw", "shared": true });
    let manifest = json!({ "name": "web", "update": { "parallelism": "25%" }, "volumes": [mount] });
    let deployments = vec![with(updating(), json!({ "release": "shop", "volumes": [mount], "manifest": manifest }))];
    let stub = Cluster { deployments, releases: history(), canaries: vec![canary("observing")], ..Cluster::default() }.start();
    let words = |line| run(&stub, "", line).out.split_whitespace().collect::<Vec<_>>().join(" ");
    let rates = "is observed with 10% of the clients; errors: new 0.50% of 200 requests, old 0.10% of 2000 requests";
    let shown = words("deployment inspect web");
    assert!(shown.ends_with(&format!("release shop canary {rates} update parallelism 25%")), "{shown}");
    assert_eq!(shown.matches("shared true").count(), 1, "{shown}");
    let all = document(&run(&stub, "", "deployment inspect web -o json"));
    assert_eq!((&all["id"], &all["manifest"], &all["canary"]["phase"]), (&json!(NEW), &manifest, &json!("observing")));

    assert!(words("release inspect shop").ends_with(&format!("canaries - web {rates}")));
    let first = document(&run(&stub, "", "release inspect shop 1 -o json"));
    assert_eq!((&first["note"], &first["canaries"]), (&json!("first"), &json!([])));
}
