//! Routes, conflicts, views and certificates of the ingress.

mod canaries;
mod dns_zones;
mod paused_nodes;
mod ports;
mod rules;

use std::sync::Arc;

use crate::common::{World, deployment_id, instance_id, name, node_id, worker};
use proptest::prelude::*;
use ring_state::{
    AcmeAccount, Action, ApplyDeployment, Certificate, CertificateFailure, Command, EnrolNode, EventKind, IngressCommand,
    IngressSnapshot, IssuedCertificate, NewDataKey, Rekey, RekeyedValue, ReplaceDeployment, Reply, RolloutPhase, State, limits,
};
use ring_types::ingress::{IngressSettings, IngressView, RouteDefinition, RouteProtocol, RouteTls};
use ring_types::network::{NodeNetwork, NodeTunnel};
use ring_types::{
    CheckAction, CheckSpec, ExitOutcome, Goal, InstanceState, KeyId, NodeInfo, Probe, Revision, RuntimeKind, SecretId, Span,
    Specification, StopCause, Timestamp,
};
use uuid::Uuid;

fn ingress(world: &mut World, command: IngressCommand) -> Reply {
    world.run(Command::Ingress(command))
}

fn role(world: &mut World, node: u128, enabled: bool) -> Reply {
    ingress(world, IngressCommand::SetRole { node: node_id(node), enabled })
}

/// Node 1 has the ingress role. Nodes 1 and 2 are in the cluster network, and node 3 is not.
fn cluster() -> World {
    let mut world = World::new();
    for n in 1..=3_u8 {
        let node = world.node(n.into());
        let tunnel = Some(NodeTunnel { public_key: [n; 32], port: 3032, endpoints: Vec::new(), mtu: 1420 });
        let network = NodeNetwork { tunnel, runtimes: vec![RuntimeKind::Process], ..NodeNetwork::default() };
        let known = world.state.node(node).unwrap().clone();
        let info = NodeInfo { network: (n < 3).then(|| Box::new(network)), ..known.info.clone() };
        world.run(Command::RegisterNode { node, boot: known.boot, info });
    }
    assert_eq!(role(&mut world, 1, true), Reply::Done);
    let all_ports = IngressSettings { tcp_ports: "1-65535".parse().ok(), ..IngressSettings::default() };
    assert_eq!(ingress(&mut world, IngressCommand::Configure(all_ports)), Reply::Done);
    world
}

fn route(path: &str) -> RouteDefinition {
    RouteDefinition { host: "a.test".into(), path: path.into(), port: 8080, ..RouteDefinition::default() }
}

fn tcp(port: usize) -> RouteDefinition {
    RouteDefinition {
        listen: Some(port as u16),
        port: 1,
        protocol: RouteProtocol::Tcp,
        tls: RouteTls::Off,
        ..RouteDefinition::default()
    }
}

fn with_secret(path: &str) -> RouteDefinition {
    RouteDefinition { tls: RouteTls::Secret("pem".into()), ..route(path) }
}

/// A worker with a health check, so that its updates roll.
fn web(namespace: &str, label: &str, routes: Vec<RouteDefinition>) -> Specification {
    let check = CheckSpec {
        kind: Probe::Tcp { port: 80 },
        interval: Span::seconds(1),
        timeout: Span::seconds(1),
        threshold: 3,
        on_failure: CheckAction::Restart,
        readiness: false,
        min_healthy_time: Span::ZERO,
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    };
    Specification { namespace: name(namespace), routes, health_checks: vec![check], ..worker(label, 1) }
}

fn labelled(namespace: &str, label: &str, path: &str) -> Specification {
    let labels = [("enable", "true"), ("http.w.host", "a.test"), ("http.w.path", path)];
    let labels = labels.map(|(key, value)| (format!("sozune.{key}"), value.to_owned())).into();
    Specification { labels, ..web(namespace, label, Vec::new()) }
}

fn manifest(first: u128, specs: Vec<Specification>) -> Command {
    let deployments = (first..).zip(specs).map(|(n, spec)| ApplyDeployment::new(deployment_id(n), Arc::new(spec))).collect();
    Command::apply_deployments(deployments)
}

