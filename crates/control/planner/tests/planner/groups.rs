//! Tests that the members of a placement group run on one node.

use std::collections::BTreeSet;

use ring_state::{Command, may_run};
use ring_types::TransferPhase::{Copying, Final, Stopping, Succeeded};
use ring_types::{
    ExitOutcome, MountSpec, NodeId, NodeStatus, Permission, Port, Prerequisite, Protocol, Specification, VolumeKind,
};

use crate::affected::changed;
use crate::completion::after;
use crate::data_world::{mount, with_folder};
use crate::volume_world::{assert_refused, single};
use crate::world::{World, gated, job, name, needs};

pub(crate) fn grouped(spec: Specification) -> Specification {
    Specification { node_group: Some(name("app")), ..spec }
}

pub(crate) fn with_port(spec: Specification) -> Specification {
    Specification {
        ports: vec![Port { published: 8089, target: 80, host_ip: "0.0.0.0".into(), protocol: Protocol::Tcp }],
        ..spec
    }
}

pub(crate) fn on(nodes: &[&str], mut spec: Specification) -> Specification {
    spec.placement.nodes = nodes.iter().map(ToString::to_string).collect();
    spec
}

fn mounting(label: &str, volumes: &[&str]) -> Specification {
    Specification { name: name(label), ..single(volumes) }
}

fn reader() -> Specification {
    let folder = MountSpec { permission: Permission::ReadOnly, ..mount(VolumeKind::Bind, "/srv/db") };
    grouped(Specification { volumes: vec![folder], ..gated("reader", 1, "v1") })
}

impl World {
    pub(crate) fn node_named(&self, label: &str) -> NodeId {
        self.state.nodes().find(|node| node.name.as_str() == label).unwrap().id
    }

    /// Checks in each second that the group is not split. Returns the node of each of its instances.
    fn run_group(&mut self, specs: impl IntoIterator<Item = Specification>) -> Vec<String> {
        specs.into_iter().for_each(|spec| self.deploy(spec).unwrap());
        let mut nodes = Vec::new();
        for _ in 0..20 {
            self.run_for(1);
            let members =
                self.state.instances().filter(|i| may_run(i) && self.deployment(i.deployment).spec.node_group.is_some());
            nodes = members.map(|i| self.state.node(i.node).unwrap().name.to_string()).collect();
            assert!(nodes.iter().collect::<BTreeSet<_>>().len() <= 1, "{nodes:?}");
        }
        nodes
    }
}

#[test]
fn the_first_member_gets_a_node_that_suits_the_later_ones() {
    let mut world = World::with_nodes(4);
    world.run_group([on(&["n0"], with_port(gated("port", 1, "v1"))), on(&["n1"], needs(gated("load", 1, "v1"), 1500, 1))]);
    world.run_group([on(&["n3"], needs(gated("busy", 4, "v1"), 1, 1000))]);
    let later = |spec| grouped(after("db", Prerequisite::Running, spec));
    let specs = [
        grouped(needs(gated("db", 1, "v1"), 1000, 1)),
        later(needs(gated("app", 2, "v1"), 1000, 1)),
        later(with_port(gated("proxy", 1, "v1"))),
        later(on(&["n0", "n1", "n3"], job("migrate"))),
    ];
    assert_eq!(world.run_group(specs), ["n3"; 5]);
}

#[test]
fn a_group_without_a_common_node_binds_no_data_and_names_the_member() {
    let mut world = World::with_nodes(2);
    assert!(world.run_group([grouped(single(&["data"])), grouped(on(&["n9"], gated("web", 1, "v1")))]).is_empty());
    assert!(world.message().contains("placement group 'app' needs a node that also suits 'web'"), "{}", world.message());
    changed(&mut world, |world| world.deploy(grouped(on(&["n1"], gated("web", 1, "v1")))).unwrap());
    assert_eq!(world.run_group([]), ["n1"; 2]);
}

#[test]
fn shared_volumes_connect_a_group_with_other_deployments() {
    let mut world = World::running(on(&["n2"], mounting("far", &["z"])), 3);
    let specs =
        [grouped(gated("web", 1, "v1")), grouped(mounting("a", &["x"])), mounting("b", &["x", "y"]), mounting("c", &["y", "z"])];
    assert_eq!(world.run_group(specs), ["n2"; 2]);
    assert_eq!(world.state.usage(world.node_named("n2")).instances, 5);
}

