//! Tests workers with `replicas: all`.

use std::collections::BTreeSet;

use ring_state::{Command, NodeUpdate, may_start};
use ring_types::{Constraint, DeploymentStatus, ExitOutcome, NetworkMode, NodeStatus, Reason, RestartOn, Specification};

use crate::affected::changed;
use crate::data_world::with_folder;
use crate::groups::{on, with_port};
use crate::volume_world::assert_refused;
use crate::world::{World, creates, gated, job, name, needs};

fn everywhere(image: &str) -> Specification {
    let mut spec = Specification { every_node: true, network: NetworkMode::Host, ..needs(gated("db", 1, image), 1000, 1) };
    spec.placement.constraints = vec![Constraint { label: "role".into(), value: "edge".into(), equal: false }];
    spec
}

impl World {
    /// Runs for this time, and returns the image of `db` on each node. Checks that no node ever has two instances.
    fn images_after(&mut self, seconds: u64) -> String {
        let mut images = Vec::new();
        for _ in 0..seconds {
            self.run_for(1);
            let image = |node| {
                let all = self.state.instances_on(node).filter(|i| may_start(i)).map(|i| self.deployment(i.deployment));
                let found: Vec<_> = all.filter(|d| d.spec.name.as_str() == "db").collect();
                assert!(found.len() <= 1);
                found.first().map_or_else(|| "-".to_owned(), |d| d.spec.image.clone())
            };
            images = self.state.nodes().map(|node| image(node.id)).collect();
        }
        images.join(" ")
    }

    fn set_role(&mut self, node: &str, role: &str) {
        let labels = Some([("role".to_owned(), role.to_owned())].into());
        self.apply(Command::UpdateNode(NodeUpdate { labels, ..NodeUpdate::new(self.node_named(node)) }));
    }

    fn join(&mut self, label: &str) {
        self.node(label, 4000, 8000, &[]);
    }
}

#[test]
fn the_instances_follow_joins_labels_and_losses() {
    let mut world = World::running(everywhere("v1"), 2);
    changed(&mut world, |world| world.join("n2"));
    assert_eq!(world.deployment(world.db()).desired_replicas(), 3);
    assert_eq!(world.images_after(3), "v1 v1 v1");
    changed(&mut world, |world| world.set_role("n0", "edge"));
    world.set_node(world.node_named("n1"), NodeStatus::Lost);
    assert_eq!((world.images_after(5).as_str(), world.message().as_str()), ("- - v1", ""));
    world.register(world.node_named("n1"), 4000, 8000);
    assert_eq!(world.images_after(5), "- v1 v1");
    assert_eq!(ring_planner::rebalance(&world.state), []);
    assert_refused(world.attempt(Command::ScaleDeployment { id: world.db(), replicas: 2 }), "replicas: all");
}

#[test]
fn the_worker_gets_the_capacity_of_a_new_node_first() {
    let mut world = World::running(on(&["n1"], needs(gated("large", 1, "v1"), 4000, 1)), 1);
    world.create(everywhere("v1"));
    world.join("n1");
    assert_eq!(world.images_after(3), "v1 v1");
}

#[test]
fn a_cordoned_node_restarts_and_updates_its_instance_but_gets_no_new_worker() {
    let mut world = World::running(everywhere("v1"), 2);
    world.set_schedulable(world.slots()[&0].node, false);
    world.end(world.slots()[&0].id, ExitOutcome::Code(1));
    assert_eq!(world.images_after(5), "v1 v1");
    world.create(everywhere("v2"));
    let other = world.create(Specification { name: name("other"), ..everywhere("v1") });
    assert_eq!((world.images_after(15).as_str(), world.live(other).len()), ("v2 v2", 1));
}

#[test]
fn a_drain_stops_the_instance_last() {
    let mut world = World::running(everywhere("v1"), 2);
    let task = world.create(on(&["n0"], job("task")));
    world.run_for(2);
    world.drain_within(world.node_named("n0"), 600);
    assert_eq!(world.images_after(10), "v1 v1");
    world.end(world.slots()[&0].id, ExitOutcome::Code(1));
    world.set_schedulable(world.node_named("n0"), true);
    assert_eq!(world.images_after(5), "v1 v1");
    world.drain_within(world.node_named("n0"), 600);
    world.create(everywhere("v2"));
    assert_eq!(world.images_after(15), "v1 v2");
    changed(&mut world, |world| world.end(world.live(task)[0].id, ExitOutcome::Code(0)));
    assert_eq!(world.images_after(3), "- v2");
}

#[test]
fn an_update_goes_node_by_node_around_an_unreachable_one() {
    let mut world = World::running(everywhere("v1"), 4);
    let away = world.node_named("n0");
    world.set_node(away, NodeStatus::Unreachable);
    let new = world.create(everywhere("v2"));
    assert_eq!(world.run_for(20), 2);
    assert_eq!((world.images_after(1).as_str(), world.deployment(new).is_rolling_out()), ("v1 v2 v2 v2", false));
    world.set_node(away, NodeStatus::Ready);
    assert_eq!(world.images_after(5), "v2 v2 v2 v2");
}

