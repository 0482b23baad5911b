//! Tests that only its own change or a request repeats a job or a completed worker.

use ring_types::{ConsequenceKind, DeploymentStatus, RestartOn, VolumeId};

use super::*;
use crate::completion::after;
use crate::data_world::mount;
use crate::groups::with_port;

fn step(image: &str) -> Specification {
    Specification { image: image.to_owned(), restart_on: RestartOn::Never, ..worker("setup", 1) }
}

/// A release in which the step and the server have this image.
fn set_up(world: &mut World, image: &str) {
    release(world, Rollback, &[step(image), gated("web", 1, image)]);
    run(world, 3);
    exit(world, "setup", 0);
}

fn roll_back(world: &mut World) {
    let id_seed = DeploymentId(world.new_uuid());
    let (author, note) = Default::default();
    let rollback = RollbackRelease { target: shop(), to: None, author, note, prune: false, id_seed, rollout_deadline: None };
    request(world, ReleaseCommand::Rollback(rollback));
    run(world, 20);
}

#[test]
fn no_rollback_runs_an_earlier_version_of_a_step() {
    let mut world = cluster();
    set_up(&mut world, "1");
    set_up(&mut world, "2");
    let second = current(&world, "setup");
    let refusal = world.restart_or_rollback(second, Command::RollbackDeployment).unwrap_err();
    assert!(refusal.to_string().contains("would run its earlier version again"), "{refusal}");
    roll_back(&mut world);
    assert_eq!((statuses(&world), serving(&world, "web")), (vec![Succeeded; 3], vec!["1".to_owned()]));
    assert_eq!((current(&world, "setup"), world.deployment(second).status), (second, DeploymentStatus::Completed));
}

#[test]
fn no_rollback_runs_a_failed_step_after_its_repair() {
    let mut world = cluster();
    for (image, code) in [("1", 1), ("2", 0)] {
        release(&mut world, Keep, &[step(image)]);
        run(&mut world, 15);
        exit(&mut world, "setup", code);
    }
    let refusal = world.restart_or_rollback(current(&world, "setup"), Command::RollbackDeployment).unwrap_err();
    assert!(refusal.to_string().contains("would run its earlier version again"), "{refusal}");
}

#[test]
fn the_workers_of_a_release_take_the_build_of_their_job_together() {
    let mut world = cluster();
    let resolve = |world: &mut World, digest: &str| {
        let id = world.live(current(world, "migrate"))[0].id;
        world.claim(id);
        let report = ring_state::InstanceReport::new(id, InstanceState::Preparing);
        world.send_report(ring_state::InstanceReport { image_digest: Some(digest.to_owned()), ..report });
        run(world, 2);
        world.finish_jobs();
        run(world, 40);
    };
    let mut queue = DeploymentId(Uuid::nil());
    for (version, digest, restarts) in [("1", "sha256:1", true), ("2", "sha256:1", false), ("3", "sha256:2", true)] {
        let changed = |spec| Specification { command: vec![version.to_owned()], ..spec };
        let [web, other] = ["web", "queue"].map(|label| after_migration(gated(label, 1, "app")));
        release(&mut world, Keep, &[changed(migrate("app")), changed(web), other]);
        resolve(&mut world, digest);
        let builds = ["web", "queue"].map(|label| world.deployment(current(&world, label)).image_digest.clone().unwrap());
        assert_eq!(builds, [digest; 2]);
        assert_eq!(std::mem::replace(&mut queue, current(&world, "queue")) != queue, restarts, "version {version}");
        let release = numbered(&world, version.parse().unwrap());
        assert_eq!((release.status, release.members[2].image_digest.as_deref()), (Succeeded, Some(digest)));
    }
}

#[test]
fn an_automatic_rollback_does_not_create_a_deleted_step() {
    let mut world = cluster();
    set_up(&mut world, "1");
    world.delete(current(&world, "setup"));
    run(&mut world, 3);
    release(&mut world, Rollback, &[gated("web", 1, BAD)]);
    run(&mut world, 160);
    assert_eq!(statuses(&world), [Succeeded, Failed, Succeeded]);
    assert_eq!(world.state.deployments_named(&name("ns"), &name("setup")).count(), 0);
}

