//! Rollbacks on request, aborts and automatic rollbacks.

use ring_state::{
    Command, DeploymentChange, InstanceReport, NewDataKey, RegistryPassword, Rekey, RekeyedValue, ReleaseCommand, Reply,
};
use ring_types::ReleaseStatus::{Aborted, Failed, Progressing, Succeeded};
use ring_types::{DependencySpec, InstanceState, KeyId, NodeId, OnReleaseFailure, Prerequisite, Specification, VolumeKind};

use super::{changes, mounting, rolling, version};
use crate::common::{self, World, instance_id};

fn migrate(command: &str) -> Specification {
    Specification { command: vec![command.to_owned()], ..common::job("migrate") }
}

fn after_migration(spec: Specification) -> Specification {
    let dependency = DependencySpec { deployment: "migrate".to_owned(), condition: Prerequisite::Completed, restart: false };
    Specification { depends_on: vec![dependency], ..spec }
}

fn release_or_roll_back(world: &mut World, specs: &[Specification]) {
    world.release_with(specs, |manifest| manifest.on_failure = OnReleaseFailure::Rollback).unwrap();
}

fn resolve(world: &mut World, node: NodeId, instance: u128, digest: &str) {
    assert_eq!(world.create(instance, world.current("web").id, node), 0);
    assert!(world.claim(node, 1, instance));
    let report = InstanceReport::new(instance_id(instance), InstanceState::Preparing);
    let reports = vec![InstanceReport { image_digest: Some(digest.to_owned()), ..report }];
    world.run(Command::Report { node, epoch: None, reports });
    world.report(node, instance, InstanceState::Exited, Some(ring_types::ExitOutcome::Code(0)));
}

#[test]
fn a_rollback_returns_to_the_digest_of_a_moved_tag() {
    let mut world = World::new();
    let node = world.node(1);
    for (instance, digest) in [(1, "sha256:a"), (2, "sha256:b")] {
        world.release_with(&[version("web", "1")], |manifest| manifest.force = true).unwrap();
        resolve(&mut world, node, instance, digest);
        assert_eq!(world.newest().members[0].image_digest.as_deref(), Some(digest));
        world.succeed();
    }
    world.rollback(None).unwrap();
    assert_eq!(world.current("web").image_digest.as_deref(), Some("sha256:a"));
    assert_eq!(world.newest().members[0].image_digest.as_deref(), Some("sha256:a"));
}

#[test]
fn a_rollback_keeps_replicas_and_new_members_and_runs_no_job() {
    let mut world = World::new();
    let api = after_migration(version("api", "1"));
    world.succeeded(&[migrate("1"), after_migration(version("web", "1")), api.clone()]);
    world.succeeded(&[migrate("2"), after_migration(version("web", "2")), api, version("new", "1")]);
    let (job, web) = (world.current("migrate").id, world.current("web").id);
    world.run(Command::ScaleDeployment { id: web, replicas: 5 });

    assert_eq!(changes(&world.rollback(None).unwrap()), [DeploymentChange::Replaced(web), DeploymentChange::Unchanged]);
    let (release, web) = (world.newest(), world.current("web"));
    assert_eq!((release.number, release.rollback_to, release.author.as_str()), (3, Some(1), "ann"));
    assert_eq!((web.spec.command[0].as_str(), web.spec.replicas), ("1", 5));
    assert_eq!(web.membership.skipped_dependencies, ["migrate"]);
    assert_eq!((world.current("migrate").id, release.members[0].deployment), (job, None));
    world.succeed();
    assert!(world.has_current("new"));

    let mut request = world.rollback_request(Some(1));
    request.prune = true;
    world.request(ReleaseCommand::Rollback(request)).unwrap();
    world.succeed();
    assert!(!world.has_current("new") && world.has_current("migrate"));
}

