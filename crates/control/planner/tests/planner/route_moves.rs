//! Tests that a route has ready instances at each step of its move to another worker.

use std::sync::Arc;

use ring_planner::affected;
use ring_state::{ApplyDeployment, Command, IngressCommand, Reply, RowKey};
use ring_types::ingress::{IngressView, RouteDefinition};
use ring_types::{DependencySpec, DeploymentId, Port, Prerequisite, Protocol, Reason, Span, Specification};

use crate::backups::bootstrap;
use crate::releases::{BAD, pruning_release, run};
use crate::world::{DEADLINE, World, gated, name, worker};

fn routed(spec: Specification, path: &str) -> Specification {
    let route = RouteDefinition { host: "a.test".into(), path: path.into(), port: 80, ..RouteDefinition::default() };
    Specification { routes: vec![route], ..spec }
}

fn apply(world: &mut World, specs: &[Specification]) -> Vec<DeploymentId> {
    world.advance(Span::seconds(1));
    let deployments = specs.iter().map(|spec| ApplyDeployment::new(DeploymentId(world.new_uuid()), Arc::new(spec.clone())));
    let (deployments, rollout_deadline) = (deployments.collect(), Some(DEADLINE));
    match world.apply(Command::Apply {
        namespaces: vec![],
        configs: vec![],
        deployments,
        force: false,
        rollout_deadline,
        secrets: Vec::new(),
    }) {
        Reply::Deployments(outcomes) => outcomes.iter().map(|outcome| outcome.id).collect(),
        other => panic!("{other:?}"),
    }
}

fn cluster(specs: &[Specification]) -> World {
    let mut world = World::with_nodes(1);
    bootstrap(&mut world);
    let node = world.state.nodes().next().unwrap().id;
    world.apply(Command::Ingress(IngressCommand::SetRole { node, enabled: true }));
    apply(&mut world, specs);
    run(&mut world, 15);
    world
}

/// Runs for a number of seconds, in which each route must have `least` instances. Returns the serving deployments at the end.
#[track_caller]
fn watch(world: &mut World, seconds: u32, least: u32) -> Vec<String> {
    let node = world.state.nodes().next().unwrap().id;
    let (mut sent, mut view) = (world.state.ingress_snapshot(node), IngressView::default());
    view.apply(sent.complete());
    let count = view.routes.len();
    for second in 0..seconds {
        let listed = world.state.route_list();
        for (key, served) in &view.routes {
            let (serving, waiting): (Vec<_>, Vec<_>) =
                listed.iter().filter(|one| one.name == key.to_string()).partition(|one| one.deployment == served.deployment);
            assert!(matches!(serving[..], [one] if one.ready >= least), "second {second}: {listed:#?}");
            assert!(waiting.iter().all(|one| one.ready == 0 && one.problem.is_some()), "second {second}: {listed:#?}");
        }
        run(world, 1);
        let current = world.state.ingress_snapshot(node);
        current.changes_since(&sent).into_iter().for_each(|update| view.apply(update));
        assert_eq!((view.to_update(), view.routes.len()), (current.complete(), count), "second {second}");
        sent = current;
    }
    view.routes.values().map(|served| served.deployment.to_string()).collect()
}

fn is_updating(world: &World) -> bool {
    world.state.deployments().any(|one| one.is_rolling_out())
}

const LONG: u32 = (DEADLINE.0 / 1000) as u32 + 30;

#[test]
fn a_route_keeps_its_instances_with_each_kind_of_update() {
    let kinds = [gated("old", 3, "1"), gated("old", 1, "1"), worker("old", 2)];
    for (old, new, exists) in kinds.iter().flat_map(|old| kinds.iter().flat_map(move |new| [(old, new, false), (old, new, true)]))
    {
        let new = Specification { name: name("new"), ..new.clone() };
        let before = [routed(old.clone(), "/"), new.clone()];
        let mut world = cluster(&before[..=usize::from(exists)]);
        apply(&mut world, &[old.clone(), routed(new.clone(), "/")]);
        assert_eq!(watch(&mut world, 60, old.replicas.min(new.replicas)), ["new"]);
        assert!(!is_updating(&world) && world.state.deployments().count() == 2, "{old:?} to {new:?}");
    }
}

#[test]
fn a_broken_recipient_never_gets_the_route_and_a_corrected_one_does() {
    for exists in [false, true] {
        let before = [routed(gated("old", 2, "1"), "/"), gated("new", 2, "1")];
        let mut world = cluster(&before[..=usize::from(exists)]);
        let update = apply(&mut world, &[gated("old", 2, "1"), routed(gated("new", 2, BAD), "/")])[0];
        assert_eq!(watch(&mut world, 20, 2), ["old"]);
        assert_eq!(world.deployment(update).message, "waits until 'ns/new' is ready for route a.test/");
        assert_eq!(watch(&mut world, LONG, 2), ["old"]);
        let failed = world.deployment(update);
        assert!(failed.has_failed_rollout() && failed.message.contains("route a.test/"), "{failed:?}");

        apply(&mut world, &[routed(gated("old", 2, "2"), "/")]);
        assert_eq!(watch(&mut world, 30, 2), ["old"], "an update keeps a contested route");
        assert!(!is_updating(&world));
        apply(&mut world, &[gated("old", 2, "2"), routed(gated("new", 2, "2"), "/")]);
        assert_eq!(watch(&mut world, 30, 2), ["new"]);
    }
}

