//! The one list of problems. `ring status`, the dashboard, the gauge and the alerts all read it.
//!
//! Each control node derives the symptoms of the state. The leader measures the others, and stores all transitions.

mod data;
mod history;
mod leader;
mod measure;
mod nodes;
mod stranded;
mod unprotected;

use ring_planner::problems::{self, Pace};
use ring_state::{State, Symptom};
use ring_types::{ProblemSource, Timestamp};

pub use self::leader::watch_problems;

fn of_state(state: &State, now: Timestamp, pace: Pace) -> Vec<Symptom> {
    // The other symptoms would describe the past.
    if let Some(halt) = history::halt(state) {
        return vec![halt];
    }
    let mut found = problems::of_workloads(state, now, pace);
    found.extend(nodes::symptoms(state, now, pace));
    found.extend(data::symptoms(state, now, pace));
    found.extend(unprotected::symptoms(state, now));
    found
}

/// The open problems with a measured source.
fn stored(state: &State) -> impl Iterator<Item = &Symptom> {
    let open = state.problems().filter(|one| one.ended_at.is_none());
    open.map(|one| &one.symptom).filter(|symptom| symptom.kind.source() != ProblemSource::State)
}

/// The visible symptoms, the most urgent first, each with the start of its problem.
pub(crate) fn current(state: &State, now: Timestamp, pace: Pace, is_visible: impl Fn(&Symptom) -> bool) -> Vec<Symptom> {
    let all = of_state(state, now, pace).into_iter().chain(stored(state).cloned());
    let mut found = problems::ranked(all.filter(is_visible).collect());
    for symptom in &mut found {
        symptom.since = state.problem(&symptom.key()).map(|stored| stored.since).or(symptom.since);
    }
    found
}
