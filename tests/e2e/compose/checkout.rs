//! Runs a copy of a project with Docker Compose or with ring.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{self, Workstation};
use ring_testkit::{Lab, Outcome, wait};

use super::projects::{Project, Request, SECRET};

pub(super) const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/e2e/compose/projects");

#[derive(Debug, Clone, Copy)]
pub(super) enum Tool<'a> {
    Compose(&'a Path),
    Ring,
}

pub(super) struct Checkout<'a> {
    pub(super) lab: &'a Lab,
    pub(super) laptop: &'a Workstation,
    pub(super) project: &'a Project,
    pub(super) tool: Tool<'a>,
    /// Its name is the name of the project for both tools.
    pub(super) folder: PathBuf,
}

impl<'a> Checkout<'a> {
    pub(super) fn new(lab: &'a Lab, laptop: &'a Workstation, project: &'a Project, tool: Tool<'a>) -> Self {
        let parent = if matches!(tool, Tool::Ring) { "ring" } else { "compose" };
        let folder = laptop.folder(&format!("{parent}/{}", project.name)).unwrap();
        let checkout = Self { lab, laptop, project, tool, folder };
        checkout.shell(&format!("cp -r '{SOURCES}/{}/.' .", project.name)).ok().unwrap();
        checkout
    }

    pub(super) fn namespace(&self) -> &str {
        self.folder.file_name().unwrap().to_str().unwrap()
    }

    pub(super) fn shell(&self, script: &str) -> Outcome {
        self.laptop.shell(&self.folder, script).unwrap()
    }

    /// Runs a command of ring with the files of the project. Its output must contain no secret.
    pub(super) fn ring(&self, command: &str) -> Outcome {
        let outcome = self.shell(&format!("ring {command} {}", self.project.files));
        assert!(!outcome.stdout.contains(SECRET) && !outcome.stderr.contains(SECRET), "{outcome:?}");
        outcome
    }

    fn compose_files(&self) -> &str {
        if self.project.files.starts_with("-f") { self.project.files } else { "" }
    }

    fn compose(&self, program: &Path, command: &str) -> Outcome {
        self.shell(&format!("'{}' --progress quiet {} {command}", program.display(), self.compose_files()))
    }

    pub(super) fn change_code(&self) {
        self.shell(&format!("cp -r '{SOURCES}/{}.changed/.' .", self.project.name)).ok().unwrap();
        for file in self.project.removed {
            fs::remove_file(self.folder.join(file)).unwrap();
        }
    }

    pub(super) fn up(&self) {
        if !self.project.prepare.is_empty() {
            self.shell(self.project.prepare).ok().unwrap();
        }
        let outcome = match self.tool {
            // With `--wait`, Compose fails if a service has ended successfully.
            Tool::Compose(program) => self.compose(program, "up --detach --build"),
            Tool::Ring => self.ring("apply --wait"),
        };
        outcome.ok().unwrap();
    }

    pub(super) fn restart(&self, service: &str) {
        let outcome = match self.tool {
            Tool::Compose(program) => self.compose(program, &format!("restart --no-deps {service}")),
            Tool::Ring => self.shell(&format!("ring deployment restart {}/{service} --wait", self.namespace())),
        };
        outcome.ok().unwrap();
    }

    pub(super) fn down(&self) {
        let outcome = match self.tool {
            Tool::Compose(program) => self.compose(program, "down"),
            Tool::Ring => self.ring("delete"),
        };
        outcome.ok().unwrap();
    }

    /// Repeats a request until it has this answer, because a service without a health check may not listen yet.
    pub(super) fn expect(&self, request: Request, expected: &str) {
        let what = format!("{expected:?} from {request:?} in {}", self.folder.display());
        wait::eventually(IN_TIME, &what, || {
            let answer = self.send(request)?;
            ensure!(answer == expected, "the answer is {answer:?}");
            Ok(Some(()))
        })
        .unwrap();
    }

    fn send(&self, request: Request) -> Result<String> {
        let cli = self.laptop.ring.clone().in_dir(&self.folder);
        let get = |host: &str, port, path| Ok(self.lab.http(host, "GET", port, path).send()?.body.trim().to_owned());
        match (request, self.tool) {
            (Request::Get(_, port, path), Tool::Compose(_)) => get(workstation::HOST, port, path),
            (Request::Get(service, port, path), Tool::Ring) => {
                let found = cli.json(["deployment", "inspect", "-n", self.namespace(), service, "-o", "json"])?;
                let running = found["instances"].as_array().into_iter().flatten().find(|one| one["status"] == "running");
                get(running.and_then(|one| one["node"].as_str()).with_context(|| found.to_string())?, port, path)
            }
            (Request::Exec(service, script), Tool::Compose(program)) => {
                cli.binary(program).ok(self.compose_files().split_whitespace().chain(["exec", "-T", service, "sh", "-c", script]))
            }
            (Request::Exec(service, script), Tool::Ring) => {
                cli.ok(["exec", "-n", self.namespace(), service, "--", "sh", "-c", script])
            }
        }
    }
}
