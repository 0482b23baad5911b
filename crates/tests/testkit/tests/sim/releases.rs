//! Simulates releases and canaries.
//!
//! * `RING_SIM_RELEASE_STRIDE=1` tries an election at each step, with each fault of the messages. The default takes a sample.
//! * `RING_SIM_RELEASE_SEEDS=N` sets the number of histories with random faults.

use ring_testkit::sim::{Course, Delivery, Mutation, Options, ReleaseHistory, ReleaseScenario, run_releases};
use ring_types::ReleaseStatus::{Aborted, Failed, Succeeded, Superseded};

use super::{number, seeds, simulate};

const SEEDS: u64 = 20;
/// The distance between the steps of the sample. As a prime number, it does not follow a period of the messages.
const STRIDE: u64 = 61;
const DELIVERIES: [Delivery; 4] = [Delivery::Late, Delivery::Normal, Delivery::Repeated, Delivery::Lost];

fn assert_result(course: Course, history: &ReleaseHistory, context: &str) {
    let promoted = history.decisions.values().filter(|is_promoted| **is_promoted).count();
    let old = ["api:1", "web:1"];
    // The status of the second release, the images at the end, and the numbers of promoted and of all canaries.
    let expected = match course {
        Course::RolledBack => (Succeeded, old, 1, 1),
        // The first decision in the log counts.
        Course::ErrorsBeforeElection if promoted == 1 => (Succeeded, ["api:2", "web:odd"], 1, 1),
        Course::ErrorsAfterElection if promoted == 1 => (Succeeded, ["api:2", "web:even"], 1, 1),
        Course::Errors | Course::NeverReady | Course::ErrorsBeforeElection | Course::ErrorsAfterElection => (Failed, old, 0, 1),
        Course::Aborted => (Aborted, old, 1, 1),
        Course::Superseded => (Superseded, ["api:3", "web:3"], 1, 2),
    };
    assert_eq!(history.images, expected.1, "{context}");
    assert_eq!((history.statuses[1], promoted, history.decisions.len()), (expected.0, expected.2, expected.3), "{context}");
    assert!(history.statuses.len() <= 3 && history.statuses[2..].iter().all(|status| *status == Succeeded), "{context}");
}

/// Tries elections until the first history without one, which is beyond the last step.
fn elect_at_steps(seed: u64, course: Course) {
    let stride = number("RING_SIM_RELEASE_STRIDE").unwrap_or(STRIDE).max(1) as usize;
    for (turn, step) in (0..100_000).step_by(stride).enumerate() {
        let deliveries = DELIVERIES.into_iter().cycle().skip(turn % 4).take(if stride == 1 { 4 } else { 1 });
        for delivery in deliveries {
            let scenario = ReleaseScenario::Election { course, step, delivery };
            let history = run_releases(Options::of(seed), scenario).unwrap_or_else(|found| panic!("{found}\nin {scenario:?}"));
            assert_result(course, &history, &format!("{scenario:?}: {history:?}"));
            if history.summary.elections == 1 {
                println!("{course:?}: {turn} of about {step} steps");
                assert!(step > 50, "{course:?} has only {step} steps");
                return;
            }
        }
    }
    panic!("{course:?} has no last step");
}

#[test]
fn an_election_at_any_step_keeps_the_limits_and_ends_each_release() {
    let courses = [
        Course::RolledBack,
        Course::Errors,
        Course::NeverReady,
        Course::ErrorsBeforeElection,
        Course::ErrorsAfterElection,
        Course::Aborted,
        Course::Superseded,
    ];
    let first = number("RING_SIM_FIRST").unwrap_or(0);
    std::thread::scope(|scope| {
        for (seed, course) in (first..).zip(courses) {
            scope.spawn(move || elect_at_steps(seed, course));
        }
    });
}

#[test]
fn releases_end_and_canaries_get_one_decision_under_random_faults() {
    let all = simulate(&seeds("RING_SIM_RELEASE_SEEDS", SEEDS), |options| run_releases(options, ReleaseScenario::Random));
    let statuses: Vec<_> = all.iter().flat_map(|history| &history.statuses).collect();
    let decisions: Vec<_> = all.iter().flat_map(|history| history.decisions.values()).collect();
    println!("{} releases and {} canaries in {} histories", statuses.len(), decisions.len(), all.len());
    // A history without events proves nothing.
    if all.len() >= SEEDS as usize {
        assert!([Succeeded, Failed, Superseded].iter().all(|status| statuses.contains(&status)), "{statuses:?}");
        assert!(decisions.contains(&&true) && decisions.contains(&&false), "{decisions:?}");
    }
}

#[test]
fn a_release_that_never_ends_is_found() {
    let options = Options { mutation: Some(Mutation::NeverEndRelease), ..Options::of(0) };
    let scenario = ReleaseScenario::Election { course: Course::Errors, step: 0, delivery: Delivery::Normal };
    let violation = run_releases(options, scenario).unwrap_err();
    assert!(violation.what.contains("release 1 has not ended"), "{violation}");
}
