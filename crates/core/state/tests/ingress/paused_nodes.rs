//! Changes that a node with another data format could not follow.

use std::sync::Arc;

use ring_state::{
    ApplyDeployment, Command, Explanation, IngressCommand, MigrationRequest, NodeUpdate, Rebalance, RefusalReason, Reply,
};
use ring_types::{DataFormat, InstanceState, KeyId, NodeInfo, SecretId, Span, Specification};
use uuid::Uuid;

use super::{cluster, route, web, with_secret};
use crate::common::{World, deployment_id, instance_id, job, name, node_id, worker};

const OLDER: DataFormat = DataFormat(DataFormat::CURRENT.0 - 1);

fn set_format(world: &mut World, node: u128, format: DataFormat) {
    let known = world.state.node(node_id(node)).unwrap().clone();
    world.run(Command::RegisterNode { node: known.id, boot: known.boot, info: NodeInfo { format, ..known.info.clone() } });
}

/// The node that a refusal asks to upgrade. None if the command is accepted.
fn blocking_node(world: &mut World, command: Command) -> Option<String> {
    let before = world.state.deployments().count();
    let Reply::Refused(refusal) = world.run(command) else { return None };
    assert_eq!(world.state.deployments().count(), before);
    let Explanation::Reason(reason) = &refusal.explanation else { panic!("{refusal}") };
    match &**reason {
        RefusalReason::DeployNeedsUpgrade { node, .. }
        | RefusalReason::SecretNeedsUpgrade { node, .. }
        | RefusalReason::SettingNeedsUpgrade { node } => Some(node.clone()),
        _ => panic!("{refusal}"),
    }
}

fn apply(n: u128, spec: Specification) -> Command {
    Command::apply_deployments(vec![ApplyDeployment::new(deployment_id(n), Arc::new(spec))])
}

fn name_of(world: &World, node: u128) -> Option<String> {
    world.state.node(node_id(node)).map(|node| node.name.to_string())
}

#[test]
fn routes_change_only_when_each_connected_ingress_node_can_follow() {
    let mut world = cluster();
    let site = || web("default", "site", vec![route("/")]);
    world.apply(1, site());
    set_format(&mut world, 1, OLDER);
    let ingress = name_of(&world, 1);
    for spec in [Specification { image: "new".into(), ..site() }, web("default", "site", Vec::new())] {
        assert_eq!(blocking_node(&mut world, apply(2, spec)), ingress);
    }
    let other = || web("default", "other", vec![route("/other")]);
    assert_eq!(blocking_node(&mut world, apply(2, other())), ingress);
    for (n, spec) in [(3, site()), (4, job("migration")), (5, worker("internal", 1))] {
        assert_eq!(blocking_node(&mut world, apply(n, spec)), None);
    }

    set_format(&mut world, 1, DataFormat::CURRENT);
    assert_eq!(blocking_node(&mut world, apply(6, other())), None);
}

#[test]
fn the_instances_of_a_route_stay_while_an_ingress_node_is_paused() {
    let mut world = cluster();
    let (id, _) = world.apply(1, web("default", "site", vec![route("/")]));
    world.create(1, id, node_id(2));
    let epoch = world.state.node(node_id(2)).unwrap().epoch;
    assert!(world.claim(node_id(2), epoch.0, 1));
    world.report(node_id(2), 1, InstanceState::Running, None);
    set_format(&mut world, 1, OLDER);

    let drain = |shutdown| Command::UpdateNode(NodeUpdate { drain: Some(Span(1000)), shutdown, ..NodeUpdate::new(node_id(2)) });
    let moves = vec![MigrationRequest { instance: instance_id(1), to: node_id(1) }];
    for command in [
        drain(false),
        Command::Rebalance(Rebalance { moves, within: Span(1000) }),
        Command::StopDeployment { id },
        Command::DeleteDeployments { ids: vec![id] },
    ] {
        assert_eq!(blocking_node(&mut world, command.clone()), name_of(&world, 1), "{command:?}");
    }
    assert_eq!(blocking_node(&mut world, drain(true)), None);
}

#[test]
fn a_paused_node_keeps_its_ingress_role() {
    let mut world = cluster();
    set_format(&mut world, 1, OLDER);
    let role = |node, enabled| Command::Ingress(IngressCommand::SetRole { node: node_id(node), enabled });
    assert_eq!(blocking_node(&mut world, role(1, false)), name_of(&world, 1));
    assert_eq!(blocking_node(&mut world, role(1, true)), None);
    assert_eq!(blocking_node(&mut world, role(2, true)), None);
}

#[test]
fn a_node_that_is_down_blocks_nothing() {
    let mut world = cluster();
    set_format(&mut world, 1, OLDER);
    let epoch = world.state.node(node_id(1)).unwrap().epoch;
    world.lose_node(node_id(1), epoch.0);
    assert_eq!(blocking_node(&mut world, apply(1, web("default", "site", vec![route("/")]))), None);
}

#[test]
fn no_worker_changes_while_a_paused_node_has_an_instance() {
    let mut world = cluster();
    let (client, _) = world.apply(1, web("shop", "client", Vec::new()));
    world.apply(2, web("shop", "db", Vec::new()));
    world.apply(3, web("blog", "db", Vec::new()));
    world.create(1, client, node_id(2));
    let epoch = world.state.node(node_id(2)).unwrap().epoch;
    assert!(world.claim(node_id(2), epoch.0, 1));
    world.report(node_id(2), 1, InstanceState::Running, None);
    set_format(&mut world, 2, OLDER);

    let changed = |namespace, label| Specification { image: "new".into(), ..web(namespace, label, Vec::new()) };
    let paused = name_of(&world, 2);
    assert_eq!(blocking_node(&mut world, apply(4, changed("shop", "client"))), paused);
    assert_eq!(blocking_node(&mut world, apply(4, changed("shop", "db"))), paused);
    assert_eq!(blocking_node(&mut world, apply(4, changed("blog", "db"))), paused);
    assert_eq!(blocking_node(&mut world, apply(4, changed("shop", "new"))), paused);
    assert_eq!(blocking_node(&mut world, apply(4, job("migration"))), None);
}

#[test]
fn a_secret_of_a_route_keeps_its_value_while_an_ingress_node_is_paused() {
    let put = |n, label| Command::PutSecret {
        id: SecretId(Uuid::from_u128(n)),
        namespace: name("default"),
        name: name(label),
        sealed: vec![1],
        key: KeyId(0),
        create: false,
    };
    let mut world = cluster();
    assert_eq!(blocking_node(&mut world, put(1, "pem")), None);
    world.apply(1, web("default", "site", vec![with_secret("/")]));
    set_format(&mut world, 1, OLDER);
    assert_eq!(blocking_node(&mut world, put(1, "pem")), name_of(&world, 1));
    assert_eq!(blocking_node(&mut world, put(2, "other")), None);
}
