//! Conformance cases for commands in an instance.

use futures::StreamExt;
use futures::stream::BoxStream;
use ring_types::{ExitOutcome, InstanceId, Span};

use super::{Make, finish, outcome, remove_completely, running, with_timeout};
use crate::{ExecEvent, ExecRequest, ExecSession, Runtime, RuntimeError, RuntimeErrorKind, TerminalSize};

/// Runs all cases in order.
pub async fn check(runtime: &dyn Runtime, make: Make<'_>) {
    needs_running_instance(runtime, make).await;
    let workload = running(runtime, make).await;
    let instance = workload.instance;
    outputs_and_code(runtime, instance).await;
    unexecutable_commands(runtime, instance).await;
    input(runtime, instance).await;
    terminal(runtime, instance).await;
    terminal_with_control_bytes(runtime, instance).await;
    terminal_resize(runtime, instance).await;
    dropped_session(runtime, instance).await;
    probes(runtime, instance).await;
    finish(runtime, &workload).await;
    ends_with_instance(runtime, make).await;
}

/// Collects standard output, standard error and exit code of a command.
pub async fn collect_output(session: ExecSession) -> (String, String, i32) {
    let ExecSession { events, input } = session;
    let told = collect_remaining(events).await;
    drop(input);
    told
}

/// Collects the remaining events.
async fn collect_remaining(mut events: BoxStream<'static, Result<ExecEvent, RuntimeError>>) -> (String, String, i32) {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let reading = async {
        while let Some(event) = events.next().await {
            match event.expect("an event") {
                ExecEvent::Stdout(bytes) => out.extend_from_slice(&bytes),
                ExecEvent::Stderr(bytes) => err.extend_from_slice(&bytes),
                ExecEvent::Exited(code) => {
                    assert!(events.next().await.is_none(), "the exit code must be the last event");
                    return code;
                }
            }
        }
        panic!("the stream ended without an exit code");
    };
    let code = with_timeout(reading).await;
    (String::from_utf8_lossy(&out).into_owned(), String::from_utf8_lossy(&err).into_owned(), code)
}

/// Runs a command without input until it exits.
pub async fn run(runtime: &dyn Runtime, instance: InstanceId, command: &[&str]) -> (String, String, i32) {
    collect_output(begin(runtime, instance, command, false, None).await).await
}

async fn begin(
    runtime: &dyn Runtime,
    instance: InstanceId,
    command: &[&str],
    stdin: bool,
    terminal: Option<TerminalSize>,
) -> ExecSession {
    let command = command.iter().map(ToString::to_string).collect();
    with_timeout(runtime.exec(instance, ExecRequest { command, stdin, terminal, is_probe: false })).await.expect("exec")
}

/// Starts the probe of a health check.
pub async fn begin_probe(runtime: &dyn Runtime, instance: InstanceId, script: &str) -> ExecSession {
    let command = ["sh", "-c", script].map(str::to_owned).to_vec();
    with_timeout(runtime.exec(instance, ExecRequest { command, is_probe: true, ..ExecRequest::default() })).await.expect("exec")
}

/// Commands fail in instances that are missing, created or exited.
pub async fn needs_running_instance(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = make(&["true"]);
    let request = || ExecRequest { command: vec!["true".to_owned()], ..ExecRequest::default() };
    let refused = async || runtime.exec(workload.instance, request()).await.err().expect("the command must not run").kind;
    assert_eq!(refused().await, RuntimeErrorKind::NotFound);
    runtime.prepare(&workload).await.expect("prepare");
    assert_eq!(refused().await, RuntimeErrorKind::NotFound);
    runtime.start(workload.instance).await.expect("start");
    assert_eq!(outcome(runtime, workload.instance).await, ExitOutcome::Code(0));
    assert_eq!(refused().await, RuntimeErrorKind::NotFound);
    remove_completely(runtime, workload.instance).await;
}

