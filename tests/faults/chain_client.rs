//! A chain that its schedule runs throughout all faults.

use std::time::Duration;

use anyhow::{Result, ensure};
use ring_testkit::lab::Lab;
use ring_testkit::work::NAMESPACE;
use ring_testkit::{Cluster, report, wait};
use serde_json::json;

use crate::faults::fault_runner::JOB_HOSTS;
use crate::faults::nightly::{Nightly, TASKS};

/// The time limit for the end of all runs after the last fault.
const END_TIMEOUT: Duration = Duration::from_mins(2);

pub(crate) struct Chain(Nightly);

impl Chain {
    pub(crate) fn deploy(lab: &Lab, cluster: &Cluster) -> Result<Self> {
        let nightly = Nightly::new(&lab.dir().join("nightly"), NAMESPACE)?;
        cluster.apply(&nightly.manifest(1, json!({ "cron": "*/10 * * * * *", "overlap": "allow" }), &JOB_HOSTS))?;
        Ok(Self(nightly))
    }

    pub(crate) fn suspend(cluster: &Cluster) -> Result<()> {
        cluster.ring("schedule suspend test/load").map(drop)
    }

    pub(crate) fn resume(cluster: &Cluster) -> Result<()> {
        cluster.ring("schedule resume test/load").map(drop)
    }

    /// Each time that has begun must have run each task once.
    pub(crate) fn check(&self, cluster: &Cluster) -> Result<()> {
        Self::suspend(cluster)?;
        wait::eventually(END_TIMEOUT, "the end of all runs", || {
            let runs = cluster.cli().json(["schedule", "runs", "test/load", "-o", "json"])?;
            let statuses = runs.as_array().into_iter().flatten().map(|run| run["status"].as_str());
            ensure!(statuses.clone().all(|status| matches!(status, Some("completed" | "failed"))), "{runs}");
            Ok(Some(()))
        })?;
        let starts = self.0.starts()?;
        for (time, tasks) in &starts {
            ensure!(
                tasks.len() == TASKS.len() && tasks.values().all(|count| *count == 1),
                "the run of {time} has started {tasks:?}"
            );
        }
        ensure!(!starts.is_empty(), "the chain has never run");
        report::line(&format!("{} runs of a chain, each step once and with the files of its run", starts.len()));
        Ok(())
    }
}
