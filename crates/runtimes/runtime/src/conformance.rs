//! Conformance suite for drivers. It runs against a real runtime.
//!
//! Each function is one case and panics when the driver deviates. [`check`] runs all cases that need only the driver.
//! [`mounts::check`] also needs a directory on the host.

pub mod differences;
pub mod exec;
pub mod images;
pub mod mounts;
pub mod options;
pub mod stats;

use std::future::Future;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::future::join_all;
use ring_types::{ExitOutcome, InstanceId, Span};

use crate::{Hint, LogLine, LogRequest, LogSource, Observed, Runtime, RuntimeErrorKind, Workload};

/// Timeout of every wait. It allows for an emulated processor.
const DEADLINE: Duration = Duration::from_mins(5);

/// Request for the complete output.
const FOLLOW: LogRequest = LogRequest { tail: None, since: None, follow: true };

/// Creates workloads for the driver under test, with a new instance id each. The environment must have a POSIX shell.
pub type Make<'a> = &'a (dyn Fn(&[&str]) -> Workload + Sync);

/// Runs all cases in order.
pub async fn check(runtime: &dyn Runtime, make: Make<'_>) {
    missing_instance(runtime, make).await;
    codes(runtime, make).await;
    commands_that_cannot_be_executed(runtime, make).await;
    one_execution(runtime, make).await;
    stopping(runtime, make).await;
    stopping_before_the_start(runtime, make).await;
    output(runtime, make).await;
    environment(runtime, make).await;
    hints_and_list(runtime, make).await;
    removing(runtime, make).await;
    options::check(runtime, make).await;
    exec::check(runtime, make).await;
    stats::check(runtime, make).await;
}

/// Operations on a missing instance succeed, except start and logs.
pub async fn missing_instance(runtime: &dyn Runtime, make: Make<'_>) {
    let instance = make(&["true"]).instance;
    assert_eq!(observed(runtime, instance).await, Observed::Absent);
    let refused = runtime.start(instance).await.expect_err("a missing instance must not start");
    assert_eq!(refused.kind, RuntimeErrorKind::NotFound);
    runtime.stop(instance, Span::ZERO).await.expect("stop");
    runtime.remove(instance).await.expect("remove");
    let refused = runtime.logs(instance, FOLLOW).await.err().expect("a missing instance must not have logs");
    assert_eq!(refused.kind, RuntimeErrorKind::NotFound);
}

/// The driver reports the exit code of a process, and its times in order.
pub async fn codes(runtime: &dyn Runtime, make: Make<'_>) {
    for code in [0, 7, 42] {
        let workload = make(&["sh", "-c", &format!("exit {code}")]);
        launch(runtime, &workload).await;
        assert_eq!(outcome(runtime, workload.instance).await, ExitOutcome::Code(code));
        let Observed::Exited { started_at: Some(started), finished_at, .. } = observed(runtime, workload.instance).await else {
            panic!("an exited instance must have a start time");
        };
        assert!(started <= finished_at, "the exit must not precede the start");
        remove_completely(runtime, workload.instance).await;
    }
}

/// A missing program exits with code 127, and a file that is no program with code 126. The start itself succeeds.
pub async fn commands_that_cannot_be_executed(runtime: &dyn Runtime, make: Make<'_>) {
    for (program, code) in [("no-such-program", 127), ("/no/such/program", 127), ("/", 126)] {
        let workload = make(&[program]);
        launch(runtime, &workload).await;
        let outcome = outcome(runtime, workload.instance).await;
        assert!(
            matches!(outcome, ExitOutcome::Code(found) | ExitOutcome::CommandError { code: found, .. } if found == code),
            "{program}: {outcome:?}"
        );
        runtime.start(workload.instance).await.expect("start again");
        remove_completely(runtime, workload.instance).await;
    }
}

/// An instance runs once, regardless of repeated and concurrent calls of prepare and start.
pub async fn one_execution(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = make(&["sh", "-c", "echo ran; exit 3"]);
    let instance = workload.instance;
    runtime.prepare(&workload).await.expect("prepare");
    runtime.prepare(&workload).await.expect("prepare again");
    assert_eq!(observed(runtime, instance).await, Observed::Created);
    for start in join_all((0..8).map(|_| runtime.start(instance))).await {
        start.expect("start");
    }
    assert_eq!(outcome(runtime, instance).await, ExitOutcome::Code(3));
    runtime.prepare(&workload).await.expect("prepare an exited instance");
    runtime.start(instance).await.expect("start an exited instance");
    assert_eq!(outcome(runtime, instance).await, ExitOutcome::Code(3));
    assert_eq!(texts(runtime, instance, FOLLOW).await, ["ran"]);
    remove_completely(runtime, instance).await;
}

