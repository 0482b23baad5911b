//! Runs the steps of one sequence as commands, and compares the records with their promises.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use ring_testkit::work::IN_TIME;
use ring_testkit::{RingCli, wait};

use super::files::Files;
use super::history::{History, check_no_outage, is_stored, serving};
use super::site::Site;
use super::steps::Service::{Db, Migrate, Seed, Tool, Web};
use super::steps::{Program, Resume, Sequence, Service, Step, UNCHANGED_APPLY};
use crate::e2e::model::oracle::{Checked, Fault, Rule, require};
use crate::e2e::model::records::{self, Record, alive, count, has_succeeded};
use crate::e2e::model::search::Failure;
use crate::e2e::model::user::{COMMAND_DEADLINE, TIMEOUT};
use crate::e2e::model::visitor;
use crate::e2e::model::world::HOSTS;

/// Longer than the default watch of a release.
const NOTICE_TIME: Duration = Duration::from_secs(75);

struct User<'a> {
    site: &'a Site,
    files: Files<'a>,
    cli: RingCli,
    history: History,
    /// The build that the tag has in the registry.
    build: u32,
    /// The data of the tasks was replaced since the last apply.
    has_new_data: bool,
    /// The commands with their output, for the report of a fault.
    transcript: String,
}

pub(super) fn run(site: &Site, sequence: &Sequence) -> Option<Failure<Sequence>> {
    let mut user = User::new(site, sequence);
    let steps = [UNCHANGED_APPLY].into_iter().chain(sequence.steps.iter().cloned());
    let failed = steps.enumerate().find_map(|(at, step)| Some((at, user.step(&step).err()?)));
    let failure = failed.map(|(at, fault)| {
        for line in ["deployment list", "release list", "deployment events web"] {
            user.command(line);
        }
        let records = fs::read_to_string(user.files.folder.join("records")).unwrap();
        let sequence = Sequence { steps: sequence.steps[..at].to_vec(), ..sequence.clone() };
        Failure { sequence, fault, transcript: format!("{}\n{records}", user.transcript) }
    });
    // Otherwise each drain would move the volumes of all earlier sequences.
    let _hosts = site.keep_hosts();
    user.cli.line(&format!("namespace delete {} --all --yes", user.files.namespace)).unwrap();
    failure
}

