//! Tests that each release ends, and succeeds only when its members work.

mod finished_work;
mod overlaps;
mod projects;
mod secrets;
mod starts;
mod watch;

use std::sync::Arc;

use ring_planner::{IdSource, PlanTime, plan_releases};
use ring_state::{
    AbortRelease, ApplyConfig, ApplyDeployment, ApplyRelease, Command, Release, ReleaseCommand, ReleaseTarget, Reply,
    RollbackRelease,
};
use ring_types::OnReleaseFailure::{self, Keep, Rollback};
use ring_types::ReleaseStatus::{self, Aborted, Failed, Progressing, Succeeded, Superseded};
use ring_types::{
    CanaryPolicy, ConfigId, DependencySpec, DeploymentId, ExitOutcome, Goal, InstanceId, InstanceState, MountSpec, Permission,
    Prerequisite, Span, Specification, UpdatePolicy, VolumeDriver, VolumeKind,
};
use uuid::Uuid;

use crate::world::{DEADLINE, World, gated, job, name, worker};

/// Instances of this image run, but never become ready. Jobs with it fail.
pub(crate) const BAD: &str = "bad";

struct Seed(Uuid);

impl IdSource for Seed {
    fn instance(&mut self) -> InstanceId {
        InstanceId(self.0)
    }
}

fn cluster() -> World {
    World::with_nodes(2)
}

fn shop() -> ReleaseTarget {
    ReleaseTarget { namespace: name("ns"), name: name("shop"), if_release: None }
}

pub(crate) fn migrate(image: &str) -> Specification {
    Specification { image: image.to_owned(), ..job("migrate") }
}

pub(crate) fn after_migration(spec: Specification) -> Specification {
    let dependency = DependencySpec { deployment: "migrate".to_owned(), condition: Prerequisite::Completed, restart: false };
    Specification { depends_on: vec![dependency], ..spec }
}

fn with_canary(image: &str) -> Specification {
    let update = UpdatePolicy { canary: Some(CanaryPolicy::default()), ..UpdatePolicy::default() };
    Specification { update: Some(update), ..gated("web", 3, image) }
}

fn request(world: &mut World, command: ReleaseCommand) {
    let reply = world.apply(command.into());
    assert!(matches!(reply, Reply::Release(_)), "{reply:?}");
    world.settle();
}

pub(crate) fn release_with(world: &mut World, on_failure: OnReleaseFailure, specs: &[Specification], configs: Vec<ApplyConfig>) {
    let manifest = ApplyRelease { on_failure, configs, ..manifest(world, specs) };
    request(world, ReleaseCommand::Apply(manifest));
}

pub(crate) fn pruning_release(world: &mut World, specs: &[Specification]) {
    let manifest = ApplyRelease { prune: true, ..manifest(world, specs) };
    request(world, ReleaseCommand::Apply(manifest));
}

fn manifest(world: &mut World, specs: &[Specification]) -> ApplyRelease {
    world.advance(Span::seconds(1));
    let deployments = specs.iter().map(|spec| ApplyDeployment::new(DeploymentId(world.new_uuid()), Arc::new(spec.clone())));
    ApplyRelease {
        target: shop(),
        on_failure: Keep,
        author: String::new(),
        note: String::new(),
        prune: false,
        namespaces: Vec::new(),
        configs: Vec::new(),
        deployments: deployments.collect(),
        force: false,
        rollout_deadline: Some(DEADLINE),
        secrets: Vec::new(),
        files: Vec::new(),
        spared: Vec::new(),
        watch: Span::ZERO,
        partial: false,
    }
}

fn release(world: &mut World, on_failure: OnReleaseFailure, specs: &[Specification]) {
    release_with(world, on_failure, specs, Vec::new());
}

/// Lets time pass, and applies all decisions of the leader twice, as after a lost reply.
fn wait(world: &mut World, span: Span) {
    world.advance(span);
    world.settle();
    let (when, mut seed) = (PlanTime::new(world.now, world.leading_since), Seed(world.new_uuid()));
    for command in plan_releases(&world.state, when, &mut seed) {
        assert_eq!(world.apply(command.clone().into()), Reply::Planned { skipped: 0 });
        assert_eq!(world.apply(command.into()), Reply::Planned { skipped: 1 });
    }
    world.settle();
}

