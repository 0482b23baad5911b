//! Tests a release that arrives, or is undone, before the end of another one.

use std::sync::Arc;

use ring_planner::preview;
use ring_state::{AbortRelease, ApplyDeployment, ApplyRelease, Command, ReleaseCommand};
use ring_types::OnReleaseFailure::{Keep, Rollback};
use ring_types::ReleaseStatus::{Aborted, Failed, Progressing, Succeeded, Superseded};
use ring_types::{
    CanaryPolicy, DeploymentId, ExitOutcome, Goal, Span, Specification, StopCause, UpdateParallelism, UpdatePolicy,
};

use super::{BAD, after_migration, cluster, current, migrate, release, request, run, serving, shop, statuses, wait, with_canary};
use crate::world::{DEADLINE, World, gated, needs};

fn manifest(image: &str) -> [Specification; 2] {
    [migrate(image), after_migration(gated("web", 1, image))]
}

fn abort(world: &mut World) {
    let id_seed = DeploymentId(world.new_uuid());
    request(world, ReleaseCommand::Abort(AbortRelease { target: shop(), author: String::new(), id_seed }));
}

fn blue_green(image: &str) -> Specification {
    let canary = CanaryPolicy { replicas: UpdateParallelism::Percent(100), weight: 0, ..CanaryPolicy::default() };
    Specification { update: Some(UpdatePolicy { canary: Some(canary), ..UpdatePolicy::default() }), ..gated("web", 1, image) }
}

/// Release 1 has succeeded, and this job of release 2 runs.
fn migrating(job: Specification) -> (World, DeploymentId) {
    let mut world = cluster();
    release(&mut world, Keep, &manifest("1"));
    run(&mut world, 30);
    release(&mut world, Keep, &[job, after_migration(gated("web", 1, "2"))]);
    let id = current(&world, "migrate");
    world.run_all(id);
    (world, id)
}

fn goals(world: &World, job: DeploymentId) -> Vec<Goal> {
    world.live(job).iter().map(|instance| instance.goal).collect()
}

#[test]
fn a_started_job_ends_before_the_jobs_of_later_releases_and_stops_their_deadlines() {
    let (mut world, old) = migrating(Specification { retries: 3, ..migrate("2") });
    for image in ["3", "4"] {
        release(&mut world, Keep, &manifest(image));
        wait(&mut world, Span(DEADLINE.0 * 5));
    }
    let new = current(&world, "migrate");
    assert_eq!((goals(&world, old), goals(&world, new)), (vec![Goal::Run], vec![]));
    assert!(world.deployment(new).message.contains(&format!("`ring deployment delete {old}`")));
    world.end(world.live(old)[0].id, ExitOutcome::Code(1));
    wait(&mut world, Span::seconds(1));
    assert_eq!((goals(&world, old), goals(&world, new)), (vec![], vec![Goal::Run]));
    world.removed(world.instances(old)[0].id);
    wait(&mut world, Span::seconds(1));
    assert!(world.state.deployment(old).is_none());
    wait(&mut world, Span::seconds(10));
    run(&mut world, 30);
    assert_eq!(statuses(&world), [Succeeded, Superseded, Superseded, Succeeded]);
    assert_eq!(serving(&world, "web"), ["4"]);
}

#[test]
fn a_user_can_interrupt_a_replaced_job_but_an_abort_does_not() {
    type Interruption = fn(&mut World, DeploymentId, DeploymentId);
    let cases: [(Interruption, Goal); 5] = [
        (|world, old, _| world.delete(old), Goal::Remove),
        (|world, _, new| world.delete(new), Goal::Remove),
        (|world, _, id| drop(world.apply(Command::StopDeployment { id })), Goal::Remove),
        (|world, _, new| assert_ne!(world.change(migrate("3"), true).id, new), Goal::Remove),
        (|world, _, _| abort(world), Goal::Run),
    ];
    for (interrupt, goal) in cases {
        let (mut world, old) = migrating(migrate("2"));
        release(&mut world, Keep, &manifest("3"));
        let new = current(&world, "migrate");
        interrupt(&mut world, old, new);
        world.settle();
        assert_eq!(goals(&world, old), [goal]);
    }
}

