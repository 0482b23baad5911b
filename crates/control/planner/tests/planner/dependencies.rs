//! Tests deployments with dependencies.

use std::collections::BTreeSet;

use ring_planner::affected;
use ring_state::{RowKey, State};
use ring_types::{
    CheckSpec, Condition, DependencySpec, DeploymentId, DeploymentStatus, ExitOutcome, Prerequisite, Reason, Span, Specification,
};

use crate::rollouts::create_ready;
use crate::world::{World, creates, gated, job, worker};

fn after(spec: Specification, name: &str, condition: Prerequisite) -> Specification {
    Specification { depends_on: vec![DependencySpec { deployment: name.to_owned(), condition, restart: false }], ..spec }
}

fn completed(spec: Specification, name: &str) -> Specification {
    after(spec, name, Prerequisite::Completed)
}

fn runs(spec: Specification, name: &str) -> Specification {
    after(spec, name, Prerequisite::Running)
}

fn reason(world: &World, id: DeploymentId) -> (DeploymentStatus, String) {
    (world.deployment(id).status, Reason::word(world.deployment(id).reason).to_owned())
}

fn finish(world: &mut World, id: DeploymentId, code: i32) {
    world.settle();
    world.run_all(id);
    let instance = world.live(id)[0].id;
    world.end(instance, ExitOutcome::Code(code));
}

/// Returns the deployments that a change affects.
fn woken(world: &mut World, change: impl FnOnce(&mut World)) -> BTreeSet<DeploymentId> {
    let before = world.state.clone();
    change(world);
    let rows = |state: &State| state.rows().map(|row| (row.key(), row)).collect::<std::collections::BTreeMap<_, _>>();
    let (old, new) = (rows(&before), rows(&world.state));
    let all: BTreeSet<&RowKey> = old.keys().chain(new.keys()).collect();
    let keys: Vec<RowKey> = all.into_iter().filter(|key| old.get(key) != new.get(key)).cloned().collect();
    affected(&before, &keys, &world.state)
}

#[test]
fn a_worker_starts_when_the_job_before_it_has_completed() {
    let mut world = World::with_nodes(1);
    let migrate = world.create(job("migrate"));
    let api = world.create(completed(worker("api", 2), "migrate"));
    world.settle();
    assert_eq!(world.live(api).len(), 0);
    let shown = world.deployment(api);
    assert_eq!((shown.status, Reason::word(shown.reason)), (DeploymentStatus::Pending, "dependency_waiting"));
    assert_eq!(shown.conditions, [Condition::Waiting]);
    assert_eq!(shown.message, "waits until 'migrate' has completed");
    world.run_all(migrate);
    world.settle();
    assert_eq!(world.live(api).len(), 0, "a running job has not completed");
    let instance = world.live(migrate)[0].id;
    world.end(instance, ExitOutcome::Code(0));
    assert!(woken(&mut world, |w| drop(w.step())).contains(&api));
    world.settle();
    assert_eq!(world.live(api).len(), 2);
    assert!(world.deployment(api).conditions.is_empty());
}

#[test]
fn a_failed_dependency_is_reported_and_recovers_after_an_apply() {
    let mut world = World::with_nodes(1);
    let migrate = world.create(job("migrate"));
    let api = world.create(completed(worker("api", 1), "migrate"));
    let front = world.create(runs(worker("front", 1), "api"));
    finish(&mut world, migrate, 3);
    world.settle();
    world.settle();
    assert_eq!(reason(&world, api), (DeploymentStatus::Pending, "dependency_failed".to_owned()));
    let message = world.deployment(api).message.clone();
    assert!(message.contains("'migrate' has the status failed (exited with code 3): correct it and apply it"), "{message}");
    assert_eq!(reason(&world, front), (DeploymentStatus::Pending, "dependency_failed".to_owned()), "its dependent is blocked");
    let mut again = None;
    let found = woken(&mut world, |w| again = Some(w.create(Specification { image: "img:2".to_owned(), ..job("migrate") })));
    assert!(found.contains(&api));
    world.settle();
    assert_eq!(reason(&world, api), (DeploymentStatus::Pending, "dependency_waiting".to_owned()));
    finish(&mut world, again.unwrap(), 0);
    world.settle();
    world.run_all(api);
    world.settle();
    assert_eq!((world.live(api).len(), world.live(front).len()), (1, 1));
}

