//! Ended jobs leave their runtime, and keep their output.

use std::time::Duration;

use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::question::About;
use ring_proto::agent::v1::{LogCredit, LogStart};
use ring_runtime::{FakeCall, FakeScript, LogSource, Observed};
use ring_types::{ExitOutcome, Goal, InstanceId, InstanceState};

use crate::archive::{ask, files, running, search, selection};
use crate::host::Host;
use crate::logs::{start, texts};

async fn host() -> Host {
    let mut host = Host::new().await;
    host.clearing_delay = Duration::from_millis(5);
    host.start();
    host.plane.wait("the first session", |state| state.sessions > 0).await;
    host
}

async fn end(host: &Host, instance: InstanceId) {
    host.runtime.finish(instance, ExitOutcome::Code(3));
    host.records(instance, |record| record.reported == Some(InstanceState::Exited)).await;
}

async fn cleared(host: &Host, instance: InstanceId) {
    host.poll("the removal", || host.runtime.observed(instance) == Observed::Absent).await;
}

/// Jobs take turns, so the agent has decided about all earlier ones afterwards.
async fn clear_silent_job(host: &Host) -> InstanceId {
    let instance = host.plane.assign(9);
    host.plane.reaches(instance, InstanceState::Running).await;
    end(host, instance).await;
    cleared(host, instance).await;
    instance
}

async fn output(host: &Host, stream: u64) -> Vec<String> {
    host.plane.wait("the end of the stream", |state| state.log_ends.iter().any(|end| end.stream == stream)).await;
    assert!(host.plane.state().log_ends.iter().all(|end| end.error.is_empty() && !end.not_found));
    texts(host, stream)
}

async fn read(host: &Host, request: LogStart) -> Vec<String> {
    let stream = request.stream;
    host.plane.push(Message::LogStart(request));
    output(host, stream).await
}

#[tokio::test]
async fn the_output_stays_as_long_as_its_job() {
    let mut host = host().await;
    let instance = running(&host, 1, "one").await;
    host.runtime.print(instance, LogSource::Stderr, "two");
    end(&host, instance).await;
    cleared(&host, instance).await;
    let silent = clear_silent_job(&host).await;
    host.kill().await;
    let sessions = host.plane.state().sessions;
    host.start();
    host.plane.wait("another session", |state| state.sessions > sessions).await;

    ask(&host, About::DeleteLogs(selection())).await.unwrap();
    assert_eq!(read(&host, LogStart { follow: true, ..start(instance, 101) }).await, ["one", "two"]);
    assert_eq!(read(&host, LogStart { tail: Some(1), ..start(instance, 102) }).await, ["two"]);
    assert!(read(&host, LogStart { since_ms: Some(i64::MAX), ..start(instance, 103) }).await.is_empty());
    assert!(read(&host, start(silent, 104)).await.is_empty());
    assert_eq!(search(&host).await, ["one", "two"]);
    assert_eq!((host.plane.known(instance).state, host.runtime.starts(instance)), (InstanceState::Exited, 1));

    for deleted in [instance, silent] {
        host.plane.set_goal(deleted, Goal::Remove);
        host.plane.reaches(deleted, InstanceState::Removed).await;
    }
    assert_eq!((search(&host).await.len(), files(&host)), (2, 1));
    ask(&host, About::DeleteLogs(selection())).await.unwrap();
    assert_eq!(files(&host), 0);
}

#[tokio::test]
async fn the_file_of_a_forgotten_job_is_released() {
    let host = host().await;
    host.plane.forget(clear_silent_job(&host).await);
    host.poll("an empty archive", || files(&host) == 0).await;
}

#[tokio::test]
async fn a_job_with_an_anonymous_volume_keeps_its_container() {
    let host = host().await;
    host.runtime.script_default(FakeScript { image_volumes: vec!["/data".to_owned()], ..FakeScript::default() });
    let instance = running(&host, 1, "result").await;
    end(&host, instance).await;
    host.runtime.script_default(FakeScript::default());
    clear_silent_job(&host).await;
    assert_ne!(host.runtime.observed(instance), Observed::Absent);
    assert_eq!(host.runtime.storage().len(), 1);
}

#[tokio::test]
async fn the_container_stays_until_the_copy_succeeds() {
    let host = host().await;
    let obstacle = host.dir.path().join("log-archive");
    std::fs::write(&obstacle, "").unwrap();
    let instance = running(&host, 1, "result").await;
    end(&host, instance).await;
    let copies = || host.runtime.calls().into_iter().filter(|call| *call == FakeCall::Logs(instance)).count();
    host.poll("a second copy", || copies() > 1).await;
    std::fs::remove_file(obstacle).unwrap();
    cleared(&host, instance).await;
    assert_eq!(read(&host, start(instance, 1)).await, ["result"]);
}

#[tokio::test]
async fn a_slow_reader_delays_the_removal() {
    let host = host().await;
    let instance = running(&host, 1, "first").await;
    host.plane.push(Message::LogStart(LogStart { follow: true, window: 1, ..start(instance, 1) }));
    host.plane.wait("the first line", |state| state.log_lines.contains_key(&1)).await;
    host.runtime.print(instance, LogSource::Stdout, "second");
    end(&host, instance).await;
    clear_silent_job(&host).await;
    assert_ne!(host.runtime.observed(instance), Observed::Absent);
    host.plane.push(Message::LogCredit(LogCredit { stream: 1, messages: 9 }));
    assert_eq!(output(&host, 1).await, ["first", "second"]);
    cleared(&host, instance).await;
}
