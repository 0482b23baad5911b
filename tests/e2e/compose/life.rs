//! The steps in the life of a project, as commands of Docker Compose and of ring.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use ring_testkit::lab::Docker;
use ring_testkit::wait;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::Workstation;
use rustix::process::{Pid, Signal, kill_process};

use super::checkout::{SOURCES, Tool};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Step {
    Start,
    Crash,
    Restart,
    Code,
    Environment,
    Scale,
    EngineRestart,
    DownAndUp,
    // The remaining steps name the services of the project `life`.
    Stop,
    StartAgain,
    Reset,
}

/// All steps in their order, with their names in the reference.
pub(super) const STEPS: [(Step, &str); 11] = [
    (Step::Start, "up"),
    (Step::Crash, "crash"),
    (Step::Restart, "restart"),
    (Step::Code, "changed code"),
    (Step::Environment, "changed environment"),
    (Step::Scale, "scale"),
    (Step::EngineRestart, "engine restart"),
    (Step::DownAndUp, "down and up"),
    (Step::Stop, "stop"),
    (Step::StartAgain, "start"),
    (Step::Reset, "reset database"),
];

const SERVERS: &str = "--namespace life app worker peer store";

/// A copy of a project that runs on one engine.
pub(super) struct Life<'a> {
    laptop: &'a Workstation,
    engine: &'a Docker,
    tool: Tool<'a>,
    name: &'a str,
    folder: PathBuf,
    /// The services that crash and restart. Each has its name in the label `life`.
    services: &'a [&'a str],
}

impl<'a> Life<'a> {
    pub(super) fn new(
        laptop: &'a Workstation,
        engine: &'a Docker,
        tool: Tool<'a>,
        name: &'a str,
        services: &'a [&'a str],
    ) -> Self {
        let parent = if matches!(tool, Tool::Ring) { "ring" } else { "compose" };
        let life = Self { laptop, engine, tool, name, folder: laptop.folder(&format!("{parent}/{name}")).unwrap(), services };
        life.shell(&format!("cp -r '{SOURCES}/{name}/.' ."));
        life
    }

    pub(super) fn shell(&self, script: &str) -> String {
        self.laptop.shell(&self.folder, script).unwrap().ok().unwrap()
    }

    /// Runs the first arguments with Compose, or the second ones with ring.
    fn either(&self, compose: &str, ring: &str) {
        let line =
            |program: &Path| format!("DOCKER_HOST={} '{}' --progress quiet {compose}", self.engine.url(), program.display());
        match self.tool {
            Tool::Compose(program) => self.shell(&line(program)),
            Tool::Ring => self.shell(&format!("ring {ring}")),
        };
    }

    fn containers(&self, service: &str) -> Result<Vec<String>> {
        let ids = self.engine.ok(["ps", "--quiet", "--filter", &format!("label=life={service}")])?;
        Ok(ids.lines().map(str::to_owned).collect())
    }

    /// Asks the engine, so that no answer depends on the state of ring.
    pub(super) fn inside(&self, service: &str, script: &str) -> Result<String> {
        let containers = self.containers(service)?;
        ensure!(!containers.is_empty(), "{service} does not run");
        self.engine.ok(["exec", &containers[0], "sh", "-c", script])
    }

    /// Reads a file of the newest container of a service, which does not have to run.
    pub(super) fn read(&self, service: &str, path: &str) -> String {
        let docker = format!("docker --host {}", self.engine.url());
        self.shell(&format!("{docker} cp $({docker} ps --latest --quiet --filter label=life={service}):{path} - | tar -xO"))
    }

    pub(super) fn running_containers(&self) -> usize {
        self.engine.ok(["ps", "--quiet"]).unwrap().lines().count()
    }

    fn pid(&self, service: &str) -> Result<i32> {
        let containers = self.containers(service)?;
        ensure!(!containers.is_empty(), "{service} does not run");
        let pid = self.engine.ok(["inspect", "--format", "{{.State.Pid}}", &containers[0]])?.parse()?;
        ensure!(pid > 1, "{service} is restarting");
        Ok(pid)
    }

    /// Except after a stop, returns when each service has a process. That process can still be starting.
    pub(super) fn take(&self, step: Step, version_file: &str) {
        let up = || self.either("up --detach --build", "apply --wait");
        let after = |change: &str| {
            self.shell(change);
            up();
        };
        match step {
            Step::Start => up(),
            Step::Crash => self.services.iter().for_each(|service| self.crash(service)),
            Step::Restart => self.services.iter().for_each(|service| {
                self.either(
                    &format!("restart --no-deps {service}"),
                    &format!("deployment restart {}/{service} --wait", self.name),
                );
            }),
            Step::Code => after(&format!("echo 2 >{version_file}")),
            Step::Environment => after("echo GREETING=changed >>.env"),
            Step::Scale => after("echo REPLICAS=2 >>.env"),
            Step::EngineRestart => self.engine.restart().unwrap(),
            Step::DownAndUp => {
                self.either("down", "delete .");
                up();
            }
            Step::Stop => return self.either("stop", &format!("stop {SERVERS}")),
            Step::StartAgain => self.either("start", &format!("start --wait {SERVERS}")),
            Step::Reset => {
                let volume = format!("docker --host {} volume rm life_rows", self.engine.url());
                self.either(
                    &format!("rm --stop --force store && {volume}"),
                    "rm life/store && ring volume delete life/rows --delete-data",
                );
                up();
            }
        }
        for service in self.services {
            wait::eventually(3 * IN_TIME, &format!("{service} after {step:?}"), || self.pid(service).map(Some)).unwrap();
        }
    }

    /// `docker kill` would count as a stop by the user.
    fn crash(&self, service: &str) {
        let before = self.pid(service).unwrap();
        kill_process(Pid::from_raw(before).unwrap(), Signal::KILL).unwrap();
        let is_new = || Ok((self.pid(service)? != before).then_some(()));
        wait::eventually(IN_TIME, &format!("a new process of {service}"), is_new).unwrap();
    }
}

/// Formats the lines of a report.
pub(super) fn listed<T: std::fmt::Debug>(all: impl IntoIterator<Item = T>) -> String {
    all.into_iter().fold(String::new(), |mut text, one| {
        let _ = writeln!(text, "{one:?}");
        text
    })
}
