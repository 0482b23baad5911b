//! Images of instances: digests and the permission to start.

use std::time::Duration;

use ring_runtime::{FakeCall, FakeScript};
use ring_types::{ExitOutcome, Goal, InstanceId, InstanceState, StartFailure};

use crate::host::{Host, job};

async fn host() -> Host {
    let mut host = Host::new().await;
    host.start();
    host
}

fn finds(digest: &str) -> FakeScript {
    FakeScript { image_digest: Some(digest.to_owned()), ..FakeScript::default() }
}

/// The digest with which an instance was created.
fn made_with(host: &Host, instance: InstanceId) -> Option<String> {
    host.runtime.workload(instance).unwrap().image_digest
}

fn prepared(host: &Host, instance: InstanceId) -> usize {
    host.runtime.calls().iter().filter(|call| **call == FakeCall::Prepare(instance)).count()
}

#[tokio::test]
async fn all_instances_use_the_first_digest() {
    let host = host().await;
    host.runtime.script_default(finds("sha256:one"));
    let first = host.plane.assign(1);
    host.plane.reaches(first, InstanceState::Running).await;
    assert_eq!(prepared(&host, first), 1, "the digest that the instance found becomes the recorded one");
    // The tag now refers to another image.
    host.runtime.script_default(finds("sha256:two"));
    let second = host.plane.assign(2);
    host.plane.reaches(second, InstanceState::Running).await;
    assert_eq!(made_with(&host, second).as_deref(), Some("sha256:one"));
    let state = host.plane.state();
    let told: Vec<_> = state.reports.iter().map(|report| (report.instance, report.state)).collect();
    let expected = [(first, InstanceState::Preparing), (first, InstanceState::Running), (second, InstanceState::Running)];
    assert_eq!(told, expected, "only the first instance sends an additional report");
}

#[tokio::test]
async fn an_instance_prepared_with_another_image_is_recreated() {
    let host = host().await;
    let (slow, quick) = (InstanceId(uuid::Uuid::from_u128(1)), InstanceId(uuid::Uuid::from_u128(2)));
    host.runtime.script(slow, FakeScript { hold_prepare: true, ..finds("sha256:old") });
    host.runtime.script(quick, finds("sha256:new"));
    host.plane.assign(1);
    host.runtime.called(|call| *call == FakeCall::Prepare(slow)).await;
    host.plane.assign(2);
    host.plane.reaches(quick, InstanceState::Running).await;
    host.runtime.release(slow);
    host.plane.reaches(slow, InstanceState::Running).await;
    assert_eq!((made_with(&host, slow).as_deref(), prepared(&host, slow)), (Some("sha256:new"), 2));
    assert_eq!(host.runtime.starts(slow), 1);
}

#[tokio::test]
async fn a_local_image_starts_immediately() {
    let host = host().await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    assert_eq!(host.plane.state().reports[0].state, InstanceState::Running);
}

#[tokio::test]
async fn an_instance_on_hold_is_prepared_and_starts_when_it_is_released() {
    let mut host = host().await;
    host.runtime.script_default(finds("sha256:one"));
    let instance = host.plane.assign_on_hold(1, true);
    let prepared = |state: &crate::plane::State| state.reports.iter().filter(|report| report.prepared).count();
    host.plane.wait("the preparation", |state| prepared(state) == 1).await;
    assert_eq!(host.plane.known(instance).state, InstanceState::Preparing);
    host.kill().await;
    host.start();
    host.plane.wait("the report of the new run", |state| prepared(state) == 2).await;
    assert_eq!(host.runtime.starts(instance), 0);
    host.plane.release(instance);
    host.plane.reaches(instance, InstanceState::Running).await;
    assert_eq!(host.runtime.starts(instance), 1);
}

#[tokio::test]
async fn an_instance_on_hold_is_removed_without_a_start() {
    let host = host().await;
    let instance = host.plane.assign_on_hold(1, true);
    host.plane.wait("the preparation", |state| state.reports.iter().any(|report| report.prepared)).await;
    host.plane.set_goal(instance, Goal::Remove);
    host.plane.reaches(instance, InstanceState::Removed).await;
    let outcome = host.plane.known(instance).outcome;
    assert!(matches!(outcome, Some(ExitOutcome::NotStarted { cause: StartFailure::Cancelled, .. })), "{outcome:?}");
    assert_eq!(host.runtime.starts(instance), 0);
}

#[tokio::test]
async fn a_process_that_ends_at_once_is_never_reported_as_running() {
    let mut host = Host::of(job()).await;
    host.settle = Duration::from_hours(1);
    host.start();
    let instance = host.plane.assign(1);
    host.runtime.started(instance).await;
    host.records(instance, |record| record.phase == ring_agent::Phase::Started).await;
    host.runtime.finish(instance, ExitOutcome::Code(1));
    host.plane.reaches(instance, InstanceState::Exited).await;
    let told: Vec<_> = host.plane.state().reports.iter().map(|report| report.state).collect();
    assert_eq!(told, [InstanceState::Exited]);
}
