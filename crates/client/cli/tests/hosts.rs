//! Tests of how the client finds and reaches control nodes: environment, proxies and stored settings.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::support::{Answer, Home, Request, Stub, finish};
use serde_json::json;

const ID: &str = "1a2b0000-0000-7000-8000-000000000001";

fn empty_list() -> Stub {
    Stub::start(|_| Answer::Json(200, "[]".to_owned()))
}

fn list(home: &Home, hosts: &str) -> Command {
    let mut command = home.command(hosts, &["deployment", "list", "-o", "json"]);
    command.env("RING_TOKEN", "secret-token");
    command
}

#[test]
fn white_space_around_variables_does_not_count() {
    let (home, stub) = (Home::new(), empty_list());
    let mut command = list(&home, &format!(" {}\n", stub.address));
    command.env("RING_TOKEN", "secret-token\r\n");
    let ran = finish(command);
    assert_eq!((ran.code, ran.out.as_str()), (0, "[]\n"), "{}", ran.err);
    assert_eq!(stub.seen()[0].headers["authorization"], "Bearer secret-token");

    let mut command = list(&home, &stub.address);
    command.env("RING_TOKEN", "two\nlines");
    let ran = finish(command);
    assert!(ran.code == 1 && ran.err.contains("the API token contains a line break"), "{}", ran.err);
}

#[test]
fn this_host_is_reached_without_a_proxy() {
    let (stub, proxy) = (empty_list(), empty_list());
    let home = Home::new();
    let mut command = list(&home, &stub.address);
    command.env("http_proxy", format!("http://{}", proxy.address)).env("ALL_PROXY", format!("http://{}", proxy.address));
    let ran = finish(command);
    assert_eq!(ran.code, 0, "{}", ran.err);
    assert_eq!((stub.seen().len(), proxy.seen().len()), (1, 0));
}

#[test]
fn an_error_names_the_proxy() {
    // An address of this host outside the loopback network.
    let host = "http://0.0.0.0:1";
    let home = Home::new();
    let refusing = Stub::start(|_| Answer::Json(403, "{}".to_owned()));
    let mut command = list(&home, host);
    command.env("http_proxy", format!("http://user:secret@{}", refusing.address));
    let ran = finish(command);
    assert!(ran.err.contains(&format!("the proxy http://{} from http_proxy", refusing.address)), "{}", ran.err);
    assert!(!ran.err.contains("secret"), "{}", ran.err);

    let nobody = format!("127.0.0.1:{}", ring_testkit::ports::free_one().expect("a port"));
    let mut command = list(&home, host);
    command.env("http_proxy", &nobody);
    let ran = finish(command);
    assert_eq!(ran.code, 3, "{}", ran.err);
    let expected = format!("http://0.0.0.0:1 (connection refused; asked through the proxy http://{nobody} from http_proxy)");
    assert!(ran.err.contains(&expected) && !ran.err.contains("os error"), "{}", ran.err);
}

/// A control node whose cluster has members at these addresses. While it is down, it closes connections without an answer.
fn member(addresses: Arc<std::sync::Mutex<Vec<String>>>, is_down: Arc<AtomicBool>) -> Stub {
    Stub::start(move |request: &Request| {
        if is_down.load(Ordering::SeqCst) {
            return Answer::Lost;
        }
        let member = |address: &String| json!({ "id": 1, "name": "c", "address": "", "api_address": address, "role": "voter", "leader": false });
        match request.path.as_str() {
            "/login" => {
                let user = json!({ "id": ID, "username": "admin", "role": "admin" });
                Answer::Json(200, json!({ "token": "session", "expires_at": null, "user": user }).to_string())
            }
            "/cluster" => {
                let members: Vec<_> = addresses.lock().unwrap().iter().map(member).collect();
                let status = json!({ "id": ID, "member": 1, "leader": 1, "members": members, "quorum": true,
                    "nodes": { "total": 1, "ready": 1 }, "revision": 1, "state_digest": "" });
                Answer::Json(200, status.to_string())
            }
            _ => Answer::Json(200, "[]".to_owned()),
        }
    })
}

#[test]
fn another_control_node_answers_when_the_one_of_the_login_is_down() {
    let (addresses, down) = (Arc::default(), Arc::new(AtomicBool::new(false)));
    let first = member(Arc::clone(&addresses), Arc::clone(&down));
    let second = member(Arc::clone(&addresses), Arc::default());
    *addresses.lock().unwrap() = vec![first.address.clone(), second.address.clone()];
    let home = Home::new();
    let run = |arguments: &[&str]| {
        let mut command = home.command("", arguments);
        command.env_remove("RING_HOST");
        finish(command)
    };
    let url = format!("http://{}", first.address);
    let ran = run(&["login", "--host", &url, "-p", "x"]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    down.store(true, Ordering::SeqCst);
    let ran = run(&["deployment", "list", "-o", "json"]);
    assert_eq!((ran.code, ran.out.as_str()), (0, "[]\n"), "{}", ran.err);
    let asked = second
        .seen()
        .into_iter()
        .find(|request| request.path == "/deployments")
        .expect("the second control node gets the request");
    assert_eq!(asked.headers["authorization"], "Bearer session");
}

#[test]
fn a_token_of_the_environment_that_is_rejected_is_named() {
    let stub = Stub::start(|_| {
        Answer::Problem(401, r#"{"title":"x","status":401,"code":"auth.required","detail":"the token is not known"}"#.to_owned())
    });
    let hint = |token: Option<&str>| {
        let home = Home::new();
        let mut command = home.command(&stub.address, &["node", "list"]);
        command.envs(token.map(|token| ("RING_TOKEN", token)));
        let ran = finish(command);
        assert_eq!(ran.code, 2, "{}", ran.err);
        ran.err
    };
    let wrong = hint(Some("wrong"));
    assert!(wrong.contains("hint: replace the token in RING_TOKEN"), "{wrong}");
    assert!(hint(None).contains("hint: log in with: ring login"));
}
