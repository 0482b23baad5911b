//! Runs the simulation with many seeds. Each history must keep all invariants and recover at the end.
//!
//! A violation prints its seed and the last events. These environment variables change the simulation:
//!
//! * `RING_SIM_SEED=N` repeats one history.
//! * `RING_SIM_TRACE=N` prints this number of events before a violation.
//! * `RING_SIM_SEEDS=N` sets the number of histories, and `RING_SIM_FIRST` the first seed.
//! * `RING_SIM_HOURS=24` simulates a day instead of a minute. Use `--release` for this.
//! * `RING_SIM_PACE=20` increases the time between faults and between requests by this factor.

// The tests print statistics.
#![allow(clippy::print_stdout)]

mod broken_hosts;
mod jobs;
mod placement;
mod releases;

use std::collections::BTreeMap;

use ring_testkit::sim::{Mutation, Options, ReleaseScenario, Summary, Violation, run, run_broken_hosts, run_releases};
use ring_types::Span;

/// The default number of histories.
const SEEDS: u64 = 200;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().and_then(|text| text.parse().ok())
}

/// Returns the simulated time with faults and clients.
fn chaos() -> Span {
    number("RING_SIM_HOURS").map_or(Options::of(0).chaos, |hours| Span::seconds(3600 * hours))
}

fn pace() -> u64 {
    number("RING_SIM_PACE").unwrap_or(1).max(1)
}

/// Returns the seeds of a test. `variable` can change their number.
fn seeds(variable: &str, count: u64) -> Vec<u64> {
    let first = number("RING_SIM_FIRST").unwrap_or(0);
    number("RING_SIM_SEED").map_or_else(|| (first..first + number(variable).unwrap_or(count)).collect(), |seed| vec![seed])
}

/// A kind of history.
type Run<T> = fn(Options) -> Result<T, Box<Violation>>;

/// Simulates histories on all processors. Panics with the first violation, and the seeds of all.
fn simulate<T: Send>(seeds: &[u64], run: Run<T>) -> Vec<T> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(seeds.len());
    let trace = number("RING_SIM_TRACE").map_or(Options::of(0).trace, |lines| lines as usize);
    let one = |seed: &u64| (*seed, run(Options { chaos: chaos(), pace: pace(), trace, ..Options::of(*seed) }));
    let results: Vec<_> = std::thread::scope(|scope| {
        let part = |n: usize| scope.spawn(move || seeds.iter().skip(n).step_by(threads).map(one).collect::<Vec<_>>());
        let parts: Vec<_> = (0..threads).map(part).collect();
        parts.into_iter().flat_map(|part| part.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    });
    let failed: BTreeMap<_, _> = results.iter().filter_map(|(seed, result)| Some((seed, result.as_ref().err()?))).collect();
    if let Some((seed, violation)) = failed.first_key_value() {
        panic!("{violation}\nreplay with RING_SIM_SEED={seed}; all failed seeds: {:?}", failed.keys());
    }
    results.into_iter().filter_map(|(_, result)| result.ok()).collect()
}

#[test]
fn random_histories_keep_all_invariants_and_converge() {
    let seeds = seeds("RING_SIM_SEEDS", SEEDS);
    let all = simulate(&seeds, run);
    let sum = |count: fn(&Summary) -> u64| all.iter().map(count).sum::<u64>();
    let (entries, starts, elections) = (sum(|s| s.entries), sum(|s| s.starts), sum(|s| s.elections));
    let (crashes, lost) = (sum(|s| s.crashes), sum(|s| s.lost));
    let (retries, timeouts) = (sum(|s| s.retries), sum(|s| s.timeouts));
    let (updated, failed) = (sum(|s| s.updated), sum(|s| s.update_failed));
    let (scaled, released, drained, moved) = (sum(|s| s.scaled), sum(|s| s.released), sum(|s| s.drained), sum(|s| s.moved));
    let (given_up, cut_off) = (sum(|s| s.given_up), sum(|s| s.cut_off));
    println!(
        "{} histories: {entries} entries, {starts} starts, {elections} elections, {crashes} crashes, {lost} lost nodes, \
         {retries} retries, {timeouts} timeouts, {updated} completed and {failed} failed updates, {scaled} changes by \
         autoscaling, {released} starts after dependencies, {drained} drained and {moved} migrated instances, {cut_off} \
         stopped and {given_up} lost instances with stop_on_disconnect",
        all.len()
    );
    // A history without events proves nothing.
    if seeds.len() >= 100 && pace() == 1 {
        let each = seeds.len() as u64;
        assert!(updated > each && failed > each);
        assert!(starts > 20 * each && elections > 2 * each && crashes > 2 * each && lost > each / 2);
        assert!(retries > each && timeouts > each / 2, "{retries} {timeouts}");
        assert!(scaled > each / 2 && released > each / 2, "{scaled} {released}");
        assert!(drained > each, "{drained}");
        assert!(moved > each / 10, "{moved} migrated");
        assert!(given_up > each / 100 && cut_off > each / 5, "{given_up} lost, {cut_off} stopped");
    }
}