#[test]
fn the_old_version_starts_on_a_new_node_only_after_the_update_has_failed() {
    let mut world = World::running(everywhere("v1"), 2);
    world.join("n2");
    let actions = world.plan_all().actions;
    world.deploy(everywhere("broken")).unwrap();
    world.apply(Command::Plan { actions });
    world.join("n3");
    assert_eq!(world.images_after(10), "v1 v1 broken -");
    assert_eq!(world.images_after(60), "v1 v1 v1 v1");
}

#[test]
fn a_full_node_delays_neither_an_update_nor_its_cancellation() {
    let mut world = World::running(on(&["n0"], needs(gated("large", 1, "v1"), 4000, 1)), 4);
    for (image, expected) in [("v1", "- v1 v1 v1"), ("v2", "- v2 v2 v2")] {
        let id = world.create(everywhere(image));
        assert_eq!((world.images_after(20).as_str(), world.deployment(id).is_rolling_out()), (expected, false));
        assert!(world.deployment(id).reason == Some(Reason::NotPlaced) && world.message().contains("insufficient cpu on 1 node"));
    }
    world.create(everywhere("v3"));
    assert!(world.images_after(9).starts_with("- v3 v3"));
    world.create(everywhere("v2"));
    assert_eq!(world.images_after(20), "- v2 v2 v2");
}

#[test]
fn an_update_that_would_leave_a_node_without_its_instance_fails() {
    let mut world = World::running(everywhere("v1"), 3);
    world.create(on(&["n0"], needs(gated("large", 1, "v1"), 3000, 1)));
    world.run_for(2);
    world.deploy(needs(everywhere("v2"), 2000, 1)).unwrap();
    assert_eq!(world.images_after(15), "v1 v2 v2");
    assert_eq!(world.images_after(70), "v1 v1 v1");
}

#[test]
fn no_matching_node_is_no_success() {
    let mut world = World::running(on(&["n1"], everywhere("v1")), 1);
    let found = world.deployment(world.db());
    assert_eq!((found.status, Reason::word(found.reason)), (DeploymentStatus::InsufficientResources, "no_matching_node"));
    changed(&mut world, |world| world.join("n1"));
    assert_eq!(world.images_after(3), "- v1");
    let new = world.create(on(&["typo"], everywhere("v2")));
    assert_eq!((world.images_after(3).as_str(), world.deployment(new).status), ("- v1", DeploymentStatus::Failed));
}

#[test]
fn data_stays_with_its_node_through_all_changes() {
    for base in [with_folder(1, "volume1"), with_port(gated("db", 1, "volume1"))] {
        let single = Specification { keep_anonymous: true, ..base };
        let all = |image: &str| Specification {
            every_node: true,
            image: image.into(),
            placement: everywhere("").placement,
            ..single.clone()
        };
        let mut world = World::running(on(&["n2"], single.clone()), 3);
        let first = world.data();
        world.create(all("volume2"));
        assert_eq!(world.images_after(15), "volume2 volume2 volume2");
        let data = world.data();
        assert_eq!(data[&0], first[&0]);
        world.set_role("n0", "edge");
        world.create(all("volume3"));
        world.run_for(15);
        world.set_role("n0", "app");
        assert_eq!((world.images_after(5).as_str(), world.data()), ("volume3 volume3 volume3", data));
        world.create(single.clone());
        assert_eq!((world.images_after(15).as_str(), world.data()), ("- - volume1", first));
    }
}

#[test]
fn a_program_that_completes_runs_once_on_each_node() {
    let mut world = World::running(Specification { restart_on: RestartOn::Failure, ..everywhere("v1") }, 1);
    world.end(world.slots()[&0].id, ExitOutcome::Code(0));
    world.drain_within(world.node_named("n0"), 0);
    world.run_for(3);
    world.set_schedulable(world.node_named("n0"), true);
    assert_eq!((world.images_after(3).as_str(), world.deployment(world.db()).status), ("-", DeploymentStatus::Completed));
    world.join("n1");
    assert_eq!(world.images_after(3), "- v1");
}

#[test]
fn one_join_of_200_nodes_writes_one_placement_for_each_of_10_workers() {
    let mut world = World::with_nodes(200);
    for number in 0..10 {
        world.create(Specification { every_node: true, ..gated(&format!("w{number}"), 1, "v1") });
    }
    world.settle();
    assert_eq!(world.state.instances().count(), 2000);
    let before = world.state.revision();
    world.join("new");
    assert_eq!((creates(&world.step()), world.step().actions.len()), (10, 0));
    let written: BTreeSet<_> = world.state.instances().filter(|i| i.version > before).map(|i| i.node).collect();
    assert_eq!(written, [world.node_named("new")].into());
}
