//! The kinds of faults, and their order in a run.

use rand::rngs::StdRng;
use rand::seq::SliceRandom;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    /// Kills a control node with SIGKILL.
    KillControl,
    /// Kills the leader with SIGKILL.
    KillLeader,
    /// Kills all control nodes with SIGKILL.
    KillAll,
    /// Kills an agent with SIGKILL.
    KillAgent,
    /// Stops an agent with SIGTERM and starts it again.
    RestartAgent,
    /// Pauses a control node with SIGSTOP.
    FreezeControl,
    /// Pauses the leader with SIGSTOP.
    FreezeLeader,
    /// Pauses an agent with SIGSTOP.
    FreezeAgent,
    /// Disconnects the leader from all other hosts.
    CutOffLeader,
    /// Drops all packets between a control node and the others, in one direction.
    CutOneWay,
    /// Disconnects the leader from one follower.
    CutLink,
    /// Disconnects an agent from all other hosts.
    CutOffAgent,
    /// Delays the traffic between the leader and the followers.
    Slow,
    /// Stops the traffic from the leader to one follower, and keeps the connections open.
    Stall,
    /// Transfers the leader role to another control node.
    Transfer,
    /// Removes a control node and joins a new one.
    Replace,
    /// Fills the disk of a control node.
    FullDisk,
    /// Kills a control node, and removes all data from its disk that was not synced.
    PowerLoss,
    /// Makes all syncs of a control node fail.
    FailingSync,
    /// Makes all syncs of a control node slow.
    SlowDisk,
    /// Changes the clock of the leader by minutes, and corrects it.
    LeaderClock,
    /// Changes the clock of an agent by minutes, and corrects it.
    AgentClock,
    /// Pauses a Docker daemon with SIGSTOP.
    FreezeDocker,
    /// Stops a Docker daemon with SIGTERM and starts it again. Its containers keep running.
    RestartDocker,
    /// Kills a Docker daemon with SIGKILL and starts it again. Its containers keep running.
    KillDocker,
    /// Stops the Docker daemon of the databases, and kills their servers.
    StopEngine,
    /// Pauses the Docker daemon of the databases, and kills their servers.
    HangEngine,
    /// Starts the agent of the databases before their Docker daemon, and kills their servers.
    LateEngine,
    /// Fills the disk of an agent during an update.
    FullAgentDisk,
    /// Makes all starts of a worker fail on one host.
    FailingStarts,
    /// Deletes the volume of a stopped database with `docker system prune`.
    Prune,
    /// Empties the data directory of an agent. The data of the databases stays.
    WipeAgent,
    /// Returns the data directory of an agent to an earlier time. The data of the databases stays.
    RestoreAgent,
    /// Starts a copy of the data directory of an agent on another host.
    CloneAgent,
    /// Returns the store of one control node to an earlier time.
    RestoreControl,
    /// Returns the stores of two or three control nodes to the time before an update of the databases.
    RestoreMajority,
    /// Fills the disk of an agent while processes and containers print.
    FullOutputDisk,
    /// Fills the disk of Docker while processes and containers print.
    FullEngineDisk,
}

impl FaultKind {
    /// All kinds.
    pub(crate) const ALL: [Self; 38] = [
        Self::KillControl,
        Self::KillLeader,
        Self::KillAll,
        Self::KillAgent,
        Self::RestartAgent,
        Self::FreezeControl,
        Self::FreezeLeader,
        Self::FreezeAgent,
        Self::CutOffLeader,
        Self::CutOneWay,
        Self::CutLink,
        Self::CutOffAgent,
        Self::Slow,
        Self::Stall,
        Self::Transfer,
        Self::Replace,
        Self::FullDisk,
        Self::PowerLoss,
        Self::FailingSync,
        Self::SlowDisk,
        Self::LeaderClock,
        Self::AgentClock,
        Self::FreezeDocker,
        Self::RestartDocker,
        Self::KillDocker,
        Self::StopEngine,
        Self::HangEngine,
        Self::LateEngine,
        Self::FullAgentDisk,
        Self::FailingStarts,
        Self::Prune,
        Self::WipeAgent,
        Self::RestoreAgent,
        Self::CloneAgent,
        Self::RestoreControl,
        Self::RestoreMajority,
        Self::FullOutputDisk,
        Self::FullEngineDisk,
    ];

    /// Returns the kinds in `RING_FAULT_KINDS`, or all kinds if it is not set.
    pub(crate) fn from_env() -> Vec<Self> {
        let Ok(text) = std::env::var("RING_FAULT_KINDS") else { return Self::ALL.to_vec() };
        let find = |name: &str| {
            let kind = Self::ALL.into_iter().find(|kind| format!("{kind:?}").eq_ignore_ascii_case(name.trim()));
            kind.unwrap_or_else(|| panic!("RING_FAULT_KINDS: unknown kind '{name}', use one of {:?}", Self::ALL))
        };
        text.split(',').map(find).collect()
    }

    /// Returns whether the fault needs nodes with their own clocks.
    pub(crate) fn needs_clocks(self) -> bool {
        matches!(self, Self::LeaderClock | Self::AgentClock)
    }

    /// Returns each chosen kind once, in an order that depends on the seed.
    pub(crate) fn shuffled(chosen: &[Self], rng: &mut StdRng) -> Vec<Self> {
        let mut round = chosen.to_vec();
        round.shuffle(rng);
        round
    }
}
