//! Runs the steps of one sequence as commands, and compares the application with their promises.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use std::{fs, thread};

use ring_testkit::work::IN_TIME;
use ring_testkit::{RingCli, wait};

use super::oracle::{Checked, Expected, Fault, Rule, require};
use super::project::{Project, Sources};
use super::records::{self, Record, alive};
use super::search::Failure;
use super::steps::{Apply, Code, Mode, Sequence, Step};
use super::visitor::{NOTICE_TIME, Visitor, alerts};
use super::world::{INGRESS, World};

/// The option `--timeout`. Only a command that hangs reaches it.
pub(super) const TIMEOUT: &str = "5m";
pub(super) const COMMAND_DEADLINE: Duration = Duration::from_mins(6);

pub(super) struct User<'a> {
    pub(super) project: Project<'a>,
    pub(super) cli: RingCli,
    pub(super) sources: Sources,
    pub(super) last_success: Sources,
    pub(super) expected: Expected,
    pub(super) is_stopped: bool,
    /// For each version, how often the commands have asked for its jobs.
    pub(super) requested_runs: BTreeMap<u32, usize>,
    pub(super) applied_version: u32,
    /// The versions that crash since their success.
    pub(super) broken: BTreeSet<u32>,
    numbers: u32,
    visitor: Arc<Visitor>,
    has_failed_command: bool,
    /// The commands with their output, for the report of a fault.
    pub(super) transcript: String,
}

pub(super) fn run(world: &World, sequence: &Sequence) -> Option<Failure<Sequence>> {
    let mut user = User::new(world, sequence);
    let first = Step::Apply(Apply::default());
    let (visitor, namespace, host) = (Arc::clone(&user.visitor), user.project.namespace.clone(), user.project.host());
    visitor.is_visiting.store(!world.is_version_5, Relaxed);
    let failed = thread::scope(|scope| {
        scope.spawn(|| visitor.visit(world, &namespace, &host));
        let mut steps = std::iter::once(&first).chain(&sequence.steps).enumerate();
        let failed = catch_unwind(AssertUnwindSafe(|| steps.find_map(|(at, step)| Some((at, user.step(step).err()?)))));
        visitor.is_visiting.store(false, Relaxed);
        failed.unwrap_or_else(|panic| resume_unwind(panic))
    });
    let failure = failed.map(|(at, fault)| {
        user.command(&["deployment", "list"]);
        user.command(&["deployment", "events", "web"]);
        let records = fs::read_to_string(user.project.folder.join("records")).unwrap();
        let sequence = Sequence { steps: sequence.steps[..at].to_vec(), ..sequence.clone() };
        Failure { sequence, fault, transcript: format!("{}\n{records}", user.transcript) }
    });
    for name in ["smoke", "extra", "web", "migrate", "snapshot"] {
        user.command(&["rm", name]);
    }
    failure
}

