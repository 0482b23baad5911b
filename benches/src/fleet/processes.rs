//! Runs the agents of a fleet in child processes, because one process cannot open the files of 10,000 agents.
//!
//! The parent sends one line of JSON for each step. The child answers with an empty line after the step, or with [`LATE`].

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ring_testkit::Cluster;
use ring_testkit::flags::Role;
use ring_testkit::place::Place;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use super::agents::Fleet;
use crate::out;

const AGENTS_PER_PROCESS: usize = 2_500;
const LATE: &str = "late";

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
        self.0.iter_mut().try_for_each(|process| request(process, &json!({ "end_jobs": true })).map(drop))
    }

    /// Returns whether each agent had a session with another control node before the deadline.
    pub(super) fn wait_connected_without(&mut self, gone: &str, deadline: Instant) -> Result<bool> {
        for process in &mut self.0 {
            let within = deadline.saturating_duration_since(Instant::now());
            if request(process, &json!({ "connected_without": gone, "within": within }))?.trim_end() == LATE {
                return Ok(false);
            }
        }
        Ok(true)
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

fn request((child, answers): &mut (Child, BufReader<ChildStdout>), step: &Value) -> Result<String> {
    writeln!(child.stdin.as_mut().context("the child has no input")?, "{step}")?;
    let mut answer = String::new();
    ensure!(answers.read_line(&mut answer)? > 0, "a process with agents has ended");
    Ok(answer)
}

/// The main function of a child.
pub fn run_agents() -> Result<()> {
    let (runtime, mut lines) = (Runtime::new()?, std::io::stdin().lines());
    let (token, addresses, first, end): (String, Vec<String>, usize, usize) =
        serde_json::from_str(&lines.next().context("the input is empty")??)?;
    let fleet = runtime.block_on(Fleet::join(token, addresses, first..end, true))?;
    out::line("");
    for line in lines {
        let step: Value = serde_json::from_str(&line?)?;
        if let Some(gone) = step["connected_without"].as_str() {
            let within: Duration = serde_json::from_value(step["within"].clone())?;
            let connected = runtime.block_on(async { tokio::time::timeout(within, fleet.wait_connected_without(gone)).await });
            out::line(if connected.is_ok() { "" } else { LATE });
        } else {
            fleet.end_jobs_at_once();
            out::line("");
        }
    }
    runtime.block_on(fleet.stop());
    Ok(())
}
