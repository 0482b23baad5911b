//! Table tests of single decisions.

use std::sync::Arc;

use ring_runtime::{Observed, Prepared};
use ring_types::{
    DeploymentId, ExitOutcome, ExitStatus, Generation, Goal, Health, InstanceId, InstanceState, Kind, Name, NodeId, Revision,
    RuntimeKind, Span, Specification, StartFailure, Timestamp, UnknownExit,
};
use uuid::Uuid;

use super::{Claim, Durability, InstanceFacts, RunState, Step, next_step};
use crate::instance::desired::{Assignment, Desired};
use crate::instance::record::{Phase, Record};

const NOW: Timestamp = Timestamp(50_000);
const SINCE_BOOT: Span = Span(50_000);
const BOOT: &str = "boot-a";

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// An assignment of the test instance.
pub(crate) fn assignment(state: InstanceState, goal: Goal) -> Assignment {
    Assignment {
        instance: InstanceId(Uuid::from_u128(1)),
        deployment: DeploymentId(Uuid::from_u128(2)),
        generation: Generation(1 + goal as u64),
        revision: Revision(10),
        spec: Arc::new(Specification::new(name("ns"), name("job"), Kind::Job, RuntimeKind::Docker, "job:1")),
        goal,
        state,
        shutdown_delay: Span::ZERO,
        exact_image: false,
        image_digest: None,
        hold: false,
        slot: 0,
        gpus: Vec::new(),
        network_address: None,
        host_suffix: None,
        holds_files: false,
        file_sources: Vec::new(),
    }
}

/// A record of the test instance in `phase`.
pub(crate) fn record(phase: Phase) -> Record {
    let started = phase >= Phase::Starting;
    let exit =
        ExitStatus { outcome: ExitOutcome::Code(7), started_at: Some(Timestamp(1)), finished_at: Timestamp(2), node: node() };
    Record {
        deployment: DeploymentId(Uuid::from_u128(2)),
        runtime: RuntimeKind::Docker,
        generation: Generation(1),
        revision: Revision(10),
        stop_grace: Span::seconds(10),
        phase,
        host_boot: if started { BOOT.into() } else { String::new() },
        image_digest: None,
        address: None,
        started_at: (phase >= Phase::Started).then_some(Timestamp(1)),
        exit: (phase >= Phase::Exited).then_some(exit),
        reported: None,
        health: None,
        stop_on_disconnect: None,
        may_end: false,
        cut_off: false,
        job: true,
        volumes: ring_runtime::AnonymousVolumes::new(),
        process: None,
        lost_files: None,
        lost_output: false,
        obstacle: None,
        interruption: None,
        attached: false,
    }
}

fn node() -> NodeId {
    NodeId(Uuid::from_u128(3))
}

fn running() -> Observed {
    Observed::Running { started_at: Timestamp(1), address: None }
}

fn ended() -> Observed {
    Observed::Exited { outcome: ExitOutcome::Code(7), started_at: Some(Timestamp(1)), finished_at: Timestamp(2) }
}

/// Short text of a step for the tables.
fn words(step: &Step) -> String {
    match step {
        Step::Write(record, durability) => {
            let exit = record.exit.as_ref().map(|exit| match &exit.outcome {
                ExitOutcome::Code(code) => format!(" code {code}"),
                ExitOutcome::Signal { signal, .. } => format!(" signal {signal}"),
                ExitOutcome::NotStarted { cause, .. } => format!(" not started: {cause}"),
                ExitOutcome::Unknown(reason) => format!(" unknown: {}", reason.as_str()),
                ExitOutcome::CommandError { code, .. } => format!(" command error {code}"),
            });
            let lazily = if *durability == Durability::Lazy { " lazily" } else { "" };
            format!("write {:?}{}{lazily}", record.phase, exit.unwrap_or_default())
        }
        Step::Report(report) if report.prepared => format!("report {} and prepared", report.state),
        Step::Report(report) => format!("report {}", report.state),
        Step::WaitFor(time) => format!("wait for {}", time.0),
        Step::Stop(grace) => format!("stop in {grace}"),
        other => format!("{other:?}").to_lowercase(),
    }
}

struct Case {
    desired: Desired,
    record: Option<Record>,
    observed: Option<Observed>,
    run_state: RunState,
    boot: &'static str,
    heartbeat_age: Span,
}

