//! Tests the decision about a canary.

use ring_planner::canary::judge;
use ring_state::CanaryStep::{self, FailErrors, FailUnobserved, Promote};
use ring_state::{Action, Command, Reply, TrafficRole};
use ring_types::traffic::{Comparison, Counts, Observation};
use ring_types::{CanaryPolicy, DeploymentId, Reason, Span, Specification, Timestamp, UpdateParallelism};

use super::{canary, update, with_policy};
use crate::world::{DEADLINE, World, gated};

const DURATION: Span = Span::seconds(60);

pub(super) fn timed() -> Specification {
    with_policy(gated("db", 4, "v2"), CanaryPolicy { duration: Some(DURATION), ..CanaryPolicy::default() })
}

/// Each pair is the errors and the requests of a version.
fn seen(canary: (u64, u64), previous: (u64, u64)) -> Observation {
    let [canary, previous] = [canary, previous].map(|(errors, requests)| Counts { requests, errors });
    let total = Comparison { canary, previous };
    Observation { since: Timestamp(0), total, recent: total, silent: Vec::new() }
}

fn step(world: &World, id: DeploymentId, observation: &Observation) -> Option<CanaryStep> {
    judge(&world.state, &world.deployment(id), observation, world.now).map(|action| match action {
        Action::StepCanary { step, .. } => step,
        other => panic!("{other:?}"),
    })
}

/// Applies the decision, and returns its text.
fn decide(world: &mut World, id: DeploymentId, observation: &Observation) -> String {
    let action = judge(&world.state, &world.deployment(id), observation, world.now).unwrap();
    assert_eq!(world.apply(Command::Plan { actions: vec![action] }), Reply::Planned { skipped: 0 });
    world.state.events(id).next_back().unwrap().message.clone()
}

#[test]
fn only_errors_that_chance_does_not_explain_fail_a_canary() {
    let cases = [
        ("a fifth fails", (20, 100), (0, 900), Some(FailErrors), FailErrors),
        ("only the canary has requests", (20, 100), (0, 0), Some(FailErrors), FailErrors),
        ("slightly above the limit in many requests", (300, 10_000), (0, 90_000), Some(FailErrors), FailErrors),
        ("worse than a faulty old version", (600, 1000), (3000, 9000), Some(FailErrors), FailErrors),
        ("probably above the limit", (10, 100), (0, 900), None, FailErrors),
        ("possibly below the limit", (5, 100), (0, 900), None, Promote),
        ("below the limit", (190, 10_000), (0, 90_000), None, Promote),
        ("no requests", (0, 0), (0, 0), None, Promote),
        ("few requests, and all fail", (99, 99), (0, 900), None, FailErrors),
        ("too few errors", (4, 9), (0, 900), None, Promote),
        ("a complete outage", (1000, 1000), (9000, 9000), None, Promote),
        ("a partial outage", (58, 100), (450, 900), None, Promote),
        ("an outage with few requests to the old version", (700, 1000), (2, 4), None, Promote),
    ];
    let (mut world, _, new) = update(gated("db", 4, "v1"), timed());
    assert_eq!(world.deployment(new).reason, Some(Reason::CanaryObserving));
    for (name, canary, previous, early, _) in cases {
        assert_eq!(step(&world, new, &seen(canary, previous)), early, "{name}");
    }
    world.advance(DURATION);
    for (name, canary, previous, _, last) in cases {
        assert_eq!(step(&world, new, &seen(canary, previous)), Some(last), "{name}");
    }
}

#[test]
fn a_canary_that_fails_half_of_its_few_requests_is_not_promoted() {
    let cases = [
        ("the only request fails", (1, 1), (0, 900), FailErrors),
        ("all requests fail", (4, 4), (0, 900), FailErrors),
        ("only the canary has requests", (4, 4), (0, 0), FailErrors),
        ("half of the requests fail", (2, 4), (0, 900), FailErrors),
        ("worse than a faulty old version", (6, 10), (360, 900), FailErrors),
        ("less than half of the requests fail", (1, 3), (0, 900), Promote),
        ("one stray error", (1, 50), (0, 900), Promote),
        ("a complete outage", (4, 4), (900, 900), Promote),
        ("within the limit of the old version", (2, 4), (441, 900), Promote),
    ];
    let (mut world, old, new) = update(gated("db", 4, "v1"), timed());
    for (name, canary, previous, _) in cases {
        assert_eq!(step(&world, new, &seen(canary, previous)), None, "{name}");
    }
    world.advance(DURATION);
    for (name, canary, previous, last) in cases {
        assert_eq!(step(&world, new, &seen(canary, previous)), Some(last), "{name}");
    }
    let message = decide(&mut world, new, &seen((4, 4), (0, 900)));
    assert!(message.starts_with("4 of 4 requests to the canary failed"), "{message}");
    world.settle();
    assert_eq!(world.sizes([old, new]), [4, 0]);
}

