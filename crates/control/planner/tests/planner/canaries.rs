//! Tests canaries and blue-green updates.

mod blue_green;
mod judge;
mod late_plans;
mod properties;
mod resize;

use std::collections::BTreeMap;

use ring_planner::{AutoscaleOptions, Load, autoscale};
use ring_state::{Command, DeploymentChange as Done, EventKind, Reply, TrafficRole};
use ring_types::UpdateParallelism::{Count, Percent};
use ring_types::ingress::RouteDefinition;
use ring_types::{
    Autoscale, CanaryPolicy, Cpu, DeploymentId, ExitOutcome, NetworkMode, NodeStatus, Reason, Span, Specification,
    UpdateParallelism, UpdatePolicy,
};

use crate::data_world::with_folder;
use crate::rollouts::wanted;
use crate::world::{DEADLINE, World, gated, needs, worker};

fn with_policy(spec: Specification, canary: CanaryPolicy) -> Specification {
    let routes = vec![RouteDefinition { host: "a.test".into(), path: "/".into(), port: 80, ..RouteDefinition::default() }];
    Specification { update: Some(UpdatePolicy { canary: Some(canary), ..UpdatePolicy::default() }), routes, ..spec }
}

/// A worker whose canary waits for a user.
fn manual(spec: Specification, replicas: UpdateParallelism) -> Specification {
    with_policy(spec, CanaryPolicy { replicas, ..CanaryPolicy::default() })
}

/// Runs the first version on three nodes, and then the second. Returns both ids.
fn update(first: Specification, second: Specification) -> (World, DeploymentId, DeploymentId) {
    let mut world = World::with_nodes(3);
    let old = world.create(first);
    world.run_for(5);
    let new = world.create(second);
    world.run_for(5);
    (world, old, new)
}

/// Four old instances and this canary.
fn canary(replicas: UpdateParallelism) -> (World, DeploymentId, DeploymentId) {
    update(gated("db", 4, "v1"), manual(gated("db", 4, "v2"), replicas))
}

impl World {
    fn promote(&mut self, id: DeploymentId) -> Result<Done, String> {
        match self.apply(Command::PromoteDeployment { id }) {
            Reply::Deployments(outcomes) => Ok(outcomes[0].outcome),
            Reply::Refused(refusal) => Err(refusal.to_string()),
            other => panic!("{other:?}"),
        }
    }

    fn sizes<const N: usize>(&self, ids: [DeploymentId; N]) -> [usize; N] {
        ids.map(|id| wanted(self, id))
    }

    fn role(&self, id: DeploymentId) -> TrafficRole {
        self.state.traffic_role(&self.deployment(id))
    }

    fn count_events(&self, id: DeploymentId, kind: EventKind) -> usize {
        self.state.events(id).filter(|event| event.kind == kind).count()
    }

    /// Reports all live instances of a version as not ready.
    fn fail_readiness(&mut self, id: DeploymentId) {
        self.live(id).iter().for_each(|instance| self.health(instance.id, false, &[]));
        self.settle();
    }
}

#[test]
fn the_old_version_keeps_all_instances_until_the_promotion() {
    for (replicas, count) in [(Count(1), 1), (Percent(50), 2), (Count(9), 4)] {
        let (mut world, old, new) = canary(replicas);
        world.advance(Span::seconds(100_000));
        world.run_for(3);
        assert_eq!((world.sizes([old, new]), world.role(new)), ([4, count], TrafficRole::Canary { weight: 10 }));
        assert_eq!(world.deployment(new).reason, Some(Reason::CanaryWaiting));
        assert!(world.message().contains("`ring deployment promote ns/db`"), "{}", world.message());
        assert_eq!((world.promote(old), world.promote(new)), (Ok(Done::Scaled), Ok(Done::Unchanged)));
        assert_eq!(world.count_events(new, EventKind::CanaryPromoted), 1);
        assert_eq!(world.run_for(20), 4);
        assert_eq!((world.sizes([new]), world.state.deployments().count(), world.state.canaries().count()), ([4], 1, 0));
    }
}

#[test]
fn a_canary_without_health_checks_is_ready_after_ten_seconds() {
    let (mut world, _, new) = update(worker("db", 2), manual(Specification { image: "v2".into(), ..worker("db", 2) }, Count(1)));
    assert_eq!(world.deployment(new).reason, Some(Reason::RollingOut));
    world.run_for(7);
    assert_eq!(world.deployment(new).reason, Some(Reason::CanaryWaiting));
}

