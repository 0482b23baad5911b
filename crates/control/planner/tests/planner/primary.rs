//! Tests the field `primary`, and the commands for single slots.

use ring_planner::problems::{Pace, of_workloads};
use ring_state::{Command, InstanceReport, Phase};
use ring_types::{CheckAction, FailingCheck, Health, InstanceState, NodeStatus, ProblemKind, Specification};

use crate::volume_world::{assert_refused, members};
use crate::world::{World, check};

fn database(image: &str) -> Specification {
    Specification { primary: Some(check(false, CheckAction::Alert)), ..members(3, image) }
}

impl World {
    fn report_role(&mut self, slot: u32, is_primary: bool) {
        let running = self.state.instances().find(|one| one.slot == slot && one.state == InstanceState::Running).unwrap().id;
        let health = Some(Health { ready: true, is_primary, ..Health::default() });
        self.send_report(InstanceReport { health, ..InstanceReport::new(running, InstanceState::Running) });
    }

    fn primary_slot(&self) -> Option<u32> {
        self.state.primary_of(&self.deployment(self.db())).map(|primary| primary.slot)
    }

    fn problem_kinds(&self) -> Vec<ProblemKind> {
        of_workloads(&self.state, self.now, Pace::default()).iter().map(|one| one.kind).collect()
    }

    fn start_slot(&mut self, slot: Option<u32>, empty: bool) -> Result<(), String> {
        self.attempt(Command::StartDeployment { id: self.db(), empty, slot, missing: Vec::new(), intact: Vec::new() })
    }
}

#[test]
fn a_promotion_takes_the_name_but_a_returning_primary_does_not() {
    let mut world = World::running(database("v1"), 3);
    assert_eq!((world.primary_slot(), world.problem_kinds()), (None, vec![ProblemKind::NoPrimary]));
    world.report_role(0, true);
    world.run_for(60);
    assert_eq!((world.primary_slot(), world.problem_kinds()), (Some(0), vec![]));

    world.report_role(1, true);
    assert_eq!((world.primary_slot(), world.problem_kinds()), (Some(1), vec![]), "the host of slot 0 may have died");
    world.attempt(Command::RestartSlot { id: world.db(), slot: 0 }).unwrap();
    world.run_for(10);
    world.report_role(0, true);
    world.run_for(30);
    assert_eq!((world.primary_slot(), world.problem_kinds()), (Some(1), vec![ProblemKind::TwoPrimaries]));
}

#[test]
fn an_unreachable_primary_keeps_the_name_until_another_one_claims_it() {
    let mut world = World::running(database("v1"), 3);
    world.run_for(60);
    world.report_role(0, true);
    let node = world.slots()[&0].node;
    for status in [NodeStatus::Unreachable, NodeStatus::Lost] {
        world.set_node(node, status);
        world.run_for(5);
        assert!(world.primary_slot() == Some(0) && world.problem_kinds().contains(&ProblemKind::NoPrimary), "{status}");
    }
    world.report_role(2, true);
    assert!(world.primary_slot() == Some(2) && !world.problem_kinds().contains(&ProblemKind::NoPrimary));
}

#[test]
fn a_primary_that_fails_its_readiness_check_is_critical() {
    let mut world = World::running(database("v1"), 3);
    world.run_for(60);
    world.report_role(0, true);
    let failing = vec![FailingCheck { check: 0, message: "no answer in time".to_owned() }];
    let health = Some(Health { ready: false, is_primary: true, failing, ..Health::default() });
    world.send_report(InstanceReport { health, ..InstanceReport::new(world.slots()[&0].id, InstanceState::Running) });
    assert!(world.primary_slot() == Some(0) && world.problem_kinds().contains(&ProblemKind::NoPrimary));
}

#[test]
fn an_update_stops_the_primary_last_and_a_broken_one_never() {
    for (slot, image) in [(0, "v2"), (1, "v2"), (0, "broken")] {
        let mut world = World::running(database("v1"), 3);
        world.report_role(slot, true);
        let primary = world.slots()[&slot].id;
        world.deploy(database(image)).unwrap();
        for _ in 0..70 {
            assert!(world.run_for(1) >= 2);
            let runs = world.state.instance(primary).is_some_and(|one| one.goal == ring_types::Goal::Run);
            let updated = world.state.instances().filter(|one| one.serves(&database(image)) && one.slot != slot);
            let updated = updated.filter(|one| world.deployment(one.deployment).spec.image == "v2").count();
            assert!(runs || updated == 2, "slot {slot}, {image}");
        }
        assert_eq!(world.state.instance(primary).is_some(), image == "broken");
    }
}

