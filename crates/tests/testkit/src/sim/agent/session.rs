//! Simulates the session of an agent.

use std::collections::BTreeSet;

use ring_agent::{Assignment, Claim, Desired};
use ring_types::{Epoch, Goal, InstanceId, InstanceState, Revision, Span};

use super::super::network::{ToAgent, ToControl};
use super::super::run::{Mutation, Sim};

/// The time after which unacknowledged messages are sent again.
const RESEND: i64 = 1500;
/// The time without messages after which the agent ends the session.
const SILENCE: i64 = 3000;

/// Instances that are not assigned to the node anymore.
enum Unassigned {
    AllBut(BTreeSet<InstanceId>),
    These(Vec<InstanceId>),
}

impl Sim {
    pub(super) fn update_session(&mut self, node: usize) {
        let (now, agent) = (self.now, &mut self.agents[node]);
        if agent.session.is_some() && now - agent.heard_at > SILENCE {
            agent.end_session();
        }
        if agent.session.is_none() {
            if !agent.cut_off {
                agent.heard_at = now;
                let member = self.rng.range(0, self.control.members.len() as u64) as usize;
                let session = self.control.new_session(node, member);
                self.agents[node].session = Some(session);
                self.send_up(node, session, ToControl::Register(Box::new(self.registration(node))));
            }
            return;
        }
        let beats = agent.welcomed.is_some() && now - agent.heartbeat_at >= 1000;
        if let Some(session) = agent.session.filter(|_| beats) {
            agent.heartbeat_at = now;
            self.send_up(node, session, ToControl::Heartbeat { sent: now });
            let agent = &self.agents[node];
            if self.control.tip().node(agent.node).is_some_and(|known| known.info != agent.machine.info()) {
                self.send_up(node, session, ToControl::Register(Box::new(self.registration(node))));
            }
        }
    }

    /// Sends all claims and reports. Recently sent ones are repeated only with `again`.
    pub(super) fn send_pending(&mut self, node: usize, again: bool) {
        let agent = &mut self.agents[node];
        let (Some(session), Some(_)) = (agent.session, agent.welcomed) else { return };
        let claims: Vec<_> =
            agent.known.iter().filter(|(_, k)| k.volatile.claim == Claim::Requested).map(|(id, _)| *id).collect();
        let reports: Vec<_> = agent.reports.values().cloned().collect();
        if (claims.is_empty() && reports.is_empty()) || (!again && self.now - agent.sent_at < RESEND) {
            return;
        }
        agent.sent_at = self.now;
        if !claims.is_empty() {
            self.send_up(node, session, ToControl::Claim(claims));
        }
        if !reports.is_empty() {
            if self.mutated(Mutation::AckOnSend) {
                let agent = &mut self.agents[node];
                for (instance, report) in std::mem::take(&mut agent.reports) {
                    if let Some(known) = agent.known.get_mut(&instance) {
                        known.volatile.committed_state = Some(report.state);
                    }
                }
            }
            self.send_up(node, session, ToControl::Report(reports));
        }
    }