impl<'a> User<'a> {
    fn new(world: &'a World, sequence: &'a Sequence) -> Self {
        let namespace = world.new_namespace();
        let folder = world.shared.join(&namespace);
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("records"), "").unwrap();
        let (secret, config) = ("secret-1".to_owned(), "config-1".to_owned());
        let sources = Sources { version: 1, code: Code::default(), secret, config, has_extra: false };
        Self {
            cli: world.net.cluster.cli().clone().in_dir(&folder).deadline(COMMAND_DEADLINE),
            project: Project { world, sequence, namespace, folder },
            last_success: sources.clone(),
            sources,
            expected: Expected::default(),
            is_stopped: false,
            requested_runs: BTreeMap::new(),
            applied_version: 0,
            broken: BTreeSet::new(),
            numbers: 1,
            visitor: Arc::default(),
            has_failed_command: false,
            transcript: String::new(),
        }
    }

    /// A number that no version, secret or config has.
    pub(super) fn new_number(&mut self) -> u32 {
        self.numbers += 1;
        self.numbers
    }

    pub(super) fn records(&self) -> Vec<Record> {
        records::read(&self.project.folder)
    }

    /// Returns true after exit code 0.
    pub(super) fn command(&mut self, words: &[&str]) -> bool {
        let outcome = self.cli.run(words.iter().copied().chain(["-n", &self.project.namespace])).unwrap();
        self.note(&words.join(" "), outcome.code, &(outcome.stdout + &outcome.stderr));
        outcome.code == Some(0)
    }

    pub(super) fn note(&mut self, command: &str, code: Option<i32>, output: &str) {
        let line = format!("$ ring {command}\n{output}exit code {code:?}, after {} records\n", self.records().len());
        self.transcript.push_str(&line);
        self.has_failed_command |= code != Some(0);
    }

    /// ring may reject a command other than an apply, for example during an update. It must then change nothing.
    fn step(&mut self, step: &Step) -> Checked {
        writeln!(self.transcript, "\n# {step:?}").unwrap();
        match *step {
            Step::Apply(ref apply) => self.apply(apply)?,
            Step::Rollback => self.roll_back()?,
            Step::Scale(replicas) => self.scale(replicas)?,
            Step::Stop => self.stop()?,
            Step::Start => self.is_stopped &= !self.command(&["start", "web"]),
            Step::Restart => self.restart()?,
            Step::Rotate { applies_old_value } => self.rotate(applies_old_value)?,
            Step::Drain => self.project.world.drain(),
            Step::KillLeader => self.project.world.kill_leader(),
            Step::Outage { crashes } => self.cause_outage(crashes)?,
        }
        if !self.is_stopped {
            self.wait_expected(Rule::WrongAnswer)?;
        }
        self.check_alerts()?;
        records::check_order(&self.records())
    }

    fn cause_outage(&mut self, crashes: bool) -> Checked {
        if self.project.world.is_version_5 {
            return Ok(());
        }
        let flag = self.project.folder.join(if crashes { "crashes" } else { "errors" });
        fs::write(&flag, "").unwrap();
        let noticed = wait::until(NOTICE_TIME, "a critical problem", || self.visitor.sees_problem.load(Relaxed));
        fs::remove_file(flag).unwrap();
        // The watch can have marked the release as failed, so that a rollback skips it.
        self.expected.forget_target();
        noticed.map_err(|error| Fault { rule: Rule::UnnoticedOutage, detail: error.to_string() })
    }

    fn check_alerts(&self) -> Checked {
        let is_noticed = !self.visitor.was_unnoticed.load(Relaxed);
        require(is_noticed, Rule::UnnoticedOutage, || format!("requests have failed for {NOTICE_TIME:?}"))?;
        // An alert follows its cause, so it is read first.
        let alerts = alerts(self.project.world, &self.project.namespace);
        let has_failed = self.has_failed_command
            || self.visitor.has_failed.load(Relaxed)
            || self.records().iter().any(|one| one.event == "failed");
        require(has_failed || alerts.is_empty(), Rule::FalseAlert, || alerts.join("\n"))
    }

    fn roll_back(&mut self) -> Checked {
        let [kind, name] = if self.project.sequence.mode == Mode::Plain { ["deployment", "web"] } else { ["release", "shop"] };
        let (before, was_stopped) = (self.records().len(), self.is_stopped);
        let has_succeeded = self.command(&[kind, "rollback", name, "--wait", "--timeout", TIMEOUT]);
        self.start_if_stopped();
        if has_succeeded {
            self.expected.rolled_back();
            let answer = if was_stopped { self.wait_expected(Rule::WrongAnswer)? } else { self.check_all_answer()? };
            self.expected.narrow(&answer);
            // The next apply can find the jobs of another version.
            self.applied_version = 0;
            self.check_after_crash()?;
        }
        self.expected.forget_target();
        let is_run = |one: &&Record| one.event == "started" && ["snapshot", "migrate"].contains(&one.role.as_str());
        let run = self.records()[before..].iter().find(is_run).cloned();
        require(run.is_none(), Rule::JobCount, || format!("the rollback has run {run:?}"))
    }

    fn scale(&mut self, replicas: u32) -> Checked {
        if !self.command(&["scale", &format!("web={replicas}")]) {
            return Ok(());
        }
        self.is_stopped = false;
        self.wait(Rule::WrongInstances, |records| alive(records, "web").len() == replicas as usize)
    }

    fn stop(&mut self) -> Checked {
        if !self.command(&["stop", "web"]) {
            return Ok(());
        }
        self.is_stopped = true;
        self.expected.restarted();
        self.expected.forget_target();
        let records = self.records();
        require(alive(&records, "web").is_empty(), Rule::WrongInstances, || format!("{:?} run", alive(&records, "web")))
    }

    fn restart(&mut self) -> Checked {
        let old = self.web_processes();
        self.expected.forget_target();
        if !self.command(&["deployment", "restart", "web", "--wait", "--timeout", TIMEOUT]) {
            self.start_if_stopped();
            return Ok(());
        }
        self.is_stopped = false;
        self.expected.restarted();
        self.check_all_answer()?;
        require(old.is_disjoint(&self.web_processes()), Rule::FalseSuccess, || format!("one of {old:?} still runs"))
    }

    fn rotate(&mut self, applies_old_value: bool) -> Checked {
        let value = format!("rotated-{}", self.new_number());
        let is_stored = self.command(&["secret", "create", "password", "-v", &value]);
        require(is_stored, Rule::FalseFailure, || "the rotation has failed".to_owned())?;
        self.expected.rotated(&value);
        if applies_old_value && self.sources == self.last_success && self.apply_revoked_value()? {
            return self.rotate(false);
        }
        self.sources.secret.clone_from(&value);
        self.last_success.secret = value;
        Ok(())
    }

    /// Some commands start a stopped worker and others do not, which is no promise under test.
    pub(super) fn start_if_stopped(&mut self) {
        if std::mem::take(&mut self.is_stopped) {
            self.command(&["start", "web"]);
        }
    }

    fn web_processes(&self) -> BTreeSet<String> {
        alive(&self.records(), "web").iter().map(|start| start.process.clone()).collect()
    }

    fn request(&self) -> Result<Record, String> {
        let request = self.project.world.net.request(INGRESS, &format!("http://{}/", self.project.host()));
        let response = request.send().map_err(|error| format!("{error:#}"))?;
        Record::parse(&response.body).ok_or_else(|| format!("status {}", response.status))
    }

    /// Each running instance and each answer belongs to the expected version.
    fn observe(&self) -> Result<Record, String> {
        let answers = (0..4).map(|_| self.request()).collect::<Result<Vec<_>, _>>()?;
        let records = self.records();
        match answers.iter().chain(alive(&records, "web")).find(|one| !self.expected.allows(one)) {
            Some(other) => Err(format!("{other:?}")),
            None => Ok(answers[0].clone()),
        }
    }

    fn fault(&self, rule: Rule, seen: &str) -> Fault {
        Fault { rule, detail: format!("expected {}\nfound {seen}", self.expected.describe()) }
    }

    /// Does not wait, because the next command of a pipeline would not wait either.
    pub(super) fn check_all_answer(&self) -> Checked<Record> {
        self.observe().map_err(|seen| self.fault(Rule::FalseSuccess, &seen))
    }

    pub(super) fn wait_expected(&self, rule: Rule) -> Checked<Record> {
        let answer = wait::eventually(IN_TIME, "the expected answers", || self.observe().map(Some).map_err(anyhow::Error::msg));
        answer.map_err(|error| self.fault(rule, &error.root_cause().to_string()))
    }

    pub(super) fn wait(&self, rule: Rule, holds: impl Fn(&[Record]) -> bool) -> Checked {
        wait::until(IN_TIME, "the expected processes", || holds(&self.records()))
            .map_err(|error| Fault { rule, detail: error.to_string() })
    }

    /// Crashes all instances, because only their next start shows a secret that a failed apply has left behind.
    pub(super) fn check_after_crash(&mut self) -> Checked {
        self.wait_expected(Rule::WrongAnswer)?;
        let old = self.web_processes();
        writeln!(self.transcript, "the user crashes {old:?}").unwrap();
        for process in &old {
            fs::write(self.project.folder.join(format!("crash-{process}")), "").unwrap();
        }
        self.wait(Rule::WrongInstances, |records| alive(records, "web").iter().all(|start| !old.contains(&start.process)))?;
        self.expected.restarted();
        self.wait_expected(Rule::WrongAnswerAfterCrash).map(drop)
    }
}