impl<'a> User<'a> {
    fn new(site: &'a Site, sequence: &'a Sequence) -> Self {
        let namespace = site.world.new_namespace();
        let folder = site.world.shared.join(&namespace);
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("records"), "").unwrap();
        site.push(&namespace, 1);
        // An apply of a Compose project pulls the tag with this engine, to notice a new build.
        let engine = site.world.net.lab.docker(HOSTS[0]);
        let cli = site.world.net.cluster.cli().clone().env("DOCKER_HOST", engine.url());
        let cli = cli.env("DOCKER_CONFIG", engine.client_config().display().to_string());
        Self {
            site,
            cli: cli.in_dir(&folder).deadline(COMMAND_DEADLINE),
            files: Files { sequence, namespace, folder, program: Program::Good, versions: [1; 5] },
            history: History::default(),
            build: 1,
            has_new_data: false,
            transcript: String::new(),
        }
    }

    fn step(&mut self, step: &Step) -> Checked {
        writeln!(self.transcript, "\n# {step:?}").unwrap();
        let site = self.site;
        match *step {
            Step::Drain(host) => site.drain(host),
            Step::RemoveHost(host) => site.remove_and_return(host),
            Step::KillLeader => site.world.kill_leader(),
            _ => {}
        }
        let _hosts = site.keep_hosts();
        // The steps of other users can have moved the servers.
        if !self.records().is_empty() {
            self.wait_servers()?;
            self.check(false)?;
        }
        let result = self.take(step);
        // A broken rule of the history is the cause of other faults, so it comes first.
        self.check(true).and(result)
    }

    fn take(&mut self, step: &Step) -> Checked {
        let namespace = self.files.namespace.clone();
        match *step {
            Step::Apply { ref changes, pushes, reruns } => {
                self.push(pushes);
                self.deploy(changes, reruns)?;
            }
            Step::Break(program) => self.break_web(program)?,
            Step::Fail(task) => self.fail(task)?,
            Step::Stop { ref services, ref resume } => self.stop(services, resume)?,
            Step::Restart { pushes, reruns } => self.restart(pushes, reruns)?,
            Step::RerunMigration => self.rerun_migration()?,
            Step::RollBack(ref changes) => {
                self.deploy(changes, false)?;
                self.roll_back(&format!("release rollback {namespace}"))?;
            }
            Step::RollBackWork(task) => {
                self.deploy(&[task], false)?;
                self.roll_back(&format!("deployment rollback {}", task.name()))?;
            }
            Step::RunTool { deletes } => self.run_tool(deletes)?,
            Step::Delete(task) => self.delete(task),
            Step::Prune => self.must(&format!("namespace prune {namespace}")).map(drop)?,
            Step::Restore => self.restore()?,
            Step::Reset => {
                self.must("rm db")?;
                self.must("volume delete data --delete-data")?;
                self.replace_data();
                self.deploy(&[], false)?;
            }
            Step::Crash => self.crash()?,
            Step::Drain(_) | Step::RemoveHost(_) | Step::KillLeader => {}
        }
        Ok(())
    }

    fn records(&self) -> Vec<Record> {
        records::read(&self.files.folder)
    }

    /// Ends the present command: later runs of tasks need a new request.
    fn check(&mut self, by_user: bool) -> Checked {
        self.history.check(&self.records(), self.files.sequence.web, by_user)?;
        self.history.end_requests();
        Ok(())
    }

    /// Returns the exit code and the standard output.
    fn command(&mut self, line: &str) -> (Option<i32>, String) {
        let mut line = line.replace("--wait", &format!("--wait --timeout {TIMEOUT}"));
        if !line.starts_with("namespace") {
            write!(line, " -n {}", self.files.namespace).unwrap();
        }
        let outcome = self.cli.line(&line).unwrap();
        let (output, records) = (if line.starts_with("convert") { "" } else { &outcome.stdout }, self.records().len());
        writeln!(
            self.transcript,
            "$ ring {line}\n{output}{}exit code {:?}, after {records} records",
            outcome.stderr, outcome.code
        )
        .unwrap();
        (outcome.code, outcome.stdout)
    }

    fn must(&mut self, line: &str) -> Checked<String> {
        let (code, output) = self.command(line);
        require(code == Some(0), Rule::FalseFailure, || format!("ring {line}: {code:?}")).map(|()| output)
    }

    fn wait(&self, rule: Rule, what: &str, holds: impl Fn(&[Record]) -> bool) -> Checked {
        wait::until(2 * IN_TIME, what, || holds(&self.records())).map_err(|error| Fault { rule, detail: error.to_string() })
    }

    /// Waits until the database and all replicas of one working version listen, and ring has ended its updates.
    fn wait_servers(&mut self) -> Checked {
        for _ in 0..2 {
            self.wait(Rule::ServiceDown, "all servers", |records| {
                let web = serving(records, Web);
                let is_complete = web.len() == self.files.sequence.web.replicas && web.len() == alive(records, "web").len();
                is_complete && web.iter().all(|one| one.version == web[0].version) && serving(records, Db).len() == 1
            })?;
            let before = self.records().len();
            self.command(&format!("deployment wait web --timeout {TIMEOUT}"));
            if self.records().len() == before {
                break;
            }
        }
        Ok(())
    }

    fn push(&mut self, pushes: bool) {
        if pushes {
            self.build += 1;
            self.site.push(&self.files.namespace, self.build);
        }
    }

    fn change(&mut self, services: &[Service]) {
        for service in services {
            self.files.versions[*service as usize] += 1;
        }
    }

    fn flag(&self, name: &str, is_set: bool) {
        let file = self.files.folder.join(name);
        if is_set { fs::write(file, "") } else { fs::remove_file(file) }.unwrap();
    }

    /// Whether the next apply has a reason to run a task. Only that of a Compose project follows the tag.
    fn is_due(&self, task: Service) -> bool {
        let (records, sequence) = (self.records(), self.files.sequence);
        let has_other_build =
            || records.iter().rfind(|one| one.role == "migrate").is_some_and(|one| one.build != self.build.to_string());
        let is_finished = self.history.is_finished(&records, task, self.files.version(task));
        if task == Seed {
            sequence.has_seed && !is_finished
        } else {
            !is_finished || (!sequence.is_converted && has_other_build())
        }
    }

    /// Applies what earlier steps have left due, because a failed release could interrupt it.
    fn catch_up(&mut self) -> Checked {
        let has_other_db = serving(&self.records(), Db).iter().any(|one| one.version != self.files.version(Db));
        if has_other_db || self.is_due(Migrate) || self.is_due(Seed) { self.deploy(&[], false) } else { Ok(()) }
    }

    /// Returns the exit code of `ring apply --wait`.
    fn apply(&mut self, reruns: bool) -> Checked<Option<i32>> {
        fs::write(self.files.folder.join("compose.yaml"), self.files.compose().to_string()).unwrap();
        let mut line = "apply --wait".to_owned();
        if self.files.sequence.is_converted {
            let manifest = self.must("convert")?;
            fs::write(self.files.folder.join("converted.yaml"), manifest).unwrap();
            line.push_str(" converted.yaml");
        }
        for task in [Migrate, Seed] {
            if reruns || self.is_due(task) {
                self.history.request(task, self.files.version(task));
            }
        }
        let (code, _) = self.command(&if reruns { format!("{line} --rerun") } else { line });
        // For a manifest, the user has to choose.
        if std::mem::take(&mut self.has_new_data) && self.files.sequence.is_converted && code == Some(5) && !reruns {
            self.history.end_requests();
            return self.apply(true);
        }
        Ok(code)
    }

    /// Applies working versions. Afterwards they run, and the data has the results of all tasks.
    fn deploy(&mut self, changes: &[Service], reruns: bool) -> Checked {
        self.change(changes);
        let (before, web) = (self.records(), self.files.sequence.web);
        let code = self.apply(reruns)?;
        require(code == Some(0), Rule::FalseFailure, || format!("the apply has ended with {code:?}"))?;
        let records = self.records();
        for (server, replicas) in [(Db, 1), (Web, web.replicas)] {
            let (found, version) = (serving(&records, server), self.files.version(server));
            let is_current = found.len() >= replicas && found.iter().all(|one| one.version == version);
            require(is_current, Rule::FalseSuccess, || format!("expected version {version}, found {found:?}"))?;
        }
        let [migration, seed] = [Migrate, Seed].map(|task| self.files.version(task));
        let has_run = !reruns || has_succeeded(&records[before.len()..], "migrate", migration);
        require(has_run && is_stored(&records, Migrate, migration), Rule::SkippedWork, || format!("migrate {migration}"))?;
        // `--wait` cannot tell a slow task from a server.
        if self.files.sequence.has_seed {
            self.wait(Rule::SkippedWork, "seed", |records| {
                is_stored(records, Seed, seed) && has_succeeded(records, "seed", seed)
            })?;
        }
        if web.follows_db && serving(&before, Db).iter().any(|old| old.version != self.files.version(Db)) {
            self.wait_replaced(Rule::DependentNotRestarted, &before)?;
        }
        self.check_service(&before)?;
        self.check(true)
    }

    /// An update causes no outage. A restart for the database stops first instead, and keeps the files.
    fn check_service(&self, before: &[Record]) -> Checked {
        let (records, sequence) = (self.records(), self.files.sequence);
        let (old, new) = (serving(before, Web), serving(&records, Web));
        let has_new_db = serving(before, Db) != serving(&records, Db);
        let is_same = old.iter().zip(&new).all(|(old, new)| (old.version, &old.build) == (new.version, &new.build));
        if !(sequence.web.follows_db && has_new_db && is_same) {
            return check_no_outage(&records, before.len(), sequence.web);
        }
        let is_kept = old.iter().all(|old| new.iter().any(|new| new.data == old.data));
        require(is_kept || sequence.is_converted, Rule::LostFiles, || format!("{old:?} became {new:?}"))
    }

    /// Waits until each replica has a process that `before` lacks.
    fn wait_replaced(&self, rule: Rule, before: &[Record]) -> Checked {
        self.wait(rule, "new processes of web", |records| {
            let web = serving(records, Web);
            web.len() == self.files.sequence.web.replicas && web.iter().all(|start| !before.contains(start))
        })
    }

    /// Waits until the newest release has failed. With `sends_requests`, visitors use the route meanwhile.
    fn wait_failed_release(&mut self, sends_requests: bool) -> Checked {
        let (world, namespace) = (&self.site.world, &self.files.namespace);
        let history = || self.cli.json(["release", "list", namespace, "-n", namespace, "-o", "json"]);
        let noticed = wait::eventually(NOTICE_TIME, "a failed release", || {
            for _ in 0..if sends_requests { 20 } else { 0 } {
                visitor::get(world, &self.files.host());
            }
            let history = history()?;
            let applies = history.as_array().into_iter().flatten().filter(|one| one["rollback_to"].is_null());
            Ok(applies.max_by_key(|one| one["number"].as_u64()).filter(|one| one["status"] == "failed").map(drop))
        });
        noticed.map_err(|error| Fault { rule: Rule::UnnoticedFailure, detail: format!("{error:#}") })
    }

    /// An automatic rollback is a release of its own.
    fn wait_release(&mut self) {
        self.command(&format!("release wait {} --timeout {TIMEOUT}", self.files.namespace));
    }

    fn break_web(&mut self, program: Program) -> Checked {
        self.catch_up()?;
        let (from, working) = (self.records().len(), serving(&self.records(), Web)[0].version);
        self.change(&[Web]);
        self.files.program = program;
        self.history.broken.insert(self.files.version(Web));
        let code = self.apply(false)?;
        let is_true = code == Some(1) || (program == Program::AnswersErrors && code == Some(0));
        require(is_true, Rule::FalseSuccess, || format!("exit code {code:?} for {program:?}"))?;
        self.wait_failed_release(program == Program::AnswersErrors)?;
        if program != Program::AnswersErrors || self.files.sequence.rolls_back {
            self.wait(Rule::ServiceDown, "the return of the old version", |records| {
                let web = serving(records, Web);
                web.len() == self.files.sequence.web.replicas && web.iter().all(|one| one.version == working)
            })?;
        }
        self.wait_release();
        check_no_outage(&self.records(), from, self.files.sequence.web)?;
        self.check(true)?;
        self.files.program = Program::Good;
        self.deploy(&[Web], false)
    }

    fn fail(&mut self, task: Service) -> Checked {
        self.catch_up()?;
        let fails = format!("fail-{}", task.name());
        self.change(&[task, Web]);
        self.flag(&fails, true);
        self.flag("hold-seed", true);
        let code = self.apply(false);
        self.flag("hold-seed", false);
        let (code, expected) = (code?, i32::from(task == Migrate));
        let rule = if code == Some(0) { Rule::FalseSuccess } else { Rule::FalseFailure };
        require(code == Some(expected), rule, || format!("exit code {code:?} before the failure of {task:?}"))?;
        self.wait(Rule::SkippedWork, "the failure", |records| {
            count(records, task.name(), "failed", self.files.version(task)) > 0
        })?;
        self.wait_failed_release(false)?;
        self.wait_release();
        self.flag(&fails, false);
        self.check(true)?;
        // Only the apply of a Compose project repeats a failure by itself.
        self.deploy(&[], self.files.sequence.is_converted)
    }

    fn stop(&mut self, services: &[Service], resume: &Resume) -> Checked {
        for service in services.iter().rev() {
            let line = format!("stop {}", service.name());
            // ring may refuse to stop what has ended.
            if *service == Seed { drop(self.command(&line)) } else { self.must(&line).map(drop)? }
        }
        match resume {
            Resume::Apply(changes) => self.deploy(changes, false),
            Resume::Start => {
                self.must("start web --detach")?;
                self.must("start db --wait")?;
                self.wait_servers()
            }
        }
    }

    /// The version of the last run.
    fn last_migration(&self) -> u32 {
        self.records().into_iter().rfind(|one| one.role == "migrate").unwrap().version
    }

    fn restart(&mut self, pushes: bool, reruns: bool) -> Checked {
        // A deleted job has no build that the web server could keep.
        if !self.history.is_finished(&self.records(), Migrate, self.last_migration()) {
            self.deploy(&[], false)?;
        }
        self.push(pushes);
        let before = self.records();
        if reruns {
            self.history.request(Migrate, self.last_migration());
        }
        self.must(if reruns { "deployment restart web --wait --rerun" } else { "deployment restart web --wait" })?;
        let records = self.records();
        let is_new = |one: &&Record| !before.contains(one) && (!reruns || one.build == self.build.to_string());
        require(serving(&records, Web).iter().all(is_new), Rule::FalseSuccess, || format!("{:?}", serving(&records, Web)))?;
        let (old, new, sequence) = (serving(&before, Web), serving(&records, Web), self.files.sequence);
        let keeps_files = old.iter().zip(&new).all(|(old, new)| old.build == new.build);
        // A single replica cannot both serve and pass its files on.
        if !keeps_files || sequence.web.replicas > 1 {
            check_no_outage(&records, before.len(), sequence.web)?;
        }
        let is_kept = old.iter().all(|old| new.iter().any(|new| new.data == old.data));
        require(is_kept || !keeps_files, Rule::LostFiles, || format!("{old:?} became {new:?}"))
    }

    fn rerun_migration(&mut self) -> Checked {
        let (version, from) = (self.last_migration(), self.records().len());
        self.history.request(Migrate, version);
        // The user can have deleted the job.
        let (code, _) = self.command("deployment rerun migrate --wait");
        let has_run = has_succeeded(&self.records()[from..], "migrate", version);
        require(has_run == (code == Some(0)), Rule::JobCount, || format!("exit code {code:?}, has run: {has_run}"))
    }

    /// ring may refuse a rollback. In no case does it run a task.
    fn roll_back(&mut self, line: &str) -> Checked {
        let before = self.records();
        self.command(&format!("{line} --wait"));
        self.check(true)?;
        self.wait_servers()?;
        self.check_service(&before)
    }

    fn run_tool(&mut self, deletes: bool) -> Checked {
        // A converted manifest lacks the services of profiles.
        if self.files.sequence.is_converted {
            return Ok(());
        }
        let from = self.records().len();
        self.history.request(Tool, 1);
        self.must("apply tool --wait")?;
        self.wait(Rule::SkippedWork, "the named service", |records| has_succeeded(&records[from..], "tool", 1))?;
        if deletes {
            self.delete(Tool);
        }
        Ok(())
    }

    fn delete(&mut self, task: Service) {
        if self.command(&format!("rm {}", task.name())).0 == Some(0) {
            self.history.void(task, &self.records());
        }
    }

    fn replace_data(&mut self) {
        self.has_new_data = true;
        for task in [Migrate, Seed] {
            self.history.void(task, &self.records());
        }
    }

    fn restore(&mut self) -> Checked {
        let has_seed = !self.is_due(Seed);
        let stored = self.must("backup create data")?;
        self.deploy(&[Migrate], false)?;
        self.must(&format!("volume restore data --backup {}", stored.split(' ').nth(1).unwrap()))?;
        self.has_new_data = true;
        self.history.void(Migrate, &self.records());
        if !has_seed {
            self.history.void(Seed, &self.records());
        }
        self.wait_servers()?;
        self.check(false)
    }

    fn crash(&mut self) -> Checked {
        let files = |records: &[Record]| serving(records, Web).iter().map(|one| one.data.clone()).collect::<BTreeSet<_>>();
        let before = self.records();
        for start in serving(&before, Web) {
            self.flag(&format!("crash-{}", start.process), true);
        }
        self.wait_replaced(Rule::ServiceDown, &before)?;
        let (old, new) = (files(&before), files(&self.records()));
        require(old == new || self.files.sequence.is_converted, Rule::LostFiles, || format!("{old:?} became {new:?}"))
    }
}
