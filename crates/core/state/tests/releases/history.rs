//! Numbers, owners, prunes, limits and the end of a history.

use ring_state::{Command, DeploymentChange, HookCommand, HookObject, NewWebhook, ReleaseCommand, Reply, Row, State, limits};
use ring_types::ReleaseStatus::{Failed, Progressing, Succeeded, Superseded};
use ring_types::{KeyId, OnReleaseFailure, Specification, VolumeId, VolumeKind, WebhookId};
use uuid::Uuid;

use super::{changes, key, mounting, rolling, shop, site, version};
use crate::common::{World, name};

fn numbers(world: &World) -> Vec<u64> {
    world.state.releases().map(|release| release.number).collect()
}

#[test]
fn one_entry_stores_the_deployments_and_the_release() {
    let mut world = World::new();
    let outcome = world.release_with(&[version("web", "1")], |manifest| manifest.note = "0a1b".to_owned()).unwrap();
    assert_eq!((outcome.number, outcome.created, changes(&outcome)), (1, true, vec![DeploymentChange::Created]));
    let release = world.newest();
    assert_eq!((release.status, release.author.as_str(), release.note.as_str()), (Progressing, "ci", "0a1b"));
    assert_eq!(release.members[0].deployment, Some(world.current("web").id));
    let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
    assert_eq!(loaded.newest_release(&name("ns"), &name("shop")), Some(&release));
}

#[test]
fn an_unchanged_manifest_gets_a_number_only_after_a_failure() {
    let mut world = World::new();
    let specs = [version("web", "1")];
    world.release(&specs);
    assert!(!world.release(&specs).created);
    world.fail_release(1);
    assert_eq!(world.release(&specs).number, 2);
    world.succeed();
    assert!(!world.release_with(&specs, |manifest| manifest.prune = true).unwrap().created, "nothing has left");
    assert!(world.release_with(&specs, |manifest| manifest.on_failure = OnReleaseFailure::Rollback).unwrap().created);
    assert_eq!(world.statuses(), [Failed, Succeeded, Progressing]);
}

#[test]
fn an_apply_compares_with_what_runs() {
    let mut world = World::new();
    world.succeeded(&[version("web", "1")]);
    world.apply(1, version("web", "hotfix"));
    assert_eq!(world.current("web").membership.release, Some(name("shop")));
    assert!(world.release(&[version("web", "1")]).created);
    assert_eq!(world.current("web").spec.command, ["1"]);
}

#[test]
fn a_newer_release_supersedes_and_late_decisions_are_skipped() {
    let mut world = World::new();
    let first = world.release(&[version("web", "1")]).deployments[0].id;
    world.release(&[version("web", "2")]);
    assert_eq!(world.fail_release(1), Reply::Planned { skipped: 1 });
    for number in [1, 2] {
        let late = ReleaseCommand::Advance { release: key(number), finished: vec![first] };
        assert_eq!(world.run(late.into()), Reply::Planned { skipped: 1 });
    }
    assert_eq!(world.statuses(), [Superseded, Progressing]);
}

#[test]
fn a_running_update_cannot_finish() {
    let mut world = World::new();
    world.succeeded(&[rolling("web", "1")]);
    let finished = vec![world.release(&[rolling("web", "2")]).deployments[0].id];
    assert_eq!(world.run(ReleaseCommand::Advance { release: key(2), finished }.into()), Reply::Planned { skipped: 1 });
}

#[test]
fn a_refused_request_changes_nothing() {
    let mut world = World::new();
    world.release_with(&[version("web", "1")], |manifest| manifest.target.if_release = Some(0)).unwrap();
    let objects = |world: &World| world.state.rows().filter(|row| !matches!(row, Row::Clock(_))).collect::<Vec<_>>();
    let before = objects(&world);
    let outdated = world.release_with(&[version("web", "2")], |manifest| manifest.target.if_release = Some(0));
    assert!(outdated.unwrap_err().contains("if_release is 0, but the newest number is 1"));
    let foreign = Specification { namespace: name("other"), ..version("api", "1") };
    assert!(world.release_with(&[foreign], |_| {}).unwrap_err().contains("'other/api' is in another namespace"));
    assert!(world.release_with(&[], |_| {}).unwrap_err().contains("the manifest has none"));
    let twice = world.release_with(&[version("a", "1"), version("a", "1")], |manifest| manifest.configs = vec![site("x")]);
    assert!(twice.unwrap_err().contains("twice"));
    assert!(world.request(ReleaseCommand::Promote(shop())).unwrap_err().contains("has no canary"));
    assert_eq!(objects(&world), before);
}

#[test]
fn a_deployment_is_adopted_without_a_restart_and_has_one_owner() {
    let mut world = World::new();
    let (id, _) = world.apply(1, version("web", "1"));
    let outcome = world.release(&[version("web", "1"), version("api", "1")]);
    assert_eq!((outcome.deployments[0].id, outcome.deployments[0].outcome), (id, DeploymentChange::Unchanged));
    world.succeed();
    let take = |world: &mut World| world.release_with(&[version("web", "1")], |manifest| manifest.target.name = name("blog"));
    assert!(take(&mut world).unwrap_err().contains("'ns/web' belongs to release 'ns/shop'"));
    world.release(&[version("api", "1")]);
    assert!(take(&mut world).is_err(), "an automatic rollback can still need it");
    world.succeed();
    assert_eq!(take(&mut world).unwrap().deployments[0].id, id);
    assert!(world.rollback(Some(1)).unwrap_err().contains("belongs to release 'ns/blog'"));
}

