//! Tests rebalances.

use std::collections::BTreeMap;

use proptest::prelude::*;
use ring_planner::{PlannedMove, rebalance};
use ring_state::{Command, MigrationRequest, NodeUpdate, Rebalance, Reply};
use ring_types::{
    DeploymentId, DeploymentStatus, ExitOutcome, Goal, InstanceState, MountSpec, NetworkMode, NodeId, NodeStatus, Permission,
    Port, Protocol, Span, Specification, Spread, StopCause, VolumeDriver, VolumeKind,
};

use crate::properties::within_capacity;
use crate::rollouts::{create_ready, make_ready, remove_stopped, wanted};
use crate::world::{World, gated, job, needs, worker};

const HOUR: Span = Span::seconds(3600);

/// Records migrations in the state.
fn record(world: &mut World, moves: &[PlannedMove]) {
    let moves = moves.iter().map(|one| MigrationRequest { instance: one.instance, to: one.to }).collect();
    let Reply::Planned { skipped: 0 } = world.apply(Command::Rebalance(Rebalance { moves, within: HOUR })) else {
        panic!("the migrations were not recorded")
    };
}

/// Returns the number of instances with the goal `run` on each node, by name.
fn spread(world: &World, id: DeploymentId) -> BTreeMap<String, usize> {
    let mut spread = BTreeMap::new();
    for instance in world.live(id).iter().filter(|i| i.goal == Goal::Run) {
        *spread.entry(world.state.node(instance.node).unwrap().name.to_string()).or_default() += 1;
    }
    spread
}

fn counts(expected: &[(&str, usize)]) -> BTreeMap<String, usize> {
    expected.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
}

fn cordon(world: &mut World, node: NodeId, schedulable: bool) {
    let schedulable = Some(schedulable);
    world.apply(Command::UpdateNode(NodeUpdate {
        node,
        labels: None,
        schedulable,
        drain: None,
        lost: false,
        until_return: false,
        shutdown: false,
        admit: false,
    }));
}

/// Runs all agents and plans until no migration is left.
fn finish_migrations(world: &mut World) {
    for _ in 0..200 {
        world.settle();
        if world.state.migrating_instances().next().is_none() {
            return;
        }
        world.run_agents();
        world.pass_checks();
        world.advance(Span::seconds(11));
    }
    panic!("the migrations do not end: {:#?}", world.state.migrating_instances().collect::<Vec<_>>());
}

#[test]
fn a_new_node_gets_its_share_one_instance_at_a_time() {
    let mut world = World::with_nodes(1);
    let id = create_ready(&mut world, gated("w", 4, "v1"));
    world.node("n1", 4000, 8000, &[]);
    let moves = rebalance(&world.state);
    assert_eq!(
        moves.iter().map(|one| one.reason.as_str()).collect::<Vec<_>>(),
        ["n0 has 4 of its instances, n1 has 0", "n0 has 3 of its instances, n1 has 1"]
    );
    assert!(world.plan_all().actions.is_empty(), "no migration starts without a rebalance");
    record(&mut world, &moves);
    for left in [3, 2] {
        world.settle();
        assert_eq!(
            (wanted(&world, id), world.state.serving_count(&world.deployment(id))),
            (5, 4),
            "the replacement starts first"
        );
        assert_eq!(make_ready(&mut world, id), 1);
        assert_eq!((wanted(&world, id), world.state.serving_count(&world.deployment(id))), (4, 4), "then one old instance stops");
        let gone = world.live(id).into_iter().find(|i| i.goal > Goal::Run).unwrap();
        assert_eq!(gone.stop_cause, Some(StopCause::Rebalanced));
        assert_eq!(spread(&world, id), counts(&[("n0", left), ("n1", 4 - left)]));
        remove_stopped(&mut world, id);
    }
    assert!(world.plan_all().actions.is_empty() && world.state.migrating_instances().next().is_none());
    assert!(rebalance(&world.state).is_empty(), "a second rebalance has no migrations");
    assert_eq!((world.deployment(id).status, world.deployment(id).restart_count), (DeploymentStatus::Running, 0));
}

#[test]
fn groups_of_a_label_come_before_nodes() {
    let mut world = World::new();
    for (name, zone) in [("a1", "a"), ("a2", "a")] {
        world.node(name, 4000, 8000, &[("zone", zone)]);
    }
    let mut spec = gated("w", 4, "v1");
    spec.placement.spread = Spread::Label("zone".to_owned());
    let id = create_ready(&mut world, spec);
    world.node("b1", 4000, 8000, &[("zone", "b")]);
    let moves = rebalance(&world.state);
    assert_eq!(
        moves.iter().map(|one| one.reason.as_str()).collect::<Vec<_>>(),
        ["zone=a has 4 of its instances, zone=b has 0", "zone=a has 3 of its instances, zone=b has 1"]
    );
    record(&mut world, &moves);
    finish_migrations(&mut world);
    assert_eq!(spread(&world, id), counts(&[("a1", 1), ("a2", 1), ("b1", 2)]));
}

