//! Incarnations of a cluster. A new one starts after a restore from a snapshot, or after a recovery from permanent quorum loss.

use ring_types::{ClusterIncarnation, MemberId, Name, NodeId, Timestamp};

use crate::{Command, Deployment, HostCommand, MemberState, State};

/// Distance between the member ids of two incarnations. The previous incarnation may have assigned ids that this state does not
/// contain. So a new one continues after the next multiple.
pub const MEMBER_ID_STEP: u64 = 1_000;

/// Data for the first log entry of a new incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewIncarnation {
    /// The new incarnation. Its number is higher than the current one.
    pub generation: ClusterIncarnation,
    /// The control node that begins it. A recovered one keeps its id, and a new host uses [`State::next_incarnation_member`].
    pub member: MemberId,
    /// Name of the control node.
    pub name: Name,
    /// Address of its cluster port.
    pub address: String,
    /// Address of its REST API.
    pub api_address: String,
    /// No host of the former cluster runs. Its nodes are lost at once, and backups continue.
    pub hosts_lost: bool,
    /// The former cluster runs on, and this one is a [`Drill`].
    pub drill: bool,
    /// The other control nodes stay, and take the state of this one.
    pub keeps_members: bool,
    /// Ends all tokens, passwords and trust rules, because users can have revoked any of them in the lost changes.
    pub revokes_access: bool,
}

/// An agent has seen a log entry that the cluster has lost, so its control nodes run from an old copy. Their state would start
/// old versions and repeat jobs, so nothing changes until a user begins a new incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Halt {
    /// The name of the node of that agent, or its id if it has joined after the copy.
    pub node: String,
    /// The time of the lost entry.
    pub seen_at: Timestamp,
    /// The incarnation of the lost entry. The next one has to be higher.
    pub generation: ClusterIncarnation,
    /// The control nodes in the roster of that agent. The recovery keeps no other one. Empty if the agent has no roster.
    pub members: Vec<MemberId>,
}

/// A cluster that runs beside the one whose snapshot it has. It starts no instance, run, delivery or order by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Drill {
    /// The nodes that no new host has replaced. Their agents belong to the real cluster.
    pub vacant: Vec<NodeId>,
    /// The deployments that a user has started, as `NAMESPACE/NAME`.
    pub released: Vec<String>,
}

impl Halt {
    /// Whether the witness still knows this control node. One without a roster proves no removal.
    pub fn keeps_member(&self, id: MemberId) -> bool {
        self.members.is_empty() || self.members.contains(&id)
    }

    pub fn is_later_than(&self, other: &Self) -> bool {
        (self.generation.number(), self.seen_at) > (other.generation.number(), other.seen_at)
    }
}

impl Deployment {
    /// The runs of a schedule follow it.
    pub(crate) fn name_in_drill(&self) -> String {
        format!(
            "{}/{}",
            self.spec.namespace,
            self.run.as_ref().map(|run| &run.schedule).or(self.spec.chain.as_ref()).unwrap_or(&self.spec.name)
        )
    }
}

impl State {
    /// The incarnation of the cluster.
    pub fn incarnation(&self) -> ClusterIncarnation {
        self.meta().map_or_default(|meta| meta.generation)
    }

    pub fn drill(&self) -> Option<&Drill> {
        self.meta()?.drill.as_ref()
    }

    pub fn halt(&self) -> Option<&Halt> {
        self.meta()?.halt.as_ref()
    }

    /// The halt that refuses a command. Logins, alerts and the recovery still work.
    pub fn halt_for(&self, command: &Command) -> Option<&Halt> {
        self.halt().filter(|_| {
            !matches!(
                command.without_audit(),
                Command::CreateToken(_)
                    | Command::RevokeTokens { .. }
                    | Command::NoteTokenUse { .. }
                    | Command::UpdateUser(_)
                    | Command::DeleteUser { .. }
                    | Command::RecordAudit { .. }
                    | Command::Problems(_)
                    | Command::Hook(_)
                    | Command::UpdateMember { .. }
                    | Command::ActivateMember { .. }
                    | Command::Host(HostCommand::Halt(_) | HostCommand::RepeatLostChanges(_))
                    | Command::BeginGeneration(_)
            )
        })
    }

    pub fn is_held_for_drill(&self, deployment: &Deployment) -> bool {
        self.drill().is_some_and(|drill| !drill.released.contains(&deployment.name_in_drill()))
    }

    /// The lowest member id of the next incarnation.
    pub fn next_incarnation_member(&self) -> MemberId {
        let next = self.meta().map_or(0, |meta| meta.next_member.0);
        MemberId((next / MEMBER_ID_STEP + 1) * MEMBER_ID_STEP + 1)
    }

    /// Whether a control node was removed, or belongs to an earlier incarnation and is not in this state.
    pub fn is_removed_member(&self, id: MemberId) -> bool {
        match self.member(id) {
            Some(member) => member.state == MemberState::Removed,
            None => self.meta().is_some_and(|meta| id < meta.first_member),
        }
    }
}