/// Runs instance `n` of deployment `n`.
fn start(world: &mut World, n: u128, node: u128) {
    world.create(n, deployment_id(n), node_id(node));
    world.claim(node_id(node), 1, n);
    world.report(node_id(node), n, InstanceState::Running, None);
}

fn end_rollout(world: &mut World, n: u128, phase: RolloutPhase) -> u32 {
    world.plan(vec![Action::EndRollout { deployment: deployment_id(n), phase, reason: None, message: String::new() }])
}

fn view(state: &State, node: u128) -> IngressView {
    let mut view = IngressView::default();
    view.apply(state.ingress_snapshot(node_id(node)).complete());
    view
}

fn backends(world: &World, node: u128) -> Vec<String> {
    view(&world.state, node).routes.values().flat_map(|one| &one.backends).map(|one| one.address.to_string()).collect()
}

fn owners(world: &World) -> Vec<String> {
    view(&world.state, 1).routes.values().map(|one| one.deployment.to_string()).collect()
}

#[track_caller]
fn assert_rejected(reply: Reply, text: &str) {
    assert!(matches!(&reply, Reply::Refused(refusal) if refusal.to_string().contains(text)), "{reply:?}");
}

#[track_caller]
fn assert_problem(world: &World, deployment: &str, text: &str) {
    let listed = world.state.route_list().into_iter().find(|one| one.deployment.as_str() == deployment).unwrap();
    assert!(listed.problem.as_ref().is_some_and(|problem| problem.contains(text)), "{listed:?}");
}

#[test]
fn a_node_gets_the_role_only_after_its_registration() {
    let mut world = cluster();
    let enrol = EnrolNode { token: None, node: node_id(4), name: name("n4"), member: None, labels: Default::default() };
    world.run(Command::EnrolNode(enrol));
    assert_rejected(role(&mut world, 4, true), "node 'n4': ingress: the agent has not registered");
    world.register(node_id(4), 1);
    assert_eq!(role(&mut world, 4, true), Reply::Done);
}

#[test]
fn each_version_serves_at_its_own_port_until_its_stop() {
    let mut world = cluster();
    for (n, port) in [(1, 1), (2, 2)] {
        world.apply(n, web("a", "web", vec![RouteDefinition { port, ..route("/") }]));
        start(&mut world, n, 2);
    }
    let addresses = [2, 1].map(|n| format!("{}:{n}", world.instance(n).network_address.unwrap()));
    assert_eq!(backends(&world, 1), addresses);
    assert_eq!(world.state.route_list().iter().map(|one| one.ready).collect::<Vec<_>>(), [2]);
    assert_eq!(end_rollout(&mut world, 2, RolloutPhase::Completed), 0);
    assert_eq!(backends(&world, 1), addresses);
    let before = world.state.clone();
    world.plan(vec![Action::SetGoal { instance: instance_id(1), goal: Goal::Stop, cause: Some(StopCause::Superseded) }]);
    assert_eq!(backends(&world, 1), [addresses[0].clone()]);
    assert!(world.state.ingress_changed_since(&before) && !world.state.certificates_changed_since(&before));

    let before = world.state.clone();
    world.apply(3, worker("plain", 1));
    start(&mut world, 3, 1);
    world.lose_node(node_id(2), 1);
    assert!(!world.state.ingress_changed_since(&before));
}

#[test]
fn the_list_explains_unreachable_instances() {
    let mut world = cluster();
    for (n, label) in [(2, "joined"), (3, "local")] {
        world.apply(n, web("a", label, vec![route(&format!("/{label}"))]));
        start(&mut world, n, n);
    }
    assert_eq!(backends(&world, 1).len(), 1);
    assert_problem(&world, "local", "'n1' cannot reach 1 of 1 instances: they have no cluster address");
    role(&mut world, 1, false);
    assert_eq!(view(&world.state, 1), IngressView::default());
    assert_problem(&world, "local", "ring ingress enable");
    role(&mut world, 3, true);
    assert_eq!(backends(&world, 3), ["127.0.0.1:8080"]);
    assert_problem(&world, "joined", "the node has no cluster address");
}

