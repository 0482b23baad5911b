//! Simulates schedules, parallel jobs and concurrency groups. `RING_SIM_JOB_SEEDS=N` sets the number of random histories.

use ring_testkit::sim::{Delivery, JobHistory, Mutation, Options, Scenario, run_jobs};
use ring_types::Span;

use super::number;

const SEEDS: u64 = 20;

fn history(seed: u64, scenario: Scenario) -> JobHistory {
    run_jobs(Options::of(seed), scenario).unwrap_or_else(|violation| panic!("{violation}\nin {scenario:?}"))
}

/// Returns the scheduled second of each real process.
fn started_seconds(history: &JobHistory) -> Vec<i64> {
    let mut seconds: Vec<_> = history.processes.iter().map(|time| time.0 / 1000).collect();
    seconds.sort_unstable();
    seconds
}

fn random_histories(scenario: Scenario) -> Vec<JobHistory> {
    let all = || (0..number("RING_SIM_JOB_SEEDS").unwrap_or(SEEDS)).collect();
    let seeds: Vec<u64> = number("RING_SIM_SEED").map_or_else(all, |seed| vec![seed]);
    seeds.into_iter().map(|seed| history(seed, scenario)).collect()
}

/// A history without events proves nothing.
#[track_caller]
fn assert_at_least(all: &[JobHistory], least: u64, count: fn(&JobHistory) -> u64) {
    let sum: u64 = all.iter().map(count).sum();
    assert!(sum >= least || all.len() < SEEDS as usize, "{sum} events, expected at least {least}");
}

#[test]
fn an_election_at_any_step_neither_repeats_nor_loses_a_scheduled_time() {
    for (seed, delivery) in (0..).zip([Delivery::Normal, Delivery::Lost, Delivery::Repeated, Delivery::Late]) {
        // The first history without a second election is beyond the last step.
        let steps = (0..1000).find(|&step| {
            let observed = history(seed, Scenario::Election { step, delivery });
            assert_eq!(started_seconds(&observed), [1005, 1010], "step {step}, {delivery:?}");
            assert_eq!(observed.summary.starts, 2, "step {step}, {delivery:?}");
            observed.summary.elections == 1
        });
        println!("{delivery:?}: elections at {steps:?} steps");
        assert!(steps.is_some_and(|steps| steps > 20), "{steps:?}");
    }
}

#[test]
fn only_the_latest_missed_time_starts_after_an_outage_or_a_clock_jump() {
    // The next leader starts at second 1128, so the latest missed time is 18 seconds old.
    for (duration, jump) in [(Span::seconds(103), 0), (Span(100), 103_000)] {
        let started = |catch_up| started_seconds(&history(0, Scenario::Outage { duration, jump, catch_up }));
        assert_eq!(started(Span::seconds(3600)), [1020, 1110, 1140]);
        assert_eq!(started(Span::seconds(15)), [1020, 1140]);
    }
}

#[test]
fn a_clock_that_jumps_back_repeats_no_scheduled_time() {
    let observed = history(0, Scenario::Outage { duration: Span(100), jump: -20_000, catch_up: Span::ZERO });
    assert_eq!(started_seconds(&observed), [1020, 1050, 1080, 1110, 1140]);
}

#[test]
fn schedules_keep_their_times_and_overlap_rules_under_random_faults() {
    let all = random_histories(Scenario::Schedules);
    assert_at_least(&all, 200, |h| h.processes.len() as u64);
    assert_at_least(&all, 40, |h| h.summary.elections);
    assert_at_least(&all, 10, |h| h.missed);
    assert_at_least(&all, 10, |h| h.overlapped);
    assert_at_least(&all, 10, |h| h.replaced);
}

#[test]
fn parallel_jobs_keep_their_limit_and_exit_statuses_under_random_faults() {
    let all = random_histories(Scenario::Parallel);
    assert_at_least(&all, 300, |h| h.summary.starts);
    assert_at_least(&all, 100, |h| h.at_limit);
    assert_at_least(&all, 40, |h| h.summary.retries);
    assert_at_least(&all, 3, |h| h.summary.lost);
}

#[test]
fn concurrency_groups_keep_their_limit_and_order_under_random_faults() {
    let all = random_histories(Scenario::Groups);
    assert_at_least(&all, 200, |h| h.summary.released);
    assert_at_least(&all, 100, |h| h.at_limit);
}

#[test]
fn the_same_seed_starts_the_same_runs() {
    assert_eq!(history(1, Scenario::Schedules), history(1, Scenario::Schedules));
}

#[test]
fn repeated_and_lost_scheduled_times_are_found() {
    let errors = [
        (Mutation::ForgetScheduledTime, "runs twice"),
        (Mutation::OmitRun, "is lost"),
        (Mutation::IgnoreSchedule, "the leader is idle"),
    ];
    for (mutation, expected) in errors {
        let options = Options { mutation: Some(mutation), ..Options::of(0) };
        let violation = run_jobs(options, Scenario::Election { step: 1, delivery: Delivery::Late }).unwrap_err();
        assert!(violation.what.contains(expected), "{mutation:?}: {violation}");
    }
}
