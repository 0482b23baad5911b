//! Tests updates that replace all instances at once. The new version is prepared first, and starts after the end of the old one.

use ring_state::{Action, Command, DeploymentChange as Done, may_start};
use ring_types::{DeploymentId, DeploymentStatus, ExitOutcome, Goal, Port, Protocol, Reason, Span, Specification, StartFailure};

use crate::rollouts::{make_ready, remove_stopped, wanted};
use crate::world::{DEADLINE, World, gated, needs, worker};

fn version(replicas: u32, image: &str) -> Specification {
    Specification { image: image.to_owned(), ..worker("w", replicas) }
}

fn running(world: &mut World, spec: Specification) -> DeploymentId {
    let id = world.create(spec);
    world.settle();
    world.run_all(id);
    world.advance(Span::seconds(10));
    world.settle();
    id
}

/// Checks that the two versions cannot run at the same time.
fn apart(world: &World, one: DeploymentId, other: DeploymentId) {
    let begins = |id| world.state.instances_of(id).any(|i| may_start(i));
    assert!(!(begins(one) && begins(other)), "both versions may run at the same time");
}

fn serving(world: &World, id: DeploymentId) -> u32 {
    world.state.deployment(id).map_or(0, |d| world.state.serving_count(d))
}

#[test]
fn the_old_version_serves_until_the_new_one_is_prepared_and_ends_before_it_starts() {
    let mut world = World::with_nodes(2);
    let old = running(&mut world, version(3, "v1"));
    let new = world.change(version(3, "v2"), true);
    assert_eq!(new.outcome, Done::Updated(old));
    let new = new.id;
    world.settle();
    let held = world.live(new);
    assert!(held.len() == 3 && held.iter().all(|i| i.hold));
    assert!(world.deployment(new).message.starts_with("0 of 3 prepared"), "{}", world.deployment(new).message);
    for one in &held[..2] {
        world.prepare(one.id);
        world.settle();
        assert_eq!((serving(&world, old), wanted(&world, old)), (3, 3), "one instance is not prepared yet");
    }
    world.prepare(held[2].id);
    world.settle();
    assert_eq!(wanted(&world, old), 0);
    assert!(world.live(new).iter().all(|i| i.hold), "the old instances have not ended yet");
    apart(&world, old, new);
    remove_stopped(&mut world, old);
    assert!(world.live(new).iter().all(|i| !i.hold && i.generation > held[0].generation));
    apart(&world, old, new);
    world.run_all(new);
    assert!(!world.deployment(old).deleting, "the old version must be able to return");
    world.now = world.settle().wake_at.unwrap();
    world.advance(Span::seconds(3));
    world.settle();
    remove_stopped(&mut world, old);
    assert!(world.state.deployment(old).is_none());
    let shown = world.deployment(new);
    assert_eq!((shown.status, shown.conditions.len(), serving(&world, new)), (DeploymentStatus::Running, 0, 3));
}

#[test]
fn deleting_the_new_version_deletes_the_one_it_replaces_too() {
    let mut world = World::with_nodes(1);
    let old = running(&mut world, version(1, "v1"));
    let new = world.create(version(1, "v2"));
    world.apply(Command::DeleteDeployments { ids: vec![new] });
    assert!(world.deployment(new).deleting && world.deployment(old).deleting);
}

#[test]
fn a_failed_preparation_does_not_affect_the_old_version() {
    let mut world = World::with_nodes(1);
    let old = running(&mut world, version(2, "v1"));
    let new = world.change(version(2, "typo"), true).id;
    let begun = world.now;
    let mut tries = 0;
    while world.deployment(new).status != DeploymentStatus::Failed {
        world.settle();
        for held in world.live(new).into_iter().filter(|i| i.goal == Goal::Run) {
            world.fail_start(held.id, StartFailure::ImageNotFound);
            tries += 1;
        }
        world.now = world.settle().wake_at.expect("the planner must request another start");
        world.settle();
        assert_eq!((serving(&world, old), wanted(&world, old)), (2, 2));
        assert!(world.now.since(begun) <= Span(DEADLINE.0 + 1000));
    }
    assert!((8..40).contains(&tries), "{tries} starts with growing delays");
    let failed = world.deployment(new);
    assert_eq!(failed.reason, Some(Reason::RolloutDeadline));
    assert!(failed.message.contains("simulated failure"), "{}", failed.message);
    assert_eq!(world.change(version(2, "v1"), false).outcome, Done::Unchanged, "the name refers to the old version");
}

