//! Tests restarts of the agent at every stage of an instance.

use std::pin::Pin;
use std::sync::Arc;

use ring_guest::{Hello, ToHost, VERSION, WorkloadState};
use ring_runtime::conformance::exec::run;
use ring_runtime::{Observed, Runtime};
use ring_types::{ExitOutcome, Span, UnknownExit};

use super::guest::SimulatedGuest;
use super::world::{Boots, FOLLOW, FOREVER, World, can_boot, launch, outcome, printed, swept, texts, until, within};

const LOST: ExitOutcome = ExitOutcome::Unknown(UnknownExit::VmLost);

#[tokio::test(flavor = "multi_thread")]
async fn a_prepared_instance_starts_after_an_agent_restart() {
    let world = World::new(Boots::Nobody);
    let mut job = world.shell("true");
    job.environment.insert("KEY".to_owned(), "hunter-2".to_owned());
    world.open().await.prepare(&job).await.unwrap();
    let next = Arc::new(world.open().await);
    assert_eq!(next.inspect(job.instance).await.unwrap(), Observed::Created);
    let starting = tokio::spawn({
        let next = Arc::clone(&next);
        async move { next.start(job.instance).await }
    });
    let (mut guest, _) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Waiting).await;
    let order = guest.receive_workload().await;
    assert!(order.env.contains(&("KEY".to_owned(), "hunter-2".to_owned())));
    let grep = std::process::Command::new("grep").args(["-rl", "hunter-2"]).arg(world.dir.path()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&grep.stdout), "", "a secret was written to disk");
    guest.report_started().await;
    within(starting).await.unwrap().unwrap();
    assert!(matches!(next.inspect(job.instance).await.unwrap(), Observed::Running { .. }));
    next.stop(job.instance, Span::ZERO).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_freeze_waits_for_the_flush_also_after_a_lost_connection() {
    let world = World::new(Boots::Nobody);
    let (job, runtime) = (world.shell("true"), world.open().await);
    runtime.prepare(&job).await.unwrap();
    let boot = async {
        let (mut guest, _) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Waiting).await;
        guest.receive_workload().await;
        guest.report_started().await;
        guest
    };
    let (started, mut first) = tokio::join!(runtime.start(job.instance), boot);
    started.unwrap();
    let answer = async {
        assert_eq!(first.receive().await, Some(ring_guest::ToGuest::Flush));
        drop(first);
        let (mut second, _) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Started).await;
        assert_eq!(second.receive().await, Some(ring_guest::ToGuest::Flush));
        second.send(&ToHost::Flushed).await;
        second
    };
    let (frozen, _guest) = tokio::join!(runtime.freeze(job.instance), answer);
    frozen.unwrap();
    runtime.stop(job.instance, Span::ZERO).await.unwrap();
}

/// The VMM is running, but the guest has not connected. So nothing was executed, and the boot is repeated.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_boot_is_repeated() {
    let world = World::new(Boots::Nobody);
    let job = world.shell("true");
    let first = world.open().await;
    first.prepare(&job).await.unwrap();
    // The start is interrupted before the guest connects.
    let _ = tokio::time::timeout(std::time::Duration::from_millis(300), first.start(job.instance)).await;
    drop(first);
    let second = Arc::new(world.open().await);
    assert_eq!(second.inspect(job.instance).await.unwrap(), Observed::Created);
    world.assert_swept(job.instance);
    let starting = tokio::spawn({
        let second = Arc::clone(&second);
        async move { second.start(job.instance).await }
    });
    let (mut guest, _) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Waiting).await;
    guest.receive_workload().await;
    guest.report_started().await;
    within(starting).await.unwrap().unwrap();
    guest.report_exit(3).await;
    guest.wait_exit_acknowledged().await;
    assert_eq!(outcome(&second, job.instance).await, ExitOutcome::Code(3));
}

/// Starts a workload in a simulated guest.
fn started<'a>(
    world: &'a World,
    job: &'a ring_runtime::Workload,
) -> Pin<Box<impl Future<Output = (ring_runtime_vm::VmRuntime, SimulatedGuest)> + 'a>> {
    Box::pin(start_played(world, job))
}

async fn start_played(world: &World, job: &ring_runtime::Workload) -> (ring_runtime_vm::VmRuntime, SimulatedGuest) {
    let runtime = world.open().await;
    runtime.prepare(job).await.unwrap();
    let starting = runtime.start(job.instance);
    let playing = async {
        let (mut guest, _) = SimulatedGuest::connect_and_greet(world, job.instance, "a", WorkloadState::Waiting).await;
        guest.receive_workload().await;
        guest.report_started().await;
        guest
    };
    let (started, guest) = within(Box::pin(async { tokio::join!(starting, playing) })).await;
    started.unwrap();
    (runtime, guest)
}

