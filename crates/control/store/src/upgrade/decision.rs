//! The rules by which control nodes agree on one migrated state.
//!
//! Each control node votes once, and only for a state whose log is at least as new as its own. So a state with the votes of a majority
//! has each acknowledged write, as a leader of Raft has. A vote never changes, so all control nodes find the same winner.

use std::collections::{BTreeMap, BTreeSet};

use crate::raft::types::LogId;

/// A migrated state. The order of the fields makes the newest log the greatest candidate.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    pub(super) last_log: LogId,
    /// Equal logs can give different states, because the old rules have applied different parts of them.
    pub(super) digest: Vec<u8>,
    /// The voters at the end of the log. There are two sets during a change of the members.
    pub(super) voters: Vec<BTreeSet<u64>>,
}

/// How far a control node has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// It has migrated a copy of its own data.
    Offers(Candidate),
    /// It has voted.
    Chose(Candidate),
    /// It runs Raft in the new format.
    Finished,
}

/// The next step of a control node. `from` has the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    Vote {
        from: u64,
        candidate: Candidate,
    },
    /// Without a candidate, `from` has finished, and each of its snapshots is valid.
    Finish {
        from: u64,
        candidate: Option<Candidate>,
    },
}

/// The progress of this control node and of those that answer.
pub(super) type Known = BTreeMap<u64, Progress>;

impl Progress {
    const fn candidate(&self) -> Option<&Candidate> {
        match self {
            Self::Offers(candidate) | Self::Chose(candidate) => Some(candidate),
            Self::Finished => None,
        }
    }

    const fn vote(&self) -> Option<&Candidate> {
        if let Self::Chose(candidate) = self { Some(candidate) } else { None }
    }

    fn can_support(&self, candidate: &Candidate) -> bool {
        match self {
            Self::Offers(own) => own.last_log <= candidate.last_log,
            Self::Chose(chosen) => chosen == candidate,
            Self::Finished => false,
        }
    }
}

impl Candidate {
    fn has_majority(&self, known: &Known, counts: impl Fn(&Progress) -> bool) -> bool {
        let is_majority = |voters: &BTreeSet<u64>| {
            let count = voters.iter().filter(|id| known.get(id).is_some_and(&counts)).count();
            count > voters.len() / 2
        };
        self.voters.iter().all(is_majority)
    }

    fn has_all(&self, known: &Known, counts: impl Fn(&Progress) -> bool) -> bool {
        self.voters.iter().flatten().all(|id| known.get(id).is_some_and(&counts))
    }
}

pub(super) fn next_step(me: u64, known: &Known) -> Step {
    // This control node comes first, because its own state needs no transfer.
    let holder = |candidate: &Candidate| {
        let mut members = std::iter::once(&me).chain(known.keys());
        members.find(|id| known.get(id).and_then(Progress::candidate) == Some(candidate)).map_or(me, |id| *id)
    };
    if let Some(winner) = winner(known) {
        return Step::Finish { from: holder(winner), candidate: Some(winner.clone()) };
    }
    if let Some((from, _)) = known.iter().find(|(_, progress)| **progress == Progress::Finished) {
        return Step::Finish { from: *from, candidate: None };
    }
    match known.get(&me) {
        Some(Progress::Offers(own)) => favourite(own, known)
            .map_or(Step::Wait, |candidate| Step::Vote { from: holder(candidate), candidate: candidate.clone() }),
        _ => Step::Wait,
    }
}

fn winner(known: &Known) -> Option<&Candidate> {
    let votes = || known.values().filter_map(Progress::vote);
    let elected = votes().find(|candidate| candidate.has_majority(known, |voter| voter.vote() == Some(candidate)));
    // Split votes: when all have voted, no offer can get a majority later, and the greatest candidate has the newest log of all.
    elected.or_else(|| votes().max().filter(|greatest| greatest.has_all(known, |voter| voter.vote().is_some())))
}