/// Ends the first instance of a deployment, and lets the cluster react.
fn exit(world: &mut World, label: &str, code: i32) {
    world.end(world.live(current(world, label))[0].id, ExitOutcome::Code(code));
    run(world, 30);
}

/// Simulates agents and the leader for a number of seconds.
pub(crate) fn run(world: &mut World, seconds: u32) {
    for _ in 0..seconds {
        for instance in world.state.instances().cloned().collect::<Vec<_>>() {
            let spec = world.deployment(instance.deployment).spec.clone();
            match (instance.state, instance.goal, spec.image == BAD, spec.is_gated()) {
                (InstanceState::Running, Goal::Run, true, false) => world.end(instance.id, ExitOutcome::Code(1)),
                (InstanceState::Running, Goal::Run, false, true) => world.ready(instance.id),
                _ => {}
            }
        }
        world.run_agents();
        wait(world, Span::seconds(1));
    }
}

fn statuses(world: &World) -> Vec<ReleaseStatus> {
    world.state.releases().map(|release| release.status).collect()
}

fn numbered(world: &World, number: u64) -> &Release {
    world.state.release(&name("ns"), &name("shop"), number).unwrap()
}

fn current(world: &World, label: &str) -> DeploymentId {
    world.state.deployment_named(&name("ns"), &name(label)).unwrap().id
}

/// The images of the instances of a name that receive requests.
fn serving(world: &World, label: &str) -> Vec<String> {
    let versions = world.state.deployments().filter(|d| d.spec.name.as_str() == label);
    versions.flat_map(|d| vec![d.spec.image.clone(); world.state.serving_count(d) as usize]).collect()
}

#[test]
fn a_release_waits_for_a_long_job_and_then_for_all_instances() {
    let mut world = cluster();
    release(&mut world, Keep, &[migrate("1"), after_migration(gated("web", 2, "1"))]);
    world.run_all(current(&world, "migrate"));
    wait(&mut world, Span(DEADLINE.0 * 5));
    assert_eq!(statuses(&world), [Progressing]);
    world.finish_jobs();
    wait(&mut world, Span::seconds(1));
    let instances = world.live(current(&world, "web"));
    for instance in &instances {
        assert_eq!(statuses(&world), [Progressing]);
        world.ready(instance.id);
        wait(&mut world, Span::seconds(10));
    }
    assert_eq!((instances.len(), statuses(&world)), (2, vec![Succeeded]));
}

#[test]
fn an_automatic_rollback_leaves_a_database_on_its_new_volume() {
    let database = |source: &str| {
        let volume = MountSpec { destination: "/data".into(), ..crate::data_world::mount(VolumeKind::Volume, source) };
        Specification { volumes: vec![volume], ..gated("db", 1, "1") }
    };
    let mut world = cluster();
    for (source, image) in [("old", "1"), ("new", BAD)] {
        let mut request =
            ApplyRelease { on_failure: Rollback, ..manifest(&mut world, &[database(source), gated("web", 1, image)]) };
        request.deployments[0].volumes.insert(source.to_owned(), ring_types::VolumeId(world.new_uuid()));
        self::request(&mut world, ReleaseCommand::Apply(request));
        run(&mut world, 160);
    }
    assert_eq!(statuses(&world), [Succeeded, Failed, Succeeded]);
    assert_eq!(world.deployment(current(&world, "db")).spec.volumes[0].source, "new");
    assert!(numbered(&world, 2).message.contains("leaves 'db' (data-hidden) as it is"), "{}", numbered(&world, 2).message);
    assert_eq!(serving(&world, "web"), ["1"]);
}

#[test]
fn a_first_release_fails_at_the_deadline_but_not_directly_after_an_election() {
    let mut world = cluster();
    release(&mut world, Rollback, &[gated("web", 1, BAD)]);
    run(&mut world, 110);
    world.leading_since = world.now + Span::seconds(60);
    wait(&mut world, Span::seconds(60));
    assert_eq!(statuses(&world), [Progressing]);
    wait(&mut world, Span::seconds(5));
    assert_eq!(statuses(&world), [Failed]);
    assert!(numbered(&world, 1).message.starts_with("worker 'web' did not become ready within"));
}

