//! Simulates the messages between agents and control nodes.

use std::collections::BTreeSet;

use ring_agent::Assignment;
use ring_state::{Instance, InstanceReport, State};
use ring_types::{Epoch, InstanceId, InstanceState, RequestId, Revision};

use super::run::{Event, Sim};

/// A message to a control node.
#[derive(Clone, Debug)]
pub(crate) enum ToControl {
    Hello { boot: RequestId },
    Heartbeat { sent: i64 },
    Claim(Vec<InstanceId>),
    Report(Vec<InstanceReport>),
}

/// A message to an agent.
#[derive(Clone, Debug)]
pub(crate) enum ToAgent {
    Welcome {
        epoch: Epoch,
    },
    Assignments {
        revision: Revision,
        complete: bool,
        assignments: Vec<Assignment>,
        /// The assignments on hold.
        held: BTreeSet<InstanceId>,
        removed: Vec<InstanceId>,
    },
    Claimed {
        instance: InstanceId,
        granted: bool,
    },
    Committed {
        instance: InstanceId,
        state: InstanceState,
    },
    Beat {
        sent: i64,
    },
    Goodbye,
}

impl Sim {
    /// Sends a message to a control node. It can be lost, repeated, delayed or reordered.
    pub(crate) fn send_up(&mut self, node: usize, session: u64, message: ToControl) {
        if self.agents[node].cut_off {
            return;
        }
        let copies = if self.chaos { [1, 1, 1, 1, 1, 1, 1, 1, 0, 2][self.rng.range(0, 10) as usize] } else { 1 };
        for _ in 0..copies {
            let delay = if self.chaos && self.rng.chance(5) { self.rng.range(100, 8000) } else { self.rng.range(1, 15) };
            self.after(delay, Event::ToControl { node, session, message: message.clone() });
        }
    }

    /// Sends a message to an agent. The messages of a session arrive in order, or the session ends.
    pub(crate) fn send_down(&mut self, node: usize, session: u64, message: ToAgent) {
        if self.agents[node].cut_off {
            self.control.sessions.remove(&session);
            return;
        }
        if self.chaos && self.rng.chance(1) {
            self.after(0, Event::ToAgent { node, session, message: ToAgent::Goodbye });
            return;
        }
        let Some(record) = self.control.sessions.get_mut(&session) else { return };
        let delay = self.rng.range(1, 15);
        let at = (self.now + delay as i64).max(record.last_delivery);
        record.last_delivery = at;
        let delay = (at - self.now) as u64;
        self.after(delay, Event::ToAgent { node, session, message });
    }
}

/// Returns the assigned instances on hold.
pub(crate) fn held(view: &State, assignments: &[Assignment]) -> BTreeSet<InstanceId> {
    let all = assignments.iter().map(|assignment| assignment.instance);
    all.filter(|id| view.instance(*id).is_some_and(|instance| instance.hold)).collect()
}

/// Returns the assignment of an instance.
pub(crate) fn assignment(view: &State, instance: &Instance) -> Option<Assignment> {
    let deployment = view.deployment(instance.deployment)?;
    Some(Assignment {
        instance: instance.id,
        deployment: deployment.id,
        generation: instance.generation,
        revision: view.revision(),
        spec: deployment.spec.clone(),
        goal: instance.goal,
        state: instance.state,
        shutdown_delay: instance.shutdown_delay(&deployment.spec),
        image_digest: None,
        // The simulation sends this value separately, see [`held`].
        hold: false,
        slot: instance.slot,
        gpus: instance.gpus.clone(),
        network_address: instance.network_address,
    })
}
