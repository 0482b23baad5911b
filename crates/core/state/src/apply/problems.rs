//! Stores the transitions of problems, and creates their alerts in the same log entry.

use std::sync::Arc;

use ring_types::{HookKind, Name, ProblemKind, Span, TimelineKind, Timestamp};

use super::timeline::Happening;
use super::webhook_events::WebhookEvent;
use super::{CommandResult, Tx};
use crate::commands::refusal::reason;
use crate::observation::problem::rounded;
use crate::{EventLevel, HookObject, Problem, ProblemChange, ProblemCommand, Reply, Row, RowKey, Silence, Symptom, limits};

const fn severity(is_critical: bool) -> &'static str {
    if is_critical { "critical" } else { "warning" }
}

impl Tx<'_> {
    pub(super) fn apply_problem_command(&mut self, command: &ProblemCommand) -> CommandResult {
        match command {
            ProblemCommand::Change { changes } => changes.iter().for_each(|change| self.change_problem(change)),
            ProblemCommand::Silence { target, duration, author } => self.silence(target, *duration, author)?,
        }
        Ok(Reply::Done)
    }

    fn change_problem(&mut self, change: &ProblemChange) {
        match change {
            ProblemChange::Put(symptom) => self.put_symptom(symptom),
            ProblemChange::End { key, at } => {
                if let Some(open) = self.state.problem(key).filter(|one| one.ended_at.is_none()).cloned() {
                    let ended_at = at.filter(|at| (open.present_since..self.at).contains(at)).or(Some(self.at));
                    self.put_problem(Problem { ended_at, ..Problem::clone(&open) });
                }
            }
            ProblemChange::Announce { key, text, previous } => {
                let is_due = |one: &&Arc<Problem>| one.ended_at.is_none() && one.announced_at == *previous;
                if let Some(open) = self.state.problem(key).filter(is_due).cloned() {
                    self.announce(&open, text);
                }
            }
            ProblemChange::Resolve { key, text } => {
                if let Some((ended, at)) = self.state.problem(key).and_then(|one| Some((one.clone(), one.ended_at?))) {
                    self.resolve(&ended, at, text);
                }
            }
        }
    }

    fn put_symptom(&mut self, symptom: &Symptom) {
        let (now, old) = (self.at, self.state.problem(&symptom.key()).cloned());
        // Ended problems take rows too.
        if old.is_none() && self.state.problems.len() >= 2 * limits::PROBLEMS {
            return;
        }
        let since = symptom.since.map_or(now, |since| since.min(now));
        let escalates = old.as_ref().is_some_and(|old| symptom.kind.is_critical() && !old.symptom.kind.is_critical());
        let symptom = symptom.clone();
        if old.is_none() || escalates {
            let level = if symptom.kind.is_critical() { EventLevel::Error } else { EventLevel::Warning };
            let happening = Happening::new(symptom.subject.clone(), TimelineKind::Problem, level, symptom.describe());
            self.record(happening.repeatable());
        }
        self.put_problem(match old.as_deref() {
            None => Problem {
                symptom,
                since,
                present_since: since,
                earlier: Span::ZERO,
                announced_at: None,
                announced_critical: false,
                ended_at: None,
                updated_at: now,
            },
            // After the end of its cause, such as a node that was down, a subject gets its whole delay to recover.
            Some(old) if escalates || (old.symptom.is_covered && !symptom.is_covered) => {
                Problem { symptom, present_since: now, earlier: Span::ZERO, ended_at: None, ..*old }
            }
            Some(old) if old.ended_at.is_some() => {
                Problem { symptom, present_since: now, earlier: old.present_for(now), ended_at: None, ..*old }
            }
            Some(old) => Problem { symptom, ..*old },
        });
    }

    fn announce(&mut self, problem: &Problem, text: &str) {
        let Symptom { kind, subject, .. } = &problem.symptom;
        self.emit_problem(HookKind::ProblemOpened, problem, (None, severity(kind.is_critical())), text);
        let is_worker = matches!(kind, ProblemKind::WorkerDown | ProblemKind::WorkerDegraded | ProblemKind::WorkerCrashes);
        let names = subject.namespace.as_ref().zip(Name::new(&subject.name).ok());
        let worker = names.and_then(|(namespace, name)| self.state.deployment_named(namespace, &name)).cloned();
        if let Some(worker) = worker.filter(|_| is_worker && problem.announced_at.is_none()) {
            self.emit_failing_worker(&worker, kind.as_str(), text);
        }
        let announced_critical = problem.announced_critical || kind.is_critical();
        self.put_problem(Problem { announced_at: Some(self.at), announced_critical, ..problem.clone() });
    }

    fn resolve(&mut self, problem: &Problem, ended_at: Timestamp, text: &str) {
        if problem.announced_at.is_some() && !text.is_empty() {
            let levels = (Some(severity(problem.announced_critical)), "resolved");
            self.emit_problem(HookKind::ProblemResolved, problem, levels, text);
        }
        let message = format!("ended after {}: {}", rounded(ended_at.since(problem.since)), problem.symptom.summary);
        // The start of a short problem is written after its end, because it waits for a second observation.
        let starts = self.state.timeline_of(&problem.symptom.subject).filter(|one| one.kind == TimelineKind::Problem);
        let at = starts.map(|one| one.last_at).filter(|at| *at <= problem.updated_at).fold(ended_at, Timestamp::max);
        self.record_at(Happening::new(problem.symptom.subject.clone(), TimelineKind::Resolved, EventLevel::Info, message), at);
        self.delete(RowKey::Problem(problem.key()));
    }

    fn emit_problem(&mut self, kind: HookKind, problem: &Problem, (before, after): (Option<&str>, &str), text: &str) {
        let object = HookObject::Problem { subject: problem.symptom.subject.clone(), key: problem.key() };
        let (after, reason) = (Some(after.to_owned()), problem.symptom.kind.to_string());
        let before = before.map(str::to_owned);
        self.emit(WebhookEvent { before, after, reason, message: text.to_owned(), ..WebhookEvent::new(kind, object) });
    }

    fn put_problem(&mut self, problem: Problem) {
        self.put(Row::Problem(Arc::new(Problem { updated_at: self.at, ..problem })));
    }

    fn silence(&mut self, target: &str, duration: Span, author: &str) -> Result<(), crate::RefusalReason> {
        let is_over = |one: &&Arc<Silence>| one.until <= self.at || one.target == target;
        for old in self.state.silences.values().filter(is_over).cloned().collect::<Vec<_>>() {
            self.delete(RowKey::Silence(old.target.clone()));
        }
        if duration == Span::ZERO {
            return Ok(());
        }
        if self.state.silences.len() >= limits::SILENCES {
            return Err(reason!(TooManySilences, limit = limits::SILENCES));
        }
        self.put(Row::Silence(Arc::new(Silence {
            target: target.to_owned(),
            until: self.at + duration,
            author: author.to_owned(),
        })));
        Ok(())
    }
}
