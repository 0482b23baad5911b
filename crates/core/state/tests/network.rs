//! Addresses and views of the cluster network.

use std::collections::BTreeSet;

use crate::common::{World, deployment_id, instance_id, name, node_id, worker};
use proptest::prelude::*;
use ring_state::{Action, Command, NetworkSnapshot, NodeUpdate, Reply, State};
use ring_types::network::{AddressPlan, NetworkView, NodeNetwork, NodeTunnel, subnet_of};
use ring_types::{ExitOutcome, Goal, InstanceState, NetworkMode, NodeInfo, RuntimeKind, Span, Specification, StopCause};

fn join(world: &mut World, n: u128, key: u8, host_network: &str) {
    let node = world.node(n);
    let network = NodeNetwork {
        problem: None,
        tunnel: Some(NodeTunnel { public_key: [key; 32], port: 3032, endpoints: Vec::new(), mtu: 1420 }),
        runtimes: vec![RuntimeKind::Process],
        host_networks: vec![host_network.parse().unwrap()],
        ..NodeNetwork::default()
    };
    let known = world.state.node(node).unwrap().clone();
    let info = NodeInfo { network: Some(Box::new(network)), ..known.info.clone() };
    world.run(Command::RegisterNode { node, boot: known.boot, info });
}

fn cluster() -> World {
    let mut world = World::new();
    (1..=3).for_each(|n| join(&mut world, n, n as u8, "10.0.0.0/8"));
    world
}

fn service(namespace: &str, label: &str, allow_from: &[&str]) -> Specification {
    Specification { namespace: name(namespace), allow_from: allow_from.iter().map(|&a| a.into()).collect(), ..worker(label, 1) }
}

/// Runs deployment `n` with instance `n`.
fn start(world: &mut World, n: u128, node: u128, spec: Specification) {
    world.apply(n, spec);
    world.create(n, deployment_id(n), node_id(node));
    world.claim(node_id(node), 1, n);
    world.report(node_id(node), n, InstanceState::Running, None);
}

fn view(state: &State, node: u128) -> NetworkView {
    let mut view = NetworkView::default();
    view.apply(state.network_snapshot(node_id(node)).complete());
    view
}

fn ready(world: &World, node: u128) -> Vec<String> {
    let names: BTreeSet<_> =
        view(&world.state, node).endpoints.values().filter(|e| e.ready).map(|e| e.service.to_string()).collect();
    names.into_iter().collect()
}

#[test]
fn only_nodes_without_a_conflict_become_peers() {
    let mut world = World::new();
    join(&mut world, 1, 1, "10.56.0.0/20");
    join(&mut world, 2, 2, "10.26.0.0/24");
    join(&mut world, 3, 1, "192.168.0.0/24");
    join(&mut world, 4, 4, "192.168.0.0/24");
    let problem = |n| world.state.network_problem(world.state.node(node_id(n)).unwrap()).unwrap();
    assert!(problem(2).starts_with("the range 10.24.0.0/13 overlaps 10.26.0.0/24"));
    assert!(problem(3).starts_with("node 'n1' has the same tunnel key"));
    let blocks = |world: &World| view(&world.state, 1).peers.values().map(|peer| peer.block.to_string()).collect::<Vec<_>>();
    assert_eq!(blocks(&world), ["10.24.0.0/21", "10.24.8.0/21"]);
    world.run(Command::RemoveNode { node: node_id(4) });
    assert_eq!(blocks(&world), ["10.24.0.0/21"]);
}

#[test]
fn a_host_of_a_restored_copy_is_no_peer_before_its_admission() {
    let mut world = cluster();
    world.run(Command::BeginGeneration(crate::rosters::restore()));
    world.run(Command::UpdateNode(NodeUpdate { admit: true, ..NodeUpdate::new(node_id(1)) }));
    assert_eq!(view(&world.state, 1).peers.values().map(|peer| peer.node).collect::<Vec<_>>(), [node_id(1)]);
}

#[test]
fn a_node_receives_only_what_its_namespaces_may_use() {
    let mut world = cluster();
    start(&mut world, 1, 1, service("a", "api", &["b"]));
    start(&mut world, 2, 1, service("a", "db", &[]));
    start(&mut world, 3, 2, service("b", "web", &[]));
    start(&mut world, 4, 3, service("c", "other", &[]));
    assert_eq!([1, 2, 3].map(|node| ready(&world, node)), [vec!["api", "db"], vec!["api", "web"], vec!["other"]]);
    assert_eq!([1, 2, 3].map(|node| view(&world.state, node).subnets.len()), [2, 1, 1]);

    world.plan(vec![Action::SetGoal { instance: instance_id(1), goal: Goal::Stop, cause: Some(StopCause::ScaledDown) }]);
    assert_eq!(ready(&world, 2), ["web"]);
    assert_eq!(world.instance(1).shutdown_delay(&worker("api", 1)), Span::seconds(2));
}