#[test]
fn a_job_has_no_rollback() {
    let mut world = cluster();
    for image in ["1", "2"] {
        world.create(migrate(image));
        run(&mut world, 2);
        world.finish_jobs();
        run(&mut world, 2);
    }
    assert!(world.restart_or_rollback(current(&world, "migrate"), Command::RollbackDeployment).is_err());
}

#[test]
fn a_prune_a_stop_and_an_unchanged_apply_keep_the_results() {
    let mut world = cluster();
    let manifest = [migrate("1"), step("1")];
    release(&mut world, Keep, &manifest);
    let loose = world.create(job("loose"));
    run(&mut world, 2);
    world.finish_jobs();
    exit(&mut world, "setup", 0);
    let results = |world: &World| ["migrate", "setup"].map(|label| world.instances(current(world, label))[0].id);
    let first = results(&world);

    assert_eq!(world.apply(Command::Prune { namespace: name("ns"), all: false }), Reply::Deleted(vec![loose]));
    world.apply(Command::StopDeployment { id: current(&world, "setup") });
    run(&mut world, 2);
    release(&mut world, Keep, &manifest);
    run(&mut world, 2);
    assert_eq!((results(&world), statuses(&world)), (first, vec![Succeeded]));
}

#[test]
fn a_server_that_exits_with_0_fails_its_release() {
    let mut world = cluster();
    release(&mut world, Keep, &[with_port(step("1"))]);
    run(&mut world, 2);
    exit(&mut world, "setup", 0);
    assert_eq!(statuses(&world), [Failed]);
    assert!(numbered(&world, 1).message.contains("in the foreground"), "{}", numbered(&world, 1).message);
}

#[test]
fn a_step_that_fails_after_the_success_fails_the_release_within_a_day() {
    for (hours, expected) in [(2, Failed), (25, Succeeded)] {
        let mut world = cluster();
        release(&mut world, Rollback, &[step("1")]);
        run(&mut world, 20);
        assert_eq!(statuses(&world), [Succeeded]);
        wait(&mut world, Span::seconds(hours * 3600));
        exit(&mut world, "setup", 3);
        assert_eq!(statuses(&world), [expected], "after {hours} hours");
    }
}

/// Returns the objects that an apply of the database and its migration would skip.
fn apply_with_volume(world: &mut World, sources: &[&str]) -> Vec<String> {
    let volume =
        |(place, source): (usize, &&str)| MountSpec { destination: format!("/{place}"), ..mount(VolumeKind::Volume, source) };
    let database = Specification { volumes: sources.iter().enumerate().map(volume).collect(), ..gated("db", 1, "1") };
    let mut apply = manifest(world, &[database, after("db", Prerequisite::Running, migrate("1"))]);
    apply.deployments[0].volumes = sources.iter().map(|source| ((*source).to_owned(), VolumeId(world.new_uuid()))).collect();
    let found = world.state.consequences_of(ReleaseCommand::Apply(apply.clone()).into(), world.now);
    request(world, ReleaseCommand::Apply(apply));
    run(world, 20);
    world.finish_jobs();
    run(world, 2);
    found.into_iter().filter(|one| one.kind == ConsequenceKind::JobSkipped).map(|one| one.object).collect()
}

#[test]
fn an_apply_asks_once_about_a_job_whose_data_was_replaced() {
    let mut world = cluster();
    for sources in [&["data"][..], &["data"], &["data", "cache"], &["data", "cache"]] {
        assert_eq!(apply_with_volume(&mut world, sources), [""; 0], "{sources:?}");
    }
    world.delete(current(&world, "db"));
    run(&mut world, 3);
    let id = world.state.volume_named(&name("ns"), &name("data")).unwrap().id;
    assert_eq!(world.apply(Command::DeleteVolume { id, force: false }), Reply::Done);
    assert_eq!(apply_with_volume(&mut world, &["data", "cache"]), ["ns/migrate"]);
    assert_eq!(apply_with_volume(&mut world, &["data", "cache"]), [""; 0]);
    assert_eq!(apply_with_volume(&mut world, &["other", "cache"]), ["ns/migrate"]);
    world.restart_or_rollback(current(&world, "migrate"), Command::RestartDeployment).unwrap();
    run(&mut world, 5);
    world.finish_jobs();
    run(&mut world, 2);
    assert_eq!(apply_with_volume(&mut world, &["data", "cache"]), [""; 0], "this version has seen that data before");
}
