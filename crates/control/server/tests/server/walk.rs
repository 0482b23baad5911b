//! Calls every route with every role, with every scope and without a valid token. The results are compared with a separate
//! specification, not with the table of the program.

mod expected;
mod world;

use std::collections::BTreeMap;

use expected::{AccessRule, Caller, Outcome, outcome, scopes};
use reqwest::Method;
use ring_state::Role;
use ring_types::Timestamp;
use serde_json::{Value, json};
use world::{ELSEWHERE, HERE, Route, World};

use crate::support::{Answer, Api, TestControlNode, eventually, job};

/// Describes an unexpected reply, or returns `None`.
fn unexpected_reply(expected: Outcome, who: &Caller, route: &Route, answer: &Answer) -> Option<String> {
    let (status, code) = (answer.status, answer.code());
    let told = match expected {
        Outcome::Forbidden => status == 403 && code == "auth.forbidden",
        Outcome::Unseen => status == 404 && code.ends_with(".not_found") && !code.starts_with("route."),
        Outcome::Through => {
            // The node of this test has no agent that could delete images.
            let has_failed = status >= 500 && !(route.path == "/nodes/{id}/prune" && status == 503);
            let refused = matches!(status, 401 | 403 | 405) || has_failed || code.starts_with("route.");
            !refused && (route.method != "GET" || usual(who, route) == status)
        }
    };
    (!told).then(|| format!("{} {}: {expected:?}, and the answer is {status} {code} {}", route.method, route.path, answer.body))
}

/// The status of a permitted read.
fn usual(who: &Caller, route: &Route) -> u16 {
    match route.path.as_str() {
        "/deployments/{id}/exec" | "/deployments/{id}/forward" => 409, // It has no running instance.
        "/deployments/{id}/output" => 409,                             // It has no `logs.live`.
        "/deployments/{id}/attach" => 409,                             // It waits for no client.
        "/deployments/{id}/indexes" => 409,                            // It is not a parallel job.
        "/deployments/{id}/artifacts" | "/deployments/{id}/artifacts/archive" => 409, // It has none.
        "/anonymous-volumes/{namespace}/{name}" => 409,                // The worker still exists.
        "/node/get" => 404,                                            // This control node is not a node.
        "/tokens/{id}" if who.role != Role::Admin => 404,              // The token belongs to an administrator.
        "/volumes/transfers/{id}" => 404,                              // The id is that of a volume.
        "/volumes/{id}/export" | "/imports/{namespace}/{name}" => 426,
        path if path.starts_with("/backups") => 409, // The cluster has no target.
        _ => 200,
    }
}

