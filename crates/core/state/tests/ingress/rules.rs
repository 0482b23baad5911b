//! The rules of routes in the views of ingress nodes.

use ring_state::{Action, IngressCommand, Reply, RolloutPhase};
use ring_types::ingress::{IngressSettings, RouteDefinition, RouteRules, RouteTls, ServedRoute};
use ring_types::{Goal, StopCause};

use super::{assert_problem, assert_rejected, cluster, end_rollout, ingress, manifest, route, start, view, web};
use crate::common::{World, instance_id};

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
