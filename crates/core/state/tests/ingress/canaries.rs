//! The instances of canaries in the views of the ingress and of the cluster network.

use proptest::prelude::*;
use ring_state::{Action, CanaryStep, Command, IngressSnapshot, Reply, RolloutPhase, State};
use ring_types::ingress::{IngressView, RouteDefinition, ServedRoute};
use ring_types::network::NetworkView;
use ring_types::{CanaryPolicy, ExitOutcome, InstanceState, Span, Specification, UpdateParallelism, UpdatePolicy};

use super::{cluster, end_rollout, manifest, route, start, view, web};
use crate::common::{World, deployment_id, node_id};

/// Version `n`. With the weight 0, it is a blue-green update.
fn version(n: u128, weight: u32, routes: Vec<RouteDefinition>) -> Specification {
    let replicas = if weight == 0 { UpdateParallelism::Percent(100) } else { UpdateParallelism::Count(1) };
    let canary = CanaryPolicy { replicas, weight, keep_previous: (weight == 0).then_some(Span::ZERO), ..CanaryPolicy::default() };
    let update = Some(UpdatePolicy { canary: Some(canary), ..UpdatePolicy::default() });
    Specification { update, image: format!("v{n}"), ..web("a", "web", routes) }
}

/// Instance 1 of the old version, and instance 2 of the canary.
fn pair(weight: u32, old: Vec<RouteDefinition>, new: Vec<RouteDefinition>) -> World {
    let mut world = cluster();
    for (n, routes) in [(1, old), (2, new)] {
        world.apply(n, version(n, weight, routes));
        start(&mut world, n, 2);
    }
    world
}

fn routed(weight: u32) -> World {
    pair(weight, vec![route("/")], vec![route("/")])
}

fn served(world: &World) -> Vec<ServedRoute> {
    view(&world.state, 1).routes.into_values().collect()
}

/// The regular instances of the first route, and the weight and the instances of its canary.
fn split(world: &World) -> (Vec<u128>, Option<(u32, Vec<u128>)>) {
    let numbers = |backends: &[ring_types::ingress::Backend]| backends.iter().map(|one| one.instance.0.as_u128()).collect();
    let first = served(world).remove(0);
    (numbers(&first.backends), first.canary.map(|canary| (canary.weight, numbers(&canary.backends))))
}

fn network(state: &State) -> NetworkView {
    let mut view = NetworkView::default();
    view.apply(state.network_snapshot(node_id(2)).complete());
    view
}

fn in_dns(world: &World) -> Vec<u128> {
    let mut ready: Vec<_> =
        network(&world.state).endpoints.values().filter(|e| e.ready).map(|e| e.instance.0.as_u128()).collect();
    ready.sort_unstable();
    ready
}

fn promote(world: &mut World, n: u128) -> Reply {
    world.run(Command::PromoteDeployment { id: deployment_id(n) })
}

fn fail(world: &mut World, n: u128) -> u32 {
    world.plan(vec![Action::StepCanary { deployment: deployment_id(n), step: CanaryStep::FailErrors, message: String::new() }])
}

fn exit(world: &mut World, n: u128) {
    world.report(node_id(2), n, InstanceState::Exited, Some(ExitOutcome::Code(1)));
}

#[test]
fn a_routed_canary_has_its_weight_and_enters_dns_with_its_promotion() {
    let mut world = routed(10);
    assert_eq!((split(&world), in_dns(&world)), ((vec![1], Some((10, vec![2]))), vec![1]));
    let before = world.state.clone();
    promote(&mut world, 2);
    assert!(world.state.ingress_changed_since(&before) && world.state.network_changed_since(&before));
    assert_eq!((split(&world), in_dns(&world)), ((vec![2, 1], None), vec![1, 2]));
}

