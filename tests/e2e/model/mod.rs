//! A model test from the side of the user: random sequences of real commands against a real cluster.
//!
//! Each sequence has its own namespace. Several run at the same time, so they also meet the elections and drains of the others.
//! To add a command, extend `Step`, and check its promise in `user.rs`. CONTRIBUTING.md lists the variables for long runs.

mod data;
mod mistakes;
mod oracle;
mod pipeline;
mod project;
mod records;
mod steps;
mod user;
mod visitor;
mod world;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use ring_testkit::report;
use ring_testkit::work::Runtime;

use self::steps::Sequence;
use self::user::Failure;
use self::world::World;

/// The number of sequences in CI, and of those that run at the same time.
const USERS: usize = 9;
const STEPS: usize = 7;

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{variable} must be a number")))
}

/// Returns the failures in the order of the sequences.
fn run_all(world: &World, sequences: impl Iterator<Item = (u64, Sequence)> + Send) -> Vec<(u64, Failure)> {
    let (sequences, failures) = (Mutex::new(sequences), Mutex::new(BTreeMap::new()));
    let next = || sequences.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..USERS {
            scope.spawn(|| {
                while let Some((key, sequence)) = next() {
                    let failure = user::run(world, &sequence);
                    failures.lock().unwrap().extend(failure.map(|failure| (key, failure)));
                }
            });
        }
    });
    failures.into_inner().unwrap().into_iter().collect()
}

/// The shortest failure with the same broken rule that the search finds until `end`.
fn shorten(world: &World, mut failure: Failure, end: Instant) -> Failure {
    let rule = failure.fault.rule;
    failure.sequence.clone().shortened(|candidates| {
        let mut batches = candidates.chunks(USERS).take_while(|_| Instant::now() < end);
        let again =
            |batch: &[Sequence]| run_all(world, (0..).zip(batch.to_vec())).into_iter().find(|(_, one)| one.fault.rule == rule);
        failure = batches.find_map(again)?.1;
        Some(failure.sequence.clone())
    });
    failure
}

fn print(title: &str, Failure { sequence, fault, transcript }: &Failure) {
    report::line(&format!("=== {title}: {:?}\n{}\n{sequence:?}\n{transcript}", fault.rule, fault.detail));
}

#[test]
fn exit_codes_are_true_in_random_sequences_of_commands() {
    let has_docker = std::env::var("RING_MODEL_RUNTIME").is_ok_and(|name| name == "docker");
    let Some(world) = World::start(if has_docker { Runtime::Docker } else { Runtime::Process }) else { return };
    let (first, start) = (number("RING_MODEL_SEED").unwrap_or(0), Instant::now());
    let end = start + Duration::from_secs(number("RING_MODEL_SECONDS").unwrap_or(0));
    let mut count = 0;
    let seeds = (first..).take_while(|seed| *seed < first + USERS as u64 || Instant::now() < end).inspect(|_| count += 1);
    let failures = run_all(&world, seeds.map(|seed| (seed, Sequence::random(seed, STEPS))));
    report::line(&format!("{count} sequences from seed {first} in {:.0?}, {} with a fault", start.elapsed(), failures.len()));
    let mut shortest = BTreeMap::new();
    for (seed, failure) in failures {
        print(&format!("seed {seed}"), &failure);
        shortest.entry(failure.fault.rule).or_insert(failure);
    }
    let end = Instant::now() + Duration::from_secs(number("RING_MODEL_SHORTEN_SECONDS").unwrap_or(300));
    let rules: Vec<_> = shortest.keys().copied().collect();
    for failure in shortest.into_values().take_while(|_| Instant::now() < end) {
        print("shortened", &shorten(&world, failure, end));
    }
    assert!(rules.is_empty(), "ring has broken these rules: {rules:?}");
}
