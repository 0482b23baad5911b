//! Conversion of node information and instance reports.

use ring_state::InstanceReport;
use ring_types::{
    ExitOutcome, ExitStatus, FailingCheck, Goal, Health, InstanceState, Interruption, Listener, NodeCapacity, NodeInfo,
    NodeStatus, Obstacle, PullProgress, RuntimeReport, StartFailure, StopCause, UnknownExit,
};

message! {
    NodeInfo => NodeInfo {
        capacity, runtimes, labels, agent_version, platform, hostname, address, format, gpus, network, disk_pressure, max_instances,
    }
    NodeCapacity => NodeCapacity { cpu, memory }
    RuntimeReport => RuntimeReport { kind, version, problem }
    InstanceReport => InstanceReport {
        instance, state, address, image_digest, started_at, exit, health, cut_off, prepared, volumes, process_ended, obstacle,
        pull, interruption, memory_kills, local_image, data_paths, lost_files, listener, lost_output, lost_artifacts,
    }
    PullProgress => PullProgress { bytes, total }
    Health => Health { ready, failing, unproven, is_primary }
    FailingCheck => FailingCheck { check, message }
    ExitStatus => ExitStatus { outcome, started_at, finished_at, node }
}

oneof! {
    ExitOutcome => ExitOutcome in exit_outcome {
        values { Code, Unknown }
        records { Signal { signal, oom_killed }, NotStarted { cause, message }, CommandError { code, message } }
        tuples {}
    }
}

enumeration! {
    Obstacle => Obstacle { DataMissing, UnknownUser, UploadConflict, DataMoved, Other }
    Interruption => Interruption { HostShutdown, EngineRestart, Signal, HostMemory, ClientLost }
    Listener => Listener { Awaited, Seen, Hidden }
    NodeStatus => NodeStatus { Joining, Ready, Unreachable, Lost }
    Goal => Goal { Run, Stop, Remove }
    InstanceState => InstanceState { Assigned, Claimed, Preparing, Starting, Running, Lost, Exited, Removed }
    StartFailure => StartFailure {
        ImageNotFound, ImagePull, Create, Network, Config, FileSystem, Cancelled, NodeGone, Other,
    }
    StopCause => StopCause { ScaledDown, Superseded, Deleted, Unhealthy, StoppedByCheck, TimedOut, Drained, Cleared, Retried, MakesRoom, Rebalanced, Disconnected }
    UnknownExit => UnknownExit { NodeLost, NodeRemoved, LedgerLost, InstanceVanished, HostRestarted, ClusterRestored, VmLost }
}
