//! Tests that `ring run` and `--logs` pass all output of a job, or say that they do not.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use crate::support::{Answer, Cut, Home, Ran, Stub, finish, judged};

const ID: &str = "1a2b0000-0000-7000-8000-000000000001";
const END: &str = "event: end\n\n";
const RUN: [&str; 5] = ["run", "--rm", "--name", "dump", "alpine"];

fn line(text: &str, flags: &[&str]) -> Value {
    let mut line = json!({ "instance": ID, "node": "host-1", "timestamp": "2026-04-12T13:20:00Z", "line": text });
    for flag in flags {
        line[flag] = true.into();
    }
    line
}

fn unreachable() -> Value {
    json!({ "instance": ID, "node": "host-1", "reason": "the node is not connected" })
}

fn events(items: &[Value]) -> String {
    items.iter().map(|item| format!("data: {item}\n\n")).collect::<Vec<_>>().concat()
}

/// A control node with a job. Without a `code`, the job runs until it is stopped. `stored` is the last line on its node.
fn control_node(code: Option<i32>, output: &[Value], stored: Option<Value>) -> Stub {
    let lines: Vec<_> = output.iter().filter(|item| item.get("line").is_some()).cloned().collect();
    let output = events(output) + END;
    streaming_node(code, move || Answer::Events(output.clone(), Cut::Orderly), &lines, stored)
}

