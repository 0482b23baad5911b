//! Tests moves, imports and restores in the state machine and the planner.

use std::collections::BTreeMap;

use proptest::prelude::*;
use ring_planner::transfers::{CleanUp, check_destination, clean_up, next_transfers};
use ring_state::{Command, TransferWork, may_run};
use ring_types::TransferPhase::{self, Copying, Final, Stopping, Succeeded};
use ring_types::{ExitOutcome, NodeStatus, Port, Protocol, RuntimeKind, Span, Specification, VolumeKind};

use crate::data_world::mount;
use crate::volume_world::{assert_refused, members, single};
use crate::world::{World, job, name};

const PHASES: [TransferPhase; 4] = [Copying, Stopping, Final, Succeeded];
const DAY: Span = Span::seconds(24 * 3600);

fn restore(origin: &str) -> TransferWork {
    TransferWork::Restore {
        target: name("t"),
        origin: name(origin),
        backup: "ab".into(),
        runtime: RuntimeKind::Docker,
        origin_namespace: None,
        replaces: false,
        content: None,
        taken_at: None,
    }
}

#[test]
fn a_published_port_follows_the_data() {
    let port = Port { published: 5432, target: 5432, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::Tcp };
    for is_move in [true, false] {
        let mut world = World::running(Specification { ports: vec![port.clone()], ..single(&["data"]) }, 2);
        let (before, to) = (world.state.clone(), world.idle_node());
        let id = if is_move { world.start_move("data", to) } else { world.start_transfer("data", to, restore("data")) }.unwrap();
        let names: Vec<_> = ring_state::consequences(&before, &world.state).iter().map(|one| one.name().to_string()).collect();
        assert!(names.contains(&"address-moved:ns/db".to_owned()), "{names:?}");
        world.pass(id, &PHASES);
        assert_eq!(world.slots()[&0].node, to, "{}", world.message());
        assert_eq!(world.state.address_node(world.state.deployment(world.db()).unwrap()), Some(to));
    }
}

#[test]
fn volumes_of_one_instance_move_together_after_its_end() {
    let mut world = World::running(single(&["data", "wal"]), 2);
    let (old, source, to) = (world.named_volume("data").id, world.holder("data"), world.idle_node());
    let id = world.start_move("data", to).unwrap();
    assert_refused(world.start_move("wal", to), "is in progress");
    assert_refused(world.attempt(Command::DeleteVolume { id: old, force: true }), "is in progress");
    world.pass(id, &[Copying]);
    assert_refused(world.enter(id, Succeeded), "phase copying");
    world.enter(id, Stopping).unwrap();
    assert_refused(world.enter(id, Final), "until 'ns/db' has stopped");
    world.run_for(5);
    assert_eq!((world.slots().len(), world.message().as_str()), (0, "waits for the move of volume 'data'"));
    world.pass(id, &[Final, Succeeded]);
    assert_eq!([world.slots()[&0].node, world.holder("data"), world.holder("wal")], [to; 3]);
    assert!(world.state.volume(old).is_none() && world.named_volume("data").used);
    assert_refused(world.fail_transfer(id), "phase succeeded");

    let step = |world: &World, after| clean_up(&world.state, &world.transfer(id), world.now + after);
    assert_eq!((step(&world, Span::ZERO), step(&world, DAY)), (None, Some(CleanUp::Old(source))));
    world.set_node(to, NodeStatus::Lost);
    assert_eq!(step(&world, DAY), None, "the old copy is the last one");
}

#[test]
fn a_failure_in_any_phase_returns_the_service_to_its_draining_source() {
    for reached in 1..PHASES.len() {
        let mut world = World::running(single(&["data"]), 2);
        let (old, to) = (world.named_volume("data"), world.idle_node());
        world.drain_within(world.holder("data"), 3600);
        let id = world.start_move("data", to).unwrap();
        world.pass(id, &PHASES[..reached]);
        world.fail_transfer(id).unwrap();
        assert_refused(world.enter(id, PHASES[reached]), "phase failed");
        world.run_for(5);
        let kept = world.named_volume("data");
        assert_eq!((Some(world.slots()[&0].node), kept.node, kept.id), (old.node, old.node, old.id));
        assert_eq!(kept.lineage.content, old.lineage.content);
        assert_eq!(clean_up(&world.state, &world.transfer(id), world.now), Some(CleanUp::New(to)));
    }
}

#[test]
fn a_lost_source_is_not_a_stopped_one() {
    let mut world = World::running(single(&["data"]), 2);
    let id = world.start_move("data", world.idle_node()).unwrap();
    world.pass(id, &[Copying]);
    world.enter(id, Stopping).unwrap();
    world.set_node(world.holder("data"), NodeStatus::Lost);
    world.run_for(3);
    assert_refused(world.enter(id, Final), "is lost");
    world.register(world.holder("data"), 4000, 8000);
    assert_refused(world.enter(id, Final), "has stopped");
}

