//! Tests of `ring deployment exec` as a process, against control nodes that do not run the command.

use crate::support;
use crate::support::{Answer, Home, Request, Stub};

const ID: &str = "1a2b0000-0000-7000-8000-000000000001";

fn deployment() -> Answer {
    let deployment = format!(
        r#"{{"id":"{ID}","created_at":"2026-04-12T13:20:00Z","updated_at":"2026-04-12T13:21:00Z","status":"running",
        "namespace":"production","name":"web","kind":"worker","runtime":"docker","image":"web:1","replicas":1,
        "desired_replicas":1,"exit_status":null}}"#
    );
    Answer::Json(200, deployment)
}

fn problem(status: u16, code: &str) -> Answer {
    Answer::Problem(status, format!(r#"{{"title":"x","status":{status},"code":"{code}","detail":"the node says no"}}"#))
}

/// Runs the command. Returns its result and all requests to execute it.
fn run_exec(answer: impl Fn() -> Answer + Send + Sync + 'static) -> (support::Ran, Vec<Request>) {
    let is_exec = |request: &Request| request.path.contains("/exec?");
    let stub = Stub::start(move |request| if is_exec(request) { answer() } else { deployment() });
    let ran = Home::new().run(&stub.address, &["deployment", "exec", ID, "-c", "1a2b", "--", "rm", "a b"]);
    (ran, stub.seen().into_iter().filter(is_exec).collect())
}

#[test]
fn exec_requests_a_websocket_upgrade() {
    let (ran, asked) = run_exec(|| problem(409, "instance.not_running"));
    assert_eq!((ran.code, ran.out.as_str()), (5, ""), "{}", ran.err);
    assert!(ran.err.contains("--from production/web -it -- COMMAND\nerror: the node says no"), "{}", ran.err);
    let [request] = asked.as_slice() else { panic!("{asked:?}") };
    assert_eq!(request.path, format!("/deployments/{ID}/exec?command=rm&command=a+b&container=1a2b&window=32"));
    for (name, value) in [
        ("upgrade", "websocket"),
        ("connection", "upgrade"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-protocol", "ring.exec.v1"),
        ("authorization", "Bearer secret-token"),
    ] {
        assert_eq!(request.headers.get(name).map(String::as_str), Some(value), "{name}");
    }
}

#[test]
fn a_command_that_may_have_run_is_not_retried() {
    let (ran, asked) = run_exec(|| problem(503, "exec.interrupted"));
    assert_eq!((ran.code, asked.len()), (3, 1), "{}", ran.err);
    for status in [502, 504] {
        let (ran, asked) = run_exec(move || Answer::Json(status, String::new()));
        assert_eq!((ran.code, asked.len()), (3, 1), "{status}: {}", ran.err);
    }
    let (ran, asked) = run_exec(|| Answer::Lost);
    assert_eq!((ran.code, asked.len()), (3, 1), "{}", ran.err);
    assert!(ran.err.contains("error: lost the connection to http://") && ran.err.contains("hint: "), "{}", ran.err);
}

#[test]
fn exec_waits_for_a_briefly_unreachable_node() {
    let (ran, asked) = run_exec(|| problem(503, "node.unreachable"));
    assert!(ran.code == 3 && asked.len() > 1, "{} times: {}", asked.len(), ran.err);
}

#[test]
fn exec_rejects_a_server_that_is_not_ring() {
    let (ran, asked) = run_exec(|| Answer::Json(200, "{}".to_owned()));
    assert_eq!((ran.code, asked.len()), (1, 1), "{}", ran.err);
    assert!(ran.err.contains("unexpected response") && ran.err.contains("ring.exec.v1"), "{}", ran.err);
}

#[test]
fn a_refused_option_is_not_blamed_on_the_release() {
    let (ran, _) = run_exec(|| problem(400, "request.query"));
    assert!(ran.err.contains("hint: correct the option"), "{}", ran.err);
}
