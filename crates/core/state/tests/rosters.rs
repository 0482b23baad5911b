//! Tests which hosts a restored state admits.

use ring_state::{Command, HostCommand, NewIncarnation, NodeChange, NodeUpdate, Registration, ReplaceNode, Reply, Roster};
use ring_types::{NodeId, NodeStatus, RequestId};

use crate::common::{World, name};
use crate::generation::{incarnation, second};

const KEY: [u8; 32] = [1; 32];
const NEW_KEY: [u8; 32] = [2; 32];

impl World {
    /// Runs changes that a restore then loses, and returns the roster of the agents that have seen them.
    fn lose(&mut self, changes: impl FnOnce(&mut Self), request: NewIncarnation) -> Roster {
        let (copy, index) = (self.state.clone(), self.index);
        changes(self);
        let roster = self.state.roster();
        (self.state, self.index) = (copy, index);
        assert_eq!(self.run(Command::BeginGeneration(request)), Reply::Done);
        roster
    }

    fn replace(&mut self, node: NodeId, key: [u8; 32]) {
        let request = ReplaceNode { token: None, node, name: name("n"), key, member: None, labels: [].into() };
        assert!(matches!(self.run(Command::Host(HostCommand::Replace(request))), Reply::Node(..)));
    }

    fn remove(&mut self, id: NodeId) {
        assert_eq!(self.run(Command::RemoveNode { node: id }), Reply::Done);
    }

    fn declare_lost(&mut self, node: NodeId) {
        let epoch = self.state.node(node).unwrap().epoch;
        let change = |status| NodeChange { node, epoch, status, held: false, silent_since: None };
        self.run(Command::SetNodeStatus { changes: vec![change(NodeStatus::Unreachable), change(NodeStatus::Lost)] });
        assert_eq!(self.state.node(node).unwrap().status, NodeStatus::Lost);
    }

    fn admit(&mut self, node: NodeId) {
        self.run(Command::UpdateNode(NodeUpdate { admit: true, ..NodeUpdate::new(node) }));
    }

    fn admits(&mut self, node: NodeId, key: [u8; 32]) -> bool {
        let (run, info) = (RequestId(uuid::Uuid::from_u128(self.index.into())), ring_types::NodeInfo::default());
        let request = Registration { node, run, info, key, fingerprint: None, earlier_runs: Vec::new() };
        matches!(self.run(Command::Host(HostCommand::Register(Box::new(request)))), Reply::Epoch(_))
    }

    fn show(&mut self, roster: &Roster) -> Vec<NodeId> {
        self.run(Command::Host(HostCommand::RepeatLostChanges(roster.clone())));
        assert_eq!(self.state.lost_changes(roster), []);
        self.state.nodes().map(|node| node.id).collect()
    }
}

pub(crate) fn restore() -> NewIncarnation {
    NewIncarnation { revokes_access: true, ..incarnation(second(), 1) }
}

#[test]
fn each_lost_removal_is_repeated() {
    let mut world = World::new();
    let nodes: Vec<_> = (1..=300).map(|number| world.node(number)).collect();
    let roster = world.lose(|lost| nodes[1..].iter().for_each(|node| lost.remove(*node)), restore());
    assert!(!world.admits(nodes[1], KEY), "the removed host is faster than the witness");
    assert_eq!(world.show(&roster), [nodes[0]]);
}

#[test]
fn a_lost_replacement_is_repeated() {
    let mut world = World::new();
    let node = world.node(1);
    let roster = world.lose(|lost| lost.replace(node, NEW_KEY), restore());
    world.show(&roster);
    world.admit(node);
    assert!(!world.admits(node, KEY) && world.admits(node, NEW_KEY));
}

#[test]
fn a_roster_changes_no_host_that_it_could_not_know() {
    let mut world = World::new();
    let replaced = world.node(1);
    let stale = world.state.roster();
    let later = world.node(2);
    let roster = world.lose(|lost| lost.remove(replaced), restore());
    world.replace(replaced, NEW_KEY);
    let joined = world.node(3);
    // An old control node has continued alone.
    let of_former_cluster = Roster { at: ring_types::Timestamp(world.now + 1_000), ..roster.clone() };
    for roster in [stale, roster, of_former_cluster] {
        assert_eq!(world.show(&roster), [replaced, later, joined]);
    }
}

#[test]
fn only_a_user_admits_a_host_of_the_copy() {
    for (keeps_access, hosts_lost) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut world = World::new();
        let [admitted, replaced, other] = [1, 2, 3].map(|number| world.node(number));
        let roster = world.lose(|_| {}, NewIncarnation { hosts_lost, revokes_access: !keeps_access, ..restore() });
        assert_eq!(world.admits(admitted, KEY), keeps_access);
        world.admit(admitted);
        world.replace(replaced, NEW_KEY);
        assert!(world.admits(admitted, KEY) && world.admits(replaced, NEW_KEY));
        world.show(&roster);
        assert_eq!(world.admits(other, KEY), keeps_access);
    }
}

#[test]
fn an_admitted_host_stays_admitted() {
    let mut world = World::new();
    let node = world.node(1);
    world.lose(|_| {}, restore());
    world.admit(node);
    assert!(world.admits(node, KEY));
    world.declare_lost(node);
    assert!(world.admits(node, KEY));
}
