//! Tests that a deployment gets the build of a job that it waits for.

use std::sync::Arc;

use ring_state::{
    Action, ApplyDeployment, Command, EventKind, EventLevel, InstanceReport, ReplaceDeployment, Reply, RunSchedule,
};
use ring_types::{
    DependencySpec, DeploymentStatus, Epoch, ExitOutcome, InstanceState, NodeId, Prerequisite, PullPolicy, Schedule,
    Specification,
};

use crate::common::{self, World, deployment_id, instance_id, node_id};

const JOB: u128 = 1;
const WEB: u128 = 2;

fn with_tag(spec: Specification, dependencies: &[&str]) -> Specification {
    let dependency =
        |name: &&str| DependencySpec { deployment: (*name).to_owned(), condition: Prerequisite::Completed, restart: false };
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
        assert_eq!(events(&world, WEB), [EventLevel::Info]);
    }
}

#[test]
fn the_build_passes_a_dependency_with_another_image() {
    let between = Specification { image: "tool".into(), ..with_tag(common::job("check"), &["migrate"]) };
    let mut world = applied(vec![migration(), with_tag(web(), &["check"]), between]);
    run_job(&mut world, JOB, "sha256:a", 0);
    assert_eq!(start(&mut world, 3, node_id(1), "sha256:tool", false), "sha256:tool");
    assert_eq!(start(&mut world, WEB, node_id(2), "sha256:b", false), "sha256:a");
}

