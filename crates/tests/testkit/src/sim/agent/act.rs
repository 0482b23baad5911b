//! Executes the steps that the real agent logic returns.

use ring_agent::step::report_while_blocked;
use ring_agent::{Assignment, Claim, Desired, Durability, InstanceFacts, Phase, Record, Step, next_step};
use ring_runtime::{Observed, Prepared};
use ring_types::{ExitOutcome, InstanceId, Kind, Obstacle, Span, StartFailure, Timestamp};

use super::super::network::Grant;
use super::super::run::{Event, Mutation, Sim};
use super::mounts::MissingData;
use super::{Container, Defect, InstanceEntry};

/// The time after which the agent inspects an instance again.
const SWEEP: i64 = 3000;

impl Sim {
    /// Executes the next step of an instance. Returns false if it only has to wait.
    pub(super) fn step(&mut self, node: usize, instance: InstanceId) -> Result<bool, String> {
        let (now, lets_run) = (self.now, self.mutated(Mutation::IgnoreDisconnect));
        let agent = &mut self.agents[node];
        let other_writer =
            agent.ledger.get(&instance).is_some_and(|r| r.phase <= Phase::Starting) && agent.has_other_writer(instance);
        let Some(known) = agent.known.get_mut(&instance).filter(|known| !known.preparing) else { return Ok(false) };
        if known.observed.is_some() && now - known.inspected_at > SWEEP {
            known.observed = None;
        }
        known.volatile.other_writer = other_writer;
        let mut step = known.pending_call.take().or_else(|| self.decide(node, instance, next_step)).unwrap_or(Step::Wait);
        if lets_run && matches!(&step, Step::Write(record, _) if record.cut_off) {
            step = Step::Wait;
        }
        if step == Step::Wait || matches!(step, Step::WaitFor(_)) || self.keeps_on_hold(node, instance, &step) {
            return Ok(false);
        }
        if self.is_blocked(node, instance, &step) {
            let Some(report) = self.decide(node, instance, report_while_blocked).flatten() else { return Ok(false) };
            step = Step::Report(Box::new(report));
        }
        self.perform(node, instance, step)?;
        Ok(true)
    }