#[test]
fn equal_versions_rarely_fail_in_many_checks() {
    let (world, _, new) = canary(UpdateParallelism::Count(1));
    let mut seed = 1_u64;
    let mut errors = |requests, percent| {
        let draws = (0..requests).map(|_| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (seed >> 33) % 100
        });
        draws.filter(|draw| *draw < percent).count() as u64
    };
    for percent in [1, 10, 50] {
        let fails = |_: &u32| {
            let (mut canary, mut previous) = (0, 0);
            (1..=60).any(|check| {
                canary += errors(10, percent);
                previous += errors(90, percent);
                step(&world, new, &seen((canary, check * 10), (previous, check * 90))).is_some()
            })
        };
        let failures = (0..300).filter(fails).count();
        assert!(failures <= 3, "{failures} of 300 failed with {percent}% of errors");
    }
}

#[test]
fn a_late_fault_fails_a_canary_that_waits_for_a_user() {
    let (mut world, old, new) = canary(UpdateParallelism::Count(1));
    world.advance(Span::seconds(86_400));
    let long = seen((40, 1_000_000), (0, 9_000_000));
    assert_eq!(step(&world, new, &long), None);
    let message = decide(&mut world, new, &Observation { recent: seen((40, 600), (0, 5400)).recent, ..long });
    assert!(message.starts_with("40 of 600 requests to the canary failed, and 0 of 5400 to the old version"), "{message}");
    assert_eq!((Reason::word(world.deployment(new).reason), world.role(new)), ("canary_errors", TrafficRole::Standby));
    world.settle();
    assert_eq!(world.sizes([old, new]), [4, 0]);
    assert_eq!(step(&world, new, &seen((100, 100), (0, 900))), None);
}

#[test]
fn a_promotion_says_whether_requests_were_compared() {
    for (requests, on_health) in [(99, true), (100, false)] {
        let (mut world, _, new) = update(gated("db", 4, "v1"), timed());
        world.advance(DURATION);
        assert_eq!(decide(&mut world, new, &seen((0, requests), (0, 900))).contains("only its health decided"), on_health);
        assert_eq!(world.run_for(20), 4);
        assert_eq!((world.sizes([new]), world.state.deployments().count()), ([4], 1));
    }
}

#[test]
fn an_old_version_without_ready_instances_is_no_base_for_a_comparison() {
    let (mut world, old, new) = update(gated("db", 4, "v1"), timed());
    world.fail_readiness(old);
    assert_eq!(step(&world, new, &seen((500, 1000), (0, 0))), None);
}

#[test]
fn a_new_leader_and_an_interruption_restart_the_duration() {
    let (mut world, _, new) = update(gated("db", 4, "v1"), timed());
    world.advance(DURATION);
    let quiet = seen((0, 0), (0, 0));
    assert_eq!(step(&world, new, &Observation { since: world.now - Span(DURATION.0 - 1), ..quiet.clone() }), None);
    world.fail_readiness(new);
    assert_eq!(step(&world, new, &quiet), None);
    world.run_for(50);
    assert_eq!(step(&world, new, &quiet), None);
    world.run_for(11);
    assert_eq!(step(&world, new, &quiet), Some(Promote));
}

#[test]
fn a_silent_ingress_node_delays_the_promotion_until_the_deadline() {
    let (mut world, _, new) = update(gated("db", 4, "v1"), timed());
    let silent = vec![world.state.nodes().next().unwrap().id];
    let good = Observation { silent: silent.clone(), ..seen((0, 1000), (0, 9000)) };
    world.advance(DURATION);
    assert_eq!(step(&world, new, &good), None);
    assert_eq!(step(&world, new, &Observation { silent, ..seen((200, 1000), (0, 9000)) }), Some(FailErrors));
    world.advance(DEADLINE);
    assert_eq!(step(&world, new, &good), Some(FailUnobserved));
    assert!(decide(&mut world, new, &good).contains("ingress node 'n0'"));

    let (mut world, _, new) = update(gated("db", 4, "v1"), Specification { routes: Vec::new(), ..timed() });
    world.advance(DURATION);
    assert_eq!(step(&world, new, &good), Some(Promote), "a canary without routes needs no ingress node");
}
