//! Tests nodes whose agent works while their runtime, disk or ports do not.

use std::collections::BTreeMap;

use ring_planner::{LeaseOptions, check_leases};
use ring_state::{Command, InstanceReport, NodeUpdate};
use ring_types::{
    DeploymentStatus, ExitOutcome, Goal, InstanceState, NodeId, NodeInfo, NodeStatus, Span, Specification, StartFailure,
};

use crate::data_world::with_folder;
use crate::world::{World, gated, job, needs, replacing, worker};

pub(crate) fn edit_info(world: &mut World, node: NodeId, edit: impl FnOnce(&mut NodeInfo)) {
    let known = world.state.node(node).unwrap().clone();
    let mut info = known.info.clone();
    edit(&mut info);
    world.apply(Command::RegisterNode { node, boot: known.boot, info });
}

fn stop_engine(world: &mut World, node: NodeId) {
    edit_info(world, node, |info| info.runtimes[0].problem = Some("no answer".to_owned()));
}

/// Lets the grace period of all outages pass. Returns the number of runtimes that become lost.
fn end_grace_period(world: &mut World) -> usize {
    let options = LeaseOptions::default();
    let check = |world: &mut World| {
        check_leases(&world.state, &BTreeMap::new(), &mut world.suppression, world.now, world.now, &options).lost_runtimes
    };
    assert!(check(world).is_empty());
    world.advance(options.lost_after);
    let lost = check(world);
    lost.iter().for_each(|lost| drop(world.apply(Command::LoseRuntime(*lost))));
    lost.len()
}

fn unchecked(image: &str) -> Specification {
    Specification { image: image.to_owned(), ..worker("db", 3) }
}

fn started(spec: Specification) -> World {
    let mut world = World::with_nodes(3);
    world.create(spec);
    world.run_for(5);
    world
}

#[test]
fn an_old_failed_start_is_not_the_status_after_a_loss() {
    let mut world = World::with_nodes(3);
    world.create(worker("db", 1));
    world.step();
    let first = world.state.instances().next().unwrap().id;
    world.fail_start(first, StartFailure::Create);
    world.run_for(10);
    world.set_node(world.slots()[&0].node, NodeStatus::Lost);
    for _ in 0..3 {
        world.step();
        assert!(!world.message().contains("simulated failure"), "{}", world.message());
    }
}

#[test]
fn instances_of_a_stopped_engine_are_replaced_after_the_grace_period() {
    let mut world = started(unchecked("v1"));
    let dead = world.slots()[&1].clone();
    stop_engine(&mut world, dead.node);
    world.send_report(InstanceReport { process_ended: true, ..InstanceReport::new(dead.id, InstanceState::Running) });
    assert_eq!(world.run_for(3), 2, "a dead process is not ready");
    assert!(world.message().starts_with("docker does not answer on n"), "{}", world.message());
    assert_eq!(end_grace_period(&mut world), 1);
    world.run_for(5);
    assert!(world.slots().len() == 3 && world.slots().values().all(|i| i.node != dead.node));
}

#[test]
fn a_worker_with_data_outlasts_a_frozen_engine_unless_its_process_ends() {
    let mut world = started(with_folder(1, "v1"));
    let database = world.slots()[&0].clone();
    let now = |world: &World| world.state.instance(database.id).map(|one| (one.state, one.goal));
    stop_engine(&mut world, database.node);
    assert_eq!(end_grace_period(&mut world), 1);
    world.run_for(5);
    assert_eq!(now(&world), Some((InstanceState::Running, Goal::Run)));
    assert!(world.message().starts_with("docker does not answer on n"), "{}", world.message());
    world.send_report(InstanceReport { process_ended: true, ..InstanceReport::new(database.id, InstanceState::Running) });
    world.settle();
    assert_eq!(now(&world), Some((InstanceState::Lost, Goal::Remove)));
}

#[test]
fn an_update_stops_no_healthy_instance_while_another_cannot_be_stopped() {
    for freezes in [true, false] {
        let mut world = started(unchecked("v1"));
        let node = world.slots()[&1].node;
        if freezes {
            stop_engine(&mut world, node);
        } else {
            world.set_node(node, NodeStatus::Unreachable);
        }
        world.change(unchecked("v2"), true);
        assert_eq!(world.run_for(20), 3);
        assert!(world.message().contains("cannot stop its instance on n"), "{}", world.message());
        world.apply(Command::UpdateNode(NodeUpdate { lost: true, ..NodeUpdate::new(node) }));
        world.run_for(20);
        assert_eq!((world.slots().len(), world.state.deployments().count()), (3, 1));
    }
}

#[test]
fn a_dead_process_delays_neither_an_update_nor_a_drain() {
    for spec in [unchecked as fn(&str) -> Specification, |image| gated("db", 3, image)] {
        let mut world = started(spec("v1"));
        let dead = world.slots()[&0].clone();
        stop_engine(&mut world, dead.node);
        world.send_report(InstanceReport { process_ended: true, ..InstanceReport::new(dead.id, InstanceState::Running) });
        world.create(spec("v2"));
        world.run_for(45);
        assert_eq!((world.slots().len(), world.state.deployments().count()), (3, 1));
        assert_eq!(world.state.instances_on(dead.node).count(), 0);
    }
}

