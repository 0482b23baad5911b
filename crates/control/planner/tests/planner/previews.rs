//! Tests that a preview matches the later plans.

use ring_planner::{Preview, is_time_to_fetch, next_nodes, preview};
use ring_types::{DeploymentId, NodeId, Port, Protocol};

use crate::world::{World, gated, job, needs, worker};

fn one(world: &World, id: DeploymentId) -> Preview {
    preview(&world.state, &[id]).remove(0)
}

fn nodes(preview: &Preview) -> Vec<Option<NodeId>> {
    preview.instances.iter().map(|expected| expected.placed.clone().ok()).collect()
}

#[test]
fn new_instances_go_where_the_plan_puts_them() {
    let mut world = World::with_nodes(3);
    let id = world.create(needs(worker("w", 4), 500, 100));
    let expected = nodes(&one(&world, id));
    world.settle();
    let mut placed: Vec<_> = world.live(id).iter().map(|i| (i.slot, Some(i.node))).collect();
    placed.sort_unstable();
    assert_eq!(placed.into_iter().map(|(_, node)| node).collect::<Vec<_>>(), expected);
    assert_eq!(one(&world, id), Preview::default(), "no instance is missing");
}

#[test]
fn an_unplaceable_instance_has_a_reason() {
    let mut world = World::with_nodes(2);
    let id = world.create(needs(worker("w", 3), 3000, 100));
    let preview = one(&world, id);
    let fitting = preview.instances.iter().filter(|expected| expected.placed.is_ok()).count();
    assert_eq!((fitting, preview.instances.len()), (2, 3));
    let why = preview.instances[2].placed.clone().unwrap_err();
    assert_eq!(why, "insufficient cpu on 2 nodes (2 short)");
}

#[test]
fn replaced_instances_free_their_capacity_and_ports() {
    let mut world = World::with_nodes(1);
    let mut spec = needs(worker("w", 1), 3000, 100);
    spec.ports = vec![Port { published: 80, target: 80, host_ip: "0.0.0.0".into(), protocol: Protocol::Tcp }];
    let old = world.create(spec.clone());
    world.settle();
    world.run_all(old);
    spec.image = "other".into();
    let new = world.change(spec, false).id;
    assert_ne!(old, new);
    assert!(one(&world, new).instances[0].placed.is_ok(), "{:?}", one(&world, new));
}

#[test]
fn a_rolling_update_reuses_the_capacity_of_its_parent() {
    let mut world = World::with_nodes(2);
    let spare = needs(gated("w", 2, "v1"), 2000, 100);
    let old = world.create(spare);
    world.settle();
    world.run_all(old);
    let new = world.change(needs(gated("w", 2, "v2"), 2000, 100), false).id;
    let preview = one(&world, new);
    assert!(preview.instances.len() == 2 && preview.instances.iter().all(|expected| expected.placed.is_ok()), "{preview:?}");
}

#[test]
fn a_preview_shows_blockers_and_placement() {
    let mut world = World::with_nodes(1);
    let mut spec = job("j");
    spec.depends_on = vec![ring_types::DependencySpec {
        deployment: "db".into(),
        condition: ring_types::Prerequisite::Running,
        restart: false,
    }];
    let id = world.create(spec);
    let preview = one(&world, id);
    assert!(preview.waits_for.as_deref().unwrap().contains("'db'"), "{preview:?}");
    assert!(preview.instances[0].placed.is_ok());
}

#[test]
fn previews_account_for_earlier_placements() {
    let mut world = World::with_nodes(1);
    let first = world.create(needs(worker("a", 1), 3000, 100));
    let second = world.create(needs(worker("b", 1), 3000, 100));
    let both = preview(&world.state, &[first, second]);
    assert!(both[0].instances[0].placed.is_ok() && both[1].instances[0].placed.is_err(), "{both:?}");
}

#[test]
fn only_a_fixed_image_is_fetched_while_a_dependency_runs() {
    let mut world = World::with_nodes(3);
    world.create(job("migrate"));
    for (name, image, expected) in [("tag", "web:1".to_owned(), false), ("digest", format!("web@sha256:{:064}", 1), true)] {
        let mut spec = gated(name, 2, &image);
        spec.config.image_pull_policy = ring_types::PullPolicy::IfNotPresent;
        let condition = ring_types::Prerequisite::Completed;
        spec.depends_on = vec![ring_types::DependencySpec { deployment: "migrate".into(), condition, restart: false }];
        let id = world.create(spec);
        world.settle();
        assert_eq!(is_time_to_fetch(&world.state, &world.deployment(id)), expected, "{name}");
        assert_eq!(next_nodes(&world.state, id).len(), 2);
    }
}

#[test]
fn the_other_nodes_of_an_update_fetch_after_its_first_instance_has_started() {
    let mut world = World::with_nodes(3);
    let old = world.create(gated("w", 3, "web:1"));
    world.settle();
    world.run_all(old);
    world.pass_checks();
    world.settle();
    let new = world.change(gated("w", 3, "web:2"), false).id;
    world.settle();
    assert!(!is_time_to_fetch(&world.state, &world.deployment(new)));
    world.run_all(new);
    assert!(is_time_to_fetch(&world.state, &world.deployment(new)));
    let (nodes, first) = (next_nodes(&world.state, new), world.live(new)[0].node);
    assert!(nodes.len() == 2 && !nodes.contains(&first), "{nodes:?}");
}
