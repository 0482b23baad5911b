//! Tests rolling updates of workers with published ports or `max_per_node`, whose versions cannot always share a node.

use std::collections::BTreeMap;

use ring_state::{Command, DeploymentChange as Done, NodeUpdate, RejectionReason, may_start};
use ring_types::{
    Condition, DeploymentId, DeploymentStatus, ExitOutcome, Goal, InstanceState, NodeId, NodeStatus, Port, Protocol, Span,
    Specification, StartFailure, StopCause, UnknownExit,
};

use crate::rollouts::{create_ready, make_ready, remove_stopped, startable, wanted};
use crate::world::{World, gated, needs, worker};

fn port(published: u16) -> Vec<Port> {
    vec![Port { published, target: 80, host_ip: "0.0.0.0".to_owned(), protocol: Protocol::Tcp }]
}

fn ported(replicas: u32, image: &str) -> Specification {
    Specification { ports: port(80), ..gated("w", replicas, image) }
}

fn limited(replicas: u32, image: &str, most: u32) -> Specification {
    let mut spec = gated("w", replicas, image);
    spec.placement.max_per_node = Some(most);
    spec
}

fn ready_count(world: &World) -> u32 {
    world.state.deployments().map(|d| world.state.serving_count(d)).sum()
}

/// Returns the number of instances of all versions that can run on each node.
fn by_node(world: &World) -> BTreeMap<NodeId, u32> {
    let mut found = BTreeMap::new();
    for instance in world.state.instances().filter(|i| may_start(i)) {
        *found.entry(instance.node).or_default() += 1;
    }
    found
}

/// Runs an update step by step until the old version is deleted. Returns the lowest number of ready instances.
fn run_update(world: &mut World, old: DeploymentId, new: DeploymentId, check: impl Fn(&World)) -> u32 {
    let mut least = u32::MAX;
    for _ in 0..20 {
        world.settle();
        least = least.min(ready_count(world));
        check(world);
        world.prepare_all(new);
        remove_stopped(world, old);
        least = least.min(ready_count(world));
        check(world);
        make_ready(world, new);
        least = least.min(ready_count(world));
        check(world);
        if world.state.deployment(old).is_none() {
            return least;
        }
    }
    panic!("the update has not ended: {:#?}", world.state.instances().collect::<Vec<_>>());
}

/// Creates a worker with a port and two instances on two nodes, and replaces one of them. Returns both versions.
fn half_updated() -> (World, DeploymentId, DeploymentId) {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, ported(2, "v1"));
    let new = world.create(ported(2, "v2"));
    prepare_next(&mut world, new);
    remove_stopped(&mut world, old);
    make_ready(&mut world, new);
    prepare_next(&mut world, new);
    (world, old, new)
}

/// Prepares the instance on hold, so that an old one can stop for it.
fn prepare_next(world: &mut World, new: DeploymentId) {
    world.settle();
    assert_eq!(world.prepare_all(new), 1);
}

fn check_one_per_node(world: &World) {
    assert!(by_node(world).values().all(|count| *count == 1), "two instances share a node: {:#?}", by_node(world));
}

#[test]
fn availability_is_retained_while_a_host_has_a_free_port() {
    let mut world = World::with_nodes(3);
    let old = create_ready(&mut world, ported(2, "v1"));
    let outcome = world.change(ported(2, "v2"), false);
    assert_eq!(outcome.outcome, Done::Updated(old));
    world.settle();
    assert_eq!((wanted(&world, old), wanted(&world, outcome.id)), (2, 1), "the new instance starts first");
    assert_eq!(run_update(&mut world, old, outcome.id, check_one_per_node), 2);
    assert_eq!(world.state.serving_count(&world.deployment(outcome.id)), 2);
}