#[test]
fn a_group_without_data_stays_together_through_an_update_a_drain_and_a_loss() {
    let mut world = World::with_nodes(3);
    let version = |image| [grouped(gated("db", 2, image)), grouped(with_port(gated("web", 1, image)))];
    assert_eq!(world.run_group(version("v1")), ["n0"; 3]);
    assert_eq!((world.run_group(version("v2")), world.state.deployments().count()), (vec!["n0".to_owned(); 3], 2));
    assert_eq!(ring_planner::rebalance(&world.state), []);
    world.drain_within(world.node_named("n0"), 600);
    assert_eq!(world.run_group([]), ["n1"; 3]);
    world.set_node(world.node_named("n1"), NodeStatus::Lost);
    assert_eq!(world.run_group([]), ["n2"; 3]);
    world.drain_within(world.node_named("n2"), 600);
    assert_eq!(world.run_group([]), ["n2"; 3], "without another node, it runs until the deadline");
}

#[test]
fn a_drain_waits_for_the_job_of_a_group() {
    let mut world = World::with_nodes(2);
    let task = world.create(grouped(job("task")));
    world.run_group([grouped(gated("db", 1, "v1"))]);
    world.drain_within(world.node_named("n0"), 600);
    assert_eq!(world.run_group([]), ["n0"; 2]);
    changed(&mut world, |world| world.end(world.live(task)[0].id, ExitOutcome::Code(0)));
    assert_eq!(world.run_group([]), ["n1"]);
}

#[test]
fn a_reader_follows_the_folder_of_its_writer_and_waits_for_it() {
    let mut world = World::running(on(&["n1"], with_folder(1, "v1")), 3);
    assert_eq!(world.run_group([reader()]), ["n0"]);
    assert_eq!(world.run_group([grouped(with_folder(1, "v1"))]), ["n1"; 2]);
    world.set_node(world.node_named("n1"), NodeStatus::Lost);
    assert!(world.run_group([]).is_empty());
    let message = &world.state.deployment_named(&name("ns"), &name("reader")).unwrap().message;
    assert!(message.contains("placement group 'app' has the data of 'db' on n1"), "{message}");
    changed(&mut world, |world| world.start_empty(None).unwrap());
    assert_eq!(world.run_group([]), ["n0"; 2]);
}

#[test]
fn a_member_with_data_on_another_node_keeps_its_old_version() {
    let mut world = World::running(on(&["n1"], with_folder(1, "v1")), 2);
    let old = world.db();
    world.run_group([grouped(mounting("files", &["x"]))]);
    assert_eq!(world.run_group([grouped(with_folder(1, "v1"))]), ["n0"]);
    assert!(world.message().contains("data of 'files' on n0, slot 0 has its data on n1"), "{}", world.message());
    assert_eq!(world.state.serving_count(&world.deployment(old)), 1);
}

#[test]
fn a_move_takes_all_volumes_and_members_along_but_no_folder() {
    let mut world = World::with_nodes(2);
    world.run_group([grouped(mounting("a", &["x"])), grouped(mounting("b", &["y"])), grouped(gated("web", 1, "v1"))]);
    let id = world.start_move("x", world.node_named("n1")).unwrap();
    assert_eq!(ring_planner::transfers::check_destination(&world.state, &world.transfer(id)), Ok(()));
    world.pass(id, &[Copying, Stopping, Final, Succeeded]);
    assert_eq!(world.run_group([grouped(with_folder(1, "v1"))]), ["n1"; 4]);
    assert_refused(world.start_move("x", world.node_named("n0")), "/srv/db");
}

#[test]
fn a_late_plan_cannot_split_a_group() {
    let mut world = World::with_nodes(2);
    world.create(grouped(gated("db", 1, "v1")));
    let actions = world.plan_all().actions;
    let web = world.create(grouped(on(&["n1"], gated("web", 1, "v1"))));
    let first = world.plan(&[web].into()).actions;
    world.apply(Command::Plan { actions: [first, actions].concat() });
    assert_eq!(world.run_group([]), ["n1"; 2]);
}
