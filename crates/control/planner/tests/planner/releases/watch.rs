//! Tests the time after the success of a release with a rollback.

use super::*;

fn watched(world: &mut World, image: &str) {
    let manifest = manifest(world, &[gated("web", 1, image), gated("api", 1, "1")]);
    request(world, ReleaseCommand::Apply(ApplyRelease { on_failure: Rollback, watch: Span::seconds(60), ..manifest }));
    run(world, 20);
}

#[test]
fn a_crash_during_the_watch_rolls_back() {
    let mut world = cluster();
    watched(&mut world, "1");
    watched(&mut world, "2");
    assert_eq!(statuses(&world), [Succeeded, Succeeded]);
    exit(&mut world, "web", 1);
    assert_eq!((statuses(&world), serving(&world, "web")), (vec![Succeeded, Failed, Succeeded], vec!["1".to_owned()]));
    assert_eq!(numbered(&world, 2).failed_member, Some(name("web")));
    exit(&mut world, "web", 1);
    assert_eq!(statuses(&world).len(), 3, "a rollback has no watch");
}

#[test]
fn a_first_release_an_unchanged_worker_and_a_later_crash_keep_the_success() {
    let mut world = cluster();
    watched(&mut world, "1");
    exit(&mut world, "web", 1);
    watched(&mut world, "2");
    exit(&mut world, "api", 1);
    run(&mut world, 30);
    exit(&mut world, "web", 1);
    assert_eq!((statuses(&world), serving(&world, "web")), (vec![Succeeded, Succeeded], vec!["2".to_owned()]));
}

#[test]
fn a_restart_does_not_end_the_watch() {
    let mut world = cluster();
    watched(&mut world, "1");
    watched(&mut world, "2");
    world.restart_or_rollback(current(&world, "web"), Command::RestartDeployment).unwrap();
    run(&mut world, 20);
    assert_eq!(statuses(&world), [Succeeded, Succeeded]);
    exit(&mut world, "web", 1);
    assert_eq!(statuses(&world), [Succeeded, Failed, Succeeded]);
}

/// Lets `web` finish, and then crash while a job of its release still runs.
fn crash_before_the_job_ends(watch: Span) -> World {
    let mut world = cluster();
    watched(&mut world, "1");
    let manifest = manifest(&mut world, &[gated("web", 1, "2"), migrate("2")]);
    request(&mut world, ReleaseCommand::Apply(ApplyRelease { on_failure: Rollback, watch, ..manifest }));
    for id in [current(&world, "migrate"), current(&world, "web")] {
        world.run_all(id);
    }
    world.pass_checks();
    for _ in 0..20 {
        let stopping = world.state.instances().filter(|one| one.goal != Goal::Run && one.state.is_live());
        stopping.map(|one| one.id).collect::<Vec<_>>().into_iter().for_each(|id| world.end(id, ExitOutcome::Code(0)));
        wait(&mut world, Span::seconds(1));
    }
    assert!(numbered(&world, 2).members[0].finished);
    world.end(world.live(current(&world, "web"))[0].id, ExitOutcome::Code(1));
    world.end(world.live(current(&world, "migrate"))[0].id, ExitOutcome::Code(0));
    wait(&mut world, Span(100));
    world
}

#[test]
fn a_crash_before_the_success_rolls_back_too() {
    let world = crash_before_the_job_ends(Span::seconds(60));
    assert_eq!(statuses(&world), [Succeeded, Failed, Progressing]);
}

#[test]
fn a_release_without_a_watch_succeeds_only_when_the_crashed_worker_works_again() {
    let mut world = crash_before_the_job_ends(Span::ZERO);
    assert_eq!(statuses(&world), [Succeeded, Progressing]);
    run(&mut world, 20);
    assert_eq!(statuses(&world), [Succeeded, Succeeded]);
    let mut world = crash_before_the_job_ends(Span::ZERO);
    wait(&mut world, Span(2 * DEADLINE.0));
    assert_eq!(statuses(&world)[1], Failed);
}

#[test]
fn the_plan_that_restarts_a_crashed_worker_does_not_let_its_release_succeed() {
    let mut world = crash_before_the_job_ends(Span::ZERO);
    let web = current(&world, "web");
    world.advance(Span::seconds(20));
    for _ in 0..3 {
        world.step();
        let (when, mut seed) = (PlanTime::new(world.now, world.leading_since), Seed(world.new_uuid()));
        assert_eq!(plan_releases(&world.state, when, &mut seed), [], "{:?}", world.deployment(web).verdict());
    }
    assert_eq!(world.live(web).len(), 1);
}

#[test]
fn more_errors_of_a_route_than_before_roll_back() {
    use ring_types::traffic::{Comparison, Counts};

    let counts = |(errors, requests)| Counts { requests, errors };
    // The errors and requests before the release and after it, and whether it fails in the watch and at its end.
    for (before, after, expected) in [
        ((0, 50), (5, 5), [true, true]),
        ((0, 0), (3, 4), [false, true]),
        ((0, 50), (2, 2), [false, false]),
        ((0, 5000), (300, 1000), [true, true]),
        ((0, 5000), (6, 1000), [false, false]),
        ((1500, 5000), (300, 1000), [false, false]),
    ] {
        let mut world = cluster();
        for image in ["1", "2"] {
            let manifest = manifest(&mut world, &[crate::ingress::routed(gated("web", 1, image))]);
            request(&mut world, ReleaseCommand::Apply(ApplyRelease { watch: Span::seconds(60), ..manifest }));
            run(&mut world, 20);
        }
        let compare = |_: &str| Comparison { canary: counts(after), previous: counts(before) };
        let fails = |world: &World, seconds| {
            let now = world.now + Span::seconds(seconds);
            ring_planner::judge_routes(&world.state, numbered(world, 2), compare, now, &mut Seed(Uuid::max())).is_some()
        };
        assert_eq!([fails(&world, 0), fails(&world, 60)], expected, "{before:?}, {after:?}");
        world.apply(Command::StopDeployment { id: current(&world, "web") });
        assert!(!fails(&world, 60), "a user has caused these errors");
    }
}
