//! Tests of the evaluation of probes: tables and properties.

use proptest::prelude::*;
use ring_types::{CheckAction, Probe};
use serde_json::json;

use super::*;

fn spec(readiness: bool) -> CheckSpec {
    CheckSpec {
        kind: Probe::Tcp { port: 1 },
        interval: Span::seconds(2),
        timeout: Span::seconds(1),
        threshold: 3,
        on_failure: CheckAction::Restart,
        readiness,
        min_healthy_time: Span::seconds(10),
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    }
}

fn without_early_probes() -> CheckSpec {
    CheckSpec { kind: Probe::Command { command: "true".into() }, ..spec(true) }
}

fn held(ready: bool, failing: &[u32]) -> Health {
    let failing = failing.iter().map(|check| FailingCheck { check: *check, message: "before".into() });
    Health { ready, failing: failing.collect(), unproven: None, is_primary: false }
}

fn seen(healthy: bool) -> CheckResult {
    CheckResult { healthy, message: if healthy { "well" } else { "refused" }.into() }
}

/// Records one probe of check 0 that takes no time.
fn probe(checks: &mut Checks, at: u64, healthy: bool) -> Health {
    let at = Span(at);
    checks.record_probe(0, (at, at), &seen(healthy));
    checks.health(at)
}

fn fails(health: &Health) -> Vec<u32> {
    health.failing.iter().map(|failing| failing.check).collect()
}

#[test]
fn the_threshold_counts_failures_in_a_row() {
    let mut checks = Checks::new(&[spec(false)], Span::ZERO, None);
    let said: Vec<_> = [false, false, true, false, false, false, false, true]
        .into_iter()
        .enumerate()
        .map(|(n, healthy)| !probe(&mut checks, n as u64 * 2_000, healthy).failing.is_empty())
        .collect();
    assert_eq!(said, [false, false, false, false, false, true, true, false]);
}

#[test]
fn the_first_counted_failure_is_reported() {
    let mut checks = Checks::new(&[spec(false)], Span::ZERO, None);
    for (at, message) in [(0, "one"), (1, "early"), (2, "two"), (4, "three"), (6, "four")] {
        checks.record_probe(0, (Span::seconds(at), Span::seconds(at)), &CheckResult { healthy: false, message: message.into() });
    }
    assert_eq!(checks.health(Span::ZERO).failing, [FailingCheck { check: 0, message: "three".into() }]);
}

#[test]
fn failures_that_began_in_the_start_period_do_not_count() {
    let check = CheckSpec { start_period: Span::seconds(5), threshold: 2, ..spec(false) };
    let mut checks = Checks::new(&[check], Span::ZERO, None);
    for at in [0, 2_000, 4_999] {
        assert_eq!(fails(&probe(&mut checks, at, false)), [0; 0], "at {at}");
    }
    // The probe began within the start period, although it failed later.
    checks.record_probe(0, (Span(4_999), Span(7_000)), &seen(false));
    assert_eq!(fails(&probe(&mut checks, 7_000, false)), [0; 0]);
    assert_eq!(fails(&probe(&mut checks, 9_000, false)), [0]);
}

#[test]
fn the_start_period_does_not_keep_a_failing_instance_ready() {
    let check = CheckSpec { start_period: Span::seconds(100), min_healthy_time: Span::ZERO, ..spec(true) };
    let mut checks = Checks::new(&[check], Span::ZERO, None);
    assert!(probe(&mut checks, 1_000, true).ready);
    for (at, ready) in [(2_000, true), (3_000, true), (4_000, false)] {
        let health = probe(&mut checks, at, false);
        assert_eq!((health.ready, fails(&health).len()), (ready, 0), "at {at}");
    }
}

#[test]
fn readiness_needs_health_without_a_break() {
    let mut checks = Checks::new(&[spec(true)], Span::ZERO, None);
    assert!(!probe(&mut checks, 1_000, true).ready);
    assert_eq!(checks.next_wakeup(), Some(Span::seconds(1)), "the first probe has not started");
    assert!(!probe(&mut checks, 9_000, false).ready);
    assert!(!probe(&mut checks, 10_000, true).ready, "a failure restarts the time");
    assert!(!checks.health(Span(19_999)).ready);
    assert!(checks.health(Span(20_000)).ready, "it becomes ready without a further probe");
}