/// The candidate that a control node with this offer votes for. A vote keeps the previous program from starting, so it waits until
/// the candidate can win.
fn favourite<'a>(own: &Candidate, known: &'a Known) -> Option<&'a Candidate> {
    let can_win = |candidate: &&Candidate| {
        own.last_log <= candidate.last_log && candidate.has_majority(known, |voter| voter.can_support(candidate))
    };
    let candidates = || known.values().filter_map(Progress::candidate);
    // A candidate that already has a vote comes first, so that the votes do not split.
    let supported = known.values().filter_map(Progress::vote).filter(can_win).max();
    supported
        .or_else(|| candidates().filter(can_win).max())
        .or_else(|| candidates().max().filter(|greatest| greatest.has_all(known, |_| true)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::raft::types::log_id;

    fn candidate(member: u64, index: u64, voters: u64) -> Candidate {
        Candidate { last_log: log_id(1, index), digest: vec![member as u8], voters: vec![(1..=voters).collect()] }
    }

    #[test]
    fn a_minority_does_not_vote() {
        let known = Known::from([(1, Progress::Offers(candidate(1, 9, 3)))]);
        assert_eq!(next_step(1, &known), Step::Wait);
    }

    #[test]
    fn a_majority_votes_for_the_newest_log() {
        let newest = candidate(1, 9, 3);
        let known = Known::from([(1, Progress::Offers(newest.clone())), (2, Progress::Offers(candidate(2, 8, 3)))]);
        for me in [1, 2] {
            assert_eq!(next_step(me, &known), Step::Vote { from: 1, candidate: newest.clone() });
        }
    }

    #[test]
    fn a_vote_from_before_later_writes_gets_no_second_one() {
        let known = Known::from([(1, Progress::Chose(candidate(1, 8, 3))), (2, Progress::Offers(candidate(2, 9, 3)))]);
        assert_eq!([1, 2].map(|me| next_step(me, &known)), [Step::Wait, Step::Wait]);
    }

    #[test]
    fn a_change_of_the_members_needs_both_majorities() {
        let joint = Candidate { voters: vec![[1].into(), [1, 2].into()], ..candidate(1, 9, 1) };
        let mut known = Known::from([(1, Progress::Chose(joint.clone()))]);
        assert_eq!(next_step(1, &known), Step::Wait);
        known.insert(2, Progress::Chose(joint.clone()));
        assert_eq!(next_step(1, &known), Step::Finish { from: 1, candidate: Some(joint) });
    }

    /// Lets `me` take one step, while it hears only the members in `heard`.
    fn act(me: u64, heard: u8, all: &mut Known, results: &mut BTreeMap<u64, Candidate>) {
        if all[&me] == Progress::Finished {
            return;
        }
        let mut known = all.clone();
        known.retain(|id, _| *id == me || heard & (1 << id) != 0);
        match next_step(me, &known) {
            Step::Wait => {}
            Step::Vote { candidate, .. } => drop(all.insert(me, Progress::Chose(candidate))),
            Step::Finish { from, candidate } => {
                results.insert(me, candidate.unwrap_or_else(|| results[&from].clone()));
                all.insert(me, Progress::Finished);
            }
        }
    }

    proptest! {
        #[test]
        fn all_members_finish_with_one_state_that_has_each_acknowledged_write(
            logs in prop::collection::vec(1..5_u64, 1..=7),
            turns in prop::collection::vec((0..7_u64, any::<u8>()), 0..30),
        ) {
            let count = logs.len() as u64;
            let offers = (1..).zip(&logs).map(|(id, index)| (id, Progress::Offers(candidate(id, *index, count))));
            let mut all: Known = offers.collect();
            let mut results = BTreeMap::new();
            let healed = (0..3 * count).map(|turn| (turn, u8::MAX));
            for (turn, heard) in turns.into_iter().chain(healed) {
                act(turn % count + 1, heard, &mut all, &mut results);
            }
            let mut sorted = logs.clone();
            sorted.sort_unstable();
            let acknowledged = sorted[(logs.len() - 1) / 2];
            prop_assert_eq!(results.len(), logs.len());
            prop_assert!(results.values().all(|result| *result == results[&1] && result.last_log.index >= acknowledged));
        }
    }
}
