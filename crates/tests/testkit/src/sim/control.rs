//! Simulates the control nodes: one log, followers with different delays, and the sessions of agents.

mod leader;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_planner::{Heartbeat, IdSource, LossSuppression, PlanTime};
use ring_state::{Command, EnrolNode, Entry, Instance, Reply, RowKey, State};
use ring_types::{DeploymentId, Epoch, InstanceId, Name, NodeId, NodeStatus, RequestId, Revision, Timestamp};

use super::network::{ToAgent, ToControl, assignment, grant};
use super::rng::Rng;
use super::run::{Event, Sim};

const MEMBERS: usize = 3;
/// Old states are deleted in steps of this number.
const CLEANUP_INTERVAL: usize = 1000;

/// The sender of a proposal, who gets the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    Client,
    Session(u64),
    Planner { term: u64 },
    Nobody,
}

/// A command for the log.
#[derive(Clone, Debug)]
pub(crate) struct Proposal {
    pub(crate) origin: Origin,
    pub(crate) request: RequestId,
    pub(crate) command: Command,
}

/// A control node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Member {
    pub(crate) applied: usize,
    /// The control node applies no entries before this time.
    stalled_until: i64,
}

/// An agent session on a control node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session {
    node: usize,
    member: usize,
    epoch: Option<Epoch>,
    pushed: usize,
    pub(crate) last_delivery: i64,
}

/// The memory of a leader.
struct LeaderState {
    seen: usize,
    dirty: BTreeSet<DeploymentId>,
    timers: BTreeMap<DeploymentId, Timestamp>,
    in_flight: bool,
}

/// All control nodes.
pub(crate) struct Control {
    /// The state after each entry.
    states: Vec<State>,
    /// The number of deleted states at the start of the list.
    forgotten: usize,
    /// The changed rows of each entry.
    changes: Vec<Vec<RowKey>>,
    pub(crate) members: Vec<Member>,
    pub(crate) leader: Option<usize>,
    pub(crate) term: u64,
    leader_since: Timestamp,
    suppression: LossSuppression,
    /// The start of the leadership for decisions. It is never before the time of the last entry.
    leading_since: Timestamp,
    /// The clock error of the leader.
    pub(crate) skew: i64,
    heartbeats: BTreeMap<NodeId, Heartbeat>,
    driver: Option<LeaderState>,
    pub(crate) sessions: BTreeMap<u64, Session>,
    next_session: u64,
}

pub(super) struct Ids<'r>(pub(super) &'r mut Rng);

impl IdSource for Ids<'_> {
    fn instance(&mut self) -> InstanceId {
        InstanceId(self.0.uuid())
    }
}

impl Control {
    pub(crate) fn new() -> Self {
        Self {
            states: vec![State::default()],
            forgotten: 0,
            changes: vec![Vec::new()],
            members: vec![Member { applied: 0, stalled_until: 0 }; MEMBERS],
            leader: None,
            term: 0,
            leader_since: Timestamp(0),
            suppression: LossSuppression::default(),
            leading_since: Timestamp(0),
            skew: 0,
            heartbeats: BTreeMap::new(),
            driver: None,
            sessions: BTreeMap::new(),
            next_session: 0,
        }
    }

    /// Returns the state after the last committed entry.
    pub(crate) fn tip(&self) -> &State {
        &self.states[self.states.len() - 1]
    }

    /// Returns the times of the leader at this time of the simulation, if there is a leader.
    pub(crate) fn plan_time(&self, now: i64) -> Option<PlanTime> {
        let now = Timestamp(now + self.skew).max(self.tip().clock());
        self.leader.map(|_| PlanTime::new(now, self.leading_since))
    }

    pub(crate) fn new_session(&mut self, node: usize, member: usize) -> u64 {
        self.next_session += 1;
        let session = Session { node, member, epoch: None, pushed: 0, last_delivery: 0 };
        self.sessions.insert(self.next_session, session);
        self.next_session
    }

    /// Ends all agent sessions of a restarted control node.
    pub(crate) fn close_sessions(&mut self, member: usize) {
        self.sessions.retain(|_, session| session.member != member);
    }

    /// Deletes states that are not needed anymore. A simulated day has half a million states.
    fn drop_old_states(&mut self) {
        if !self.states.len().is_multiple_of(CLEANUP_INTERVAL) {
            return;
        }
        let members = self.members.iter().map(|member| member.applied);
        let sessions = self.sessions.values().map(|session| session.pushed);
        let driver = self.driver.iter().map(|driver| driver.seen);
        let needed = members.chain(sessions).chain(driver).min().unwrap_or(0);
        for old in self.forgotten..needed.saturating_sub(1) {
            self.states[old] = State::default();
            self.changes[old].clear();
            self.changes[old].shrink_to_fit();
        }
        self.forgotten = self.forgotten.max(needed.saturating_sub(1));
    }

    /// Returns true if the leader has no work left.
    pub(crate) fn is_idle(&self) -> bool {
        self.driver.as_ref().is_some_and(|driver| !driver.in_flight && driver.dirty.is_empty())
    }
}