#[test]
fn a_canary_that_never_becomes_ready_cannot_be_promoted_and_fails_at_the_deadline() {
    let (mut world, old, new) = update(gated("db", 4, "v1"), manual(gated("db", 4, "broken"), Count(2)));
    assert!(world.promote(new).unwrap_err().contains("only 0 of 2 instances"));
    assert_eq!(world.run_for(120), 4);
    let failed = world.deployment(new);
    assert!(failed.reason == Some(Reason::RolloutDeadline) && failed.message.starts_with("0 of 2 ready"), "{}", failed.message);
    assert_eq!(world.sizes([old, new]), [4, 0]);
    assert!([old, new].iter().all(|id| world.promote(*id).unwrap_err().contains("is not a canary")));
}

#[test]
fn the_deadline_counts_only_the_times_in_which_the_canary_is_not_ready() {
    let (mut world, _, new) = canary(Count(1));
    // The start period adds 20 seconds, so the third interruption exceeds the deadline.
    for has_failed in [false, false, true] {
        world.run_for(1);
        world.advance(Span::seconds(10_000));
        world.fail_readiness(new);
        assert_eq!(world.deployment(new).canary().unwrap().ready_at, None);
        world.advance(Span(DEADLINE.0 / 2));
        world.settle();
        assert_eq!(world.deployment(new).has_failed_rollout(), has_failed);
    }
}

#[test]
fn a_canary_that_keeps_crashing_fails() {
    let (mut world, old, new) = canary(Count(1));
    for _ in 0..100 {
        world.live(new).iter().for_each(|instance| world.end(instance.id, ExitOutcome::Code(1)));
        assert!(world.run_for(1) >= 4);
    }
    assert!(world.deployment(new).has_failed_rollout());
    assert_eq!(world.sizes([old, new]), [4, 0]);
}

#[test]
fn an_abort_stops_the_canary_even_if_an_old_instance_is_not_ready() {
    let (mut world, old, new) = canary(Count(2));
    world.health(world.live(old)[0].id, false, &[]);
    assert_eq!(world.restart_or_rollback(new, Command::RollbackDeployment).unwrap().outcome, Done::Restored(new));
    assert_eq!(world.role(new), TrafficRole::Standby);
    world.settle();
    assert_eq!(world.sizes([old, new]), [4, 0]);
}

#[test]
fn an_aborted_canary_stays_while_no_old_instance_is_ready() {
    let (mut world, old, new) = canary(Count(1));
    world.fail_readiness(old);
    world.restart_or_rollback(new, Command::RollbackDeployment).unwrap();
    world.settle();
    assert_eq!(world.sizes([old, new]), [4, 1]);
    let third = world.create(manual(gated("db", 4, "v3"), Count(1)));
    world.settle();
    assert_eq!(world.sizes([old, new, third]), [4, 1, 1], "the aborted canary does not block a correction");
    world.ready(world.live(old)[0].id);
    world.settle();
    assert_eq!(world.sizes([old, new, third]), [4, 0, 1]);
}

#[test]
fn a_third_version_has_its_own_canary() {
    for is_promoted in [false, true] {
        let (mut world, old, second) = canary(Count(2));
        if is_promoted {
            world.promote(second).unwrap();
            world.run_for(1);
        }
        let third = world.create(manual(gated("db", 4, "v3"), Count(1)));
        assert!(world.run_for(10) >= 4);
        assert_eq!(world.sizes([old, second, third]), [4, 0, 1]);
        assert_eq!(world.state.canaries().map(|canary| canary.id).collect::<Vec<_>>(), [third]);
    }
}

#[test]
fn scaling_changes_both_versions() {
    let (mut world, old, new) = canary(Percent(25));
    for (replicas, sizes) in [(8, [8, 2]), (2, [2, 1]), (0, [0, 0]), (3, [3, 1])] {
        world.apply(Command::ScaleDeployment { id: new, replicas });
        world.run_for(5);
        assert_eq!((world.sizes([old, new]), world.deployment(new).is_canary()), (sizes, true));
    }
}

#[test]
fn the_policy_changes_in_place_and_its_removal_promotes() {
    let (mut world, old, new) = canary(Count(1));
    let larger = CanaryPolicy { replicas: Count(3), weight: 50, ..CanaryPolicy::default() };
    assert_eq!(world.create(with_policy(gated("db", 4, "v2"), larger)), new);
    world.run_for(5);
    assert_eq!((world.sizes([old, new]), world.role(new)), ([4, 3], TrafficRole::Canary { weight: 50 }));
    assert_eq!(world.create(Specification { update: None, ..manual(gated("db", 4, "v2"), Count(1)) }), new);
    assert_eq!(world.run_for(15), 4);
    assert_eq!((world.sizes([new]), world.state.deployments().count()), ([4], 1));
}