#[test]
fn an_unknown_dependency_blocks_until_it_is_created() {
    let mut world = World::with_nodes(1);
    let api = world.create(completed(worker("api", 1), "migrate"));
    world.settle();
    assert_eq!(reason(&world, api), (DeploymentStatus::Pending, "dependency_missing".to_owned()));
    assert!(world.deployment(api).message.contains("dependency 'migrate' does not exist in namespace 'ns'"));
    let mut migrate = None;
    assert!(woken(&mut world, |w| migrate = Some(w.create(job("migrate")))).contains(&api));
    finish(&mut world, migrate.unwrap(), 0);
    world.settle();
    assert_eq!(world.live(api).len(), 1);
}

#[test]
fn a_running_dependency_must_pass_its_readiness_check() {
    let mut world = World::with_nodes(1);
    let gate = CheckSpec {
        kind: ring_types::Probe::Tcp { port: 1 },
        interval: Span::seconds(1),
        timeout: Span::seconds(1),
        threshold: 1,
        on_failure: ring_types::CheckAction::Alert,
        readiness: true,
        min_healthy_time: Span::ZERO,
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    };
    let db = world.create(Specification { health_checks: vec![gate], ..worker("db", 1) });
    let api = world.create(runs(worker("api", 1), "db"));
    world.settle();
    world.run_all(db);
    assert_eq!(world.live(api).len(), 0, "the dependency runs, but is not ready");
    assert_eq!(world.deployment(api).message, "waits until 'db' runs and is ready");
    let instance = world.live(db)[0].id;
    assert!(woken(&mut world, |w| w.ready(instance)).contains(&api));
    world.settle();
    assert_eq!(world.live(api).len(), 1);
}

#[test]
fn a_started_deployment_does_not_wait_again() {
    let mut world = World::with_nodes(1);
    let db = world.create(worker("db", 1));
    let api = world.create(runs(worker("api", 1), "db"));
    world.settle();
    world.run_all(db);
    world.settle();
    world.run_all(api);
    world.delete(db);
    let instance = world.live(api)[0].id;
    world.end(instance, ExitOutcome::Code(1));
    world.now = world.settle().wake_at.unwrap();
    assert_eq!(creates(&world.step()), 1, "a restart does not check dependencies");
}

#[test]
fn a_job_that_is_retried_is_still_waited_for() {
    let mut world = World::with_nodes(1);
    let migrate = world.create(Specification { retries: 1, ..job("migrate") });
    let api = world.create(completed(worker("api", 1), "migrate"));
    finish(&mut world, migrate, 1);
    world.now = world.settle().wake_at.unwrap();
    assert_eq!(reason(&world, api).1, "dependency_waiting");
    finish(&mut world, migrate, 0);
    world.settle();
    assert_eq!(world.live(api).len(), 1);
}

#[test]
fn waiting_for_a_worker_to_complete_is_reported_as_an_error() {
    let mut world = World::with_nodes(1);
    world.create(worker("db", 1));
    let api = world.create(completed(worker("api", 1), "db"));
    world.settle();
    assert_eq!(reason(&world, api).1, "dependency_failed");
    assert!(world.deployment(api).message.contains("set condition to running"));
}

#[test]
fn a_waiting_deployment_can_be_deleted() {
    let mut world = World::with_nodes(1);
    let api = world.create(completed(job("api"), "migrate"));
    world.settle();
    world.delete(api);
    world.settle();
    assert!(world.state.deployment(api).is_none());
}

#[test]
fn the_deadline_of_an_update_does_not_run_while_a_job_before_it_runs() {
    for (code, direct) in [(0, true), (0, false), (1, true)] {
        let mut world = World::with_nodes(1);
        create_ready(&mut world, gated("api", 1, "v1"));
        let migrate = world.create(job("migrate"));
        let seed = world.create(completed(job("seed"), "migrate"));
        let api = world.create(completed(gated("api", 1, "v2"), if direct { "migrate" } else { "seed" }));
        world.settle();
        world.run_all(migrate);
        world.advance(Span::seconds(1000));
        world.settle();
        finish(&mut world, migrate, code);
        if code == 0 {
            finish(&mut world, seed, 0);
        }
        world.settle();
        // The deadline and the start period have 120 seconds together.
        world.advance(Span::seconds(119));
        world.settle();
        assert!(world.deployment(api).is_rolling_out(), "code {code}, direct {direct}");
        world.advance(Span::seconds(2));
        world.settle();
        assert_eq!(reason(&world, api), (DeploymentStatus::Failed, "rollout_deadline".to_owned()));
    }
}

#[test]
fn a_job_that_cannot_start_does_not_pause_the_deadline() {
    let mut world = World::with_nodes(1);
    create_ready(&mut world, gated("api", 1, "v1"));
    world.create(job("migrate"));
    let api = world.create(completed(gated("api", 1, "v2"), "migrate"));
    world.settle();
    world.advance(Span::seconds(121));
    world.settle();
    assert_eq!(reason(&world, api).1, "rollout_deadline");
}
