//! Simulates containers and processes, and records the real executions.

use std::collections::{BTreeMap, BTreeSet};

use ring_runtime::Observed;
use ring_types::{DeploymentId, ExitOutcome, InstanceId, Kind, Timestamp};

use super::run::{Event, Sim};

/// The real execution of an instance, which agents and control nodes do not know.
#[derive(Clone, Debug, Default)]
pub(crate) struct Execution {
    /// The number of starts of the process.
    pub(crate) starts: u32,
    /// The real end.
    pub(crate) outcome: Option<ExitOutcome>,
    /// The start time, by the clock of the simulation.
    started: i64,
    /// The end time.
    ended: i64,
}

impl Execution {
    pub(crate) fn running_time(&self) -> u64 {
        (self.ended - self.started).max(0) as u64
    }
}

/// The real executions on all hosts.
#[derive(Default)]
pub(crate) struct Hosts {
    pub(crate) executions: BTreeMap<InstanceId, Execution>,
    /// Instances whose end may be unknown. Their host crashed, their container was removed by hand, or the ledger was lost.
    pub(crate) disturbed: BTreeSet<InstanceId>,
    /// The executed instances of each deployment.
    pub(crate) executed: BTreeMap<DeploymentId, BTreeSet<InstanceId>>,
}

impl Sim {
    /// Starts the process of a container, unless it has already been started.
    pub(crate) fn start_process(&mut self, node: usize, instance: InstanceId) -> Result<(), String> {
        let Some(container) = self.agents[node].runtime.get_mut(&instance) else { return Ok(()) };
        if container.observed != Observed::Created {
            return Ok(());
        }
        container.observed = Observed::Running { started_at: Timestamp(self.now), address: None };
        let (deployment, kind) = (container.deployment, container.kind);
        let execution = self.hosts.executions.entry(instance).or_default();
        execution.starts += 1;
        execution.started = self.now;
        self.hosts.executed.entry(deployment).or_default().insert(instance);
        self.summary.starts += 1;
        self.record_event(|| format!("host {node} STARTS {instance}"));
        let ends = match kind {
            Kind::Job => Some(self.rng.range(5, self.jobs.longest_process.unwrap_or(15_000))),
            Kind::Worker => (self.chaos && self.rng.chance(20)).then(|| self.rng.range(5, 10_000)),
        };
        if let Some(delay) = ends {
            self.after(delay, Event::ProcessEnds { node, instance });
        }
        self.check_start(instance, deployment, kind)?;
        self.check_data_at_start(node, instance)
    }

    /// Ends a process with a random result.
    pub(crate) fn process_ends(&mut self, node: usize, instance: InstanceId) {
        let outcome = match self.rng.range(0, 6) {
            0 => ExitOutcome::Code(self.rng.range(1, 100) as i32),
            1 => ExitOutcome::Signal { signal: 9, oom_killed: self.rng.chance(50) },
            _ => ExitOutcome::Code(0),
        };
        self.end_process(node, instance, outcome);
    }

    /// Ends a running process.
    pub(crate) fn end_process(&mut self, node: usize, instance: InstanceId, outcome: ExitOutcome) {
        let Some(container) = self.agents[node].runtime.get_mut(&instance) else { return };
        let Observed::Running { started_at, .. } = container.observed else { return };
        let (started_at, finished_at) = (Some(started_at), Timestamp(self.now));
        container.observed = Observed::Exited { outcome: outcome.clone(), started_at, finished_at };
        self.record_event(|| format!("host {node} ENDS {instance} {outcome:?}"));
        if let Some(execution) = self.hosts.executions.get_mut(&instance) {
            execution.outcome = Some(outcome);
            execution.ended = self.now;
        }
        // The event of the runtime can be lost. The agent checks its instances from time to time.
        if self.rng.chance(80) {
            self.agents[node].inspect_again(instance);
            self.wake_agent(node);
        }
    }

    /// Removes a container by hand.
    pub(crate) fn remove_container(&mut self, node: usize, instance: InstanceId) {
        let killed = ExitOutcome::Signal { signal: 9, oom_killed: false };
        self.end_process(node, instance, killed);
        self.agents[node].runtime.remove(&instance);
        self.hosts.disturbed.insert(instance);
        self.record_event(|| format!("host {node}: {instance} removed by hand"));
    }

    /// Simulates a power failure. All processes end, and some containers disappear.
    pub(crate) fn power_fails(&mut self, node: usize) {
        let all: Vec<_> = self.agents[node].runtime.keys().copied().collect();
        for instance in all {
            self.hosts.disturbed.insert(instance);
            self.end_process(node, instance, ExitOutcome::Signal { signal: 9, oom_killed: false });
            if self.rng.chance(30) {
                self.agents[node].runtime.remove(&instance);
            }
        }
    }
}
