//! Tests of searches in the output, against a simulated control node.

use serde_json::{Value, json};

use crate::support::{Answer, Cut, Home, Ran, Stub};

const WEB: &str = "1a2b0000-0000-7000-8000-000000000001";
const TIME: &str = "2026-04-12T13:20:00Z";

fn line(deployment: &str, instance: u32, text: &str) -> Value {
    let instance = format!("00000000-0000-7000-8000-{instance:012}");
    json!({ "deployment": deployment, "line": { "instance": instance, "node": "h1", "timestamp": TIME, "line": text } })
}

fn end(instances: u32, complete: bool) -> Value {
    json!({ "end": { "instances": instances, "complete": complete } })
}

fn events(all: &[Value]) -> Answer {
    let each: Vec<_> = all.iter().map(|event| format!("id: search\ndata: {event}\n\n")).collect();
    Answer::Events(format!("{}event: end\ndata: end\n\n", each.concat()), Cut::Orderly)
}

/// Runs `ring logs` in a cluster with the deployment `shop/web`. Also returns the last request.
fn logs(arguments: &str, answer: impl Fn() -> Answer + Send + Sync + 'static) -> (Ran, String) {
    let web = json!({ "id": WEB, "created_at": TIME, "updated_at": TIME, "status": "running", "namespace": "shop", "name": "web",
        "kind": "worker", "runtime": "docker", "image": "app:1", "replicas": 1, "desired_replicas": 1 });
    let stub = Stub::start(move |request| match request.path.as_str() {
        path if path.contains("/logs") => answer(),
        path if path.starts_with("/deployments/") => Answer::Json(200, web.to_string()),
        path if path.starts_with("/deployments") && !path.contains("name=gone") => Answer::Json(200, json!([web]).to_string()),
        _ => Answer::Json(200, "[]".to_owned()),
    });
    let words: Vec<_> = std::iter::once("logs").chain(arguments.split(' ')).collect();
    let ran = Home::new().run(&stub.address, &words);
    let last = stub.seen().last().map(|request| format!("{} {}", request.method, request.path));
    (ran, last.unwrap_or_default())
}

#[test]
fn a_search_in_a_namespace_labels_each_line() {
    let found = || events(&[line("web", 1, "one"), line("db", 2, "two"), end(2, true)]);
    let (ran, request) = logs("-n shop --all --grep o --timestamps", found);
    assert_eq!(request, "GET /namespaces/shop/logs?all=true&grep=o");
    let expected = "web/00000001 h1 | 2026-04-12T13:20:00.000Z one\ndb/00000002 h1 | 2026-04-12T13:20:00.000Z two\n";
    assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (0, expected, ""));
    assert_eq!(logs("-n shop --raw", found).0.out, "one\ntwo\n");
}

#[test]
fn a_name_selects_all_versions_only_with_the_archive() {
    let found = || events(&[line("web", 1, "one"), end(1, true)]);
    let (ran, request) = logs("web --grep o", found);
    assert_eq!((ran.out.as_str(), request), ("one\n", format!("GET /namespaces/shop/logs?deployment={WEB}&grep=o")));
    let (ran, request) = logs("web shop/gone --all", found);
    assert_eq!((ran.code, request.as_str()), (0, "GET /namespaces/shop/logs?deployment=web&deployment=gone&all=true"));
    assert_eq!(logs("shop/gone --all", || events(&[end(0, true)])).0.code, 4, "neither the cluster nor an archive has it");
    assert_eq!(logs("shop/gone --all", || events(&[end(1, true)])).0.code, 0);
}

#[test]
fn an_incomplete_search_never_looks_like_no_match() {
    let gap = json!({ "gap": { "node": "h2", "reason": "the node is not connected" } });
    let (ran, _) = logs("web --grep x", move || events(&[gap.clone(), end(1, false)]));
    assert!(ran.code == 1 && ran.err.contains("node 'h2'") && ran.err.contains("incomplete"), "{ran:?}");
    let (ran, _) = logs("web --grep x", || Answer::Events(String::new(), Cut::Orderly));
    assert!(ran.code == 1 && ran.err.contains("interrupted"), "{ran:?}");
}

#[test]
fn timestamps_need_no_search() {
    let (ran, request) = logs("web -t", || events(&[line("web", 1, "one")["line"].clone()]));
    assert_eq!((ran.out.as_str(), request), ("2026-04-12T13:20:00.000Z one\n", format!("GET /deployments/{WEB}/logs")));
}

#[test]
fn a_deletion_names_the_nodes_that_it_did_not_reach() {
    let (ran, request) = logs("web --delete", || Answer::Json(200, json!({ "instances": 2, "bytes": 2048 }).to_string()));
    assert_eq!(request, "DELETE /namespaces/shop/logs?deployment=web");
    assert_eq!((ran.code, ran.out.as_str()), (0, "deleted the archived output of 2 instances (2.0Ki)\n"));
    let partly = json!({ "instances": 1, "bytes": 9, "gaps": [{ "node": "h2", "reason": "the node is not connected" }] });
    let (ran, _) = logs("-n shop --delete", move || Answer::Json(200, partly.to_string()));
    assert!(ran.code == 1 && ran.err.contains("node 'h2'"), "{ran:?}");
}

#[test]
fn contradictory_options_send_no_request_for_output() {
    for arguments in
        ["--all", "web -f --grep x", "-n shop -f", "web --delete --since 1h", "web --since 1h --until 2h", "web bank/gone --all"]
    {
        let (ran, request) = logs(arguments, || Answer::Lost);
        assert!(ran.code == 1 && !request.contains("/logs"), "{arguments}: {ran:?}");
    }
}
