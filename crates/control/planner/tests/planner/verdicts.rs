//! Tests the verdict: success needs evidence, and no plan from before a request decides its result.

use std::sync::Arc;

use ring_state::{ApplyDeployment, Cause, Command, DeploymentChange, InstanceReport, Phase, Reply};
use ring_types::{
    CheckAction, DependencySpec, DeploymentId, ExitOutcome, ExitStatus, Goal, Health, InstanceId, InstanceState, Obstacle,
    Prerequisite, PullProgress, Span, Specification, StartFailure,
};

use crate::world::{DEADLINE, World, check, gated, job, needs, worker};

const DONE: (Phase, Option<Cause>) = (Phase::Done, None);

fn verdict(world: &World, id: DeploymentId) -> (Phase, Option<Cause>) {
    let verdict = world.deployment(id).verdict();
    (verdict.phase, verdict.cause)
}

const fn progressing(cause: Cause) -> (Phase, Option<Cause>) {
    (Phase::Progressing, Some(cause))
}

fn after(spec: Specification, name: &str, condition: Prerequisite) -> Specification {
    Specification { depends_on: vec![DependencySpec { deployment: name.to_owned(), condition, restart: false }], ..spec }
}

fn started(world: &mut World, spec: Specification) -> DeploymentId {
    let id = world.create(spec);
    world.settle();
    world.run_all(id);
    id
}

fn wait(world: &mut World, seconds: u64) {
    world.advance(Span::seconds(seconds));
    world.settle();
}

fn report_unproven(world: &mut World, id: InstanceId, ready: bool) {
    let health = Some(Health {
        ready,
        failing: Vec::new(),
        unproven: Some("health check 1 has not passed: refused".to_owned()),
        is_primary: false,
    });
    world.send_report(InstanceReport { health, ..InstanceReport::new(id, InstanceState::Running) });
}

#[test]
fn a_worker_without_checks_is_done_after_its_whole_window() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("web", 1));
    assert_eq!(verdict(&world, id), (Phase::Progressing, None));
    world.settle();
    assert_eq!(verdict(&world, id), progressing(Cause::Starting));
    world.run_all(id);
    wait(&mut world, 8);
    assert_eq!(verdict(&world, id), progressing(Cause::Unproven));
    assert_eq!(world.settle().wake_at, Some(world.now + Span::seconds(1)));
    wait(&mut world, 1);
    assert_eq!(verdict(&world, id), DONE);
}

#[test]
fn a_crash_loop_is_never_done_and_does_not_replace_a_working_version() {
    for is_update in [false, true] {
        let mut world = World::with_nodes(1);
        let old = is_update.then(|| started(&mut world, Specification { image: "good".to_owned(), ..worker("web", 1) }));
        let id = world.create(worker("web", 1));
        for _ in 0..150 {
            world.settle();
            world.run_agents();
            wait(&mut world, 1);
            let is_due = |since| world.now.since(since) >= Span::seconds(4);
            if let Some(instance) = world.live(id).into_iter().find(|i| i.running_since.is_some_and(is_due)) {
                world.end(instance.id, ExitOutcome::Code(1));
            }
            assert_ne!(verdict(&world, id).0, Phase::Done);
        }
        assert_eq!(verdict(&world, id).0, Phase::Failed);
        assert!(old.is_none_or(|old| verdict(&world, old) == DONE));
    }
}

#[test]
fn the_old_version_serves_until_each_check_has_passed() {
    for is_gated in [false, true] {
        let checks = vec![check(is_gated, CheckAction::Restart), check(false, CheckAction::Restart)];
        let version = |image: &str| Specification { health_checks: checks.clone(), ..gated("web", 1, image) };
        let mut world = World::with_nodes(2);
        let old = started(&mut world, version("v1"));
        world.pass_checks();
        let new = started(&mut world, version("v2"));
        let instance = world.live(new)[0].id;
        report_unproven(&mut world, instance, is_gated);
        wait(&mut world, 60);
        assert_eq!(verdict(&world, new), progressing(Cause::Unproven));
        assert_eq!(world.deployment(new).message, "health check 1 has not passed: refused");
        assert_eq!(world.live(old)[0].goal, Goal::Run);
        let deadline = world.deployment(new).created_at + DEADLINE + checks[0].start_period;
        assert_eq!(world.deployment(new).verdict().deadline, Some(deadline));

        world.ready(instance);
        wait(&mut world, 5);
        assert_eq!(verdict(&world, new), DONE);
    }
}