#[test]
fn instances_with_requests_migrate_when_loads_differ_beyond_the_margin() {
    let mut world = World::with_nodes(1);
    let ids: Vec<_> = (0..4).map(|n| create_ready(&mut world, needs(gated(&format!("w{n}"), 1, "v1"), 900, 1))).collect();
    world.node("n1", 4000, 8000, &[]);
    let moves = rebalance(&world.state);
    // The first migration compares 90 % with 22 %, the second one 68 % with 45 %. A third one would compare 45 % with 68 %.
    assert_eq!(moves.len(), 2, "{moves:#?}");
    assert_eq!(moves[0].reason, "n0 has 90 % of its cpu or memory reserved, n1 would have 23 %");
    record(&mut world, &moves);
    finish_migrations(&mut world);
    let on = |name: &str| ids.iter().filter(|id| spread(&world, **id).contains_key(name)).count();
    assert_eq!((on("n0"), on("n1")), (2, 2));
    assert!(rebalance(&world.state).is_empty());
}

#[test]
fn instances_without_requests_are_balanced_by_count() {
    let mut world = World::with_nodes(1);
    let ids: Vec<_> = (0..5).map(|n| create_ready(&mut world, gated(&format!("w{n}"), 1, "v1"))).collect();
    world.node("n1", 4000, 8000, &[]);
    let moves = rebalance(&world.state);
    assert_eq!(
        moves.iter().map(|one| one.reason.as_str()).collect::<Vec<_>>(),
        ["n0 has 5 instances, n1 has 0", "n0 has 4 instances, n1 has 1"]
    );
    record(&mut world, &moves);
    // Different deployments migrate at the same time.
    world.settle();
    assert_eq!(ids.iter().map(|id| wanted(&world, *id)).sum::<usize>(), 7);
    finish_migrations(&mut world);
    assert!(rebalance(&world.state).is_empty());
}

#[test]
fn ineligible_instances_do_not_migrate() {
    let mut world = World::with_nodes(1);
    let volume = |driver, permission| MountSpec {
        kind: VolumeKind::Volume,
        source: if driver == VolumeDriver::Local { "tied" } else { "shared" }.to_owned(),
        destination: "/data".to_owned(),
        key: None,
        driver,
        permission,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    };
    let mut host = gated("host", 1, "v1");
    host.network = NetworkMode::Host;
    let mut pinned = gated("pinned", 2, "v1");
    pinned.placement.nodes = vec!["n0".to_owned()];
    let mut updating = gated("updating", 2, "v1");
    create_ready(&mut world, updating.clone());
    let tied = Specification { volumes: vec![volume(VolumeDriver::Local, Permission::ReadOnly)], ..gated("tied", 2, "v1") };
    let writes = Specification { volumes: vec![volume(VolumeDriver::Nfs, Permission::ReadWrite)], ..gated("writes", 1, "v1") };
    world.put_volume("shared", Some("files:/shared"), None);
    for spec in [tied, writes] {
        world.apply_with_volumes(spec);
    }
    for spec in [host, pinned] {
        world.create(spec);
    }
    for _ in 0..2 {
        world.settle();
        world.run_agents();
        world.pass_checks();
    }
    let unready = world.create(gated("unready", 2, "v1"));
    let runs = world.create(job("j"));
    world.settle();
    world.run_all(unready);
    world.run_all(runs);
    let new = world.node("n1", 4000, 8000, &[]);
    updating.image = "v2".to_owned();
    world.change(updating, false);
    assert_eq!(rebalance(&world.state), []);
    // A similar worker without these obstacles can migrate.
    let id = create_ready(&mut world, needs(gated("free", 1, "v1"), 1000, 1));
    assert_eq!(spread(&world, id), counts(&[("n1", 1)]));
    world.node("n2", 100_000, 8000, &[]);
    assert_eq!(rebalance(&world.state).len(), 1);
    cordon(&mut world, new, false);
    assert_eq!(rebalance(&world.state), [], "instances on a cordoned node stay there");
}

