//! Causes faults and ends them. A fault counts only if it has the expected effect.

use std::collections::BTreeMap;
use std::fs;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rand::RngExt;
use rand::rngs::StdRng;
use ring_testkit::flags::Role;
use ring_testkit::lab::{FaultyDisk, Lab, SlowConnection, SmallDisk};
use ring_testkit::work::{IN_TIME, NAMESPACE, new_key};
use ring_testkit::{Cluster, RingNode, cleanup, wait};
use serde_json::{Value, json};

use crate::faults::databases::Databases;
use crate::faults::fault_kinds::FaultKind;
use crate::faults::load::Workload;
use crate::faults::output_host::OutputHost;

/// Causes the faults of one run.
pub(crate) struct FaultInjector<'a> {
    pub(crate) lab: &'a Lab,
    pub(crate) cluster: &'a Cluster,
    /// The disk of the last control node.
    pub(crate) small_disk: &'a SmallDisk,
    /// The disk of the second control node.
    pub(crate) faulty_disk: &'a FaultyDisk,
    /// The disk of the agent with the databases.
    pub(crate) agent_disk: &'a SmallDisk,
    pub(crate) databases: &'a Databases<'a>,
    pub(crate) output_host: &'a OutputHost,
    /// The kinds of faults in this run.
    pub(crate) kinds: Vec<FaultKind>,
    pub(crate) rng: StdRng,
    /// How often each kind had the expected effect.
    pub(crate) effects: BTreeMap<FaultKind, usize>,
}