#[test]
fn a_drain_moves_the_primary_last() {
    for slot in 0..3 {
        let mut world = World::running(Specification { volumes: Vec::new(), ..database("v1") }, 1);
        world.report_role(slot, true);
        let primary = world.slots()[&slot].clone();
        world.node("other", 4000, 8000, &[]);
        world.drain_within(primary.node, 600);
        let left = |world: &World| {
            let running = world.state.instances_on(primary.node).filter(|one| one.goal == ring_types::Goal::Run);
            running.map(|one| one.id).collect::<Vec<_>>()
        };
        for _ in 0..120 {
            world.run_for(1);
            assert!(left(&world).is_empty() || left(&world).contains(&primary.id), "slot {slot}");
        }
        assert!(left(&world).is_empty());
    }
}

#[test]
fn a_stopped_slot_stays_stopped_through_an_apply_and_the_return_of_its_node() {
    let mut world = World::running(database("v1"), 3);
    let (id, node) = (world.db(), world.slots()[&0].node);
    world.report_role(1, true);
    world.set_node(node, NodeStatus::Unreachable);
    world.set_node(node, NodeStatus::Lost);
    world.run_for(5);
    world.attempt(Command::StopSlot { id, slot: 0 }).unwrap();
    world.register(node, 4000, 8 << 30);
    world.deploy(database("v1")).unwrap();
    world.run_for(30);
    assert_eq!(world.slots().into_keys().collect::<Vec<_>>(), [1, 2]);
    assert!(world.deployment(id).is_in_phase(Phase::Done) && world.message().contains("ring start ns/db"), "{}", world.message());
    assert_eq!(world.problem_kinds(), [ProblemKind::WorkerDegraded]);

    world.attempt(Command::StopSlot { id, slot: 2 }).unwrap();
    assert_refused(world.attempt(Command::StopSlot { id, slot: 1 }), "last one");
    assert_refused(world.attempt(Command::StopSlot { id, slot: 3 }), "has no slot 3");
    world.start_slot(Some(2), false).unwrap();
    world.run_for(15);
    assert_eq!(world.slots().into_keys().collect::<Vec<_>>(), [1, 2]);
    world.start_slot(None, false).unwrap();
    world.run_for(15);
    assert_eq!(world.slots().len(), 3);
}

#[test]
fn only_a_stopped_member_beside_a_ready_one_can_be_emptied() {
    let mut world = World::running(database("v1"), 3);
    let (id, volumes) = (world.db(), [0, 1].map(|slot| world.named_volume(&format!("data-{slot}")).id));
    assert_refused(world.start_slot(Some(1), true), "stop its slot first");
    world.attempt(Command::StopSlot { id, slot: 1 }).unwrap();
    assert_refused(world.start_slot(Some(1), true), "has not ended yet");
    world.run_for(5);
    let others = [0, 2].map(|slot| world.slots()[&slot].id);
    for other in others {
        world.health(other, false, &[]);
    }
    assert_refused(world.start_slot(Some(1), true), "no other slot");
    world.run_for(5);
    world.start_slot(Some(1), true).unwrap();
    world.run_for(15);
    assert_eq!(world.slots().len(), 3);
    assert!(world.named_volume("data-0").id == volumes[0] && world.named_volume("data-1").id != volumes[1]);
    assert!(world.state.volume(volumes[1]).is_some(), "the former data stays");
}

#[test]
fn fewer_replicas_keep_the_primary_and_a_majority() {
    let losses = |world: &World, replicas| {
        let found = world.state.consequences_of(Command::ScaleDeployment { id: world.db(), replicas }, world.now);
        found.into_iter().filter(|one| one.harmful).map(|one| one.to_string()).collect::<String>()
    };
    let mut world = World::running(database("v1"), 3);
    world.run_for(60);
    world.report_role(2, true);
    assert!(losses(&world, 2).contains("ring stop ns/db --slot 2"), "{}", losses(&world, 2));
    world.attempt(Command::StopSlot { id: world.db(), slot: 2 }).unwrap();
    world.run_for(5);
    world.report_role(0, true);
    assert_eq!([0, 2, 4].map(|replicas| losses(&world, replicas)), ["", "", ""]);
    assert!(losses(&world, 1).contains("keep at least 2 replicas"));

    world.apply(Command::ScaleDeployment { id: world.db(), replicas: 0 });
    world.run_for(5);
    assert!(losses(&world, 1).contains("1 of 3 members") && losses(&world, 3).is_empty());
}
