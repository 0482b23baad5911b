//! Simulates an agent. Its decisions are real, and its ledger, runtime and session are simulated.

mod act;
mod hold;
mod machine;
mod mounts;
mod probe;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_agent::{Desired, Phase, Record, RunState, Step};
use ring_runtime::Observed;
use ring_state::InstanceReport;
use ring_types::{DeploymentId, Epoch, InstanceId, Kind, NodeId, RequestId, Revision, Specification};

pub(crate) use machine::Defect;
use machine::Machine;

use super::data::Mount;
use super::network::Grant;
use super::readiness::DeadSince;
use super::rng::Rng;
use super::run::{Event, Mutation, NODES, Sim};

#[derive(Clone, Debug)]
pub(crate) struct Container {
    pub(crate) deployment: DeploymentId,
    pub(crate) kind: Kind,
    pub(crate) spec: Arc<Specification>,
    pub(crate) observed: Observed,
    pub(crate) slot: u32,
    pub(crate) mount: Option<Mount>,
}

/// The knowledge of an agent process about an instance.
#[derive(Clone, Debug, Default)]
struct InstanceEntry {
    desired: Desired,
    volatile: RunState,
    observed: Option<Observed>,
    inspected_at: i64,
    preparing: bool,
    /// The generation in the ledger when this process started.
    recorded: Option<ring_types::Generation>,
    revision: Option<Revision>,
    /// The instance can be prepared, but not started.
    hold: bool,
    /// The agent has reported that the instance is prepared.
    reported_prepared: bool,
    grant: Grant,
    /// The time of the next probe.
    probe_at: i64,
    /// The call that waits for a hanging engine.
    pending_call: Option<Step>,
}

/// A node with an agent.
pub(crate) struct Agent {
    pub(crate) node: NodeId,
    pub(crate) name: String,
    /// The ledger survives a crash of the agent. After a crash of the host, only the synced records are left.
    pub(crate) ledger: BTreeMap<InstanceId, Record>,
    synced: BTreeMap<InstanceId, Record>,
    /// Containers survive all crashes.
    pub(crate) runtime: BTreeMap<InstanceId, Container>,
    pub(crate) host_boot: String,
    pub(crate) machine: Machine,
    pub(crate) dead_since: DeadSince,
    /// The anonymous volumes that the slots of this node keep. None until this run has a current list.
    kept_volumes: Option<BTreeSet<String>>,
    /// The revision of the newest list. Survives a crash of the agent.
    kept_revision: Revision,
    pub(crate) up: bool,
    pub(crate) cut_off: bool,
    pub(crate) removed: bool,
    /// The number of starts of the agent.
    pub(crate) life: u64,
    boot: RequestId,
    known: BTreeMap<InstanceId, InstanceEntry>,
    reports: BTreeMap<InstanceId, InstanceReport>,
    pub(crate) session: Option<u64>,
    welcomed: Option<Epoch>,
    last_epoch: Option<Epoch>,
    heard_at: i64,
    /// The time of the newest acknowledged heartbeat. Survives a crash of the agent.
    acknowledged_at: i64,
    /// The start time of the current agent process.
    pub(crate) up_since: i64,
    heartbeat_at: i64,
    sent_at: i64,
    next_run: i64,
}

impl Agent {
    pub(crate) fn new(index: usize, rng: &mut Rng) -> Self {
        let (boot, mut machine) = (RequestId(rng.uuid()), Machine::new(rng.next()));
        machine.record_run(boot);
        Self {
            node: NodeId(rng.uuid()),
            name: format!("n{index}"),
            ledger: BTreeMap::new(),
            synced: BTreeMap::new(),
            runtime: BTreeMap::new(),
            host_boot: format!("boot-{index}-0"),
            machine,
            dead_since: DeadSince::new(),
            kept_volumes: None,
            kept_revision: Revision(0),
            up: true,
            cut_off: false,
            removed: false,
            life: 0,
            boot,
            known: BTreeMap::new(),
            reports: BTreeMap::new(),
            session: None,
            welcomed: None,
            last_epoch: None,
            heard_at: 0,
            acknowledged_at: 0,
            up_since: 0,
            heartbeat_at: 0,
            sent_at: 0,
            next_run: 0,
        }
    }

    pub(crate) fn inspect_again(&mut self, instance: InstanceId) {
        if let Some(known) = self.known.get_mut(&instance) {
            known.observed = None;
        }
    }

    pub(crate) fn has_session(&self) -> bool {
        self.welcomed.is_some() && !self.cut_off
    }

    fn end_session(&mut self) {
        self.session = None;
        self.welcomed = None;
    }
}