/// Creates a worker, adds a node and starts the migrations to it.
fn moving(nodes: u32, replicas: u32) -> (World, DeploymentId, NodeId, Vec<PlannedMove>) {
    let mut world = World::with_nodes(nodes);
    let id = create_ready(&mut world, gated("w", replicas, "v1"));
    let new = world.node(&format!("n{nodes}"), 4000, 8000, &[]);
    let moves = rebalance(&world.state);
    record(&mut world, &moves);
    (world, id, new, moves)
}

#[test]
fn a_migration_without_remaining_benefit_is_cancelled() {
    let (mut world, id, new, moves) = moving(1, 4);
    // The new instances of the larger worker run on the new node.
    world.change(gated("w", 8, "v1"), false);
    finish_migrations(&mut world);
    assert_eq!(spread(&world, id), counts(&[("n0", 4), ("n1", 4)]));
    // A migration to a cordoned node is cancelled.
    cordon(&mut world, new, false);
    let there = moves[0].instance;
    let moves = [PlannedMove { to: new, ..moves[0].clone() }];
    record(&mut world, &moves);
    world.settle();
    assert_eq!(world.state.instance(there).unwrap().moving, None);
    assert_eq!(wanted(&world, id), 8);
}

#[test]
fn a_replacement_that_ends_or_is_lost_ends_the_move() {
    let mut world = World::with_nodes(1);
    let id = create_ready(&mut world, gated("w", 2, "v1"));
    let new = world.node("n1", 4000, 8000, &[]);
    for lost in [false, true] {
        let moves = rebalance(&world.state);
        assert_eq!(moves.len(), 1);
        record(&mut world, &moves);
        world.settle();
        let next = world.live(id).into_iter().find(|i| i.node == new).unwrap();
        world.run(next.id);
        if lost {
            world.set_node(new, NodeStatus::Unreachable);
            world.set_node(new, NodeStatus::Lost);
        } else {
            world.end(next.id, ExitOutcome::Code(1));
        }
        finish_migrations(&mut world);
        let deployment = world.deployment(id);
        assert_eq!((deployment.status, deployment.restart_count), (DeploymentStatus::Running, 0));
        assert_eq!(spread(&world, id), counts(&[("n0", 2)]));
    }
}

#[test]
fn a_migration_ends_at_its_deadline() {
    let (mut world, id, ..) = moving(1, 2);
    let plan = world.settle();
    assert_eq!((wanted(&world, id), plan.wakes.get(&id)), (3, Some(&(world.now + HOUR))));
    world.run_all(id);
    world.advance(HOUR);
    world.settle();
    assert_eq!((wanted(&world, id), spread(&world, id)), (2, counts(&[("n0", 2)])));
    assert!(world.state.migrating_instances().next().is_none());
}

/// A drain has priority, and a migration does not delay it.
#[test]
fn a_drain_has_priority_over_a_migration() {
    let (mut world, id, new, _) = moving(2, 4);
    let drained = world.state.nodes().map(|n| n.id).find(|node| *node != new).unwrap();
    let update = NodeUpdate {
        node: drained,
        labels: None,
        schedulable: None,
        drain: Some(HOUR),
        lost: false,
        until_return: false,
        shutdown: false,
        admit: false,
    };
    world.apply(Command::UpdateNode(update));
    finish_migrations(&mut world);
    assert!(world.live(id).iter().all(|i| i.node != drained && i.goal == Goal::Run));
    assert_eq!(world.live(id).len(), 4);
}

fn some_spec(n: usize, (replicas, cpu, kind): (u8, u8, u8)) -> Specification {
    let name = format!("d{n}");
    let mut spec = match kind % 4 {
        0 => worker(&name, u32::from(replicas)),
        _ => gated(&name, u32::from(replicas), "v1"),
    };
    if cpu > 0 {
        spec = needs(spec, u64::from(cpu) * 300, 1);
    }
    match kind {
        4 => spec.placement.max_per_node = Some(2),
        5 => spec.placement.spread = Spread::Label("zone".to_owned()),
        6 => spec.ports = vec![Port { published: 80, target: 80, protocol: Protocol::Tcp, host_ip: String::new() }],
        _ => {}
    }
    spec
}

/// Gives all instances enough time to become ready.
fn make_everything_ready(world: &mut World) {
    for _ in 0..4 {
        world.settle();
        world.run_agents();
        world.pass_checks();
        world.advance(Span::seconds(20));
    }
    world.settle();
}

/// Rebalances until no migration is left. Returns the number of rebalances. All planned migrations must happen.
fn rebalance_until_stable(world: &mut World) -> usize {
    for times in 0..8 {
        let moves = rebalance(&world.state);
        if moves.is_empty() {
            return times;
        }
        record(world, &moves);
        finish_migrations(world);
        make_everything_ready(world);
        let made = |one: &PlannedMove| world.state.instance(one.instance).is_none_or(|i| !i.state.is_live());
        assert!(moves.iter().all(made), "some migrations did not happen: {moves:?}");
    }
    panic!("the rebalances do not end: {:?}", rebalance(&world.state));
}

