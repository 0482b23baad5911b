//! Tests of `--wait` and of the output of `ring apply`, against simulated control nodes.

use crate::support;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;
use std::sync::{Mutex, mpsc};

use crate::support::{Answer, Cut, Home, Request, Stub, judged, with};
use serde_json::{Value, json};

const FIRST: &str = "1a2b0000-0000-7000-8000-000000000001";
const SECOND: &str = "1a2b0000-0000-7000-8000-000000000002";

fn job(name: &str) -> String {
    format!("  {name}:\n    name: {name}\n    namespace: ci\n    kind: job\n    image: 'app:1'\n")
}

fn manifest(names: &[&str]) -> String {
    format!("deployments:\n{}", names.iter().map(|name| job(name)).collect::<String>())
}

fn deployment(id: &str, name: &str, fields: &Value) -> Value {
    let shown = json!({
        "id": id, "created_at": "2026-04-12T13:20:00Z", "updated_at": "2026-04-12T13:21:00Z", "status": "running",
        "namespace": "ci", "name": name, "kind": "job", "runtime": "docker", "image": "app:1", "replicas": 0, "desired_replicas": 1,
    });
    judged(with(shown, fields.clone()))
}

fn exit(code: i32) -> Value {
    json!({ "code": code, "signal": null, "oom_killed": false, "started_at": "2026-04-12T13:20:00Z",
            "finished_at": "2026-04-12T13:20:03Z", "node": "host-1" })
}

fn ended(code: i32) -> Value {
    json!({ "status": if code == 0 { "completed" } else { "failed" }, "exit_status": exit(code) })
}

fn applied(all: &[(&str, &str)], outcome: &str) -> Value {
    let one = |(id, name): &(&str, &str)| json!({ "label": name, "id": id, "namespace": "ci", "name": name, "outcome": outcome });
    json!({ "deployments": all.iter().map(one).collect::<Vec<_>>(), "revision": 7 })
}

/// A control node with these deployments. Each request for a deployment returns its next state.
struct Script {
    outcome: &'static str,
    deployments: Vec<(&'static str, &'static str, Vec<Value>)>,
    looks: Mutex<BTreeMap<&'static str, usize>>,
}

impl Script {
    fn new(outcome: &'static str, deployments: Vec<(&'static str, &'static str, Vec<Value>)>) -> Self {
        Self { outcome, deployments, looks: Mutex::default() }
    }

    fn answer(&self, request: &Request) -> Answer {
        let all: Vec<_> = self.deployments.iter().map(|(id, name, _)| (*id, *name)).collect();
        if request.method == "POST" {
            return Answer::Json(200, applied(&all, self.outcome).to_string());
        }
        if request.path.contains("/logs?tail=") || request.path.contains("/health-checks") {
            return Answer::Json(200, "[]".to_owned());
        }
        let is_list = request.path.starts_with("/deployments?");
        let found = self.deployments.iter().find(|(id, name, _)| {
            request.path == format!("/deployments/{id}") || (is_list && request.path.ends_with(&format!("name={name}")))
        });
        let Some((id, name, states)) = found else {
            return Answer::Problem(
                404,
                r#"{"title":"x","status":404,"code":"object.not_found","detail":"not found"}"#.to_owned(),
            );
        };
        let mut looks = self.looks.lock().unwrap();
        let look = looks.entry(id).or_default();
        let state = &states[(*look).min(states.len() - 1)];
        *look += 1;
        let shown = deployment(id, name, state);
        let body = if is_list { json!([shown]) } else { shown };
        Answer::Json(200, body.to_string())
    }
}

fn apply(stub: &Stub, manifest: &str, options: &[&str]) -> support::Ran {
    let home = Home::new();
    let file = home.file("ci.yaml", manifest);
    home.run(&stub.address, &[&["apply", "-f", &file], options].concat())
}