#[test]
fn readiness_is_lost_at_the_threshold_and_regained() {
    let check = CheckSpec { min_healthy_time: Span::seconds(3), ..spec(true) };
    let mut checks = Checks::new(&[check], Span::ZERO, None);
    probe(&mut checks, 0, true);
    assert!(checks.health(Span(3_000)).ready);
    let said: Vec<_> = [4_000, 6_000, 8_000].map(|at| probe(&mut checks, at, false).ready).into();
    assert_eq!(said, [true, true, false]);
    assert_eq!(fails(&checks.health(Span(8_000))), [0]);
    let back = probe(&mut checks, 10_000, true);
    assert_eq!((back.ready, fails(&back).len()), (false, 0));
    assert!(checks.health(Span(13_000)).ready);
}

#[test]
fn every_readiness_check_has_to_pass_and_others_do_not_matter() {
    let mut checks = Checks::new(&[spec(true), spec(true), spec(false)], Span::ZERO, None);
    for place in [0, 1] {
        assert!(!checks.health(Span::seconds(100)).ready);
        checks.record_probe(place, (Span::ZERO, Span::ZERO), &seen(true));
    }
    for at in [0, 2, 4].map(Span::seconds) {
        checks.record_probe(2, (at, at), &seen(false));
    }
    let health = checks.health(Span::seconds(10));
    assert_eq!((health.ready, fails(&health)), (true, vec![2]));
}

#[test]
fn without_a_readiness_check_each_check_holds_requests_back_while_it_fails() {
    let implicit = CheckSpec { implicit_readiness: true, ..spec(false) };
    let mut checks = Checks::new(&[implicit.clone(), spec(false)], Span::ZERO, None);
    assert!(!checks.health(Span::seconds(100)).ready);
    let probes = [false, true, false, true, true, false, false, false, true].into_iter().zip((0..).step_by(10_000));
    let ready: Vec<_> = probes.map(|(healthy, at)| probe(&mut checks, at, healthy).ready).collect();
    // After `min_healthy_time`, only the threshold ends the readiness.
    assert_eq!(ready, [false, true, false, true, true, true, true, false, true]);

    let mut checks = Checks::new(&[spec(true), implicit], Span::ZERO, None);
    probe(&mut checks, 0, true);
    assert!(checks.health(Span::seconds(10)).ready, "a readiness check decides alone");
}

#[test]
fn reported_health_is_retained_until_probes_change_it() {
    let specs = [spec(true), spec(false)];
    let now = Span::seconds(1_000);
    let mut checks = Checks::new(&specs, now, Some(&held(true, &[1])));
    assert_eq!(checks.health(now), held(true, &[1]));
    let once = |checks: &mut Checks, place, healthy| {
        checks.record_probe(place, (now, now), &seen(healthy));
        checks.health(now)
    };
    assert!(once(&mut checks, 0, false).ready);
    assert!(once(&mut checks, 0, false).ready);
    assert_eq!(fails(&once(&mut checks, 1, true)), [0; 0]);
    assert!(!once(&mut checks, 0, false).ready);
    // The same for a check that was not ready.
    let mut checks = Checks::new(&specs, now, Some(&held(false, &[])));
    assert!(!once(&mut checks, 0, true).ready);
}

