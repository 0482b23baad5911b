//! Tests of the commands that users of Docker, Nomad and kubectl expect, against simulated control nodes.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::support::{Answer, Cut, Home, Request, Stub, finish, judged, with};
use serde_json::{Value, json};

const ID: &str = "1a2b0000-0000-7000-8000-000000000001";

fn deployment(namespace: &str, name: &str, fields: &Value) -> Value {
    let shown = json!({
        "id": ID, "created_at": "2026-04-12T13:20:00Z", "updated_at": "2026-04-12T13:21:00Z", "status": "running",
        "namespace": namespace, "name": name, "kind": "worker", "runtime": "docker", "image": "web:1", "replicas": 2,
        "desired_replicas": 2,
        "instances": [{ "id": ID, "node": "host-1", "status": "running", "ready": true, "address": null, "started_at": null,
                        "exit_status": null }],
    });
    judged(with(shown, fields.clone()))
}

fn missing() -> Answer {
    Answer::Problem(404, r#"{"title":"x","status":404,"code":"object.not_found","detail":"not found"}"#.to_owned())
}

fn applied(name: &str, outcome: &str) -> Answer {
    let one = json!({ "label": name, "id": ID, "namespace": "default", "name": name, "outcome": outcome });
    Answer::Json(200, json!({ "deployments": [one], "revision": 7 }).to_string())
}

/// A control node with the worker `shop/web`.
fn shop() -> Stub {
    shop_with(json!({}))
}

fn shop_with(fields: Value) -> Stub {
    Stub::start(move |request| {
        let web = deployment("shop", "web", &fields);
        match (request.method.as_str(), request.path.as_str()) {
            ("GET", path) if path.trim_end_matches("?reveal=true") == format!("/deployments/{ID}") => {
                let manifest = json!({ "name": "web", "namespace": "shop", "image": "web:1", "replicas": 2 });
                Answer::Json(200, with(json!({ "manifest": manifest }), web).to_string())
            }
            ("GET", path) if path.contains("other") => Answer::Json(200, "[]".to_owned()),
            ("GET", path) if path.starts_with("/deployments") && !path.contains("/logs") => {
                Answer::Json(200, json!([web]).to_string())
            }
            ("GET", path) if path.contains("/logs") => {
                let line = json!({ "instance": ID, "node": "host-1", "stream": "stdout", "line": "listening" });
                Answer::Events(format!("data: {line}\n\nevent: end\n\n"), Cut::Orderly)
            }
            ("DELETE", _) => Answer::Json(200, r#"{"revision":9}"#.to_owned()),
            ("POST", path) if path.contains("dry_run") => {
                let plan = json!({ "label": "shop/web", "namespace": "shop", "name": "web", "kind": "worker", "outcome": "updated",
                                   "how": "scale", "changes": [{ "path": "replicas", "from": 2, "to": 3 }], "placement": [] });
                Answer::Json(200, json!({ "deployments": [plan], "revision": 7 }).to_string())
            }
            ("POST", _) if request.body.contains(r#""replicas":7"#) => {
                let one = json!({ "label": "shop/web", "id": ID, "namespace": "shop", "name": "web", "outcome": "updated",
                                  "warnings": ["ring knows no node with the host folder /srv/db"] });
                Answer::Json(200, json!({ "deployments": [one], "revision": 7 }).to_string())
            }
            ("POST", _) => applied("web", "updated"),
            _ => missing(),
        }
    })
}

fn posted(stub: &Stub) -> Vec<(String, Value)> {
    let posts = stub.seen().into_iter().filter(|request| request.method == "POST");
    posts.map(|request| (request.path, serde_json::from_str(&request.body).unwrap())).collect()
}

#[test]
fn short_commands_do_the_same_as_long_ones() {
    let (home, stub) = (Home::new(), shop());
    for (args, out) in [
        (&["ps", "-q"][..], "shop/web\n"),
        (&["deployment", "ls", "-o", "name"], "shop/web\n"),
        (&["logs", "web"], "listening\n"),
        (&["logs", "-n", "shop", "web"], "listening\n"),
        (&["rm", "-f", "-n", "shop", "web"], "deployment shop/web deleted\n"),
    ] {
        let ran = home.run(&stub.address, args);
        assert_eq!((ran.code, ran.out.as_str()), (0, out), "{args:?}: {}", ran.err);
    }
    let ran = home.run(&stub.address, &["ps"]);
    let lines: Vec<Vec<_>> = ran.out.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[0], ["Name", "Status", "Ready", "Instance", "Node", "Started", "Image"], "{}", ran.err);
    assert_eq!(lines[1], ["shop/web", "running", "2/2", "00000001", "host-1", "-", "web:1"]);
    let ran = home.run(&stub.address, &["ps", "-o", "json"]);
    assert_eq!(serde_json::from_str::<Value>(&ran.out).unwrap()[0]["instances"][0]["node"], "host-1");
    let ran = home.run(&stub.address, &["logs", "-n", "other", "web"]);
    assert!(ran.code == 4 && ran.err.contains("'other/web' not found; did you mean 'shop/web'?"), "{}", ran.err);
}

#[test]
fn scaling_changes_only_the_number_of_replicas() {
    let (home, stub) = (Home::new(), shop());
    for args in [&["scale", "web=3"][..], &["scale", "-n", "shop", "web", "3"]] {
        let ran = home.run(&stub.address, args);
        assert_eq!((ran.code, ran.out.as_str()), (0, "deployment shop/web scaled from 2 to 3\n"), "{}", ran.err);
    }
    let posts = posted(&stub);
    assert_eq!(posts[0].0, "/deployments?dry_run=true");
    assert_eq!((posts[1].0.as_str(), &posts[1].1), ("/deployments", &posts[0].1));
    let sent = &posts[1].1["deployments"]["shop/web"];
    assert_eq!((&sent["replicas"], &sent["image"]), (&json!(3), &json!("web:1")));
}

#[test]
fn scaling_keeps_fields_that_only_the_control_node_knows() {
    let manifest = json!({ "name": "web", "namespace": "shop", "image": "web:1", "replicas": 2, "later_field": true });
    let stub = shop_with(json!({ "manifest": manifest }));
    let ran = Home::new().run(&stub.address, &["scale", "web=3"]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    let expected = json!({ "name": "web", "namespace": "shop", "image": "web:1", "replicas": 3, "later_field": true });
    assert_eq!(posted(&stub)[1].1["deployments"]["shop/web"], expected);
}

#[test]
fn scaling_shows_the_warnings_of_the_control_node() {
    let ran = Home::new().run(&shop().address, &["scale", "web=7"]);
    assert_eq!((ran.code, ran.err.as_str()), (0, "warning: shop/web: ring knows no node with the host folder /srv/db\n"));
}

const WEB: &str = "deployments: {web: {name: web, image: 'web:1'}}";

#[test]
fn all_files_of_an_apply_are_one_request() {
    let (home, stub) = (Home::new(), shop());
    std::fs::create_dir(home.0.path().join("parts")).unwrap();
    home.file("parts/api.yaml", "name: api\nimage: 'api:1'\n---\nconfigs: {c: {name: c, data: {k: v}}}\n");
    home.file("parts/notes.txt", "no manifest");
    home.file("web.yaml", WEB);
    let mut command = home.command(&stub.address, &["apply", "-n", "shop", "--detach", "-f", "web.yaml", "-f", "-", "parts"]);
    command.env("RING_TOKEN", "x").stdin(std::fs::File::open(home.file("in.yaml", &WEB.replace("web", "db"))).unwrap());
    let ran = finish(command);
    assert_eq!(ran.code, 0, "{}", ran.err);
    let posts = posted(&stub);
    let [(_, sent)] = posts.as_slice() else { panic!("one request") };
    let names: Vec<_> = sent["deployments"].as_object().unwrap().values().map(|one| (&one["namespace"], &one["name"])).collect();
    let shop = json!("shop");
    assert_eq!(names, [(&shop, &json!("api")), (&shop, &json!("db")), (&shop, &json!("web"))]);
    assert_eq!(sent["configs"]["c"]["data"]["k"], "v");
    assert!(ran.out.contains("config shop/c applied\n"), "{}", ran.out);
}

#[test]
fn the_hint_for_a_wrong_manifest_keeps_the_file_of_variables() {
    let home = Home::new();
    home.file("wrong.yaml", "deployments: {db: {name: db, imag: $IMAGE}}");
    home.file("prod.env", "IMAGE=db");
    let ran = home.run("127.0.0.1:1", &["apply", "wrong.yaml", "-e", "prod.env"]);
    assert!(ran.code == 1 && ran.err.contains("unknown field 'imag'"), "{}", ran.err);
    assert!(ran.err.ends_with("ring apply --dry-run --offline wrong.yaml -e prod.env\n"), "{}", ran.err);
}

#[test]
fn one_wrong_file_prevents_the_whole_apply() {
    let (home, stub) = (Home::new(), shop());
    home.file("web.yaml", WEB);
    home.file("wrong.yaml", "deployments: {db: {name: db, imag: x}}");
    let ran = home.run(&stub.address, &["apply", "-n", "shop", "web.yaml", "wrong.yaml"]);
    assert!(ran.code == 1 && ran.err.contains("wrong.yaml") && ran.err.contains("did you mean 'image'?"), "{}", ran.err);
    assert!(ran.err.ends_with("ring apply --dry-run --offline wrong.yaml\n"), "{}", ran.err);
    let ran = home.run(&stub.address, &["apply", "-n", "shop", "web.yaml", "./web.yaml"]);
    assert!(ran.err.contains("'shop/web' is in web.yaml and in ./web.yaml"), "{}", ran.err);
    assert!(stub.seen().is_empty());
}

#[test]
fn an_apply_returns_its_result_as_one_document() {
    let exit =
        json!({ "code": 3, "signal": null, "oom_killed": false, "started_at": null, "finished_at": null, "node": "host-1" });
    let job = json!({ "kind": "job", "status": "failed", "exit_status": exit, "instances": [] });
    let stub = Stub::start(move |request| match request.method.as_str() {
        "POST" => applied("web", "created"),
        _ if request.path.contains("/logs") => Answer::Json(200, "[]".to_owned()),
        _ => Answer::Json(200, deployment("default", "web", &job).to_string()),
    });
    let home = Home::new();
    home.file("web.yaml", WEB);
    let ran = home.run(&stub.address, &["apply", "-n", "default", "web.yaml", "--wait", "-o", "json"]);
    assert_eq!(ran.code, 1, "{}", ran.err);
    let result: Value = serde_json::from_str(&ran.out).unwrap();
    let first = &result["deployments"][0];
    assert_eq!((&first["outcome"], &first["deployment"]["exit_status"]["code"]), (&json!("created"), &json!(3)));
    let ran = home.run(&stub.address, &["apply", "-n", "default", "web.yaml", "--detach", "-o", "name"]);
    assert_eq!((ran.code, ran.out.as_str()), (0, "default/web\n"), "{}", ran.err);
}

#[test]
fn the_objects_of_a_manifest_are_deleted() {
    let (home, stub) = (Home::new(), shop());
    home.file("web.yaml", &WEB.replace("}}", "}, gone: {name: gone, image: x}}"));
    let ran = home.run(&stub.address, &["delete", "-n", "shop", "-f", "web.yaml"]);
    assert_eq!((ran.code, ran.out.as_str()), (0, "deployment shop/web deleted\n"), "{}", ran.err);
    assert_eq!(ran.err, "deployment shop/gone does not exist\n");
    let ran = home.run(&stub.address, &["delete", "web"]);
    assert!(ran.code == 1 && ran.err.contains("ring rm web"), "{}", ran.err);
}

/// A control node that runs a job. The job ends with this code, or with 143 when it is stopped.
fn job_runner(code: Option<i32>) -> Stub {
    let (code, looks, name) = (Mutex::new(code), AtomicUsize::new(0), Mutex::new(String::new()));
    Stub::start(move |request: &Request| match (request.method.as_str(), request.path.as_str()) {
        ("POST", path) if path.ends_with("/stop") => {
            *code.lock().unwrap() = Some(143);
            applied(&name.lock().unwrap(), "updated")
        }
        ("POST", _) => {
            let sent: Value = serde_json::from_str(&request.body).unwrap();
            let new = sent["deployments"].as_object().unwrap().keys().next().unwrap().clone();
            name.lock().unwrap().clone_from(&new);
            applied(&new, "created")
        }
        ("DELETE", _) => Answer::Json(200, r#"{"revision":9}"#.to_owned()),
        ("GET", path) if path.contains("/logs") => {
            let line = |stream: &str, text: &str| {
                format!("data: {}\n\n", json!({ "instance": ID, "node": "host-1", "stream": stream, "line": text }))
            };
            Answer::Events(line("stdout", "hello") + &line("stderr", "oh") + "event: end\n\n", Cut::Orderly)
        }
        ("GET", path) if path.starts_with("/deployments?") => Answer::Json(200, "[]".to_owned()),
        _ => {
            let code = *code.lock().unwrap();
            let exit = json!({ "code": code, "signal": null, "oom_killed": false, "started_at": null, "finished_at": null, "node": "n" });
            let has_ended = code.is_some() && looks.fetch_add(1, Ordering::SeqCst) > 0;
            let status = if has_ended { "failed" } else { "running" };
            let exit = if has_ended { exit } else { Value::Null };
            let job = json!({ "kind": "job", "status": status, "exit_status": exit });
            Answer::Json(200, deployment("default", &name.lock().unwrap(), &job).to_string())
        }
    })
}

#[test]
fn run_prints_the_output_of_the_job_and_returns_its_code() {
    let stub = job_runner(Some(7));
    let ran = Home::new().run(&stub.address, &["run", "--rm", "-e", "A=$B", "alpine:3", "sh", "-c", "echo $A --name"]);
    assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (7, "hello\n", "oh\n"));
    let posts = posted(&stub);
    let [(_, sent)] = posts.as_slice() else { panic!("one request") };
    let (name, job) = sent["deployments"].as_object().unwrap().iter().next().unwrap();
    assert!(name.starts_with("alpine-"), "{name}");
    assert_eq!((&job["kind"], &job["environment"]["A"]), (&json!("job"), &json!("$B")), "the text is not replaced");
    assert_eq!(job["command"], json!(["sh", "-c", "echo $A --name"]));
    assert_eq!(stub.seen().iter().filter(|request| request.method == "DELETE").count(), 1);
}

#[test]
fn a_detached_job_is_named_and_not_awaited() {
    let stub = job_runner(None);
    let ran = Home::new().run(&stub.address, &["run", "-d", "--name", "once", "alpine"]);
    assert_eq!((ran.code, ran.out.as_str()), (0, "default/once\n"), "{}", ran.err);
    assert!(ran.err.contains("ring logs -f default/once"), "{}", ran.err);
    let ran = Home::new().run(&shop().address, &["run", "-n", "shop", "--name", "web", "alpine"]);
    assert!(ran.code == 1 && ran.err.contains("exists already") && ran.err.contains("ring rm shop/web"), "{}", ran.err);
    let ran = Home::new().run("127.0.0.1:1", &["run", "release.yaml"]);
    assert!(ran.code == 1 && ran.err.contains("ring apply release.yaml"), "{}", ran.err);
}

/// Waits until the control node has received such a request.
fn wait_for(stub: &Stub, is_wanted: impl Fn(&Request) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !stub.seen().iter().any(&is_wanted) {
        assert!(Instant::now() < deadline, "no such request: {:?}", stub.seen());
        std::thread::yield_now();
    }
}

fn interrupt(child: &std::process::Child) {
    rustix::process::kill_process(rustix::process::Pid::from_child(child), rustix::process::Signal::INT).unwrap();
}

#[test]
fn ctrl_c_stops_the_job_and_keeps_it() {
    let (home, stub) = (Home::new(), job_runner(None));
    let mut command: Command = home.command(&stub.address, &["run", "alpine", "sleep", "1000"]);
    let child = command.env("RING_TOKEN", "x").stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    wait_for(&stub, |request| request.method == "GET" && request.path == format!("/deployments/{ID}"));
    interrupt(&child);
    let output = child.wait_with_output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(130), "{error}");
    assert!(error.contains("stopping job default/alpine-"), "{error}");
    assert!(stub.seen().iter().any(|request| request.path.ends_with("/stop")));
    assert!(stub.seen().iter().all(|request| request.method != "DELETE"));
}

#[test]
fn a_watched_list_is_printed_again_after_a_change() {
    let is_changed = Arc::new(AtomicBool::new(false));
    let changed = Arc::clone(&is_changed);
    let stub = Stub::start(move |request| {
        let name = if changed.load(Ordering::SeqCst) { "new" } else { "old" };
        assert_eq!(request.headers["prefer"], "wait=7", "the server can delay its answer until a change");
        Answer::Json(200, json!([deployment("shop", name, &json!({}))]).to_string())
    });
    let home = Home::new();
    let mut command = home.command(&stub.address, &["ps", "--watch", "-q"]);
    let child = command.env("RING_TOKEN", "x").stdout(Stdio::piped()).spawn().unwrap();
    wait_for(&stub, |_| true);
    // The second request starts after the first list is printed.
    let requests = |count: usize| {
        let deadline = Instant::now() + Duration::from_secs(30);
        while stub.seen().len() < count {
            assert!(Instant::now() < deadline, "no further request");
            std::thread::yield_now();
        }
    };
    requests(2);
    is_changed.store(true, Ordering::SeqCst);
    requests(5);
    interrupt(&child);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(130));
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "shop/old\n\nshop/new\n");
}

