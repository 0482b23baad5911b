//! Simulates the machine of an agent: its engine, its disks and its identity, and their copies.

use std::collections::BTreeMap;

use ring_agent::Record;
use ring_runtime::Observed;
use ring_state::{AgentRun, Command, HostCommand, HostFingerprint, Registration, ReplaceNode};
use ring_types::{Cpu, DataFormat, InstanceId, Memory, Name, NodeCapacity, NodeInfo, RequestId, RuntimeKind, RuntimeReport};

use super::super::control::Origin;
use super::super::data::Disk;
use super::super::run::{Event, Mutation, NODES, Sim};
use super::{Agent, Container};

/// The number of earlier runs that an agent records.
const EARLIER_RUNS: usize = 8;

/// A fault of a host that stays reachable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    /// All calls of the engine fail.
    EngineStopped,
    /// All calls of the engine wait, and are executed when it continues.
    EngineHangs,
    /// The ledger and the engine cannot write.
    DiskFull,
    /// Only the engine cannot write.
    EngineDiskFull,
    /// The engine rejects each start.
    StartsFail,
}

/// The parts of a host that outlive its agent.
#[derive(Default)]
pub(crate) struct Machine {
    pub(crate) defect: Option<Defect>,
    /// The end of the last defect.
    pub(crate) repaired_at: i64,
    pub(crate) disk: Disk,
    /// Identifies the hardware together with the data directory.
    id: u64,
    boots: u64,
    /// Identifies the key in the data directory.
    key: u8,
    /// The runs of the agent that the data directory records.
    runs: Vec<RequestId>,
    backup: Option<Backup>,
}

/// A copy of the system disk of a running host. The user data is on another disk.
struct Backup {
    ledger: BTreeMap<InstanceId, Record>,
    containers: BTreeMap<InstanceId, Container>,
    runs: Vec<RequestId>,
}

impl Machine {
    pub(super) fn new(id: u64) -> Self {
        Self { id, ..Self::default() }
    }

    pub(crate) fn engine_answers(&self) -> bool {
        !matches!(self.defect, Some(Defect::EngineStopped | Defect::EngineHangs))
    }

    pub(super) fn is_full(&self) -> bool {
        matches!(self.defect, Some(Defect::DiskFull | Defect::EngineDiskFull))
    }

    pub(super) fn reboot(&mut self) {
        self.boots += 1;
    }

    pub(super) fn record_run(&mut self, run: RequestId) {
        self.runs.drain(..self.runs.len().saturating_sub(EARLIER_RUNS));
        self.runs.push(run);
    }

    fn fingerprint(&self) -> HostFingerprint {
        let boot = self.id.wrapping_add(self.boots);
        HostFingerprint { machine: self.id, boot, directory: boot }
    }

    pub(super) fn info(&self) -> NodeInfo {
        let problem = (!self.engine_answers()).then(|| "no answer".to_owned());
        NodeInfo {
            capacity: NodeCapacity { cpu: Cpu(16_000), memory: Memory(1 << 34) },
            runtimes: vec![RuntimeReport { kind: RuntimeKind::Docker, version: String::new(), problem }],
            format: DataFormat::CURRENT,
            disk_pressure: self.is_full(),
            ..NodeInfo::default()
        }
    }
}

impl Sim {
    /// Returns the command that registers the current run of an agent.
    pub(super) fn registration(&self, node: usize) -> Command {
        let Agent { node, boot: run, machine, .. } = &self.agents[node];
        let (node, run, info) = (*node, *run, machine.info());
        if self.mutated(Mutation::AdmitEachHost) {
            return Command::RegisterNode { node, boot: run, info };
        }
        // A simulated agent never ends in order, so no run is closed.
        let earlier_runs = machine.runs.iter().filter(|id| **id != run).map(|id| AgentRun { id: *id, closed: false }).collect();
        let (key, fingerprint) = ([machine.key; 32], Some(machine.fingerprint()));
        Command::Host(HostCommand::Register(Box::new(Registration { node, run, info, key, fingerprint, earlier_runs })))
    }

    /// A late registration of an ended run makes the cluster doubt the ledger, so it may record ends as unknown.
    pub(crate) fn track_registration(&mut self, command: &Command) {
        let Command::Host(HostCommand::Register(registration)) = command else { return };
        let is_outdated = |agent: &Agent| agent.boot != registration.run && agent.machine.runs.contains(&registration.run);
        if let Some(node) = self.agents[..NODES].iter().position(is_outdated) {
            self.disturb_all(node);
        }
    }