#[test]
fn the_deletion_of_the_recipient_keeps_the_route_and_wakes_the_update() {
    let mut world = cluster(&[routed(gated("old", 1, "1"), "/")]);
    let ids = apply(&mut world, &[gated("old", 1, "1"), routed(gated("new", 1, BAD), "/")]);
    run(&mut world, 10);
    let before = world.state.clone();
    world.delete(ids[1]);
    let woken = affected(&before, &[RowKey::Deployment(ids[1])], &world.state);
    assert!(woken.contains(&ids[0]));
    assert_eq!(watch(&mut world, 10, 1), ["old"]);
    assert_eq!(world.deployment(ids[0]).reason, Some(Reason::RouteNotMoved));
    apply(&mut world, &[gated("old", 1, "1")]);
    run(&mut world, 20);
    assert!(world.state.route_list().is_empty(), "a later apply can remove the route");
}

#[test]
fn two_workers_exchange_their_routes() {
    for (image, expected) in [("1", ["b", "a"]), (BAD, ["a", "b"])] {
        let mut world = cluster(&[routed(gated("a", 1, "1"), "/1"), routed(gated("b", 3, "1"), "/2")]);
        apply(&mut world, &[routed(gated("a", 1, "1"), "/2"), routed(gated("b", 3, image), "/1")]);
        assert_eq!(watch(&mut world, if image == BAD { LONG } else { 30 }, 1), expected);
        assert!(!is_updating(&world));
    }
}

#[test]
fn a_proxy_takes_the_route_of_the_worker_that_it_depends_on() {
    for app in [gated("app", 1, "1"), worker("app", 1)] {
        let mut world = cluster(&[routed(app.clone(), "/")]);
        let depends_on = vec![DependencySpec { deployment: "app".into(), condition: Prerequisite::Running, restart: false }];
        apply(&mut world, &[app, routed(Specification { depends_on, ..gated("proxy", 1, "1") }, "/")]);
        assert_eq!(watch(&mut world, 30, 1), ["proxy"]);
        assert!(!is_updating(&world));
    }
}

#[test]
fn an_update_does_not_wait_for_a_recipient_that_needs_its_port() {
    let ports = vec![Port { published: 9000, target: 1, host_ip: "0.0.0.0".into(), protocol: Protocol::Tcp }];
    let mut world = cluster(&[routed(Specification { ports: ports.clone(), ..gated("old", 1, "1") }, "/")]);
    apply(&mut world, &[gated("old", 1, "1"), routed(Specification { ports, ..gated("new", 1, "1") }, "/")]);
    assert_eq!(watch(&mut world, 30, 0), ["new"]);
    assert_eq!(watch(&mut world, 1, 1), ["new"]);
}

#[test]
fn a_renamed_worker_gets_the_route_with_the_prune() {
    for (image, expected) in [("1", "new"), (BAD, "old")] {
        let mut world = cluster(&[]);
        pruning_release(&mut world, &[routed(gated("old", 2, "1"), "/")]);
        run(&mut world, 15);
        pruning_release(&mut world, &[routed(gated("new", 2, image), "/")]);
        assert_eq!(watch(&mut world, 30, 2), [expected]);
    }
}

#[test]
fn an_update_waits_for_the_secret_of_its_route() {
    let mut world = cluster(&[routed(gated("web", 1, "1"), "/")]);
    let mut protected = routed(gated("web", 1, "1"), "/");
    protected.routes[0].rules.basic_auth = Some("users".into());
    let update = apply(&mut world, &[protected])[0];
    run(&mut world, 20);
    let message = world.deployment(update).message.clone();
    assert!(message.contains("routes[0].basic_auth") && message.contains("ring secret create users -n ns"), "{message}");
}

#[test]
fn a_route_cannot_move_to_a_worker_that_waits_for_the_end_of_the_update() {
    let mut world = cluster(&[routed(gated("app", 1, "1"), "/")]);
    let depends_on = vec![DependencySpec { deployment: "app".to_owned(), condition: Prerequisite::Deployed, restart: false }];
    let proxy = Specification { depends_on, ..routed(gated("proxy", 1, "1"), "/") };
    let update = apply(&mut world, &[gated("app", 1, "2"), proxy])[0];
    assert_eq!(watch(&mut world, 5, 1), ["app"]);
    let failed = world.deployment(update);
    assert!(failed.has_failed_rollout() && failed.message.contains("use the condition `running`"), "{failed:?}");
}

#[test]
fn an_update_that_no_ingress_node_reaches_fails() {
    let mut world = cluster(&[routed(gated("app", 1, "1"), "/")]);
    world.node("other", 4000, 8000, &[]);
    let mut moved = routed(gated("app", 1, "2"), "/");
    moved.placement.nodes = vec!["other".to_owned()];
    let update = apply(&mut world, &[moved])[0];
    run(&mut world, LONG);
    let failed = world.deployment(update);
    assert!(failed.has_failed_rollout() && failed.message.contains("no ingress node reaches it"), "{failed:?}");
}
