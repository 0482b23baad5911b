//! Simulates the messages between agents and control nodes.

use std::collections::BTreeSet;

use ring_agent::Assignment;
use ring_state::{Command, Instance, InstanceReport, State};
use ring_types::{Epoch, InstanceId, InstanceState, NodeId, Revision};

use super::data::DESTINATION;
use super::run::{Event, Mutation, Sim};

/// A message to a control node.
#[derive(Clone, Debug)]
pub(crate) enum ToControl {
    /// The registration at the start of a session, or after a change of the host.
    Register(Box<Command>),
    Heartbeat {
        sent: i64,
    },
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
        kept_volumes: BTreeSet<String>,
    },
    Claimed {
        instance: InstanceId,
        /// None if the claim is rejected.
        grant: Option<Grant>,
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

/// The data that a claimed instance must find on its host.
#[derive(Clone, Debug, Default)]
pub(crate) struct Grant {
    pub(crate) slot_volume: Option<String>,
    /// An earlier instance has used the named volume or the host folder.
    pub(crate) is_used: bool,
}

impl Sim {
    /// Returns the message with these assignments. Without `removed`, they are complete.
    pub(crate) fn assignments(
        &self,
        view: &State,
        node: NodeId,
        assignments: Vec<Assignment>,
        removed: Option<Vec<InstanceId>>,
    ) -> ToAgent {
        let kept = view.kept_volumes(node).into_iter().filter(|_| !self.mutated(Mutation::KeepNoVolumes));
        ToAgent::Assignments {
            revision: view.revision(),
            complete: removed.is_none(),
            held: held(view, &assignments),
            assignments,
            removed: removed.unwrap_or_default(),
            kept_volumes: kept.map(str::to_owned).collect(),
        }
    }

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
fn held(view: &State, assignments: &[Assignment]) -> BTreeSet<InstanceId> {
    let all = assignments.iter().map(|assignment| assignment.instance);
    all.filter(|id| view.instance(*id).is_some_and(|instance| instance.hold)).collect()
}

/// Returns the data of a claim. None if the instance has been deleted since then.
pub(crate) fn grant(view: &State, instance: InstanceId) -> Option<Grant> {
    let instance = view.instance(instance)?;
    let deployment = view.deployment(instance.deployment)?;
    let has_used_volume = view.local_volumes(deployment).any(|volume| volume.used);
    Some(Grant {
        slot_volume: view.volume_home(deployment, instance.slot).and_then(|home| home.volumes.get(DESTINATION).cloned()),
        is_used: has_used_volume || view.folder_home(deployment, instance.slot).is_some_and(|home| home.used),
    })
}

/// Returns the assignment of an instance.
pub(crate) fn assignment(view: &State, instance: &Instance) -> Option<Assignment> {
    let deployment = view.deployment(instance.deployment)?;
    Some(Assignment {
        exact_image: false,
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
        host_suffix: instance.host_suffix,
        // The model of a runtime has no files outside of volumes.
        holds_files: false,
        file_sources: Vec::new(),
    })
}
