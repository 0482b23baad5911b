//! Runs the agents of a fleet in child processes, because one process cannot open the files of 10,000 agents.
//!
//! The parent sends one line of JSON for each step, and the child answers with an empty line when the step is complete.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};

use anyhow::{Context, Result, ensure};
use ring_testkit::Cluster;
use ring_testkit::flags::Role;
use ring_testkit::place::Place;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::DEADLINE;
use super::agents::Fleet;
use crate::out;

const AGENTS_PER_PROCESS: usize = 2_500;

/// Dropping this value stops the agents.
pub(super) struct AgentProcesses(Vec<(Child, BufReader<ChildStdout>)>);

impl AgentProcesses {
    pub(super) fn start(cluster: &Cluster, place: &Place, count: usize) -> Result<Self> {
        let addresses: Vec<String> = cluster.controls().iter().map(|node| node.cluster_address().to_string()).collect();
        let (token, mut all) = (cluster.join_token(Role::Agent)?, Self(Vec::new()));
        for first in (0..count).step_by(AGENTS_PER_PROCESS) {
            let mut command = place.command(std::env::current_exe()?);
            let mut child =
                command.arg("--run-agents").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::inherit()).spawn()?;
            let answers = BufReader::new(child.stdout.take().context("the child has no output")?);
            let process = all.0.push_mut((child, answers));
            request(process, &json!([token, addresses, first, count.min(first + AGENTS_PER_PROCESS)]))?;
        }
        Ok(all)
    }

    pub(super) fn pids(&self) -> Vec<i32> {
        self.0.iter().map(|(child, _)| child.id() as i32).collect()
    }

    pub(super) fn end_jobs_at_once(&mut self) -> Result<()> {
        self.0.iter_mut().try_for_each(|process| request(process, &json!({ "end_jobs": true })))
    }

    pub(super) fn wait_connected_without(&mut self, gone: &str) -> Result<()> {
        self.0.iter_mut().try_for_each(|process| request(process, &json!({ "connected_without": gone })))
    }
}

impl Drop for AgentProcesses {
    fn drop(&mut self) {
        for (child, _) in &mut self.0 {
            // This closes the input first, which ends the child.
            let _ = child.wait();
        }
    }
}

fn request((child, answers): &mut (Child, BufReader<ChildStdout>), step: &Value) -> Result<()> {
    writeln!(child.stdin.as_mut().context("the child has no input")?, "{step}")?;
    ensure!(answers.read_line(&mut String::new())? > 0, "a process with agents has ended");
    Ok(())
}

/// The main function of a child.
pub fn run_agents() -> Result<()> {
    let (runtime, mut lines) = (Runtime::new()?, std::io::stdin().lines());
    let (token, addresses, first, end): (String, Vec<String>, usize, usize) =
        serde_json::from_str(&lines.next().context("the input is empty")??)?;
    let fleet = runtime.block_on(Fleet::join(token, addresses, first..end))?;
    out::line("");
    for line in lines {
        match serde_json::from_str::<Value>(&line?)?["connected_without"].as_str() {
            Some(gone) => runtime.block_on(async { tokio::time::timeout(DEADLINE, fleet.wait_connected_without(gone)).await })?,
            None => fleet.end_jobs_at_once(),
        }
        out::line("");
    }
    runtime.block_on(fleet.stop());
    Ok(())
}