#[test]
fn where_no_host_has_the_port_free_one_at_a_time_is_replaced() {
    for hosts in 1..4 {
        let mut world = World::with_nodes(hosts);
        let old = create_ready(&mut world, ported(hosts, "v1"));
        let new = world.create(ported(hosts, "v2"));
        world.settle();
        assert_eq!(wanted(&world, old) as u32, hosts, "the new instance is prepared first");
        prepare_next(&mut world, new);
        assert_eq!((wanted(&world, old) as u32, startable(&world, new)), (hosts - 1, 0), "one old instance stops first");
        let gone = world.live(old).into_iter().find(|i| i.goal > Goal::Run).unwrap();
        assert_eq!(gone.stop_cause, Some(StopCause::MakesRoom));
        assert_eq!((world.deployment(new).placement_failure.clone(), world.live(new).len()), (None, 1), "the update only waits");
        remove_stopped(&mut world, old);
        assert_eq!(world.live(new)[0].node, gone.node, "the new instance uses the same node");
        assert_eq!(wanted(&world, old) as u32, hosts - 1, "the old version starts no replacement");
        assert!(!world.deployment(old).conditions.contains(&Condition::NotPlaced), "{:?}", world.deployment(old).conditions);
        assert_eq!(run_update(&mut world, old, new, check_one_per_node), hosts - 1);
    }
}

#[test]
fn a_restart_with_published_ports_replaces_one_instance_at_a_time() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, Specification { ports: port(80), ..worker("w", 2) });
    let outcome = world.restart_or_rollback(old, Command::RestartDeployment).unwrap();
    assert_eq!(outcome.outcome, Done::Updated(old));
    for _ in 0..8 {
        world.settle();
        world.prepare_all(outcome.id);
        make_ready(&mut world, outcome.id);
        assert!(ready_count(&world) >= 1);
        world.advance(Span::seconds(11));
        world.settle();
        if world.state.deployment(old).is_some() {
            remove_stopped(&mut world, old);
        }
    }
    assert!(world.state.deployment(old).is_none());
}

/// A node with a free port does not count if it cannot run the new version for another reason.
#[test]
fn only_eligible_hosts_count() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, ported(2, "v1"));
    world.node("small", 10, 10, &[]);
    let new = world.create(needs(ported(2, "v2"), 100, 100));
    prepare_next(&mut world, new);
    assert_eq!((wanted(&world, old), startable(&world, new)), (1, 0));
    let cordoned = world.node("third", 4000, 8000, &[]);
    world.settle();
    remove_stopped(&mut world, old);
    assert_eq!(startable(&world, new), 1, "the new instance uses the third node or that of the old one");
    assert!(world.state.node(cordoned).is_some());
}

#[test]
fn old_instances_stay_if_stopping_them_frees_no_usable_capacity() {
    let mut world = World::with_nodes(1);
    let old = create_ready(&mut world, ported(1, "v1"));
    let other = world.create(needs(worker("other", 1), 3500, 10));
    world.settle();
    world.run_all(other);
    let new = world.create(needs(ported(1, "v2"), 1000, 10));
    world.settle();
    assert_eq!((wanted(&world, old), wanted(&world, new)), (1, 0), "the node has too few free processors");
    let reasons = world.deployment(new).placement_failure.clone().unwrap().reasons;
    assert!(matches!(reasons[0].reason, RejectionReason::Cpu(_)), "{reasons:?}");
    world.advance(Span::seconds(200));
    world.settle();
    assert_eq!((world.deployment(new).status, wanted(&world, old)), (DeploymentStatus::Failed, 1));
}

/// The end of an old instance does not free a port of another deployment.
#[test]
fn old_instances_stay_if_another_deployment_holds_the_port() {
    let mut world = World::with_nodes(1);
    let other = create_ready(&mut world, Specification { ports: port(81), ..gated("other", 1, "v1") });
    let old = create_ready(&mut world, ported(1, "v1"));
    let new = world.create(Specification { ports: port(81), ..ported(1, "v2") });
    world.settle();
    assert_eq!((wanted(&world, old), wanted(&world, new), wanted(&world, other)), (1, 0, 1));
    assert!(world.deployment(new).placement_failure.is_some());
}