#[test]
fn a_worker_that_exits_after_seconds_is_no_success() {
    let mut world = cluster();
    release(&mut world, Keep, &[worker("web", 1)]);
    for _ in 0..60 {
        run(&mut world, 3);
        let running = world.live(current(&world, "web")).into_iter().filter(|i| i.state == InstanceState::Running);
        running.for_each(|instance| world.end(instance.id, ExitOutcome::Code(1)));
    }
    assert_eq!(statuses(&world), [Failed]);
}

#[test]
fn a_job_that_never_starts_ends_the_release() {
    let mut world = World::new();
    release(&mut world, Keep, &[migrate("1")]);
    wait(&mut world, DEADLINE);
    assert!(numbered(&world, 1).message.starts_with("job 'migrate' did not start within"));
}

#[test]
fn a_failed_worker_takes_the_finished_ones_back() {
    let mut world = cluster();
    release(&mut world, Rollback, &[gated("api", 2, "1"), gated("web", 2, "1")]);
    run(&mut world, 10);
    release(&mut world, Rollback, &[gated("api", 2, "2"), gated("web", 2, BAD)]);
    run(&mut world, 60);
    assert_eq!(serving(&world, "api"), ["2", "2"]);
    run(&mut world, 120);
    assert_eq!(statuses(&world), [Succeeded, Failed, Succeeded]);
    assert_eq!([serving(&world, "api"), serving(&world, "web")], [["1", "1"], ["1", "1"]]);
}

#[test]
fn a_failed_job_does_not_block_the_rollback_and_keeps_its_result() {
    let mut world = cluster();
    let manifest = |job, image| [migrate(job), after_migration(gated("web", 1, image))];
    for image in ["1", "2"] {
        release(&mut world, Keep, &manifest(image, image));
        run(&mut world, 30);
    }
    for _ in 0..2 {
        release(&mut world, Keep, &manifest(BAD, "3"));
        run(&mut world, 10);
    }
    assert!(numbered(&world, 3).message.starts_with("job 'migrate' failed"));
    assert!(numbered(&world, 4).message.contains("ring deployment rerun ns/migrate"));
    let (job, id_seed, author, note) = (current(&world, "migrate"), DeploymentId(world.new_uuid()), String::new(), String::new());
    let rollback = RollbackRelease { target: shop(), to: Some(1), author, note, prune: false, id_seed, rollout_deadline: None };
    request(&mut world, ReleaseCommand::Rollback(rollback));
    run(&mut world, 30);
    assert_eq!(statuses(&world), [Succeeded, Succeeded, Failed, Failed, Succeeded]);
    assert_eq!((serving(&world, "web"), current(&world, "migrate")), (vec!["1".to_owned()], job));
}

#[test]
fn a_change_outside_ends_the_release_without_a_rollback() {
    type Change = fn(&mut World, DeploymentId);
    let cases: [(Change, ReleaseStatus); 3] = [
        (|world, _| assert_ne!(world.create(gated("web", 1, "hotfix")).0, Uuid::nil()), Superseded),
        (|world, id| assert!(world.restart_or_rollback(id, Command::RollbackDeployment).is_ok()), Failed),
        (World::delete, Failed),
    ];
    for (change, status) in cases {
        let mut world = cluster();
        release(&mut world, Rollback, &[gated("web", 1, "1")]);
        run(&mut world, 10);
        release(&mut world, Rollback, &[gated("web", 1, BAD)]);
        run(&mut world, 2);
        let id = current(&world, "web");
        change(&mut world, id);
        run(&mut world, 2);
        assert_eq!(statuses(&world), [Succeeded, status]);
    }
}

#[test]
fn a_release_follows_a_restart_and_ignores_the_deletion_of_a_completed_job() {
    let mut world = cluster();
    release(&mut world, Keep, &[migrate("1"), worker("web", 1)]);
    run(&mut world, 4);
    world.delete(current(&world, "migrate"));
    world.restart_or_rollback(current(&world, "web"), Command::RestartDeployment).unwrap();
    run(&mut world, 30);
    assert_eq!(statuses(&world), [Succeeded]);
    assert_eq!(numbered(&world, 1).members[1].deployment, Some(current(&world, "web")));
}