impl Sim {
    /// A scenario reads the results of its first commands, so they must not wait for an election.
    pub(crate) fn wait_for_leader(&mut self) -> Result<(), String> {
        while self.control.leader.is_none() {
            self.advance(self.now + 200)?;
        }
        Ok(())
    }

    pub(crate) fn enrol(&mut self, node: usize) {
        let agent = &self.agents[node];
        let Ok(name) = Name::new(&agent.name) else { return };
        let enrol = EnrolNode { token: None, node: agent.node, name, member: None, labels: BTreeMap::new() };
        self.propose(Origin::Nobody, RequestId::NONE, Command::EnrolNode(enrol));
    }

    /// Sends a command to the log. The command can be lost, delayed or repeated, and the reply can be lost.
    pub(crate) fn propose(&mut self, origin: Origin, request: RequestId, command: Command) {
        let proposal = Proposal { origin, request, command };
        let setup = matches!(proposal.command, Command::EnrolNode(_));
        let fate = if self.chaos && !setup { self.rng.range(0, 100) } else { 100 };
        match fate {
            0..4 => {
                let delay = self.rng.range(50, 3000);
                self.after(delay, Event::NoAnswer(proposal));
            }
            4..8 => {
                let delay = self.rng.range(100, 15_000);
                self.after(delay, Event::Commit(proposal));
            }
            8..12 => {
                let (delay, again) = (self.rng.range(1, 20), self.rng.range(1, 6000));
                let twin = Proposal { origin: Origin::Nobody, ..proposal.clone() };
                self.after(delay, Event::Commit(proposal));
                self.after(again, Event::Commit(twin));
            }
            _ => {
                let delay = self.rng.range(1, 20);
                self.after(delay, Event::Commit(proposal));
            }
        }
    }

    /// Adds a command to the log if there is a leader.
    pub(crate) fn commit(&mut self, proposal: Proposal) -> Result<(), String> {
        let Some(leader) = self.control.leader else {
            let gives_up = self.chaos && self.rng.chance(10);
            let event = if gives_up { Event::NoAnswer(proposal) } else { Event::Commit(proposal) };
            self.after(100, event);
            return Ok(());
        };
        let before = self.control.tip().clone();
        let mut state = before.clone();
        let index = Revision(self.control.states.len() as u64);
        let at = Timestamp(self.now + self.control.skew);
        let mut entry = Entry { at, request: proposal.request, command: proposal.command.clone() };
        if self.options.scrambles_texts {
            super::texts::scramble(&mut entry.command);
        }
        let applied = state.apply(index, &entry);
        self.summary.entries += 1;
        self.record_event(|| format!("entry {index} {:?} -> {:?}", proposal.command, applied.reply));
        let mut keys: Vec<_> = applied.rows;
        self.corrupt_state(&mut state, &proposal.command, &mut keys);
        let planned = matches!(proposal.command, Command::Plan { .. });
        self.track_registration(&proposal.command);
        self.track_data(&proposal.command, &applied.reply, (&before, &state), &keys);
        self.check_commit(&before, &state, &keys, planned)?;
        let lost = |node: &&Arc<ring_state::Node>| node.status == NodeStatus::Lost;
        self.summary.lost += state.nodes().filter(lost).count().saturating_sub(before.nodes().filter(lost).count()) as u64;
        self.control.states.push(state);
        self.control.changes.push(keys);
        self.control.drop_old_states();
        self.followers_apply(leader, index.0 as usize);
        let (term, answers) = (self.control.term, !(self.chaos && self.rng.chance(4)));
        self.after(1, Event::Lead { term });
        let delay = self.rng.range(1, 10);
        self.after(delay, if answers { Event::Answer(proposal, applied.reply) } else { Event::NoAnswer(proposal) });
        Ok(())
    }

    fn followers_apply(&mut self, leader: usize, revision: usize) {
        for member in 0..MEMBERS {
            let delay = if member == leader { 0 } else { self.rng.range(1, 30) };
            let stalls = self.chaos && self.rng.range(0, 200) == 0;
            let until = self.now + if stalls { self.rng.range(500, 8000) as i64 } else { 0 };
            let there = &mut self.control.members[member];
            there.stalled_until = if member == leader { 0 } else { there.stalled_until.max(until) };
            let delay = delay.max((there.stalled_until - self.now).max(0) as u64);
            self.after(delay, Event::CatchUp { member, revision });
        }
    }

    pub(crate) fn catch_up(&mut self, member: usize, revision: usize) {
        let there = &mut self.control.members[member];
        if revision <= there.applied {
            return;
        }
        there.applied = revision;
        let sessions: Vec<_> = self.control.sessions.iter().filter(|(_, s)| s.member == member).map(|(id, _)| *id).collect();
        for session in sessions {
            self.push(session);
        }
    }