/// The agent is killed after it has sent the workload. Only the same boot of the guest may receive it again.
#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_start_request_is_sent_only_to_the_same_guest() {
    for (boot, state) in [("a", WorkloadState::Waiting), ("a", WorkloadState::Started), ("b", WorkloadState::Waiting)] {
        let world = World::new(Boots::Nobody);
        let job = world.shell("true");
        let first = world.open().await;
        first.prepare(&job).await.unwrap();
        let playing = async {
            let (mut guest, _) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Waiting).await;
            guest.receive_workload().await;
        };
        // The guest has received its workload, but the agent does not receive the confirmation.
        tokio::select! {
            _ = first.start(job.instance) => panic!("the workload started without the guest"),
            () = playing => {}
        }
        drop(first);
        let second = world.open().await;
        let mut guest = SimulatedGuest::connect(&world, job.instance).await;
        guest.send(&ToHost::Hello(Hello { version: VERSION, boot: boot.to_owned(), state })).await;
        if boot == "b" {
            assert_eq!(outcome(&second, job.instance).await, LOST);
            assert_eq!(guest.receive().await, None, "another guest received a message");
            second.start(job.instance).await.unwrap();
            swept(&world, &second, job.instance).await;
            continue;
        }
        assert!(matches!(guest.receive().await, Some(ring_guest::ToGuest::Welcome(_))));
        if state == WorkloadState::Waiting {
            guest.receive_workload().await;
        }
        guest.report_started().await;
        until(&second, job.instance, |observed| matches!(observed, Observed::Running { .. })).await;
        guest.report_exit(0).await;
        guest.wait_exit_acknowledged().await;
        assert_eq!(outcome(&second, job.instance).await, ExitOutcome::Code(0));
    }
}

/// The workload ends while no agent is running. The next agent must store the exit before it acknowledges it.
#[tokio::test(flavor = "multi_thread")]
async fn an_exit_during_agent_downtime_is_reported_after_the_restart() {
    let world = World::new(Boots::Nobody);
    let job = world.shell("true");
    let (first, guest) = started(&world, &job).await;
    drop((first, guest));
    let second = world.open().await;
    let (mut guest, _) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Ended).await;
    guest.report_started().await;
    guest.report_exit(42).await;
    guest.wait_exit_acknowledged().await;
    assert_eq!(world.record(job.instance, "exit")["outcome"]["code"], 42, "the exit was acknowledged before it was stored");
    assert_eq!(outcome(&second, job.instance).await, ExitOutcome::Code(42));
    swept(&world, &second, job.instance).await;
    second.remove(job.instance).await.unwrap();
    assert!(!world.file(job.instance, "").exists());
}

