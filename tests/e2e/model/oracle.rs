//! What the application may answer. It follows from the commands and their exit codes, never from the status in ring.

use std::collections::BTreeSet;

use super::project::Sources;
use super::records::Record;

/// The promise that ring has broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rule {
    /// Exit code 0, but the new version does not answer everywhere.
    FalseSuccess,
    /// Another exit code, although nothing was wrong.
    FalseFailure,
    JobInterrupted,
    JobOrder,
    JobCount,
    SmokeTestSawOtherVersion,
    /// The last working instance stopped for a version that never served.
    Outage,
    /// A route has led to an instance whose check had not passed.
    RequestBeforeCheck,
    /// The expected version does not answer, or has another secret or config.
    WrongAnswer,
    /// The same after a crash of all instances.
    WrongAnswerAfterCrash,
    NoRollbackAfterSuccess,
    RotationUndone,
    WrongInstances,
    /// Requests keep failing without a critical problem.
    UnnoticedOutage,
    /// An alert, although all commands, programs and requests have succeeded.
    FalseAlert,
    /// Finished work has run again without a change and without a request.
    RepeatedWork,
    /// After exit code 0, the data lacks the result of a job or a one-time service.
    SkippedWork,
    /// A worker has started with a build whose migration has never succeeded.
    UnmigratedBuild,
    /// A command has started a service before its dependency was ready.
    StartBeforeDependency,
    /// `restart: true` has had no effect.
    DependentNotRestarted,
    /// A single worker without a route and checks has run beside itself.
    RanTwice,
    /// A release keeps its success although a step or all requests have failed.
    UnnoticedFailure,
    /// A crash has deleted the files outside volumes.
    LostFiles,
    /// A service does not run, although no command has stopped it.
    ServiceDown,
    /// A step has lacked the files of its dependency, or has read those of another run.
    WrongInput,
}

#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) rule: Rule,
    pub(super) detail: String,
}

pub(super) type Checked<T = ()> = Result<T, Fault>;

pub(super) fn require(holds: bool, rule: Rule, detail: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Fault { rule, detail: detail() }) }
}

/// The values of a secret that an instance may have.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Values {
    running: BTreeSet<String>,
    at_next_start: BTreeSet<String>,
}

impl Values {
    fn of(value: &str) -> Self {
        Self { running: BTreeSet::new(), at_next_start: [value.to_owned()].into() }
    }

    fn allows(&self, value: &str) -> bool {
        self.running.contains(value) || self.at_next_start.contains(value)
    }

    fn replace(&mut self, value: &str) {
        self.running.append(&mut self.at_next_start);
        self.at_next_start.insert(value.to_owned());
    }
}

/// A version with its secret and its config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Version {
    number: u32,
    secret: Values,
    config: String,
    /// A rotation has deleted its own secret, so it gets the current one.
    is_rotated: bool,
}

impl Version {
    fn of(sources: &Sources) -> Self {
        let (secret, config) = (Values::of(&sources.secret), sources.config.clone());
        Self { number: sources.version, secret, config, is_rotated: false }
    }

    fn allows(&self, answer: &Record) -> bool {
        self.number == answer.version && self.secret.allows(&answer.secret) && self.config == answer.config
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Expected {
    /// One of these answers. There are several if the user cannot know how far an overtaken pipeline has come.
    current: Vec<Version>,
    /// Each version that may have served. A rollback returns to one of them.
    history: Vec<Version>,
    /// The exact target of a rollback, which is known after two successful applies in a row.
    previous: Option<Vec<Version>>,
    /// The last command was a successful apply.
    is_clean: bool,
}

impl Expected {
    pub(super) fn allows(&self, answer: &Record) -> bool {
        self.current.iter().any(|version| version.allows(answer))
    }

    pub(super) fn describe(&self) -> String {
        format!("{:?}", self.current)
    }

    pub(super) fn succeeded(&mut self, sources: &Sources) {
        let is_new = self.current.iter().all(|old| old.number != sources.version);
        let previous = (self.is_clean && is_new).then(|| self.current.clone());
        self.replaced_by(sources);
        (self.previous, self.is_clean) = (previous, true);
    }

    pub(super) fn replaced_by(&mut self, sources: &Sources) {
        self.current.clear();
        self.perhaps_replaced_by(sources);
    }

    pub(super) fn perhaps_replaced_by(&mut self, sources: &Sources) {
        self.may_follow(sources);
        self.current.push(Version::of(sources));
        self.history.push(Version::of(sources));
        self.forget_target();
    }

    pub(super) fn rotated(&mut self, secret: &str) {
        for version in self.versions() {
            version.secret.replace(secret);
            version.is_rotated = true;
        }
        // A version that returns has new instances.
        self.history.iter_mut().for_each(|version| version.secret.running.clear());
        self.forget_target();
    }

    pub(super) fn restarted(&mut self) {
        for version in &mut self.current {
            version.secret.running.clear();
        }
    }

    pub(super) fn rolled_back(&mut self) {
        self.current = self.previous.take().unwrap_or_else(|| [self.current.as_slice(), &self.history].concat());
        self.forget_target();
    }

    /// The leader has undone a success.
    pub(super) fn returned_to(&mut self, old: Self, undone: &Sources) {
        *self = old;
        self.may_follow(undone);
        self.forget_target();
    }

    fn may_follow(&mut self, sources: &Sources) {
        for version in self.versions().filter(|version| version.is_rotated) {
            version.secret.at_next_start.insert(sources.secret.clone());
        }
    }

    /// Drops the alternatives that an answer excludes.
    pub(super) fn narrow(&mut self, answer: &Record) {
        self.current.retain(|version| version.allows(answer));
    }

    pub(super) fn forget_target(&mut self) {
        (self.previous, self.is_clean) = (None, false);
    }

    fn versions(&mut self) -> impl Iterator<Item = &mut Version> {
        self.current.iter_mut().chain(&mut self.history).chain(self.previous.iter_mut().flatten())
    }
}