impl Case {
    fn is(&self, expected: &str) {
        let facts = InstanceFacts {
            node: node(),
            instance: InstanceId(Uuid::from_u128(1)),
            host_boot: self.boot,
            desired: &self.desired,
            record: self.record.as_ref(),
            observed: self.observed.as_ref(),
            run_state: &self.run_state,
            now: NOW,
            since_boot: SINCE_BOOT,
            heartbeat_age: self.heartbeat_age,
        };
        let step = next_step(&facts);
        assert_eq!(words(&step), expected, "desired {:?}, observed {:?}", self.desired, self.observed);
    }

    fn phase(mut self, phase: Phase) -> Self {
        self.record = Some(record(phase));
        self
    }

    fn sees(mut self, observed: Observed) -> Self {
        self.observed = Some(observed);
        self
    }

    fn with(mut self, change: impl FnOnce(&mut RunState)) -> Self {
        change(&mut self.run_state);
        self
    }

    fn granted(self) -> Self {
        self.with(|v| v.claim = Claim::Granted)
    }
}

fn desired(desired: Desired) -> Case {
    Case { desired, record: None, observed: None, run_state: RunState::default(), boot: BOOT, heartbeat_age: Span::ZERO }
}

fn run(state: InstanceState) -> Case {
    let mut assignment = assignment(state, Goal::Run);
    assignment.generation = Generation(1);
    desired(Desired::Assigned(assignment))
}

fn goal(goal: Goal, state: InstanceState) -> Case {
    let mut assignment = assignment(state, goal);
    // The same generation as in the record, so that the first step does not update it.
    assignment.generation = Generation(1);
    desired(Desired::Assigned(assignment))
}

use InstanceState::{Assigned, Claimed, Exited, Lost, Preparing, Removed, Running, Starting};

#[test]
fn normal_steps_lead_to_a_running_process() {
    run(Assigned).is("write Claiming");
    run(Assigned).phase(Phase::Claiming).is("askclaim");
    run(Assigned).phase(Phase::Claiming).with(|v| v.claim = Claim::Requested).is("wait");
    run(Assigned).phase(Phase::Claiming).granted().is("write Claimed lazily");
    run(Claimed).phase(Phase::Claimed).granted().is("prepare");
    run(Claimed).phase(Phase::Claimed).granted().with(|v| v.prepared = Some(Prepared::default())).is("write Starting");
    run(Claimed).phase(Phase::Starting).granted().is("inspect");
    run(Claimed).phase(Phase::Starting).granted().sees(Observed::Created).is("start");
    run(Claimed).phase(Phase::Starting).granted().sees(running()).is("write Started lazily");
    run(Claimed).phase(Phase::Started).sees(running()).is("report running");
    run(Claimed).phase(Phase::Started).sees(running()).with(|v| v.queued_state = Some(Running)).is("wait");
    run(Running).phase(Phase::Started).sees(running()).is("wait");
    run(Running).phase(Phase::Started).sees(running()).with(|v| v.committed_state = Some(Running)).is("write Started lazily");
}

#[test]
fn an_exit_is_recorded_before_it_is_reported() {
    run(Claimed).phase(Phase::Starting).granted().sees(ended()).is("write Exited code 7");
    run(Running).phase(Phase::Started).sees(ended()).is("write Exited code 7");
    run(Running).phase(Phase::Exited).is("report exited");
    run(Running).phase(Phase::Exited).with(|v| v.queued_state = Some(Exited)).is("wait");
    run(Exited).phase(Phase::Exited).is("wait");
    desired(Desired::Unknown).phase(Phase::Exited).is("report exited");
    run(Lost).phase(Phase::Exited).is("report exited");
}

#[test]
fn a_claim_is_requested_again_after_a_restart() {
    run(Claimed).phase(Phase::Claiming).is("askclaim");
    run(Claimed).phase(Phase::Claimed).is("askclaim");
    run(Preparing).phase(Phase::Claimed).is("askclaim");
    run(Claimed).phase(Phase::Starting).sees(Observed::Created).is("askclaim");
    run(Assigned).phase(Phase::Claiming).with(|v| v.claim = Claim::Rejected(Span(60_000))).is("wait for 10000");
    run(Assigned).phase(Phase::Claiming).with(|v| v.claim = Claim::Rejected(Span(50_000))).is("askclaim");
}

#[test]
fn a_disconnected_agent_keeps_instances_running_and_starts_none() {
    for phase in [Phase::Claiming, Phase::Claimed] {
        desired(Desired::Unknown).phase(phase).is("wait");
    }
    desired(Desired::Unknown).phase(Phase::Starting).sees(Observed::Created).is("wait");
    desired(Desired::Unknown).phase(Phase::Starting).sees(running()).is("write Started lazily");
    desired(Desired::Unknown).phase(Phase::Started).is("inspect");
    desired(Desired::Unknown).phase(Phase::Started).sees(ended()).is("write Exited code 7");
    desired(Desired::Unknown).sees(running()).is("wait");
}