#[test]
fn commands_of_other_tools_are_answered_with_the_right_one() {
    let home = Home::new();
    for (args, hint) in [
        (&["up"][..], "use: ring apply FILE"),
        (&["get", "pods"], "use: ring ps"),
        (&["job", "run", "release.nomad"], "use: ring apply release.nomad"),
        (&["aply"], "did you mean: ring apply"),
    ] {
        let ran = finish(home.command("", args));
        assert!(ran.code == 1 && ran.err.ends_with(&format!("hint: {hint}\n")), "{args:?}: {}", ran.err);
    }
}

#[test]
fn run_deletes_a_job_that_no_node_can_run() {
    let stub = Stub::start(|request| match (request.method.as_str(), request.path.as_str()) {
        ("POST", _) => applied("once", "created"),
        ("DELETE", _) => Answer::Json(200, r#"{"revision":9}"#.to_owned()),
        (_, path) if path.contains("/logs") => Answer::Events("event: end\n\n".to_owned(), Cut::Orderly),
        (_, path) if path.starts_with("/deployments?") => Answer::Json(200, "[]".to_owned()),
        _ => {
            let job = json!({ "kind": "job", "status": "pending", "placement_blocked": true, "message": "no docker" });
            Answer::Json(200, deployment("default", "once", &job).to_string())
        }
    });
    let home = Home::new();
    let mut command = home.command(&stub.address, &["run", "--name", "once", "alpine"]);
    let child = command.env("RING_TOKEN", "x").stderr(Stdio::piped()).spawn().unwrap();
    wait_for(&stub, |request| request.method == "DELETE");
    let output = child.wait_with_output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(1) && error.contains("no docker") && error.contains("--runtime"), "{error}");
}
