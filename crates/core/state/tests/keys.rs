//! Tests of data key rotations and rekeyed values.

use std::sync::Arc;

use crate::common::{World, deployment_id, name, worker};
use ring_state::{
    ApplyDeployment, Command, DeliveryResult, HookCommand, NewDataKey, NewWebhook, RefusalCode, RegistryPassword, Rekey,
    RekeyedValue, Reply, SealedValue, State, limits,
};
use ring_types::{EventFilter, KeyId, Revision, SecretId, WebhookId};
use uuid::Uuid;

const SECRET: SecretId = SecretId(Uuid::from_u128(7));

fn rotate(world: &mut World, id: u64) -> Reply {
    world.run(Command::RotateDataKey(NewDataKey { id: KeyId(id), sealed: vec![6] }))
}

fn put(world: &mut World, id: SecretId, key: u64) -> Reply {
    let label = format!("s{}", id.0.as_u128());
    let (namespace, name) = (name("ns"), name(&label));
    world.run(Command::PutSecret { id, namespace, name, sealed: vec![1], key: KeyId(key), create: false })
}

fn rekey(world: &mut World, key: u64, values: &[SealedValue]) -> Reply {
    let values = values.iter().map(|value| RekeyedValue { value: value.clone(), sealed: vec![2] }).collect();
    world.run(Command::Reseal(Rekey { key: KeyId(key), values }))
}

fn settle(world: &mut World, key: u64) -> Reply {
    world.run(Command::SettleDataKey { key: KeyId(key) })
}

fn password(digest: u8, key: u64) -> RegistryPassword {
    RegistryPassword { sealed: vec![1], key: KeyId(key), digest: [digest; 32] }
}

fn apply(world: &mut World, n: u128, registry_password: RegistryPassword) -> Reply {
    let registry_password = Some(registry_password);
    let deployment = ApplyDeployment { registry_password, ..ApplyDeployment::new(deployment_id(n), Arc::new(worker("w", 1))) };
    world.run(Command::apply_deployments(vec![deployment]))
}

fn code(reply: &Reply) -> Option<RefusalCode> {
    if let Reply::Refused(refusal) = reply { Some(refusal.code) } else { None }
}

fn values_to_rekey(world: &World) -> Vec<SealedValue> {
    world.state.values_with_old_keys().collect()
}

#[test]
fn a_rotation_completes_when_all_values_use_the_new_key() {
    let mut world = World::new();
    assert_eq!(put(&mut world, SECRET, 0), Reply::Done);
    assert!(values_to_rekey(&world).is_empty(), "without a data key, the secret key encrypts the values");
    assert_eq!(rotate(&mut world, 1), Reply::Done);
    assert!(!world.state.current_data_key().unwrap().settled);
    let values = values_to_rekey(&world);
    assert_eq!(values.len(), 1);
    assert_eq!(settle(&mut world, 1), Reply::Planned { skipped: 1 }, "a value still uses the old key");
    assert_eq!(rekey(&mut world, 1, &values), Reply::Planned { skipped: 0 });
    let secret = world.state.secret(SECRET).unwrap();
    assert_eq!((secret.sealed.as_slice(), secret.key), ([2].as_slice(), KeyId(1)));
    assert_eq!(secret.updated_at, secret.created_at, "the value did not change");
    assert_eq!(settle(&mut world, 1), Reply::Planned { skipped: 0 });
    assert!(world.state.current_data_key().unwrap().settled);
    assert_eq!(settle(&mut world, 1), Reply::Planned { skipped: 1 }, "done already");
}

#[test]
fn the_old_key_is_removed_and_its_values_are_rejected() {
    let mut world = World::new();
    rotate(&mut world, 1);
    settle(&mut world, 1);
    assert_eq!(code(&put(&mut world, SECRET, 0)), Some(RefusalCode::Stale), "the secret key is no longer accepted");
    assert_eq!(put(&mut world, SECRET, 1), Reply::Done);
    rotate(&mut world, 2);
    // A sender that does not know the rotation yet may use the old key while it exists.
    assert_eq!(put(&mut world, SecretId(Uuid::from_u128(8)), 1), Reply::Done);
    let values = values_to_rekey(&world);
    assert_eq!(values.len(), 2);
    rekey(&mut world, 2, &values);
    settle(&mut world, 2);
    assert_eq!(world.state.data_key(KeyId(1)), None);
    assert_eq!(code(&put(&mut world, SECRET, 1)), Some(RefusalCode::Stale));
    assert_eq!(code(&apply(&mut world, 1, password(1, 1))), Some(RefusalCode::Stale));
    assert_eq!(code(&apply(&mut world, 1, password(1, 3))), Some(RefusalCode::Stale), "an unknown key");
    assert!(world.state.deployment(deployment_id(1)).is_none());
}

#[test]
fn a_value_that_was_changed_meanwhile_is_not_overwritten() {
    let mut world = World::new();
    rotate(&mut world, 1);
    settle(&mut world, 1);
    put(&mut world, SECRET, 1);
    rotate(&mut world, 2);
    let values = values_to_rekey(&world);
    put(&mut world, SECRET, 2);
    assert_eq!(rekey(&mut world, 2, &values), Reply::Planned { skipped: 1 });
    assert_eq!(world.state.secret(SECRET).unwrap().sealed, [1]);
    // A previous leader that does not know the latest rotation.
    rotate(&mut world, 3);
    let values = values_to_rekey(&world);
    assert_eq!(rekey(&mut world, 2, &values), Reply::Planned { skipped: 1 });
    assert_eq!(settle(&mut world, 2), Reply::Planned { skipped: 1 });
    let gone = SealedValue::Secret { id: SecretId(Uuid::from_u128(9)), version: Revision(1) };
    assert_eq!(rekey(&mut world, 3, &[gone]), Reply::Planned { skipped: 1 });
}

