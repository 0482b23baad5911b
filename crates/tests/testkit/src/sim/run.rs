//! Runs the simulation: its clock and its event queue.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use ring_state::Command;
use ring_types::{InstanceId, Span};

use super::agent::Agent;
use super::broken::Broken;
use super::check::Checks;
use super::clients::Clients;
use super::control::{Control, Proposal};
use super::data::UserData;
use super::host::Hosts;
use super::jobs::Jobs;
use super::network::{ToAgent, ToControl};
use super::releases::Releases;
use super::rng::Rng;

/// The number of nodes.
pub(crate) const NODES: usize = 4;
/// The default time with faults and clients.
const CHAOS: Span = Span::seconds(60);
/// The time limit for the recovery in milliseconds.
const HEALING: i64 = 240_000;
/// The default number of recorded lines for a violation.
const TRACE: usize = 80;

/// The settings of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The seed of all random numbers.
    pub seed: u64,
    /// A known error that the simulation has to find.
    pub mutation: Option<Mutation>,
    /// The simulated time with faults and clients.
    pub chaos: Span,
    /// A factor for the time between faults and between requests. With 1, a fault happens about every two seconds.
    pub pace: u64,
    /// The number of events that a violation shows.
    pub trace: usize,
    /// Replaces the texts for users in all log entries with misleading ones.
    pub scrambles_texts: bool,
}

impl Options {
    /// Returns the default settings.
    pub fn of(seed: u64) -> Self {
        Self { seed, mutation: None, chaos: CHAOS, pace: 1, trace: TRACE, scrambles_texts: false }
    }
}

/// Known errors that prove that the simulation finds them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mutation {
    /// An agent starts an instance before its claim is committed.
    StartBeforeClaim,
    /// An agent treats a report as committed when it is sent.
    AckOnSend,
    /// An agent records exit code 0 for an unknown end.
    GuessExit,
    /// An agent accepts an older generation.
    AcceptAnyGeneration,
    /// An agent loses its ledger with each crash and does not report this.
    NoLedger,
    /// The planner stops a ready instance without a replacement, and the state machine accepts this.
    StopBeforeReplacement,
    /// A rolling update creates two instances instead of one, and the state machine accepts this.
    TooManyAtOnce,
    /// A rolling update completes after its first ready instance.
    CompleteEarly,
    /// The leader never ends a rolling update.
    NeverEndRollout,
    /// The leader never ends a release.
    NeverEndRelease,
    /// The leader ignores dependencies.
    IgnoreDependencies,
    /// Autoscaling exceeds its limits, and the state machine accepts this.
    ScaleBeyondBounds,
    /// A disconnected agent ignores `stop_on_disconnect`.
    IgnoreDisconnect,
    /// The state machine creates a run without recording its scheduled time.
    ForgetScheduledTime,
    /// The leader records a scheduled time without creating its run.
    OmitRun,
    /// The leader never handles a scheduled time.
    IgnoreSchedule,
    /// The state machine forgets the nodes with the data of the slots.
    ForgetSlotHomes,
    /// A runtime creates missing storage again.
    RecreateMissingData,
    /// The control nodes never tell an agent which anonymous volumes it has to keep.
    KeepNoVolumes,
    /// An agent starts a new version that is on hold.
    IgnoreHold,
    /// An agent notices the end of a process only through its engine.
    WatchOnlyWithEngine,
    /// The leader never ends the grace period of an engine.
    NeverLoseRuntime,
    /// The leader ignores on which nodes starts have failed.
    IgnoreFailedStarts,
    /// The leader ignores full disks, and the starts that fail on them.
    IgnoreDiskPressure,
    /// The cluster registers each host with the identity of a node, and believes its ledger.
    AdmitEachHost,
}

/// The numbers of events in a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Committed entries.
    pub entries: u64,
    /// Started processes.
    pub starts: u64,
    pub elections: u64,
    /// Crashes of agents and hosts.
    pub crashes: u64,
    /// Lost nodes.
    pub lost: u64,
    /// Attempts of jobs after the first one.
    pub retries: u64,
    /// Jobs that exceeded their timeout.
    pub timeouts: u64,
    /// Completed rolling updates.
    pub updated: u64,
    /// Failed rolling updates.
    pub update_failed: u64,
    /// Changes by autoscaling.
    pub scaled: u64,
    /// Instances that stopped because of a drain.
    pub drained: u64,
    /// Instances that migrated because of a rebalance.
    pub moved: u64,
    /// Instances with `stop_on_disconnect` that were marked as lost.
    pub given_up: u64,
    /// Instances that their agent stopped because of `stop_on_disconnect`.
    pub cut_off: u64,
    /// Deployments that started after their dependencies were fulfilled.
    pub released: u64,
}

