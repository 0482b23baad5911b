//! Conversion of the host of a node and its commands.

use ring_state::{
    AgentRun, DeletedVolume, Halt, HostCommand, HostFingerprint, ListedNode, NodeHost, Registration, RejectedCopy, Remains,
    RemovedNode, ReplaceNode, Roster, Standing,
};

message! {
    HostFingerprint => HostFingerprint { machine, boot, directory }
    NodeHost => NodeHost { key, fingerprint, ledger_since, copy, replaced_at, standing }
    Roster => Roster { generation, at, nodes, members }
    ListedNode => ListedNode { id, key }
    RejectedCopy => RejectedCopy { address, at }
    Halt => Halt { node, seen_at, generation, members }
    AgentRun => AgentRun { id, closed }
    Registration => Registration { node, run, info, key, fingerprint, earlier_runs }
    ReplaceNode => ReplaceNode { token, node, name, key, member, labels }
    Remains => Remains { nodes, volumes }
    RemovedNode => RemovedNode { id, name, labels }
    DeletedVolume => DeletedVolume { id, namespace, name, node }
}

enumeration! {
    Standing => Standing { Unconfirmed, Confirmed }
}

oneof! {
    HostCommand => HostCommand in host_command {
        values { Register, Replace, Halt, RepeatLostChanges }
        records {
            NoteCopy { node, address }, DeleteEmptyVolume { id, force }, NoteMark { id, version, is_outdated },
            AcceptCopy { id, successor }
        }
        tuples {}
    }
}
