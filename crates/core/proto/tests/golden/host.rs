//! Examples of the host of a node.

use std::sync::Arc;

use ring_state::{
    AgentRun, ClusterMeta, DeletedVolume, HostCommand, HostFingerprint, JoinToken, Node, NodeHost, Registration, RejectedCopy,
    Remains, RemovedNode, ReplaceNode, Row,
};
use ring_types::{Epoch, MemberId};

use crate::{AT, JOIN_TOKEN, NODE, REQUEST, VOLUME, map, name, object};

const FINGERPRINT: HostFingerprint = HostFingerprint { machine: 1, boot: 2, directory: 3 };
const KEY: [u8; 32] = [14; 32];

pub(crate) fn registration() -> HostCommand {
    let (fingerprint, earlier_runs) = (Some(FINGERPRINT), vec![AgentRun { id: REQUEST, closed: true }]);
    HostCommand::Register(Box::new(Registration {
        node: NODE,
        run: REQUEST,
        info: object::info(),
        key: KEY,
        fingerprint,
        earlier_runs,
    }))
}

fn halt() -> ring_state::Halt {
    ring_state::Halt { node: "n1".into(), seen_at: AT, generation: ring_types::ClusterIncarnation(7), members: vec![MemberId(2)] }
}

pub(crate) fn commands() -> Vec<HostCommand> {
    let (token, member, labels) = (Some(JOIN_TOKEN), Some(MemberId(2)), map(&[("zone", "a")]));
    vec![
        registration(),
        HostCommand::Replace(ReplaceNode { token, node: NODE, name: name("n1"), key: KEY, member, labels }),
        HostCommand::NoteCopy { node: NODE, address: "192.0.2.7".into() },
        HostCommand::DeleteEmptyVolume { id: VOLUME, force: true },
        HostCommand::NoteMark { id: VOLUME, version: ring_types::Revision(8), is_outdated: true },
        HostCommand::AcceptCopy { id: VOLUME, successor: Some(VOLUME) },
        HostCommand::Halt(halt()),
        HostCommand::RepeatLostChanges(ring_state::Roster {
            generation: halt().generation,
            at: AT,
            nodes: vec![ring_state::ListedNode { id: NODE, key: Some(KEY) }],
            members: vec![MemberId(2)],
        }),
    ]
}

pub(crate) fn rows() -> [(&'static str, Row); 4] {
    let copy = Some(RejectedCopy { address: "192.0.2.7".into(), at: AT });
    let host = NodeHost { key: Some(KEY), fingerprint: Some(FINGERPRINT), ledger_since: Epoch(4), copy, ..NodeHost::default() };
    let remains = Remains {
        nodes: vec![RemovedNode { id: NODE, name: name("n1"), labels: map(&[("zone", "a")]) }],
        volumes: vec![DeletedVolume { id: VOLUME, namespace: name("shop"), name: name("data"), node: NODE }],
    };
    [
        ("node_host", Row::Node(Arc::new(Node { host, ..object::node() }))),
        ("meta_remains", Row::Meta(Arc::new(ClusterMeta { remains, ..object::meta() }))),
        ("meta_halt", Row::Meta(Arc::new(ClusterMeta { halt: Some(halt()), ..object::meta() }))),
        ("join_token_replaces", Row::JoinToken(Arc::new(JoinToken { replaces: Some(NODE), ..object::join_token() }))),
    ]
}
