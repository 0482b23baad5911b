//! Tests concurrency groups.

use ring_state::{Action, Command, Reply};
use ring_types::{Concurrency, DependencySpec, ExitOutcome, InstanceId, Prerequisite, Reason, Specification};

use crate::affected::changed;
use crate::world::{World, job, name};

fn grouped(job_name: &str, limit: u32) -> Specification {
    Specification { concurrency: Some(Concurrency { group: name("migrations"), limit }), ..job(job_name) }
}

/// Runs all jobs. Returns the names of the jobs that ran together, for each round.
fn rounds(specs: impl IntoIterator<Item = Specification>) -> Vec<String> {
    let mut world = World::with_nodes(3);
    for spec in specs {
        world.create(spec);
    }
    let round = || {
        world.settle();
        let names: String =
            world.state.deployments().filter(|d| !world.live(d.id).is_empty()).map(|d| d.spec.name.as_str()).collect();
        world.run_agents();
        world.run_agents();
        changed(&mut world, |world| drop(world.step()));
        (!names.is_empty()).then_some(names)
    };
    std::iter::from_fn(round).take(10).collect()
}

#[test]
fn jobs_start_in_order_within_the_lowest_limit() {
    assert_eq!(rounds(["c", "a", "b"].map(|job| grouped(job, 1))), ["c", "a", "b"]);
    assert_eq!(rounds(["a", "b", "c"].map(|job| grouped(job, 2))), ["ab", "c"]);
    assert_eq!(rounds([grouped("a", 3), grouped("b", 1), grouped("c", 3), grouped("d", 3)]), ["a", "b", "cd"]);
    assert_eq!(rounds([grouped("a", 1), Specification { namespace: name("other"), ..grouped("b", 1) }]), ["ab"]);
}

#[test]
fn a_job_does_not_block_its_own_dependency() {
    let depends_on = vec![DependencySpec { deployment: "b".into(), condition: Prerequisite::Completed, restart: false }];
    assert_eq!(rounds([Specification { depends_on, ..grouped("a", 1) }, grouped("b", 1), grouped("c", 1)]), ["b", "a", "c"]);
}

#[test]
fn the_state_machine_enforces_the_limit_also_between_attempts() {
    let mut world = World::with_nodes(1);
    let (first, deployment) = (world.create(Specification { retries: 1, ..grouped("a", 1) }), world.create(grouped("b", 1)));
    world.settle();
    world.run_all(first);
    let instance = world.live(first).remove(0);
    world.end(instance.id, ExitOutcome::Code(1));
    world.settle();
    let (id, node) = (InstanceId(world.new_uuid()), instance.node);
    let actions = vec![Action::CreateInstance { id, deployment, slot: 0, attempt: 1, node, restart: false, hold: false }];
    assert_eq!(world.apply(Command::Plan { actions }), Reply::Planned { skipped: 1 });
    assert_eq!(world.deployment(deployment).reason, Some(Reason::Queued));
}

#[test]
fn a_deleted_job_counts_until_its_process_has_ended() {
    let mut world = World::with_nodes(1);
    let (first, second) = (world.create(grouped("a", 1)), world.create(grouped("b", 1)));
    world.settle();
    world.run_all(first);
    world.delete(first);
    world.settle();
    assert!(world.instances(second).is_empty());
    assert!(changed(&mut world, World::run_agents).contains(&second));
    world.settle();
    assert_eq!(world.live(second).len(), 1);
}