fn streaming_node(
    code: Option<i32>,
    stream: impl Fn() -> Answer + Send + Sync + 'static,
    log: &[Value],
    stored: Option<Value>,
) -> Stub {
    let (is_stopped, log) = (AtomicBool::new(false), events(log) + END);
    Stub::start(move |request| match (request.method.as_str(), request.path.as_str()) {
        ("POST", path) => {
            is_stopped.store(path.ends_with("/stop"), Ordering::SeqCst);
            let job = json!({ "label": "dump", "id": ID, "namespace": "default", "name": "dump", "outcome": "created" });
            Answer::Json(200, json!({ "deployments": [job], "revision": 7 }).to_string())
        }
        ("DELETE", _) => Answer::Json(200, r#"{"revision":9}"#.to_owned()),
        (_, path) if path.contains("follow=true") => stream(),
        // The node has no live output, so the client reads the log.
        (_, path) if path.contains("/output?") => {
            Answer::Problem(409, r#"{"title":"x","status":409,"code":"instance.not_running","detail":"x"}"#.to_owned())
        }
        (_, path) if path.contains("/logs") && !path.contains("tail=") => Answer::Events(log.clone(), Cut::Orderly),
        (_, path) if path.contains("/logs") => match &stored {
            Some(line) => Answer::Json(200, json!([line]).to_string()),
            None => Answer::Problem(404, r#"{"title":"x","status":404,"code":"object.not_found","detail":"x"}"#.to_owned()),
        },
        (_, path) if path.starts_with("/deployments?") => Answer::Json(200, "[]".to_owned()),
        _ => {
            let code = code.or(is_stopped.load(Ordering::SeqCst).then_some(143));
            let status = code.map_or("running", |code| if code == 0 { "completed" } else { "failed" });
            let exit = code.map(|code| json!({ "code": code, "oom_killed": false, "node": "host-1" }));
            let job = json!({
                "id": ID, "created_at": "2026-04-12T13:20:00Z", "updated_at": "2026-04-12T13:21:00Z", "status": status,
                "namespace": "default", "name": "dump", "kind": "job", "runtime": "docker", "image": "alpine", "replicas": 0,
                "desired_replicas": 1, "exit_status": exit,
                "instances": [{ "id": ID, "status": code.map_or("running", |_| "exited"), "started_at": "2026-04-12T13:20:00Z" }],
            });
            Answer::Json(200, judged(job).to_string())
        }
    })
}

fn has_deleted(stub: &Stub) -> bool {
    stub.seen().iter().any(|request| request.method == "DELETE")
}

/// Runs a job that completes. Also returns whether the job was deleted.
fn run(output: &[Value], stored: Option<Value>) -> (Ran, bool) {
    let stub = control_node(Some(0), output, stored);
    (Home::new().run(&stub.address, &RUN), has_deleted(&stub))
}

fn assert_incomplete((ran, is_deleted): &(Ran, bool), cause: &str) {
    assert!(ran.code == 1 && ran.err.contains("its output is incomplete") && ran.err.contains(cause), "{}", ran.err);
    assert!(!is_deleted && ran.err.contains("ring rm default/dump"), "{}", ran.err);
}

#[test]
fn line_breaks_are_neither_added_nor_awaited() {
    let part = "x".repeat(16 << 10);
    let mut output = vec![line(&part, &["partial"]); 100];
    output.extend([line("", &[]), line("abc", &["partial"])]);
    let (ran, is_deleted) = run(&output, None);
    assert_eq!((ran.code, ran.err.as_str(), is_deleted), (0, "", true));
    assert!(ran.out == part.repeat(100) + "\nabc", "the output has {} bytes", ran.out.len());
}

#[test]
fn a_stream_that_has_skipped_a_line_is_completed_or_fails() {
    let log = [line("1", &[]), line("2", &[]), line("3", &[])];
    for (followed, code, out) in [([0, 1], 0, "1\n2\n3\n"), ([0, 2], 1, "1\n3\n")] {
        let stream = events(&followed.map(|at| log[at].clone())) + END;
        let stub = streaming_node(Some(0), move || Answer::Events(stream.clone(), Cut::Orderly), &log, None);
        let ran = Home::new().run(&stub.address, &RUN);
        assert_eq!((ran.code, ran.out.as_str()), (code, out), "{}", ran.err);
    }
}

#[test]
fn deleted_lines_fail_the_command() {
    let result = run(&[line("1", &[]), line("9", &["gap"])], None);
    assert_incomplete(&result, "older output was deleted");
    assert_eq!(result.0.out, "1\n9\n");

    let mut after_beginning = vec![line(&"x".repeat(16 << 10), &[]); 100];
    after_beginning[0]["gap"] = true.into();
    assert_incomplete(&run(&after_beginning, None), "older output was deleted");
}

#[test]
fn a_failed_job_with_incomplete_output_keeps_its_exit_code() {
    let stub = control_node(Some(7), &[line("1", &[]), line("9", &["gap"])], None);
    let ran = Home::new().run(&stub.address, &RUN);
    assert!(ran.code == 7 && ran.err.contains("older output was deleted") && !has_deleted(&stub), "{ran:?}");
}

#[test]
fn a_gap_before_a_short_log_fails_the_command() {
    let stub = control_node(Some(0), &[line("1", &["gap"])], None);
    let ran = Home::new().run(&stub.address, &RUN);
    assert!(ran.code == 1 && ran.err.contains("its output is incomplete"), "{ran:?}");
}

#[test]
fn an_unreachable_node_fails_the_command_unless_all_lines_have_arrived() {
    let output = [line("1", &[]), unreachable()];
    assert_incomplete(&run(&output, None), "no output from node 'host-1'");
    assert_incomplete(&run(&output, Some(line("2", &[]))), "no output from node 'host-1'");
    for (ran, is_deleted) in [run(&output, Some(line("1", &[]))), run(&[unreachable(), line("1", &[])], None)] {
        assert_eq!((ran.code, ran.out.as_str(), is_deleted), (0, "1\n", true), "{}", ran.err);
    }
}

#[test]
fn bytes_that_docker_may_have_replaced_cause_one_warning() {
    let (ran, _) = run(&[line("\u{fffd}", &[]), line("\u{fffd}", &[])], None);
    assert_eq!(ran.err.matches("the output may be damaged").count(), 1, "{ran:?}");
}

#[test]
fn unread_input_causes_one_warning() {
    let (home, stub) = (Home::new(), control_node(Some(0), &[], None));
    for (input, warnings) in [("rows\n", 1), ("", 0)] {
        let (reader, mut writer) = std::io::pipe().unwrap();
        writer.write_all(input.as_bytes()).unwrap();
        let file = std::fs::File::open(home.file("input", input)).unwrap();
        for source in [Stdio::from(reader), Stdio::from(file)] {
            let mut command = home.command(&stub.address, &RUN);
            command.env("RING_TOKEN", "x").stdin(source);
            let ran = finish(command);
            assert_eq!((ran.code, ran.err.matches("does not get the standard input").count()), (0, warnings), "{ran:?}");
        }
    }
}

#[test]
fn a_signal_stops_the_job_and_deletes_it_only_with_rm() {
    for (args, is_deleted) in [(&["run", "--name", "dump", "alpine"][..], false), (&RUN, true)] {
        let (home, stub) = (Home::new(), control_node(None, &[line("started", &[])], None));
        let mut command = home.command(&stub.address, args);
        let mut child = command.env("RING_TOKEN", "x").stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let first = BufReader::new(child.stdout.as_mut().unwrap()).lines().next();
        assert_eq!(first.unwrap().unwrap(), "started");
        rustix::process::kill_process(rustix::process::Pid::from_child(&child), rustix::process::Signal::TERM).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(143));
        assert!(stub.seen().iter().any(|request| request.path.ends_with("/stop")));
        assert_eq!(has_deleted(&stub), is_deleted);
    }
}

const MANIFEST: &str = "deployments: {dump: {name: dump, kind: job, image: alpine}}";

#[test]
fn a_closed_output_does_not_hide_the_result_of_the_job() {
    let (home, stub) = (Home::new(), control_node(Some(7), &[line("1", &[]), line("2", &[])], None));
    home.file("dump.yaml", MANIFEST);
    let apply = ["apply", "dump.yaml", "--wait", "--logs"];
    for (args, code, warnings) in [(&RUN[..], 7, 1), (&apply, 1, 1), (&apply[..3], 1, 0)] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut command = home.command(&stub.address, args);
        command.env("RING_TOKEN", "x").stdout(writer);
        let ran = finish(command);
        assert_eq!((ran.code, ran.err.matches("standard output is closed").count()), (code, warnings), "{args:?}: {ran:?}");
    }
    assert!(has_deleted(&stub));
}

#[test]
fn the_last_line_of_an_attempt_precedes_the_next_attempt() {
    let mut second = line("second \u{fffd}", &["partial"]);
    second["instance"] = "1a2b0000-0000-7000-8000-000000000002".into();
    let (home, stub) = (Home::new(), control_node(Some(0), &[line("first", &["partial"]), second], None));
    home.file("dump.yaml", MANIFEST);
    let ran = home.run(&stub.address, &["apply", "dump.yaml", "--wait", "--logs"]);
    assert!(ran.out.ends_with("\nfirst\nsecond \u{fffd}\n") && ran.err.contains("the output may be damaged"), "{ran:?}");
}

#[test]
fn output_continues_after_a_connection_has_become_silent() {
    let is_first = AtomicBool::new(true);
    let stream = move || {
        if is_first.swap(false, Ordering::SeqCst) {
            Answer::Events(format!("id: 1\n{}", events(&[line("first", &[])])), Cut::Silent)
        } else {
            Answer::Events(events(&[line("the error", &[])]) + END, Cut::Orderly)
        }
    };
    let stub = streaming_node(Some(3), stream, &[line("first", &[]), line("the error", &[])], None);
    let ran = Home::new().run(&stub.address, &RUN);
    assert!(stub.seen().iter().any(|request| request.headers.get("last-event-id").is_some_and(|id| id == "1")));
    assert_eq!((ran.code, ran.out.as_str()), (3, "first\nthe error\n"), "{ran:?}");
}