#[test]
fn a_move_waits_for_jobs_and_for_the_other_members() {
    let mut world = World::running(members(3, "v1"), 4);
    let to = world.idle_node();
    let repair = world.create(Specification { volumes: single(&["data-0"]).volumes, ..job("repair") });
    let ids = ["data-0", "data-1", "data-2"].map(|volume| world.start_move(volume, to).unwrap());
    assert_eq!(next_transfers(&world.state, world.state.clock()).iter().map(|one| one.id).collect::<Vec<_>>(), ids[..2]);
    world.pass(ids[0], &[Copying]);
    assert_refused(world.enter(ids[0], Stopping), "until job 'ns/repair' has ended");
    world.end(world.live(repair)[0].id, ExitOutcome::Code(0));
    world.pass(ids[1], &PHASES[..2]);
    assert_refused(world.enter(ids[0], Stopping), "other replicas");
    world.pass(ids[1], &PHASES[2..]);
    world.pass(ids[0], &PHASES[1..]);
    assert_eq!(world.slots().values().filter(|instance| instance.node == to).count(), 2);
}

#[test]
fn a_move_is_rejected_if_the_service_could_not_run_afterwards() {
    let mut with_folder = single(&["data"]);
    with_folder.volumes.push(mount(VolumeKind::Bind, "/srv/db"));
    for (spec, cause) in
        [(with_folder, "host folder /srv/db"), (Specification { image: "volume".into(), ..single(&["data"]) }, "anonymous")]
    {
        let mut world = World::running(spec, 2);
        assert_refused(world.start_move("data", world.idle_node()), cause);
    }
    let mut spread = members(2, "v1");
    spread.placement.max_per_node = Some(1);
    let mut world = World::running(spread, 3);
    let first = world.start_move("data-0", world.idle_node()).unwrap();
    world.advance(Span(1));
    let second = world.start_move("data-1", world.idle_node()).unwrap();
    assert_eq!(check_destination(&world.state, &world.transfer(first)), Ok(()));
    assert_refused(check_destination(&world.state, &world.transfer(second)), "'ns/db' cannot run");
}

#[test]
fn a_restore_keeps_the_former_volume_also_on_a_lost_node() {
    for is_lost in [false, true] {
        let mut world = World::running(single(&["data"]), 2);
        let (old, to) = (world.named_volume("data"), world.idle_node());
        if is_lost {
            world.set_node(world.holder("data"), NodeStatus::Lost);
        }
        assert_refused(world.start_transfer("data", to, restore("other")), "never overwrites");
        let id = world.start_transfer("data", to, restore("data")).unwrap();
        world.pass(id, &PHASES);
        let kept = world.named_volume(world.transfer(id).kept_as.as_ref().unwrap().as_str());
        assert_eq!((kept.id, kept.node, world.slots()[&0].node), (old.id, old.node, to));
        assert_eq!(clean_up(&world.state, &world.transfer(id), world.now + DAY), Some(CleanUp::Forget));
    }
}

#[test]
fn a_deployment_waits_for_the_import_of_its_volume() {
    let mut world = World::with_nodes(2);
    let to = world.state.nodes().last().unwrap().id;
    let id = world.start_transfer("data", to, TransferWork::Import).unwrap();
    world.deploy(single(&["data"])).unwrap();
    world.run_for(5);
    assert!(world.instances(world.db()).is_empty());
    world.pass(id, &[Succeeded]);
    assert_eq!((world.slots()[&0].node, world.named_volume("data").id), (to, world.transfer(id).volumes[0].new));
    assert_refused(world.start_transfer("data", to, TransferWork::Import), "never overwrites");
}