#[test]
fn a_conflict_names_the_owner_and_changes_nothing() {
    let mut world = cluster();
    world.apply(1, web("a", "web", vec![route("/"), tcp(25)]));
    for (namespace, route, text) in [
        ("a", route("/"), "routes[0]: route 'a.test/' belongs to deployment 'a/web'"),
        ("b", route("/x"), "belongs to the namespace of deployment 'a/web'"),
        ("a", with_secret("/x"), "another certificate in deployment 'a/web'"),
        ("b", tcp(25), "route 'tcp:25' belongs to deployment 'a/web'"),
    ] {
        assert_rejected(world.run(manifest(2, vec![web(namespace, "new", vec![route])])), text);
        assert_eq!((world.state.deployments().count(), world.state.route_list().len()), (1, 2));
    }
    assert_rejected(world.run(manifest(2, vec![web("a", "x", vec![tcp(1)]), web("a", "y", vec![tcp(1)])])), "tcp:1");
    world.apply(2, web("a", "web", vec![with_secret("/")]));
    assert_eq!(world.state.tls_host("a.test").unwrap().secret.as_deref(), Some("pem"));
}

#[test]
fn a_route_moves_in_one_manifest_and_a_rollback_cannot_take_it_back() {
    let mut world = cluster();
    world.apply(1, web("a", "old", vec![route("/")]));
    world.run(manifest(2, vec![web("a", "new", vec![route("/")]), web("a", "old", Vec::new())]));
    assert_eq!(owners(&world), ["new"]);
    let rollback = ReplaceDeployment { id: deployment_id(3), successor: deployment_id(4), rollout_deadline: None };
    assert_rejected(world.run(Command::RollbackDeployment(rollback)), "belongs to deployment 'a/new'");
    start(&mut world, 3, 1);
    assert_eq!(end_rollout(&mut world, 3, RolloutPhase::Completed), 0);
    assert_rejected(world.run(Command::RollbackDeployment(rollback)), "belongs to deployment 'a/new'");
}

#[test]
fn labels_lose_conflicts_without_a_rejection() {
    let mut world = cluster();
    world.apply(1, labelled("a", "first", "/"));
    world.apply(2, labelled("b", "second", "/x"));
    world.apply(3, labelled("a", "broken", "/a b?"));
    assert_eq!(owners(&world), ["first"]);
    assert_problem(&world, "second", "namespace of deployment 'a/first'");
    assert_problem(&world, "broken", "path");
    assert_rejected(world.run(manifest(4, vec![web("b", "web", vec![route("/")])])), "'a/first'");
    world.apply(4, web("a", "web", vec![route("/")]));
    assert_problem(&world, "first", "belongs to deployment 'a/web'");
    world.run(Command::DeleteDeployments { ids: vec![deployment_id(1), deployment_id(4)] });
    assert_eq!(owners(&world), ["second"]);
}

fn changed(spec: Specification, n: u128) -> Specification {
    Specification { command: vec![format!("v{n}")], ..spec }
}

#[test]
fn a_host_from_labels_keeps_its_owner_through_updates() {
    let mut world = cluster();
    // Both routes have the same age.
    world.run(manifest(1, vec![labelled("a", "first", "/"), labelled("b", "second", "/")]));
    let replaced = Specification { health_checks: Vec::new(), ..labelled("a", "first", "/new") };
    let in_manifest = Specification { health_checks: Vec::new(), ..web("a", "first", vec![route("/")]) };
    let rolling = labelled("a", "first", "/");
    for (n, spec) in (3..).zip([rolling.clone(), rolling, replaced.clone(), in_manifest, replaced]) {
        world.apply(n, changed(spec, n));
        let mut found = owners(&world);
        // The old version serves its path until the update ends.
        found.dedup();
        assert_eq!(found, ["first"], "version {n}");
    }
    let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
    assert_eq!(view(&loaded, 1), view(&world.state, 1));
    let ids = world.state.deployments_named(&name("a"), &name("first")).map(|version| version.id).collect();
    world.run(Command::DeleteDeployments { ids });
    world.apply(8, labelled("a", "first", "/"));
    assert_eq!(owners(&world), ["second"]);
}

