//! The rules of routes in the views of ingress nodes.

use ring_state::{Action, Command, IngressCommand, Reply, RolloutPhase, SUPPORTED_VERSION};
use ring_types::ingress::{BackendTls, IngressSettings, RouteDefinition, RouteRules, RouteTls, ServedRoute};
use ring_types::{DataFormat, Goal, NodeInfo, StopCause};

use super::{assert_problem, assert_rejected, cluster, end_rollout, ingress, manifest, role, route, start, view, web};
use crate::common::{World, instance_id, node_id};

fn guarded(network: &str, secret: &str) -> RouteDefinition {
    let rules = RouteRules { allow: vec![network.parse().unwrap()], basic_auth: Some(secret.into()), ..RouteRules::default() };
    RouteDefinition { rules, ..route("/") }
}

fn served(world: &World, node: u128) -> ServedRoute {
    view(&world.state, node).routes.into_values().next().unwrap()
}

/// The number of allow lists, and the names of the secrets.
fn access(world: &World) -> (usize, Vec<String>) {
    let rules = served(world, 1).rules;
    (rules.allow.len(), rules.logins.into_iter().map(|logins| logins.secret).collect())
}

fn set_level(world: &mut World, node: u128, level: DataFormat) {
    let known = world.state.node(node_id(node)).unwrap().clone();
    world.run(Command::RegisterNode { node: known.id, boot: known.boot, info: NodeInfo { level, ..known.info.clone() } });
}

#[test]
fn the_access_rules_of_a_version_apply_from_its_creation_until_its_last_instance_leaves() {
    let mut world = cluster();
    world.apply(1, web("a", "web", vec![guarded("192.0.2.0/24", "old")]));
    start(&mut world, 1, 2);
    world.apply(2, web("a", "web", vec![guarded("198.51.100.0/24", "new")]));
    let both = (2, vec!["new".to_owned(), "old".to_owned()]);
    assert_eq!(access(&world), both);
    start(&mut world, 2, 2);
    assert_eq!(end_rollout(&mut world, 2, RolloutPhase::Completed), 0);
    assert_eq!(access(&world), both);
    world.plan(vec![Action::SetGoal { instance: instance_id(1), goal: Goal::Stop, cause: Some(StopCause::Superseded) }]);
    assert_eq!(access(&world), (1, vec!["new".to_owned()]));
    assert_problem(&world, "web", "basic_auth: secret 'new' does not exist");
}

#[test]
fn a_moving_route_has_the_access_rules_of_both_owners() {
    let mut world = cluster();
    world.apply(1, web("a", "old", vec![guarded("192.0.2.0/24", "old")]));
    start(&mut world, 1, 2);
    world.run(manifest(2, vec![web("a", "new", vec![guarded("192.0.2.0/24", "new")]), web("a", "old", Vec::new())]));
    assert_eq!(served(&world, 1).deployment.as_str(), "old");
    assert_eq!(access(&world), (1, vec!["new".to_owned(), "old".to_owned()]));
}

#[test]
fn an_older_ingress_node_blocks_new_rules_and_gets_no_target_of_existing_ones() {
    let encrypted = RouteDefinition { instance_tls: Some(BackendTls::default()), ..route("/") };
    let redirect = RouteDefinition { redirect: Some("https://b.test".into()), ..guarded("192.0.2.0/24", "users") };
    for definition in [guarded("192.0.2.0/24", "users"), encrypted, redirect] {
        let mut world = cluster();
        set_level(&mut world, 3, DataFormat(4));
        let apply = |n| manifest(n, vec![web("a", "web", vec![definition.clone()])]);
        assert_eq!(apply(1).required_version(), DataFormat(5));
        role(&mut world, 3, true);
        assert_rejected(world.run(apply(1)), "routes[0]: ingress node 'n3' is too old");
        role(&mut world, 3, false);
        world.run(apply(1));
        start(&mut world, 1, 1);
        let has_target = |one: ServedRoute| one.route.redirect.is_some() || !one.backends.is_empty();
        assert!(has_target(served(&world, 1)));

        let before = world.state.ingress_snapshot(node_id(1));
        set_level(&mut world, 1, DataFormat(4));
        assert!(!has_target(served(&world, 1)));
        assert!(world.state.ingress_snapshot(node_id(1)).changes_since(&before).is_some());
        assert!(matches!(world.run(apply(2)), Reply::Deployments(_)), "an unchanged manifest stays valid");
        set_level(&mut world, 1, SUPPORTED_VERSION);
        assert!(has_target(served(&world, 1)));
    }
}

#[test]
fn a_password_needs_tls_at_the_ingress_or_at_a_trusted_proxy() {
    let mut world = cluster();
    let plain = |n, host: &str| {
        let definition = RouteDefinition { host: host.into(), tls: RouteTls::Off, ..guarded("0.0.0.0/0", "users") };
        manifest(n, vec![web("a", &format!("web{n}"), vec![definition])])
    };
    assert_rejected(world.run(plain(1, "a.test")), "basic_auth: browsers would send the password without TLS");
    assert!(matches!(world.run(plain(2, "app.localhost")), Reply::Deployments(_)));
    let settings = IngressSettings { trusted_proxies: vec!["192.0.2.1/32".parse().unwrap()], ..IngressSettings::default() };
    ingress(&mut world, IngressCommand::Configure(settings));
    assert!(matches!(world.run(plain(3, "a.test")), Reply::Deployments(_)));
}
