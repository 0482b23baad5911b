//! The options of `ring apply` and `ring diff` for releases.

use serde_json::{Value, json};

use super::{Cluster, MANIFEST, NEW, PLAIN, applied, changes, document, run, with};
use crate::support::Home;

fn left(effect: &str) -> Value {
    json!([{ "object": "deployment", "name": "mailer", "effect": effect }])
}

#[test]
fn the_options_reach_the_control_node_and_the_name_replaces_that_of_the_manifest() {
    let single = "name: web\nnamespace: ci\nimage: 'app:2'\n";
    let other = format!("release: {{name: other, on_failure: rollback}}\n{PLAIN}");
    for (manifest, on_failure) in [(PLAIN, "keep"), (single, "keep"), (other.as_str(), "rollback")] {
        let mut reply = applied();
        reply["release"]["left"] = left("removed");
        let stub = Cluster { reply, ..Cluster::default() }.start();
        let ran = run(&stub, manifest, "apply shop.yaml --detach --release shop --note a&b --prune --if-release 0");
        assert_eq!(ran.code, 0, "{ran:?}");
        let end = "release 2 of ci/shop created\ndeployment ci/mailer has left the manifest; ring deletes it after the success\n";
        assert!(ran.out.ends_with(end), "{ran:?}");
        let (path, body) = &changes(&stub)[0];
        assert_eq!(path, "/deployments?note=a%26b&prune=true&if_release=0&file=shop.yaml");
        assert_eq!(body["release"], json!({ "name": "shop", "on_failure": on_failure }));
        assert_eq!(body["deployments"]["web"]["image"], "app:2");
    }
}

#[test]
fn invalid_options_send_nothing() {
    let stub = Cluster::default().start();
    let two_namespaces = format!("{PLAIN}  api: {{namespace: other, image: i}}\n");
    for (manifest, options, expected) in [
        (PLAIN, "--note x".to_owned(), "--note needs a release"),
        (PLAIN, "--prune".to_owned(), "--prune needs a release"),
        (PLAIN, "--if-release 0".to_owned(), "--if-release needs a release"),
        (MANIFEST, format!("--note {}", "x".repeat(4097)), "--note has more than 4096 bytes"),
        (two_namespaces.as_str(), "--release shop".to_owned(), "release 'shop' has one namespace"),
    ] {
        let ran = run(&stub, manifest, &format!("apply shop.yaml {options}"));
        assert!(ran.code == 1 && ran.err.contains(expected), "{ran:?}");
    }
    assert!(stub.seen().is_empty());
}

#[test]
fn several_files_are_one_release() {
    let (stub, home) = (Cluster { reply: applied(), ..Cluster::default() }.start(), Home::new());
    let api = PLAIN.replace("web", "api");
    let (first, second) = (home.file("a.yaml", &api), home.file("b.yaml", MANIFEST));
    assert_eq!(home.run(&stub.address, &["apply", &first, &second, "--detach"]).code, 0);
    assert_eq!(changes(&stub)[0].1["release"]["name"], "shop");

    home.file("a.yaml", &format!("release: other\n{api}"));
    let ran = home.run(&stub.address, &["apply", &first, &second, "--detach"]);
    assert!(ran.code == 1 && ran.err.contains("the field release differs in"), "{ran:?}");
    assert_eq!(changes(&stub).len(), 1);
}

#[test]
fn diff_shows_members_that_left_and_counts_them_only_if_they_are_deleted() {
    for (option, effect, expected, code) in [
        ("", "kept", "? deployment ci/mailer kept: the release lacks it, but only --prune deletes it\n", 0),
        (" --prune", "removed", "- deployment ci/mailer removed\n", 1),
    ] {
        let release = with(applied()["release"].take(), json!({ "created": false, "left": left(effect) }));
        let stub =
            Cluster { reply: json!({ "deployments": [], "revision": 7, "release": release }), ..Cluster::default() }.start();
        let ran = run(&stub, MANIFEST, &format!("diff shop.yaml --exit-code{option}"));
        assert_eq!((ran.code, ran.out.as_str()), (code, expected), "{ran:?}");
        assert_eq!(changes(&stub)[0].0.contains("prune=true"), code == 1);
        assert_eq!(document(&run(&stub, MANIFEST, "diff shop.yaml -o json"))["release"]["left"][0]["effect"], effect);
    }
}

#[test]
fn the_request_of_a_release_also_runs_its_jobs_again() {
    let mut reply = with(applied(), json!({ "reruns": [NEW] }));
    reply["deployments"][0]["outcome"] = json!("replaced");
    let stub = Cluster { reply, ..Cluster::default() }.start();
    let ran = run(&stub, MANIFEST, "apply shop.yaml --rerun --detach --if-release 1");
    assert_eq!(ran.code, 0, "{ran:?}");
    assert_eq!(ran.out, format!("deployment ci/web replaced (id {NEW})\nrelease 2 of ci/shop created\n"));
    let paths: Vec<_> = changes(&stub).into_iter().map(|(path, _)| path).collect();
    assert_eq!(paths, ["/deployments?rerun=true&if_release=1&file=shop.yaml"]);
}