#[test]
fn a_plan_from_before_a_request_does_not_decide_its_result() {
    let mut world = World::with_nodes(1);
    let id = started(&mut world, worker("web", 1));
    world.advance(Span::seconds(10));
    let late = world.plan_all();
    world.apply(Command::ScaleDeployment { id, replicas: 2 });
    world.apply(Command::Plan { actions: late.actions });
    assert_eq!(verdict(&world, id), (Phase::Progressing, None));
    world.settle();
    let found = world.deployment(id).verdict();
    assert_eq!((found.phase, found.proven), (Phase::Progressing, 1));
}

#[test]
fn a_corrected_dependency_withdraws_the_failure_of_all_dependents() {
    let mut world = World::with_nodes(1);
    let migrate = started(&mut world, job("migrate"));
    let fill = world.create(after(job("fill"), "migrate", Prerequisite::Completed));
    let web = world.create(after(worker("web", 1), "fill", Prerequisite::Completed));
    world.end(world.live(migrate)[0].id, ExitOutcome::Code(1));
    world.settle();
    assert_eq!(verdict(&world, migrate), (Phase::Failed, Some(Cause::Exited)));
    assert_eq!([fill, web].map(|id| verdict(&world, id)), [(Phase::Failed, Some(Cause::DependencyFailed)); 2]);

    world.create(Specification { image: "corrected".to_owned(), ..job("migrate") });
    assert_eq!([fill, web].map(|id| verdict(&world, id)), [(Phase::Progressing, None); 2]);
}

#[test]
fn obstacles_have_their_causes() {
    let elsewhere = |mut spec: Specification| {
        spec.placement.nodes = vec!["other".to_owned()];
        spec
    };
    for (spec, phase, cause) in [
        (needs(worker("a", 1), 9000, 1), Phase::Failed, Cause::TooLarge),
        (needs(job("a"), 9000, 1), Phase::NeedsUser, Cause::TooLarge),
        (needs(worker("a", 2), 3000, 1), Phase::Progressing, Cause::NoCapacity),
        (elsewhere(worker("a", 1)), Phase::NeedsUser, Cause::NoNode),
        (after(job("a"), "absent", Prerequisite::Completed), Phase::NeedsUser, Cause::DependencyMissing),
        (worker("a", 0), Phase::Done, Cause::ScaledToZero),
    ] {
        let mut world = World::with_nodes(1);
        let id = world.create(spec);
        world.settle();
        assert_eq!(verdict(&world, id), (phase, Some(cause)));
    }
}

#[test]
fn a_smoke_test_starts_only_when_no_old_instance_is_left() {
    let mut world = World::running(gated("db", 2, "v1"), 2);
    let old = world.db();
    let new = world.create(gated("db", 2, "v2"));
    let smoke = world.create(after(job("smoke"), "db", Prerequisite::Deployed));
    for _ in 0..30 {
        world.run_for(1);
        assert!(world.live(smoke).is_empty() || (world.live(old).is_empty() && verdict(&world, new) == DONE));
    }
    assert_eq!(world.live(smoke).len(), 1);
}

#[test]
fn a_smoke_test_does_not_test_the_old_version_after_a_failed_update() {
    let mut world = World::running(gated("db", 2, "v1"), 2);
    world.create(gated("db", 2, "v2-broken"));
    let smoke = world.create(after(job("smoke"), "db", Prerequisite::Deployed));
    world.run_for(200);
    assert_eq!(verdict(&world, world.db()), DONE);
    assert_eq!((verdict(&world, smoke), world.instances(smoke).len()), ((Phase::Failed, Some(Cause::DependencyFailed)), 0));
}

#[test]
fn a_rerun_keeps_the_order_of_the_jobs() {
    let mut world = World::with_nodes(1);
    let specs = [after(job("fill"), "migrate", Prerequisite::Completed), job("migrate")];
    for spec in &specs {
        world.create(spec.clone());
    }
    world.settle();
    world.finish_jobs();
    world.finish_jobs();
    let mut again =
        |spec| ApplyDeployment { rerun: true, ..ApplyDeployment::new(DeploymentId(world.new_uuid()), Arc::new(spec)) };
    let deployments = specs.map(&mut again).to_vec();
    let apply = Command::apply_deployments(deployments);
    let Reply::Deployments(outcomes) = world.apply(apply) else { panic!("the apply was rejected") };
    assert!(outcomes.iter().all(|one| matches!(one.outcome, DeploymentChange::Replaced(_))), "{outcomes:?}");
    world.settle();
    assert_eq!([0, 1].map(|index| world.live(outcomes[index].id).len()), [0, 1]);
}