#[test]
fn repeated_rollbacks_never_return_to_an_undone_release() {
    let mut world = World::new();
    for command in ["1", "2", "3"] {
        world.succeeded(&[version("web", command)]);
    }
    let step_back = |world: &mut World| {
        world.rollback(None).unwrap();
        assert!(world.rollback(None).unwrap_err().contains("nothing to undo"), "a repeated request goes no further");
        world.succeed();
        world.current("web").spec.command[0].clone()
    };
    assert_eq!(step_back(&mut world), "2");
    world.succeeded(&[version("web", "5")]);
    assert_eq!(step_back(&mut world), "2");
    assert_eq!(step_back(&mut world), "1");
    assert!(world.rollback(None).unwrap_err().contains("is a rollback, and the history has no success before"));
}

#[test]
fn refusals_after_an_abort_are_true_and_suggest_no_refused_command() {
    let mut world = World::new();
    world.succeeded(&[version("web", "1")]);
    assert!(world.rollback(None).unwrap_err().contains("no earlier release has succeeded"));
    world.release(&[version("web", "2")]);
    world.abort().unwrap();
    world.succeed();
    assert!(!world.abort().unwrap_err().contains("ring release rollback"));
    assert!(world.rollback(None).unwrap_err().contains("number 3 is a rollback"));
}

#[test]
fn an_undone_release_loses_its_replicas_unless_a_user_has_scaled() {
    for build in [version, rolling] {
        for (scaled, expected) in [(None, 4), (Some(1), 1), (Some(7), 7)] {
            let mut world = World::new();
            world.succeeded(&[Specification { replicas: 3, ..build("web", "1") }]);
            world.run(Command::ScaleDeployment { id: world.current("web").id, replicas: 4 });
            world.release(&[build("web", "2")]);
            release_or_roll_back(&mut world, &[build("web", "3")]);
            if let Some(replicas) = scaled {
                world.run(Command::ScaleDeployment { id: world.current("web").id, replicas });
            }
            world.fail_release(3);
            let web = world.current("web");
            assert_eq!((web.spec.command[0].as_str(), web.spec.replicas), ("1", expected));
        }
    }
}

#[test]
fn a_missing_secret_or_volume_refuses_the_whole_rollback() {
    for (kind, word) in [(VolumeKind::Secret, "secret"), (VolumeKind::Volume, "volume")] {
        let mut world = World::new();
        world.succeeded(&[version("api", "1"), mounting(version("web", "1"), kind, "gone")]);
        release_or_roll_back(&mut world, &[version("api", "2"), version("web", "2")]);
        assert!(world.rollback(None).unwrap_err().contains(&format!("'ns/web' of release 1 needs {word} 'gone'")));
        world.fail_release(2);
        assert_eq!(world.statuses(), [Succeeded, Failed]);
        assert!(world.newest().message.contains("the rollback was refused"));
        assert_eq!(world.current("api").spec.command, ["2"]);
    }
}

#[test]
fn a_rollback_starts_no_stopped_worker_that_stays_the_same() {
    let mut world = World::new();
    world.succeeded(&[version("api", "1"), version("web", "1")]);
    world.succeeded(&[version("api", "1"), version("web", "2")]);
    world.run(Command::StopDeployment { id: world.current("api").id });
    world.rollback(None).unwrap();
    assert!(world.current("api").stopped && world.newest().members[0].finished);
}

#[test]
fn a_stopped_worker_gets_its_policies_back() {
    let mut world = World::new();
    let keeping = Specification { keep_anonymous: true, ..version("api", "1") };
    world.succeeded(&[keeping, version("web", "1")]);
    world.succeeded(&[version("api", "1"), version("web", "2")]);
    world.run(Command::StopDeployment { id: world.current("api").id });
    world.rollback(None).unwrap();
    assert!(world.current("api").stopped && world.current("api").spec.keep_anonymous);
}

