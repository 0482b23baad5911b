//! Tests who gets free capacity while a batch fills the cluster.

use ring_state::{Command, RejectionReason};
use ring_types::{DeploymentId, ExitOutcome, Goal, NodeId, NodeInfo, Parallel, Span, Specification};

use crate::world::{World, job, name, needs, worker};

fn in_namespace(namespace: &str, spec: Specification) -> Specification {
    Specification { namespace: name(namespace), ..spec }
}

fn batch(namespace: &str, cpu: u64) -> Specification {
    let parallel = Some(Parallel { completions: 1000, parallelism: 100, max_failed: None });
    in_namespace(namespace, needs(Specification { parallel, ..job("batch") }, cpu, 0))
}

fn one_node(cpu: u64) -> (World, NodeId) {
    let mut world = World::new();
    let node = world.node("n", cpu, 1 << 30, &[]);
    (world, node)
}

fn start(world: &mut World, spec: Specification) -> DeploymentId {
    let id = world.create(spec);
    world.settle();
    world.run_all(id);
    world.settle();
    id
}

fn complete_one(world: &mut World, job: DeploymentId) {
    world.run_all(job);
    world.advance(Span(1));
    world.end(world.live(job)[0].id, ExitOutcome::Code(0));
    world.settle();
}

fn reasons(world: &World, id: DeploymentId) -> Vec<RejectionReason> {
    world.deployment(id).placement_failure.iter().flat_map(|failure| &failure.reasons).map(|one| one.reason.clone()).collect()
}

#[test]
fn a_crashed_slot_keeps_its_capacity_against_jobs_and_workers() {
    for rival in [batch("other", 500), in_namespace("other", needs(worker("rival", 4), 500, 0))] {
        let (mut world, _) = one_node(2000);
        let api = start(&mut world, needs(worker("api", 1), 1000, 0));
        let rival = start(&mut world, rival);
        world.end(world.live(api)[0].id, ExitOutcome::Code(1));
        world.settle();
        assert_eq!((world.live(api).len(), world.live(rival).len()), (0, 2));
        assert_eq!(reasons(&world, rival), [RejectionReason::Kept]);
        world.advance(Span::seconds(5));
        world.settle();
        assert_eq!((world.live(api).len(), world.live(rival).len()), (1, 2));
    }
}

#[test]
fn a_slot_that_does_not_restart_keeps_nothing() {
    let (mut world, _) = one_node(2000);
    let mut spec = needs(worker("api", 1), 1000, 0);
    spec.restart.max = 0;
    let (api, rival) = (start(&mut world, spec), start(&mut world, batch("other", 500)));
    world.end(world.live(api)[0].id, ExitOutcome::Code(1));
    world.settle();
    assert_eq!(world.live(rival).len(), 4);
}

#[test]
fn a_slot_keeps_its_capacity_through_an_update() {
    for force in [false, true] {
        let (mut world, _) = one_node(3000);
        let old = start(&mut world, needs(worker("api", 2), 1000, 0));
        let rival = start(&mut world, in_namespace("other", needs(worker("rival", 6), 500, 0)));
        let new = world.change(Specification { image: "next".to_owned(), ..needs(worker("api", 2), 1000, 0) }, force).id;
        for _ in 0..12 {
            world.advance(Span::seconds(11));
            world.settle();
            world.prepare_all(new);
            world.settle();
            if let Some(stopping) = world.live(old).iter().find(|one| one.goal > Goal::Run) {
                world.end(stopping.id, ExitOutcome::Code(0));
                world.settle();
                world.removed(stopping.id);
            }
            world.settle();
            let released: Vec<_> =
                world.live(new).iter().filter(|one| !one.hold && one.started_at.is_none()).map(|one| one.id).collect();
            released.into_iter().for_each(|id| world.run(id));
            assert_eq!(world.live(rival).len(), 2, "force: {force}");
        }
        assert_eq!((world.live(old).len(), world.live(new).len()), (0, 2), "force: {force}");
    }
}

#[test]
fn a_larger_request_gets_the_capacity_that_a_batch_frees() {
    let (migration, api) = (needs(job("migrate"), 1500, 0), needs(worker("api", 1), 1500, 0));
    for spec in [api, migration.clone(), in_namespace("other", migration)] {
        let (mut world, _) = one_node(2000);
        let batch = start(&mut world, batch("other", 500));
        let waiting = start(&mut world, spec);
        for left in [3, 2, 1] {
            assert!(world.live(waiting).is_empty());
            complete_one(&mut world, batch);
            assert_eq!(world.live(batch).len(), left);
        }
        assert_eq!(world.live(waiting).len(), 1);
        assert!(world.state.instances().all(|one| one.goal == Goal::Run), "no job may be stopped for another");
        complete_one(&mut world, batch);
        assert_eq!(world.live(batch).len(), 1, "the batch uses the rest");
    }
}

#[test]
fn a_request_that_never_fits_keeps_nothing() {
    let (mut world, _) = one_node(2000);
    start(&mut world, needs(worker("db", 1), 1000, 0));
    let batch = start(&mut world, batch("other", 500));
    start(&mut world, needs(worker("api", 1), 1500, 0));
    start(&mut world, needs(job("huge"), 9000, 0));
    complete_one(&mut world, batch);
    assert_eq!(world.live(batch).len(), 2);
}

#[test]
fn namespaces_take_turns() {
    let (mut world, _) = one_node(500);
    let batches = [start(&mut world, batch("a", 500)), start(&mut world, batch("b", 500))];
    for turn in 0..6 {
        assert_eq!(batches.map(|id| world.live(id).len()), [1 - turn % 2, turn % 2]);
        complete_one(&mut world, batches[turn % 2]);
    }
}

#[test]
fn a_long_queue_of_single_jobs_does_not_hide_another_namespace() {
    let (mut world, _) = one_node(500);
    let queue: Vec<_> = (0..300).map(|n| world.create(in_namespace("a", needs(job(&format!("j{n}")), 500, 0)))).collect();
    let _ = world.settle();
    let migration = start(&mut world, needs(job("migrate"), 500, 0));
    let before = world.state.clone();
    let running = world.live(queue[0])[0].id;
    world.run(running);
    world.end(running, ExitOutcome::Code(0));
    let woken = ring_planner::affected(&before, &[ring_state::RowKey::Instance(running)], &world.state);
    assert!(woken.contains(&migration));
    world.settle();
    assert_eq!(world.live(migration).len(), 1);
}

#[test]
fn a_node_with_a_limit_accepts_no_further_instance_but_an_update() {
    let (mut world, node) = one_node(1000);
    let known = world.state.node(node).unwrap().clone();
    world.apply(Command::RegisterNode {
        node,
        boot: known.boot,
        info: NodeInfo { max_instances: Some(3), ..known.info.clone() },
    });
    let (first, second) = (start(&mut world, worker("first", 2)), start(&mut world, worker("second", 5)));
    assert_eq!((world.live(first).len(), world.live(second).len()), (2, 1));
    assert!(world.deployment(second).message.contains("max_instances"), "{}", world.deployment(second).message);
    let new = world.change(Specification { image: "next".to_owned(), ..worker("first", 2) }, false).id;
    for _ in 0..8 {
        world.advance(Span::seconds(11));
        world.finish_jobs();
    }
    assert_eq!((world.live(first).len(), world.live(new).len(), world.live(second).len()), (0, 2, 1));
}