#[test]
fn an_undeterminable_exit_is_reported_as_unknown() {
    run(Claimed).phase(Phase::Starting).sees(Observed::Absent).is("write Exited unknown: instance_vanished");
    run(Running).phase(Phase::Started).sees(Observed::Absent).is("write Exited unknown: instance_vanished");
    let mut rebooted = run(Running).phase(Phase::Started).sees(Observed::Absent);
    rebooted.boot = "boot-b";
    rebooted.is("write Exited unknown: host_restarted");
    assert_eq!(UnknownExit::LedgerLost.as_str(), "ledger_lost");
}

#[test]
fn a_lost_ledger_does_not_permit_a_start() {
    for state in [Claimed, Preparing, Starting, Running, Lost] {
        run(state).is("inspect");
        run(state).sees(Observed::Absent).is("write Exited unknown: ledger_lost");
        run(state).sees(running()).is("write Started lazily");
        run(state).sees(ended()).is("write Exited code 7");
    }
    run(Claimed).sees(Observed::Created).is("write Claiming");
    run(Running).sees(Observed::Created).is("write Exited unknown: ledger_lost");
    run(Exited).sees(Observed::Absent).is("wait");
    goal(Goal::Remove, Exited).sees(Observed::Absent).is("write Removed");
    goal(Goal::Remove, Exited).sees(Observed::Created).is("remove");
    goal(Goal::Remove, Removed).sees(Observed::Absent).is("wait");
}

#[test]
fn an_outdated_ledger_is_treated_as_lost() {
    run(Running).phase(Phase::Claimed).is("inspect");
    run(Running).phase(Phase::Claimed).sees(running()).is("write Started lazily");
    run(Running).phase(Phase::Claiming).sees(Observed::Absent).is("write Exited unknown: ledger_lost");
}

#[test]
fn an_early_failure_is_reported_as_not_started() {
    let failed = |v: &mut RunState| v.failure = Some((StartFailure::ImageNotFound, "no such image".into()));
    run(Claimed).phase(Phase::Claimed).granted().with(failed).is("write Exited not started: image_not_found");
    run(Claimed).phase(Phase::Starting).granted().with(failed).is("inspect");
    run(Claimed).phase(Phase::Starting).with(failed).sees(Observed::Created).is("write Exited not started: image_not_found");
    // The observed state overrides an error of the runtime.
    run(Claimed).phase(Phase::Starting).with(failed).sees(running()).is("write Started lazily");
    let no_command = |v: &mut RunState| v.command_error = Some((127, "not found".into()));
    let created = || run(Claimed).phase(Phase::Starting).granted().sees(Observed::Created);
    created().with(no_command).is("write Exited command error 127");
    created().sees(running()).with(no_command).is("write Started lazily");
    let unusable = |v: &mut RunState| v.claim = Claim::Unusable("secret db not found".into());
    run(Claimed).phase(Phase::Claiming).with(unusable).is("write Exited not started: config");
}

#[test]
fn stopping_before_and_after_the_start() {
    for wanted in [Goal::Stop, Goal::Remove] {
        goal(wanted, Assigned).is("write Exited not started: cancelled");
        goal(wanted, Assigned).phase(Phase::Claiming).is("write Exited not started: cancelled");
        goal(wanted, Claimed).phase(Phase::Claimed).granted().is("write Exited not started: cancelled");
        goal(wanted, Claimed).phase(Phase::Starting).sees(Observed::Created).is("write Exited not started: cancelled");
        goal(wanted, Running).phase(Phase::Started).sees(running()).is("stop in 10s");
    }
    goal(Goal::Stop, Exited).phase(Phase::Exited).sees(ended()).is("wait");
    goal(Goal::Remove, Exited).phase(Phase::Exited).is("inspect");
    goal(Goal::Remove, Exited).phase(Phase::Exited).sees(ended()).is("remove");
    goal(Goal::Remove, Exited).phase(Phase::Exited).sees(Observed::Absent).is("write Removed code 7");
    goal(Goal::Remove, Exited).phase(Phase::Removed).is("report removed");
    goal(Goal::Remove, Removed).phase(Phase::Removed).is("wait");
    // The exit was reported, but the process runs: it has to stop.
    run(Exited).phase(Phase::Exited).sees(running()).is("stop in 10s");
}

