//! Tests that a deployment gets the build of a job that it waits for, or a warning.

use std::sync::Arc;

use ring_state::{ApplyDeployment, Command, EventKind, EventLevel, InstanceReport, ReplaceDeployment};
use ring_types::{DependencySpec, Epoch, ExitOutcome, InstanceState, NodeId, Prerequisite, PullPolicy, Specification};

use crate::common::{self, World, deployment_id, instance_id, node_id};

const JOB: u128 = 1;
const WEB: u128 = 2;

fn with_tag(spec: Specification, dependencies: &[&str]) -> Specification {
    let dependency = |name: &&str| DependencySpec { deployment: (*name).to_owned(), condition: Prerequisite::Completed };
    Specification { image: "app".to_owned(), depends_on: dependencies.iter().map(dependency).collect(), ..spec }
}

fn migration() -> Specification {
    with_tag(common::job("migrate"), &[])
}

fn web() -> Specification {
    with_tag(common::worker("web", 1), &["migrate"])
}

/// Two nodes, and one apply of deployments with the ids from 1.
fn applied(specs: Vec<Specification>) -> World {
    let mut world = World::new();
    (1..=2).for_each(|number| _ = world.node(number));
    let requests = (1..).zip(specs).map(|(id, spec)| ApplyDeployment::new(deployment_id(id), Arc::new(spec)));
    world.run(Command::apply_deployments(requests.collect()));
    world
}

/// Starts an instance on a node where the tag has this digest. Returns the digest that the deployment then has.
fn start(world: &mut World, id: u128, node: NodeId, digest: &str, local_image: bool) -> String {
    assert_eq!(world.create(id, deployment_id(id), node), 0);
    assert!(world.claim(node, 1, id));
    let report = InstanceReport::new(instance_id(id), InstanceState::Preparing);
    let reports = vec![InstanceReport { image_digest: Some(digest.to_owned()), local_image, ..report }];
    world.run(Command::Report { node, epoch: Some(Epoch(1)), reports });
    world.state.pinned_image_digest(deployment_id(id)).unwrap().to_owned()
}

fn run_job(world: &mut World, id: u128, digest: &str, code: i32) {
    start(world, id, node_id(1), digest, false);
    world.report(node_id(1), id, InstanceState::Exited, Some(ExitOutcome::Code(code)));
}

fn warnings(world: &World, id: u128) -> Vec<String> {
    world.state.build_warnings(world.state.deployment(deployment_id(id)).unwrap())
}

fn events(world: &World, id: u128) -> Vec<EventLevel> {
    world.state.events(deployment_id(id)).filter(|event| event.kind == EventKind::JobImage).map(|event| event.level).collect()
}

fn replace(world: &mut World, id: u128, successor: u128, command: fn(ReplaceDeployment) -> Command) {
    let (id, successor) = (deployment_id(id), deployment_id(successor));
    world.run(command(ReplaceDeployment { id, successor, rollout_deadline: None }));
    world.run(Command::DeleteDeployments { ids: vec![id] });
}

#[test]
fn a_tag_that_moves_during_the_job_does_not_reach_its_dependent() {
    for image in ["app", "app:latest", "docker.io/library/app"] {
        let mut world = applied(vec![migration(), Specification { image: image.into(), ..web() }]);
        run_job(&mut world, JOB, "sha256:a", 0);
        assert_eq!(start(&mut world, WEB, node_id(2), "sha256:b", false), "sha256:a", "{image}");
        assert_eq!((warnings(&world, WEB), events(&world, WEB)), (vec![], vec![EventLevel::Info]));
    }
}

#[test]
fn the_build_passes_a_dependency_with_another_image() {
    let between = Specification { image: "tool".into(), ..with_tag(common::job("check"), &["migrate"]) };
    let mut world = applied(vec![migration(), with_tag(web(), &["check"]), between]);
    run_job(&mut world, JOB, "sha256:a", 0);
    assert_eq!(start(&mut world, 3, node_id(1), "sha256:tool", false), "sha256:tool");
    assert_eq!(start(&mut world, WEB, node_id(2), "sha256:b", false), "sha256:a");
    assert_eq!(warnings(&world, 3), [""; 0]);
}

#[test]
fn a_job_that_is_repeated_after_a_failure_gives_its_new_build() {
    let mut world = applied(vec![migration(), web()]);
    run_job(&mut world, JOB, "sha256:a", 1);
    world.apply(3, Specification { command: vec!["corrected".to_owned()], ..migration() });
    run_job(&mut world, 3, "sha256:b", 0);
    assert_eq!(start(&mut world, WEB, node_id(2), "sha256:c", false), "sha256:b");
}

#[test]
fn the_newest_of_several_jobs_gives_its_build_and_the_others_a_warning() {
    let seed = with_tag(common::job("seed"), &[]);
    for order in [["migrate", "seed"], ["seed", "migrate"]] {
        let mut world = applied(vec![migration(), with_tag(web(), &order), seed.clone()]);
        run_job(&mut world, JOB, "sha256:a", 0);
        run_job(&mut world, 3, "sha256:a", 1);
        world.apply(4, Specification { command: vec!["corrected".to_owned()], ..seed.clone() });
        run_job(&mut world, 4, "sha256:b", 0);
        assert_eq!(start(&mut world, WEB, node_id(2), "sha256:c", false), "sha256:b");
        assert!(matches!(&warnings(&world, WEB)[..], [only] if only.contains("'migrate'")), "{order:?}");
    }
}