#[test]
fn a_corrected_version_replaces_one_that_could_not_be_prepared() {
    let mut world = World::with_nodes(1);
    let old = running(&mut world, version(1, "v1"));
    let typo = world.create(version(1, "typo"));
    world.settle();
    world.fail_start(world.live(typo)[0].id, StartFailure::ImageNotFound);
    world.settle();
    let fixed = world.change(version(1, "v2"), false);
    assert_eq!(fixed.outcome, Done::Updated(old));
    world.settle();
    assert_eq!((serving(&world, old), world.prepare_all(fixed.id)), (1, 1));
    remove_stopped(&mut world, old);
    remove_stopped(&mut world, typo);
    assert!(world.live(fixed.id).iter().all(|i| !i.hold));
}

#[test]
fn a_crashing_version_is_rolled_back() {
    let mut world = World::with_nodes(1);
    let old = running(&mut world, version(2, "v1"));
    let new = world.change(Specification { restart: ring_types::RestartPolicy::default(), ..version(2, "v2") }, true).id;
    world.settle();
    world.prepare_all(new);
    remove_stopped(&mut world, old);
    for _ in 0..40 {
        if world.deployment(new).status == DeploymentStatus::Failed {
            break;
        }
        world.run_all(new);
        world.live(new).iter().for_each(|i| world.end(i.id, ExitOutcome::Code(1)));
        let wake = world.settle().wake_at;
        apart(&world, old, new);
        world.now = wake.unwrap_or(world.now);
        world.settle();
    }
    assert_eq!(world.deployment(new).status, DeploymentStatus::Failed);
    remove_stopped(&mut world, new);
    apart(&world, old, new);
    world.run_all(old);
    assert_eq!((serving(&world, old), world.live(new).len()), (2, 0));
}

/// The new version can use the capacity, ports and volumes of the old one, because it starts later.
#[test]
fn a_version_is_prepared_on_a_host_that_its_predecessor_fills() {
    let ports = vec![Port { published: 80, target: 80, host_ip: String::new(), protocol: Protocol::Tcp }];
    let large = |image: &str| Specification { ports: ports.clone(), ..needs(version(1, image), 3000, 6000) };
    let mut world = World::with_nodes(1);
    let old = running(&mut world, large("v1"));
    let other = world.create(needs(worker("other", 1), 1000, 1000));
    world.settle();
    assert_eq!(world.live(other).len(), 1);
    let new = world.create(large("v2"));
    world.settle();
    assert_eq!((world.live(new).len(), serving(&world, old)), (1, 1));
    let third = world.create(needs(worker("third", 1), 500, 100));
    world.settle();
    assert!(world.live(third).is_empty(), "other deployments cannot use its capacity");
    // The old instance crashes during the preparation and restarts on the same node.
    world.end(world.live(old)[0].id, ExitOutcome::Code(1));
    world.now = world.settle().wake_at.unwrap();
    world.settle();
    assert_eq!(wanted(&world, old), 1);
    world.run_all(old);
    world.prepare_all(new);
    remove_stopped(&mut world, old);
    assert!(!world.live(new)[0].hold);
}

#[test]
fn a_prepared_instance_that_is_lost_brings_the_old_version_back() {
    let mut world = World::with_nodes(2);
    let old = running(&mut world, version(2, "v1"));
    let new = world.change(version(2, "v2"), true).id;
    world.settle();
    world.prepare_all(new);
    assert_eq!(wanted(&world, old), 0);
    let lost = world.live(new)[0].clone();
    world.end(lost.id, ExitOutcome::NotStarted { cause: StartFailure::Other, message: String::new() });
    world.settle();
    remove_stopped(&mut world, old);
    assert_eq!(wanted(&world, old), 2, "the old version runs while another instance is prepared");
    apart(&world, old, new);
}