#[test]
fn a_canary_waits_for_its_promotion_and_an_abort_has_none() {
    let mut world = cluster();
    release(&mut world, Keep, &[with_canary("1")]);
    run(&mut world, 10);
    release(&mut world, Keep, &[with_canary("2"), gated("api", 1, "1")]);
    run(&mut world, 200);
    assert_eq!((statuses(&world), world.state.canaries().count()), (vec![Succeeded, Progressing], 1));
    request(&mut world, ReleaseCommand::Promote(shop()));
    run(&mut world, 60);
    assert_eq!(statuses(&world), [Succeeded, Succeeded]);

    release(&mut world, Keep, &[with_canary("3"), gated("api", 1, BAD)]);
    run(&mut world, 10);
    request(&mut world, ReleaseCommand::Promote(shop()));
    run(&mut world, 60);
    assert_eq!(serving(&world, "web"), ["3", "3", "3"]);
    let id_seed = DeploymentId(world.new_uuid());
    request(&mut world, ReleaseCommand::Abort(AbortRelease { target: shop(), author: String::new(), id_seed }));
    assert_eq!(world.state.canaries().count(), 0);
    run(&mut world, 60);
    assert_eq!(statuses(&world), [Succeeded, Succeeded, Aborted, Succeeded]);
    assert_eq!(serving(&world, "web"), ["2", "2", "2"]);
}

#[test]
fn on_change_restarts_a_member_only_for_a_change_outside_the_release() {
    let mut world = cluster();
    let mut web = gated("web", 1, "1");
    web.volumes.push(MountSpec {
        kind: VolumeKind::Config,
        source: "site".to_owned(),
        destination: "/conf".to_owned(),
        key: Some("conf".to_owned()),
        driver: VolumeDriver::Local,
        permission: Permission::ReadOnly,
        rollout_on_change: true,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    });
    let site = |conf: &str, other: &str| {
        let data = [("conf".to_owned(), conf.to_owned()), ("other".to_owned(), other.to_owned())].into();
        let (id, binary, labels) = (ConfigId(Uuid::from_u128(1)), Default::default(), Default::default());
        vec![ApplyConfig { id, namespace: name("ns"), name: name("site"), data, binary, labels, private: Vec::new() }]
    };
    let mut versions = Vec::new();
    for other in ["a", "b"] {
        release_with(&mut world, Keep, std::slice::from_ref(&web), site("1", other));
        run(&mut world, 10);
        versions.push(current(&world, "web"));
    }
    assert_eq!(versions[0], versions[1]);
    let (namespaces, deployments) = (Vec::new(), Vec::new());
    world.apply(Command::Apply {
        namespaces,
        configs: site("2", "b"),
        deployments,
        force: false,
        rollout_deadline: None,
        secrets: Vec::new(),
    });
    assert_ne!(current(&world, "web"), versions[0]);
}

#[test]
fn a_first_version_whose_migration_has_failed_never_starts() {
    let mut world = cluster();
    release(&mut world, Keep, &[migrate(BAD), after_migration(gated("web", 1, "1"))]);
    run(&mut world, 10);
    let first = current(&world, "web");
    release(&mut world, Keep, &[migrate("2"), after_migration(gated("web", 1, "2"))]);
    for _ in 0..20 {
        run(&mut world, 1);
        assert_eq!(world.instances(first), []);
    }
    assert_eq!((statuses(&world), serving(&world, "web")), (vec![Failed, Succeeded], vec!["2".to_owned()]));
}

#[test]
fn a_start_reaches_the_stopped_old_version_after_a_failed_migration() {
    let mut world = cluster();
    release(&mut world, Keep, &[migrate("1"), after_migration(gated("web", 2, "1"))]);
    run(&mut world, 20);
    world.apply(Command::StopDeployment { id: current(&world, "web") });
    run(&mut world, 10);
    release(&mut world, Keep, &[migrate(BAD), after_migration(gated("web", 2, "2"))]);
    run(&mut world, 10);
    assert!(serving(&world, "web").is_empty());
    world.apply(Command::StartDeployment {
        id: current(&world, "web"),
        empty: false,
        slot: None,
        missing: Vec::new(),
        intact: Vec::new(),
    });
    run(&mut world, 20);
    assert_eq!(serving(&world, "web"), ["1", "1"]);
}