#[test]
fn a_full_subnet_gets_a_second_one_and_a_full_block_gives_no_address() {
    let mut world = cluster();
    (1..=27).for_each(|n| start(&mut world, n, 1, worker(&format!("w{n}"), 1)));
    assert_eq!((view(&world.state, 1).subnets.len(), view(&world.state, 1).endpoints.len()), (2, 27));
    (101..=162).for_each(|n| start(&mut world, n, 1, service(&format!("n{n}"), "w", &[])));
    assert!(world.instance(161).network_address.is_some() && world.instance(162).network_address.is_none());
    start(&mut world, 200, 2, Specification { network: NetworkMode::Host, ..worker("host", 1) });
    assert_eq!(world.instance(200).network_address, None);
}

#[test]
fn namespaces_join_one_at_a_time_and_keep_virtual_ips_across_updates() {
    let mut world = cluster();
    world.run(Command::ConfigureNetwork { enabled: false, plan: None });
    start(&mut world, 1, 1, service("a", "api", &[]));
    start(&mut world, 2, 1, service("b", "api", &[]));
    assert_eq!(view(&world.state, 1), NetworkView::default());
    world.run(Command::SetNamespaceNetwork { name: name("a"), enabled: true });
    world.apply(3, Specification { command: vec!["next".to_owned()], ..service("a", "api", &[]) });
    let [old, other, new] = [1, 2, 3].map(|n| world.state.deployment(deployment_id(n)).unwrap().virtual_ip);
    assert!(old.is_some() && other.is_none() && new == old);
}

#[test]
fn the_network_and_its_range_stay_while_an_instance_uses_them() {
    let mut world = cluster();
    start(&mut world, 1, 1, worker("api", 1));
    let plan = AddressPlan { range: "172.20.0.0/16".parse().unwrap(), node_prefix: 22 };
    let change = Command::ConfigureNetwork { enabled: true, plan: Some(plan) };
    assert!(matches!(world.run(change.clone()), Reply::Refused(_)));
    world.run(Command::ConfigureNetwork { enabled: false, plan: None });
    assert_eq!(ready(&world, 1), ["api"]);
    world.report(node_id(1), 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert_eq!(view(&world.state, 1).local, None);
    assert_eq!(world.run(change), Reply::Done);
    assert_eq!(view(&world.state, 1).local.unwrap().block.to_string(), "172.20.0.0/22");
    assert!(plan.service_range().contains(&world.state.deployment(deployment_id(1)).unwrap().virtual_ip.unwrap()));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn updates_and_stored_rows_give_the_same_view(steps in prop::collection::vec((0..6_usize, 0..60_u128), 150)) {
        let (mut world, mut sent, mut received) = (cluster(), NetworkSnapshot::default(), NetworkView::default());
        for (step, n) in steps {
            let node = n % 2 + 1;
            match step {
                0..3 if world.state.deployment(deployment_id(n)).is_none() => {
                    let allowed: &[&str] = if n % 7 == 0 { &["a"] } else { &[] };
                    start(&mut world, n, node, service(["a", "a", "b"][step], &format!("w{n}"), allowed));
                }
                3 => world.report(node_id(node), n, InstanceState::Removed, Some(ExitOutcome::Code(0))),
                4 => drop(world.run(Command::DeleteDeployments { ids: vec![deployment_id(n)] })),
                _ => drop(world.plan(vec![
                    Action::ForgetInstance { instance: instance_id(n) },
                    Action::ForgetDeployment { deployment: deployment_id(n) },
                ])),
            }
            let current = world.state.network_snapshot(node_id(1));
            current.changes_since(&sent).into_iter().for_each(|update| received.apply(update));
            sent = current;
            prop_assert_eq!(&received, &view(&world.state, 1));
        }
        prop_assert_eq!(&received, &view(&State::from_rows(world.state.revision(), world.state.rows()).unwrap(), 1));
        for instance in world.state.instances_on(node_id(1)).filter(|instance| instance.uses_resources()) {
            let endpoint = &received.endpoints[&instance.network_address.unwrap()];
            prop_assert_eq!(endpoint.instance, instance.id);
            prop_assert_eq!(&received.subnets[&subnet_of(endpoint.address)].namespace, &endpoint.namespace);
        }
    }
}
