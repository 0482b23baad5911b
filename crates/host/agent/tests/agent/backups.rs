//! Backups, and the freezes of their writers.

use std::fs;

use ring_proto::Wire as _;
use ring_proto::agent::v1::control_message::Message;
use ring_proto::agent::v1::volume_stream::{Backup, Restore, Work};
use ring_proto::agent::v1::{BackupRepository, StreamCancel};
use ring_runtime::{FakeCall, FakeExec, FakeScript, NativeHealth, NativeProbe, NativeVerdict, now};
use ring_types::{
    BackupLocation, BackupMode, BackupPolicy, CheckSpec, Goal, InstanceState, Span, Specification, StoredBackup, VolumeNote,
};

use crate::health::{calls, calls_more, command};
use crate::host::Host;
use crate::volumes::{WRITER, fails, folder, member, new_data, notes, open, succeeds, with_data};

const LONG: Span = Span::seconds(600);

fn repository(host: &Host) -> BackupRepository {
    let location = Some(BackupLocation::Folder { path: host.dir.path().display().to_string() }.to_wire());
    BackupRepository { location, path: "backups".into(), password: "random".into(), ..BackupRepository::default() }
}

fn back_up(host: &Host, stream: u64, mode: BackupMode, max_pause: Span) {
    let policy = Some(BackupPolicy { max_pause: Some(max_pause), ..BackupPolicy::new("disk".into(), mode) }.to_wire());
    let backup = Backup {
        origin: String::new(),
        content: String::new(),
        repository: Some(repository(host)),
        policy,
        deployment: "job".into(),
        check_part: 1,
        confirms: false,
    };
    open(host, stream, "data-0", Work::Backup(backup));
}

async fn stored(host: &Host, stream: u64) -> Vec<StoredBackup> {
    succeeds(host, stream).await;
    notes(host, stream)
        .into_iter()
        .filter_map(|note| if let VolumeNote::Backup(backup) = note { Some(backup) } else { None })
        .collect()
}

async fn list(host: &Host) -> Vec<StoredBackup> {
    open(host, 90, "data-0", Work::List(repository(host)));
    stored(host, 90).await
}

async fn restored(host: &Host, backup: &StoredBackup, file: &str) -> String {
    let restore = Restore { repository: Some(repository(host)), backup: backup.id.clone(), data: Some(new_data()) };
    open(host, 91, "copy", Work::Restore(restore));
    succeeds(host, 91).await;
    fs::read_to_string(folder(host, "copy").join(file)).unwrap()
}

/// A host whose backup waits between its passes, until the test releases the writer.
async fn frozen(max_pause: Span) -> Host {
    let host = with_data(member()).await;
    host.runtime.script_default(FakeScript { hold_freeze: true, ..FakeScript::default() });
    back_up(&host, 1, BackupMode::Pause, max_pause);
    host.poll("the freeze", || host.runtime.is_frozen(WRITER)).await;
    host
}

async fn thaws(host: &Host) {
    host.runtime.release(WRITER);
    host.poll("the thaw", || !host.runtime.is_frozen(WRITER)).await;
}

#[tokio::test]
async fn a_backup_without_the_confirmation_of_the_leader_deletes_no_older_one() {
    let host = with_data(member()).await;
    back_up(&host, 1, BackupMode::Live, LONG);
    let first = stored(&host, 1).await;
    let keep = ring_types::Retention { last: 1, ..ring_types::Retention::default() };
    let policy = Some(BackupPolicy { keep, ..BackupPolicy::new("disk".into(), BackupMode::Live) }.to_wire());
    open(
        &host,
        2,
        "data-0",
        Work::Backup(Backup { repository: Some(repository(&host)), policy, confirms: true, ..Backup::default() }),
    );
    host.poll("the stored backup", || notes(&host, 2).iter().any(|note| matches!(note, VolumeNote::Backup(_)))).await;
    let all = list(&host).await;
    assert_eq!((all.len(), &all[0].id), (2, &first[0].id));
}