/// The driver separates both outputs, passes the environment, and provides empty input. A signal appears as 128 plus its number.
pub async fn outputs_and_code(runtime: &dyn Runtime, instance: InstanceId) {
    let script = "cat; echo \"$GREETING\"; echo oh >&2; exit 7";
    let (out, err, code) = run(runtime, instance, &["sh", "-c", script]).await;
    assert_eq!((out.as_str(), err.as_str(), code), ("hello\n", "oh\n", 7));
    assert_eq!(run(runtime, instance, &["true"]).await.2, 0);
    assert_eq!(run(runtime, instance, &["sh", "-c", "kill -KILL $$"]).await.2, 137);
    let (out, ..) = run(runtime, instance, &["seq", "1", "200000"]).await;
    assert_eq!(out.lines().count(), 200_000, "output is missing");
}

/// A missing program exits with code 127, and a file that is no program with code 126. Standard error has the reason.
pub async fn unexecutable_commands(runtime: &dyn Runtime, instance: InstanceId) {
    for (program, expected) in [("no-such-program", 127), ("/no/such/program", 127), ("/", 126)] {
        let (out, err, code) = run(runtime, instance, &[program]).await;
        assert_eq!((out.as_str(), code), ("", expected), "{program}: {err}");
        assert!(!err.is_empty(), "standard error must explain why '{program}' did not run");
    }
}

/// Input arrives completely and can be closed. A command without input rejects it.
pub async fn input(runtime: &dyn Runtime, instance: InstanceId) {
    let mut session = begin(runtime, instance, &["sh", "-c", "read one; echo \"got $one\"; cat"], true, None).await;
    session.input.write("first\n".into()).await.expect("write");
    let mut events = session.events;
    let first = with_timeout(events.next()).await.expect("an event").expect("an event");
    assert_eq!(first, ExecEvent::Stdout("got first\n".into()), "the command must get input before its end");
    let long = "x".repeat(300_000);
    let writing = async {
        session.input.write(long.clone().into()).await.expect("write much");
        session.input.close().await.expect("close");
        session.input.close().await.expect("close again");
    };
    let reading = collect_remaining(events);
    let ((), (out, _, code)) = futures::join!(writing, reading);
    assert!(out == long, "input of {} bytes came back with {}", long.len(), out.len());
    assert_eq!(code, 0);
    assert!(session.input.write("more".into()).await.is_err(), "closed input must reject more data");
    let mut without = begin(runtime, instance, &["cat"], false, None).await;
    assert!(without.input.write("x".into()).await.is_err(), "a command without input must reject data");
    assert_eq!(collect_output(without).await.2, 0);
}

/// With a terminal, the command gets the requested size, and both outputs are combined.
pub async fn terminal(runtime: &dyn Runtime, instance: InstanceId) {
    let size = Some(TerminalSize { rows: 31, columns: 101 });
    let script = "test -t 0 && test -t 1 && echo terminal; echo also >&2; read line; echo \"line $line\"; exit 4";
    let mut session = begin(runtime, instance, &["sh", "-c", script], true, size).await;
    session.input.write("typed\n".into()).await.expect("write");
    let (out, err, code) = collect_output(session).await;
    assert_eq!((err.as_str(), code), ("", 4));
    for wanted in ["terminal\r\n", "also\r\n", "line typed\r\n"] {
        assert!(out.contains(wanted), "{wanted:?} is not in {out:?}");
    }
}

/// Terminal output arrives unchanged for every first byte, while the command continues.
pub async fn terminal_with_control_bytes(runtime: &dyn Runtime, instance: InstanceId) {
    for first in 0..=2 {
        let script = format!("printf '\\00{first}a long enough line\\n'; read line");
        let mut session =
            begin(runtime, instance, &["sh", "-c", &script], true, Some(TerminalSize { rows: 24, columns: 80 })).await;
        let wanted = [&[first], b"a long enough line\r\n".as_slice()].concat();
        let mut seen = Vec::new();
        while seen.len() < wanted.len() {
            match with_timeout(session.events.next()).await.expect("an event").expect("an event") {
                ExecEvent::Stdout(bytes) => seen.extend_from_slice(&bytes),
                other => panic!("unexpected {other:?} after {seen:?}"),
            }
        }
        assert_eq!(seen, wanted);
        session.input.write("\n".into()).await.expect("write");
        assert_eq!(collect_output(session).await.2, 0);
    }
}