/// The agent is killed after it has stored the exit, and before it has acknowledged it.
#[tokio::test(flavor = "multi_thread")]
async fn a_recorded_exit_is_not_requested_again() {
    let world = World::new(Boots::Nobody);
    let job = world.shell("true");
    let (first, guest) = started(&world, &job).await;
    drop((first, guest));
    let exit = serde_json::json!({ "outcome": { "code": 9 }, "started_at": null, "finished_at": "2026-01-01T00:00:00Z" });
    std::fs::write(world.file(job.instance, "exit"), exit.to_string()).unwrap();
    let second = world.open().await;
    assert!(matches!(second.inspect(job.instance).await.unwrap(), Observed::Exited { outcome: ExitOutcome::Code(9), .. }));
    world.assert_swept(job.instance);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_byte_of_output_is_in_the_log_once() {
    let world = World::new(Boots::Nobody);
    let job = world.shell("true");
    let (first, mut guest) = started(&world, &job).await;
    guest.print(0, "one\ntwo\nhal").await;
    guest.wait_acknowledged(8).await;
    drop((first, guest));
    let second = world.open().await;
    let (mut guest, welcome) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Started).await;
    assert_eq!(welcome.offset, 8);
    guest.report_started().await;
    // The guest has not received the acknowledgement.
    guest.print(4, "two\nhalf\n").await;
    guest.wait_acknowledged(13).await;
    guest.report_exit(0).await;
    guest.wait_exit_acknowledged().await;
    assert_eq!(texts(&second, job.instance, FOLLOW).await, ["one", "two", "half"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_is_disconnected_after_invalid_data_and_may_reconnect() {
    let world = World::new(Boots::Nobody);
    let job = world.shell("true");
    let (runtime, mut guest) = started(&world, &job).await;
    // An unexpected message, a message before `Hello`, and another protocol version.
    guest.send(&ToHost::ExecExited { id: 5, code: 1 }).await;
    for nonsense in [
        ToHost::Started { pid: 1, at: 1 },
        ToHost::Hello(Hello { version: VERSION + 1, boot: "a".to_owned(), state: WorkloadState::Started }),
    ] {
        let mut bad = SimulatedGuest::connect(&world, job.instance).await;
        bad.send(&nonsense).await;
        assert_eq!(bad.receive().await, None, "the host replied to {nonsense:?}");
    }
    let (mut guest, _) = SimulatedGuest::connect_and_greet(&world, job.instance, "a", WorkloadState::Ended).await;
    guest.report_exit(0).await;
    guest.wait_exit_acknowledged().await;
    assert_eq!(outcome(&runtime, job.instance).await, ExitOutcome::Code(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guest_that_has_not_come_up_was_not_started() {
    let mut world = World::new(Boots::Nobody);
    world.config.timeouts.guest = std::time::Duration::from_millis(500);
    let job = world.shell("true");
    let runtime = world.open().await;
    runtime.prepare(&job).await.unwrap();
    let error = within(runtime.start(job.instance)).await.unwrap_err();
    assert!(error.message.contains("did not start within"), "{error}");
    assert!(!error.retryable());
    assert_eq!(runtime.inspect(job.instance).await.unwrap(), Observed::Created);
    world.assert_swept(job.instance);
}

/// Uses the real init. The workload writes output and ends while no agent is running.
#[tokio::test(flavor = "multi_thread")]
async fn an_adopted_instance_supports_logs_exec_and_exit() {
    if !can_boot() {
        return;
    }
    let world = World::new(Boots::Init);
    let job = world.shell("trap 'echo bye; exit 6' TERM; i=0; while :; do i=$((i+1)); echo $i; sleep 0.01; done");
    let first = world.open().await;
    launch(&first, &job).await;
    printed(&first, job.instance, "5").await;
    drop(first);
    let second = world.open().await;
    assert!(matches!(second.inspect(job.instance).await.unwrap(), Observed::Running { .. }));
    assert_eq!(run(&second, job.instance, &["echo", "still here"]).await, ("still here\n".to_owned(), String::new(), 0));
    assert!(second.stats(job.instance).await.unwrap().memory.0 > 0);
    drop(second);
    let third = world.open().await;
    third.stop(job.instance, Span::seconds(20)).await.unwrap();
    assert_eq!(outcome(&third, job.instance).await, ExitOutcome::Code(6));
    let told = texts(&third, job.instance, FOLLOW).await;
    let counted = told.len() - 1;
    let expected: Vec<String> = (1..=counted).map(|i| i.to_string()).chain(["bye".to_owned()]).collect();
    assert_eq!(told, expected, "a line is missing or repeated");
    swept(&world, &third, job.instance).await;
}

/// The agent is killed while it stops the instances.
#[tokio::test(flavor = "multi_thread")]
async fn the_next_agent_completes_an_interrupted_stop() {
    if !can_boot() {
        return;
    }
    let world = World::new(Boots::Init);
    let job = world.shell(FOREVER);
    let deaf = world.shell("trap '' TERM; echo ready; while :; do sleep 0.05; done");
    let first = world.open().await;
    for workload in [&job, &deaf] {
        launch(&first, workload).await;
        printed(&first, workload.instance, "ready").await;
    }
    let cut = std::time::Duration::from_millis(200);
    let stopping =
        async { tokio::join!(first.stop(job.instance, Span::seconds(60)), first.stop(deaf.instance, Span::seconds(60))) };
    let _ = tokio::time::timeout(cut, stopping).await;
    drop(first);
    let second = world.open().await;
    second.stop(job.instance, Span::seconds(20)).await.unwrap();
    assert_eq!(outcome(&second, job.instance).await, ExitOutcome::Code(4));
    second.stop(deaf.instance, Span::ZERO).await.unwrap();
    assert_eq!(outcome(&second, deaf.instance).await, ExitOutcome::Signal { signal: 9, oom_killed: false });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_reboot_loses_running_instances() {
    let world = World::new(Boots::Nobody);
    let job = world.shell("true");
    let (first, guest) = started(&world, &job).await;
    drop((first, guest));
    let mut starting = world.record(job.instance, "starting");
    starting["boot"] = "another".into();
    std::fs::write(world.file(job.instance, "starting"), starting.to_string()).unwrap();
    let second = world.open().await;
    assert_eq!(outcome(&second, job.instance).await, ExitOutcome::Unknown(UnknownExit::HostRestarted));
    second.start(job.instance).await.unwrap();
    assert_eq!(outcome(&second, job.instance).await, ExitOutcome::Unknown(UnknownExit::HostRestarted));
}
