//! Tests that a version keeps the secret value of its apply, and that nothing undoes a rotation.

use ring_state::{ApplySecret, RefusalCode};
use ring_types::{EnvValue, KeyId, SecretId};

use super::*;

const ID: SecretId = SecretId(Uuid::from_u128(7));

fn reader(label: &str, image: &str) -> Specification {
    let mut spec = gated(label, 1, image);
    spec.environment.insert("PASSWORD".to_owned(), EnvValue::Secret("db".to_owned()));
    spec
}

/// The state machine never decrypts, so the value stands for its encryption and for its digest.
fn send(world: &mut World, on_failure: Option<OnReleaseFailure>, specs: &[Specification], value: &str) -> Reply {
    let (sealed, digest) = (value.as_bytes().to_vec(), value.to_owned());
    let secrets =
        vec![ApplySecret { id: ID, namespace: name("ns"), name: name("db"), sealed, key: KeyId(0), digest, equal_to: None }];
    let manifest = ApplyRelease { secrets, ..manifest(world, specs) };
    let reply = world.apply(match (on_failure, manifest) {
        (Some(on_failure), manifest) => ReleaseCommand::Apply(ApplyRelease { on_failure, ..manifest }).into(),
        (None, ApplyRelease { namespaces, configs, secrets, deployments, force, rollout_deadline, .. }) => {
            Command::Apply { namespaces, configs, secrets, deployments, force, rollout_deadline }
        }
    });
    world.settle();
    reply
}

fn deploy(world: &mut World, on_failure: Option<OnReleaseFailure>, specs: &[Specification], value: &str) {
    let reply = send(world, on_failure, specs, value);
    assert!(!matches!(reply, Reply::Refused(_)), "{reply:?}");
    run(world, 200);
}

fn rotate(world: &mut World, value: &str) {
    let sealed = value.as_bytes().to_vec();
    world.apply(Command::PutSecret { id: ID, namespace: name("ns"), name: name("db"), sealed, key: KeyId(0), create: false });
}

fn roll_back(world: &mut World, is_release: bool) {
    if is_release {
        let (id_seed, author, note) = (DeploymentId(world.new_uuid()), String::new(), String::new());
        let rollback = RollbackRelease { target: shop(), to: None, author, note, prune: false, id_seed, rollout_deadline: None };
        request(world, ReleaseCommand::Rollback(rollback));
    } else {
        world.restart_or_rollback(current(world, "web"), Command::RollbackDeployment).unwrap();
    }
    run(world, 60);
}

/// The image of the current version, and the value that its next instance gets.
fn next_start(world: &World, label: &str) -> String {
    let version = world.deployment(current(world, label));
    let (_, value) = world.state.secret(ID).unwrap().sealed_for(&version.membership.secrets);
    format!("{} {}", version.spec.image, String::from_utf8_lossy(value))
}

const MODES: [Option<OnReleaseFailure>; 3] = [None, Some(Keep), Some(Rollback)];

#[test]
fn a_value_reaches_other_deployments_only_after_its_success() {
    for mode in MODES {
        let mut world = cluster();
        deploy(&mut world, mode, &[reader("web", "1")], "old");
        world.create(reader("other", "1"));
        deploy(&mut world, mode, &[reader("web", BAD)], "wrong");
        assert_eq!([next_start(&world, "web"), next_start(&world, "other")], ["1 old", "1 old"], "{mode:?}");
        send(&mut world, mode, &[reader("web", "2")], "new");
        assert_eq!([next_start(&world, "web"), next_start(&world, "other")], ["2 new", "1 old"], "{mode:?}");
        run(&mut world, 60);
        assert_eq!(next_start(&world, "other"), "1 new", "{mode:?}");
    }
}

#[test]
fn only_another_value_replaces_the_instances_and_a_rollback_restores_it() {
    for mode in MODES {
        let mut world = cluster();
        deploy(&mut world, mode, &[reader("web", "1")], "old");
        let first = current(&world, "web");
        deploy(&mut world, mode, &[reader("web", "1")], "old");
        assert_eq!(current(&world, "web"), first);
        deploy(&mut world, mode, &[reader("web", "1")], "new");
        assert_ne!(current(&world, "web"), first);
        roll_back(&mut world, mode.is_some());
        assert_eq!(next_start(&world, "web"), "1 old", "{mode:?}");
    }
}

#[test]
fn a_request_without_values_keeps_the_version() {
    let mut world = cluster();
    deploy(&mut world, None, &[reader("web", "1")], "old");
    let first = current(&world, "web");
    assert_eq!(world.change(reader("web", "1"), false).id, first);
    assert_eq!(next_start(&world, "web"), "1 old");
}

#[test]
fn neither_a_rollback_nor_an_old_pipeline_undoes_a_rotation() {
    for mode in MODES {
        let mut world = cluster();
        deploy(&mut world, mode, &[reader("web", "1")], "older");
        deploy(&mut world, mode, &[reader("web", "2")], "leaked");
        rotate(&mut world, "safe");
        assert_eq!(world.state.secret(ID).unwrap().history.others, []);
        for value in ["older", "leaked"] {
            let reply = send(&mut world, mode, &[reader("web", "3")], value);
            assert!(matches!(&reply, Reply::Refused(refusal) if refusal.code == RefusalCode::Conflict), "{reply:?}");
        }
        assert_eq!(next_start(&world, "web"), "2 safe");
        roll_back(&mut world, mode.is_some());
        assert_eq!(next_start(&world, "web"), "1 safe", "{mode:?}");
    }
}

#[test]
fn values_stay_only_while_a_version_or_a_release_has_them() {
    for (mode, most) in [(None, 2), (Some(Keep), 10)] {
        let mut world = cluster();
        for number in 0..15 {
            send(&mut world, mode, &[reader("web", "1")], &number.to_string());
            run(&mut world, 20);
        }
        let kept = world.state.secret(ID).unwrap().history.others.len();
        assert!((1..=most).contains(&kept), "{mode:?} keeps {kept}");
    }
}

#[test]
fn a_rollback_restores_a_value_that_no_apply_has_stored() {
    for mode in MODES {
        let mut world = cluster();
        deploy(&mut world, mode, &[reader("web", "1")], "first");
        rotate(&mut world, "by hand");
        deploy(&mut world, mode, &[reader("web", "2")], "new");
        roll_back(&mut world, mode.is_some());
        assert_eq!(next_start(&world, "web"), "1 by hand", "{mode:?}");
    }
}
