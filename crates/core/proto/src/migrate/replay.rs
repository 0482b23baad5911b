//! Applies the tail of an older log under the current rules.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use ring_state::{Action, Command, HostCommand, Node, Reply, Row, State};
use ring_types::{DataFormat, InstanceId, NodeId, NodeStatus, Revision};

use super::steps::{self, Replayed};
use super::{MigrateError, check_known, old_entry};

/// The real format of each agent. The old program placed instances on nodes that the current rules see as paused, so the state
/// shows the current format for all nodes until the end of the replay.
pub(super) type AgentFormats = BTreeMap<NodeId, DataFormat>;

pub(super) struct Replay {
    state: State,
    /// The format of the next entry.
    format: DataFormat,
    agents: AgentFormats,
    /// The instances of plans that the current rules have not created.
    skipped: BTreeSet<InstanceId>,
    refused: Vec<(Revision, String)>,
}

impl Replay {
    pub(super) fn new(mut state: State, format: DataFormat) -> Self {
        let mut agents = AgentFormats::new();
        if format < DataFormat::CURRENT {
            for node in state.nodes().cloned().collect::<Vec<_>>() {
                agents.insert(node.id, node.info.format);
                set_format(&mut state, &node, DataFormat::CURRENT);
            }
        }
        Self { state, format, agents, skipped: BTreeSet::new(), refused: Vec::new() }
    }

    pub(super) fn apply(&mut self, revision: Revision, bytes: &[u8]) -> Result<(), MigrateError> {
        let (mut entry, next) =
            old_entry::decode(bytes, self.format).map_err(|source| MigrateError::Entry { revision, source })?;
        check_known(next)?;
        let registered = if self.format < DataFormat::CURRENT { hide_format(&mut entry.command) } else { None };
        let before = self.state.clone();
        let applied = self.state.apply(revision, &entry);
        if applied.revision != revision {
            // A repeated request has changed nothing.
            return Ok(());
        }
        if let Reply::Refused(refusal) = &applied.reply {
            self.refused.push((revision, refusal.to_string()));
            return Ok(());
        }
        self.agents.extend(registered);
        let replayed = Replayed { before: &before, entry: &entry, applied: &applied, agents: &self.agents };
        for step in steps::since(self.format) {
            (step.replayed)(&replayed, &mut self.state);
        }
        self.follow_instances(revision, entry.command.without_audit());
        self.raise_to(next);
        Ok(())
    }

    /// Returns the state in the current format, and the refused entries.
    pub(super) fn finish(mut self) -> (State, Vec<(Revision, String)>) {
        self.raise_to(DataFormat::CURRENT);
        for (id, format) in self.agents {
            // A joining node has no agent yet.
            if let Some(node) = self.state.node(id).filter(|node| node.status != NodeStatus::Joining).cloned() {
                set_format(&mut self.state, &node, format);
            }
        }
        (self.state, self.refused)
    }

    fn raise_to(&mut self, format: DataFormat) {
        for step in steps::between(self.format, format) {
            (step.state)(&mut self.state);
        }
        self.format = format;
    }

    /// Outdated actions of a plan are skipped without a refusal. A later claim proves that the old rules did not skip one.
    fn follow_instances(&mut self, revision: Revision, command: &Command) {
        match command {
            Command::Plan { actions } => {
                for action in actions {
                    if let Action::CreateInstance { id, .. } = action
                        && self.state.instance(*id).is_none()
                    {
                        self.skipped.insert(*id);
                    }
                }
            }
            Command::Claim { instances, .. } => {
                for id in instances.iter().filter(|id| self.skipped.contains(id)) {
                    self.refused
                        .push((revision, format!("instance {id} may have started, but the current rules do not place it")));
                }
            }
            _ => {}
        }
    }
}

/// Gives a registration the current format. Returns its node and its real format.
fn hide_format(command: &mut Command) -> Option<(NodeId, DataFormat)> {
    let (node, info) = match command {
        Command::Audited(audited) => return hide_format(&mut audited.command),
        Command::RegisterNode { node, info, .. } => (*node, info),
        Command::Host(HostCommand::Register(registration)) => (registration.node, &mut registration.info),
        _ => return None,
    };
    Some((node, mem::replace(&mut info.format, DataFormat::CURRENT)))
}

fn set_format(state: &mut State, node: &Node, format: DataFormat) {
    let mut changed = node.clone();
    changed.info.format = format;
    state.put_migrated(Row::Node(Arc::new(changed)));
}
