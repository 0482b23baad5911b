//! A model test of chains: random runs, failures, repetitions and applies, during elections and restarts of agents.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use ring_testkit::work::{IN_TIME, Runtime};
use ring_testkit::{Outcome, wait};
use serde_json::json;

use super::oracle::{Checked, Fault, Rule, require};
use super::search::{self, Case, Failure};
use super::world::{HOSTS, World};
use crate::cluster::schedules::LEAP_DAY;
use crate::faults::nightly::{Nightly, Starts, TASKS};

const STEPS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    Run,
    /// `rerun --failed` of an earlier run, counted from the newest one.
    Continue(usize),
    /// `rerun` of the parallel step of an earlier run.
    RepeatPart(usize),
}

/// It follows the first start that the command causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disturbance {
    Apply,
    KillLeader,
    KillAgent(usize),
}

#[derive(Clone, Copy, Debug)]
struct Step {
    command: Command,
    broken: Option<&'static str>,
    during: Option<Disturbance>,
}

#[derive(Clone, Debug)]
struct Sequence(Vec<Step>);

impl Sequence {
    fn random(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let step = |_| {
            let (run, agent) = (rng.random_range(0..3), rng.random_range(0..HOSTS.len()));
            let commands = [Command::Run, Command::Run, Command::Continue(run), Command::Continue(0), Command::RepeatPart(run)];
            let disturbances = [Disturbance::Apply, Disturbance::Apply, Disturbance::KillLeader, Disturbance::KillAgent(agent)];
            Step {
                command: *commands.choose(&mut rng).unwrap(),
                broken: rng.random_bool(0.5).then(|| TASKS.choose(&mut rng).unwrap().0),
                during: disturbances.choose(&mut rng).copied().filter(|_| rng.random_bool(0.5)),
            }
        };
        Self((0..STEPS).map(step).collect())
    }
}

impl Case for Sequence {
    const USERS: usize = 3;

    fn simpler(&self) -> Vec<Self> {
        (0..self.0.len()).map(|at| Self([&self.0[..at], &self.0[at + 1..]].concat())).collect()
    }
}

struct Run {
    /// The name in ring.
    name: String,
    completed: BTreeSet<&'static str>,
}

struct User<'a> {
    world: &'a World,
    nightly: Nightly,
    namespace: String,
    version: usize,
    runs: Vec<Run>,
    expected: Starts,
    transcript: Vec<String>,
}

impl User<'_> {
    fn ring(&self, line: &str) -> Outcome {
        self.world.net.cluster.cli().line(&format!("{line} -n {}", self.namespace)).unwrap()
    }

    fn apply(&self) {
        let schedule = json!({ "cron": LEAP_DAY, "keep": STEPS });
        self.world.net.cluster.apply(&self.nightly.manifest(self.version, schedule, &HOSTS)).unwrap();
    }

    fn starts(&self) -> Checked<Starts> {
        self.nightly.starts().map_err(|error| Fault { rule: Rule::WrongInput, detail: error.to_string() })
    }

    /// The position of the run and the command line. A command that ring would refuse becomes a new run.
    fn choose(&mut self, command: Command) -> (usize, String) {
        let earlier = |back: usize| self.runs.len().checked_sub(back + 1).map(|at| (at, &self.runs[at]));
        match command {
            Command::Continue(back)
                if let Some((at, run)) = earlier(back)
                    && run.completed.len() < TASKS.len() =>
            {
                (at, format!("deployment rerun {} --failed --wait", run.name))
            }
            Command::RepeatPart(back)
                if let Some((at, run)) = earlier(back)
                    && run.completed.len() == TASKS.len() =>
            {
                let line = format!("deployment rerun {} --wait", run.name.replace("load", "part"));
                self.runs[at].completed.retain(|task| ["load", "side"].contains(task));
                (at, line)
            }
            _ => {
                self.runs.push(Run { name: String::new(), completed: BTreeSet::new() });
                (self.runs.len() - 1, format!("schedule run load -e RUN={} --wait", self.runs.len() - 1))
            }
        }
    }

    fn take(&mut self, step: Step) -> Checked {
        let (at, line) = self.choose(step.command);
        let (completed, expected) = (&mut self.runs[at].completed, self.expected.entry(at.to_string()).or_default());
        for (task, sources) in TASKS {
            if !completed.contains(task) && sources.iter().all(|source| completed.contains(source)) {
                *expected.entry(task.to_owned()).or_default() += 1;
                completed.extend((step.broken != Some(task)).then_some(task));
            }
        }
        self.nightly.break_task(step.broken).unwrap();
        self.version += usize::from(step.during == Some(Disturbance::Apply));
        let outcome = self.run_disturbed(&line, step.during)?;
        self.transcript.push(format!("$ ring {line}    # {step:?}\n{outcome:?}"));
        if self.runs[at].name.is_empty() {
            let names = self.ring("schedule runs load -o name").ok().unwrap();
            let mut names = names.lines().map(|name| name.rsplit('/').next().unwrap().to_owned());
            self.runs[at].name = names.find(|name| self.runs.iter().all(|run| run.name != *name)).unwrap();
        }
        let (starts, is_complete) = (self.starts()?, self.runs[at].completed.len() == TASKS.len());
        require(starts == self.expected, Rule::JobCount, || format!("started {starts:?}, expected {:?}", self.expected))?;
        let rule = if is_complete { Rule::FalseFailure } else { Rule::FalseSuccess };
        require(outcome.code == Some(i32::from(!is_complete)), rule, || format!("exit code {:?}", outcome.code))
    }

    fn run_disturbed(&self, line: &str, disturbance: Option<Disturbance>) -> Checked<Outcome> {
        let before = self.starts()?;
        thread::scope(|scope| {
            let command = scope.spawn(|| self.ring(line));
            wait::until(IN_TIME, "a start", || command.is_finished() || self.starts().ok().as_ref() != Some(&before)).unwrap();
            match disturbance {
                Some(Disturbance::Apply) => self.apply(),
                Some(Disturbance::KillLeader) => self.world.kill_leader(),
                Some(Disturbance::KillAgent(number)) => self.world.kill_agent(HOSTS[number]),
                None => {}
            }
            Ok(command.join().unwrap())
        })
    }
}

fn run(world: &World, sequence: &Sequence) -> Option<Failure<Sequence>> {
    let namespace = world.new_namespace();
    let (nightly, cluster) = (Nightly::new(&world.shared.join(&namespace), &namespace).unwrap(), &world.net.cluster);
    cluster.ring(&format!("namespace create {namespace}")).unwrap();
    cluster.ring(&format!("namespace security {namespace} privileged")).unwrap();
    let (runs, expected, transcript) = (Vec::new(), BTreeMap::new(), Vec::new());
    let mut user = User { world, nightly, namespace, version: 0, runs, expected, transcript };
    user.apply();
    let (at, fault) = sequence.0.iter().enumerate().find_map(|(at, step)| Some((at, user.take(*step).err()?)))?;
    Some(Failure { sequence: Sequence(sequence.0[..=at].to_vec()), fault, transcript: user.transcript.join("\n") })
}

#[test]
fn each_step_of_a_chain_runs_once_with_the_files_of_its_run() {
    let Some(world) = World::start(Runtime::Process) else { return };
    search::explore(Sequence::random, &|sequence| run(&world, sequence));
}