#[test]
fn a_canary_without_routes_is_in_dns_unless_its_weight_is_zero() {
    for (weight, expected) in [(10, vec![1, 2]), (0, vec![1])] {
        let mut world = pair(weight, Vec::new(), Vec::new());
        assert_eq!(in_dns(&world), expected);
        fail(&mut world, 2);
        assert_eq!(in_dns(&world), [1]);
    }
}

#[test]
fn a_failed_or_deleted_canary_gets_requests_only_without_an_old_instance() {
    let ends: [fn(&mut World); 2] = [
        |world| assert_eq!(fail(world, 2), 0),
        |world| drop(world.run(Command::DeleteDeployments { ids: vec![deployment_id(2)] })),
    ];
    for (end, weight) in ends.into_iter().flat_map(|end| [(end, 10), (end, 0)]) {
        let mut world = routed(weight);
        end(&mut world);
        assert_eq!((split(&world), in_dns(&world)), ((vec![1], None), vec![1]));
        exit(&mut world, 1);
        let fallback = if weight == 0 { Vec::new() } else { vec![2] };
        assert_eq!((split(&world), in_dns(&world)), ((fallback.clone(), None), fallback));
    }
}

#[test]
fn a_canary_with_a_weight_replaces_a_missing_old_version_in_dns() {
    for (weight, expected) in [(10, vec![2]), (0, Vec::new())] {
        let mut world = routed(weight);
        exit(&mut world, 1);
        assert_eq!(in_dns(&world), expected);
    }
}

#[test]
fn a_blue_green_promotion_moves_all_requests_in_one_entry() {
    let mut world = routed(0);
    promote(&mut world, 2);
    assert_eq!((split(&world), in_dns(&world)), ((vec![2], None), vec![2]));
    assert_eq!(end_rollout(&mut world, 2, RolloutPhase::Completed), 0);
    assert_eq!((split(&world), in_dns(&world)), ((vec![2], None), vec![2]));
    exit(&mut world, 2);
    assert_eq!((split(&world), in_dns(&world)), ((vec![1], None), vec![1]));
}

#[test]
fn changed_and_new_routes_of_a_blue_green_version_wait_for_its_promotion() {
    let mut world = pair(0, vec![route("/")], vec![RouteDefinition { port: 9090, ..route("/") }, route("/new")]);
    let before = served(&world);
    assert_eq!(before.iter().map(|one| &one.route).collect::<Vec<_>>(), [&ring_types::ingress::Route::from(route("/"))]);
    assert_eq!(before[0].canary.as_ref().unwrap().backends[0].address.port(), 9090);
    promote(&mut world, 2);
    assert_eq!(served(&world).iter().map(|one| one.route.port).collect::<Vec<_>>(), [9090, 8080]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn changes_and_stored_rows_give_the_same_views(steps in prop::collection::vec((0..8_u8, 0..6_u128), 40)) {
        let (mut world, mut sent, mut received, mut newest) = (routed(10), IngressSnapshot::default(), IngressView::default(), 2);
        for (step, choice) in steps {
            match step {
                0 | 1 => {
                    newest += 1;
                    let routes = [route("/"), route("/more")][..choice as usize % 3].to_vec();
                    world.run(manifest(newest, vec![version(newest, [0, 10][choice as usize % 2], routes)]));
                }
                2 | 3 => start(&mut world, newest, 2),
                4 => drop(promote(&mut world, newest)),
                5 => _ = fail(&mut world, newest),
                6 => _ = end_rollout(&mut world, newest, RolloutPhase::Completed),
                _ => exit(&mut world, newest.saturating_sub(choice)),
            }
            let current = world.state.ingress_snapshot(node_id(1));
            if let Some(update) = current.changes_since(&sent) {
                received.apply(update);
            }
            sent = current;
            let loaded = State::from_rows(world.state.revision(), world.state.rows()).unwrap();
            prop_assert_eq!(&received, &view(&loaded, 1));
            prop_assert_eq!(network(&world.state), network(&loaded));
            prop_assert_eq!(world.state.canaries().count(), loaded.canaries().count());
        }
    }
}
