//! Tests that all instances of a deployment use the same image digest.

use crate::common;
use crate::common::{World, instance_id};
use ring_state::{Action, Command, InstanceReport};
use ring_types::{ClusterVersion, Epoch, InstanceState, NodeId};

/// Two claimed instances of one deployment on two nodes.
fn world(level: ClusterVersion) -> (World, [NodeId; 2]) {
    let mut world = World::new();
    if level < ring_state::SUPPORTED_VERSION {
        world = below(world, level);
    }
    let nodes = [world.node(1), world.node(2)];
    let (deployment, _) = world.apply(1, common::worker("w", 2));
    for (slot, node) in (0..).zip(nodes) {
        let id = instance_id(u128::from(slot) + 1);
        let create = Action::CreateInstance { id, deployment, slot, attempt: 1, node, restart: false, hold: false };
        assert_eq!(world.plan(vec![create]), 0);
        assert!(world.claim(node, 1, u128::from(slot) + 1));
    }
    (world, nodes)
}

/// The same cluster at an older version.
fn below(mut world: World, level: ClusterVersion) -> World {
    let rows = world.state.rows().filter(|row| !matches!(row, ring_state::Row::Level(_)));
    let row = ring_state::Row::Level(ring_state::ClusterVersionRow { level });
    world.state = ring_state::State::from_rows(world.state.revision(), rows.chain([row])).unwrap();
    world
}

fn reports(world: &mut World, node: NodeId, instance: u128, state: InstanceState, digest: &str) {
    let report = InstanceReport { image_digest: Some(digest.to_owned()), ..InstanceReport::new(instance_id(instance), state) };
    world.run(Command::Report { node, epoch: Some(Epoch(1)), reports: vec![report] });
}

fn recorded(world: &World) -> Option<&str> {
    world.state.deployment(common::deployment_id(1)).unwrap().image_digest.as_deref()
}

#[test]
fn the_first_digest_that_a_waiting_instance_reports_stays() {
    let (mut world, [one, two]) = world(ring_state::SUPPORTED_VERSION);
    reports(&mut world, one, 1, InstanceState::Preparing, "sha256:a");
    reports(&mut world, two, 2, InstanceState::Preparing, "sha256:b");
    reports(&mut world, two, 2, InstanceState::Running, "sha256:b");
    assert_eq!(recorded(&world), Some("sha256:a"));
    assert_eq!(world.state.pinned_image_digest(common::deployment_id(1)), Some("sha256:a"));
    assert_eq!(world.instance(2).image_digest.as_deref(), Some("sha256:b"), "the instance has its own digest");
}

#[test]
fn the_id_of_a_locally_built_image_is_not_shared() {
    let (mut world, [one, _]) = world(ring_state::SUPPORTED_VERSION);
    reports(&mut world, one, 1, InstanceState::Running, "sha256:id");
    assert_eq!(recorded(&world), None);
}

#[test]
fn below_version_4_the_latest_digest_is_recorded_but_not_enforced() {
    let (mut world, [one, two]) = world(ClusterVersion(3));
    reports(&mut world, one, 1, InstanceState::Running, "sha256:a");
    reports(&mut world, two, 2, InstanceState::Running, "sha256:b");
    assert_eq!(recorded(&world), Some("sha256:b"));
    assert_eq!(world.state.pinned_image_digest(common::deployment_id(1)), None);
    world.run(Command::RaiseLevel { level: ClusterVersion(4) });
    assert_eq!(world.state.pinned_image_digest(common::deployment_id(1)), Some("sha256:b"));
}
