//! Tests placement on ingress nodes, and the stop of instances with routes.

use ring_planner::affected;
use ring_state::{Command, IngressCommand, RowKey};
use ring_types::ingress::{RouteDefinition, RouteProtocol, RouteTls};
use ring_types::{Goal, Port, Protocol, Span, Specification};

use crate::world::{World, gated, worker};

pub(crate) fn routed(spec: Specification) -> Specification {
    let route = RouteDefinition {
        listen: Some(5432),
        port: 1,
        protocol: RouteProtocol::Tcp,
        tls: RouteTls::Off,
        ..RouteDefinition::default()
    };
    Specification { routes: vec![route], ..spec }
}

#[test]
fn published_ports_of_the_ingress_avoid_its_nodes() {
    let mut world = World::with_nodes(1);
    let node = world.state.nodes().next().unwrap().id;
    world.apply(Command::Ingress(IngressCommand::SetRole { node, enabled: true }));
    let db = world.create(routed(worker("db", 0)));
    let [http, tcp, udp] = [(80, Protocol::Tcp), (5432, Protocol::Tcp), (443, Protocol::Udp)].map(|(published, protocol)| {
        let ports = vec![Port { published, target: 1, host_ip: "0.0.0.0".into(), protocol }];
        world.create(Specification { ports, ..worker(&format!("w{published}"), 1) })
    });
    world.settle();
    assert_eq!([http, tcp, udp].map(|id| world.live(id).len()), [0, 0, 1]);
    assert!(world.deployment(http).message.contains("the ingress uses port 80"));
    let disable = Command::Ingress(IngressCommand::SetRole { node, enabled: false });
    let delete = Command::DeleteDeployments { ids: vec![db] };
    for (command, key, id) in [(delete, RowKey::Deployment(db), tcp), (disable, RowKey::Node(node), http)] {
        let before = world.state.clone();
        world.apply(command);
        assert!(affected(&before, &[key], &world.state).contains(&id));
        world.settle();
        assert_eq!(world.live(id).len(), 1);
    }
}

#[test]
fn a_replaced_instance_with_routes_has_a_shutdown_delay() {
    let with_delay = |delay| {
        let update = ring_types::UpdatePolicy { stop_delay: Some(delay), ..Default::default() };
        (Specification { update: Some(update), ..gated("db", 1, "old") }, delay)
    };
    let defaults = [worker("db", 1), gated("db", 1, "old")].map(|spec| (spec, Span::seconds(2)));
    for (spec, expected) in defaults.into_iter().chain([Span::ZERO, Span::seconds(30)].map(with_delay)) {
        let spec = routed(spec);
        let (mut world, mut delays) = (World::with_nodes(2), Vec::new());
        for image in ["old", "new"] {
            world.create(Specification { image: image.into(), ..spec.clone() });
            for _ in 0..10 {
                world.settle();
                let stopping = world.state.instances().filter(|i| i.goal > Goal::Run && i.state.is_live());
                delays.extend(stopping.map(|i| i.shutdown_delay(&spec)));
                world.run_agents();
                world.pass_checks();
                world.advance(Span::seconds(3));
            }
        }
        assert_eq!(delays.first(), Some(&expected));
    }
}