#[test]
fn a_failed_run_with_the_same_build_does_not_hide_the_warning() {
    // With another pull policy, the worker resolves the tag itself.
    let mut cached = web();
    cached.config.image_pull_policy = PullPolicy::IfNotPresent;
    let mut world = applied(vec![migration(), cached]);
    run_job(&mut world, JOB, "sha256:a", 1);
    world.apply(3, Specification { command: vec!["corrected".to_owned()], ..migration() });
    run_job(&mut world, 3, "sha256:b", 0);
    assert_eq!(start(&mut world, WEB, node_id(2), "sha256:a", false), "sha256:a");
    assert_eq!(warnings(&world, WEB).len(), 1);
}

#[test]
fn a_version_that_is_newer_than_the_job_resolves_the_tag_and_is_warned() {
    let mut world = applied(vec![migration()]);
    run_job(&mut world, JOB, "sha256:a", 0);
    world.apply(WEB, web());
    assert_eq!(start(&mut world, WEB, node_id(1), "sha256:b", false), "sha256:b");
    let expected = "its dependency 'migrate' last ran with another build of app (sha256:a instead of sha256:b); to give both \
                    the current one, run: ring deployment rerun ns/migrate --wait && ring deployment restart ns/web --wait";
    assert_eq!((warnings(&world, WEB), events(&world, WEB)), (vec![expected.to_owned()], vec![EventLevel::Warning]));
}

#[test]
fn another_pull_policy_gives_a_warning() {
    let mut cached = migration();
    cached.config.image_pull_policy = PullPolicy::IfNotPresent;
    let mut world = applied(vec![cached, web()]);
    run_job(&mut world, JOB, "sha256:a", 0);
    assert_eq!(start(&mut world, WEB, node_id(1), "sha256:b", false), "sha256:b");
    assert_eq!((warnings(&world, WEB).len(), events(&world, WEB).len()), (1, 1));
}

#[test]
fn an_image_without_a_registry_is_required_only_on_the_node_of_the_job() {
    for (node, digest, warned) in [(1, "sha256:a", 0), (2, "sha256:b", 1)] {
        let mut world = applied(vec![migration(), web()]);
        start(&mut world, JOB, node_id(1), "sha256:a", true);
        assert_eq!(start(&mut world, WEB, node_id(node), "sha256:b", true), digest);
        assert_eq!(warnings(&world, WEB).len(), warned);
    }
}

#[test]
fn a_later_run_of_the_job_and_a_rollback_give_no_warning() {
    let mut world = applied(vec![migration(), web()]);
    run_job(&mut world, JOB, "sha256:a", 0);
    start(&mut world, WEB, node_id(1), "sha256:a", false);
    world.apply(3, Specification { command: vec!["next".to_owned()], ..migration() });
    run_job(&mut world, 3, "sha256:b", 0);
    assert_eq!(warnings(&world, WEB), [""; 0]);
    replace(&mut world, WEB, 4, Command::RestartDeployment);
    assert_eq!(start(&mut world, 4, node_id(1), "sha256:b", false), "sha256:b");
    replace(&mut world, 4, 5, Command::RollbackDeployment);
    assert_eq!(start(&mut world, 5, node_id(1), "sha256:b", false), "sha256:a");
    assert_eq!(warnings(&world, 5), [""; 0]);
}

#[test]
fn a_warning_stays_until_the_job_has_run_the_build_of_the_worker() {
    let mut world = applied(vec![migration()]);
    run_job(&mut world, JOB, "sha256:a", 0);
    world.apply(WEB, web());
    start(&mut world, WEB, node_id(1), "sha256:b", false);
    for (id, digest, warned) in [(3, "sha256:a", 1), (4, "sha256:c", 1), (5, "sha256:b", 0)] {
        world.apply(id, Specification { command: vec![id.to_string()], ..migration() });
        run_job(&mut world, id, digest, 0);
        assert_eq!(warnings(&world, WEB).len(), warned, "{digest}");
    }
}

#[test]
fn the_next_step_fits_the_reason_for_the_other_build() {
    let digest = |digit: &str| format!("sha256:{}", digit.repeat(64));
    let cases = [
        ("app:t", true, PullPolicy::Always, false, Some("with the same image")),
        ("app", true, PullPolicy::Always, false, None),
        ("app", false, PullPolicy::IfNotPresent, false, Some("the pull policy Always")),
        ("app", false, PullPolicy::Always, true, Some("ring image push")),
    ];
    for (image, names_digest, policy, is_local, step) in cases {
        let with_image = |mut spec: Specification, digit| {
            spec.image = if names_digest { format!("{image}@{}", digest(digit)) } else { image.to_owned() };
            spec.config.image_pull_policy = policy;
            spec
        };
        let mut world = applied(vec![with_image(migration(), "a")]);
        run_job(&mut world, JOB, &digest("a"), 0);
        world.apply(WEB, with_image(web(), "b"));
        start(&mut world, WEB, node_id(2), &digest("b"), is_local);
        let found = warnings(&world, WEB);
        assert_eq!(found.len(), usize::from(step.is_some()), "{image}: {found:?}");
        assert!(found.iter().zip(step).all(|(warning, step)| warning.contains(step)), "{found:?}");
    }
}