#[test]
fn a_failed_import_or_restore_causes_no_empty_start() {
    for (work, is_repeated) in [(TransferWork::Import, true), (TransferWork::Import, false), (restore("data"), true)] {
        let mut world = World::with_nodes(2);
        let to = world.state.nodes().last().unwrap().id;
        let id = world.start_transfer("data", to, work).unwrap();
        world.deploy(single(&["data"])).unwrap();
        world.fail_transfer(id).unwrap();
        world.run_for(5);
        assert!(world.instances(world.db()).is_empty());
        assert!(world.message().contains("of volume 'data' failed; repeat it"), "{}", world.message());
        let much_later = world.now + Span::seconds(40 * 24 * 3600);
        assert_eq!(clean_up(&world.state, &world.transfer(id), much_later), None);
        if is_repeated {
            let again = world.start_transfer("data", to, TransferWork::Import).unwrap();
            world.pass(again, &[Succeeded]);
        } else {
            world.start_empty(None).unwrap();
        }
        world.run_for(5);
        assert_eq!(world.slots().len(), 1);
        assert_eq!(clean_up(&world.state, &world.transfer(id), much_later), Some(CleanUp::Forget));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 4, ..ProptestConfig::default() })]

    /// The steps of the leader come in any order, and plans can be late.
    #[test]
    fn no_instance_runs_on_a_replaced_volume_or_during_the_last_pass(steps in prop::collection::vec((0..14_u8, 0..12_usize), 20..90)) {
        let mut world = World::running(members(3, "v1"), 4);
        let nodes: Vec<_> = world.state.nodes().map(|node| node.id).collect();
        let (mut mounted, mut late) = (BTreeMap::new(), Vec::new());
        let open = |world: &World| world.state.transfers().filter(|one| one.phase.is_open()).cloned().collect::<Vec<_>>();
        for (step, choice) in steps {
            for instance in world.state.instances().filter(|i| may_run(i)) {
                let volume = world.named_volume(&format!("data-{}", instance.slot));
                prop_assert_eq!((*mounted.entry(instance.id).or_insert(volume.id), Some(instance.node)), (volume.id, volume.node));
                prop_assert!(world.state.open_transfer(&volume.namespace, &volume.name).is_none_or(|one| one.phase != Final));
            }
            match (step, open(&world).iter().cycle().nth(choice)) {
                (0 | 1, _) => drop(world.start_move(&format!("data-{}", choice % 3), nodes[choice % 4])),
                (2..=6, Some(one)) => drop(world.enter(one.id, PHASES[one.phase as usize])),
                (7, Some(one)) if choice < 4 => world.fail_transfer(one.id).unwrap(),
                (8, _) if choice < 4 => world.deploy(members(2 + choice as u32 / 2, ["v1", "v2"][choice % 2])).unwrap(),
                (9, _) if choice < 2 => world.set_node(nodes[choice], NodeStatus::Lost),
                (9, _) => world.register(nodes[choice % 2], 4000, 8000),
                (10, _) => {
                    let actions = std::mem::replace(&mut late, world.plan_all().actions);
                    world.apply(Command::Plan { actions });
                }
                _ => drop(world.run_for(2)),
            }
        }
        for node in nodes {
            world.register(node, 4000, 8000);
        }
        for one in open(&world) {
            world.fail_transfer(one.id).unwrap();
        }
        world.run_for(70);
        prop_assert_eq!(world.slots().len() as u32, world.deployment(world.db()).desired_replicas());
    }
}

#[test]
fn an_empty_start_leaves_a_volume_on_a_working_node_alone() {
    let mut world = World::running(single(&["data"]), 2);
    let (volume, other) = (world.named_volume("data"), world.state.node(world.idle_node()).unwrap().name.to_string());
    let mut elsewhere = single(&["data"]);
    elsewhere.placement.nodes = vec![other.parse().unwrap()];
    world.delete(world.db());
    world.run_for(15);
    world.deploy(elsewhere).unwrap();
    world.run_for(15);
    assert!(world.message().ends_with("run `ring volume move ns/data`"), "{}", world.message());
    assert_refused(world.start_empty(None).map_err(|refusal| refusal.to_string()), "is not lost");
    assert_eq!(world.named_volume("data"), volume);
}

#[test]
fn a_move_continues_the_data_and_a_failed_one_is_known_to_its_source() {
    let mut world = World::running(single(&["data"]), 2);
    let content = world.named_volume("data").lineage.content;
    let failed = world.start_move("data", world.idle_node()).unwrap();
    world.pass(failed, &PHASES[..3]);
    world.fail_transfer(failed).unwrap();
    assert_eq!(world.named_volume("data").lineage.successors, [world.transfer(failed).volumes[0].new]);
    world.run_for(15);
    let moved = world.start_move("data", world.idle_node()).unwrap();
    world.pass(moved, &PHASES);
    assert!(content.is_some() && world.named_volume("data").lineage.content == content);

    // The source keeps its copy when a user returns to it.
    let (source, copy) = (world.transfer(moved).source().unwrap(), world.transfer(moved).volumes[0].old.unwrap());
    let adopted = world.start_transfer("data", source, TransferWork::Adopt { copy, content, successor: None }).unwrap();
    world.pass(adopted, &PHASES);
    assert_eq!(clean_up(&world.state, &world.transfer(moved), world.now + DAY), Some(CleanUp::Forget));
}

#[test]
fn the_hint_for_a_blocked_member_names_its_own_volume() {
    let mut spec = members(2, "v1");
    spec.placement.max_per_node = Some(1);
    let mut world = World::running(spec, 2);
    world.attempt(Command::ScaleDeployment { id: world.db(), replicas: 1 }).unwrap();
    world.run_for(15);
    let id = world.start_move("data-0", world.holder("data-1")).unwrap();
    world.pass(id, &PHASES);
    world.attempt(Command::ScaleDeployment { id: world.db(), replicas: 2 }).unwrap();
    world.run_for(15);
    assert!(world.message().ends_with("run `ring volume move ns/data-1`"), "{}", world.message());
}
