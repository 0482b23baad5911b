//! Tests nodes whose program has another format than the cluster.

use std::sync::Arc;

use ring_planner::transfers::{check_destination, next_transfers};
use ring_state::{Action, Cause, Command, Instance, MigrationRequest, Phase, Rebalance, Reply};
use ring_types::{DataFormat, DeploymentStatus, ExitOutcome, InstanceId, NodeId, NodeInfo, NodeStatus, Span, Specification};

use crate::affected::changed;
use crate::volume_world::{assert_refused, single};
use crate::world::{World, gated, job};

const OLDER: DataFormat = DataFormat(DataFormat::CURRENT.0 - 1);
const NEWER: DataFormat = DataFormat(DataFormat::CURRENT.0 + 1);

impl World {
    fn set_format(&mut self, node: NodeId, format: DataFormat) {
        let known = self.state.node(node).unwrap().clone();
        self.apply(Command::RegisterNode { node, boot: known.boot, info: NodeInfo { format, ..known.info.clone() } });
    }

    fn set_all_formats(&mut self, format: DataFormat) {
        for node in self.state.nodes().map(|node| node.id).collect::<Vec<_>>() {
            self.set_format(node, format);
        }
    }

    fn all_instances(&self) -> Vec<Arc<Instance>> {
        self.state.instances().cloned().collect()
    }
}

#[test]
fn a_paused_node_gets_no_instance_until_its_upgrade() {
    for format in [OLDER, NEWER] {
        let mut world = World::with_nodes(1);
        world.set_all_formats(format);
        let id = world.create(gated("db", 1, "v1"));
        world.settle();
        assert!(world.live(id).is_empty());
        assert!(world.message().contains("another format on 1 node (run `ring host upgrade`)"), "{}", world.message());
        assert!(world.deployment(id).is_in_phase(Phase::Progressing), "an upgrade in progress fails no wait");

        changed(&mut world, |world| world.set_all_formats(DataFormat::CURRENT));
        world.settle();
        assert_eq!(world.live(id).len(), 1);
    }
}

#[test]
fn the_state_skips_a_placement_from_before_the_pause() {
    let mut world = World::with_nodes(1);
    let (deployment, node) = (world.create(job("j")), world.node_named("n0"));
    world.set_format(node, OLDER);
    let id = InstanceId(world.new_uuid());
    let create = Action::CreateInstance { id, deployment, slot: 0, attempt: 1, node, restart: false, hold: false };
    assert_eq!(world.apply(Command::Plan { actions: vec![create] }), Reply::Planned { skipped: 1 });
}

#[test]
fn paused_nodes_keep_their_instances() {
    let everywhere = Specification { every_node: true, ..gated("db", 1, "v1") };
    for spec in [gated("db", 2, "v1"), everywhere] {
        let mut world = World::running(spec, 2);
        world.run_for(10);
        let before = world.all_instances();
        world.set_all_formats(OLDER);
        world.run_for(600);
        assert_eq!(world.all_instances(), before);
        let shown = world.deployment(world.db());
        assert_eq!((shown.status, shown.verdict().cause), (DeploymentStatus::Running, Some(Cause::NodeUnreachable)));

        world.set_all_formats(DataFormat::CURRENT);
        world.run_for(1);
        assert_eq!(world.all_instances(), before);
        assert!(world.deployment(world.db()).is_in_phase(Phase::Done));
    }
}

#[test]
fn a_job_on_a_paused_node_runs_once_and_reports_after_the_upgrade() {
    let mut world = World::with_nodes(2);
    let id = world.create(Specification { retries: 2, ..job("j") });
    world.settle();
    world.run_all(id);
    let attempt = world.live(id)[0].clone();
    world.set_format(attempt.node, OLDER);
    world.run_for(600);
    world.set_format(attempt.node, DataFormat::CURRENT);
    world.end(attempt.id, ExitOutcome::Code(0));
    world.settle();
    assert_eq!((world.deployment(id).status, world.instances(id).len()), (DeploymentStatus::Completed, 1));
}

#[test]
fn a_drain_waits_for_the_upgrade() {
    let mut world = World::running(gated("db", 1, "v1"), 2);
    let before = world.all_instances();
    let node = before[0].node;
    world.set_format(node, OLDER);
    world.drain_within(node, 10);
    world.run_for(60);
    assert_eq!(world.all_instances(), before);

    world.set_format(node, DataFormat::CURRENT);
    world.run_for(20);
    assert_eq!(world.live(world.db()).iter().map(|one| one.node == node).collect::<Vec<_>>(), [false]);
}

#[test]
fn a_rebalance_moves_nothing_from_a_paused_node() {
    let mut world = World::running(gated("db", 1, "v1"), 2);
    let instance = world.all_instances()[0].clone();
    let moves = vec![MigrationRequest { instance: instance.id, to: world.idle_node() }];
    assert_eq!(world.apply(Command::Rebalance(Rebalance { moves, within: Span::seconds(600) })), Reply::Planned { skipped: 0 });
    world.set_format(instance.node, OLDER);
    world.run_for(60);
    let left = world.all_instances();
    assert_eq!((left.len(), left[0].id, left[0].moving.is_some()), (1, instance.id, false));
}

#[test]
fn a_silent_paused_node_is_lost_as_any_other() {
    let mut world = World::running(gated("db", 1, "v1"), 2);
    let node = world.all_instances()[0].node;
    world.set_format(node, OLDER);
    world.set_node(node, NodeStatus::Lost);
    world.run_for(10);
    assert_eq!(world.live(world.db()).iter().map(|one| one.node == node).collect::<Vec<_>>(), [false]);
}

#[test]
fn a_transfer_waits_for_a_paused_node_unless_it_is_lost() {
    let mut world = World::running(single(&["data"]), 2);
    let (source, to) = (world.holder("data"), world.idle_node());
    let id = world.start_move("data", to).unwrap();
    let may_begin = |world: &World| next_transfers(&world.state, world.now).len() == 1;
    for node in [source, to] {
        world.set_format(node, OLDER);
        assert!(!may_begin(&world));
        world.set_format(node, DataFormat::CURRENT);
        assert!(may_begin(&world));
    }
    world.set_format(to, OLDER);
    assert_refused(check_destination(&world.state, &world.transfer(id)), "ring host upgrade");
    world.set_node(to, NodeStatus::Lost);
    assert!(may_begin(&world), "the transfer fails at its first step");
}
