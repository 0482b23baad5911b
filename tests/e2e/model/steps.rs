//! The steps of a user, their random generation, and their simpler forms.
//!
//! Each step is valid after any other one, so the search can remove steps freely.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::search::Case;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Plain,
    Release,
    ReleaseWithRollback,
}

/// The behaviour of the web server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Program {
    #[default]
    Good,
    Slow,
    /// Answers with status 500 in its first seconds.
    WarmsUp,
    NeverListens,
    WrongPort,
    CrashesEarly,
    /// Within the time for which ring observes a program without checks.
    CrashesLate,
    /// When the pipeline has reported its success.
    CrashesAfterSuccess,
    /// Only the smoke test notices its wrong answers.
    Faulty,
}

impl Program {
    pub(super) fn serves(self) -> bool {
        matches!(self, Self::Good | Self::Slow | Self::WarmsUp | Self::CrashesAfterSuccess | Self::Faulty)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Migration {
    #[default]
    Succeeds,
    Long,
    Fails,
    FailsOnce,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Check {
    #[default]
    Readiness,
    Liveness,
    None,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Order {
    #[default]
    StartFirst,
    StopFirst,
    /// The manifest has no field `update`.
    Unset,
}

/// One version of the application.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Code {
    pub(super) program: Program,
    pub(super) migration: Migration,
    pub(super) check: Check,
    pub(super) order: Order,
}

/// A change of the repository or of the variables of the pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    Code(Code),
    /// Returns to the files and the secret of the last success.
    Revert,
    Secret,
    /// A value with which the web server cannot start.
    WrongSecret,
    Config,
    /// Adds or removes a second worker.
    Extra,
}

/// The start of a process of the new version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    AtOnce,
    Migration,
    Web,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disturbance {
    /// The user then runs the pipeline again.
    KillClient,
    KillLeader,
    Drain,
    Scale(u32),
    SecondPipeline(Code),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Apply {
    pub(super) edits: Vec<Edit>,
    pub(super) reruns: bool,
    pub(super) prunes: bool,
    pub(super) during: Option<(Moment, Disturbance)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Apply(Apply),
    Rollback,
    Scale(u32),
    Stop,
    Start,
    Restart,
    /// `ring secret create`. A pipeline that still has the old value can follow.
    Rotate {
        applies_old_value: bool,
    },
    Drain,
    KillLeader,
    /// The web server fails until ring has noticed it: with status 500, or with a crash after each start.
    Outage {
        crashes: bool,
    },
}

/// The steps follow the apply of a good first version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sequence {
    pub(super) mode: Mode,
    pub(super) has_smoke_test: bool,
    pub(super) replicas: u32,
    pub(super) steps: Vec<Step>,
}

fn pick<T: Clone>(rng: &mut StdRng, weighted: &[(u32, T)]) -> T {
    weighted.choose_weighted(rng, |(weight, _)| *weight).unwrap().1.clone()
}

impl Sequence {
    pub(super) fn random(seed: u64, length: usize) -> Self {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mode = [Mode::Plain, Mode::ReleaseWithRollback, Mode::Release][(seed % 3) as usize];
        let mut sequence =
            Self { mode, has_smoke_test: rng.random_bool(0.5), replicas: rng.random_range(1..=2), steps: Vec::new() };
        for _ in 0..length {
            let (apply, replicas, applies_old_value) = (sequence.random_apply(rng), rng.random_range(1..=3), rng.random());
            let steps = [
                (24, Step::Apply(apply)),
                (4, Step::Rollback),
                (2, Step::Scale(replicas)),
                (2, Step::Stop),
                (1, Step::Start),
                (3, Step::Restart),
                (3, Step::Rotate { applies_old_value }),
                (1, Step::Drain),
                (1, Step::KillLeader),
            ];
            sequence.steps.push(pick(rng, &steps));
        }
        sequence.steps.insert(rng.random_range(0..=length), Step::Outage { crashes: rng.random() });
        sequence
    }

    fn random_apply(&self, rng: &mut StdRng) -> Apply {
        let first = self.random_code(rng);
        let code = Edit::Code(first);
        let edits = [
            pick(rng, &[(7, Some(code)), (1, Some(Edit::Revert)), (3, None)]),
            pick(rng, &[(3, Some(Edit::Secret)), (1, Some(Edit::WrongSecret)), (8, None)]),
            rng.random_bool(0.25).then_some(Edit::Config),
            rng.random_bool(0.2).then_some(Edit::Extra),
        ];
        let disturbances = [
            (2, Disturbance::KillClient),
            (1, Disturbance::KillLeader),
            (1, Disturbance::Drain),
            (1, Disturbance::Scale(rng.random_range(1..=3))),
            (4, Disturbance::SecondPipeline(self.random_code(rng))),
        ];
        let during = (pick(rng, &[(1, Moment::AtOnce), (2, Moment::Migration), (2, Moment::Web)]), pick(rng, &disturbances));
        // The watch of an overtaken release would notice the crashes that the user causes.
        let is_watched = |code: Code| code.program == Program::CrashesAfterSuccess;
        let fits = !matches!(during.1, Disturbance::SecondPipeline(second) if is_watched(second) || is_watched(first));
        Apply {
            reruns: rng.random_bool(if edits[0].is_none() { 0.6 } else { 0.1 }),
            prunes: rng.random_bool(0.4),
            during: (edits[0] == Some(code) && fits && rng.random_bool(0.5)).then_some(during),
            edits: edits.into_iter().flatten().collect(),
        }
    }

    fn random_code(&self, rng: &mut StdRng) -> Code {
        let programs = [
            (12, Program::Good),
            (2, Program::Slow),
            (3, Program::WarmsUp),
            (2, Program::NeverListens),
            (2, Program::WrongPort),
            (2, Program::CrashesEarly),
            (2, Program::CrashesLate),
            (2 * u32::from(self.mode == Mode::ReleaseWithRollback), Program::CrashesAfterSuccess),
            (3 * u32::from(self.has_smoke_test), Program::Faulty),
        ];
        let program = pick(rng, &programs);
        let migrations = [(9, Migration::Succeeds), (4, Migration::Long), (1, Migration::Fails), (2, Migration::FailsOnce)];
        let check = pick(rng, &[(5, Check::Readiness), (3, Check::Liveness), (2, Check::None)]);
        let order = pick(rng, &[(6, Order::StartFirst), (2, Order::StopFirst), (3, Order::Unset)]);
        Code {
            program,
            migration: pick(rng, &migrations),
            check: match program {
                // A passed check is evidence, even if the program crashes afterwards.
                Program::CrashesLate => Check::None,
                Program::WarmsUp => Check::Liveness,
                _ => check,
            },
            // Only the deadline in `update` ends these updates.
            order: match (program, order) {
                (Program::NeverListens | Program::WrongPort, Order::Unset) => Order::StartFirst,
                _ => order,
            },
        }
    }
}

impl Case for Sequence {
    const USERS: usize = 9;

    fn simpler(&self) -> Vec<Self> {
        let with_steps = |steps| Self { steps, ..self.clone() };
        let replaced = |at: usize, by: &[Step]| with_steps([&self.steps[..at], by, &self.steps[at + 1..]].concat());
        let mut all: Vec<Self> = (1..self.steps.len()).rev().map(|first| with_steps(self.steps[first..].to_vec())).collect();
        all.extend((1..self.steps.len()).map(|at| replaced(at, &[])));
        for (at, step) in self.steps.iter().enumerate() {
            let Step::Apply(apply) = step else { continue };
            let without =
                |edit| Apply { edits: apply.edits.iter().filter(|one| *one != edit).copied().collect(), ..apply.clone() };
            let plainer = [Apply { during: None, ..apply.clone() }, Apply { reruns: false, prunes: false, ..apply.clone() }];
            let applies = plainer.into_iter().chain(apply.edits.iter().map(without)).filter(|one| one != apply);
            all.extend(applies.map(|one| replaced(at, &[Step::Apply(one)])));
        }
        all
    }
}

#[test]
fn shortening_keeps_only_what_the_fault_needs() {
    let changes_secret = |step: &Step| matches!(step, Step::Apply(apply) if apply.edits.contains(&Edit::Secret));
    let fails = |one: &Sequence| one.steps.iter().skip_while(|step| !changes_secret(step)).any(|step| *step == Step::Rollback);
    let long = (0..100).map(|seed| Sequence::random(seed, 30)).find(fails).unwrap();
    let short = long.shortened(|candidates| candidates.into_iter().find(fails));
    assert_eq!(short.steps, [Step::Apply(Apply { edits: vec![Edit::Secret], ..Apply::default() }), Step::Rollback]);
}
