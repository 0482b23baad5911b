//! The files that the versions of a member get.

use ring_state::{ApplyConfig, Command, Deployment, DeploymentChange, ReleaseOutcome, ReplaceDeployment, Reply, RunSchedule};
use ring_types::{Schedule, Specification, VolumeKind};

use super::{changes, mounting, rolling, site, version};
use crate::common::{self, World, name};

fn web() -> Specification {
    mounting(rolling("web", "1"), VolumeKind::Config, "site")
}

fn release_site(world: &mut World, text: &str) -> ReleaseOutcome {
    world.release_with(&[web(), version("api", "1")], |manifest| manifest.configs = vec![site(text)]).unwrap()
}

/// A world whose first release has succeeded with the file `old`.
fn serving() -> World {
    let mut world = World::new();
    release_site(&mut world, "old");
    world.succeed();
    world
}

fn put_site(world: &mut World, text: &str) {
    let ApplyConfig { id, namespace, name, data, binary, labels, .. } = site(text);
    assert_eq!(world.run(Command::PutConfig { id, namespace, name, data, binary, labels, create: false }), Reply::Done);
}

fn file(world: &World, version: &Deployment) -> String {
    world.state.mounted_config(world.state.deployment(version.id).unwrap(), "site").unwrap().data["conf"].clone()
}

fn replace_web(world: &mut World, command: fn(ReplaceDeployment) -> Command) {
    let request = ReplaceDeployment { id: world.current("web").id, successor: world.fresh_id(0), rollout_deadline: None };
    assert!(matches!(world.run(command(request)), Reply::Deployments(_)));
}

#[test]
fn a_changed_file_makes_a_version_and_the_old_one_keeps_its_file() {
    let mut world = serving();
    let old = world.current("web");
    assert_eq!(changes(&release_site(&mut world, "new")), [DeploymentChange::Updated(old.id), DeploymentChange::Unchanged]);
    assert_eq!([file(&world, &old), file(&world, &world.current("web"))], ["old", "new"]);
    assert!(!release_site(&mut world, "new").created);
}

#[test]
fn the_old_file_cancels_the_update() {
    let mut world = serving();
    let child = release_site(&mut world, "new").deployments[0].id;
    assert_eq!(changes(&release_site(&mut world, "old"))[0], DeploymentChange::Restored(child));
}

#[test]
fn a_key_that_is_not_mounted_restarts_nothing() {
    let mut world = serving();
    let mut config = site("old");
    config.data.insert("other".to_owned(), "x".to_owned());
    let outcome = world.release_with(&[web(), version("api", "1")], |manifest| manifest.configs = vec![config]).unwrap();
    assert_eq!((outcome.created, changes(&outcome)), (true, vec![DeploymentChange::Unchanged; 2]));
}

#[test]
fn both_kinds_of_rollback_restore_the_file() {
    for is_release in [true, false] {
        let mut world = serving();
        release_site(&mut world, "new");
        world.succeed();
        world.forget_deleted();
        if is_release {
            world.rollback(None).unwrap();
            assert_eq!(world.state.config_named(&name("ns"), &name("site")).unwrap().data["conf"], "old");
        } else {
            replace_web(&mut world, Command::RollbackDeployment);
        }
        assert_eq!(file(&world, &world.current("web")), "old");
    }
}

#[test]
fn a_restart_after_a_cancelled_update_keeps_the_old_file() {
    let mut world = serving();
    release_site(&mut world, "bad");
    replace_web(&mut world, Command::RollbackDeployment);
    replace_web(&mut world, Command::RestartDeployment);
    assert_eq!(file(&world, &world.current("web")), "old");
}

#[test]
fn a_change_outside_takes_effect_and_a_release_undoes_it() {
    let mut world = serving();
    put_site(&mut world, "old");
    assert!(!world.current("web").follows_config("site"), "equal contents change nothing");
    put_site(&mut world, "hotfix");
    let fixed = world.current("web");
    assert_eq!(file(&world, &fixed), "hotfix");
    assert_eq!(changes(&release_site(&mut world, "old"))[0], DeploymentChange::Updated(fixed.id));
    assert_eq!([file(&world, &fixed), file(&world, &world.current("web"))], ["hotfix", "old"]);
}

#[test]
fn an_adoption_restarts_only_instances_that_are_older_than_their_config() {
    for is_outdated in [false, true] {
        let mut world = World::new();
        let node = world.node(1);
        put_site(&mut world, if is_outdated { "first" } else { "same" });
        let (id, _) = world.apply(1, web());
        assert_eq!(world.create(1, id, node), 0);
        put_site(&mut world, "same");
        let expected = if is_outdated { DeploymentChange::Updated(id) } else { DeploymentChange::Unchanged };
        assert_eq!(changes(&release_site(&mut world, "same"))[0], expected);
    }
}

#[test]
fn a_run_gets_the_files_of_its_schedule_and_survives_a_prune() {
    let mut world = World::new();
    let backup = Specification { schedule: Some(Schedule::new("@daily")), ..common::job("backup") };
    let specs = [mounting(backup, VolumeKind::Config, "site")];
    world.release_with(&specs, |manifest| (manifest.configs, manifest.prune) = (vec![site("old")], true)).unwrap();
    let run = world.fresh_id(0);
    world.run(Command::RunSchedule(RunSchedule { id: world.current("backup").id, run, environment: Default::default() }));
    world.release_with(&specs, |manifest| (manifest.configs, manifest.prune) = (vec![site("new")], true)).unwrap();
    world.succeed();
    let run = world.state.deployment(run).unwrap();
    assert_eq!((file(&world, run).as_str(), run.deleting), ("old", false));
}
