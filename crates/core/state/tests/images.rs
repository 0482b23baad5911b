//! Tests that all instances of a deployment use the same image digest, and that a rollback returns to it.

use crate::common;
use crate::common::{World, instance_id};
use ring_state::{Action, Command, InstanceReport, ReplaceDeployment, Reply};
use ring_types::{Epoch, InstanceState, NodeId, Specification};

/// Two claimed instances of one deployment on two nodes.
fn world() -> (World, [NodeId; 2]) {
    let mut world = World::new();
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

fn reports(world: &mut World, node: NodeId, instance: u128, state: InstanceState, digest: &str) {
    let report = InstanceReport { image_digest: Some(digest.to_owned()), ..InstanceReport::new(instance_id(instance), state) };
    world.run(Command::Report { node, epoch: Some(Epoch(1)), reports: vec![report] });
}

fn recorded(world: &World) -> Option<&str> {
    world.state.deployment(common::deployment_id(1)).unwrap().image_digest.as_deref()
}

#[test]
fn the_first_digest_that_a_waiting_instance_reports_stays() {
    let (mut world, [one, two]) = world();
    reports(&mut world, one, 1, InstanceState::Preparing, "sha256:a");
    reports(&mut world, two, 2, InstanceState::Preparing, "sha256:b");
    reports(&mut world, two, 2, InstanceState::Running, "sha256:b");
    assert_eq!(recorded(&world), Some("sha256:a"));
    assert_eq!(world.state.pinned_image_digest(common::deployment_id(1)), Some("sha256:a"));
    assert_eq!(world.instance(2).image_digest.as_deref(), Some("sha256:b"), "the instance has its own digest");
}

#[test]
fn the_id_of_a_locally_built_image_is_not_shared() {
    let (mut world, [one, _]) = world();
    reports(&mut world, one, 1, InstanceState::Running, "sha256:id");
    assert_eq!(recorded(&world), None);
}

/// A worker with the id 1, whose tag was resolved to `sha256:a`.
fn resolved() -> (World, NodeId) {
    let mut world = World::new();
    let node = world.node(1);
    world.apply(1, common::worker("w", 1));
    resolve(&mut world, node, 1, "sha256:a");
    (world, node)
}

/// Lets an instance of a deployment report a digest, and end. Both have the same number.
fn resolve(world: &mut World, node: NodeId, n: u128, digest: &str) {
    assert_eq!(world.create(n, common::deployment_id(n), node), 0);
    assert!(world.claim(node, 1, n));
    reports(world, node, n, InstanceState::Preparing, digest);
    world.report(node, n, InstanceState::Exited, Some(ring_types::ExitOutcome::Code(0)));
}

/// Replaces a deployment by one with the next number, and returns the digest that this one must run.
fn replace(world: &mut World, n: u128, command: fn(ReplaceDeployment) -> Command) -> Option<String> {
    let (id, successor) = (common::deployment_id(n), common::deployment_id(n + 1));
    let reply = world.run(command(ReplaceDeployment { id, successor, rollout_deadline: None }));
    assert!(matches!(reply, Reply::Deployments(_)), "{reply:?}");
    // Without the old version, a rolling update is complete.
    world.run(Command::DeleteDeployments { ids: vec![id] });
    world.state.pinned_image_digest(successor).map(str::to_owned)
}

#[test]
fn a_rollback_runs_the_digest_that_ran_before() {
    let (mut world, node) = resolved();
    world.apply(2, Specification { command: vec!["new".to_owned()], ..common::worker("w", 1) });
    resolve(&mut world, node, 2, "sha256:b");
    assert_eq!(replace(&mut world, 2, Command::RollbackDeployment).as_deref(), Some("sha256:a"));
    assert_eq!(replace(&mut world, 3, Command::RollbackDeployment).as_deref(), Some("sha256:b"));
}

#[test]
fn only_a_restart_that_changes_the_digest_is_a_version() {
    let (mut world, node) = resolved();
    assert_eq!(replace(&mut world, 1, Command::RestartDeployment), None, "a restart resolves the tag again");
    resolve(&mut world, node, 2, "sha256:a");
    assert_eq!(world.state.deployment(common::deployment_id(2)).unwrap().previous, None);
    replace(&mut world, 2, Command::RestartDeployment);
    resolve(&mut world, node, 3, "sha256:b");
    assert_eq!(replace(&mut world, 3, Command::RollbackDeployment).as_deref(), Some("sha256:a"));
    assert_eq!(replace(&mut world, 4, Command::RollbackDeployment).as_deref(), Some("sha256:b"));
}

#[test]
fn a_rollback_undoes_restarts_that_have_not_resolved_their_tag() {
    let (mut world, _) = resolved();
    replace(&mut world, 1, Command::RestartDeployment);
    replace(&mut world, 2, Command::RestartDeployment);
    assert_eq!(replace(&mut world, 3, Command::RollbackDeployment).as_deref(), Some("sha256:a"));
}