#[test]
fn each_check_has_its_own_interval_and_one_probe_at_a_time() {
    let slow = CheckSpec { interval: Span::seconds(30), ..spec(false) };
    let quick = CheckSpec { interval: Span(250), ..spec(false) };
    let mut checks = Checks::new(&[slow, quick], Span::ZERO, None);
    assert_eq!((checks.due(Span::ZERO), checks.next_wakeup()), (vec![], Some(Span(250))));
    assert_eq!(checks.due(Span(250)), [1]);
    assert_eq!((checks.due(Span(900)), checks.next_wakeup()), (vec![], Some(Span(1_000))), "check 1 is being probed");
    assert_eq!(checks.due(Span(1_000)), [0]);
    assert_eq!(checks.next_wakeup(), None);
    checks.finish_probe(1, Span(250), Span(1_300));
    assert_eq!(checks.due(Span(1_300)), [1], "after a probe that exceeds the interval, the next one starts immediately");
    checks.finish_probe(1, Span(1_300), Span(1_310));
    assert_eq!(checks.next_wakeup(), Some(Span(1_550)), "the interval counts from start to start");
    checks.probe_now(1, Span(1_400));
    assert_eq!(checks.due(Span(1_400)), [1]);
    checks.probe_now(1, Span(1_500));
    assert_eq!(checks.due(Span(1_500)), [0; 0], "no second probe while one runs");
}

#[test]
fn native_health_results_are_accepted() {
    let mut checks = Checks::new(&[spec(true)], Span::ZERO, Some(&held(true, &[])));
    checks.mark_failing(0, "exit code 1");
    assert_eq!(
        checks.health(Span::ZERO),
        Health {
            ready: false,
            failing: vec![FailingCheck { check: 0, message: "exit code 1".into() }],
            unproven: None,
            is_primary: false
        }
    );
    assert_eq!(fails(&probe(&mut checks, 1_000, true)), [0; 0]);
}

proptest! {
    /// Definition: a check fails when the last `threshold` counted probes failed and none succeeded since.
    #[test]
    fn any_probes_add_up_as_defined(
        threshold in 1..5_u32,
        start_period in 0..20_000_u64,
        min_healthy_time in 0..10_000_u64,
        probes in prop::collection::vec((1..3_000_u64, any::<bool>()), 1..60),
    ) {
        let spec = CheckSpec {
            threshold,
            start_period: Span(start_period),
            min_healthy_time: Span(min_healthy_time),
            ..without_early_probes()
        };
        let mut checks = Checks::new(&[spec], Span::ZERO, None);
        let (mut at, mut past, mut was_ready) = (0, Vec::new(), false);
        for (pause, healthy) in probes {
            // The result of the elapsed time alone, before this probe.
            at += pause;
            was_ready = checks.health(Span(at - 1)).ready || was_ready;
            past.push((at, healthy));
            let health = probe(&mut checks, at, healthy);
            let streak: Vec<_> = past.iter().rev().take_while(|(_, healthy)| !healthy).collect();
            let counted = streak.iter().filter(|(at, _)| *at >= start_period).count();
            prop_assert_eq!(!health.failing.is_empty(), counted >= threshold as usize);
            let healthy_for = past.iter().rev().take_while(|(_, healthy)| *healthy).last().map(|(since, _)| at - since);
            let expected = if healthy {
                was_ready || healthy_for.is_some_and(|time| time >= min_healthy_time)
            } else {
                was_ready && streak.len() < threshold as usize
            };
            prop_assert_eq!(health.ready, expected);
            was_ready = health.ready;
        }
    }

    /// A check runs at most one probe at a time. Two regular probes start at least one interval apart.
    #[test]
    fn probes_of_a_check_never_overlap(interval in 1..5_000_u64, took in prop::collection::vec(0..9_000_u64, 1..40)) {
        let mut checks = Checks::new(&[CheckSpec { interval: Span(interval), ..without_early_probes() }], Span::ZERO, None);
        let mut last: Option<(u64, u64)> = None;
        for took in took {
            let begun = checks.next_wakeup().expect("no probe is running");
            prop_assert_eq!(checks.due(begun), vec![0]);
            prop_assert_eq!((checks.next_wakeup(), checks.due(Span(begun.0 + took))), (None, vec![]));
            if let Some((before, ended)) = last {
                prop_assert_eq!(begun.0, ended.max(before + interval.max(MIN_INTERVAL.0)));
            }
            last = Some((begun.0, begun.0 + took));
            checks.finish_probe(0, begun, Span(begun.0 + took));
        }
    }
}