#[test]
fn an_added_host_or_path_inherits_no_age() {
    let mut other_host = labelled("a", "old", "/");
    other_host.labels.insert("sozune.http.w.host".into(), "b.test".into());
    for (namespace, before) in [("a", other_host), ("b", labelled("b", "old", "/x"))] {
        let mut world = cluster();
        world.apply(1, before);
        world.apply(2, web("b", "owner", Vec::new()));
        world.apply(3, labelled("b", "owner", "/"));
        world.apply(4, labelled(namespace, "old", "/"));
        assert_problem(&world, "old", "deployment 'b/owner'");
        // This update replaces the unfinished one that has added the route.
        world.apply(5, changed(labelled("b", "owner", "/"), 5));
        assert_problem(&world, "old", "deployment 'b/owner'");
    }
}

#[test]
fn the_number_of_routes_is_limited() {
    let mut world = cluster();
    world.apply(1, web("a", "tcp", (1..=limits::TCP_ROUTES).map(tcp).collect()));
    assert_rejected(world.run(manifest(3, vec![web("a", "more", vec![tcp(999)])])), "at most 256 TCP routes");
    let hosts = (limits::TCP_ROUTES..limits::ROUTES).map(|n| RouteDefinition { host: format!("h{n}.test"), ..route("/") });
    world.apply(2, web("a", "http", hosts.collect()));
    assert_rejected(world.run(manifest(3, vec![web("a", "more", vec![route("/")])])), "at most 10000 routes");
    world.apply(3, web("a", "tcp", vec![tcp(999)]));
}

#[test]
fn a_certificate_secret_is_protected_but_instances_do_not_use_it() {
    let (mut world, id, spec) = (cluster(), SecretId(Uuid::from_u128(1)), web("a", "web", vec![with_secret("/")]));
    assert!(spec.secret_refs().is_empty());
    world.apply(1, spec);
    assert_problem(&world, "web", "secret 'pem' does not exist");
    let before = world.state.clone();
    world.run(Command::PutSecret { id, namespace: name("a"), name: name("pem"), sealed: vec![1], key: KeyId(0), create: true });
    assert!(world.state.ingress_changed_since(&before));
    assert_rejected(world.run(Command::DeleteSecret { id, force: false }), "used by deployment 'web'");
    assert_rejected(ingress(&mut world, IngressCommand::RenewCertificate { host: "a.test".into() }), "secret 'a/pem'");
}

fn put_certificate(world: &mut World, edit: impl FnOnce(&mut Certificate)) -> Reply {
    let version = world.state.certificate("a.test").map_or(Revision(0), |stored| stored.version);
    let (host, due) = ("a.test".to_owned(), Timestamp(999_999));
    let mut new = Certificate {
        host,
        issued: None,
        order: None,
        failure: None,
        due,
        key: KeyId(0),
        sealed: vec![1],
        challenge: None,
        owner: None,
        version,
    };
    edit(&mut new);
    ingress(world, IngressCommand::PutCertificate(new))
}

#[test]
fn a_certificate_records_each_result_once_and_becomes_due_on_request() {
    let (mut world, at) = (cluster(), Timestamp(1));
    world.apply(1, web("a", "web", vec![route("/"), route("/x")]));
    let configure = IngressCommand::Configure(IngressSettings { skip_dns_check: true, ..IngressSettings::default() });
    for command in [configure, IngressCommand::RenewCertificate { host: "a.test".into() }] {
        let failure = CertificateFailure { message: "no address".into(), next_step: "add one".into(), at, failed_orders: 0 };
        put_certificate(&mut world, |new| new.failure = Some(failure));
        ingress(&mut world, command);
        assert_eq!(world.state.certificate("a.test").unwrap().due, world.state.clock());
    }
    assert_rejected(put_certificate(&mut world, |new| new.version = Revision(0)), "has changed");
    let issued =
        IssuedCertificate { chain: "c".into(), issuer: "i".into(), directory: "d".into(), not_before: at, not_after: at };
    put_certificate(&mut world, |new| new.issued = Some(issued));
    let kinds: Vec<_> = world.state.events(deployment_id(1)).map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Created, EventKind::CertificateFailed, EventKind::CertificateIssued]);
    let version = world.state.revision();
    ingress(&mut world, IngressCommand::DeleteCertificate { host: "a.test".into(), version });
    assert_eq!(world.state.certificates().count(), 0);
}

