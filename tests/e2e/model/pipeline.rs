//! Runs `ring apply --wait`, disturbs it, and checks its exit code.

use std::fs;

use ring_testkit::work::IN_TIME;
use ring_testkit::{Process, wait};

use super::oracle::{Checked, Expected, Rule, require};
use super::project::Sources;
use super::records::{Record, alive, check_order, count, has_succeeded};
use super::steps::{Apply, Disturbance, Edit, Migration, Mode, Moment, Order, Program};
use super::user::{COMMAND_DEADLINE, TIMEOUT, User};

/// A started `ring apply`.
struct Pipeline {
    sources: Sources,
    command: String,
    process: Process,
}

/// The end of a pipeline.
struct Ended {
    sources: Sources,
    is_success: bool,
    output: String,
}

impl User<'_> {
    pub(super) fn apply(&mut self, apply: &Apply) -> Checked {
        apply.edits.iter().for_each(|edit| self.edit(*edit));
        if self.is_stopped && self.may_lose_stopped_version(apply) {
            self.start_if_stopped();
            self.wait_expected(Rule::WrongAnswer)?;
        }
        let before = self.records();
        let hold = self.project.folder.join(format!("hold-{}", self.sources.version));
        if matches!(apply.during, Some((Moment::Migration, _))) {
            fs::write(&hold, "").unwrap();
        }
        let mut pipelines = vec![self.start_pipeline(apply)];
        if let Some((moment, disturbance)) = apply.during {
            self.wait_moment(moment, &pipelines[0], before.len());
            self.disturb(disturbance, apply, &mut pipelines);
            let _ = fs::remove_file(hold);
        }
        let mut ends: Vec<Ended> = pipelines.into_iter().map(|pipeline| self.finish(pipeline)).collect();
        // Of two pipelines, the later one has the last snapshot, which nothing can prevent.
        let last = self.records().iter().rfind(|one| one.role == "snapshot").map(|one| one.version);
        ends.sort_by_key(|end| Some(end.sources.version) == last);
        let end = ends.pop().unwrap();
        (self.sources, self.applied_version) = (end.sources.clone(), end.sources.version);
        check_order(&self.records())?;
        for overtaken in &ends {
            self.check_overtaken(overtaken)?;
        }
        self.check_run_count()?;
        if end.is_success { self.check_success(apply, &before) } else { self.check_failure(apply, &before) }?;
        self.check_extra(apply, end.is_success, &before)
    }

    /// ring has to reject the value or warn about it. Returns true if it has accepted the value.
    pub(super) fn apply_revoked_value(&mut self) -> Checked<bool> {
        let pipeline = self.start_pipeline(&Apply::default());
        let end = self.finish(pipeline);
        if end.is_success {
            let says_so = end.output.contains("ring secret create");
            require(says_so, Rule::RotationUndone, || format!("the apply has stored {} silently", end.sources.secret))?;
            self.expected.replaced_by(&end.sources);
            self.is_stopped = false;
        }
        Ok(end.is_success)
    }

    /// An update of all instances at once replaces a stopped version, so only a rollback would return to it after a failure.
    fn may_lose_stopped_version(&self, apply: &Apply) -> bool {
        let is_safe = self.can_succeed() && self.sources.code.migration == Migration::Succeeds;
        matches!(apply.during, Some((_, Disturbance::SecondPipeline(_))))
            || !(is_safe || self.sources.code.order == Order::StartFirst)
    }

    fn edit(&mut self, edit: Edit) {
        let number = self.new_number();
        match edit {
            Edit::Code(code) => (self.sources.version, self.sources.code) = (number, code),
            Edit::Revert => self.sources = self.last_success.clone(),
            Edit::Secret => self.sources.secret = format!("secret-{number}"),
            Edit::WrongSecret => self.sources.secret = format!("wrong-{number}"),
            Edit::Config => self.sources.config = format!("config-{number}"),
            Edit::Extra => self.sources.has_extra ^= true,
        }
    }

    fn start_pipeline(&mut self, apply: &Apply) -> Pipeline {
        let (sources, name) = (self.sources.clone(), format!("pipeline-{}", self.new_number()));
        // Two pipelines have the same file name in different checkouts.
        let checkout = self.project.folder.join(&name);
        fs::create_dir(&checkout).unwrap();
        fs::write(checkout.join("ring.json"), self.project.manifest(&sources).to_string()).unwrap();
        let is_requested = apply.reruns || self.applied_version != sources.version;
        *self.requested_runs.entry(sources.version).or_default() += usize::from(is_requested);
        let mut words = vec!["apply", "ring.json", "-n", &self.project.namespace, "--wait", "--timeout", TIMEOUT];
        words.extend(apply.reruns.then_some("--rerun"));
        words.extend(self.prunes(apply).then_some("--prune"));
        let cli = self.cli.clone().in_dir(&checkout).env("PASSWORD", &sources.secret);
        let process = cli.spawn(&name, &checkout.join("output"), &words).unwrap();
        Pipeline { command: format!("{}    # {sources:?}", words.join(" ")), sources, process }
    }

    fn prunes(&self, apply: &Apply) -> bool {
        apply.prunes && self.project.sequence.mode != Mode::Plain
    }

    fn finish(&mut self, pipeline: Pipeline) -> Ended {
        let Pipeline { sources, command, process } = pipeline;
        let (code, output) = (process.wait_exit(COMMAND_DEADLINE).unwrap().code(), process.log().unwrap());
        self.note(&command, code, &output);
        Ended { sources, is_success: code == Some(0), output }
    }

    fn wait_moment(&self, moment: Moment, pipeline: &Pipeline, from: usize) {
        let role = match moment {
            Moment::AtOnce => return,
            Moment::Migration => "migrate",
            Moment::Web => "web",
        };
        let has_started = || count(&self.records()[from..], role, "started", pipeline.sources.version) > 0;
        wait::until(COMMAND_DEADLINE, "the moment of the disturbance", || {
            has_started() || pipeline.process.exited().unwrap().is_some()
        })
        .unwrap();
    }

    fn disturb(&mut self, disturbance: Disturbance, apply: &Apply, pipelines: &mut Vec<Pipeline>) {
        match disturbance {
            Disturbance::KillLeader => self.project.world.kill_leader(),
            Disturbance::Drain => self.project.world.drain(),
            Disturbance::Scale(replicas) => drop(self.command(&["scale", &format!("web={replicas}")])),
            Disturbance::KillClient => {
                let killed = pipelines.remove(0);
                killed.process.kill9().unwrap();
                self.applied_version = killed.sources.version;
                self.finish(killed);
                pipelines.push(self.start_pipeline(apply));
            }
            Disturbance::SecondPipeline(code) => {
                self.edit(Edit::Code(code));
                pipelines.push(self.start_pipeline(apply));
                // A long migration stays open until one pipeline has overtaken the other.
                let has_ended = || pipelines.iter().any(|one| one.process.exited().unwrap().is_some());
                let _ = wait::until(IN_TIME, "the end of the overtaken pipeline", has_ended);
            }
        }
    }

    fn check_overtaken(&mut self, end: &Ended) -> Checked {
        let Sources { version, code, .. } = end.sources;
        let has_served = end.sources.serves() && count(&self.records(), "web", "started", version) > 0;
        let is_true = !end.is_success || (has_served && code.program != Program::Faulty);
        require(is_true, Rule::FalseSuccess, || format!("version {version} has never worked"))?;
        if has_served {
            self.expected.perhaps_replaced_by(&end.sources);
        }
        self.expected.forget_target();
        Ok(())
    }

    fn check_run_count(&self) -> Checked {
        let records = self.records();
        for ((version, requested), job) in self.requested_runs.iter().flat_map(|one| [(one, "snapshot"), (one, "migrate")]) {
            let runs = count(&records, job, "started", *version);
            require(runs <= *requested, Rule::JobCount, || format!("{runs} runs of {job} {version} for {requested} requests"))?;
        }
        Ok(())
    }

    fn check_success(&mut self, apply: &Apply, before: &[Record]) -> Checked {
        let (records, sources, sequence) = (self.records(), self.sources.clone(), self.project.sequence);
        let (new, version) = (&records[before.len()..], sources.version);
        let smoke_start = new.iter().rposition(|one| one.role == "smoke" && one.event == "started").unwrap_or(new.len());
        let has_seen_other = count(&new[smoke_start..], "smoke", "saw_other_version", version) > 0;
        require(!has_seen_other, Rule::SmokeTestSawOtherVersion, || format!("the test of version {version}"))?;
        require(self.can_succeed(), Rule::FalseSuccess, || format!("{sources:?} does not work"))?;
        for job in ["snapshot", "migrate"].into_iter().chain(sequence.has_smoke_test.then_some("smoke")) {
            let is_due = apply.reruns && apply.during.is_none();
            let has_run = has_succeeded(if is_due { new } else { &records }, job, version);
            require(has_run, Rule::JobCount, || format!("{job} {version} has not succeeded"))?;
        }
        self.is_stopped = false;
        let old = self.expected.clone();
        self.expected.succeeded(&sources);
        self.check_all_answer()?;
        if sources.code.program == Program::CrashesAfterSuccess {
            return self.break_after_success(old);
        }
        self.last_success = sources;
        if matches!(apply.during, Some((_, Disturbance::Scale(_)))) {
            return Ok(());
        }
        self.wait(Rule::WrongInstances, |records| alive(records, "web").len() == sequence.replicas as usize)
    }

    fn can_succeed(&self) -> bool {
        self.sources.serves() && self.sources.code.program != Program::Faulty && !self.broken.contains(&self.sources.version)
    }

    fn break_after_success(&mut self, old: Expected) -> Checked {
        fs::write(self.project.folder.join(format!("break-{}", self.sources.version)), "").unwrap();
        self.broken.insert(self.sources.version);
        self.expected.returned_to(old, &self.sources);
        self.wait_expected(Rule::NoRollbackAfterSuccess)?;
        self.check_after_crash()
    }

    fn check_failure(&mut self, apply: &Apply, before: &[Record]) -> Checked {
        let (records, sources) = (self.records(), self.sources.clone());
        let is_migrated = has_succeeded(&records, "migrate", sources.version);
        let has_failed_before = count(before, "migrate", "failed", sources.version) > 0;
        let must_migrate = match sources.code.migration {
            Migration::Succeeds | Migration::Long => true,
            Migration::FailsOnce => is_migrated || (apply.reruns && has_failed_before),
            Migration::Fails => false,
        };
        require(!(must_migrate && self.can_succeed()), Rule::FalseFailure, || format!("{sources:?} works"))?;
        self.expected.forget_target();
        let has_new_code = apply.edits.iter().any(|edit| matches!(edit, Edit::Code(_)));
        // A worker with a route rolls without checks and without the field `update` too.
        if has_new_code && !sources.serves() && sources.code.order != Order::StopFirst && apply.during.is_none() {
            check_no_outage(&records, before, sources.version)?;
        }
        // Only a rollback removes a version that has failed its smoke test.
        if is_migrated && sources.serves() && self.project.sequence.mode != Mode::ReleaseWithRollback {
            self.expected.replaced_by(&sources);
        }
        self.start_if_stopped();
        self.check_after_crash()
    }

    /// Only a successful apply with `--prune` deletes the second worker.
    fn check_extra(&self, apply: &Apply, is_success: bool, before: &[Record]) -> Checked {
        let has_run = !alive(before, "extra").is_empty();
        let runs = match (self.sources.has_extra, self.prunes(apply)) {
            (true, _) if is_success || has_run => true,
            (false, true) if is_success => false,
            (false, prunes) if has_run && (!prunes || apply.during.is_none()) => true,
            _ => return Ok(()),
        };
        self.wait(Rule::WrongInstances, |records| alive(records, "extra").len() == usize::from(runs))
    }
}

fn check_no_outage(records: &[Record], before: &[Record], new_version: u32) -> Checked {
    let old_serves = |end: usize| alive(&records[..end], "web").iter().any(|start| start.version != new_version);
    let outage = (before.len()..=records.len()).find(|end| !old_serves(*end));
    require(outage.is_none_or(|end| end == before.len()), Rule::Outage, || format!("after record {outage:?}"))
}