/// A broken invariant.
#[derive(Clone, Debug)]
pub struct Violation {
    /// The seed of the history.
    pub seed: u64,
    /// The broken invariant.
    pub what: String,
    /// The last events before the violation.
    pub trace: Vec<String>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.trace {
            writeln!(f, "  {line}")?;
        }
        write!(f, "seed {}: {}", self.seed, self.what)
    }
}

impl std::error::Error for Violation {}

/// An event in the queue.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    Client,
    Fault,
    EndDrains,
    AgentTurn(usize),
    AgentStarts(usize),
    Rejoin(usize),
    Prepared { node: usize, life: u64, instance: InstanceId },
    ProcessEnds { node: usize, instance: InstanceId },
    Repair(usize),
    Restore(usize),
    RemoveClone,
    ToControl { node: usize, session: u64, message: ToControl },
    ToAgent { node: usize, session: u64, message: ToAgent },
    Commit(Proposal),
    Answer(Proposal, ring_state::Reply),
    NoAnswer(Proposal),
    Elect,
    CatchUp { member: usize, revision: usize },
    Lead { term: u64 },
    Timers,
    Releases,
    Leases { term: u64 },
    Scale { term: u64 },
}

/// The simulated cluster.
pub(crate) struct Sim {
    pub(crate) options: Options,
    pub(crate) rng: Rng,
    pub(crate) now: i64,
    pub(crate) chaos: bool,
    /// The end of the faults.
    pub(crate) calm_at: i64,
    /// Leaders do not crash in this history. So operations happen that take longer than most leaderships.
    pub(crate) steady: bool,
    pub(crate) control: Control,
    pub(crate) agents: Vec<Agent>,
    pub(crate) hosts: Hosts,
    pub(crate) clients: Clients,
    pub(crate) checks: Checks,
    pub(crate) summary: Summary,
    pub(crate) jobs: Jobs,
    pub(crate) releases: Releases,
    pub(crate) broken: Broken,
    pub(crate) data: UserData,
    pub(crate) queue: BTreeMap<(i64, u64), Box<Event>>,
    sequence: u64,
    /// Records the events. A history without a violation does not need them.
    traced: bool,
    trace: VecDeque<String>,
}

/// Simulates one history.
///
/// # Errors
/// [`Violation`] if an invariant is broken.
pub fn run(options: Options) -> Result<Summary, Box<Violation>> {
    simulate(options, Sim::run_history).map(|sim| sim.summary)
}

/// Returns the cluster at the end of a history.
pub(crate) fn simulate(options: Options, history: impl Fn(&mut Sim) -> Result<(), String>) -> Result<Sim, Box<Violation>> {
    let mut sim = Sim::new(options, false);
    if history(&mut sim).is_ok() {
        return Ok(sim);
    }
    // The same seed gives the same history, this time with recorded events.
    let mut sim = Sim::new(options, options.trace > 0);
    match history(&mut sim) {
        Ok(()) => Ok(sim),
        Err(what) => Err(Box::new(Violation { seed: options.seed, what, trace: sim.trace.into_iter().collect() })),
    }
}

impl Sim {
    fn new(options: Options, traced: bool) -> Self {
        let mut rng = Rng::new(options.seed);
        let agents: Vec<_> = (0..NODES).map(|index| Agent::new(index, &mut rng)).collect();
        let mut sim = Self {
            options,
            steady: rng.chance(30),
            rng,
            now: 1_000_000,
            chaos: true,
            calm_at: 0,
            control: Control::new(),
            agents,
            hosts: Hosts::default(),
            clients: Clients::default(),
            checks: Checks::default(),
            summary: Summary::default(),
            jobs: Jobs::default(),
            releases: Releases::default(),
            broken: Broken::default(),
            data: UserData::default(),
            queue: BTreeMap::new(),
            sequence: 0,
            traced,
            trace: VecDeque::new(),
        };
        for index in 0..NODES {
            sim.enrol(index);
            sim.after(index as u64 * 7, Event::AgentTurn(index));
        }
        sim.after(1, Event::Elect);
        sim.after(20, Event::Client);
        sim.after(500, Event::Fault);
        sim
    }