    /// Allows an unknown end for all instances of a node.
    pub(super) fn disturb_all(&mut self, node: usize) {
        let agent = &self.agents[node];
        self.hosts.disturbed.extend(agent.runtime.keys().chain(agent.ledger.keys()).copied());
        self.hosts.disturbed.extend(self.control.tip().instances_on(agent.node).map(|instance| instance.id));
    }

    /// Returns true if the agent runs, and the cluster knows its host. Until then, a copy could not be told from its original.
    pub(crate) fn is_registered(&self, node: usize) -> bool {
        let agent = &self.agents[node];
        let known = self.control.tip().node(agent.node);
        agent.up && known.is_some_and(|known| known.boot == agent.boot)
    }

    /// Starts a copy of the data directory of a node on another machine, unless there is a copy already.
    pub(crate) fn clone_host(&mut self, node: usize) {
        if self.agents.get(NODES).is_some_and(|copy| !copy.removed) {
            return;
        }
        let mut copy = Agent::new(NODES, &mut self.rng);
        let original = &self.agents[node];
        (copy.node, copy.up, copy.ledger, copy.synced) = (original.node, false, original.ledger.clone(), original.ledger.clone());
        (copy.machine.key, copy.machine.runs) = (original.machine.key, original.machine.runs.clone());
        // Events for an earlier copy must not reach this one.
        copy.life = self.agents.get(NODES).map_or(0, |earlier| earlier.life);
        self.agents.truncate(NODES);
        self.agents.push(copy);
        self.broken.history.clones += 1;
        self.record_event(|| format!("host {NODES} is a clone of host {node}"));
        self.agent_starts(NODES);
        let lifetime = self.rng.range(2000, 30_000);
        self.after(lifetime, Event::RemoveClone);
    }

    pub(crate) fn remove_clone(&mut self) {
        if self.agents.len() > NODES {
            self.agent_crashes(NODES);
            let copy = &mut self.agents[NODES];
            (copy.removed, copy.ledger, copy.runtime) = (true, BTreeMap::new(), BTreeMap::new());
        }
    }

    /// Empties the data directory, or reinstalls the system. The user data stays, and the host replaces its former node.
    pub(crate) fn wipe_host(&mut self, node: usize) {
        if self.rng.chance(50) {
            self.host_crashes(node);
            self.agents[node].runtime.clear();
        }
        self.ledger_is_lost(node);
        let (id, request) = (self.rng.next(), RequestId(self.rng.uuid()));
        let Agent { node: replaced, name, machine, .. } = &mut self.agents[node];
        (machine.id, machine.key, machine.runs, machine.backup) = (id, machine.key.wrapping_add(1), Vec::new(), None);
        let Ok(name) = Name::new(name.as_str()) else { return };
        let replace =
            ReplaceNode { token: None, node: *replaced, name, key: [machine.key; 32], member: None, labels: BTreeMap::new() };
        self.broken.history.wipes += 1;
        self.propose(Origin::Client, request, Command::Host(HostCommand::Replace(replace)));
    }

    pub(crate) fn back_up_host(&mut self, node: usize) {
        let agent = &mut self.agents[node];
        // An engine invents an exit code for a container that ran during the backup. The simulation drops such containers.
        let mut containers = agent.runtime.clone();
        containers.retain(|_, container| !matches!(container.observed, Observed::Running { .. }));
        agent.machine.backup = Some(Backup { ledger: agent.ledger.clone(), containers, runs: agent.machine.runs.clone() });
        self.record_event(|| format!("host {node} gets a backup"));
    }

    /// Returns the system disk to its backup. The user data stays as it is.
    pub(crate) fn restore_host(&mut self, node: usize) {
        let Some(mut backup) = self.agents[node].machine.backup.take() else { return };
        self.host_crashes(node);
        let agent = &mut self.agents[node];
        let disk = &agent.machine.disk;
        backup
            .containers
            .retain(|_, container| container.mount.as_ref().is_none_or(|m| disk.get(&m.storage) == Some(&m.content)));
        (agent.ledger, agent.synced) = (backup.ledger.clone(), backup.ledger);
        (agent.runtime, agent.machine.runs) = (backup.containers, backup.runs);
        self.broken.history.restores += 1;
        self.record_event(|| format!("host {node} is restored from its backup"));
        self.agent_back(node);
    }
}