#[test]
fn key_rotation_and_snapshots_cover_the_account_and_certificates() {
    let (mut world, key) = (cluster(), KeyId(1));
    for thumbprint in ["first", "second"].map(String::from) {
        ingress(&mut world, IngressCommand::CreateAccount(AcmeAccount { thumbprint, key: KeyId(0), sealed: vec![1] }));
    }
    put_certificate(&mut world, |_| ());
    world.run(Command::RotateDataKey(NewDataKey { id: key, sealed: vec![9] }));
    let values = world.state.values_with_old_keys().map(|value| RekeyedValue { value, sealed: vec![2] }).collect();
    let rekey = Command::Reseal(Rekey { key, values });
    assert_eq!(world.run(rekey.clone()), Reply::Planned { skipped: 0 });
    assert_eq!(world.run(rekey), Reply::Planned { skipped: 2 });
    assert_eq!(world.run(Command::SettleDataKey { key }), Reply::Planned { skipped: 0 });
    assert_rejected(put_certificate(&mut world, |_| ()), "data key");
    let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
    assert_eq!(loaded.certificate("a.test").unwrap().sealed, [2]);
    assert_eq!(loaded.acme_account(), Some(&AcmeAccount { thumbprint: "first".into(), key, sealed: vec![2] }));
}

fn random_step(world: &mut World, step: u8, n: u128, choice: usize) {
    let (namespace, label, path) = (["a", "b"][choice % 2], ["x", "y", "z"][choice % 3], format!("/{}", choice % 5));
    match step {
        0 => drop(world.run(manifest(n, vec![web(namespace, label, vec![route(&path), tcp(choice % 7 + 1)])]))),
        1 => drop(world.run(manifest(n, vec![web(namespace, label, vec![with_secret(&path)])]))),
        2 => drop(world.run(manifest(n, vec![labelled(namespace, label, &path)]))),
        3..6 => start(world, n, n % 3 + 1),
        6 => _ = end_rollout(world, n, [RolloutPhase::Completed, RolloutPhase::Failed][choice % 2]),
        7 => drop(world.run(Command::DeleteDeployments { ids: vec![deployment_id(n)] })),
        8 => drop(role(world, 1, choice > 30)),
        _ => {
            world.report(node_id(n % 3 + 1), n, InstanceState::Removed, Some(ExitOutcome::Code(0)));
            let (instance, deployment) = (instance_id(n), deployment_id(n));
            world.plan(vec![Action::ForgetInstance { instance }, Action::ForgetDeployment { deployment }]);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn updates_and_stored_rows_give_the_same_view(steps in prop::collection::vec((0..10_u8, 0..24_u128, 0..210_usize), 150)) {
        let (mut world, mut sent, mut received) = (cluster(), IngressSnapshot::default(), IngressView::default());
        let mut before = State::default();
        for (step, n, choice) in steps {
            random_step(&mut world, step, n, choice);
            let current = world.state.ingress_snapshot(node_id(1));
            if let Some(update) = current.changes_since(&sent) {
                prop_assert!(world.state.ingress_changed_since(&before));
                received.apply(update);
            }
            (sent, before) = (current, world.state.clone());
            let loaded = State::from_rows(before.revision(), before.rows()).unwrap();
            prop_assert_eq!(&received, &view(&loaded, 1));
            prop_assert_eq!((before.route_list(), before.tls_hosts()), (loaded.route_list(), loaded.tls_hosts()));
        }
    }
}