#[test]
fn a_start_that_ring_tries_again_is_waited_for() {
    let pulls = json!({ "status": "image_pull_back_off", "reason": "image_pull", "message": "the registry does not answer" });
    let script = Script::new("created", vec![(FIRST, "test", vec![pulls, json!({}), ended(0)])]);
    let stub = Stub::start(move |request| script.answer(request));
    let ran = apply(&stub, &manifest(&["test"]), &["--wait"]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    let expected =
        "ci/test waits: the registry does not answer\ndeployment ci/test completed: exit code 0 after 3.0s on host-1\n";
    assert_eq!(ran.err, expected);
}

#[test]
fn wait_covers_all_deployments_and_returns_the_worst_result() {
    let script =
        Script::new("created", vec![(FIRST, "lint", vec![ended(3)]), (SECOND, "test", vec![json!({}), json!({}), ended(0)])]);
    let stub = Stub::start(move |request| script.answer(request));
    let ran = apply(&stub, &manifest(&["lint", "test"]), &["--wait"]);
    assert_eq!(ran.code, 1, "{}", ran.err);
    let lines: Vec<_> = ran.err.lines().collect();
    assert_eq!(lines[0], "deployment ci/lint failed: exit code 3 after 3.0s on host-1");
    assert_eq!(lines[1], "deployment ci/test completed: exit code 0 after 3.0s on host-1");
    assert_eq!(lines[2], "error: 1 of 2 deployments failed: ci/lint");

    let script = Script::new("created", vec![(FIRST, "lint", vec![ended(0)]), (SECOND, "test", vec![json!({})])]);
    let stub = Stub::start(move |request| script.answer(request));
    let ran = apply(&stub, &manifest(&["lint", "test"]), &["--wait", "--timeout", "300ms"]);
    assert_eq!(ran.code, 124, "{}", ran.err);
    assert!(ran.err.contains("error: 1 of 2 deployments not done after 300ms: ci/test\n"), "{}", ran.err);
    assert!(ran.err.ends_with(&format!("keep waiting with: ring deployment wait {SECOND}\n")), "{}", ran.err);

    let script = Script::new("created", vec![(FIRST, "lint", vec![json!({})]), (SECOND, "test", vec![json!({})])]);
    let stub = Stub::start(move |request| script.answer(request));
    let ran = apply(&stub, &manifest(&["lint", "test"]), &["--wait", "--timeout", "300ms"]);
    assert!(ran.err.ends_with(&format!("ring deployment wait {FIRST} && ring deployment wait {SECOND}\n")), "{ran:?}");
}

#[test]
fn a_timeout_names_the_probe_that_fails() {
    let unready = json!({ "kind": "worker", "replicas": 1, "ready_replicas": 0, "reason": "unproven",
        "health_checks": [{ "type": "http", "url": "http://localhost/", "interval": "1s", "timeout": "1s", "threshold": 3,
                            "on_failure": "alert", "readiness": true, "min_healthy_time": "1s", "start_period": "0s" }] });
    let script = Script::new("created", vec![(FIRST, "web", vec![unready])]);
    let stub = Stub::start(move |request| {
        if !request.path.contains("/health-checks") {
            return script.answer(request);
        }
        let probe = json!({ "id": "a", "deployment_id": FIRST, "instance": FIRST, "node": "host-1", "check": 0, "check_type": "http",
                            "status": "failed", "message": "HTTP 302 Found", "created_at": null, "started_at": null, "finished_at": null });
        Answer::Json(200, json!([probe]).to_string())
    });
    let ran = apply(&stub, &manifest(&["web"]).replace("job", "worker"), &["--wait", "--timeout", "300ms"]);
    assert_eq!(ran.code, 124, "{}", ran.err);
    for part in [
        "ci/web is running, 0 of 1 ready",
        "http check 0 fails: HTTP 302 Found",
        "the deployment continues",
        format!("ring deployment wait {FIRST}").as_str(),
    ] {
        assert!(ran.err.contains(part), "{part}: {}", ran.err);
    }
}

#[test]
fn an_unchanged_job_is_not_reported_as_if_it_had_run() {
    for (code, exit) in [(0, 0), (7, 1)] {
        let script = Script::new("unchanged", vec![(FIRST, "test", vec![ended(code)])]);
        let stub = Stub::start(move |request| script.answer(request));
        let ran = apply(&stub, &manifest(&["test"]), &["--wait"]);
        assert_eq!(ran.code, exit, "{}", ran.err);
        assert!(ran.err.starts_with("job ci/test did not run again, because it is unchanged. Its last run "), "{}", ran.err);
        assert!(
            ran.err.contains(&format!("exit code {code}")) && ran.err.contains("ring deployment rerun ci/test"),
            "{}",
            ran.err
        );
        assert!(!ran.err.contains("deployment ci/test completed"), "{}", ran.err);
    }
}

/// A control node whose job has failed, and completes when it runs again.
fn rerunning() -> Stub {
    Stub::start(|request| match (request.method.as_str(), request.path.as_str()) {
        ("POST", "/deployments?rerun=true") => {
            Answer::Json(200, with(applied(&[(SECOND, "test")], "replaced"), json!({ "reruns": [SECOND] })).to_string())
        }
        ("POST", _) => Answer::Json(200, applied(&[(SECOND, "test")], "replaced").to_string()),
        ("GET", path) if path == format!("/deployments/{SECOND}") => {
            Answer::Json(200, deployment(SECOND, "test", &ended(0)).to_string())
        }
        ("GET", path) if path.starts_with("/deployments?") => {
            Answer::Json(200, json!([deployment(FIRST, "test", &ended(7))]).to_string())
        }
        _ => Answer::Json(200, deployment(FIRST, "test", &ended(7)).to_string()),
    })
}

#[test]
fn a_job_runs_again_with_one_request() {
    let stub = rerunning();
    let ran = Home::new().run(&stub.address, &["deployment", "rerun", "ci/test", "--wait"]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    assert_eq!(ran.out, format!("deployment ci/test runs again (id {SECOND})\n"));
    let ran = apply(&stub, &manifest(&["test"]), &["--wait", "--rerun"]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    assert!(ran.out.ends_with(&format!("deployment ci/test runs again (id {SECOND})\n")), "{}", ran.out);
    let posts: Vec<_> = stub.seen().into_iter().filter(|request| request.method == "POST").map(|request| request.path).collect();
    assert_eq!(posts, [&format!("/deployments/{FIRST}/restart"), "/deployments?rerun=true"]);
    let ran = Home::new().run(&stub.address, &["deployment", "restart", "ci/test"]);
    assert!(ran.code == 1 && ran.err.contains("ring deployment rerun ci/test"), "{}", ran.err);
}

#[test]
fn output_of_jobs_is_printed_while_they_are_waited_for() {
    let script = Script::new("created", vec![(FIRST, "test", vec![json!({}), ended(4)])]);
    let stub = Stub::start(move |request| {
        if !request.path.ends_with("/logs?follow=true") {
            return script.answer(request);
        }
        let line = |n: u32, stream: &str, text: &str| {
            format!("id: {n}\ndata: {}\n\n", json!({ "instance": FIRST, "node": "host-1", "stream": stream, "line": text }))
        };
        Answer::Events(line(1, "stdout", "12 passed") + &line(2, "stderr", "1 failed") + "event: end\n\n", Cut::Orderly)
    });
    let ran = apply(&stub, &manifest(&["test"]), &["--wait", "--logs"]);
    assert_eq!(ran.code, 1, "{}", ran.err);
    assert!(ran.out.ends_with(")\n12 passed\n"), "{}", ran.out);
    assert!(ran.err.starts_with("1 failed\nerror: deployment 'ci/test' failed: exit code 4"), "{}", ran.err);
    assert_eq!(ran.err.matches("1 failed").count(), 1, "its last lines are not repeated");
}

#[test]
fn the_result_of_a_job_follows_its_late_output() {
    let slow = vec![json!({}), json!({}), json!({}), ended(0)];
    let script = Script::new("created", vec![(FIRST, "lint", vec![ended(0)]), (SECOND, "test", slow)]);
    let (release, released) = mpsc::channel();
    let released = Mutex::new(released);
    let stub = Stub::start(move |request| {
        if request.path == format!("/deployments/{FIRST}/logs?follow=true") {
            released.lock().unwrap().recv().unwrap();
            let line = json!({ "instance": FIRST, "node": "host-1", "stream": "stderr", "line": "no findings" });
            return Answer::Events(format!("id: 1\ndata: {line}\n\nevent: end\n\n"), Cut::Orderly);
        }
        if request.path.ends_with("/logs?follow=true") {
            return Answer::Events("event: end\n\n".to_owned(), Cut::Orderly);
        }
        let answer = script.answer(request);
        // The client has seen the end of the first job long before its last request for the second one.
        if script.looks.lock().unwrap().get(SECOND).is_some_and(|looks| *looks >= 4) {
            release.send(()).unwrap();
        }
        answer
    });
    let ran = apply(&stub, &manifest(&["lint", "test"]), &["--wait", "--logs"]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    assert!(ran.err.starts_with("ci/lint | no findings\ndeployment ci/lint completed"), "{}", ran.err);
    assert!(ran.err.contains("deployment ci/test completed") && ran.err.ends_with("all 2 deployments are done\n"), "{}", ran.err);
}

#[test]
fn ctrl_c_prints_the_results_that_wait_for_output() {
    let pulls = json!({ "status": "image_pull_back_off", "reason": "image_pull", "message": "no registry" });
    let script = Script::new("created", vec![(FIRST, "lint", vec![ended(0)]), (SECOND, "test", vec![pulls])]);
    let (_release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let stub = Stub::start(move |request| {
        if request.path.ends_with("/logs?follow=true") {
            // The output does not end before the test does.
            let _ = released.lock().unwrap().recv();
            return Answer::Lost;
        }
        script.answer(request)
    });
    let home = Home::new();
    let file = home.file("ci.yaml", &manifest(&["lint", "test"]));
    let mut command = home.command(&stub.address, &["apply", "-f", &file, "--wait", "--logs", "--timeout", "60s"]);
    let mut child = command.env("RING_TOKEN", "x").stderr(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let (mut errors, mut text) = (BufReader::new(child.stderr.take().unwrap()), String::new());
    // The client prints its first line when it knows the state of both jobs.
    errors.read_line(&mut text).unwrap();
    rustix::process::kill_process(rustix::process::Pid::from_child(&child), rustix::process::Signal::INT).unwrap();
    errors.read_to_string(&mut text).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(130), "{text}");
    assert!(text.starts_with("ci/test waits: no registry\n"), "{text}");
    assert_eq!(text.matches("deployment ci/lint completed").count(), 1, "{text}");
}

/// A control node with a completed job and a worker in this status. Two instances of the worker have crashed with the same line.
fn crashing(status: &str) -> Stub {
    let instance = |id: &str| json!({ "id": id, "node": "host-1", "status": "exited", "exit_status": exit(1) });
    let web = json!({ "kind": "worker", "status": status, "message": "exited with code 1",
                      "instances": [instance(FIRST), instance(SECOND)] });
    let script = Script::new("created", vec![(FIRST, "migrate", vec![ended(0)]), (SECOND, "web", vec![web])]);
    Stub::start(move |request| {
        let line = |id: &str, text: &str| json!({ "instance": id, "node": "host-1", "stream": "stdout", "line": text });
        if request.path.ends_with("/logs?follow=true") {
            return Answer::Events(format!("id: 1\ndata: {}\n\nevent: end\n\n", line(FIRST, "migrated")), Cut::Orderly);
        }
        if request.path == format!("/deployments/{SECOND}/logs?tail=20") {
            return Answer::Json(200, json!([line(SECOND, "the-real-cause"), line(FIRST, "the-real-cause")]).to_string());
        }
        script.answer(request)
    })
}

#[test]
fn the_last_lines_of_a_crashed_worker_are_printed_once() {
    let manifest = manifest(&["migrate"]) + &job("web").replace("job", "worker");
    for (status, options, code) in [
        ("crash_loop_back_off", &["--wait"][..], 1),
        ("crash_loop_back_off", &["--wait", "--logs"][..], 1),
        ("creating", &["--wait", "--logs", "--timeout", "2s"][..], 124),
    ] {
        let ran = apply(&crashing(status), &manifest, options);
        assert_eq!(ran.code, code, "{ran:?}");
        assert!(ran.err.contains("  last output of ci/web:\n    the-real-cause\n"), "{ran:?}");
        assert_eq!((ran.err.matches("the-real-cause").count(), ran.err.matches("exited with code 1").count()), (1, 1), "{ran:?}");
        assert_eq!(ran.out.contains("migrated"), options.contains(&"--logs"), "{ran:?}");
    }
}

#[test]
fn a_taken_port_is_reported_at_once() {
    let taken = json!({ "kind": "worker", "status": "pending", "reason": "not_placed", "placement_blocked": true,
                        "message": "no suitable node for 1 of its instances: port 8080 in use on 1 node" });
    let script = Script::new("created", vec![(FIRST, "web", vec![taken])]);
    let stub = Stub::start(move |request| script.answer(request));
    let ran = apply(&stub, &manifest(&["web"]).replace("job", "worker"), &[]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    assert!(
        ran.err.contains("port 8080 in use on 1 node") && ran.err.contains(&format!("ring deployment wait {FIRST}")),
        "{}",
        ran.err
    );
}

#[test]
fn an_unchanged_failed_worker_is_not_a_success() {
    let crashed = json!({ "kind": "worker", "status": "crash_loop_back_off", "message": "exited with code 1" });
    for options in [vec![], vec!["--wait"]] {
        let script = Script::new("unchanged", vec![(FIRST, "web", vec![crashed.clone()])]);
        let stub = Stub::start(move |request| script.answer(request));
        let ran = apply(&stub, &manifest(&["web"]).replace("job", "worker"), &options);
        assert_eq!(ran.code, 1, "{}", ran.err);
        assert!(
            ran.err.contains("ring has stopped restarting ci/web") && ran.err.contains("ring deployment restart ci/web"),
            "{}",
            ran.err
        );
    }
}

#[test]
fn deployments_with_the_former_content_of_a_config_are_named() {
    let script = Script::new("unchanged", vec![(FIRST, "web", vec![json!({ "kind": "worker", "replicas": 1 })])]);
    let stub = Stub::start(move |request| {
        let mut reply = applied(&[(FIRST, "web")], "unchanged");
        reply["outdated"] = json!([{ "namespace": "ci", "deployment": "web", "configs": ["nginx"] }]);
        if request.method == "POST" { Answer::Json(200, reply.to_string()) } else { script.answer(request) }
    });
    let ran = apply(&stub, &manifest(&["web"]).replace("job", "worker").replace("app:1", &pinned_image()), &[]);
    assert_eq!(ran.code, 0, "{}", ran.err);
    let expected =
        "warning: ci/web still uses the previous content of config nginx; restart it with: ring deployment restart ci/web\n";
    assert_eq!(ran.err, expected);
}

fn pinned_image() -> String {
    format!("app@sha256:{}", "ab".repeat(32))
}

#[test]
fn an_unchanged_manifest_says_once_that_its_tags_may_have_moved() {
    let run = |outcome: &'static str, manifest: &str, options: &[&str]| {
        let ready = json!({ "kind": "worker", "replicas": 1 });
        let script = Script::new(outcome, vec![(FIRST, "api", vec![ready.clone()]), (SECOND, "web", vec![ready])]);
        let ran = apply(&Stub::start(move |request| script.answer(request)), manifest, options);
        assert!(ran.code == 0 && ran.out.lines().count() == 2, "{ran:?}");
        ran.err
    };
    let tagged = manifest(&["api", "web"]).replace("job", "worker");
    for options in [vec![], vec!["--wait"], vec!["--detach"]] {
        let said = run("unchanged", &tagged, &options);
        assert!(said.starts_with("the image tags of ci/api, ci/web may have moved"), "{said}");
        assert_eq!(said.matches("ring deployment restart").count(), 1, "{said}");
    }
    let expected = "the image tag of ci/web may have moved, but an unchanged deployment keeps its image\n\
                    hint: deploy the current image with: ring deployment restart ci/web\n";
    assert_eq!(run("unchanged", &tagged.replacen("app:1", &pinned_image(), 1), &["--detach"]), expected);
    assert_eq!(run("updated", &tagged, &["--detach"]), "");

    let waiting = json!({ "kind": "worker", "status": "pending", "replicas": 0, "instances": [] });
    let ready = json!({ "kind": "worker", "replicas": 1 });
    let script = Script::new("unchanged", vec![(FIRST, "api", vec![waiting, ready.clone()]), (SECOND, "web", vec![ready])]);
    let ran = apply(&Stub::start(move |request| script.answer(request)), &tagged, &[]);
    assert!(ran.err.starts_with(expected), "a worker without an instance has no image to keep: {ran:?}");
}