#[test]
fn a_prune_waits_for_the_success_and_keeps_volumes_and_strangers() {
    let mut world = World::new();
    world.apply(1, version("stranger", "1"));
    let specs = [version("web", "1"), mounting(version("db", "1"), VolumeKind::Volume, "data")];
    let volumes = [("data".to_owned(), VolumeId(Uuid::from_u128(3)))].into();
    world.release_with(&specs, |manifest| manifest.deployments[1].volumes = volumes).unwrap();
    world.succeeded(&specs[..1]);
    assert!(world.has_current("db"));

    let mut manifest = world.manifest(&specs[..1]);
    manifest.prune = true;
    let preview = world.state.preview_release(ReleaseCommand::Apply(manifest), world.state.clock()).unwrap();
    assert_eq!((preview.outcome.number, preview.left), (3, vec![world.current("db")]));

    world.release_with(&specs[..1], |manifest| manifest.prune = true).unwrap();
    world.fail_release(3);
    world.release_with(&specs[..1], |manifest| manifest.prune = true).unwrap();
    assert!(world.has_current("db"));
    world.succeed();
    assert_eq!(world.newest().message, "pruned db");
    assert!(!world.has_current("db") && world.has_current("stranger") && world.has_current("web"));
    assert_eq!(world.state.volumes().count(), 1);
}

#[test]
fn a_prune_deletes_both_versions_of_an_update() {
    let mut world = World::new();
    world.succeeded(&[version("web", "1"), rolling("old", "1")]);
    world.release(&[version("web", "1"), rolling("old", "2")]);
    world.release_with(&[version("web", "1")], |manifest| manifest.prune = true).unwrap();
    world.succeed();
    assert!(!world.has_current("old"));
}

#[test]
fn the_history_keeps_the_newest_releases_and_the_last_success() {
    let mut world = World::new();
    world.succeeded(&[version("web", "good")]);
    for number in 2..=15 {
        world.release(&[version("web", &number.to_string())]);
    }
    assert_eq!(numbers(&world), [1, 7, 8, 9, 10, 11, 12, 13, 14, 15]);
    assert!(world.rollback(Some(3)).unwrap_err().contains("has no number 3"));
}

#[test]
fn the_size_limit_counts_equal_configs_once() {
    let mut world = World::new();
    let large = |letter: &str| vec![site(&letter.repeat(limits::RELEASE_BYTES_PER_NAME / 4))];
    for number in 1..=5 {
        world.release_with(&[version("web", &number.to_string())], |manifest| manifest.configs = large("a")).unwrap();
    }
    assert_eq!((numbers(&world).len(), world.state.config_versions_in(&name("ns")).count()), (5, 1));
    for letter in ["b", "c", "d"] {
        world.release_with(&[version("web", "6")], |manifest| manifest.configs = large(letter)).unwrap();
    }
    assert_eq!((numbers(&world), world.state.config_versions_in(&name("ns")).count()), (vec![6, 7, 8], 3));
}

#[test]
fn a_history_ends_with_its_last_deployment() {
    let mut world = World::new();
    let specs = [mounting(version("web", "1"), VolumeKind::Config, "site"), version("api", "1")];
    world.release_with(&specs, |manifest| manifest.configs = vec![site("a")]).unwrap();
    for (label, left) in [("web", 1), ("api", 0)] {
        world.run(Command::DeleteDeployments { ids: vec![world.current(label).id] });
        world.forget_deleted();
        assert_eq!((numbers(&world).len(), world.state.config_versions_in(&name("ns")).count()), (left, left));
    }
    assert!(world.rollback(None).unwrap_err().contains("release 'ns/shop' not found"));
    assert_eq!(world.release(&specs).number, 1);
}

fn subscribe(filter: &str) -> Command {
    Command::Hook(HookCommand::Create(NewWebhook {
        id: WebhookId(Uuid::from_u128(1)),
        url: "https://hooks.example".to_owned(),
        events: vec![filter.parse().unwrap()],
        sealed: Vec::new(),
        key: KeyId(0),
        created_by: String::new(),
        channel: ring_state::Channel::default(),
    }))
}

#[test]
fn webhooks_and_members_get_the_start_and_the_end() {
    let mut world = World::new();
    world.run(subscribe("release.*"));
    world.release(&[version("web", "1")]);
    world.fail_release(1);
    let events = world.state.rows().filter_map(|row| if let Row::Delivery(one) = row { Some(one.event.clone()) } else { None });
    let events: Vec<_> = events.collect();
    assert_eq!(events.iter().map(|event| event.after.clone().unwrap()).collect::<Vec<_>>(), ["progressing", "failed"]);
    assert_eq!(events[1].object, HookObject::Release { namespace: name("ns"), name: name("shop"), number: 1 });
    let last = world.state.events(world.current("web").id).next_back().unwrap();
    assert_eq!(last.message, "release 1 of 'shop' failed: it broke");
}
