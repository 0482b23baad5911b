//! Problems and silences. The planner finds the symptoms, and the state stores only their transitions.

use std::fmt;
use std::sync::Arc;

use ring_types::{Name, ProblemKind, Span, SubjectKind, Timestamp};

use crate::{Deployment, State};

/// An object by its name, so that it outlives versions and ids.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    pub kind: SubjectKind,
    pub namespace: Option<Name>,
    pub name: String,
}

impl Subject {
    pub const CLUSTER: Self = Self { kind: SubjectKind::Cluster, namespace: None, name: String::new() };

    pub fn namespaced(kind: SubjectKind, namespace: &Name, name: &impl ToString) -> Self {
        Self { kind, namespace: Some(namespace.clone()), name: name.to_string() }
    }

    pub fn global(kind: SubjectKind, name: &impl ToString) -> Self {
        Self { kind, namespace: None, name: name.to_string() }
    }

    /// A run counts for its schedule.
    pub fn of(deployment: &Deployment) -> Self {
        Self::namespaced(SubjectKind::Deployment, &deployment.spec.namespace, deployment.manifest_name())
    }

    /// The name as commands accept it. A host name is unique in the cluster, so it needs no namespace.
    pub fn full_name(&self) -> String {
        match self.namespace.as_ref().filter(|_| !matches!(self.kind, SubjectKind::Route | SubjectKind::Certificate)) {
            Some(namespace) => format!("{namespace}/{}", self.name),
            None => self.name.clone(),
        }
    }

    /// The text for `ring silence`, such as `node/h2`.
    pub fn reference(&self) -> String {
        if self.name.is_empty() { self.kind.to_string() } else { format!("{}/{}", self.kind, self.full_name()) }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            SubjectKind::Deployment => f.write_str(&self.full_name()),
            SubjectKind::Cluster => f.write_str("cluster"),
            kind => write!(f, "{} {}", kind.as_str().replace('-', " "), self.full_name()),
        }
    }
}

/// Something that is wrong at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Symptom {
    pub kind: ProblemKind,
    pub subject: Subject,
    /// Tells the problems of one subject apart. Kinds with the same part are stages of one problem.
    pub part: String,
    /// Completes a sentence that begins with the subject.
    pub summary: String,
    pub cause: String,
    pub next_step: String,
    /// The cause can contain output of a program. That can be a secret, so alerts omit it.
    pub quotes_output: bool,
    /// Another problem explains this one, so it sends no alert of its own.
    pub is_covered: bool,
    /// None if only its first observation dates the symptom.
    pub since: Option<Timestamp>,
}

impl Symptom {
    pub fn new(
        kind: ProblemKind,
        subject: Subject,
        summary: impl Into<String>,
        cause: impl Into<String>,
        next_step: impl Into<String>,
    ) -> Self {
        let cause = crate::observation::timeline::shorten(cause.into());
        let (part, summary, next_step) = (kind.to_string(), summary.into(), next_step.into());
        Self { kind, subject, part, summary, cause, next_step, quotes_output: false, is_covered: false, since: None }
    }

    pub fn key(&self) -> String {
        Problem::key_of(&self.subject, &self.part)
    }

    /// The summary with the cause.
    pub fn describe(&self) -> String {
        if self.cause.is_empty() { self.summary.clone() } else { format!("{}: {}", self.summary, self.cause) }
    }
}

/// A symptom over time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The last stored observation.
    pub symptom: Symptom,
    pub since: Timestamp,
    /// The start of the current period with the symptom. It adds to `earlier` for the delay of the alert.
    pub present_since: Timestamp,
    pub earlier: Span,
    /// The time of the last alert.
    pub announced_at: Option<Timestamp>,
    /// An alert has called the problem critical.
    pub announced_critical: bool,
    /// The symptom is gone. The row stays for a while, because it may return.
    pub ended_at: Option<Timestamp>,
    pub updated_at: Timestamp,
}

impl Problem {
    /// Two namespaces can claim the same route.
    pub fn key_of(subject: &Subject, part: &str) -> String {
        format!("{}:{}:{}#{part}", subject.kind, subject.namespace.as_ref().map_or("", Name::as_str), subject.name)
    }

    pub fn key(&self) -> String {
        self.symptom.key()
    }

    /// The time with the symptom, without its pauses.
    pub fn present_for(&self, now: Timestamp) -> Span {
        Span(self.earlier.0 + self.ended_at.unwrap_or(now).since(self.present_since).0)
    }
}

/// A duration as alerts and the timeline show it.
pub fn rounded(span: Span) -> Span {
    let unit = [3_600_000, 60_000].into_iter().find(|unit| span.0 >= 3 * unit).unwrap_or(1000);
    Span(span.0 / unit * unit)
}

impl Deployment {
    /// Clients outside the cluster expect it to run, so even exit code 0 is an outage.
    pub fn is_published(&self) -> bool {
        !self.spec.routes.is_empty() || !self.spec.ports.is_empty()
    }
}

/// Holds back new alerts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silence {
    /// A [`Subject::reference`], `namespace/NAME`, or `cluster` for all.
    pub target: String,
    pub until: Timestamp,
    pub author: String,
}

/// One transition. The state skips one that no longer fits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProblemChange {
    /// Begins, continues or updates a problem.
    Put(Symptom),
    End {
        key: String,
        /// The recovery, if it is known. A problem can stay open after it, to see whether it lasts.
        at: Option<Timestamp>,
    },
    /// `previous` is the last alert that the leader knew, so a repeated entry sends nothing.
    Announce { key: String, text: String, previous: Option<Timestamp> },
    /// Deletes an ended problem. An empty text sends no message.
    Resolve { key: String, text: String },
}

/// The log entries of problems and silences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProblemCommand {
    Change {
        changes: Vec<ProblemChange>,
    },
    /// A zero `duration` ends the silence.
    Silence {
        target: String,
        duration: Span,
        author: String,
    },
}

impl State {
    pub fn problem(&self, key: &str) -> Option<&Arc<Problem>> {
        self.problems.get(key)
    }

    /// All stored problems by key, including ended ones.
    pub fn problems(&self) -> impl Iterator<Item = &Arc<Problem>> {
        self.problems.values()
    }

    /// The silences that have not expired, by target.
    pub fn silences(&self, now: Timestamp) -> impl Iterator<Item = &Arc<Silence>> {
        self.silences.values().filter(move |silence| now < silence.until)
    }

    /// The end of the longest silence that applies to a subject.
    pub fn silenced_until(&self, subject: &Subject, now: Timestamp) -> Option<Timestamp> {
        let namespace = subject.namespace.as_ref().map(|namespace| format!("namespace/{namespace}"));
        let targets = [Some(subject.reference()), namespace, Some(Subject::CLUSTER.reference())];
        let own = targets.iter().flatten().filter_map(|target| self.silences.get(target));
        let of_workers = self.silences.values().filter(|one| self.is_worker_of(&one.target, subject));
        own.chain(of_workers).map(|one| one.until).max().filter(|end| now < *end)
    }

    /// Whether the target of a silence is a worker with this route.
    fn is_worker_of(&self, target: &str, route: &Subject) -> bool {
        let Some(namespace) = route.namespace.as_ref().filter(|_| route.kind == SubjectKind::Route) else { return false };
        let name =
            target.strip_prefix(&format!("{}/{namespace}/", SubjectKind::Deployment)).and_then(|name| Name::new(name).ok());
        let worker = name.and_then(|name| self.deployment_named(namespace, &name));
        worker.is_some_and(|one| one.spec.routes.iter().any(|own| own.key().to_string() == route.name))
    }
}