    /// Sends the changed assignments to an agent.
    fn push(&mut self, id: u64) {
        let control = &self.control;
        let Some(session) = control.sessions.get(&id).copied() else { return };
        let Some(epoch) = session.epoch else { return };
        let to = control.members[session.member].applied;
        let (old, new) = (&control.states[session.pushed], &control.states[to]);
        let node = self.agents[session.node].node;
        // The agent has registered again with another session.
        if new.node(node).is_none_or(|node| node.epoch > epoch) {
            self.control.sessions.remove(&id);
            self.send_goodbye(session.node, id);
            return;
        }
        let keys: BTreeSet<_> = control.changes[(session.pushed + 1).min(to + 1)..=to].iter().flatten().collect();
        let (mut assignments, mut removed) = (Vec::new(), Vec::new());
        for key in keys {
            let RowKey::Instance(instance) = key else { continue };
            let mine = |instance: &&Arc<Instance>| instance.node == node;
            match new.instance(*instance).filter(mine) {
                Some(now) => assignments.extend(assignment(new, now)),
                None if old.instance(*instance).as_ref().is_some_and(mine) => removed.push(*instance),
                None => {}
            }
        }
        let has_news = !assignments.is_empty() || !removed.is_empty() || old.kept_volumes(node) != new.kept_volumes(node);
        let message = has_news.then(|| self.assignments(new, node, assignments, Some(removed)));
        if let Some(session) = self.control.sessions.get_mut(&id) {
            session.pushed = to;
        }
        if let Some(message) = message {
            self.send_down(session.node, id, message);
        }
    }

    fn send_goodbye(&mut self, node: usize, session: u64) {
        self.after(1, Event::ToAgent { node, session, message: ToAgent::Goodbye });
    }

    /// Processes a message from an agent.
    pub(crate) fn receive_from_agent(&mut self, node: usize, id: u64, message: ToControl) {
        let Some(session) = self.control.sessions.get(&id).copied() else { return };
        if self.agents[node].cut_off {
            return;
        }
        let from = self.agents[node].node;
        match message {
            ToControl::Register(command) => self.propose(Origin::Session(id), RequestId::NONE, *command),
            ToControl::Heartbeat { sent } => {
                if let Some(epoch) = session.epoch {
                    let last_heard = Timestamp(self.now + self.control.skew);
                    self.control.heartbeats.insert(from, Heartbeat { epoch, received_at: last_heard });
                    self.send_down(node, id, ToAgent::Beat { sent });
                }
            }
            ToControl::Claim(instances) => {
                if let Some(epoch) = session.epoch {
                    self.propose(Origin::Session(id), RequestId::NONE, Command::Claim { node: from, epoch, instances });
                }
            }
            ToControl::Report(reports) => {
                self.propose(Origin::Session(id), RequestId::NONE, Command::Report { node: from, epoch: session.epoch, reports });
            }
        }
    }

    pub(crate) fn answered(&mut self, proposal: Proposal, reply: Reply) {
        match proposal.origin {
            Origin::Nobody | Origin::Client => {}
            Origin::Planner { term } => {
                if matches!(reply, Reply::Planned { skipped: 1.. }) {
                    self.plan_again(&proposal.command);
                }
                self.finish_plan(term);
            }
            Origin::Session(id) => self.reply_to_agent(id, proposal.command, reply),
        }
    }

    pub(crate) fn not_answered(&mut self, proposal: Proposal) {
        match proposal.origin {
            Origin::Planner { term } => {
                self.plan_again(&proposal.command);
                self.finish_plan(term);
            }
            // A repeated request has the same id.
            Origin::Client => self.propose(Origin::Client, proposal.request, proposal.command),
            Origin::Session(_) | Origin::Nobody => {}
        }
    }

    fn reply_to_agent(&mut self, id: u64, command: Command, reply: Reply) {
        let Some(session) = self.control.sessions.get(&id).copied() else { return };
        let node = session.node;
        match (command, reply) {
            (command, Reply::Epoch(epoch)) if session.epoch.is_none() => {
                // The state of this control node can be old, but it must contain the registration of this session.
                let applied = self.control.members[session.member].applied;
                if self.control.states[applied].node(self.agents[node].node).is_none_or(|known| known.epoch < epoch) {
                    let proposal = Proposal { origin: Origin::Session(id), request: RequestId::NONE, command };
                    self.after(20, Event::Answer(proposal, Reply::Epoch(epoch)));
                    return;
                }
                if let Some(session) = self.control.sessions.get_mut(&id) {
                    (session.epoch, session.pushed) = (Some(epoch), applied);
                }
                let (me, view) = (self.agents[node].node, &self.control.states[applied]);
                let assignments: Vec<_> = view.instances_on(me).filter_map(|instance| assignment(view, instance)).collect();
                let message = self.assignments(view, me, assignments, None);
                self.send_down(node, id, ToAgent::Welcome { epoch });
                self.send_down(node, id, message);
            }
            (Command::Claim { .. }, Reply::Claims(outcomes)) => {
                for outcome in outcomes {
                    let grant = grant(self.control.tip(), outcome.instance).filter(|_| outcome.granted);
                    self.send_down(node, id, ToAgent::Claimed { instance: outcome.instance, grant });
                }
            }
            (Command::Report { reports, .. }, Reply::Done) => {
                for report in reports {
                    self.send_down(node, id, ToAgent::Committed { instance: report.instance, state: report.state });
                }
            }
            _ => {}
        }
    }
}