#[test]
fn the_state_rejects_plans_that_run_both_versions() {
    let mut world = World::with_nodes(1);
    let old = running(&mut world, version(1, "v1"));
    let new = world.create(version(1, "v2"));
    world.settle();
    let held = world.live(new)[0].clone();
    world.prepare(held.id);
    let release = Command::Plan { actions: vec![Action::ReleaseInstance { instance: held.id }] };
    assert_eq!(world.apply(release.clone()), ring_state::Reply::Planned { skipped: 1 }, "the old version runs");
    world.settle();
    remove_stopped(&mut world, old);
    assert!(!world.state.instance(held.id).unwrap().hold);
    let id = ring_types::InstanceId(world.new_uuid());
    let again = Action::CreateInstance { id, deployment: old, slot: 0, attempt: 9, node: held.node, restart: false, hold: false };
    assert_eq!(world.apply(Command::Plan { actions: vec![again] }), ring_state::Reply::Planned { skipped: 1 });
    assert_eq!(world.apply(release), ring_state::Reply::Planned { skipped: 1 }, "an instance can be released only once");
}

#[test]
fn deleting_the_old_version_meanwhile_lets_the_new_one_start() {
    let mut world = World::with_nodes(1);
    let old = running(&mut world, version(1, "v1"));
    let new = world.create(version(1, "v2"));
    world.settle();
    world.delete(old);
    world.settle();
    apart(&world, old, new);
    remove_stopped(&mut world, old);
    assert!(!world.live(new)[0].hold);
}

#[test]
fn forced_updates_and_restarts_of_exclusive_workers_prepare_first() {
    for force in [true, false] {
        let mut world = World::with_nodes(1);
        let exclusive = Specification { network: ring_types::NetworkMode::Host, ..version(1, "v1") };
        let old = running(&mut world, exclusive.clone());
        let outcome = if force {
            world.change(exclusive, true)
        } else {
            world.restart_or_rollback(old, Command::RestartDeployment).unwrap()
        };
        assert_eq!(outcome.outcome, Done::Updated(old));
        world.settle();
        assert_eq!((serving(&world, old), world.prepare_all(outcome.id)), (1, 1));
        remove_stopped(&mut world, old);
        assert!(!world.live(outcome.id)[0].hold);
    }
}

/// An old instance stops for a new one only when the new one is prepared.
#[test]
fn a_rolling_update_prepares_an_instance_before_another_makes_room_for_it() {
    let ported = |image: &str| {
        let ports = vec![Port { published: 80, target: 80, host_ip: String::new(), protocol: Protocol::Tcp }];
        Specification { ports, ..gated("w", 2, image) }
    };
    let mut world = World::with_nodes(2);
    let old = crate::rollouts::create_ready(&mut world, ported("v1"));
    let new = world.create(ported("v2"));
    for round in 1..=2 {
        world.settle();
        let held: Vec<_> = world.live(new).into_iter().filter(|i| i.hold).collect();
        assert_eq!((held.len(), serving(&world, old) + serving(&world, new)), (1, 2), "round {round}");
        world.fail_start(held[0].id, StartFailure::ImagePull);
        world.now = world.settle().wake_at.unwrap();
        world.settle();
        assert_eq!(serving(&world, old) + serving(&world, new), 2, "a failed preparation stops no old instance");
        assert_eq!(world.prepare_all(new), 1);
        assert_eq!(serving(&world, old) + serving(&world, new), 1, "the old instance stops after the preparation");
        assert!(world.live(new).iter().any(|i| i.hold), "the port is still in use");
        remove_stopped(&mut world, old);
        assert!(world.live(new).iter().all(|i| !i.hold));
        make_ready(&mut world, new);
    }
    remove_stopped(&mut world, old);
    assert!(world.state.deployment(old).is_none());
    assert_eq!(serving(&world, new), 2);
}
