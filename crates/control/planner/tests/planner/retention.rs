//! Tests which finished jobs the retention of a namespace deletes.

use ring_state::{Command, KeptFor, Reply, limits};
use ring_types::{DeploymentId, ExitOutcome, NodeStatus, Schedule, Span, Specification, VolumeKind};

use crate::data_world::mount;
use crate::releases::{after_migration, migrate, pruning_release, run};
use crate::world::{World, gated, job, name};

pub(crate) const HOUR: Span = Span::seconds(3600);

pub(crate) fn retain(world: &mut World, retention: Option<Span>) {
    assert_eq!(world.apply(Command::SetJobRetention { name: name("ns"), retention }), Reply::Done);
}

fn finished(spec: Specification) -> (World, DeploymentId) {
    let mut world = World::with_nodes(1);
    world.put_volume("cache", None, None);
    let id = world.create(spec);
    retain(&mut world, Some(HOUR));
    world.finish_jobs();
    (world, id)
}

/// The reason why the job still exists after the retention.
fn an_hour_later(world: &mut World, id: DeploymentId) -> Option<KeptFor> {
    world.advance(HOUR);
    world.settle();
    world.state.deployment(id).filter(|job| !job.deleting).map(|job| world.state.kept_for(job).unwrap())
}

#[test]
fn a_job_is_deleted_and_its_named_volume_stays() {
    let (mut world, id) = finished(Specification { volumes: vec![mount(VolumeKind::Volume, "cache")], ..job("test") });
    assert_eq!(world.settle().wake_at, Some(world.now + HOUR));
    let unfinished = world.create(job("slow"));
    assert_eq!(an_hour_later(&mut world, id), None);
    world.finish_jobs();
    assert_eq!(world.state.deployments().map(|job| job.id).collect::<Vec<_>>(), [unfinished]);
    assert_eq!(world.state.volumes().count(), 1);
}

#[test]
fn a_new_leader_gives_clients_time() {
    let (mut world, id) = finished(job("test"));
    world.advance(HOUR);
    world.leading_since = world.now;
    assert_eq!(world.settle().wake_at, Some(world.now + limits::MIN_JOB_RETENTION));
    assert_eq!(an_hour_later(&mut world, id), None);
}

#[test]
fn an_outdated_plan_deletes_nothing() {
    let changes: [fn(&mut World); 3] = [
        |world| retain(world, None),
        |world| retain(world, Some(Span(u64::MAX))),
        |world| _ = world.create(after_migration(job("next"))),
    ];
    for change in changes {
        let (mut world, _) = finished(migrate("v1"));
        world.advance(HOUR);
        let actions = world.plan_all().actions;
        change(&mut world);
        assert_eq!(world.apply(Command::Plan { actions }), Reply::Planned { skipped: 1 });
    }
}

#[test]
fn a_dependency_stays_while_a_rollback_can_need_it() {
    let (mut world, id) = finished(migrate("v1"));
    let kept = Some(KeptFor::Dependent);
    for (spec, reason) in
        [(after_migration(gated("web", 1, "v1")), kept), (gated("web", 1, "v2"), kept), (gated("web", 1, "v3"), None)]
    {
        world.create(spec);
        run(&mut world, 20);
        assert_eq!(an_hour_later(&mut world, id), reason);
    }
}

#[test]
fn a_chain_of_jobs_is_deleted_from_its_end() {
    let (mut world, id) = finished(migrate("v1"));
    world.create(after_migration(job("test")));
    world.finish_jobs();
    assert_eq!(an_hour_later(&mut world, id), Some(KeptFor::Dependent));
    world.finish_jobs();
    assert_eq!(world.state.deployments().count(), 0);
}

#[test]
fn the_migration_of_a_release_stays() {
    let (mut world, _) = finished(job("other"));
    pruning_release(&mut world, &[migrate("v1")]);
    run(&mut world, 5);
    let id = world.state.deployment_named(&name("ns"), &name("migrate")).unwrap().id;
    assert_eq!(an_hour_later(&mut world, id), Some(KeptFor::Release));
}

#[test]
fn a_schedule_keeps_its_runs() {
    let (mut world, _) = finished(Specification { schedule: Some(Schedule::new("0 * * * *")), ..job("backup") });
    world.advance(HOUR);
    world.finish_jobs();
    let id = world.state.runs_of(&name("ns"), &name("backup")).next().unwrap().id;
    assert_eq!(an_hour_later(&mut world, id), Some(KeptFor::Schedule));
}

#[test]
fn a_job_stays_with_its_host_folder_unless_that_is_shared() {
    for (shared, reason) in [(false, Some(KeptFor::Data)), (true, None)] {
        let mut folder = mount(VolumeKind::Bind, "/srv/cache");
        folder.shared = shared;
        let (mut world, id) = finished(Specification { volumes: vec![folder], ..job("test") });
        assert_eq!(an_hour_later(&mut world, id), reason);
    }
}

#[test]
fn a_lost_job_stays_until_its_late_result_is_old() {
    let (mut world, _) = finished(job("other"));
    let id = world.create(job("test"));
    world.settle();
    world.run_all(id);
    let instance = world.instances(id).remove(0);
    world.set_node(instance.node, NodeStatus::Unreachable);
    world.set_node(instance.node, NodeStatus::Lost);
    world.settle();
    assert!(world.deployment(id).is_finished_job());
    assert_eq!(an_hour_later(&mut world, id), Some(KeptFor::Instance));
    world.register(instance.node, 4000, 8000);
    world.end(instance.id, ExitOutcome::Code(0));
    assert_eq!(world.settle().wake_at, Some(world.now + HOUR));
    assert_eq!(an_hour_later(&mut world, id), None);
}