/// The size of a terminal is set at the start and can be changed.
pub async fn terminal_resize(runtime: &dyn Runtime, instance: InstanceId) {
    let size = TerminalSize { rows: 31, columns: 101 };
    let mut session = begin(runtime, instance, &["sh"], true, Some(size)).await;
    let mut seen = String::new();
    for (rows, columns) in [(31, 101), (24, 80)] {
        session.input.resize(TerminalSize { rows, columns }).await.expect("resize");
        let wanted = format!("{rows} {columns}\r\n");
        let asking = async {
            // Repeated until the size is correct, because a new size can arrive before the command has started.
            while !seen.contains(&wanted) {
                session.input.write("stty size\n".into()).await.expect("write");
                match session.events.next().await.expect("an event").expect("an event") {
                    ExecEvent::Stdout(bytes) => seen.push_str(&String::from_utf8_lossy(&bytes)),
                    other => panic!("unexpected {other:?} after {seen:?}"),
                }
            }
        };
        with_timeout(asking).await;
    }
    session.input.write("exit 5\n".into()).await.expect("write");
    assert_eq!(collect_output(session).await.2, 5);
}

/// Dropping a session ends the command and its child processes. The instance keeps running.
pub async fn dropped_session(runtime: &dyn Runtime, instance: InstanceId) {
    for size in [None, Some(TerminalSize { rows: 24, columns: 80 })] {
        let script = "trap '' HUP TERM INT; sleep 1000 & echo $$ $!; while :; do sleep 0.1; done";
        let mut session = begin(runtime, instance, &["sh", "-c", script], false, size).await;
        let ExecEvent::Stdout(pids) = with_timeout(session.events.next()).await.expect("an event").expect("an event") else {
            panic!("the command has not printed its process ids");
        };
        drop(session);
        wait_gone(runtime, instance, &pids).await;
    }
    assert_eq!(run(runtime, instance, &["true"]).await.2, 0);
}

/// A probe returns its output and exit code. After a timeout, all its processes are gone, including the zombies.
pub async fn probes(runtime: &dyn Runtime, instance: InstanceId) {
    let (out, _, code) = collect_output(begin_probe(runtime, instance, "echo fine; exit 3 # comment").await).await;
    assert_eq!((out.as_str(), code), ("fine\n", 3));
    let mut session = begin_probe(runtime, instance, "sh -c 'sleep 500 & echo $PPID $$ $!; wait' | cat").await;
    let ExecEvent::Stdout(pids) = with_timeout(session.events.next()).await.expect("an event").expect("an event") else {
        panic!("the probe has not printed its process ids");
    };
    drop(session);
    wait_gone(runtime, instance, &pids).await;
}

/// Waits until these process ids do not exist. A zombie still exists.
async fn wait_gone(runtime: &dyn Runtime, instance: InstanceId, pids: &[u8]) {
    let pids = String::from_utf8_lossy(pids);
    let gone = format!("for pid in {}; do kill -0 $pid 2>/dev/null && exit 1; done; exit 0", pids.trim());
    with_timeout(async { while run(runtime, instance, &["sh", "-c", &gone]).await.2 != 0 {} }).await;
}

/// Commands end when their instance exits.
pub async fn ends_with_instance(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = running(runtime, make).await;
    let script = "trap '' TERM HUP; echo up; while :; do sleep 0.1; done";
    let mut session = begin(runtime, workload.instance, &["sh", "-c", script], false, None).await;
    assert!(with_timeout(session.events.next()).await.is_some_and(|event| event.is_ok()));
    runtime.stop(workload.instance, Span::seconds(30)).await.expect("stop");
    let ending = async { while session.events.next().await.is_some_and(|event| !matches!(event, Ok(ExecEvent::Exited(_)))) {} };
    with_timeout(ending).await;
    remove_completely(runtime, workload.instance).await;
}