fn of_image(config: &serde_json::Value) -> Checks {
    let zero = Span::ZERO;
    let own = CheckSpec { kind: Probe::Image, interval: zero, threshold: 0, min_healthy_time: zero, ..spec(true) };
    let mut checks = Checks::new(&[own], zero, None);
    assert!(!checks.health(zero).ready);
    assert_eq!(checks.due(MAX_FIRST_DELAY), [0]);
    checks.use_image_check(0, Some(&ImageCheck::from_config(config)), MAX_FIRST_DELAY);
    checks
}

/// Runs the due probes until the check is ready or fails, and returns that time.
fn first_verdict(checks: &mut Checks, is_healthy: impl Fn(u64) -> bool) -> (u64, bool) {
    loop {
        let at = checks.next_wakeup().unwrap();
        assert_eq!(checks.due(at), [0]);
        let health = probe(checks, at.0, is_healthy(at.0));
        checks.finish_probe(0, at, at);
        if health.ready || !health.failing.is_empty() {
            return (at.0, health.ready);
        }
    }
}

#[test]
fn an_image_without_a_check_is_ready_and_gets_no_probes() {
    for config in [json!({}), json!({ "Healthcheck": { "Test": ["NONE"] } })] {
        let mut checks = of_image(&config);
        assert!(checks.health(MAX_FIRST_DELAY).ready);
        assert_eq!((checks.health(WINDOW).unproven, checks.next_wakeup()), (None, None));
    }
}

#[test]
fn settings_come_from_the_manifest_then_the_image_then_the_defaults() {
    let check = json!({ "Test": ["CMD-SHELL", "a b"], "Timeout": 9_000_000_000_u64, "Retries": 5 });
    let found = of_image(&json!({ "Healthcheck": check, "Shell": ["bash", "-c"] })).spec(0);
    assert_eq!(found.kind, Probe::Exec { command: ["bash", "-c", "a b"].map(str::to_owned).to_vec() });
    assert_eq!((found.timeout, found.threshold, found.interval), (Span::seconds(1), 5, Span::seconds(30)));
}

#[test]
fn early_probes_need_two_successes_and_do_not_hasten_a_failure() {
    let config = json!({ "Healthcheck": { "Test": ["CMD", "check"] } });
    let mut checks = of_image(&config);
    assert_eq!(first_verdict(&mut checks, |at| at == 2_000 || at >= 6_000), (7_000, true));
    assert_eq!(checks.next_wakeup(), Some(Span(37_000)));
    let (at, ready) = first_verdict(&mut of_image(&config), |_| false);
    assert!(!ready && (91_000..94_000).contains(&at), "{at}");
}

#[test]
fn a_check_without_readiness_is_unproven_until_its_last_probe_has_passed() {
    let mut checks = Checks::new(&[spec(false)], Span::ZERO, None);
    let mut state = |at, healthy| {
        let health = probe(&mut checks, at, healthy);
        assert_eq!(health.ready, health.unproven.is_none());
        health.unproven
    };
    assert_eq!(state(1_000, false).as_deref(), Some(""), "a normal start");
    assert_eq!(state(3_000, false).as_deref(), Some("health check 0 has not passed: refused"));
    assert_eq!(state(4_000, true), None);
    assert!(state(6_000, false).is_some(), "it has not passed for min_healthy_time");
    assert_eq!([state(8_000, true), state(18_000, true), state(20_000, false)], [None, None, None]);
}

#[test]
fn the_port_of_a_route_needs_one_connection_and_never_fails() {
    let mut checks = Checks::new(&[spec(true)], Span::ZERO, Some(&held(true, &[]))).with_routes(&[80], Span::ZERO, None);
    for at in (1..20).map(Span::seconds) {
        checks.record_probe(1, (at, at), &seen(false));
    }
    let expected = Health { unproven: Some("its route cannot connect: refused".to_owned()), ..held(true, &[]) };
    let now = Span::seconds(20);
    assert_eq!(checks.health(now), expected);

    assert_eq!(checks.due(now), [0, 1]);
    checks.record_probe(1, (now, now), &seen(true));
    checks.finish_probe(1, now, now);
    assert_eq!((checks.health(now), checks.next_wakeup()), (held(true, &[]), None));
}