#[test]
fn two_branches_of_a_run_have_one_build() {
    let first = Specification { image: "tool".into(), schedule: Some(Schedule::new("0 3 * * *")), ..migration() };
    let step = |name| Specification { chain: Some(common::name("migrate")), ..with_tag(common::job(name), &["migrate"]) };
    let mut world = applied(vec![first, step("left"), step("right")]);
    let run = deployment_id(9);
    world.run(Command::RunSchedule(RunSchedule { id: deployment_id(JOB), run, environment: Default::default() }));
    let jobs = world.state.whole_run_of(world.state.deployment(run).unwrap()).unwrap();
    let [_, left, right] = [0, 1, 2].map(|at| jobs.jobs()[at].id.0.as_u128());
    assert_eq!(start(&mut world, left, node_id(1), "sha256:a", false), "sha256:a");
    assert_eq!(start(&mut world, right, node_id(2), "sha256:b", false), "sha256:a");
    assert_eq!(world.state.pinned_image_digest(run), None);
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
fn of_several_jobs_the_first_gives_its_build() {
    let seed = with_tag(common::job("seed"), &[]);
    for order in [["migrate", "seed"], ["seed", "migrate"]] {
        let mut world = applied(vec![migration(), with_tag(web(), &order), seed.clone()]);
        run_job(&mut world, JOB, "sha256:a", 0);
        run_job(&mut world, 3, "sha256:a", 1);
        world.apply(4, Specification { command: vec!["corrected".to_owned()], ..seed.clone() });
        run_job(&mut world, 4, "sha256:b", 0);
        assert_eq!(start(&mut world, WEB, node_id(2), "sha256:c", false), "sha256:a", "{order:?}");
    }
}

#[test]
fn neither_age_nor_pull_policy_nor_node_gives_a_worker_another_build() {
    for (policy, is_local) in [(PullPolicy::Always, false), (PullPolicy::IfNotPresent, false), (PullPolicy::Always, true)] {
        let mut job = migration();
        job.config.image_pull_policy = policy;
        let mut world = applied(vec![job]);
        start(&mut world, JOB, node_id(1), "sha256:a", is_local);
        world.apply(WEB, web());
        assert_eq!(start(&mut world, WEB, node_id(2), "sha256:b", is_local), "sha256:a");
    }
}

#[test]
fn a_restart_gets_a_new_build_only_after_the_job() {
    let mut world = applied(vec![migration(), web()]);
    run_job(&mut world, JOB, "sha256:a", 0);
    start(&mut world, WEB, node_id(1), "sha256:a", false);
    replace(&mut world, WEB, 3, Command::RestartDeployment);
    assert_eq!(start(&mut world, 3, node_id(1), "sha256:b", false), "sha256:a");

    world.apply(4, Specification { command: vec!["next".to_owned()], ..migration() });
    run_job(&mut world, 4, "sha256:b", 0);
    replace(&mut world, 3, 5, Command::RestartDeployment);
    assert_eq!(start(&mut world, 5, node_id(1), "sha256:c", false), "sha256:b");
    replace(&mut world, 5, 6, Command::RollbackDeployment);
    assert_eq!(start(&mut world, 6, node_id(1), "sha256:c", false), "sha256:a");
}

#[test]
fn a_restart_after_the_jobs_gives_all_their_workers_the_new_build() {
    let mut world = applied(vec![migration(), web(), with_tag(common::worker("queue", 1), &["migrate"])]);
    run_job(&mut world, JOB, "sha256:a", 0);
    let (deployment, status) = (deployment_id(JOB), DeploymentStatus::Completed);
    let (reason, message, conditions, exit, verdict) = Default::default();
    world.plan(vec![Action::SetStatus { deployment, status, reason, message, conditions, exit, verdict }]);
    start(&mut world, WEB, node_id(1), "sha256:a", false);
    start(&mut world, 3, node_id(1), "sha256:a", false);
    replace(&mut world, WEB, 4, Command::RestartAfterJobs);
    world.run(Command::DeleteDeployments { ids: vec![deployment_id(3)] });

    let current = |name| world.state.deployment_named(&common::name("ns"), &common::name(name)).unwrap().id.0.as_u128();
    let [job, web, queue] = ["migrate", "web", "queue"].map(current);
    run_job(&mut world, job, "sha256:b", 0);
    for worker in [web, queue] {
        assert_eq!(start(&mut world, worker, node_id(2), "sha256:c", false), "sha256:b");
    }
}

#[test]
fn a_restart_after_the_jobs_is_refused_if_no_node_would_ask_for_a_new_build() {
    let cases = [
        (PullPolicy::IfNotPresent, false, true),
        (PullPolicy::IfNotPresent, true, false),
        (PullPolicy::Never, false, false),
        (PullPolicy::Always, false, false),
    ];
    for (policy, is_built_on_host, is_refused) in cases {
        let mut job = migration();
        job.config.image_pull_policy = policy;
        let mut world = applied(vec![job, web()]);
        start(&mut world, JOB, node_id(1), "sha256:a", is_built_on_host);
        world.report(node_id(1), JOB, InstanceState::Exited, Some(ExitOutcome::Code(0)));
        let (deployment, status) = (deployment_id(JOB), DeploymentStatus::Completed);
        let (reason, message, conditions, exit, verdict) = Default::default();
        world.plan(vec![Action::SetStatus { deployment, status, reason, message, conditions, exit, verdict }]);
        start(&mut world, WEB, node_id(1), "sha256:a", is_built_on_host);

        let request = ReplaceDeployment { id: deployment_id(WEB), successor: deployment_id(3), rollout_deadline: None };
        let reply = world.run(Command::RestartAfterJobs(request));
        let names_policy = matches!(&reply, Reply::Refused(refusal) if refusal.to_string().contains("pull_policy: always"));
        assert_eq!(names_policy, is_refused, "{policy:?}: {reply:?}");
        assert_eq!(world.state.deployments().count(), if is_refused { 2 } else { 4 });
    }
}

#[test]
fn the_running_digest_and_the_allowed_clients_change_in_place() {
    let digest = |digit: &str| format!("sha256:{}", digit.repeat(64));
    let plain = with_tag(common::worker("web", 1), &[]);
    let pinned = |digit| Specification { image: format!("app@{}", digest(digit)), ..plain.clone() };
    let guarded = Specification { allow_from: vec!["proxy".to_owned()], ..plain.clone() };
    let mut world = applied(vec![plain.clone()]);
    start(&mut world, 1, node_id(1), &digest("a"), false);
    for (id, spec, is_new) in [(2, pinned("a"), false), (3, plain.clone(), false), (4, guarded, false), (5, pinned("b"), true)] {
        world.apply(id, spec);
        assert_eq!(world.state.deployment(deployment_id(id)).is_some(), is_new, "apply {id}");
    }
}
