//! Faults of an agent's host, mostly of the one with the databases. The host stays reachable, but its engine, its disk or its files are broken.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::RngExt;
use ring_testkit::lab::{Docker, IMAGE};
use ring_testkit::old_copy::{OldCopy, copy_at_one_moment};
use ring_testkit::work::{IN_TIME, Runtime, new_key, worker};
use ring_testkit::{Cluster, RingNode, wait};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::faults::databases::{NAMED, with_only_data_host};
use crate::faults::fault_runner::{DATA_HOST, JOB_HOSTS, SPARE_HOST};
use crate::faults::inject::{FaultInjector, clear_data_dir};

/// Three probes of a database with their timeouts, and the time for the report on a busy machine. It is much shorter than the grace
/// period, which would end the readiness too.
const NOT_READY_WITHIN: Duration = Duration::from_secs(30);

impl<'a> FaultInjector<'a> {
    fn data_agent(&self) -> &'a RingNode {
        self.cluster.agent(JOB_HOSTS.len())
    }

    fn data_engine(&self) -> &'a Docker {
        self.lab.docker(DATA_HOST)
    }

    pub(crate) fn stop_engine(&self) -> Result<bool> {
        self.crash_databases_after(|| self.data_engine().stop())?;
        self.data_engine().up().map(|()| true)
    }

    pub(crate) fn hang_engine(&self) -> Result<bool> {
        let crashed = self.crash_databases_after(|| self.data_engine().pause());
        self.data_engine().resume()?;
        crashed.map(|()| true)
    }

    pub(crate) fn start_engine_late(&self) -> Result<bool> {
        self.crash_databases_after(|| {
            self.data_agent().kill9()?;
            self.data_engine().stop()?;
            self.data_agent().start()
        })?;
        self.data_engine().up().map(|()| true)
    }

    /// Kills the servers while their engine cannot report this. They must not stay ready. Then starts to replace them.
    fn crash_databases_after(&self, break_engine: impl FnOnce() -> Result<()>) -> Result<()> {
        let inspect = ["inspect", "--format", "{{.State.Pid}}"].map(str::to_owned);
        let pids = self.data_engine().ok(inspect.into_iter().chain(self.databases.containers()))?;
        break_engine()?;
        for pid in pids.lines() {
            kill_process(Pid::from_raw(pid.parse()?).context("a server has no process")?, Signal::KILL)?;
        }
        wait::eventually(NOT_READY_WITHIN, "the dead servers to be not ready", || {
            Ok((!self.databases.any_ready()?).then_some(()))
        })?;
        self.databases.replace_all()
    }

    /// Replaces the databases while the agent cannot write its ledger.
    pub(crate) fn fill_agent_disk(&mut self) -> Result<bool> {
        self.agent_disk.fill()?;
        let replaced = self.databases.replace_all();
        self.wait_during_fault();
        self.agent_disk.free()?;
        replaced.map(|()| true)
    }

    /// Deploys a worker while its image is missing on one host. All its replicas must start on the other hosts.
    pub(crate) fn fail_starts(&self) -> Result<bool> {
        self.data_engine().ok(["rmi", "--force", IMAGE])?;
        let name = format!("spread-{}", &new_key()[..8]);
        let mut spread = worker(&name, Runtime::Docker, "trap exit TERM; sleep 1000 & wait");
        (spread["replicas"], spread["config"]) = (3.into(), json!({ "image_pull_policy": "Never" }));
        let id = self.cluster.apply_one(spread)?;
        self.cluster.wait_deployment(&id, "all replicas on the other hosts", |one| one["ready_replicas"] == 3)?;
        let events = self.cluster.cli().ok(["deployment", "events", &id])?;
        self.cluster.cli().ok(["deployment", "delete", &id])?;
        self.data_engine().load_image("1")?;
        Ok(events.contains(DATA_HOST))
    }

    /// Deletes all unused containers, networks and volumes. A database whose volume was deleted must wait for the operator.
    pub(crate) fn prune(&self) -> Result<bool> {
        let (ring, engine, client) = (self.cluster.cli(), self.data_engine(), self.databases.client(NAMED)?);
        ring.ok(["scale", NAMED, "0"])?;
        wait::eventually(IN_TIME, "the deletion of the volume", || {
            engine.prune()?;
            Ok(engine.ok(["volume", "ls", "--quiet", "--filter", "label=ring_volume=data"])?.is_empty().then_some(()))
        })?;
        ring.ok(["scale", NAMED, "1"])?;
        let blocked = |one: &Value| one["message"].as_str().is_some_and(|message| message.contains("--empty"));
        wait::eventually(IN_TIME, "the start to be blocked", || Ok(self.databases.versions(NAMED)?.into_iter().find(blocked)))?;
        ensure!(client.servers().is_empty(), "the database started without its data");
        // An empty database may start on any host, but the next faults need it on this one.
        let lost = with_only_data_host(self.cluster, || ring.ok(["start", NAMED, "--empty"]).and_then(|_| client.accept_loss()))?;
        Ok(lost > 0)
    }

    /// Empties the data directory of the agent. The host joins again and replaces its former node.
    pub(crate) fn wipe_agent(&self) -> Result<bool> {
        let agent = self.data_agent();
        agent.kill9()?;
        clear_data_dir(agent)?;
        let members: Vec<_> = self.cluster.controls().iter().map(RingNode::cluster_address).collect();
        agent.join_as_former_node(&members, &self.cluster.replacement_token(agent.name())?)?;
        self.databases.replace_all().map(|()| true)
    }

    /// Returns the files of the agent to a backup that knows only instances of the past. The identity stays in its file, as after
    /// the restore of a disk.
    pub(crate) fn restore_agent(&self) -> Result<bool> {
        let agent = self.data_agent();
        let backup = OldCopy::take(agent, "agent")?;
        let before = self.databases.containers();
        self.databases.replace_all()?;
        self.databases.check()?;
        let replaced = self.databases.containers().iter().all(|container| !before.contains(container));
        backup.restore()?;
        agent.start()?;
        Ok(replaced)
    }

    /// Starts a copy of an agent with jobs on another host. The copy must end, and the original must keep running.
    pub(crate) fn clone_agent(&mut self) -> Result<bool> {
        let original = self.cluster.agent(self.rng.random_range(0..JOB_HOSTS.len()));
        let copy = Cluster::spare_agent(self.lab, SPARE_HOST)?;
        clear_data_dir(&copy)?;
        copy_at_one_moment(original, original.data_dir(), copy.data_dir())?;
        copy.start()?;
        let ended = copy.wait_exit(IN_TIME)?;
        ensure!(original.exited()?.is_none(), "the original has ended: {}", original.tail());
        Ok(!ended.success() && copy.tail().contains("is a copy"))
    }
}
