//! Turns symptoms into the transitions of problems. An unchanged cluster causes none.

use std::collections::BTreeMap;

use ring_state::{Problem, ProblemChange, State, Symptom};
use ring_types::{ProblemSource, SubjectKind, Timestamp};

use super::{Pace, alert, routes, workers};

/// The memory of one leader.
#[derive(Debug)]
pub struct Tracker {
    pace: Pace,
    leading_since: Timestamp,
    /// The first observation of each symptom that has no row yet.
    seen: BTreeMap<String, Timestamp>,
    /// The time since which a message waits for others.
    gathering: Option<Timestamp>,
}

impl Tracker {
    pub const fn new(pace: Pace, leading_since: Timestamp) -> Self {
        Self { pace, leading_since, seen: BTreeMap::new(), gathering: None }
    }

    /// `symptoms` is complete. For a source that has not answered, it contains the previous symptoms.
    pub fn changes(&mut self, state: &State, symptoms: Vec<Symptom>, now: Timestamp) -> Vec<ProblemChange> {
        // Each control node finds the others in its own state, and no alert needs their start.
        let needs_row = |one: &Symptom| one.kind.alert_after().is_some() || one.kind.source() != ProblemSource::State;
        let current: BTreeMap<_, _> = symptoms.into_iter().filter(needs_row).map(|one| (one.key(), one)).collect();
        self.seen.retain(|key, _| current.contains_key(key) && state.problem(key).is_none());
        let (mut changes, mut messages) = (Vec::new(), Vec::new());
        for (key, symptom) in &current {
            let Some(stored) = state.problem(key) else {
                let first = *self.seen.entry(key.clone()).or_insert(now);
                if first + self.pace.seconds(5) <= now {
                    changes.push(ProblemChange::Put(Symptom { since: symptom.since.or(Some(first)), ..symptom.clone() }));
                }
                continue;
            };
            if self.is_outdated(stored, symptom, now) {
                changes.push(ProblemChange::Put(symptom.clone()));
            }
            if self.needs_alert(state, stored, symptom, now) {
                let text = alert::opened(state, symptom, stored.since);
                messages.push(ProblemChange::Announce { key: key.clone(), text, previous: stored.announced_at });
            }
        }
        for stored in state.problems().filter(|stored| !current.contains_key(&stored.key())) {
            let key = stored.key();
            match stored.ended_at {
                None if is_unknown(state, &stored.symptom) => {}
                None => changes.push(ProblemChange::End { key, at: workers::recovered_at(state, &stored.symptom) }),
                Some(_) if now < stored.updated_at + self.pace.minutes(2) => {}
                Some(_) if stored.announced_at.is_none() => changes.push(ProblemChange::Resolve { key, text: String::new() }),
                // The user would read OK about a site that still fails.
                Some(_) if routes::has_failing_route(state, &stored.symptom.subject, current.values()) => {}
                Some(at) => messages.push(ProblemChange::Resolve { key, text: alert::resolved(state, stored, at) }),
            }
        }
        changes.extend(self.release(messages, now));
        changes
    }

    /// Texts contain counts, so they must not cause a log entry with each change.
    fn is_outdated(&self, stored: &Problem, symptom: &Symptom, now: Timestamp) -> bool {
        let old = &stored.symptom;
        let has_other_text = (&old.summary, &old.cause) != (&symptom.summary, &symptom.cause);
        stored.ended_at.is_some()
            || (old.kind, old.is_covered) != (symptom.kind, symptom.is_covered)
            || (has_other_text && stored.updated_at + self.pace.minutes(1) <= now)
    }

    fn needs_alert(&self, state: &State, stored: &Problem, symptom: &Symptom, now: Timestamp) -> bool {
        let has_lasted = symptom.kind.alert_after().is_some_and(|seconds| stored.present_for(now) >= self.pace.seconds(seconds));
        let is_news = stored.announced_at.is_none_or(|at| {
            symptom.kind.is_critical() && (!stored.announced_critical || at + self.pace.minutes(24 * 60) <= now)
        });
        let is_stored = stored.ended_at.is_none() && stored.symptom.kind == symptom.kind;
        is_stored && has_lasted && is_news && !symptom.is_covered && state.silenced_until(&symptom.subject, now).is_none()
    }

    /// Messages within ten seconds go out together. A new leader first lets agents and measurements return.
    fn release(&mut self, messages: Vec<ProblemChange>, now: Timestamp) -> Vec<ProblemChange> {
        self.gathering = (!messages.is_empty()).then(|| self.gathering.unwrap_or(now));
        let is_due =
            |since: &mut Timestamp| *since + self.pace.seconds(10) <= now && self.leading_since + self.pace.seconds(30) <= now;
        if self.gathering.as_mut().is_some_and(is_due) {
            self.gathering = None;
            return messages;
        }
        Vec::new()
    }
}

/// A silent node reports nothing about its disk or its runtimes, which is no recovery.
fn is_unknown(state: &State, symptom: &Symptom) -> bool {
    let subject = &symptom.subject;
    subject.kind == SubjectKind::Node && state.nodes().any(|node| node.name.as_str() == subject.name && node.status.is_down())
}