#[test]
fn unready_instances_are_stopped_first() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, ported(2, "v1"));
    let first = world.live(old).into_iter().min_by_key(|i| i.slot).unwrap();
    world.health(first.id, false, &[]);
    let new = world.create(ported(2, "v2"));
    prepare_next(&mut world, new);
    let gone = world.live(old).into_iter().find(|i| i.goal > Goal::Run).unwrap();
    assert_eq!(gone.id, first.id);
}

/// If an instance is unreachable, the update stops no other one.
#[test]
fn no_instance_stops_while_another_is_missing() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, ported(2, "v1"));
    let lost = world.live(old)[0].clone();
    let away = lost.node;
    world.set_node(away, NodeStatus::Lost);
    world.settle();
    let new = world.create(ported(2, "v2"));
    world.settle();
    assert_eq!((ready_count(&world), wanted(&world, new)), (1, 0));
    world.register(away, 4000, 8000);
    world.end(lost.id, ExitOutcome::Unknown(UnknownExit::InstanceVanished));
    world.removed(lost.id);
    run_update(&mut world, old, new, check_one_per_node);
}

#[test]
fn a_new_leader_stops_no_instances_before_nodes_report() {
    let mut world = World::with_nodes(1);
    let old = create_ready(&mut world, ported(1, "v1"));
    let new = world.create(ported(1, "v2"));
    world.leading_since = world.now;
    prepare_next(&mut world, new);
    let wake = world.settle().wake_at.unwrap();
    assert_eq!((wake.since(world.now), wanted(&world, old)), (Span::seconds(5), 1));
    world.now = wake;
    world.settle();
    assert_eq!(wanted(&world, old), 0);
}

/// The old version returns while the new one waits for its next start, and permanently when the update has failed.
#[test]
fn the_old_version_comes_back_when_the_new_one_does_not_start() {
    let mut world = World::with_nodes(1);
    let old = create_ready(&mut world, ported(1, "v1"));
    let new = world.create(ported(1, "v2"));
    prepare_next(&mut world, new);
    remove_stopped(&mut world, old);
    world.fail_start(world.live(new)[0].id, StartFailure::ImageNotFound);
    world.settle();
    assert_eq!((wanted(&world, old), wanted(&world, new)), (1, 0));
    make_ready(&mut world, old);
    assert_eq!(ready_count(&world), 1);
    world.now = world.settle().wake_at.unwrap();
    prepare_next(&mut world, new);
    assert_eq!(wanted(&world, old), 0, "the old instance stops for the next start of the new one");
    remove_stopped(&mut world, old);
    world.run(world.live(new)[0].id);
    world.advance(Span::seconds(200));
    world.settle();
    assert_eq!(world.deployment(new).status, DeploymentStatus::Failed);
    remove_stopped(&mut world, new);
    make_ready(&mut world, old);
    assert_eq!((ready_count(&world), wanted(&world, new)), (1, 0));
    assert!(world.deployment(old).conditions.is_empty(), "{:?}", world.deployment(old).conditions);
}

/// A ready instance of a failed update stops early only if this frees capacity for the old version.
#[test]
fn ready_instances_of_a_failed_update_stay_unless_they_block_capacity() {
    let (mut world, old, new) = half_updated();
    remove_stopped(&mut world, old);
    let node = world.live(new).iter().find(|i| i.state == InstanceState::Running).unwrap().node;
    let cordon = |world: &mut World, open: bool| {
        world.apply(Command::UpdateNode(NodeUpdate { schedulable: Some(open), ..NodeUpdate::new(node) }));
        world.settle();
    };
    cordon(&mut world, false);
    world.run(world.live(new).iter().find(|i| i.state < InstanceState::Running).unwrap().id);
    world.advance(Span::seconds(200));
    world.settle();
    assert_eq!(world.deployment(new).status, DeploymentStatus::Failed);
    remove_stopped(&mut world, new);
    make_ready(&mut world, old);
    assert!(world.deployment(old).placement_failure.is_some(), "the other node is cordoned");
    assert_eq!((ready_count(&world), wanted(&world, old), wanted(&world, new)), (2, 1, 1));
    world.advance(Span::seconds(2000));
    world.settle();
    assert_eq!((ready_count(&world), wanted(&world, new)), (2, 1), "its end would free no capacity");
    cordon(&mut world, true);
    assert_eq!((ready_count(&world), wanted(&world, new)), (1, 0), "its end frees capacity now");
    remove_stopped(&mut world, new);
    make_ready(&mut world, old);
    assert_eq!((ready_count(&world), wanted(&world, old), world.live(new).len()), (2, 2, 0));
}