#[test]
fn the_same_seed_is_the_same_history() {
    let options = Options::of(42);
    assert_eq!(run(options).ok(), run(options).ok());
}

/// Compares histories with those that have misleading texts in their log entries.
fn ignores_texts<T: PartialEq + std::fmt::Debug>(run: Run<T>) {
    for seed in seeds("RING_SIM_TEXT_SEEDS", 15) {
        let [plain, scrambled] = [false, true].map(|scrambles_texts| {
            run(Options { scrambles_texts, ..Options::of(seed) }).unwrap_or_else(|found| panic!("{found}"))
        });
        assert_eq!(plain, scrambled, "seed {seed}");
    }
}

#[test]
fn no_decision_depends_on_the_text_of_a_message() {
    ignores_texts(run);
    ignores_texts(run_broken_hosts);
    ignores_texts(|options| run_releases(options, ReleaseScenario::Random));
}

fn finds(mutation: Mutation, expected: &str) {
    finds_in(run, mutation, expected);
}

/// Simulates histories until an inserted error is found.
fn finds_in<T>(run: Run<T>, mutation: Mutation, expected: &str) {
    let mut others = std::collections::BTreeSet::new();
    let found = (0..1000).find_map(|seed| {
        let violation = run(Options { mutation: Some(mutation), trace: 0, ..Options::of(seed) }).err()?;
        // One error can break several invariants.
        let what: String = violation.what.chars().take(200).collect();
        let expected = violation.what.contains(expected);
        if !expected {
            others.insert(what.clone());
        }
        expected.then_some(what)
    });
    println!(
        "{mutation:?}: {}",
        found.unwrap_or_else(|| panic!("1000 histories did not find {mutation:?}, they found {others:#?}"))
    );
}

#[test]
fn an_agent_that_starts_before_its_claim_is_committed_is_found() {
    finds(Mutation::StartBeforeClaim, "before its claim was committed");
}

#[test]
fn an_agent_that_treats_sent_as_committed_is_found() {
    finds(Mutation::AckOnSend, "did not recover");
}

#[test]
fn an_agent_that_guesses_an_exit_status_is_found() {
    finds(Mutation::GuessExit, "is recorded with Code(0)");
}

#[test]
fn an_agent_that_accepts_any_generation_is_found() {
    finds(Mutation::AcceptAnyGeneration, "accepts an older generation");
}

#[test]
fn an_agent_that_loses_its_ledger_silently_is_found() {
    finds(Mutation::NoLedger, "its end is known");
}

#[test]
fn a_stop_before_the_replacement_is_ready_is_found() {
    finds(Mutation::StopBeforeReplacement, "was stopped too early");
}

#[test]
fn an_update_that_creates_too_many_instances_is_found() {
    finds(Mutation::TooManyAtOnce, "may run");
}

#[test]
fn an_update_that_is_completed_early_is_found() {
    finds(Mutation::CompleteEarly, "an update is completed with");
}

#[test]
fn an_update_that_never_completes_is_found() {
    finds(Mutation::NeverEndRollout, "an update has not ended");
}

#[test]
fn a_start_before_its_dependency_is_found() {
    finds(Mutation::IgnoreDependencies, "starts before");
}

#[test]
fn scaling_beyond_the_bounds_is_found() {
    finds(Mutation::ScaleBeyondBounds, "beyond");
}

#[test]
fn an_agent_that_ignores_stop_on_disconnect_is_found() {
    finds(Mutation::IgnoreDisconnect, "is marked as lost while it still runs");
}
