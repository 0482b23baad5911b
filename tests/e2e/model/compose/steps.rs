//! The steps of the user of a Compose project.
//!
//! After each step, all servers run again. So each step is valid after any other one, and the search can remove steps freely.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::e2e::model::search::Case;
use crate::e2e::model::world::HOSTS;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    Db,
    /// A job, because `Web` waits for its completion. They have the same tag.
    Migrate,
    /// A service that ends, and for which no other one waits.
    Seed,
    Web,
    /// The same in a profile.
    Tool,
}

impl Service {
    pub(super) const ALL: [Self; 5] = [Self::Db, Self::Migrate, Self::Seed, Self::Web, Self::Tool];

    pub(super) fn name(self) -> &'static str {
        ["db", "migrate", "seed", "web", "tool"][self as usize]
    }
}

/// The behaviour of the web server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Program {
    Good,
    Crashes,
    /// With exit code 0.
    Ends,
    /// Passes its check, and fails each request.
    AnswersErrors,
}

/// The command that ends a stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Resume {
    /// Starts the web server before its database.
    Start,
    Apply(Vec<Service>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Changes these services. `pushes` first moves the tag to a new build.
    Apply {
        changes: Vec<Service>,
        pushes: bool,
        reruns: bool,
    },
    /// Applies a broken web server, and then repairs it.
    Break(Program),
    /// The migration fails once, or the one-time service does after the end of `--wait`. The user then applies again.
    Fail(Service),
    Stop {
        services: Vec<Service>,
        resume: Resume,
    },
    Restart {
        pushes: bool,
        reruns: bool,
    },
    RerunMigration,
    /// Applies a change of these services, and rolls the release back.
    RollBack(Vec<Service>),
    /// Changes finished work, and tries `ring deployment rollback` for it.
    RollBackWork(Service),
    /// Runs the service of the profile by its name.
    RunTool {
        deletes: bool,
    },
    Delete(Service),
    Prune,
    /// Restores a backup from before a new migration.
    Restore,
    /// Deletes the database with its volume, and applies.
    Reset,
    Crash,
    Drain(&'static str),
    RemoveHost(&'static str),
    KillLeader,
}

pub(super) const UNCHANGED_APPLY: Step = Step::Apply { changes: Vec::new(), pushes: false, reruns: false };

/// The properties of the web server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Web {
    pub(super) replicas: usize,
    pub(super) has_route: bool,
    pub(super) has_check: bool,
    /// `restart: true` for its database.
    pub(super) follows_db: bool,
}

/// The steps follow the apply of a first version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sequence {
    /// The user applies the output of `ring convert`.
    pub(super) is_converted: bool,
    pub(super) rolls_back: bool,
    pub(super) has_seed: bool,
    pub(super) web: Web,
    pub(super) steps: Vec<Step>,
}

fn some(rng: &mut StdRng, services: &[Service]) -> Vec<Service> {
    services.iter().copied().filter(|_| rng.random()).collect()
}

impl Sequence {
    /// The seed selects the kind of the first step, so that few sequences cover many kinds. The last step is an unchanged apply,
    /// which shows what the others have made ring forget.
    pub(super) fn random(seed: u64, length: usize) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let web = Web {
            replicas: rng.random_range(1..=2),
            has_route: rng.random_bool(0.7),
            has_check: rng.random(),
            follows_db: rng.random(),
        };
        let mut sequence = Self {
            is_converted: rng.random_bool(0.25),
            rolls_back: rng.random(),
            has_seed: rng.random(),
            web,
            steps: Vec::new(),
        };
        for at in 0..length {
            let choices = sequence.choices(rng);
            let first = &choices[seed as usize % choices.len()];
            let (_, step) = if at == 0 { first } else { choices.choose_weighted(rng, |(weight, _)| *weight).unwrap() };
            sequence.steps.push(step.clone());
        }
        sequence.steps.push(UNCHANGED_APPLY);
        sequence
    }

    /// One step of each kind, with its weight.
    fn choices(&self, rng: &mut StdRng) -> Vec<(u32, Step)> {
        use Service::{Db, Migrate, Seed, Web};
        let task = if self.has_seed { Seed } else { Migrate };
        let (work, host) = (*[Migrate, task].choose(rng).unwrap(), *HOSTS.choose(rng).unwrap());
        let resume = if rng.random() { Resume::Start } else { Resume::Apply(some(rng, &[Migrate, Web])) };
        // Without a route, a program may end, and nothing counts its errors.
        let routed = |program| if self.web.has_route { program } else { Program::Crashes };
        let change = |changes, pushes| Step::Apply { changes, pushes, reruns: false };
        vec![
            (3, Step::Stop { services: vec![Db, Web], resume }),
            (3, change(vec![Web], true)),
            (4, Step::RollBack([vec![Seed], some(rng, &[Db, Migrate, Web])].concat())),
            (2, Step::Reset),
            (2, Step::Prune),
            (2, Step::Break(routed(Program::Ends))),
            (2, Step::Restore),
            (2, Step::Crash),
            (2, Step::Fail(task)),
            (2, Step::Break(routed(Program::AnswersErrors))),
            (2, change(vec![Db], false)),
            (3, Step::Restart { pushes: rng.random_bool(0.7), reruns: rng.random_bool(0.3) }),
            (2, Step::RollBackWork(work)),
            (1, Step::RemoveHost(host)),
            (1, Step::Break(Program::Crashes)),
            (2, Step::Fail(Migrate)),
            (3, Step::RunTool { deletes: rng.random() }),
            (1, Step::Drain(host)),
            (2, Step::Stop { services: vec![Seed, Web], resume: Resume::Apply(some(rng, &[Db, Migrate])) }),
            (
                6,
                Step::Apply { changes: some(rng, &[Db, Migrate, Seed, Web]), pushes: rng.random(), reruns: rng.random_bool(0.3) },
            ),
            (1, Step::Delete(work)),
            (1, Step::RerunMigration),
            (1, Step::KillLeader),
        ]
    }
}

impl Case for Sequence {
    const USERS: usize = 6;

    fn simpler(&self) -> Vec<Self> {
        let with_steps = |steps| Self { steps, ..self.clone() };
        let later = (1..self.steps.len()).rev().map(|first| with_steps(self.steps[first..].to_vec()));
        let fewer = (1..self.steps.len()).map(|at| with_steps([&self.steps[..at], &self.steps[at + 1..]].concat()));
        let plainer = [
            Self { is_converted: false, ..self.clone() },
            Self { rolls_back: false, ..self.clone() },
            Self { web: Web { follows_db: false, ..self.web }, ..self.clone() },
        ];
        later.chain(fewer).chain(plainer).filter(|one| one != self).collect()
    }
}
