//! The symptoms of control nodes that have returned to an old copy of their data.

use ring_state::{State, Subject, Symptom};
use ring_store::{Difference, Store};
use ring_types::{ProblemKind, SubjectKind};

pub(super) fn halt(state: &State) -> Option<Symptom> {
    let halt = state.halt()?;
    let cause = format!(
        "node '{}' has seen a change of {} that the control nodes lack; nothing starts or stops, and all lists show the old state",
        halt.node,
        halt.seen_at.whole_seconds()
    );
    let next = "run `ring cluster recover` on a control node";
    let plain = Symptom::new(ProblemKind::ClusterBehind, Subject::CLUSTER, "runs from an old copy of its data", cause, next);
    Some(Symptom { part: format!("halt {}", state.incarnation().0.max(halt.generation.0)), ..plain })
}

pub(super) fn differences(store: &Store, state: &State) -> Vec<Symptom> {
    let symptom = |(id, difference)| {
        let name = &state.member(id)?.name;
        let (summary, cause, next) = match difference {
            Difference::OtherState => (
                "has another state than the leader",
                "it takes the state of a majority as soon as one agrees".to_owned(),
                format!("start the control nodes that are down, or run `ring cluster remove {name}`"),
            ),
            Difference::Saved(file) => (
                "had another state than the majority",
                "it has the state of the majority now, which can lack acknowledged changes, such as revoked tokens".to_owned(),
                format!("repeat your recent changes, and delete its former state {file} on that host"),
            ),
        };
        let subject = Subject::global(SubjectKind::ControlNode, name);
        Some(Symptom { part: "state".to_owned(), ..Symptom::new(ProblemKind::StatesDiffer, subject, summary, cause, next) })
    };
    store.differences().into_iter().filter_map(symptom).collect()
}
