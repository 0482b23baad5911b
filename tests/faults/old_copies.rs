//! Faults in which the disks of control nodes return to a snapshot.

use anyhow::{Result, ensure};
use rand::RngExt;
use ring_testkit::old_copy::{OldCopy, problem, recover};
use ring_testkit::wait;
use ring_testkit::work::IN_TIME;

use crate::faults::chain_client::Chain;
use crate::faults::inject::FaultInjector;
use crate::faults::load::Workload;

impl FaultInjector<'_> {
    /// The clients keep writing, and the other control nodes must keep all their writes.
    pub(crate) fn restore_control(&mut self) -> Result<bool> {
        let (one, leader) = (self.random_control(), self.cluster.leader()?);
        let copy = OldCopy::take(self.cluster.control(one), "store")?;
        let before = self.cluster.status_of(one)?["revision"].as_u64();
        self.wait_during_fault();
        let has_lost = self.cluster.status_of(one)?["revision"].as_u64() > before;
        copy.restore()?;
        // Without a leader, its vote could elect the control node that lacks the last write.
        if one == leader {
            self.cluster.leader_after(leader)?;
        }
        self.cluster.control(one).start().map(|()| has_lost)
    }

    /// The cluster loses an update of the databases. It must halt, and after its recovery only one version may write.
    pub(crate) fn restore_majority(&mut self, load: &Workload<'_>) -> Result<bool> {
        let (cluster, first) = (self.cluster, self.random_control());
        let order = [0, 1, 2].map(|n| cluster.control((first + n) % 3));
        let (restored, others) = order.split_at(self.rng.random_range(2..=3));
        // The judge of the clients accepts no lost write, and no job whose result is lost.
        let _quiet = load.pause_clients();
        Chain::suspend(cluster)?;
        self.wait_for_jobs()?;
        cluster.wait_same_state()?;
        let copies = restored.iter().map(|node| OldCopy::take(node, "store")).collect::<Result<Vec<_>>>()?;
        self.databases.replace_all().and_then(|()| self.databases.check())?;
        let servers = self.databases.containers();

        order.iter().try_for_each(|node| node.kill9())?;
        copies.iter().try_for_each(OldCopy::restore)?;
        restored.iter().try_for_each(|node| node.start())?;
        wait::eventually(IN_TIME, "the halt", || problem(cluster, "cluster_behind"))?;
        self.wait_during_fault();
        others.iter().try_for_each(|node| node.start())?;
        cluster.wait_same_state()?;
        ensure!(self.databases.containers() == servers, "a halted cluster has started or stopped a database");
        // The control node with the whole history can win an election, and the restored ones then take its state.
        if problem(cluster, "cluster_behind")?.is_some() {
            recover(cluster, self.random_control())?;
            let is_replaced = || self.databases.containers().iter().all(|one| !servers.contains(one));
            wait::until(IN_TIME, "the end of the newer databases", is_replaced)?;
        }
        let saved = order.map(|node| node.data_dir().join("store/set-aside"));
        saved.iter().filter(|folder| folder.exists()).try_for_each(std::fs::remove_dir_all)?;
        Chain::resume(cluster).map(|()| true)
    }

    fn wait_for_jobs(&self) -> Result<()> {
        wait::eventually(IN_TIME, "the end of all jobs", || {
            let all = self.cluster.get_any("/deployments?kind=job")?;
            let is_open = |one: &&serde_json::Value| {
                let is_template = !one["schedule"].is_null() || !one["chain"].is_null();
                one["kind"] == "job" && !is_template && !matches!(one["status"].as_str(), Some("completed" | "failed"))
            };
            let open = all.as_array().into_iter().flatten().find(is_open);
            ensure!(open.is_none(), "{open:?}");
            Ok(Some(()))
        })
    }
}