#[tokio::test]
async fn a_pause_stores_the_changes_after_the_live_pass() {
    let host = frozen(LONG).await;
    fs::write(folder(&host, "data-0").join("page"), "later").unwrap();
    thaws(&host).await;
    let backups = stored(&host, 1).await;
    assert_eq!(backups[0].tags, ["mode=pause", "runtime=docker"]);
    assert_eq!(list(&host).await, backups);
    assert_eq!(restored(&host, &backups[0], "page").await, "later");
}

#[tokio::test]
async fn a_restarted_agent_retries_the_thaw() {
    let mut host = frozen(LONG).await;
    host.kill().await;
    host.runtime.set_problem(Some("down"));
    host.start();
    host.poll("failed thaws", || calls(&host, FakeCall::Thaw(WRITER)) > 2).await;
    host.runtime.set_problem(None);
    thaws(&host).await;
}

#[tokio::test]
async fn a_long_pause_fails_and_thaws() {
    let host = frozen(Span(1)).await;
    fails(&host, 1, "raise max_pause").await;
    thaws(&host).await;
    assert_eq!(list(&host).await, []);
}

#[tokio::test]
async fn a_cancelled_pause_thaws() {
    let host = frozen(LONG).await;
    host.plane.push(Message::StreamCancel(StreamCancel { stream: 1 }));
    back_up(&host, 2, BackupMode::Live, LONG);
    let live = stored(&host, 2).await;
    thaws(&host).await;
    assert_eq!(list(&host).await, live);
}

#[tokio::test]
async fn a_stop_during_the_pause_fails_the_backup() {
    let host = frozen(LONG).await;
    host.plane.set_goal(WRITER, Goal::Stop);
    host.plane.reaches(WRITER, InstanceState::Exited).await;
    thaws(&host).await;
    fails(&host, 1, "stopped during the pause").await;
    assert_eq!(list(&host).await, []);
}

#[tokio::test]
async fn a_pause_does_not_change_the_health() {
    let host = with_data(Specification { health_checks: vec![CheckSpec { threshold: 1, ..command() }], ..member() }).await;
    let reports = |verdict, code, at| {
        let probes = vec![NativeProbe { started_at: at, finished_at: at, code, output: String::new() }];
        let health = Some(NativeHealth { verdict, probes });
        host.runtime.script_default(FakeScript { health, hold_freeze: true, ..FakeScript::default() });
    };
    reports(NativeVerdict::Healthy, 0, now());
    host.plane.healthy(WRITER, |health| health.ready).await;
    back_up(&host, 1, BackupMode::Pause, LONG);
    host.poll("the freeze", || host.runtime.is_frozen(WRITER)).await;
    reports(NativeVerdict::Unhealthy, -1, now());
    thaws(&host).await;
    calls_more(&host, FakeCall::Health(WRITER), 2).await;
    // A check keeps the message of its first failure.
    reports(NativeVerdict::Unhealthy, 7, now() + LONG);
    host.plane.healthy(WRITER, |health| !health.ready).await;
    assert_eq!(host.plane.health(WRITER).last().unwrap().failing[0].message, "exit code 7");
}

#[tokio::test]
async fn only_a_successful_dump_becomes_a_backup() {
    let host = with_data(member()).await;
    let dump = |stream, code, output: &str| {
        host.runtime.script_default(FakeScript { exec: FakeExec::Exits(code, output.into()), ..FakeScript::default() });
        back_up(&host, stream, BackupMode::Dump, LONG);
    };
    dump(1, 3, "half");
    fails(&host, 1, "code 3").await;
    dump(2, 0, "");
    fails(&host, 2, "no output").await;
    assert_eq!(list(&host).await, []);
    dump(3, 0, "rows");
    assert_eq!(restored(&host, &stored(&host, 3).await[0], BackupPolicy::DUMP_FILE).await, "rows");
}