/// The driver sends SIGTERM first and SIGKILL after the grace period. Stopping an exited instance succeeds.
pub async fn stopping(runtime: &dyn Runtime, make: Make<'_>) {
    let polite = make(&["sh", "-c", "trap 'exit 4' TERM; echo ready; while :; do sleep 0.05; done"]);
    launch(runtime, &polite).await;
    printed(runtime, polite.instance, "ready").await;
    runtime.stop(polite.instance, Span::seconds(30)).await.expect("stop");
    assert_eq!(outcome(runtime, polite.instance).await, ExitOutcome::Code(4));
    runtime.stop(polite.instance, Span::seconds(30)).await.expect("stop an exited instance");

    let deaf = make(&["sh", "-c", "trap '' TERM; echo ready; while :; do sleep 0.05; done"]);
    launch(runtime, &deaf).await;
    printed(runtime, deaf.instance, "ready").await;
    let begun = Instant::now();
    runtime.stop(deaf.instance, Span::seconds(1)).await.expect("stop");
    assert!(begun.elapsed() >= Duration::from_secs(1), "the instance was killed within its grace period");
    assert_eq!(outcome(runtime, deaf.instance).await, ExitOutcome::Signal { signal: 9, oom_killed: false });
    remove_completely(runtime, polite.instance).await;
    remove_completely(runtime, deaf.instance).await;
}

/// Stopping an instance that was never started succeeds and does not start it.
pub async fn stopping_before_the_start(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = make(&["sh", "-c", "echo ran"]);
    runtime.prepare(&workload).await.expect("prepare");
    runtime.stop(workload.instance, Span::seconds(1)).await.expect("stop");
    assert_eq!(observed(runtime, workload.instance).await, Observed::Created);
    remove_completely(runtime, workload.instance).await;
}

/// The driver distinguishes both outputs, and supports the last lines, lines since a time, and following.
pub async fn output(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = make(&["sh", "-c", "echo one; sleep 0.2; echo two >&2; sleep 0.2; printf three"]);
    launch(runtime, &workload).await;
    let all = lines(runtime, workload.instance, FOLLOW).await;
    let told: Vec<_> = all.iter().map(|line| (line.source, &*line.line)).collect();
    assert_eq!(told, [(LogSource::Stdout, &b"one"[..]), (LogSource::Stderr, b"two"), (LogSource::Stdout, b"three")]);
    let tail = LogRequest { tail: Some(2), ..LogRequest::default() };
    assert_eq!(texts(runtime, workload.instance, tail).await, ["two", "three"]);
    let since = LogRequest { since: Some(all[2].at), ..LogRequest::default() };
    assert_eq!(texts(runtime, workload.instance, since).await, ["three"]);
    remove_completely(runtime, workload.instance).await;
}

/// The instance sees its own variables and none of the driver's process.
pub async fn environment(runtime: &dyn Runtime, make: Make<'_>) {
    let mut workload = make(&["sh", "-c", "echo \"$GREETING\"; echo \"${CARGO_MANIFEST_DIR-none}\""]);
    workload.environment.insert("GREETING".to_owned(), "hello = world".to_owned());
    launch(runtime, &workload).await;
    assert_eq!(texts(runtime, workload.instance, FOLLOW).await, ["hello = world", "none"]);
    remove_completely(runtime, workload.instance).await;
}