#[test]
fn autoscaling_only_adds_instances_and_adds_them_to_both_versions() {
    let scaled = |image| Specification { autoscale: Some(Autoscale { min: 1, max: 9, target_cpu: 50 }), ..gated("db", 2, image) };
    let (mut world, old, new) = update(scaled("v1"), manual(scaled("v2"), Percent(50)));
    world.advance(Span::seconds(1000));
    let decide = |world: &World, cpu| {
        let load = |node| Load { node, cpu: Cpu(cpu), samples: 3, at: world.now };
        let loads: BTreeMap<_, _> = world.state.instances().map(|i| (i.id, load(i.node))).collect();
        autoscale(&world.state, &loads, world.now, &AutoscaleOptions::default())
    };
    assert!(decide(&world, 1).is_empty());
    let actions = decide(&world, 1000);
    assert_eq!(actions.len(), 1);
    world.apply(Command::Plan { actions });
    world.run_for(5);
    assert_eq!(world.sizes([old, new]), [4, 2]);
}

#[test]
fn a_drain_moves_both_versions_without_a_loss_of_ready_instances() {
    let (mut world, old, new) = canary(Count(1));
    let (node, observed) = (world.live(new)[0].node, world.deployment(new).canary());
    assert!(world.live(old).iter().any(|instance| instance.node == node));
    world.drain_within(node, 1000);
    assert!(world.run_for(30) >= 5);
    assert_eq!((world.state.instances_on(node).count(), world.sizes([old, new])), (0, [4, 1]));
    assert_eq!(world.deployment(new).canary(), observed);
}

#[test]
fn a_lost_node_restarts_the_observation() {
    let (mut world, old, new) = canary(Count(1));
    let lost_at = world.now;
    world.set_node(world.live(new)[0].node, NodeStatus::Lost);
    world.run_for(10);
    assert_eq!(world.sizes([old, new]), [4, 1]);
    assert!(world.deployment(new).canary().unwrap().ready_at > Some(lost_at));
}

#[test]
fn no_old_instance_makes_room_for_a_canary() {
    let large = |image| needs(gated("db", 3, image), 3000, 0);
    let (mut world, old, new) = update(large("v1"), manual(large("v2"), Count(1)));
    assert_eq!((world.sizes([old, new]), Reason::word(world.deployment(new).reason)), ([3, 0], "not_placed"));
    assert_eq!(world.run_for(120), 3);
    assert!(world.deployment(new).has_failed_rollout());
}

#[test]
fn first_versions_force_restarts_and_rollbacks_have_no_canary() {
    let (mut world, _, _) = update(manual(gated("db", 2, "v1"), Count(1)), manual(gated("db", 2, "v1"), Count(1)));
    let changes: [fn(&mut World); 4] = [
        |_| {},
        |world| _ = world.change(manual(gated("db", 2, "v2"), Count(1)), true),
        |world| _ = world.restart_or_rollback(world.db(), Command::RestartDeployment).unwrap(),
        |world| _ = world.restart_or_rollback(world.db(), Command::RollbackDeployment).unwrap(),
    ];
    for change in changes {
        change(&mut world);
        world.run_for(15);
        assert_eq!(world.deployment(world.db()).canary(), None);
        assert_eq!((world.slots().len(), world.state.deployments().count()), (2, 1));
    }
}

#[test]
fn a_version_without_instances_gives_no_canary_and_says_so() {
    let (world, _, new) = update(gated("db", 0, "v1"), manual(gated("db", 1, "v2"), Count(1)));
    assert_eq!((world.deployment(new).canary(), world.sizes([new])), (None, [1]));
    assert!(world.state.events(new).any(|event| event.message.starts_with("starts without a canary")));
}

#[test]
fn a_canary_that_cannot_overlap_is_refused() {
    let on_host = Specification { network: NetworkMode::Host, ..gated("db", 2, "v1") };
    let cases = [
        (on_host, gated("db", 2, "v2")),
        (with_folder(1, "v1"), with_folder(1, "v2")),
        (with_folder(2, "v1"), with_folder(2, "v2")),
    ];
    for (first, second) in cases {
        let (mut world, old, _) = update(first.clone(), first);
        let deployments = vec![ring_state::ApplyDeployment::new(DeploymentId(world.new_uuid()), manual(second, Count(1)).into())];
        let (namespaces, configs) = (Vec::new(), Vec::new());
        let reply = world.apply(Command::Apply {
            namespaces,
            configs,
            deployments,
            force: false,
            rollout_deadline: None,
            secrets: Vec::new(),
        });
        assert!(matches!(&reply, Reply::Refused(refusal) if refusal.to_string().contains("cannot run beside")), "{reply:?}");
        assert_eq!((world.db(), world.state.deployments().count()), (old, 1));
    }
}