#[test]
fn an_instance_runs_until_its_shutdown_delay_ends() {
    let lingers = |told: Option<u64>| {
        let mut case = goal(Goal::Remove, Running).phase(Phase::Started).sees(running());
        let Desired::Assigned(assignment) = &mut case.desired else { panic!() };
        assignment.shutdown_delay = Span(2000);
        case.with(|v| v.stop_requested_at = told.map(Span))
    };
    lingers(Some(50_000)).is("wait for 2000");
    lingers(Some(48_001)).is("wait for 1");
    lingers(Some(48_000)).is("stop in 10s");
    lingers(None).is("stop in 10s");
    lingers(Some(50_000)).with(|v| v.is_unused = true).is("stop in 10s");
    lingers(Some(50_000)).sees(ended()).is("write Exited code 7");
}

#[test]
fn stop_on_disconnect_stops_instances_and_prevents_starts() {
    let cut = |mut case: Case, heartbeat_age: u64, cut_off: bool| {
        let record = case.record.as_mut().unwrap();
        (record.stop_on_disconnect, record.cut_off) = (Some(Span(20_000)), cut_off);
        case.heartbeat_age = Span(heartbeat_age);
        case
    };
    let runs = || run(Running).phase(Phase::Started).sees(running());
    cut(runs(), 0, false).is("wait for 20000");
    cut(runs(), 19_999, false).is("wait for 1");
    cut(runs(), 20_000, false).is("write Started lazily");
    cut(runs(), 20_000, true).is("stop in 10s");
    // The stop was decided before contact returned. The process may already be stopping.
    cut(runs(), 100, true).is("stop in 10s");
    cut(desired(Desired::Unknown).phase(Phase::Started).sees(running()).with(|v| v.queued_state = Some(Running)), 20_000, true)
        .is("stop in 10s");
    cut(runs().sees(ended()), 30_000, true).is("write Exited code 7");
    cut(run(Running).phase(Phase::Exited), 30_000, true).is("report exited");
    let prepared = |v: &mut RunState| v.prepared = Some(Prepared::default());
    cut(run(Claimed).phase(Phase::Claimed).granted().with(prepared), 20_000, false).is("wait for 250");
    cut(run(Claimed).phase(Phase::Claimed).granted().with(prepared), 19_999, false).is("write Starting");
    cut(run(Claimed).phase(Phase::Starting).granted().sees(Observed::Created), 20_000, false).is("wait for 250");
    let mut without = runs();
    without.heartbeat_age = Span(u64::MAX);
    without.is("wait");
}

#[test]
fn a_node_that_was_lost_starts_nothing_more() {
    run(Lost).phase(Phase::Claimed).granted().is("write Exited not started: node_gone");
    run(Lost).phase(Phase::Starting).granted().sees(Observed::Created).is("write Exited not started: node_gone");
    run(Lost).phase(Phase::Started).sees(running()).is("wait");
}

#[test]
fn foreign_instances_are_removed() {
    desired(Desired::Unassigned).is("inspect");
    desired(Desired::Unassigned).sees(running()).is("stop in 10s");
    desired(Desired::Unassigned).sees(Observed::Absent).is("forget");
    for phase in [Phase::Claiming, Phase::Starting, Phase::Started, Phase::Exited] {
        desired(Desired::Unassigned).phase(phase).is("inspect");
        desired(Desired::Unassigned).phase(phase).sees(running()).is("stop in 10s");
        desired(Desired::Unassigned).phase(phase).sees(Observed::Created).is("remove");
        desired(Desired::Unassigned).phase(phase).sees(ended()).is("remove");
        desired(Desired::Unassigned).phase(phase).sees(Observed::Absent).is("forget");
    }
    desired(Desired::Unassigned).phase(Phase::Removed).is("forget");
}

#[test]
fn a_newer_generation_is_recorded_first() {
    let case = desired(Desired::Assigned(assignment(Running, Goal::Stop))).phase(Phase::Started);
    case.is("write Started lazily");
}

/// Prepared with an image of a registry with this digest.
fn found(digest: &str) -> impl FnOnce(&mut RunState) {
    let prepared = Prepared { image_digest: Some(digest.to_owned()), from_registry: true };
    |run_state| run_state.prepared = Some(prepared)
}

/// An instance that may start, with this digest in its assignment.
fn pinned(digest: Option<&str>, hold: bool) -> Case {
    let mut case = run(Claimed).phase(Phase::Claimed).granted();
    let Desired::Assigned(assignment) = &mut case.desired else { panic!() };
    (assignment.image_digest, assignment.hold) = (digest.map(str::to_owned), hold);
    case
}

