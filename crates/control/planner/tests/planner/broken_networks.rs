//! Tests the placement on nodes whose cluster network has a problem.

use ring_state::{Bootstrap, Command, Reply, State};
use ring_types::network::{NodeNetwork, NodeTunnel};
use ring_types::{ClusterId, NetworkMode, NodeId, NodeInfo, RuntimeKind, Specification, UserId};
use uuid::Uuid;

use crate::broken_nodes::edit_info;
use crate::data_world::with_folder;
use crate::world::{World, creates, name, worker};

/// A cluster with one node in the cluster network.
fn cluster() -> (World, NodeId) {
    let mut world = World::new();
    world.state = State::default();
    let reply = world.apply(Command::Bootstrap(Bootstrap {
        cluster: ClusterId(Uuid::from_u128(1)),
        ca_certificate: "ca".into(),
        ca_key_sealed: vec![1],
        data_key_sealed: Vec::new(),
        member_name: name("c1"),
        address: "127.0.0.1:3031".into(),
        api_address: "127.0.0.1:3030".into(),
        admin: UserId(Uuid::from_u128(2)),
        admin_password_hash: "hash".into(),
    }));
    assert_eq!(reply, Reply::Done);
    let node = join(&mut world, 1);
    (world, node)
}

fn join(world: &mut World, number: u8) -> NodeId {
    let node = world.node(&format!("n{number}"), 4000, 8000, &[]);
    let tunnel = Some(NodeTunnel { public_key: [number; 32], port: 3032, endpoints: Vec::new(), mtu: 1420 });
    let network = NodeNetwork { tunnel, runtimes: vec![RuntimeKind::Docker], ..NodeNetwork::default() };
    edit_info(world, node, |info| info.network = Some(Box::new(network)));
    assert!(world.state.node(node).unwrap().block.is_some());
    node
}

fn network(info: &mut NodeInfo) -> &mut NodeNetwork {
    info.network.as_mut().unwrap()
}

fn break_filter(info: &mut NodeInfo) {
    network(info).problem = Some("cannot set the packet filter".to_owned());
}

fn add_overlap(info: &mut NodeInfo) {
    network(info).host_networks = vec!["10.57.0.0/24".parse().unwrap()];
}

#[test]
fn instances_wait_for_a_node_with_a_working_network() {
    for fault in [break_filter, add_overlap] {
        let (mut world, broken) = cluster();
        let id = world.create(worker("web", 2));
        let outdated = world.plan_all();
        assert_eq!(creates(&outdated), 2);
        edit_info(&mut world, broken, fault);
        world.apply(Command::Plan { actions: outdated.actions });
        world.settle();
        assert!(world.live(id).is_empty());
        assert!(world.deployment(id).message.contains("cluster network broken on 1 node"));
        let working = join(&mut world, 2);
        world.settle();
        assert_eq!(world.live(id).iter().filter(|one| one.node == working && one.network_address.is_some()).count(), 2);
    }
}

#[test]
fn an_update_keeps_the_old_instance_until_the_repair() {
    let (mut world, node) = cluster();
    world.create(with_folder(1, "v1"));
    world.run_for(5);
    edit_info(&mut world, node, break_filter);
    let update = world.create(with_folder(1, "v2"));
    assert_eq!(world.run_for(10), 1);
    edit_info(&mut world, node, |info| network(info).problem = None);
    world.run_for(20);
    assert!(world.live(update)[0].network_address.is_some());
}

#[test]
fn instances_that_need_no_address_use_a_broken_node() {
    let (mut world, node) = cluster();
    edit_info(&mut world, node, break_filter);
    let inside = world.create(worker("inside", 1));
    let outside = world.create(Specification { namespace: name("outside"), ..worker("outside", 1) });
    let host = world.create(Specification { network: NetworkMode::Host, ..worker("host", 1) });
    world.apply(Command::SetNamespaceNetwork { name: name("outside"), enabled: false });
    world.settle();
    assert_eq!([inside, outside, host].map(|id| world.live(id).len()), [0, 1, 1]);
}

#[test]
fn nodes_outside_the_network_run_instances_without_an_address() {
    let check = |edit: fn(&mut NodeInfo)| {
        let (mut world, node) = cluster();
        edit_info(&mut world, node, break_filter);
        edit_info(&mut world, node, edit);
        let id = world.create(worker("web", 1));
        world.settle();
        assert_eq!(world.live(id)[0].network_address, None);
    };
    check(|info| *network(info) = NodeNetwork::unavailable("disabled"));
    check(|info| network(info).runtimes.clear());
    check(|info| info.network = None);
}
