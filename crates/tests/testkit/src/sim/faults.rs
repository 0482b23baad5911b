//! Causes random faults.

use super::network::ToAgent;
use super::run::{Event, NODES, Sim};

/// The time after which no request of a client is in progress.
const LATE: u64 = 30_000;

impl Sim {
    pub(crate) fn fault(&mut self) {
        if !self.chaos {
            return;
        }
        let pause = self.rng.range(200, 3500) * self.options.pace;
        self.after(pause, Event::Fault);
        let node = self.rng.range(0, NODES as u64) as usize;
        if self.broken.is_enabled && self.rng.chance(60) {
            self.host_fault(node);
            return;
        }
        match self.rng.range(0, 100) {
            0..25 => self.crash_agent(node),
            25..32 => self.crash_host(node),
            32..62 => self.disconnect(node),
            62..85 => self.crash_leader(),
            85..90 => self.some_container_vanishes(node),
            90..92 => {
                if self.agents[node].up {
                    self.ledger_is_lost(node);
                    self.agent_back(node);
                }
            }
            _ => self.end_agent_session(node),
        }
    }

    pub(crate) fn agent_back(&mut self, node: usize) {
        let longest = if self.rng.chance(20) { 40_000 } else { 4000 };
        let delay = self.rng.range(1, longest);
        self.after(delay, Event::AgentStarts(node));
    }

    fn crash_agent(&mut self, node: usize) {
        if self.agents[node].up {
            self.agent_crashes(node);
            self.agent_back(node);
        }
    }

    fn crash_host(&mut self, node: usize) {
        if self.agents[node].up {
            self.host_crashes(node);
            self.agent_back(node);
        }
    }

    fn disconnect(&mut self, node: usize) {
        if self.agents[node].cut_off {
            return;
        }
        self.agents[node].cut_off = true;
        let longest = if self.steady { 60_000 } else { 40_000 };
        let delay = if self.rng.chance(40) { self.rng.range(50, longest) } else { self.rng.range(50, 6000) };
        self.record_event(|| format!("node {node} is disconnected for {delay} ms"));
        self.after(delay, Event::Rejoin(node));
    }

    /// Crashes the leader, which ends its agent sessions.
    fn crash_leader(&mut self) {
        if self.steady {
            return;
        }
        let Some(leader) = self.control.leader.take() else { return };
        self.record_event(|| format!("member {leader}, the leader, crashes"));
        self.control.close_sessions(leader);
        let delay = self.rng.range(100, 5000);
        self.after(delay, Event::Elect);
    }

    fn end_agent_session(&mut self, node: usize) {
        if let Some(session) = self.agents[node].session {
            self.after(0, Event::ToAgent { node, session, message: ToAgent::Goodbye });
        }
    }

    fn some_container_vanishes(&mut self, node: usize) {
        let all: Vec<_> = self.agents[node].runtime.keys().copied().collect();
        if let Some(instance) = self.rng.pick(&all).copied() {
            self.remove_container(node, instance);
        }
    }

    /// Returns true if no message has been lost or late since this time.
    pub(crate) fn is_calm_since(&self, time: i64) -> bool {
        !self.chaos && time > self.calm_at + LATE as i64
    }

    /// Ends all faults and starts all stopped processes.
    pub(crate) fn end_chaos(&mut self) {
        (self.chaos, self.calm_at) = (false, self.now);
        self.remove_clone();
        self.record_event(|| "all faults have ended".to_owned());
        for node in 0..NODES {
            self.repair_host(node);
            self.agent_starts(node);
            self.rejoin(node);
        }
        if self.control.leader.is_none() {
            self.after(0, Event::Elect);
        }
        // Requests of clients can still start a drain before this time.
        self.after(LATE, Event::EndDrains);
    }
}