    fn decide<T>(&self, node: usize, instance: InstanceId, decision: fn(&InstanceFacts<'_>) -> T) -> Option<T> {
        let agent = &self.agents[node];
        let known = agent.known.get(&instance)?;
        Some(decision(&InstanceFacts {
            node: agent.node,
            instance,
            host_boot: &agent.host_boot,
            desired: &known.desired,
            record: agent.ledger.get(&instance),
            observed: known.observed.as_ref(),
            run_state: &known.volatile,
            now: Timestamp(self.now),
            since_boot: Span(self.now as u64),
            heartbeat_age: Span((self.now - agent.acknowledged_at).max(0) as u64),
        }))
    }

    /// Returns true if a defect of the host prevents this step.
    fn is_blocked(&mut self, node: usize, instance: InstanceId, step: &Step) -> bool {
        let machine = &self.agents[node].machine;
        let (defect, engine_answers) = (machine.defect, machine.engine_answers());
        match step {
            Step::Write(..) | Step::Forget => defect == Some(Defect::DiskFull),
            Step::Inspect | Step::Prepare => !engine_answers,
            Step::Start | Step::Stop(_) | Step::Remove if !engine_answers => {
                let known = self.known(node, instance);
                known.observed = None;
                known.pending_call = (defect == Some(Defect::EngineHangs)).then(|| step.clone());
                true
            }
            _ => false,
        }
    }

    fn perform(&mut self, node: usize, instance: InstanceId, step: Step) -> Result<(), String> {
        match step {
            Step::Wait | Step::WaitFor(_) => {}
            Step::Inspect => self.inspect(node, instance),
            Step::AskClaim => {
                let claim = if self.mutated(Mutation::StartBeforeClaim) { Claim::Granted } else { Claim::Requested };
                self.known(node, instance).volatile.claim = claim;
                self.agents[node].sent_at = 0;
            }
            Step::Write(record, durability) => self.write(node, instance, *record, durability)?,
            Step::Prepare => {
                self.known(node, instance).preparing = true;
                let (delay, life) = (self.rng.range(2, 400), self.agents[node].life);
                self.after(delay, Event::Prepared { node, life, instance });
            }
            Step::Start => self.start(node, instance)?,
            Step::Stop(_) => {
                self.known(node, instance).observed = None;
                self.end_process(node, instance, ExitOutcome::Signal { signal: 15, oom_killed: false });
            }
            Step::Remove => {
                self.known(node, instance).observed = None;
                let running = |c: &Container| matches!(c.observed, Observed::Running { .. });
                if !self.agents[node].runtime.get(&instance).is_some_and(running) {
                    self.agents[node].runtime.remove(&instance);
                }
            }
            Step::Report(report) => {
                self.known(node, instance).volatile.record_queued(&report);
                self.agents[node].reports.insert(instance, *report);
                self.agents[node].sent_at = 0;
            }
            Step::Forget => {
                let agent = &mut self.agents[node];
                agent.ledger.remove(&instance);
                agent.synced.remove(&instance);
                agent.reports.remove(&instance);
                agent.known.remove(&instance);
            }
        }
        Ok(())
    }

    fn known(&mut self, node: usize, instance: InstanceId) -> &mut InstanceEntry {
        self.agents[node].known.entry(instance).or_default()
    }

    fn inspect(&mut self, node: usize, instance: InstanceId) {
        let now = self.now;
        if self.chaos && self.rng.chance(3) {
            return;
        }
        let agent = &mut self.agents[node];
        let container = agent.runtime.get(&instance);
        let observed = container.map_or(Observed::Absent, |c| c.observed.clone());
        let known = agent.known.entry(instance).or_default();
        let is_current =
            agent.ledger.get(&instance).is_none_or(|r| r.phase < Phase::Exited) && known.desired != Desired::Unassigned;
        if let Some(worker) = container.filter(|container| is_current && container.kind == Kind::Worker) {
            known.volatile.volumes.get_or_insert_with(|| worker.anonymous_volumes());
            if matches!(observed, Observed::Running { .. }) {
                known.volatile.process.get_or_insert_default();
            }
        }
        (known.observed, known.inspected_at) = (Some(observed), now);
    }

    fn write(&mut self, node: usize, instance: InstanceId, mut record: Record, durability: Durability) -> Result<(), String> {
        if self.mutated(Mutation::GuessExit)
            && let Some(exit) = &mut record.exit
            && matches!(exit.outcome, ExitOutcome::Unknown(_))
        {
            exit.outcome = ExitOutcome::Code(0);
        }
        if let Some(before) = self.agents[node].ledger.get(&instance) {
            if record.phase < before.phase {
                return Err(format!("ledger of node {node}: {instance} goes back from {:?} to {:?}", before.phase, record.phase));
            }
            if record.generation < before.generation {
                return Err(format!("ledger of node {node}: generation of {instance} goes back"));
            }
        }
        self.record_event(|| {
            format!("agent {node} writes {instance} {:?} {:?}", record.phase, record.exit.as_ref().map(|e| &e.outcome))
        });
        let agent = &mut self.agents[node];
        agent.ledger.insert(instance, record);
        if durability == Durability::Fsync {
            agent.synced = agent.ledger.clone();
        }
        Ok(())
    }

    fn start(&mut self, node: usize, instance: InstanceId) -> Result<(), String> {
        self.known(node, instance).observed = None;
        let created = self.agents[node].runtime.get(&instance).is_some_and(|c| c.observed == Observed::Created);
        let is_broken = self.agents[node].machine.defect == Some(Defect::StartsFail);
        if created && (is_broken || (self.chaos && self.rng.chance(4))) {
            // The runtime rejects the start permanently.
            self.known(node, instance).volatile.failure = Some((StartFailure::Create, "no such command".to_owned()));
            return Ok(());
        }
        self.start_process(node, instance)
    }

    pub(crate) fn prepared(&mut self, node: usize, life: u64, instance: InstanceId) -> Result<(), String> {
        let agent = &mut self.agents[node];
        let Some(known) = agent.known.get_mut(&instance).filter(|_| agent.life == life && agent.up) else { return Ok(()) };
        (known.preparing, known.observed) = (false, None);
        let (Desired::Assigned(assignment), grant) = (known.desired.clone(), known.grant.clone()) else { return Ok(()) };
        if !agent.machine.engine_answers() {
            return Ok(());
        }
        let failure = if agent.machine.is_full() {
            Some((StartFailure::FileSystem, Obstacle::Other, "no space left"))
        } else if self.chaos && self.rng.chance(6) {
            Some((StartFailure::ImagePull, Obstacle::Other, "registry unavailable"))
        } else if let Err(MissingData) = self.create_container(node, &assignment, &grant) {
            self.check_missing_data(assignment.deployment, &assignment.spec, assignment.slot)?;
            Some((StartFailure::FileSystem, Obstacle::DataMissing, "the data is missing: restore it, or start with --empty"))
        } else {
            None
        };
        let volumes = self.agents[node].runtime.get(&instance).map(Container::anonymous_volumes);
        let run_state = &mut self.known(node, instance).volatile;
        if let Some((cause, obstacle, message)) = failure {
            (run_state.failure, run_state.obstacle) = (Some((cause, message.to_owned())), obstacle);
        } else {
            (run_state.prepared, run_state.volumes) = (Some(Prepared::default()), volumes);
        }
        self.wake_agent(node);
        Ok(())
    }

    /// Creates the container of an instance, unless an earlier preparation has done so.
    fn create_container(&mut self, node: usize, assignment: &Assignment, grant: &Grant) -> Result<(), MissingData> {
        if !self.agents[node].runtime.contains_key(&assignment.instance) {
            let mount = self.mount(node, assignment, grant)?;
            let (deployment, spec, slot) = (assignment.deployment, assignment.spec.clone(), assignment.slot);
            let container = Container { deployment, kind: spec.kind, spec, observed: Observed::Created, slot, mount };
            self.agents[node].runtime.insert(assignment.instance, container);
        }
        Ok(())
    }
}