/// Hints begin with `Everything` and report an unexpected exit. The list contains every instance.
pub async fn hints_and_list(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = make(&["sh", "-c", "sleep 0.5; exit 5"]);
    let mut hints = runtime.hints();
    assert_eq!(with_timeout(hints.next()).await, Some(Hint::Everything));
    launch(runtime, &workload).await;
    let ended = async {
        while !matches!(observed(runtime, workload.instance).await, Observed::Exited { .. }) {
            while hints.next().await.expect("the stream of hints never ends") != Hint::Instance(workload.instance) {}
        }
    };
    with_timeout(ended).await;
    let list = runtime.list().await.expect("list");
    let found = list.iter().find(|found| found.instance == workload.instance).expect("the instance is missing in the list");
    assert_eq!((found.deployment, found.runtime), (workload.deployment, runtime.kind()));
    assert_eq!(found.observed, observed(runtime, workload.instance).await);
    remove_completely(runtime, workload.instance).await;
}

/// A running instance cannot be removed. An exited one is removed completely, and a repeated removal succeeds.
pub async fn removing(runtime: &dyn Runtime, make: Make<'_>) {
    let workload = make(&["sh", "-c", "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done"]);
    launch(runtime, &workload).await;
    printed(runtime, workload.instance, "ready").await;
    assert!(runtime.remove(workload.instance).await.is_err(), "a running instance must not be removed");
    assert!(matches!(observed(runtime, workload.instance).await, Observed::Running { .. }));
    runtime.stop(workload.instance, Span::seconds(30)).await.expect("stop");
    remove_completely(runtime, workload.instance).await;
    runtime.remove(workload.instance).await.expect("remove again");
    let list = runtime.list().await.expect("list");
    assert!(list.iter().all(|found| found.instance != workload.instance), "a removed instance must not be listed");
}

/// Prepares and starts an instance.
pub async fn launch(runtime: &dyn Runtime, workload: &Workload) {
    with_timeout(runtime.prepare(workload)).await.expect("prepare");
    with_timeout(runtime.start(workload.instance)).await.expect("start");
}

/// Waits for the exit of an instance, using hints, and returns its outcome.
pub async fn outcome(runtime: &dyn Runtime, instance: InstanceId) -> ExitOutcome {
    let mut hints = runtime.hints();
    let waiting = async {
        loop {
            hints.next().await.expect("the stream of hints never ends");
            if let Observed::Exited { outcome, .. } = observed(runtime, instance).await {
                return outcome;
            }
        }
    };
    with_timeout(waiting).await
}

/// Follows the output until this line appears.
pub async fn printed(runtime: &dyn Runtime, instance: InstanceId, wanted: &str) {
    let mut lines = runtime.logs(instance, FOLLOW).await.expect("logs");
    let waiting = async {
        while let Some(line) = lines.next().await {
            if line.expect("a line").line == wanted {
                return;
            }
        }
        panic!("the output ended without '{wanted}'");
    };
    with_timeout(waiting).await;
}

/// The requested output as text.
pub async fn texts(runtime: &dyn Runtime, instance: InstanceId, request: LogRequest) -> Vec<String> {
    let lines = lines(runtime, instance, request).await;
    lines.into_iter().map(|line| String::from_utf8_lossy(&line.line).into_owned()).collect()
}

/// The requested output.
pub async fn lines(runtime: &dyn Runtime, instance: InstanceId, request: LogRequest) -> Vec<LogLine> {
    let lines = runtime.logs(instance, request).await.expect("logs");
    with_timeout(lines.map(|line| line.expect("a line")).collect()).await
}

/// Starts an instance that runs until it is stopped.
pub async fn running(runtime: &dyn Runtime, make: Make<'_>) -> Workload {
    let mut workload = make(&["sh", "-c", "trap 'exit 0' TERM; echo ready; while :; do sleep 0.05; done"]);
    workload.environment.insert("GREETING".to_owned(), "hello".to_owned());
    launch(runtime, &workload).await;
    printed(runtime, workload.instance, "ready").await;
    workload
}

/// Stops and removes an instance.
pub async fn finish(runtime: &dyn Runtime, workload: &Workload) {
    runtime.stop(workload.instance, Span::seconds(30)).await.expect("stop");
    remove_completely(runtime, workload.instance).await;
}

async fn observed(runtime: &dyn Runtime, instance: InstanceId) -> Observed {
    runtime.inspect(instance).await.expect("inspect")
}

async fn remove_completely(runtime: &dyn Runtime, instance: InstanceId) {
    runtime.remove(instance).await.expect("remove");
    assert_eq!(observed(runtime, instance).await, Observed::Absent);
}

async fn with_timeout<T>(waiting: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, waiting).await.expect("timed out")
}