/// Tokens of every role with each single scope, without a namespace limit and for the other namespace. Also a login session of
/// every role.
async fn callers(world: &World) -> Vec<(Caller, Api)> {
    let mut callers = Vec::new();
    for (name, role) in [("viewer", Role::Viewer), ("operator", Role::Operator), ("admin2", Role::Admin)] {
        let user = world.user(name, role).await;
        let all: Vec<Vec<String>> = scopes().into_iter().map(|scope| vec![scope]).collect();
        let mut kinds: Vec<(Vec<String>, Vec<&'static str>)> = vec![(vec![], vec![]), (vec!["admin".to_owned()], vec![HERE])];
        kinds.extend(all.iter().map(|scopes| (scopes.clone(), vec![])));
        kinds.extend(all.iter().map(|scopes| (scopes.clone(), vec![ELSEWHERE])));
        for (scopes, namespaces) in kinds {
            let who = Caller { role, scopes, namespaces };
            let (_, api) = world.token(user, &who, None).await;
            callers.push((who, api));
        }
    }
    callers
}

/// Calls a route. A logout uses a new token, because it revokes the token of the request.
async fn call_route(world: &World, (who, api): &(Caller, Api), route: &Route, query: &str, through: bool) -> Answer {
    if route.path != "/logout" {
        return world.call(api, route, query, through).await;
    }
    let user = world.user(&format!("leaves{}", uuid::Uuid::new_v4()), who.role).await;
    let (_, leaving) = world.token(user, who, None).await;
    world.call(&leaving, route, query, through).await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_enforces_its_specified_permissions() {
    let world = World::start().await;
    let routes = world.routes();
    assert!(routes.len() > 60, "{}", routes.len());
    for route in &routes {
        let wanted = AccessRule::for_route(&route.method, &route.path).permission();
        assert_eq!(route.permission, wanted, "{} {}: if this is intended, update walk/expected.rs", route.method, route.path);
    }
    let callers = callers(&world).await;
    let (mut faults, mut calls) = (Vec::new(), BTreeMap::new());
    // Rejected requests come first, because they must not change anything.
    let before = world.everything().await;
    for through in [false, true] {
        for caller in &callers {
            for route in &routes {
                let wanted = outcome(&caller.0, &route.method, &route.path, HERE);
                if (wanted == Outcome::Through) != through {
                    continue;
                }
                for query in route.queries() {
                    *calls.entry(format!("{wanted:?}")).or_insert(0) += 1;
                    let answer = call_route(&world, caller, route, query, through).await;
                    let fault = unexpected_reply(wanted, &caller.0, route, &answer);
                    faults.extend(fault.map(|fault| format!("{:?}: {fault}", caller.0)));
                }
            }
        }
        if !through {
            assert_eq!(world.everything().await, before, "a rejected request changed the state");
        }
    }
    assert!(faults.is_empty(), "{} unexpected replies for the calls {calls:?}:\n{}", faults.len(), faults.join("\n"));
    assert!(calls["Forbidden"] > 3000 && calls["Through"] > 1000 && calls["Unseen"] > 50, "{calls:?}");
    world.control.stop().await;
}

/// Clients without a valid token, each with the reason.
async fn invalid_callers(world: &World) -> Vec<(&'static str, Api)> {
    let everything = Caller { role: Role::Admin, scopes: vec!["admin".to_owned()], namespaces: Vec::new() };
    let user = world.user("somebody", Role::Admin).await;
    let anonymous = world.control.anonymous();
    let (_, expired) = world.token(user, &everything, Some(Timestamp(1))).await;
    let (id, revoked) = world.token(user, &everything, None).await;
    world.admin.delete(&format!("/tokens/{id}")).await.expect(200);
    let (id, rotated) = world.token(user, &everything, None).await;
    rotated.get("/users/me").await.expect(200);
    let new = world.admin.post(&format!("/tokens/{id}/rotate"), &json!({})).await.expect(200);
    anonymous.with_token(new["token"].as_str().unwrap()).get("/users/me").await.expect(200);
    let session = Caller { scopes: Vec::new(), ..everything.clone() };
    let (_, over) = world.token(user, &session, None).await;
    over.send(Method::POST, "/logout", None, &[]).await.expect(200);
    let gone = world.user("gone", Role::Admin).await;
    let (_, deleted) = world.token(gone, &everything, None).await;
    world.admin.delete(&format!("/users/{gone}")).await.expect(200);
    vec![
        ("no token", anonymous.clone()),
        ("an unknown token", anonymous.with_token("ring_pat_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA")),
        ("an empty token", anonymous.with_token("")),
        ("an expired token", expired),
        ("a revoked token", revoked),
        ("the old secret of a rotated token", rotated),
        ("a login session after its logout", over),
        ("a token of a deleted user", deleted),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn unauthenticated_requests_are_rejected() {
    let world = World::start().await;
    let strangers = invalid_callers(&world).await;
    let before = world.everything().await;
    let mut faults = Vec::new();
    for route in world.routes().iter().filter(|route| AccessRule::for_route(&route.method, &route.path) != AccessRule::Public) {
        for (what, api) in &strangers {
            for query in route.queries() {
                let answer = world.call(api, route, query, false).await;
                if (answer.status, answer.code()) != (401, "auth.required") {
                    faults.push(format!("{what}: {} {}: {} {}", route.method, route.path, answer.status, answer.body));
                }
            }
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert_eq!(world.everything().await, before);
    world.control.stop().await;
}

/// Collects all namespaces in a reply.
fn namespaces(value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Array(items) => items.iter().for_each(|item| namespaces(item, found)),
        Value::Object(map) => {
            found.extend(map.get("namespace").and_then(Value::as_str).map(str::to_owned));
            map.values().for_each(|value| namespaces(value, found));
        }
        _ => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_are_filtered_by_the_namespaces_of_the_token() {
    let world = World::start().await;
    let user = world.user("bound", Role::Admin).await;
    let who = Caller { role: Role::Admin, scopes: vec!["admin".to_owned()], namespaces: vec![HERE] };
    let (_, bound) = world.token(user, &who, None).await;
    for (kind, count) in expected::listed().map(|kind| (kind, 1)).chain([("deployments", 2), ("schedules", 1), ("releases", 1)]) {
        let listed = bound.get(&format!("/{kind}")).await.expect(200);
        assert_eq!((listed.as_array().unwrap().len(), &listed[0]["namespace"]), (count, &json!(HERE)), "{kind}");
        let asked = bound.get(&format!("/{kind}?namespace[]={ELSEWHERE}")).await.expect(200);
        assert_eq!(asked, json!([]), "{kind}");
        assert_eq!(world.admin.get(&format!("/{kind}")).await.expect(200).as_array().unwrap().len(), 2 * count, "{kind}");
    }
    let spaces = bound.get("/namespaces").await.expect(200);
    assert_eq!((spaces.as_array().unwrap().len(), &spaces[0]["name"]), (1, &json!(HERE)));
    let network = bound.client().network().await.unwrap();
    assert_eq!(network.namespaces.iter().map(|one| one.name.as_str()).collect::<Vec<_>>(), [HERE]);
    // Other lists must not contain data of other namespaces either.
    for route in world.routes().iter().filter(|route| route.method == "GET" && !route.path.contains('{')) {
        let answer = world.call(&bound, route, "", true).await;
        let mut named = Vec::new();
        namespaces(&answer.body, &mut named);
        assert!(named.iter().all(|name| name == HERE), "GET {}: {}", route.path, answer.body);
    }
    world.control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_when_its_token_secret_is_invalidated() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let id = admin.post("/deployments", &job("ns", "one")).await.expect(200)["deployments"][0]["id"].clone();
    let token = admin.post("/tokens", &json!({ "name": "ci", "scopes": ["deployments:read"] })).await.expect(200);
    let reader = control.anonymous().with_token(token["token"].as_str().unwrap());
    let path = format!("/deployments/{}/events?follow=true", id.as_str().unwrap());
    let mut stream = reader.open(&path).await;
    let first = stream.chunk().await.unwrap().unwrap();
    assert!(String::from_utf8_lossy(&first).contains("created"), "the stream must start with the first event");
    admin.post(&format!("/tokens/{}/rotate", token["id"].as_str().unwrap()), &json!({})).await.expect(200);
    let rest = async { while stream.chunk().await.unwrap().is_some() {} };
    tokio::time::timeout(std::time::Duration::from_secs(20), rest).await.expect("the stream did not end in time");
    eventually("the old secret is rejected", async || reader.get(&path).await.status == 401).await;
    control.stop().await;
}
