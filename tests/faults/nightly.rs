//! A chain whose steps record their starts and their inputs. The fault runner and the model test judge it by that record.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use ring_testkit::work::{Runtime, job, manifest};
use serde_json::{Value, json};

use crate::cluster::chains::{after, scheduled};

/// Each process of a run, after those whose files it reads.
pub(crate) const TASKS: [(&str, &[&str]); 5] =
    [("load", &[]), ("part0", &["load"]), ("part1", &["load"]), ("side", &["load"]), ("join", &["part0", "part1"])];

/// The number of starts of each task, for each run. A run is named by its variable `RUN`, or else by its time.
pub(crate) type Starts = BTreeMap<String, BTreeMap<String, usize>>;

pub(crate) struct Nightly {
    dir: PathBuf,
    namespace: String,
}

impl Nightly {
    pub(crate) fn new(dir: &Path, namespace: &str) -> Result<Self> {
        fs::create_dir_all(dir)?;
        fs::write(dir.join("record"), "")?;
        Ok(Self { dir: dir.to_owned(), namespace: namespace.to_owned() })
    }

    /// Each step writes its run and its version into its artifacts.
    pub(crate) fn manifest(&self, version: usize, schedule: Value, hosts: &[&str]) -> Value {
        let step = |name: &str, inputs: &str| {
            let dir = self.dir.display();
            let script = format!(
                "run=${{RUN:-$RING_SCHEDULED_TIME}} task={name}$RING_INDEX; echo $run/{version} >{dir}/out/mark; \
                 echo $task $run/{version} $(cat /dev/null {inputs}) >>{dir}/record; sleep 0.2; ! test -e {dir}/fail-$task"
            );
            let mut step = job(name, Runtime::Process, &script);
            (step["namespace"], step["artifacts"]) = (json!(self.namespace), json!(self.dir.join("out")));
            step["placement"] = json!({ "nodes": hosts });
            step
        };
        let mut part = after(step("part", "/artifacts/load/mark"), &["load"]);
        part["completions"] = 2.into();
        let side = after(step("side", "/artifacts/load/mark"), &["load"]);
        manifest([scheduled(step("load", ""), schedule), part, side, after(step("join", "/artifacts/part/*/mark"), &["part"])])
    }

    /// Lets this task fail from now on, and the others succeed.
    pub(crate) fn break_task(&self, broken: Option<&str>) -> Result<()> {
        for (task, _) in TASKS {
            let mark = self.dir.join(format!("fail-{task}"));
            if broken == Some(task) {
                fs::write(mark, "")?;
            } else if mark.exists() {
                fs::remove_file(mark)?;
            }
        }
        Ok(())
    }

    /// Fails if a task has lacked a file, or has read one of another run or version.
    pub(crate) fn starts(&self) -> Result<Starts> {
        let mut starts = Starts::new();
        for line in fs::read_to_string(self.dir.join("record"))?.lines() {
            let words: Vec<_> = line.split(' ').collect();
            let ([task, mark], inputs) = words.split_first_chunk().with_context(|| format!("invalid line: {line}"))?;
            let sources = TASKS.iter().find(|(name, _)| name == task).context("unknown task")?.1;
            ensure!(inputs == vec![*mark; sources.len()], "{task} of {mark} has read {inputs:?}");
            let run = mark.rsplit_once('/').context("no version")?.0;
            *starts.entry(run.to_owned()).or_default().entry((*task).to_owned()).or_default() += 1;
        }
        Ok(starts)
    }
}
