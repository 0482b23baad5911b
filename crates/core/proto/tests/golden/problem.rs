//! Examples of problems, silences and the timeline.

use std::sync::Arc;

use ring_state::{Command, EventLevel, Problem, ProblemChange, ProblemCommand, Row, Silence, Subject, Symptom, TimelineEntry};
use ring_types::{ProblemKind, Revision, Span, SubjectKind, TimelineKind};

use crate::{AT, LATER, name};

fn symptom() -> Symptom {
    let subject = Subject::namespaced(SubjectKind::Deployment, &name("shop"), &"web");
    let plain = Symptom::new(ProblemKind::WorkerDown, subject, "is down", "exited", "ring logs shop/web");
    Symptom { quotes_output: true, is_covered: true, since: Some(AT), ..plain }
}

pub(crate) fn command() -> Command {
    let (key, text) = (|| symptom().key(), || "text".to_owned());
    let changes = vec![
        ProblemChange::Put(symptom()),
        ProblemChange::Announce { key: key(), text: text(), previous: Some(AT) },
        ProblemChange::End { key: key(), at: None },
        ProblemChange::Resolve { key: key(), text: text() },
    ];
    Command::Problems(ProblemCommand::Change { changes })
}

pub(crate) fn rows() -> Vec<Row> {
    let problem = Problem {
        symptom: symptom(),
        since: AT,
        present_since: LATER,
        earlier: Span(7),
        announced_at: Some(AT),
        announced_critical: true,
        ended_at: Some(LATER),
        updated_at: LATER,
    };
    let entry = TimelineEntry {
        id: 9,
        subject: symptom().subject,
        kind: TimelineKind::MemoryKill,
        level: EventLevel::Warning,
        message: "out of memory".into(),
        node: Some(name("n1")),
        count: 3,
        at: AT,
        last_at: LATER,
        version: Revision(7),
    };
    let silence = Silence { target: "node/n1".into(), until: LATER, author: "admin".into() };
    vec![Row::Problem(Arc::new(problem)), Row::Silence(Arc::new(silence)), Row::Timeline(Arc::new(entry))]
}