#[test]
fn an_outage_on_most_nodes_or_with_stop_on_disconnect_replaces_nothing() {
    let mut world = started(unchecked("v1"));
    for slot in 0..2 {
        let node = world.slots()[&slot].node;
        stop_engine(&mut world, node);
    }
    assert_eq!(end_grace_period(&mut world), 0);

    let mut world = started(Specification { stop_on_disconnect: Some(Span::seconds(10)), ..worker("db", 1) });
    let instance = world.slots()[&0].clone();
    stop_engine(&mut world, instance.node);
    assert_eq!(end_grace_period(&mut world), 1);
    world.run_for(5);
    assert_eq!(world.slots()[&0].id, instance.id, "its agent cannot stop it");
}

#[test]
fn the_first_engine_that_returns_does_not_make_the_others_lost() {
    let mut world = started(unchecked("v1"));
    let nodes = [0, 1].map(|slot| world.slots()[&slot].node);
    for node in nodes {
        stop_engine(&mut world, node);
    }
    assert_eq!(end_grace_period(&mut world), 0);
    edit_info(&mut world, nodes[0], |info| info.runtimes[0].problem = None);
    assert_eq!(end_grace_period(&mut world), 1, "the other engine gets one more grace period");
}

#[test]
fn a_failed_start_prefers_another_node_and_then_counts_against_the_first() {
    let mut world = World::with_nodes(3);
    let nodes: Vec<_> = world.state.nodes().map(|node| node.id).collect();
    for name in ["a", "b", "c"] {
        let id = world.create(if name == "a" { job(name) } else { worker(name, 1) });
        for broken in &nodes[..2] {
            world.advance(Span::seconds(5));
            world.settle();
            let instance = world.live(id)[0].clone();
            assert_eq!(instance.node, *broken);
            world.fail_start(instance.id, StartFailure::Create);
            assert!(!world.state.node(*broken).unwrap().fails_starts());
        }
        world.run_for(8);
        assert_eq!((world.live(id)[0].node, world.deployment(id).status), (nodes[2], DeploymentStatus::Running));
    }
    assert_eq!(nodes.iter().map(|id| world.state.node(*id).unwrap().fails_starts()).collect::<Vec<_>>(), [true, true, false]);
    world.create(worker("d", 1));
    world.run_for(3);
    assert!(!world.state.node(nodes[0]).unwrap().fails_starts(), "a successful start clears the problem");
}

#[test]
fn a_full_disk_accepts_only_slots_with_data_there() {
    let mut world = World::with_nodes(1);
    world.create(with_folder(1, "v1"));
    world.run_for(5);
    let instance = world.slots()[&0].clone();
    edit_info(&mut world, instance.node, |info| info.disk_pressure = true);
    let other = world.create(worker("other", 1));
    world.end(instance.id, ExitOutcome::Code(1));
    world.run_for(5);
    assert!(world.slots().len() == 1 && world.deployment(other).message.contains("disk almost full on 1 node"));
}

#[test]
fn an_update_without_spare_cpu_stops_one_old_instance_first() {
    let mut world = started(needs(gated("db", 3, "v1"), 3000, 0));
    world.create(needs(gated("db", 3, "v2"), 3000, 0));
    assert_eq!(world.run_for(40), 2);
    assert_eq!((world.slots().len(), world.state.deployments().count()), (3, 1));
    let old = world.slots();
    world.create(needs(gated("db", 3, "v3"), 5000, 0));
    assert_eq!(world.run_for(10), 3, "no instance stops for a version that fits nowhere");
    assert!(old.values().all(|i| world.state.instance(i.id).unwrap().goal == Goal::Run));
}

#[test]
fn the_old_version_leaves_the_only_free_node_to_the_new_one() {
    let mut world = World::with_nodes(2);
    let old = world.create(needs(gated("db", 3, "v1"), 3000, 0));
    world.run_for(5);
    let new = world.create(needs(gated("db", 1, "v2"), 2000, 0));
    let free = world.node("third", 4000, 8000, &[]);
    world.step();
    assert_eq!(world.live(new).iter().map(|i| i.node).collect::<Vec<_>>(), [free]);
    assert_eq!(world.live(old).len(), 2);
}

#[test]
fn an_update_waits_for_the_capacity_of_an_instance_that_was_stopped_before_its_start() {
    let mut world = World::with_nodes(3);
    let old = world.create(needs(replacing(gated("db", 3, "v1")), 3000, 0));
    world.settle();
    let new = world.create(needs(replacing(gated("db", 3, "v2")), 3000, 0));
    world.settle();
    world.prepare_all(new);
    assert_eq!(world.instances(old).iter().filter(|i| i.goal > Goal::Run).count(), 1, "one stop frees enough capacity");
    world.run_for(40);
    assert_eq!(world.live(new).len(), 3);
}

#[test]
fn an_update_gets_the_capacity_of_the_update_that_it_supersedes() {
    let mut world = World::with_nodes(2);
    world.create(needs(gated("db", 2, "v1"), 3000, 0));
    world.run_for(5);
    let superseded = world.create(needs(gated("db", 2, "v2"), 3000, 0));
    for _ in 0..20 {
        if world.state.serving_count(&world.deployment(superseded)) == 0 {
            world.run_for(1);
        }
    }
    assert_eq!(world.state.serving_count(&world.deployment(superseded)), 1);
    let newest = world.create(needs(gated("db", 2, "v3"), 3000, 0));
    assert!(world.run_for(40) >= 1);
    assert_eq!((world.live(newest).len(), world.state.deployments().count()), (2, 1));
}