#[test]
fn a_rollback_starts_a_stopped_worker_that_had_left_the_release() {
    let mut world = World::new();
    world.succeeded(&[version("api", "1")]);
    world.run(Command::StopDeployment { id: world.current("api").id });
    world.succeeded(&[version("web", "1")]);
    world.rollback(None).unwrap();
    assert!(!world.current("api").stopped && !world.newest().members[0].finished);
}

#[test]
fn an_abort_cancels_updates_and_restores_finished_members() {
    let mut world = World::new();
    world.succeeded(&[rolling("web", "1"), version("api", "1")]);
    let old = world.current("web").id;
    let started = world.release(&[rolling("web", "2"), version("api", "2")]).deployments;
    let expected = [DeploymentChange::Restored(started[0].id), DeploymentChange::Replaced(started[1].id)];
    assert_eq!(changes(&world.abort().unwrap()), expected);
    assert_eq!((world.current("web").id, world.current("api").spec.command[0].as_str()), (old, "1"));
    assert_eq!(world.statuses(), [Succeeded, Aborted, Progressing]);
    world.succeed();
    assert!(world.abort().unwrap_err().contains("number 3 has ended as succeeded"));
}

#[test]
fn an_abort_without_a_success_cancels_updates_and_jobs_that_have_not_started() {
    let mut world = World::new();
    let node = world.node(1);
    let (old, _) = world.apply(1, rolling("web", "1"));
    world.release(&[rolling("web", "2"), migrate("1"), after_migration(common::job("notify"))]);
    assert_eq!(world.create(1, world.current("migrate").id, node), 0);
    assert!(!world.abort().unwrap().created);
    assert_eq!((world.statuses(), world.current("web").id), (vec![Aborted], old));
    assert!(world.has_current("migrate") && !world.has_current("notify"));
}

#[test]
fn a_failure_starts_one_rollback_and_only_with_the_policy() {
    let mut world = World::new();
    release_or_roll_back(&mut world, &[version("web", "0")]);
    world.fail_release(1);
    assert!(world.newest().message.contains("no earlier release has succeeded"));
    release_or_roll_back(&mut world, &[version("web", "1")]);
    world.succeed();
    world.release(&[version("web", "kept")]);
    world.fail_release(3);
    assert_eq!(world.current("web").spec.command, ["kept"]);

    release_or_roll_back(&mut world, &[version("web", "bad")]);
    world.fail_release(4);
    assert_eq!(world.fail_release(4), Reply::Planned { skipped: 1 });
    assert_eq!((world.newest().rollback_to, world.current("web").spec.command[0].as_str()), (Some(2), "1"));
    world.fail_release(5);
    assert_eq!(world.statuses(), [Failed, Succeeded, Failed, Failed, Failed]);
}

#[test]
fn a_password_of_an_old_release_survives_a_rotation() {
    let mut world = World::new();
    let password = RegistryPassword { sealed: vec![1], key: KeyId(0), digest: [1; 32] };
    world.release_with(&[version("web", "1")], |manifest| manifest.deployments[0].registry_password = Some(password)).unwrap();
    world.succeed();
    world.succeeded(&[version("web", "2")]);
    world.succeeded(&[version("web", "3")]);
    world.forget_deleted();

    let key = KeyId(1);
    world.run(Command::RotateDataKey(NewDataKey { id: key, sealed: vec![9] }));
    assert_eq!(world.run(Command::SettleDataKey { key }), Reply::Planned { skipped: 1 });
    let values = world.state.values_with_old_keys().map(|value| RekeyedValue { value, sealed: vec![2] }).collect();
    assert_eq!(world.run(Command::Reseal(Rekey { key, values })), Reply::Planned { skipped: 0 });
    assert_eq!(world.run(Command::SettleDataKey { key }), Reply::Planned { skipped: 0 });
    world.rollback(Some(1)).unwrap();
    assert_eq!(world.current("web").registry_password, Some(RegistryPassword { sealed: vec![2], key, digest: [1; 32] }));
}