/// On full nodes, two instances had to change places through a third node. Neither found capacity.
#[test]
fn migrations_do_not_deadlock_on_capacity() {
    let mut world = World::new();
    for n in 0..3 {
        world.node(&format!("n{n}"), 4000, 8000, &[]);
    }
    for (n, spec) in [(1, 1, 0), (5, 3, 0), (1, 1, 0), (4, 3, 0), (5, 3, 0)].into_iter().enumerate() {
        world.create(some_spec(n, spec));
    }
    make_everything_ready(&mut world);
    world.node("n3", 4000, 8000, &[]);
    make_everything_ready(&mut world);
    assert!((1..=2).contains(&rebalance_until_stable(&mut world)));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    /// The migrations end, no deployment has fewer ready instances because of them, and no further migration is left.
    #[test]
    fn migrations_converge_without_losing_availability(
        specs in prop::collection::vec((1u8..6, 0u8..4, 0u8..7), 1..8),
        (old, new) in (1usize..4, 1usize..3),
        orders in prop::collection::vec(any::<u8>(), 200),
    ) {
        let mut world = World::new();
        let zone = |n: usize| [("zone", if n.is_multiple_of(2) { "a" } else { "b" })];
        for n in 0..old {
            world.node(&format!("n{n}"), 4000, 8000, &zone(n));
        }
        let ids: Vec<_> = specs.iter().enumerate().map(|(n, spec)| world.create(some_spec(n, *spec))).collect();
        make_everything_ready(&mut world);
        for n in old..old + new {
            world.node(&format!("n{n}"), 4000, 8000, &zone(n));
        }
        // The new nodes may have capacity for waiting instances.
        make_everything_ready(&mut world);
        // Waiting instances would use the free capacity during the migrations.
        prop_assume!(ids.iter().all(|id| world.deployment(*id).placement_failure.is_none()));
        let serving: BTreeMap<_, _> = ids.iter().map(|id| (*id, world.state.serving_count(&world.deployment(*id)))).collect();
        let moves = rebalance(&world.state);
        prop_assert_eq!(&moves, &rebalance(&world.state), "the same state must lead to the same migrations");
        record(&mut world, &moves);
        let mut orders = orders.iter().cycle();
        let mut rounds = 0;
        while world.state.migrating_instances().next().is_some() {
            rounds += 1;
            prop_assert!(rounds < 3000, "not finished after {rounds} rounds: {:#?}", world.state.migrating_instances().collect::<Vec<_>>());
            random_event(&mut world, *orders.next().unwrap());
            if rounds % 16 == 0 {
                // Each part of the cluster makes progress from time to time.
                drop(world.step());
                world.run_agents();
                world.pass_checks();
                world.advance(Span::seconds(5));
            }
            for (id, before) in &serving {
                let deployment = world.deployment(*id);
                prop_assert!(world.state.serving_count(&deployment) >= *before, "{} lost a ready instance", deployment.spec.name);
                let live = world.live(*id).iter().filter(|i| i.goal == Goal::Run).count();
                prop_assert!(live <= deployment.desired_replicas() as usize + 1, "{live} instances of {}", deployment.spec.name);
            }
            within_capacity(&world)?;
        }
        for one in &moves {
            let gone = world.state.instance(one.instance).is_none_or(|i| !i.state.is_live());
            prop_assert!(gone, "{one:?} did not happen");
        }
        make_everything_ready(&mut world);
        prop_assert!(rebalance_until_stable(&mut world) <= 2, "the rebalances do not end");
        prop_assert!(ids.iter().all(|id| world.deployment(*id).restart_count == 0));
    }
}

/// Causes one of several events.
fn random_event(world: &mut World, n: u8) {
    match n % 4 {
        0 => drop(world.step()),
        1 => world.advance(Span::seconds(u64::from(n) / 8)),
        2 => world.pass_checks(),
        _ => {
            let there: Vec<_> = world.state.instances().cloned().collect();
            let Some(instance) = there.get(usize::from(n) % there.len().max(1)) else { return };
            match (instance.goal, instance.state) {
                (Goal::Run, state) if state < InstanceState::Running => world.run(instance.id),
                (Goal::Run, _) | (_, InstanceState::Removed) => {}
                (_, InstanceState::Exited) => world.removed(instance.id),
                _ => world.end(instance.id, ExitOutcome::Signal { signal: 15, oom_killed: false }),
            }
        }
    }
}