impl Sim {
    /// Ends the process of the agent.
    pub(crate) fn agent_crashes(&mut self, node: usize) {
        let no_ledger = self.mutated(Mutation::NoLedger);
        let agent = &mut self.agents[node];
        agent.up = false;
        agent.known.clear();
        agent.reports.clear();
        agent.dead_since.clear();
        agent.kept_volumes = None;
        agent.end_session();
        if no_ledger {
            agent.ledger.clear();
        }
        self.summary.crashes += 1;
        self.record_event(|| format!("agent {node} crashes"));
    }

    /// Crashes the whole host.
    pub(crate) fn host_crashes(&mut self, node: usize) {
        self.agent_crashes(node);
        self.disturb_all(node);
        self.power_fails(node);
        let agent = &mut self.agents[node];
        agent.ledger = agent.synced.clone();
        agent.host_boot.push('+');
        agent.machine.reboot();
        self.record_event(|| format!("host {node} goes down"));
    }

    /// Deletes the ledger. The runtime keeps its containers.
    pub(crate) fn ledger_is_lost(&mut self, node: usize) {
        self.agent_crashes(node);
        self.disturb_all(node);
        let agent = &mut self.agents[node];
        agent.ledger.clear();
        agent.synced.clear();
        self.record_event(|| format!("the ledger of agent {node} is lost"));
    }

    pub(crate) fn agent_starts(&mut self, node: usize) {
        if self.agents[node].up {
            return;
        }
        let (boot, now) = (RequestId(self.rng.uuid()), self.now);
        let agent = &mut self.agents[node];
        agent.up_since = now;
        (agent.up, agent.boot, agent.life) = (true, boot, agent.life + 1);
        agent.last_epoch = None;
        agent.machine.record_run(boot);
        for (instance, record) in &agent.ledger {
            let known =
                InstanceEntry { recorded: Some(record.generation), revision: Some(record.revision), ..InstanceEntry::default() };
            agent.known.insert(*instance, known);
        }
        for instance in agent.runtime.keys() {
            agent.known.entry(*instance).or_default();
        }
        self.record_event(|| format!("agent {node} starts"));
        self.wake_agent(node);
    }

    pub(crate) fn rejoin(&mut self, node: usize) {
        self.agents[node].cut_off = false;
        self.record_event(|| format!("node {node} is reachable again"));
        self.wake_agent(node);
    }

    /// Schedules the next run of the agent soon.
    pub(crate) fn wake_agent(&mut self, node: usize) {
        let soon = self.rng.range(1, 6);
        self.schedule_run(node, soon);
    }

    fn schedule_run(&mut self, node: usize, delay: u64) {
        let at = self.now + delay as i64;
        let agent = &mut self.agents[node];
        // An agent has at most one scheduled run. An earlier one replaces a later one.
        if agent.next_run > self.now && agent.next_run <= at {
            return;
        }
        agent.next_run = at;
        self.after(delay, Event::AgentTurn(node));
    }

    /// Updates the session and executes one step for each instance. The agent can crash before each step.
    pub(crate) fn run_agent(&mut self, node: usize) -> Result<(), String> {
        if self.agents[node].next_run > self.now {
            return Ok(());
        }
        self.agents[node].next_run = 0;
        if !self.agents[node].up || self.agents[node].removed {
            return Ok(());
        }
        self.update_session(node);
        let mut moved = false;
        let all: Vec<_> = self.agents[node].known.keys().copied().collect();
        for instance in all {
            if self.chaos && self.rng.range(0, 4000) == 0 {
                self.agent_crashes(node);
                let back = self.rng.range(1, 20_000);
                self.after(back, Event::AgentStarts(node));
                return Ok(());
            }
            self.probe(node, instance);
            moved |= self.step(node, instance)?;
        }
        self.delete_unkept_volumes(node);
        if node < NODES {
            self.check_readiness(node)?;
        }
        self.send_pending(node, false);
        let delay = if moved { self.rng.range(1, 8) } else { self.rng.range(200, 500) };
        self.schedule_run(node, delay);
        Ok(())
    }

    /// Describes an instance on all nodes, for error messages.
    pub(crate) fn describe(&self, instance: InstanceId) -> String {
        let has = |agent: &&Agent| agent.known.contains_key(&instance) || agent.ledger.contains_key(&instance);
        let all = self.agents.iter().filter(has).map(|agent| {
            let (known, record, container) =
                (agent.known.get(&instance), agent.ledger.get(&instance), agent.runtime.get(&instance));
            format!(
                "{}: session {:?} {known:?} {record:?} {container:?} report {:?}",
                agent.name,
                agent.welcomed,
                agent.reports.get(&instance)
            )
        });
        all.collect::<Vec<_>>().join("\n")
    }

    /// Returns all instances in the ledger or runtime of a node.
    pub(crate) fn remains(&self, node: usize) -> BTreeSet<InstanceId> {
        let agent = &self.agents[node];
        let ledger = agent.ledger.iter().filter(|(_, record)| record.phase < Phase::Removed).map(|(id, _)| *id);
        ledger.chain(agent.runtime.keys().copied()).collect()
    }
}
