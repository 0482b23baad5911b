//! Tests of a new incarnation of a cluster.

use crate::common;
use crate::common::{World, job, join_token, name, worker};
use ring_state::{Action, Command, EnrolMember, Halt, HostCommand, MemberState, NewIncarnation, RefusalCode, Reply};
use ring_types::{
    ClusterIncarnation, Epoch, ExitOutcome, Generation, InstanceState, MemberId, Schedule, Specification, Timestamp, UnknownExit,
};

pub(crate) fn second() -> ClusterIncarnation {
    ClusterIncarnation::FIRST.after(7)
}

fn begin(world: &mut World, generation: ClusterIncarnation, member: u64) -> Reply {
    world.run(Command::BeginGeneration(incarnation(generation, member)))
}

pub(crate) fn incarnation(generation: ClusterIncarnation, member: u64) -> NewIncarnation {
    NewIncarnation {
        generation,
        member: MemberId(member),
        name: name("left"),
        address: "10.0.0.9:3031".into(),
        api_address: "10.0.0.9:3030".into(),
        hosts_lost: false,
        drill: false,
        keeps_members: false,
        revokes_access: false,
    }
}

fn enrol(world: &mut World) -> MemberId {
    world.run(Command::CreateJoinToken(join_token()));
    let enrol = EnrolMember { token: join_token().id, name: name("c"), address: String::new(), api_address: String::new() };
    match world.run(Command::EnrolMember(enrol)) {
        Reply::Member(id, _) => id,
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_surviving_member_keeps_its_id_and_others_are_removed() {
    let mut world = World::new();
    assert_eq!(enrol(&mut world), MemberId(2));
    assert_eq!(begin(&mut world, second(), 1), Reply::Done);
    assert_eq!(world.state.incarnation(), second());
    assert_eq!(world.state.member(MemberId(2)).unwrap().state, MemberState::Removed);
    assert_eq!(world.state.member(MemberId(1)).unwrap().state, MemberState::Active);
    let dismissed: Vec<_> = [1, 2, 3, 999, 1001].map(|id| world.state.is_removed_member(MemberId(id))).into();
    assert_eq!(dismissed, [false, true, true, true, false], "control node 3 may have joined after the snapshot");
    assert_eq!(enrol(&mut world), MemberId(1001), "ids are not reused");
}

#[test]
fn a_new_host_gets_an_unused_id() {
    let mut world = World::new();
    assert!(matches!(begin(&mut world, second(), 2), Reply::Refused(refusal) if refusal.code == RefusalCode::Invalid));
    let id = world.state.next_incarnation_member();
    assert_eq!(begin(&mut world, second(), id.0), Reply::Done);
    assert!(world.state.is_removed_member(MemberId(1)) && !world.state.is_removed_member(id));
    assert_eq!(enrol(&mut world), MemberId(1002));
}

#[test]
fn an_incarnation_starts_only_once() {
    let mut world = World::new();
    begin(&mut world, second(), 1);
    for again in [second(), ClusterIncarnation::FIRST.after(8), ClusterIncarnation::FIRST] {
        assert!(matches!(begin(&mut world, again, 1), Reply::Refused(_)), "{again}");
    }
    assert_eq!(begin(&mut world, second().after(1), 1), Reply::Done);
}

#[test]
fn assignments_are_newer_than_those_of_earlier_incarnations() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, worker("w", 1));
    world.create(1, id, node);
    let before = world.instance(1).generation;
    begin(&mut world, second(), 1);
    assert!(world.instance(1).generation > Generation(before.0 + 1000));
    assert!(world.register(node, 1) > Epoch(1000));
    // The agent may already run the instance, with a claim that is not in this state.
    world.report(node, 1, InstanceState::Running, None);
    assert_eq!(world.instance(1).state, InstanceState::Running);
}

#[test]
fn a_possibly_started_job_is_not_restarted_and_its_report_is_accepted() {
    let mut world = World::new();
    let node = world.node(1);
    let (id, _) = world.apply(1, job("j"));
    world.create(1, id, node);
    begin(&mut world, second(), 1);
    let epoch = world.register(node, 2);
    assert!(!world.claim(node, epoch.0, 1), "the job was claimed again");
    assert_eq!(world.instance(1).exit.as_deref().unwrap().outcome, ExitOutcome::Unknown(UnknownExit::ClusterRestored));
    world.report(node, 1, InstanceState::Exited, Some(ExitOutcome::Code(3)));
    assert_eq!(world.instance(1).exit.as_deref().unwrap().outcome, ExitOutcome::Code(3));
}

#[test]
fn a_restored_schedule_repeats_no_run() {
    let mut world = World::new();
    let (deployment, _) = world.apply(1, Specification { schedule: Some(Schedule::new("* * * * *")), ..job("backup") });
    let time = Timestamp(world.now + 60_000);
    world.now += 120_000;
    begin(&mut world, second(), 1);
    let start = Action::AdvanceSchedule { deployment, time, run: Some(common::deployment_id(2)), missed: String::new() };
    assert_eq!(world.plan(vec![start]), 1, "the action must be skipped");
}

#[test]
fn a_halt_refuses_changes_and_keeps_its_latest_evidence_until_a_new_incarnation() {
    let mut world = World::new();
    assert_eq!(enrol(&mut world), MemberId(2));
    let halt = |node: &str, at, generation| Halt { node: node.into(), seen_at: Timestamp(at), generation, members: Vec::new() };
    let first = ClusterIncarnation::FIRST;
    for evidence in [halt("a", 5, first), halt("b", 1, second()), halt("c", 9, first)] {
        assert_eq!(world.run(Command::Host(HostCommand::Halt(evidence))), Reply::Done);
    }
    assert_eq!(world.state.halt().unwrap().node, "b");
    let create = || Command::CreateNamespace { name: name("new") };
    for command in [create(), Command::Plan { actions: Vec::new() }, Command::SetNodeStatus { changes: Vec::new() }] {
        assert!(matches!(world.run(command), Reply::Refused(refusal) if refusal.to_string().contains("ring cluster recover")));
    }

    let begin = NewIncarnation { keeps_members: true, ..incarnation(second().after(1), 1) };
    assert_eq!(world.run(Command::BeginGeneration(begin)), Reply::Done);
    assert!(!world.state.is_removed_member(MemberId(2)) && world.state.halt().is_none());
    assert!(!matches!(world.run(create()), Reply::Refused(_)));
}