#[test]
fn a_replaced_job_keeps_its_timeout() {
    let (mut world, old) = migrating(Specification { timeout: Some(Span::seconds(60)), ..migrate("2") });
    release(&mut world, Keep, &manifest("3"));
    wait(&mut world, Span::seconds(60));
    assert_eq!(world.live(old)[0].stop_cause, Some(StopCause::TimedOut));
}

#[test]
fn a_pruned_job_runs_to_its_end() {
    let (mut world, old) = migrating(migrate("2"));
    let web = ApplyDeployment::new(DeploymentId(world.new_uuid()), Arc::new(gated("web", 0, "3")));
    let pruning = ApplyRelease {
        target: shop(),
        on_failure: Keep,
        author: String::new(),
        note: String::new(),
        prune: true,
        namespaces: Vec::new(),
        configs: Vec::new(),
        deployments: vec![web],
        force: true,
        rollout_deadline: None,
        secrets: Vec::new(),
        files: Vec::new(),
        spared: Vec::new(),
        watch: Span::ZERO,
        partial: false,
    };
    request(&mut world, ReleaseCommand::Apply(pruning));
    let (key, finished) = (super::numbered(&world, 3).key(), vec![current(&world, "web")]);
    world.apply(ReleaseCommand::Advance { release: key, finished }.into());
    world.settle();
    assert_eq!((world.deployment(old).deleting, goals(&world, old)), (true, vec![Goal::Run]));
}

#[test]
fn an_aborted_canary_with_fewer_replicas_leaves_all_old_instances() {
    let mut world = cluster();
    release(&mut world, Keep, &[with_canary("1")]);
    run(&mut world, 10);
    release(&mut world, Keep, &[Specification { replicas: 1, ..with_canary("2") }]);
    run(&mut world, 10);
    abort(&mut world);
    run(&mut world, 10);
    assert_eq!(serving(&world, "web"), ["1", "1", "1"]);
}

/// Release 2 has all requests, and the instance of release 1 is kept.
fn promoted() -> World {
    let mut world = cluster();
    for image in ["1", "2"] {
        release(&mut world, Rollback, &[blue_green(image)]);
        run(&mut world, 15);
    }
    request(&mut world, ReleaseCommand::Promote(shop()));
    release(&mut world, Rollback, &[blue_green("2")]);
    assert_eq!(statuses(&world), [Succeeded, Progressing], "a repeated manifest must leave time for an abort");
    world
}

#[test]
fn a_failure_returns_to_the_promoted_blue_green_version() {
    let mut world = promoted();
    release(&mut world, Rollback, &[blue_green(BAD)]);
    run(&mut world, 150);
    assert_eq!(statuses(&world), [Succeeded, Succeeded, Failed, Succeeded]);
    assert_eq!(serving(&world, "web"), ["2"]);
}

#[test]
fn an_abort_after_the_next_promotion_needs_no_start() {
    let mut world = promoted();
    let second = current(&world, "web");
    let instance = world.live(second)[0].id;
    release(&mut world, Rollback, &[blue_green("3")]);
    run(&mut world, 15);
    request(&mut world, ReleaseCommand::Promote(shop()));
    abort(&mut world);
    run(&mut world, 10);
    assert_eq!(statuses(&world), [Succeeded, Succeeded, Aborted, Succeeded]);
    assert_eq!((current(&world, "web"), world.live(second)[0].id), (second, instance));
}

#[test]
fn a_success_counts_before_the_leader_has_recorded_it() {
    let mut world = cluster();
    release(&mut world, Keep, &[migrate("1")]);
    world.finish_jobs();
    release(&mut world, Keep, &[migrate("2")]);
    assert_eq!(statuses(&world), [Succeeded, Progressing]);
}

#[test]
fn the_preview_of_a_canary_stops_no_old_instance() {
    for (cpu, fits) in [(1000, true), (3000, false)] {
        let mut world = cluster();
        let version = |image: &str| needs(Specification { replicas: 2, ..with_canary(image) }, cpu, 100);
        release(&mut world, Keep, &[version("1")]);
        run(&mut world, 10);
        let canary = world.create(version("2"));
        let instances = preview(&world.state, &[canary]).remove(0).instances;
        assert_eq!(instances.iter().map(|one| one.placed.is_ok()).collect::<Vec<_>>(), [fits]);
    }
}
