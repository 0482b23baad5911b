//! Runs seeded sequences at the same time, and searches for a shorter one with the same fault.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use ring_testkit::report;

use super::oracle::Fault;

/// A sequence of steps.
pub(super) trait Case: Clone + Debug + Send {
    /// The number of sequences in CI, and of those that run at the same time.
    const USERS: usize;

    /// The sequences with one step less, and then those with one detail less.
    fn simpler(&self) -> Vec<Self>;

    /// `first_failing` gets candidates, and returns the first one that still has the fault.
    fn shortened(mut self, mut first_failing: impl FnMut(Vec<Self>) -> Option<Self>) -> Self {
        while let Some(simpler) = first_failing(self.simpler()) {
            self = simpler;
        }
        self
    }
}

/// A fault, with the steps up to it.
pub(super) struct Failure<S> {
    pub(super) sequence: S,
    pub(super) fault: Fault,
    pub(super) transcript: String,
}

type Run<'a, S> = &'a (dyn Fn(&S) -> Option<Failure<S>> + Sync);

pub(super) fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{variable} must be a number")))
}

/// Returns the failures in the order of the sequences.
fn run_all<S: Case>(run: Run<S>, sequences: impl Iterator<Item = (u64, S)> + Send) -> Vec<(u64, Failure<S>)> {
    let (sequences, failures) = (Mutex::new(sequences), Mutex::new(BTreeMap::new()));
    let next = || sequences.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..S::USERS {
            scope.spawn(|| {
                while let Some((key, sequence)) = next() {
                    let failure = run(&sequence);
                    failures.lock().unwrap().extend(failure.map(|failure| (key, failure)));
                }
            });
        }
    });
    failures.into_inner().unwrap().into_iter().collect()
}

/// The shortest failure with the same broken rule that the search finds until `end`.
fn shorten<S: Case>(run: Run<S>, mut failure: Failure<S>, end: Instant) -> Failure<S> {
    let rule = failure.fault.rule;
    failure.sequence.clone().shortened(|candidates| {
        let mut batches = candidates.chunks(S::USERS).take_while(|_| Instant::now() < end);
        let again = |batch: &[S]| run_all(run, (0..).zip(batch.to_vec())).into_iter().find(|(_, one)| one.fault.rule == rule);
        failure = batches.find_map(again)?.1;
        Some(failure.sequence.clone())
    });
    failure
}

fn print<S: Case>(title: &str, Failure { sequence, fault, transcript }: &Failure<S>) {
    report::line(&format!("=== {title}: {:?}\n{}\n{sequence:?}\n{transcript}", fault.rule, fault.detail));
}

/// Runs the sequences of the selected seeds, and panics if one has a fault.
pub(super) fn explore<S: Case>(random: fn(u64) -> S, run: Run<S>) {
    let (first, start) = (number("RING_MODEL_SEED").unwrap_or(0), Instant::now());
    let end = start + Duration::from_secs(number("RING_MODEL_SECONDS").unwrap_or(0));
    let mut count = 0;
    let seeds = (first..).take_while(|seed| *seed < first + S::USERS as u64 || Instant::now() < end).inspect(|_| count += 1);
    let failures = run_all(run, seeds.map(|seed| (seed, random(seed))));
    report::line(&format!("{count} sequences from seed {first} in {:.0?}, {} with a fault", start.elapsed(), failures.len()));
    let mut shortest = BTreeMap::new();
    for (seed, failure) in failures {
        print(&format!("seed {seed}"), &failure);
        shortest.entry(failure.fault.rule).or_insert(failure);
    }
    let end = Instant::now() + Duration::from_secs(number("RING_MODEL_SHORTEN_SECONDS").unwrap_or(300));
    let rules: Vec<_> = shortest.keys().copied().collect();
    for failure in shortest.into_values().take_while(|_| Instant::now() < end) {
        print("shortened", &shorten(run, failure, end));
    }
    assert!(rules.is_empty(), "ring has broken these rules: {rules:?}");
}