#[test]
fn an_instance_starts_with_the_image_of_its_deployment() {
    pinned(None, false).with(found("a")).is("report preparing");
    let offered = |v: &mut RunState| v.queued_preparation = Some((Some("a".to_owned()), false));
    pinned(None, false).with(found("a")).with(offered).is("wait");
    pinned(Some("a"), false).with(found("a")).is("write Starting");
    pinned(Some("b"), false).with(found("a")).is("remove");
    pinned(Some("b"), false).with(found("a")).with(|v| v.recreated = true).is("write Starting");
    // An image without a digest.
    let built = |v: &mut RunState| v.prepared = Some(Prepared { image_digest: Some("id".to_owned()), from_registry: false });
    pinned(None, false).with(built).is("write Starting");
    pinned(Some("b"), false).with(built).is("write Starting");
    let mut by_digest = pinned(None, false).with(found("a"));
    let Desired::Assigned(assignment) = &mut by_digest.desired else { panic!() };
    Arc::make_mut(&mut assignment.spec).image = "job@a".to_owned();
    by_digest.is("write Starting");
}

#[test]
fn an_instance_on_hold_is_prepared_in_full_and_waits() {
    pinned(Some("a"), true).is("prepare");
    pinned(None, true).with(found("a")).is("report preparing");
    pinned(Some("b"), true).with(found("a")).is("remove");
    pinned(Some("a"), true).with(found("a")).is("report preparing and prepared");
    let offered = |v: &mut RunState| v.queued_preparation = Some((Some("a".to_owned()), true));
    pinned(Some("a"), true).with(found("a")).with(offered).is("wait");
    pinned(Some("a"), false).with(found("a")).with(offered).is("write Starting");
    pinned(None, true).with(|v| v.prepared = Some(Prepared::default())).is("report preparing and prepared");
    pinned(None, true).phase(Phase::Starting).sees(Observed::Created).is("wait");
}

#[test]
fn a_process_runs_when_it_has_stayed_alive_or_is_ready() {
    let begun = || run(Claimed).phase(Phase::Started).sees(running()).with(|v| v.stable_at = Some(Span(50_600)));
    begun().is("wait for 600");
    begun().with(|v| v.stable_at = Some(Span(50_000))).is("report running");
    begun().sees(ended()).is("write Exited code 7");
    let mut ready = begun();
    ready.record.as_mut().unwrap().health = Some(Health { ready: true, failing: Vec::new(), unproven: None, is_primary: false });
    ready.is("report running");
    run(Running).phase(Phase::Started).sees(running()).with(|v| v.stable_at = Some(Span(50_600))).is("wait");
    goal(Goal::Stop, Claimed)
        .phase(Phase::Started)
        .sees(running())
        .with(|v| v.stable_at = Some(Span(50_600)))
        .is("report running");
}

#[test]
fn a_shutdown_of_the_host_is_on_disk_before_the_stop() {
    let case = |shutdown, interruption, goal| {
        let assignment = assignment(InstanceState::Running, goal);
        let (generation, reported) = (assignment.generation, Some(InstanceState::Running));
        let record = Some(Record { generation, interruption, reported, ..record(Phase::Started) });
        let (desired, run_state) = (Desired::Assigned(assignment), RunState { shutdown, ..RunState::default() });
        Case { desired, record, observed: Some(running()), run_state, boot: BOOT, heartbeat_age: Span::ZERO }
    };
    case(super::Shutdown::Waiting, None, Goal::Stop).is("wait");
    case(super::Shutdown::Due, None, Goal::Run).is("write Started");
    case(super::Shutdown::Due, Some(ring_types::Interruption::HostShutdown), Goal::Run).is("stop in 10s");
}

#[test]
fn an_exact_image_is_pinned_without_a_registry() {
    for (exact_image, expected) in [(true, "report preparing"), (false, "write Starting")] {
        let desired = Desired::Assigned(Assignment { exact_image, ..assignment(InstanceState::Claimed, Goal::Run) });
        let prepared = Some(Prepared { image_digest: Some("sha256:id".into()), from_registry: false });
        let run_state = RunState { claim: Claim::Granted, prepared, ..RunState::default() };
        let record = Some(record(Phase::Claimed));
        Case { desired, record, observed: None, run_state, boot: BOOT, heartbeat_age: Span::ZERO }.is(expected);
    }
}
