//! A control node with the volume `shop/data`.

use ring_types::NodeCapacity;
use serde_json::{Value, json};

pub(super) use crate::support::with;
use crate::support::{Answer, Home, Ran, Stub};

pub(super) const ID: &str = "1a2b0000-0000-7000-8000-000000000001";
pub(super) const TIME: &str = "2026-04-12T13:20:00Z";

pub(super) fn volume(name: &str) -> Value {
    json!({ "id": ID, "namespace": "shop", "name": name, "driver": "local", "node": "a", "node_id": ID, "used_by": ["db"] })
}

pub(super) fn node() -> Value {
    json!({ "id": ID, "name": "a", "status": "ready", "schedulable": true, "capacity": NodeCapacity::default(), "revision": 1,
        "drain": { "since": TIME, "deadline": TIME, "workers": 0, "jobs": 0 } })
}

pub(super) fn transfer(kind: &str, phase: &str) -> Value {
    json!({ "id": ID, "kind": kind, "phase": phase, "namespace": "shop", "volumes": ["data"], "from": "a", "to": "b",
        "bytes": 1024, "total_bytes": 2048, "message": if phase == "failed" { "the disk is full" } else { "" },
        "backup": "0123456789abcdef", "created_at": TIME, "ended_at": "2026-04-12T13:20:09Z" })
}

pub(super) fn ok(body: Value) -> Answer {
    Answer::Json(200, body.to_string())
}

pub(super) fn problem(status: u16) -> Answer {
    Answer::Problem(status, json!({ "title": "x", "status": status, "code": "x.y", "detail": "refused" }).to_string())
}

/// Each route, such as `GET /volumes/ID`, gives its replies in order and repeats the last one. A number is an error status.
pub(super) fn control_node(routes: Value) -> Stub {
    let defaults = json!({ "GET /volumes": [[volume("data")]], "GET /volumes/ID": [volume("data")], "GET /nodes": [[node()]],
        "GET /nodes/ID": [node()], "PATCH /nodes/ID": [node()], "GET /volumes/transfers": [[]] });
    let routes = std::sync::Mutex::new(with(defaults, routes));
    Stub::start(move |request| {
        let route = format!("{} {}", request.method, request.path.split('?').next().unwrap().replace(ID, "ID"));
        let mut routes = routes.lock().unwrap();
        let Some(replies) = routes[route].as_array_mut() else { return problem(404) };
        let reply = if replies.len() > 1 { replies.remove(0) } else { replies[0].clone() };
        reply.as_u64().map_or_else(|| ok(reply), |status| problem(status as u16))
    })
}

#[track_caller]
pub(super) fn run_in(home: &Home, stub: &Stub, line: &str, code: i32) -> Ran {
    let ran = home.run(&stub.address, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(ran.code, code, "{line}: {ran:?}");
    ran
}

#[track_caller]
pub(super) fn run(stub: &Stub, line: &str, code: i32) -> Ran {
    run_in(&Home::new(), stub, line, code)
}

/// The bodies of the requests with this method, without their null fields.
pub(super) fn bodies(stub: &Stub, method: &str) -> Vec<Value> {
    let read =
        |body: &str| serde_json::from_str::<serde_json::Map<_, _>>(body).unwrap().into_iter().filter(|(_, v)| !v.is_null());
    stub.seen().iter().filter(|request| request.method == method).map(|request| read(&request.body).collect()).collect()
}

#[track_caller]
pub(super) fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in: {text}");
}
