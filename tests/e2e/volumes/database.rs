//! A cluster with PostgreSQL under pgbench, and the faults of its transfers.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use ring_testkit::cluster::Options;
use ring_testkit::lab::SmallDisk;
use ring_testkit::postgres::{self, Bank, Client};
use ring_testkit::work::IN_TIME;
use ring_testkit::{Cluster, Lab, Process, RingNode, report, wait};

use crate::e2e::lab_cluster::CONTROLS;

/// The database alternates between the first two. The last one keeps its volumes on [`Database::disk`].
const AGENTS: [&str; 3] = ["a1", "a2", "small"];

/// The worker and the volume `test/bank`.
pub(super) struct Database {
    pub(super) bank: Bank,
    pub(super) client: Client,
    pub(super) disk: SmallDisk,
    _pgbench: Process,
    pub(super) cluster: Cluster,
    pub(super) lab: Lab,
}

pub(super) fn runs_all_faults() -> bool {
    std::env::var("RING_VOLUME_FAULTS").is_ok_and(|value| value == "all")
}

/// Returns the sample, or each fault in each phase.
pub(super) fn cases<P: Copy, F: Copy>(phases: &[P], faults: &[F], sample: &[(P, F)]) -> Vec<(P, F)> {
    let all = phases.iter().flat_map(|&phase| faults.iter().map(move |&fault| (phase, fault)));
    if runs_all_faults() { all.collect() } else { sample.to_vec() }
}

/// Waits until a node has only the volumes that it had before a failed transfer.
pub(super) fn wait_clean(node: &RingNode, before: &BTreeSet<PathBuf>) -> Result<()> {
    wait::eventually(IN_TIME, "the deletion of the incomplete copy", || {
        let stored = node.stored_volumes();
        ensure!(stored == *before, "{stored:?} instead of {before:?}");
        Ok(Some(()))
    })
}

impl Database {
    /// Returns `None` if the test cannot run.
    pub(super) fn start(test: &str) -> Result<Option<Self>> {
        let hosts = Lab::builder(test).hosts(AGENTS).hosts(CONTROLS);
        let Some(lab) = postgres::is_installed().then(|| hosts.start_or_skip()).flatten() else { return Ok(None) };
        // Transfers sync the disk that all hosts share. A stalled log would cause an election, and so an unplanned fault.
        let mut options = Options::default();
        for control in CONTROLS {
            options = options.data_dir(control, &lab.small_disk(control, "memory", 4 << 30)?.path().join("data"));
        }
        let cluster = Cluster::in_lab_with(&lab, &CONTROLS, &AGENTS, &options)?;
        // A running node ends when a disk is mounted over its volumes.
        cluster.agent(2).stop()?;
        let _ = fs::remove_dir(cluster.agent(2).data_dir().join("agent/volumes"));
        let disk = lab.small_disk("small", "data/agent/volumes", 400 << 20)?;
        cluster.agent(2).start()?;
        cluster.wait_agents()?;
        let bank = Bank::new(&lab, "bank", 5432);
        cluster.ring("node cordon small")?;
        cluster.wait_status(&cluster.apply_one(bank.worker()?)?, "running")?;
        cluster.ring("node uncordon small")?;
        let (pgbench, client) = bank.start_load(lab.host("c1"))?;
        client.wait_progress()?;
        Ok(Some(Self { bank, client, disk, _pgbench: pgbench, cluster, lab }))
    }

    /// Runs a step, and checks the database afterwards.
    pub(super) fn step(&self, name: &str, action: impl FnOnce() -> Result<()>) {
        report::line(name);
        if let Err(error) = action().and_then(|()| self.check()) {
            let [deployments, transfers] =
                ["/deployments", "/volumes/transfers"].map(|path| self.cluster.get_any(path).unwrap_or_default());
            panic!("{name}: {error:?}\n{}\n{deployments}\n{}", transfers[0], self.cluster.log_tails());
        }
    }

    /// The server runs on the node of its volume, accepts writes, and has each acknowledged transaction.
    pub(super) fn check(&self) -> Result<()> {
        self.cluster.wait_agents()?;
        self.client.check()?;
        self.bank.wait_payment()?;
        self.bank.check_balances()?;
        let address = self.bank.query("SELECT host(inet_server_addr())")?.concat();
        ensure!(address == self.lab.host(self.nodes()?.0.name()).ip().to_string());
        Ok(())
    }

    /// Returns the agent with the volume, and the other one with a large disk.
    pub(super) fn nodes(&self) -> Result<(&RingNode, &RingNode)> {
        let (home, _) = self.cluster.volume("bank")?;
        Ok((home, self.cluster.agent(usize::from(home.name() == AGENTS[0]))))
    }

    /// Kills the leader, and starts it again after the election.
    pub(super) fn replace_leader(&self) -> Result<()> {
        let leader = self.cluster.leader()?;
        self.cluster.control(leader).kill9()?;
        self.cluster.leader_after(leader)?;
        self.cluster.control(leader).start()?;
        self.cluster.control(leader).wait_ready()
    }

    pub(super) fn cancel(&self) -> Result<()> {
        self.cluster.ring("volume cancel test/bank").map(drop)
    }
}