#[test]
fn a_replaced_job_runs_to_its_end_unless_the_apply_is_forced() {
    for (force, continues) in [(false, true), (true, false)] {
        let mut world = World::new();
        world.node("n0", 4000, 8000, &[]);
        let first = started(&mut world, job("migrate"));
        let second = world.change(Specification { image: "v2".to_owned(), ..job("migrate") }, force).id;
        world.settle();
        assert_eq!((world.live(first)[0].goal == Goal::Run, world.live(second).len()), (continues, 0), "{force}");
        world.finish_jobs();
        assert_eq!(world.instances(second).len(), 1);
    }
}

#[test]
fn an_unchanged_smoke_test_runs_again_for_each_new_version() {
    for has_ended in [false, true] {
        let mut world = World::running(gated("db", 1, "v1"), 2);
        let apply = |world: &mut World, image: &str| {
            let specs = [after(job("smoke"), "db", Prerequisite::Deployed), gated("db", 1, image)];
            let deployments = specs.map(|spec| ApplyDeployment::new(DeploymentId(world.new_uuid()), Arc::new(spec))).to_vec();
            let (namespaces, configs) = (Vec::new(), Vec::new());
            let reply = world.apply(Command::Apply {
                namespaces,
                configs,
                deployments,
                force: false,
                rollout_deadline: None,
                secrets: Vec::new(),
            });
            world.run_for(10);
            let Reply::Deployments(outcomes) = reply else { panic!("the apply was rejected") };
            outcomes[0].id
        };
        let first = apply(&mut world, "v1");
        if has_ended {
            world.finish_jobs();
        }
        assert_eq!(apply(&mut world, "v1"), first);
        let second = apply(&mut world, "v2");
        assert_ne!(second, first);
        world.finish_jobs();
        world.finish_jobs();
        assert_eq!((verdict(&world, second), apply(&mut world, "v2")), (DONE, second));
    }
}

#[test]
fn the_obstacle_of_a_start_decides_and_never_its_text() {
    let cases = [
        (Some(Obstacle::DataMissing), "no such folder", (Phase::NeedsUser, Some(Cause::DataMissing))),
        (Some(Obstacle::UnknownUser), "another wording", (Phase::Failed, Some(Cause::UnknownUser))),
        (Some(Obstacle::Other), "cannot read /srv/--empty", progressing(Cause::StartFailed)),
        (None, "restore it, or start with --empty", progressing(Cause::StartFailed)),
    ];
    for (obstacle, message, expected) in cases {
        let mut world = World::with_nodes(1);
        let id = world.create(worker("db", 1));
        world.settle();
        let instance = world.live(id).remove(0);
        world.claim(instance.id);
        let outcome = ExitOutcome::NotStarted { cause: StartFailure::FileSystem, message: message.to_owned() };
        let exit = Some(ExitStatus { outcome, started_at: None, finished_at: world.now, node: instance.node });
        world.send_report(InstanceReport { exit, obstacle, ..InstanceReport::new(instance.id, InstanceState::Exited) });
        world.settle();
        assert_eq!(verdict(&world, id), expected, "{message}");
        let is_refused = matches!(
            world.apply(Command::StartDeployment { id, empty: true, slot: None, missing: Vec::new(), intact: Vec::new() }),
            Reply::Refused(_)
        );
        assert!(is_refused || expected.1 == Some(Cause::DataMissing), "'{message}' allows a start without data");
    }
}

#[test]
fn a_pull_shows_its_progress_until_the_start() {
    let mut world = World::with_nodes(1);
    let id = world.create(worker("web", 1));
    world.settle();
    let instance = world.live(id)[0].id;
    world.claim(instance);
    let pull = Some(PullProgress { bytes: 3 << 20, total: 40 << 20 });
    world.send_report(InstanceReport { pull, ..InstanceReport::new(instance, InstanceState::Preparing) });
    world.settle();
    assert_eq!(verdict(&world, id), progressing(Cause::Pulling));
    assert_eq!(world.deployment(id).message, "node 'n0' pulls the image: 3 of 40 MiB");
    world.run_all(id);
    assert_eq!(verdict(&world, id), progressing(Cause::Unproven));
}