#[test]
fn registry_passwords_are_rekeyed_on_both_records() {
    let mut world = World::new();
    rotate(&mut world, 1);
    settle(&mut world, 1);
    apply(&mut world, 1, password(1, 1));
    apply(&mut world, 2, password(2, 1));
    rotate(&mut world, 2);
    let values = values_to_rekey(&world);
    // The first deployment is being deleted. The second one has its own password and that of the first for a rollback.
    assert_eq!(values.len(), 3, "{values:?}");
    assert_eq!(rekey(&mut world, 2, &values), Reply::Planned { skipped: 0 });
    let second = world.state.deployment(deployment_id(2)).unwrap();
    let kept = [&second.registry_password, &second.previous.as_ref().unwrap().registry_password];
    assert_eq!(kept.map(|password| password.as_ref().map(|p| (p.key, p.digest[0]))), [Some((KeyId(2), 2)), Some((KeyId(2), 1))]);
    assert_eq!(settle(&mut world, 2), Reply::Planned { skipped: 0 });
    // Rekeying is not a change of the specification. The same manifest changes nothing.
    let Reply::Deployments(outcomes) = apply(&mut world, 3, password(2, 2)) else { panic!("the apply was rejected") };
    assert_eq!(outcomes[0].outcome, ring_state::DeploymentChange::Unchanged);
}

fn webhook(world: &mut World, n: u128, key: u64) -> Reply {
    let (events, sealed) = (vec![EventFilter::All], vec![1]);
    let (url, created_by) = ("https://receiver.example/".to_owned(), "alice".to_owned());
    let wanted =
        NewWebhook { id: hook(n), url, events, sealed, key: KeyId(key), created_by, channel: ring_state::Channel::default() };
    world.run(Command::Hook(HookCommand::Create(wanted)))
}

const fn hook(n: u128) -> WebhookId {
    WebhookId(Uuid::from_u128(n))
}

#[test]
fn webhook_secrets_are_rekeyed_during_deliveries() {
    let mut world = World::new();
    assert_eq!(webhook(&mut world, 1, 0), Reply::Done);
    rotate(&mut world, 1);
    let values = values_to_rekey(&world);
    assert_eq!(values, [SealedValue::Webhook { id: hook(1), key: KeyId(0) }]);
    assert_eq!(settle(&mut world, 1), Reply::Planned { skipped: 1 }, "a value still uses the old key");
    // A delivery changes the row but not the signing secret.
    world.run(Command::Hook(HookCommand::Test { webhook: hook(1) }));
    let number = world.state.deliveries_of(hook(1)).next().unwrap().number;
    let taken = DeliveryResult { webhook: hook(1), number, attempt: 1, error: None, retry_at: None };
    world.run(Command::Hook(HookCommand::Settle { results: vec![taken] }));
    assert_eq!(rekey(&mut world, 1, &values), Reply::Planned { skipped: 0 });
    let found = world.state.webhook(hook(1)).unwrap().clone();
    assert_eq!((found.sealed.as_slice(), found.key, found.delivered), ([2].as_slice(), KeyId(1), 1));
    assert_eq!(rekey(&mut world, 1, &values), Reply::Planned { skipped: 1 }, "done already");
    assert_eq!(settle(&mut world, 1), Reply::Planned { skipped: 0 });
    assert_eq!(code(&webhook(&mut world, 2, 0)), Some(RefusalCode::Stale), "the secret key is no longer accepted");
    assert_eq!(webhook(&mut world, 2, 1), Reply::Done);
    // A deleted webhook is skipped.
    rotate(&mut world, 2);
    let values = values_to_rekey(&world);
    world.run(Command::Hook(HookCommand::Delete { webhook: hook(1) }));
    assert_eq!(rekey(&mut world, 2, &values), Reply::Planned { skipped: 1 });
    assert_eq!(world.state.webhook(hook(2)).unwrap().key, KeyId(2));
}

#[test]
fn conflicting_and_excess_rotations_are_rejected() {
    let mut world = World::new();
    assert_eq!(rotate(&mut world, 1), Reply::Done);
    assert_eq!(code(&rotate(&mut world, 1)), Some(RefusalCode::Conflict));
    assert_eq!(code(&rotate(&mut world, 3)), Some(RefusalCode::Conflict));
    for id in 2..=limits::DATA_KEYS as u64 {
        assert_eq!(rotate(&mut world, id), Reply::Done);
    }
    assert_eq!(code(&rotate(&mut world, limits::DATA_KEYS as u64 + 1)), Some(RefusalCode::LimitReached));
    assert_eq!(settle(&mut world, limits::DATA_KEYS as u64), Reply::Planned { skipped: 0 });
    assert_eq!(world.state.rows().filter(|row| matches!(row, ring_state::Row::DataKey(_))).count(), 1);
}

#[test]
fn keys_are_restored_from_their_rows() {
    let mut world = World::new();
    rotate(&mut world, 1);
    put(&mut world, SECRET, 1);
    rotate(&mut world, 2);
    let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
    assert_eq!(loaded.current_key_id(), KeyId(2));
    assert_eq!(loaded.values_with_old_keys().collect::<Vec<_>>(), values_to_rekey(&world));
    assert_eq!(format!("{:?}", loaded.current_data_key().unwrap()), "DataKey { id: KeyId(2), settled: false, .. }");
}
