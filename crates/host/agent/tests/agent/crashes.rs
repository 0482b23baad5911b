//! Crashes of the agent. Its runtime and its ledger survive.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use ring_runtime::{FakeCall, FakeScript, Observed};
use ring_types::{ExitOutcome, InstanceState, UnknownExit};

use crate::host::Host;

#[tokio::test]
async fn a_job_that_ends_while_the_agent_is_dead_keeps_its_code() {
    let mut host = Host::connected().await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.kill().await;
    host.runtime.finish(instance, ExitOutcome::Code(7));
    host.start();
    host.plane.reaches(instance, InstanceState::Exited).await;
    assert_eq!(host.plane.known(instance).outcome, Some(ExitOutcome::Code(7)));
    assert_eq!(host.runtime.starts(instance), 1);
}

#[tokio::test]
async fn an_unreported_exit_is_reported_after_a_restart() {
    let mut host = Host::connected().await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.plane.close();
    host.runtime.finish(instance, ExitOutcome::Code(7));
    // The container may be removed after its exit is in the ledger.
    host.records(instance, |record| record.phase == ring_agent::Phase::Exited).await;
    host.kill().await;
    host.runtime.vanish(instance);
    host.plane.open();
    host.start();
    host.plane.reaches(instance, InstanceState::Exited).await;
    assert_eq!(host.plane.known(instance).outcome, Some(ExitOutcome::Code(7)));
}

#[tokio::test]
async fn running_instances_are_adopted_without_a_control_node() {
    let mut host = Host::connected().await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.stop().await;
    assert!(matches!(host.runtime.observed(instance), Observed::Running { .. }), "stopping the agent stopped the instance");
    host.plane.close();
    let before = host.runtime.calls().len();
    host.start();
    let inspected = |call: &FakeCall| *call == FakeCall::Inspect(instance);
    host.calls_after(before, inspected).await;
    host.plane.open();
    host.plane.wait("a session of the new run", |state| state.sessions >= 2).await;
    let next = host.plane.assign(2);
    host.plane.reaches(next, InstanceState::Running).await;
    assert!(matches!(host.runtime.observed(instance), Observed::Running { .. }));
    assert_eq!(host.runtime.starts(instance), 1);
    assert!(!host.runtime.calls().iter().any(|call| matches!(call, FakeCall::Stop(..) | FakeCall::Remove(_))));
}

#[tokio::test]
async fn instances_deleted_during_downtime_are_removed() {
    let mut host = Host::connected().await;
    let (gone, kept) = (host.plane.assign(1), host.plane.assign(2));
    host.plane.reaches(gone, InstanceState::Running).await;
    host.plane.reaches(kept, InstanceState::Running).await;
    host.kill().await;
    host.plane.forget(gone);
    host.start();
    host.forgets(gone).await;
    assert_eq!(host.runtime.observed(gone), Observed::Absent);
    assert!(matches!(host.runtime.observed(kept), Observed::Running { .. }));
}

#[tokio::test]
async fn an_outdated_assignment_list_removes_no_instances() {
    let mut host = Host::connected().await;
    let instance = host.plane.assign(1);
    host.plane.reaches(instance, InstanceState::Running).await;
    host.kill().await;
    host.plane.state().faults.stale_complete_set = true;
    host.start();
    host.plane.wait("a session with the stale set", |state| state.sessions >= 2).await;
    let next = host.plane.assign(2);
    host.plane.reaches(next, InstanceState::Running).await;
    assert!(matches!(host.runtime.observed(instance), Observed::Running { .. }));
    host.runtime.finish(instance, ExitOutcome::Code(0));
    host.plane.reaches(instance, InstanceState::Exited).await;
}

#[tokio::test]
async fn a_wiped_ledger_leads_to_adoption_or_an_unknown_exit() {
    let mut host = Host::connected().await;
    let (adopted, lost) = (host.plane.assign(1), host.plane.assign(2));
    host.plane.reaches(adopted, InstanceState::Running).await;
    host.plane.reaches(lost, InstanceState::Running).await;
    host.kill().await;
    std::fs::remove_file(host.dir.path().join("ledger")).unwrap();
    host.runtime.vanish(lost);
    host.start();
    host.plane.reaches(lost, InstanceState::Exited).await;
    assert_eq!(host.plane.known(lost).outcome, Some(ExitOutcome::Unknown(UnknownExit::LedgerLost)));
    host.runtime.finish(adopted, ExitOutcome::Code(5));
    host.plane.reaches(adopted, InstanceState::Exited).await;
    assert_eq!(host.plane.known(adopted).outcome, Some(ExitOutcome::Code(5)));
    assert_eq!((host.runtime.starts(adopted), host.runtime.starts(lost)), (1, 1));
}

#[tokio::test]
async fn a_crash_during_preparation_or_start_causes_no_second_start() {
    for hold_prepare in [true, false] {
        let mut host = Host::connected().await;
        host.runtime.script_default(FakeScript { hold_prepare, hold_start: !hold_prepare, ..FakeScript::default() });
        let instance = host.plane.assign(1);
        let held = if hold_prepare { FakeCall::Prepare(instance) } else { FakeCall::Start(instance) };
        host.runtime.called(|call| *call == held).await;
        host.kill().await;
        host.runtime.release(instance);
        host.start();
        host.plane.reaches(instance, InstanceState::Running).await;
        assert_eq!(host.runtime.starts(instance), 1);
    }
}

/// Kills the agent at random moments and loses claims and reports in between. The seed is in the failure messages.
#[tokio::test]
async fn killed_at_any_moment_every_job_starts_once_and_ends_with_its_code() {
    for seed in 0..6 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut host = Host::connected().await;
        let instances: Vec<_> = (1..=8).map(|number| host.plane.assign(number)).collect();
        for _ in 0..15 {
            {
                let mut state = host.plane.state();
                state.faults.lose_claim_replies = random.random_range(0..2);
                state.faults.lose_report_replies = random.random_range(0..2);
            }
            // A random moment for the kill.
            tokio::time::sleep(Duration::from_micros(random.random_range(0..15_000))).await;
            host.kill().await;
            let instance = instances[random.random_range(0..instances.len())];
            host.runtime.finish(instance, ExitOutcome::Code(7));
            host.start();
        }
        for instance in instances {
            host.runtime.started(instance).await;
            host.runtime.finish(instance, ExitOutcome::Code(7));
            host.plane.reaches(instance, InstanceState::Exited).await;
            assert_eq!(host.plane.known(instance).outcome, Some(ExitOutcome::Code(7)), "seed {seed}");
            assert_eq!(host.runtime.starts(instance), 1, "seed {seed}");
        }
    }
}