    pub(crate) fn run_history(&mut self) -> Result<(), String> {
        let begun = self.now;
        self.advance(begun + self.options.chaos.0 as i64)?;
        self.end_chaos();
        self.wait_recovered()?;
        // Without faults, all migrations must succeed. A delayed drain would cordon its node again afterwards.
        let is_drain = |command: &Command| matches!(command, Command::UpdateNode(update) if update.drain.is_some());
        self.queue.retain(|_, event| !matches!(&**event, Event::Commit(late) | Event::NoAnswer(late) if is_drain(&late.command)));
        self.end_drains();
        self.wait_recovered()?;
        self.request_rebalance();
        self.wait_recovered()?;
        self.check_slot_recovery()?;
        self.wait_recovered()
    }

    pub(crate) fn wait_recovered(&mut self) -> Result<(), String> {
        let deadline = self.now + HEALING;
        loop {
            let next = self.now + 1000;
            self.advance(next)?;
            match self.find_unrecovered() {
                None => return Ok(()),
                Some(what) if self.now >= deadline => return Err(format!("did not recover: {what}")),
                Some(_) => self.start_blocked_slots_empty(),
            }
        }
    }

    pub(crate) fn advance(&mut self, until: i64) -> Result<(), String> {
        while let Some(entry) = self.queue.first_entry() {
            if entry.key().0 > until {
                break;
            }
            let ((at, _), event) = entry.remove_entry();
            self.now = at;
            self.handle_event(*event)?;
        }
        self.now = until;
        Ok(())
    }

    pub(crate) fn handle_event(&mut self, event: Event) -> Result<(), String> {
        match event {
            Event::Client => self.client_acts(),
            Event::EndDrains => self.end_drains(),
            Event::Fault => self.fault(),
            Event::AgentTurn(node) => self.run_agent(node)?,
            Event::AgentStarts(node) => self.agent_starts(node),
            Event::Rejoin(node) => self.rejoin(node),
            Event::Prepared { node, life, instance } => self.prepared(node, life, instance)?,
            Event::ProcessEnds { node, instance } => self.process_ends(node, instance),
            Event::Repair(node) => self.repair_host(node),
            Event::Restore(node) if self.chaos && self.is_registered(node) => self.restore_host(node),
            Event::Restore(_) => {}
            Event::RemoveClone => self.remove_clone(),
            Event::ToControl { node, session, message } => self.receive_from_agent(node, session, message),
            Event::ToAgent { node, session, message } => self.receive_from_control(node, session, message)?,
            Event::Commit(proposal) => self.commit(proposal)?,
            Event::Answer(proposal, reply) => self.answered(proposal, reply),
            Event::NoAnswer(proposal) => self.not_answered(proposal),
            Event::Elect => self.elect(),
            Event::CatchUp { member, revision } => self.catch_up(member, revision),
            Event::Lead { term } => self.plan_and_check(term)?,
            Event::Timers => self.check_timers()?,
            Event::Releases => self.continue_releases()?,
            Event::Leases { term } => self.check_leases(term),
            Event::Scale { term } => self.scale(term),
        }
        Ok(())
    }

    /// Schedules an event after `delay` milliseconds.
    pub(crate) fn after(&mut self, delay: u64, event: Event) {
        self.sequence += 1;
        self.queue.insert((self.now + delay as i64, self.sequence), Box::new(event));
    }

    pub(crate) fn record_event(&mut self, line: impl FnOnce() -> String) {
        if !self.traced {
            return;
        }
        if self.trace.len() >= self.options.trace {
            self.trace.pop_front();
        }
        let line = format!("{:>8} {}", self.now - 1_000_000, line());
        self.trace.push_back(line);
    }

    /// Returns true if this error is inserted.
    pub(crate) fn mutated(&self, mutation: Mutation) -> bool {
        self.options.mutation == Some(mutation)
    }
}