#[test]
fn a_readiness_check_of_a_port_finds_a_started_program_before_its_interval() {
    let check = CheckSpec { interval: Span::seconds(10), min_healthy_time: Span::ZERO, ..spec(true) };
    let (at, ready) = first_verdict(&mut Checks::new(std::slice::from_ref(&check), Span::ZERO, None), |at| at >= 1_500);
    assert!(ready && (1_500..1_700).contains(&at), "{at}");
    let (at, ready) = first_verdict(&mut Checks::new(&[check], Span::ZERO, None), |_| false);
    assert!(!ready && at >= 20_000, "early probes have hastened the failure: {at}");
}

#[test]
fn an_open_route_starts_the_probe_of_a_compose_check() {
    let (kind, interval) = (Probe::Command { command: "true".into() }, Span::seconds(30));
    let check = CheckSpec { kind, interval, on_failure: CheckAction::Alert, min_healthy_time: Span::ZERO, ..spec(true) };
    for (follows_routes, expected) in [(true, vec![0]), (false, vec![])] {
        let checks = Checks::new(std::slice::from_ref(&check), Span::ZERO, None).with_routes(&[80], Span::ZERO, None);
        let (mut checks, now) = (checks.following_routes(follows_routes), Span::seconds(2));
        assert_eq!(checks.due(now), [1]);
        checks.record_probe(1, (now, now), &seen(true));
        assert!(!checks.health(now).ready, "an open port is no evidence for the check");
        assert_eq!(checks.due(now), expected);
    }
}

#[test]
fn an_image_without_a_check_is_ready_at_once_but_unproven_for_the_window() {
    let mut checks = Checks::new(&[CheckSpec { kind: Probe::Image, ..spec(true) }], Span::ZERO, None);
    let now = Span::seconds(1);
    assert_eq!(checks.due(now), [0]);
    checks.use_image_check(0, None, now);
    assert_eq!(checks.health(now), Health { unproven: Some(String::new()), ..held(true, &[]) });
    assert_eq!(checks.next_wakeup(), Some(WINDOW));
    assert_eq!((checks.health(WINDOW), checks.next_wakeup()), (held(true, &[]), None));
}

#[test]
fn without_a_readiness_check_the_port_of_a_route_has_to_stay_open_for_the_window() {
    let mut checks = Checks::new(&[], Span::ZERO, None).with_routes(&[80], Span::ZERO, None);
    let ready =
        [(1_000, true), (5_000, false), (6_000, true), (16_000, true)].map(|(at, open)| probe(&mut checks, at, open).ready);
    assert_eq!(ready, [true, false, true, true]);
    assert!(probe(&mut checks, 17_000, false).ready);
}

#[test]
fn both_forms_of_a_compose_check_have_its_timing() {
    let forms = [Probe::Exec { command: vec!["true".into()] }, Probe::Command { command: "true".into() }];
    for kind in forms {
        let (interval, on_failure) = (Span::seconds(30), CheckAction::Alert);
        let plain = CheckSpec { kind, interval, on_failure, min_healthy_time: Span::ZERO, ..spec(true) };
        assert_eq!(Checks::new(std::slice::from_ref(&plain), Span::ZERO, None).next_wakeup(), Some(interval));
        for (start_interval, delay) in [(None, 5_000), (Some(Span(2_000)), 2_000)] {
            let check = CheckSpec { start_period: Span::seconds(60), start_interval, ..plain.clone() };
            let mut checks = Checks::new(&[check], Span::ZERO, None);
            assert_eq!(checks.next_wakeup(), Some(Span(delay)));
            assert!(!probe(&mut checks, delay, false).ready);
            checks.finish_probe(0, Span(delay), Span(delay));
            assert_eq!(checks.next_wakeup(), Some(Span(2 * delay)));
            assert!(probe(&mut checks, 2 * delay, true).ready);
            checks.finish_probe(0, Span(2 * delay), Span(2 * delay));
            assert_eq!(checks.next_wakeup(), Some(Span(2 * delay + interval.0)), "a success ends the start period");
        }
    }
}
