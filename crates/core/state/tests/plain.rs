//! The log entries that all plain kinds share, with configs as the example.

use std::collections::BTreeMap;

use ring_state::{Command, Config, PlainCommand, PlainId, RefusalCode, Reply};
use ring_types::{ConfigId, MountSpec, Permission, Revision, Timestamp, VolumeDriver, VolumeKind};
use uuid::Uuid;

use crate::common::{World, job, name};

fn id(n: u128) -> ConfigId {
    ConfigId(Uuid::from_u128(n))
}

fn put(n: u128, label: &str, value: &str, create: bool) -> Command {
    let data = [("key".to_owned(), value.to_owned())].into();
    let object = Config::draft(id(n), name("ns"), name(label), data, BTreeMap::new(), BTreeMap::new(), Vec::new());
    Command::Plain(PlainCommand::Put { object, create })
}

fn delete(n: u128, force: bool) -> Command {
    Command::Plain(PlainCommand::Delete { id: PlainId::Config(id(n)), force })
}

#[track_caller]
fn assert_refused(reply: Reply, code: RefusalCode, text: &str) {
    let Reply::Refused(refusal) = reply else { panic!("{reply:?}") };
    assert!(refusal.code == code && refusal.to_string().contains(text), "{refusal:?}");
}

#[test]
fn a_put_keeps_the_id_and_the_creation_time_of_the_name() {
    let mut world = World::new();
    assert_eq!(world.run(put(1, "a", "old", true)), Reply::Done);
    assert!(world.state.namespace(&name("ns")).is_some());
    let created_at = Timestamp(world.now);
    assert_eq!(world.run(put(2, "a", "new", false)), Reply::Done);
    let changed = world.state.config(id(1)).unwrap().clone();
    assert_eq!((changed.created_at, changed.updated_at), (created_at, Timestamp(world.now)));
    assert_eq!((changed.data["key"].as_str(), changed.version), ("new", Revision(world.index)));
    assert_eq!(world.run(put(3, "a", "new", false)), Reply::Done);
    assert_eq!(world.state.configs().collect::<Vec<_>>(), [&changed], "equal contents must change nothing");
}

#[test]
fn a_taken_name_or_id_is_rejected() {
    let mut world = World::new();
    world.run(put(1, "a", "old", true));
    assert_refused(world.run(put(2, "a", "new", true)), RefusalCode::Conflict, "config 'ns/a' exists");
    assert_refused(world.run(put(1, "b", "new", false)), RefusalCode::Conflict, "is taken");
    assert_eq!(world.state.config(id(1)).unwrap().data["key"], "old");
}

#[test]
fn only_force_deletes_an_object_in_use() {
    let mut world = World::new();
    world.run(put(1, "a", "", true));
    let mut spec = job("reader");
    spec.volumes = vec![MountSpec {
        kind: VolumeKind::Config,
        source: "a".into(),
        destination: "/a".into(),
        key: Some("key".into()),
        driver: VolumeDriver::Local,
        permission: Permission::ReadOnly,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }];
    world.apply(1, spec);
    assert_refused(world.run(delete(1, false)), RefusalCode::Conflict, "reader");
    assert_eq!(world.run(delete(1, true)), Reply::Done);
    assert!(world.state.config_named(&name("ns"), &name("a")).is_none());
    assert_refused(world.run(delete(1, true)), RefusalCode::NotFound, "not found");
}