    /// Processes a message from the control node.
    pub(crate) fn receive_from_control(&mut self, node: usize, session: u64, message: ToAgent) -> Result<(), String> {
        let agent = &mut self.agents[node];
        if !agent.up || agent.session != Some(session) {
            return Ok(());
        }
        if agent.cut_off {
            agent.end_session();
            return Ok(());
        }
        self.agents[node].heard_at = self.now;
        match message {
            ToAgent::Welcome { epoch } => self.welcomed(node, epoch),
            ToAgent::Beat { sent } => {
                let agent = &mut self.agents[node];
                agent.acknowledged_at = agent.acknowledged_at.max(sent);
                return Ok(());
            }
            ToAgent::Goodbye => self.agents[node].end_session(),
            ToAgent::Claimed { instance, grant } => {
                let until = Span(self.now as u64 + 500);
                if let Some(known) = self.agents[node].known.get_mut(&instance).filter(|k| k.volatile.claim == Claim::Requested) {
                    known.volatile.claim = if grant.is_some() { Claim::Granted } else { Claim::Rejected(until) };
                    known.grant = grant.unwrap_or_default();
                }
            }
            ToAgent::Committed { instance, state } => {
                let agent = &mut self.agents[node];
                if agent.reports.get(&instance).is_some_and(|report| report.state <= state) {
                    agent.reports.remove(&instance);
                }
                if let Some(known) = agent.known.get_mut(&instance) {
                    known.volatile.committed_state = known.volatile.committed_state.max(Some(state));
                }
            }
            ToAgent::Assignments { revision, complete, assignments, held, removed, kept_volumes } => {
                let agent = &mut self.agents[node];
                agent.kept_volumes = (revision >= agent.kept_revision).then_some(kept_volumes);
                agent.kept_revision = agent.kept_revision.max(revision);
                for assignment in assignments.iter().cloned() {
                    let hold = held.contains(&assignment.instance);
                    self.receive_assignment(node, assignment, hold)?;
                }
                let named = assignments.iter().map(|assignment| assignment.instance).collect();
                self.unassign(node, revision, if complete { Unassigned::AllBut(named) } else { Unassigned::These(removed) });
            }
        }
        self.wake_agent(node);
        Ok(())
    }

    fn welcomed(&mut self, node: usize, epoch: Epoch) {
        let agent = &mut self.agents[node];
        let other = agent.last_epoch.replace(epoch).is_some_and(|before| before != epoch);
        agent.welcomed = Some(epoch);
        for known in agent.known.values_mut() {
            match known.volatile.claim {
                Claim::Rejected(_) => known.volatile.claim = Claim::None,
                Claim::Granted | Claim::Unusable(_) if other => known.volatile.claim = Claim::None,
                _ => {}
            }
        }
        self.send_pending(node, true);
    }

    /// Marks instances without an assignment for removal.
    fn unassign(&mut self, node: usize, revision: Revision, which: Unassigned) {
        let agent = &mut self.agents[node];
        let gone: Vec<_> = match which {
            Unassigned::AllBut(named) => agent.known.keys().filter(|instance| !named.contains(instance)).copied().collect(),
            Unassigned::These(removed) => removed,
        };
        for instance in gone {
            let Some(known) = agent.known.get_mut(&instance) else { continue };
            if known.revision.is_none_or(|first| revision >= first) {
                known.desired = Desired::Unassigned;
            }
        }
    }

    fn receive_assignment(&mut self, node: usize, assignment: Assignment, hold: bool) -> Result<(), String> {
        let believes = self.mutated(Mutation::AcceptAnyGeneration);
        let (instance, revision, now) = (assignment.instance, assignment.revision, self.now);
        let agent = &mut self.agents[node];
        if !agent.known.contains_key(&instance) && assignment.state == InstanceState::Removed {
            return Ok(());
        }
        let known = agent.known.entry(instance).or_default();
        let before = match &known.desired {
            Desired::Assigned(before) => before.generation.max(known.recorded.unwrap_or_default()),
            _ => known.recorded.unwrap_or_default(),
        };
        let accepted =
            if believes { Ok(Desired::Assigned(assignment)) } else { known.desired.accept(known.recorded, assignment) };
        if let Ok(desired) = accepted {
            if let Desired::Assigned(heard) = &desired
                && heard.generation < before
            {
                return Err(format!(
                    "node {node} accepts an older generation of {instance}: {} after {before}",
                    heard.generation
                ));
            }
            known.revision.get_or_insert(revision);
            if matches!(&desired, Desired::Assigned(heard) if heard.goal > Goal::Run) {
                known.volatile.stop_requested_at.get_or_insert(Span(now as u64));
            }
            known.desired = desired;
            known.hold = hold;
        }
        Ok(())
    }
}