impl FaultInjector<'_> {
    /// Causes one fault, waits, and ends the fault.
    pub(crate) fn inject(&mut self, kind: FaultKind, load: &Workload<'_>) -> Result<()> {
        let effective = match kind {
            FaultKind::KillControl => {
                let one = self.random_control();
                self.kill(&[self.cluster.control(one)])
            }
            FaultKind::KillLeader => self.kill(&[self.cluster.control(self.cluster.leader()?)]),
            FaultKind::KillAll => self.kill(&self.cluster.controls().iter().collect::<Vec<_>>()),
            FaultKind::KillAgent => {
                let one = self.random_agent();
                self.kill(&[self.cluster.agent(one)])
            }
            FaultKind::RestartAgent => self.restart_agent(),
            FaultKind::FreezeControl => {
                let one = self.random_control();
                self.freeze(self.cluster.control(one))
            }
            FaultKind::FreezeLeader => self.freeze(self.cluster.control(self.cluster.leader()?)),
            FaultKind::FreezeAgent => {
                let one = self.random_agent();
                self.freeze(self.cluster.agent(one))
            }
            FaultKind::CutOffLeader => {
                let leader = self.cluster.control(self.cluster.leader()?).name();
                self.cut(|lab| lab.isolate(leader))
            }
            FaultKind::CutOneWay => self.cut_one_way(),
            FaultKind::CutLink => self.cut_link(),
            FaultKind::CutOffAgent => {
                let one = self.random_agent();
                let name = self.cluster.agent(one).name();
                self.cut(|lab| lab.isolate(name))
            }
            FaultKind::Slow => self.delay_leader(),
            FaultKind::Stall => self.stall_follower(),
            FaultKind::Transfer => self.transfer_leadership(),
            FaultKind::Replace => self.replace_control(),
            FaultKind::FullDisk => self.fill_disk(),
            FaultKind::PowerLoss => self.power_loss(),
            FaultKind::FailingSync => self.failing_sync(),
            FaultKind::SlowDisk => Ok(self.slow_disk()),
            FaultKind::LeaderClock => self.leader_clock(),
            FaultKind::AgentClock => self.agent_clock(),
            FaultKind::FreezeDocker => self.freeze_docker(),
            FaultKind::RestartDocker => self.restart_docker(load),
            FaultKind::KillDocker => self.kill_docker(load),
            FaultKind::StopEngine => self.stop_engine(),
            FaultKind::HangEngine => self.hang_engine(),
            FaultKind::LateEngine => self.start_engine_late(),
            FaultKind::FullAgentDisk => self.fill_agent_disk(),
            FaultKind::FailingStarts => self.fail_starts(),
            FaultKind::Prune => self.prune(),
            FaultKind::WipeAgent => self.wipe_agent(),
            FaultKind::RestoreAgent => self.restore_agent(),
            FaultKind::CloneAgent => self.clone_agent(),
            FaultKind::RestoreControl => self.restore_control(),
            FaultKind::RestoreMajority => self.restore_majority(load),
            FaultKind::FullOutputDisk => self.fill_while_printing(&self.output_host.agent_disk),
            FaultKind::FullEngineDisk => self.fill_while_printing(&self.output_host.engine_disk),
        };
        let felt = effective.with_context(|| format!("{kind:?}"))?;
        *self.effects.entry(kind).or_default() += usize::from(felt);
        Ok(())
    }

    pub(crate) fn random_control(&mut self) -> usize {
        self.rng.random_range(0..self.cluster.controls().len())
    }

    pub(crate) fn random_agent(&mut self) -> usize {
        self.rng.random_range(0..self.cluster.agents().len())
    }

    /// Returns the names of a control node and of a random other one.
    fn with_random_peer(&mut self, one: usize) -> (&'static str, &'static str) {
        let names = crate::faults::fault_runner::CONTROLS;
        (names[one], names[(one + self.rng.random_range(1..3)) % 3])
    }

    /// Waits while the fault is active.
    pub(crate) fn wait_during_fault(&mut self) {
        thread::sleep(Duration::from_millis(self.rng.random_range(1000..3500)));
    }

    fn kill(&mut self, nodes: &[&RingNode]) -> Result<bool> {
        let pids: Vec<i32> = nodes.iter().filter_map(|node| node.pid()).collect();
        for node in nodes {
            node.kill9()?;
        }
        let dead = pids.len() == nodes.len() && pids.iter().all(|&pid| matches!(cleanup::state(pid), None | Some('Z' | 'X')));
        self.wait_during_fault();
        for node in nodes {
            node.start()?;
        }
        Ok(dead)
    }

    fn restart_agent(&mut self) -> Result<bool> {
        let one = self.random_agent();
        let (agent, before) = (self.cluster.agent(one), self.cluster.agent(one).pid());
        agent.stop()?;
        agent.start()?;
        Ok(agent.pid() != before)
    }

    fn freeze(&mut self, node: &RingNode) -> Result<bool> {
        let pid = node.pid().context("the node is not running")?;
        node.pause()?;
        wait::until(IN_TIME, "the node to pause", || cleanup::state(pid) == Some('T'))?;
        self.wait_during_fault();
        let still = cleanup::state(pid) == Some('T');
        node.resume()?;
        Ok(still)
    }

    fn cut(&mut self, cut: impl FnOnce(&Lab) -> Result<()>) -> Result<bool> {
        let cut = cut(self.lab);
        self.wait_during_fault();
        let dropped = self.lab.dropped();
        self.lab.heal()?;
        cut.and(dropped).map(|dropped| dropped > 0)
    }

    /// Two followers exchange little traffic that a cut could drop. So one side is always the leader.
    fn cut_link(&mut self) -> Result<bool> {
        let (one, other) = self.with_random_peer(self.cluster.leader()?);
        self.cut(|lab| lab.cut(one, other))
    }

    fn cut_one_way(&mut self) -> Result<bool> {
        let one = self.random_control();
        let [one, first, second] = [0, 1, 2].map(|n| self.cluster.control((one + n) % 3).name());
        let outward = self.rng.random_range(0..2) == 0;
        self.cut(|lab| {
            for other in [first, second] {
                let (from, to) = if outward { (one, other) } else { (other, one) };
                lab.cut_one_way(from, to)?;
            }
            Ok(())
        })
    }

    /// Delays both connections of the leader, in both directions.
    fn delay_leader(&mut self) -> Result<bool> {
        let delay = Duration::from_millis(self.rng.random_range(50..400));
        let leader = self.cluster.leader()?;
        let mut lines = Vec::new();
        for other in (0..3).filter(|&other| other != leader) {
            for (from, to) in [(leader, other), (other, leader)] {
                let to = self.cluster.control(to);
                let port = to.cluster_address().port();
                lines.push(self.lab.slow(self.cluster.control(from).name(), to.name(), port, delay)?);
            }
        }
        self.wait_during_fault();
        let held: u64 = lines.iter().map(SlowConnection::received_bytes).sum();
        lines.into_iter().try_for_each(SlowConnection::heal)?;
        Ok(held > 0)
    }

    fn stall_follower(&mut self) -> Result<bool> {
        let leader = self.cluster.leader()?;
        let to = self.cluster.control((leader + self.rng.random_range(1..3)) % 3);
        let from = self.cluster.control(leader).name();
        let line = self.lab.stall(from, to.name(), to.cluster_address().port())?;
        self.wait_during_fault();
        let held = line.received_bytes();
        line.heal()?;
        Ok(held > 0)
    }

    fn transfer_leadership(&mut self) -> Result<bool> {
        let leader = self.cluster.leader()?;
        let to = (leader + self.rng.random_range(1..3)) % 3;
        let id = self.member_id(self.cluster.control(to).name())?;
        let answer = self.cluster.post(leader, "/cluster/transfer-leader", &json!({ "to": id }), &new_key())?;
        ensure!(answer.status < 300, "status {}: {}", answer.status, answer.body);
        let now = self.cluster.leader_after(leader)?;
        Ok(now == to)
    }

    fn member_id(&self, name: &str) -> Result<u64> {
        let members = self.cluster.get_any("/cluster/members")?;
        let member = members.as_array().into_iter().flatten().find(|member| member["name"] == name);
        member.and_then(|member| member["id"].as_u64()).with_context(|| format!("{name} is not a member: {members}"))
    }

    /// Removes a control node, empties its data directory and joins it as a new member.
    fn replace_control(&mut self) -> Result<bool> {
        let one = self.random_control();
        let (node, other) = (self.cluster.control(one), (one + 1) % 3);
        let before = self.member_id(node.name())?;
        self.cluster.cli_to(other).ok(["cluster", "remove", node.name()])?;
        node.wait_exit(IN_TIME)?;
        self.wait_during_fault();
        clear_data_dir(node)?;
        let members: Vec<_> = [1, 2].map(|n| self.cluster.control((one + n) % 3).cluster_address()).to_vec();
        node.join(&members, &self.cluster.join_token(Role::Control)?)?;
        node.wait_ready()?;
        self.cluster.wait_voters()?;
        Ok(self.member_id(node.name())? > before)
    }

    /// Fills the disk of the last control node, and writes until this node stops.
    fn fill_disk(&mut self) -> Result<bool> {
        let node = self.cluster.control(2);
        self.small_disk.fill()?;
        let body = json!({ "namespace": NAMESPACE, "name": "ballast", "data": { "k": "x".repeat(1_500_000) } });
        let key = new_key();
        let made = wait::eventually(IN_TIME, "a large config", || {
            let answer = self.cluster.post(0, "/configs", &body, &key)?;
            ensure!(answer.status < 300, "status {}: {}", answer.status, answer.body);
            Ok(Some(answer.json()?))
        });
        // The store has reserved disk space, which it uses first.
        let ended = made.and_then(|made| {
            let id = made["id"].as_str().context("no id")?.to_owned();
            let ended = wait::eventually(IN_TIME, "the node with the full disk to stop", || {
                self.write_config(&id, &body);
                node.exited()
            });
            self.delete_config(&id)?;
            ended
        });
        self.small_disk.free()?;
        let ended = ended?;
        let said = node.tail().to_lowercase();
        ensure!(said.contains("no space left") || said.contains("disk is full"), "the node stopped with {ended}: {said}");
        node.start()?;
        Ok(!ended.success())
    }

    fn power_loss(&mut self) -> Result<bool> {
        let node = self.cluster.control(1);
        node.kill9()?;
        let torn = self.rng.random_range(0..2) == 0;
        let lost = self.faulty_disk.lose_power(torn.then_some(&mut self.rng));
        self.wait_during_fault();
        node.start()?;
        Ok(lost.bytes > 0)
    }

    /// The node must stop and report the failed sync.
    fn failing_sync(&mut self) -> Result<bool> {
        let (node, before) = (self.cluster.control(1), self.faulty_disk.failed());
        self.faulty_disk.fail_syncs(true);
        let ended = wait::eventually(IN_TIME, "the node with the failing disk to stop", || node.exited());
        self.faulty_disk.fail_syncs(false);
        let (ended, said) = (ended?, node.tail());
        ensure!(said.contains("cannot sync"), "the node must report a failed sync, but stopped with {ended}: {said}");
        node.start()?;
        Ok(!ended.success() && self.faulty_disk.failed() > before)
    }

    fn slow_disk(&mut self) -> bool {
        let before = self.faulty_disk.delayed();
        self.faulty_disk.slow_syncs(Duration::from_millis(self.rng.random_range(50..800)));
        self.wait_during_fault();
        self.faulty_disk.slow_syncs(Duration::ZERO);
        self.faulty_disk.delayed() > before
    }

    fn write_config(&self, id: &str, body: &Value) {
        let node = self.cluster.control(0);
        let request = node.http("PUT", &format!("/configs/{id}")).bearer(self.cluster.token()).json(body);
        // The result does not matter: the request only fills the disk.
        let _ = request.timeout(Duration::from_secs(10)).send();
    }

    fn delete_config(&self, id: &str) -> Result<()> {
        wait::eventually(IN_TIME, "the deletion of the large config", || {
            let answer = self.cluster.control(1).http("DELETE", &format!("/configs/{id}")).bearer(self.cluster.token()).send()?;
            ensure!(answer.status < 300 || answer.status == 404, "status {}: {}", answer.status, answer.body);
            Ok(Some(()))
        })
    }
}

/// Removes all files in the data directory of a node. The directory itself can be a mount point.
pub(crate) fn clear_data_dir(node: &RingNode) -> Result<()> {
    for entry in fs::read_dir(node.data_dir())? {
        let path = entry?.path();
        if path.is_dir() { fs::remove_dir_all(&path)? } else { fs::remove_file(&path)? }
    }
    Ok(())
}