#[test]
fn a_third_version_gets_the_capacity_of_the_second() {
    let (mut world, first, second) = half_updated();
    let third = world.create(ported(2, "v3"));
    for _ in 0..8 {
        world.settle();
        assert!(ready_count(&world) >= 1, "{}", ready_count(&world));
        check_one_per_node(&world);
        world.prepare_all(third);
        remove_stopped(&mut world, first);
        remove_stopped(&mut world, second);
        make_ready(&mut world, first);
        make_ready(&mut world, third);
    }
    assert!(world.state.deployment(first).is_none() && world.state.deployment(second).is_none());
    assert_eq!(world.state.serving_count(&world.deployment(third)), 2);
}

#[test]
fn cancellation_restores_the_old_version() {
    let (mut world, old, new) = half_updated();
    world.restart_or_rollback(new, Command::RollbackDeployment).unwrap();
    for _ in 0..6 {
        world.settle();
        assert!(ready_count(&world) >= 1);
        remove_stopped(&mut world, new);
        remove_stopped(&mut world, old);
        make_ready(&mut world, old);
    }
    assert!(world.state.deployment(new).is_none());
    assert_eq!((ready_count(&world), world.deployment(old).conditions.len()), (2, 0));
}

#[test]
fn the_limit_per_node_covers_all_versions() {
    for (hosts, replicas, most, least) in [(3, 3, 1, 2), (4, 3, 1, 3), (2, 4, 2, 3), (3, 4, 2, 4)] {
        let mut world = World::with_nodes(hosts);
        let old = create_ready(&mut world, limited(replicas, "v1", most));
        let new = world.create(limited(replicas, "v2", most));
        let kept = |world: &World| {
            assert!(by_node(world).values().all(|count| *count <= most), "{hosts} {replicas} {most}: {:#?}", by_node(world));
        };
        assert_eq!(run_update(&mut world, old, new, kept), least, "{hosts} nodes, {replicas} replicas, at most {most} on a node");
    }
}

/// With a lower `max_per_node`, the end of one instance is not enough. The update continues, and the limit applies at its end.
#[test]
fn a_lowered_limit_is_eventually_met() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, limited(4, "v1", 2));
    let new = world.create(limited(2, "v2", 1));
    run_update(&mut world, old, new, |_| ());
    assert!(by_node(&world).values().all(|count| *count == 1), "{:#?}", by_node(&world));
    assert_eq!(world.state.serving_count(&world.deployment(new)), 2);
}

#[test]
fn an_instance_that_crashes_during_the_update_comes_back() {
    let mut world = World::with_nodes(2);
    let old = create_ready(&mut world, limited(2, "v1", 1));
    let new = world.create(limited(2, "v2", 1));
    prepare_next(&mut world, new);
    remove_stopped(&mut world, old);
    let left = world.live(old)[0].clone();
    world.end(left.id, ExitOutcome::Code(1));
    world.now = world.settle().wake_at.unwrap();
    world.settle();
    assert_eq!(wanted(&world, old), 1, "the old instance restarts during the update");
    assert_eq!(world.live(old)[0].state, InstanceState::Assigned);
    assert_eq!(wanted(&world, new), 1);
}
