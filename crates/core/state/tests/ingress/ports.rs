//! The ports that TCP routes may use.

use ring_types::{Port, Protocol};

use super::*;

fn configure(world: &mut World, settings: IngressSettings) {
    assert_eq!(ingress(world, IngressCommand::Configure(settings)), Reply::Done);
}

fn with_defaults() -> World {
    let mut world = cluster();
    configure(&mut world, IngressSettings::default());
    world
}

fn routing(namespace: &str, port: usize) -> Specification {
    web(namespace, "routed", vec![tcp(port)])
}

fn publishing(namespace: &str, published: u16, protocol: Protocol) -> Specification {
    let ports = vec![Port { published, target: 1, host_ip: "127.0.0.1".into(), protocol }];
    Specification { ports, ..web(namespace, "db", Vec::new()) }
}

#[track_caller]
fn accept(world: &mut World, n: u128, spec: Specification) {
    let reply = world.run(manifest(n, vec![spec]));
    assert!(matches!(reply, Reply::Deployments(_)), "{reply:?}");
}

fn roll_back(world: &mut World, n: u128) -> Reply {
    let (id, successor) = (deployment_id(n), deployment_id(n + 100));
    world.run(Command::RollbackDeployment(ReplaceDeployment { id, successor, rollout_deadline: None }))
}

#[test]
fn the_setting_decides_about_new_routes() {
    let mut world = with_defaults();
    for (port, text) in [(22, "port 22 is not among the ports for routes (1024-65535)"), (3031, "a control node uses port 3031")]
    {
        assert_rejected(world.run(manifest(1, vec![routing("b", port)])), &format!("'b/routed': routes[0].listen: {text}"));
    }
    accept(&mut world, 1, routing("b", 5432));
    configure(&mut world, IngressSettings { tcp_ports: "25".parse().ok(), ..IngressSettings::default() });
    accept(&mut world, 2, routing("c", 25));
    accept(&mut world, 3, changed(routing("b", 5432), 3));
    assert_rejected(world.run(manifest(4, vec![routing("d", 5433)])), "ports for routes (25)");
}

#[test]
fn a_route_and_a_published_port_of_two_namespaces_exclude_each_other() {
    let (route, port) = (routing("b", 5432), publishing("a", 5432, Protocol::Tcp));
    for (first, second, text) in [
        (&port, &route, "routes[0].listen: deployment 'a/db' publishes port 5432"),
        (&route, &port, "ports[0].published: deployment 'b/routed' has a route on port 5432"),
    ] {
        let mut world = with_defaults();
        assert_rejected(world.run(manifest(1, vec![second.clone(), first.clone()])), text);
        accept(&mut world, 1, first.clone());
        assert_rejected(world.run(manifest(2, vec![second.clone()])), text);
        assert_eq!(world.state.deployments().count(), 1);
    }
    let mut world = with_defaults();
    accept(&mut world, 1, publishing("a", 5432, Protocol::Udp));
    accept(&mut world, 2, route);
    accept(&mut world, 3, publishing("b", 5432, Protocol::Tcp));
}

#[test]
fn a_published_port_is_reserved_until_its_last_instance_ends() {
    let mut world = with_defaults();
    accept(&mut world, 1, publishing("a", 5432, Protocol::Tcp));
    start(&mut world, 1, 2);
    world.run(Command::DeleteDeployments { ids: vec![deployment_id(1)] });
    assert_rejected(world.run(manifest(2, vec![routing("b", 5432)])), "publishes port 5432");
    world.report(node_id(2), 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    accept(&mut world, 2, routing("b", 5432));
}

#[test]
fn a_rollback_takes_no_port_that_the_deployment_has_given_up() {
    let (route, port) = (routing("b", 5432), publishing("a", 5432, Protocol::Tcp));
    for (own, other) in [(&route, &port), (&port, &route)] {
        let mut world = with_defaults();
        let without = Specification { routes: Vec::new(), ports: Vec::new(), ..own.clone() };
        accept(&mut world, 1, own.clone());
        accept(&mut world, 2, without.clone());
        // The update can still fail, so the old version keeps the port.
        assert_rejected(world.run(manifest(3, vec![other.clone()])), "port 5432");
        assert!(matches!(roll_back(&mut world, 2), Reply::Deployments(_)));
        accept(&mut world, 3, without);
        start(&mut world, 3, 1);
        assert_eq!(end_rollout(&mut world, 3, RolloutPhase::Completed), 0);
        accept(&mut world, 4, other.clone());
        assert_rejected(roll_back(&mut world, 3), "port 5432");
    }
}

#[test]
fn a_narrower_setting_keeps_the_routes_of_a_namespace_and_their_updates() {
    let mut world = with_defaults();
    configure(&mut world, IngressSettings { tcp_ports: "22-23,5432".parse().ok(), ..IngressSettings::default() });
    let specs = [routing("b", 5432), routing("c", 22)];
    assert!(matches!(world.run(manifest(1, specs.to_vec())), Reply::Deployments(_)));
    configure(&mut world, IngressSettings::default());
    for (n, spec) in (4..).zip(specs) {
        accept(&mut world, n, changed(spec, n));
    }
    assert_eq!(view(&world.state, 1).routes.len(), 2);
    assert_rejected(world.run(manifest(7, vec![routing("c", 23)])), "port 23");
}

#[test]
fn labels_create_no_tcp_route() {
    let (mut world, mut spec) = (with_defaults(), labelled("b", "web", "/"));
    spec.labels.extend(["tcp.ssh.port", "tcp.ssh.listen", "http.ssh.listen"].map(|key| (format!("sozune.{key}"), "22".into())));
    accept(&mut world, 1, spec);
    assert_eq!(view(&world.state, 1).routes.keys().map(ToString::to_string).collect::<Vec<_>>(), ["a.test/"]);
}

#[test]
fn a_node_takes_over_only_released_ports_and_those_of_the_same_namespace() {
    let mut world = with_defaults();
    let takeover = |world: &World| view(&world.state, 1).options.unwrap().takeover_ports;
    accept(&mut world, 1, publishing("a", 5432, Protocol::Tcp));
    start(&mut world, 1, 1);
    accept(&mut world, 2, routing("a", 5432));
    accept(&mut world, 3, routing("b", 6379));
    assert_eq!(takeover(&world), [5432]);
    let before = world.state.clone();
    world.report(node_id(1), 1, InstanceState::Exited, Some(ExitOutcome::Code(0)));
    assert!(world.state.ingress_changed_since(&before) && takeover(&world).is_empty());
    configure(&mut world, IngressSettings { takeover_ports: "6000-6999".parse().ok(), ..IngressSettings::default() });
    assert_eq!(takeover(&world), [6379]);
}
