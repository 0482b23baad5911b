//! Conformance cases for the options of the main process.

use std::sync::Arc;

use ring_types::{ExitOutcome, Obstacle, ProcessOptions, RuntimeKind, Span};

use super::exec::run;
use super::{FOLLOW, Make, finish, launch, lines, outcome, printed, texts};
use crate::{LogRequest, Runtime, RuntimeErrorKind, Workload};

/// Runs the cases that the runtime supports.
pub async fn check(runtime: &dyn Runtime, make: Make<'_>) {
    user_directory_and_signal(runtime, make).await;
    unknown_user(runtime, make).await;
    if runtime.kind() != RuntimeKind::Process {
        entrypoint_and_hostname(runtime, make).await;
    }
    if matches!(runtime.kind(), RuntimeKind::Docker | RuntimeKind::Podman) {
        terminal_output(runtime, make).await;
    }
}

fn with(make: Make<'_>, command: &[&str], process: ProcessOptions) -> Workload {
    let mut workload = make(command);
    Arc::make_mut(&mut workload.spec).process = process;
    workload
}

/// Each driver has its own wording, so only the obstacle can tell the leader that a retry is useless.
async fn unknown_user(runtime: &dyn Runtime, make: Make<'_>) {
    for user in ["nobody-has-this-name", "0:nobody-has-this-name"] {
        let workload = with(make, &["true"], ProcessOptions { user: Some(user.to_owned()), ..ProcessOptions::default() });
        let refused = match runtime.prepare(&workload).await {
            Ok(_) => runtime.start(workload.instance).await.expect_err("an unknown user must prevent the start"),
            Err(refused) => refused,
        };
        assert!(matches!(refused.kind, RuntimeErrorKind::Start(_)), "{refused:?}");
        assert_eq!(refused.obstacle, Obstacle::UnknownUser, "{refused}");
        runtime.remove(workload.instance).await.expect("remove");
    }
}

/// The process and its commands have the user and the directory. A stop sends the chosen signal.
async fn user_directory_and_signal(runtime: &dyn Runtime, make: Make<'_>) {
    const SHOW: &str = "echo $(id -u):$(id -g) $(pwd)";
    let own = (rustix::process::geteuid(), rustix::process::getegid());
    let user = if own.0.is_root() { "65534:7".to_owned() } else { format!("{}:{}", own.0.as_raw(), own.1.as_raw()) };
    let expected = format!("{user} /proc");
    let (user, working_dir, stop_signal) = (Some(user), Some("/proc".to_owned()), Some("SIGUSR1".to_owned()));
    let script = format!("trap 'exit 6' USR1; {SHOW}; echo ready; while :; do sleep 0.05; done");
    let workload =
        with(make, &["sh", "-c", &script], ProcessOptions { user, working_dir, stop_signal, ..ProcessOptions::default() });
    launch(runtime, &workload).await;
    printed(runtime, workload.instance, "ready").await;
    assert_eq!(run(runtime, workload.instance, &["sh", "-c", SHOW]).await.0.trim(), expected);
    runtime.stop(workload.instance, Span::seconds(30)).await.expect("stop");
    assert_eq!(outcome(runtime, workload.instance).await, ExitOutcome::Code(6));
    assert_eq!(texts(runtime, workload.instance, FOLLOW).await[0], expected);
    finish(runtime, &workload).await;
}

/// The command becomes the arguments of the entrypoint.
async fn entrypoint_and_hostname(runtime: &dyn Runtime, make: Make<'_>) {
    let (entrypoint, hostname) = (Some(vec!["sh".to_owned(), "-c".to_owned()]), Some("db.shop".to_owned()));
    let workload =
        with(make, &["cat /proc/sys/kernel/hostname"], ProcessOptions { entrypoint, hostname, ..ProcessOptions::default() });
    launch(runtime, &workload).await;
    assert_eq!(texts(runtime, workload.instance, FOLLOW).await, ["db.shop"]);
    finish(runtime, &workload).await;
}

/// The output of a terminal has no carriage returns, and long lines contain no times of the engine.
async fn terminal_output(runtime: &dyn Runtime, make: Make<'_>) {
    let script = "test -t 1 && echo terminal >&2; printf '%040000d\\n' 7; echo; printf end";
    let workload = with(make, &["sh", "-c", script], ProcessOptions { tty: true, stdin_open: true, ..ProcessOptions::default() });
    launch(runtime, &workload).await;
    for request in [FOLLOW, LogRequest::default(), LogRequest { tail: Some(100), ..LogRequest::default() }] {
        let mut text = String::new();
        for part in lines(runtime, workload.instance, request).await {
            text += &String::from_utf8_lossy(&part.line);
            text.extend((!part.partial).then_some('\n'));
        }
        assert_eq!(text.replace(&"0".repeat(39_999), "zeros").trim_end(), "terminal\nzeros7\n\nend", "{request:?}");
    }
    finish(runtime, &workload).await;
}
